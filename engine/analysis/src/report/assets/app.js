// Arranges the document: the question, the decision with its chart, the other findings, then further charts and folded details.
// Nothing here changes a figure.

const report = JSON.parse(document.getElementById("document").textContent);
const main = document.getElementById("sections");
const layout = JSON.parse(main.dataset.layout);
const leading = layout.leading.map((id) => report.sections.find((section) => section.id === id));
const sections = [...leading, ...report.sections.filter((section) => !leading.includes(section))];

/** Filter that chooses the horizontal axis. It opens at its first value, which the question names. */
const X_AXIS = "x-axis";
/** Section with the chart of the first screen. */
const SUMMARY = "summary";
/** Labels of the findings that decide the question, if they precede the table. */
const DECIDING = ["Verdict", "Problems", "Best", "Downtime", "Sustained", "What matters"];
/** Most rows of a table of results without filters. */
const MAX_UNFILTERED_ROWS = 12;

/** Keeps each number with its unit. */
const unbroken = (words) => words.replace(/(?<=\d) (?=[%a-zA-Z]{1,2}\b|%)/g, "\u00a0");
const distinct = (values) => [...new Set(values)];

/** The groups of charts of a section, of which filters on the axes choose the visible ones. */
class Gallery {
  constructor(figures) {
    this.items = figures.map((figure) => {
      const [made, start] = drawFigure(figure);
      const { coordinates, priority } = layout.groups[figure.id];
      return { made, start, priority, at: new Map(coordinates.map(({ axis, value }) => [axis, value])), plots: null };
    });
    this.axes = distinct(this.items.flatMap(({ at }) => [...at.keys()])).filter((axis) => this.values(axis).length > 1);
    const filters = this.axes.map((axis) => filter(axis, this.values(axis), (value) => this.choose(axis, value)));
    this.filters = element("div", { class: "filters" }, ...filters);
    this.grid = element("div", { class: "figures" }, ...this.items.map((item) => item.made));
  }

  /** Shows the charts that the filters choose, and creates them on first use. */
  update(now) {
    const nearest = this.nearest(this.items, now.charts);
    const valueOf = (axis) => (now.charts.get(axis) === ALL ? ALL : nearest.at.get(axis));
    const passes = (at, axis) => !at.has(axis) || [ALL, undefined, at.get(axis)].includes(valueOf(axis));
    for (const { made, at } of this.items) made.hidden = !this.axes.every((axis) => passes(at, axis));
    const shown = this.items.filter(({ made }) => !made.hidden);
    for (const list of this.filters.querySelectorAll("select")) {
      list.value = valueOf(list.name) ?? ALL;
      list.parentElement.hidden = !shown.some(({ at }) => at.has(list.name));
    }
    if (this.isUnfolded()) for (const item of shown) item.plots ??= item.start();
    for (const plot of this.visible()) plot.update(now);
  }

  visible() {
    return this.isUnfolded() ? this.items.flatMap(({ made, plots }) => (made.hidden ? [] : (plots ?? []))) : [];
  }

  isUnfolded() {
    return !this.grid.closest("details:not([open])");
  }

  /** Sets a filter. The other filters keep their values if a chart has that combination. */
  choose(axis, value) {
    const now = selection();
    for (const list of this.filters.querySelectorAll("label:not([hidden]) select")) now.charts.set(list.name, list.value);
    if (value !== ALL) {
      const nearest = this.nearest(this.items.filter(({ at }) => at.get(axis) === value), now.charts);
      for (const other of this.axes.filter((each) => nearest.at.has(each))) {
        if (now.charts.get(other) !== ALL) now.charts.set(other, nearest.at.get(other));
      }
    }
    select(now);
  }

  /** Returns the item with most `wanted` coordinates; of equals, the last of those with the highest priority. */
  nearest(items, wanted) {
    const along = (items.find(({ at }) => at.get(X_AXIS) === wanted.get(X_AXIS)) ?? items[0]).at.get(X_AXIS);
    const matches = ({ at }) => this.axes.filter((axis) => at.has(axis) && wanted.get(axis) === at.get(axis)).length;
    return items
      .filter(({ at }) => at.get(X_AXIS) === along)
      .reduce((best, item) => ((matches(item) - matches(best) || item.priority - best.priority) >= 0 ? item : best));
  }

  /** Returns the values of an axis. Numbers are sorted, since each curve may have rates of its own. */
  values(axis) {
    const values = distinct(this.items.filter(({ at }) => at.has(axis)).map(({ at }) => at.get(axis)));
    return values.some(isNaN) ? values : values.sort((one, other) => one - other);
  }
}

/** The first table of results. A long one has a filter for each column that names its rows. */
class ResultsTable {
  constructor(described) {
    this.described = described;
    this.table = table(described);
    this.filters = element("div", { class: "filters" });
    this.count = element("output");
    if (described.rows.length <= MAX_UNFILTERED_ROWS) return;
    for (const axis of described.names) {
      const values = distinct(described.rows.map((row) => this.value(row, axis)));
      if (values.length > 1) this.filters.append(filter(axis, values, (value) => this.choose(axis, value)));
    }
    this.filters.append(this.count);
  }

  update({ rows: wanted }) {
    const lists = [...this.filters.querySelectorAll("select")];
    for (const list of lists) {
      list.value = wanted.get(list.name) ?? ALL;
      if (list.selectedIndex < 0) list.value = ALL;
    }
    const rows = [...this.table.querySelectorAll("tbody tr")];
    rows.forEach((made, at) => {
      made.hidden = !lists.every((list) => [ALL, this.value(this.described.rows[at], list.name)].includes(list.value));
    });
    this.count.value = `${rows.filter((row) => !row.hidden).length} of ${rows.length} rows`;
  }

  choose(axis, value) {
    const now = selection();
    if (value === ALL) now.rows.delete(axis);
    else now.rows.set(axis, value);
    select(now);
  }

  value(row, axis) {
    return row.names[this.described.names.indexOf(axis)];
  }
}

const galleries = [];
const resultsTables = [];
const visiblePlots = () => galleries.flatMap((gallery) => gallery.visible());
const redraw = () => visiblePlots().forEach((plot) => plot.draw());

/** Draws the top of the page. A single run has its `chart` there. */
function drawHead(chart) {
  const head = document.getElementById("head");
  const badges = report.badges.map(({ text: words, level, why }) => {
    const badge = fold({ class: `badge ${level}`, title: why }, words, element("span", null, why));
    badge.open = level === "bad";
    return element("li", null, badge);
  });
  head.append(
    element("h1", null, report.title),
    ...(layout.findings.length > 1 ? [] : [element("p", { class: "runs" }, layout.runs.join(" and "))]),
    ...report.answer.slice(0, layout.subjects).map((line) => element("p", { class: "subject" }, line)),
  );
  const validity = element("ul", { class: "badges", "aria-label": "Validity" }, ...badges);
  if (layout.findings.length === 1) {
    const [decision, rest] = drawFindings(layout.findings[0]);
    const parts = [element("div", { class: "decision" }, ...decision), chart, element("div", { class: "rest" }, ...rest, validity)];
    head.append(element("div", { class: chart ? "first charted" : "first" }, ...parts));
  } else if (layout.findings.length) head.append(element("div", { class: "runs-apart" }, ...layout.findings.map(drawRun)), validity);
  else head.append(...drawSentences(), validity);
}

/** Draws the answer of a comparison or a history: its verdict, and a list of details. */
function drawSentences() {
  const [sentence, ...more] = report.answer.slice(layout.subjects);
  const details = more.length ? [element("ul", { class: "more" }, ...more.map((text) => element("li", null, text)))] : [];
  return [element("p", { class: "answer" }, sentence), ...details];
}

/** Returns the elements of a run's decision, and those of its other findings, whose details are folded. */
function drawFindings({ lines, slo, candidates }) {
  if (!lines.length) return [[element("p", { class: "answer" }, "There are no results.")], []];
  // Values as text are for scripts, since a table has them. The candidates take the place of that table.
  const isFolded = (line) => line.is_detail || (line.table.length > 0 && line.label === "Results" && candidates !== null);
  const part = (isDetail) =>
    lines
      .map((line) => ({
        ...line,
        table: isFolded(line) === isDetail ? line.table : [],
        entries: line.entries.filter(({ role }) => role !== "row" && (isFolded(line) || role === "detail") === isDetail),
      }))
      .filter(({ entries, table }) => entries.length || table.length);
  const list = (some) => (some.length ? [element("dl", { class: "findings" }, ...some.flatMap(drawLine))] : []);
  const tableAt = lines.findIndex(({ table }) => table.length);
  const early = (tableAt < 0 ? lines : lines.slice(0, tableAt)).map(({ label }) => label);
  const decides = ({ label }) => label === "Results" || (DECIDING.includes(label) && early.includes(label));
  const shown = part(false);
  // The page of a search has neither a table nor an SLO of its own.
  if (tableAt < 0 && !slo.length) return [list(shown), part(true).length ? [fold({ class: "further" }, "More findings", ...list(part(true)))] : []];
  const decision = [...drawVerdicts(slo), ...list(shown.filter(decides)), ...(candidates ? drawCandidates(candidates) : [])];
  const details = part(true).length ? [fold({ class: "further" }, "More findings", ...list(part(true)))] : [];
  return [decision, [...list(shown.filter((line) => !decides(line))), ...details]];
}

/** Draws the decision of one of several runs, and folds its other findings. */
function drawRun(findings, run) {
  const [decision, rest] = drawFindings(findings);
  const asked = distinct(report.asked).length > 1 ? element("p", { class: "asked note" }, report.asked[run]) : null;
  return element("div", null, element("h2", null, layout.runs[run]), asked, ...decision, fold({ class: "further" }, "Other findings", ...rest));
}

/** Draws each condition of the SLO with its verdict. If the points differ in it, each verdict has their number. */
function drawVerdicts(tallies) {
  const item = (tally) => {
    const verdicts = ["passed", "failed", "undecided"].filter((verdict) => tally[verdict]);
    const all = verdicts.reduce((sum, verdict) => sum + tally[verdict], 0);
    const words = (verdict) => (all === 1 ? verdict : verdicts.length === 1 ? `all ${all} ${verdict}` : `${tally[verdict]} ${verdict}`);
    const signs = verdicts.map((verdict) => element("span", { class: `verdict ${verdict}` }, words(verdict)));
    return element("li", null, element("b", null, tally.condition), ...(all ? signs : [element("span", { class: "verdict failed" }, "not measured")]));
  };
  return tallies.length ? [element("ul", { class: "verdicts", "aria-label": "SLO" }, ...tallies.map(item))] : [];
}

/** Draws the best candidates, with a button for the others. The last column has the verdict on each. */
function drawCandidates({ entries, table: [head, ...rows] }) {
  const row = ([name, ...cells]) => {
    const verdict = cells.pop();
    const kind = ["passed", "undecided"].includes(verdict) ? verdict : "failed";
    const last = element("td", null, verdict ? element("span", { class: `verdict ${kind}` }, verdict) : null);
    return element("tr", null, element("th", { scope: "row" }, name), ...cells.map((value) => element("td", null, unbroken(value))), last);
  };
  const body = element("tbody", null, ...rows.map(row));
  const titles = element("thead", null, element("tr", null, ...head.map((title) => element("th", { scope: "col" }, title))));
  const made = element("table", { class: "candidates", "aria-label": "Candidates, the best first" }, titles, body);
  made.style.setProperty("--columns", head.length - 1);
  const more = tool(`Show all ${rows.length} candidates`, "The best come first", () => {
    made.classList.add("whole");
    more.remove();
  });
  more.className = "all";
  return [made, more, ...entries.map(({ text: note }) => element("small", { class: "note" }, note))];
}

function drawLine({ label, entries: statements, table: [head, ...rows] }) {
  const statement = ({ key, text }, at) => {
    const isFirst = key && key !== statements[at - 1]?.key;
    return element("p", key && !isFirst ? { class: "continued" } : null, isFirst ? element("b", null, `${key}: `) : null, text);
  };
  const row = (cells, tag, attributes) => element("tr", null, ...cells.map((cell) => element(tag, attributes, cell)));
  const body = () => element("tbody", null, ...rows.map((cells) => row(cells, "td")));
  const values = head ? element("table", null, element("thead", null, row(head, "th", { scope: "col" })), body()) : null;
  return [element("dt", null, label), element("dd", { tabindex: "0" }, values, ...statements.map(statement))];
}

function drawNavigation() {
  const links = sections.map(({ id, title }) => {
    const link = element("a", { href: `#at=${id}` }, title);
    link.addEventListener("click", (event) => {
      event.preventDefault();
      select({ ...selection(), at: id });
      reveal(id);
    });
    return element("li", null, link);
  });
  document.getElementById("navigation").append(element("ul", null, ...links));
}

/** Unfolds a section and scrolls to it. The summary begins at the top of the page. */
function reveal(id) {
  if (!report.sections.some((section) => section.id === id)) return;
  const section = document.getElementById(id);
  section.querySelector(":scope > .folded")?.setAttribute("open", "");
  if (id === SUMMARY && layout.findings.length) scrollTo(0, 0);
  else section.scrollIntoView();
}

/** Draws a section. One with only tables is folded, unless it has the results. */
function drawSection({ id, title, text: lines, bars, figures, tables }) {
  const heading = element("h2", null, title);
  const notes = lines.map(drawNote);
  const section = element("section", { id });
  if (bars.length || figures.length) {
    const gallery = new Gallery(figures);
    if (figures.length) galleries.push(gallery);
    const drawn = id === "stages" ? stackCharts(bars) : [gallery.grid];
    if (id !== "stages") gallery.grid.append(...bars.map(drawBars));
    if (layout.folded.includes(id)) {
      section.append(fold({ class: "folded" }, heading, gallery.filters, ...drawn, ...notes));
      section.firstChild.addEventListener("toggle", update);
    } else section.append(element("div", { class: "heading" }, heading, gallery.filters), ...drawn, ...notes);
  } else if (id === layout.results) {
    const first = new ResultsTable(tables[0]);
    resultsTables.push(first);
    const others = tables.slice(1).map((other) => fold({ class: "further" }, other.title, table(other)));
    section.classList.add("results");
    section.append(element("div", { class: "heading" }, heading, first.filters), first.table, ...notes, ...others);
  } else section.append(fold({ class: "folded" }, heading, ...notes, element("div", { class: "tables" }, ...tables.map(table))));
  return section;
}

function update() {
  const now = selection();
  for (const button of document.querySelectorAll("button[data-key]")) {
    button.setAttribute("aria-pressed", String(!now.off.has(button.dataset.key)));
  }
  for (const filtered of [...resultsTables, ...galleries]) filtered.update(now);
}

drawNavigation();
const drawnSections = sections.map(drawSection);
drawHead(layout.findings.length === 1 && sections[0]?.id === SUMMARY ? drawnSections.shift() : null);
main.append(...drawnSections);
let drawnWidth = main.clientWidth;
update();
reveal(selection().at);

addEventListener("hashchange", update);
// The width also changes when a scroll bar appears.
new ResizeObserver(() => {
  if (drawnWidth !== main.clientWidth) requestAnimationFrame(redraw);
  drawnWidth = main.clientWidth;
}).observe(main);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", update);

// Paper is white, has a fixed width, and cannot be unfolded.
let openedForPrint = [];
addEventListener("beforeprint", () => {
  root.dataset.print = "yes";
  openedForPrint = [...document.querySelectorAll(":is(.folded, .further, .badge):not([open])")];
  for (const details of openedForPrint) details.open = true;
  update();
});
addEventListener("afterprint", () => {
  delete root.dataset.print;
  for (const details of openedForPrint) details.open = false;
  redraw();
});

// The charts that are drawn right now, for programs that inspect the page.
window.quorumbench = {
  charts: () =>
    visiblePlots().flatMap((plot) => plot.charts).map((chart) => ({
      figure: chart.plot.figure.id,
      index: chart.index,
      title: chart.description.title,
      x: chart.painted?.x,
      y: chart.painted?.y,
      series: chart.visible().map((dots, at) => ({ name: chart.plot.keys[chart.description.series[at].key].name, drawn: dots.length })),
    })),
};
