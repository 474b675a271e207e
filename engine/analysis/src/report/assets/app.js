// Arranges the document: the question, the answer, its charts and the results, then further charts and folded details.
// Nothing here changes a figure.

const report = JSON.parse(document.getElementById("document").textContent);
const main = document.getElementById("sections");
const layout = JSON.parse(main.dataset.layout);
const leading = layout.leading.map((id) => report.sections.find((section) => section.id === id));
const sections = [...leading, ...report.sections.filter((section) => !leading.includes(section))];
// The charts after a trade-off follow the results, so that those stay within two screens.
if (leading[0]?.id === "tradeoff") {
  const further = sections.splice(1, leading.length - 1);
  sections.splice(Math.max(1, sections.findIndex(({ id }) => id === layout.results) + 1), 0, ...further);
}

/** Filter that chooses the horizontal axis. It opens at its first value, which the question names. */
const X_AXIS = "x-axis";
/** Most rows of a table of results without filters. */
const MAX_UNFILTERED_ROWS = 12;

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
    for (const item of shown) item.plots ??= item.start();
    for (const plot of this.visible()) plot.update(now);
  }

  visible() {
    return this.items.flatMap(({ made, plots }) => (made.hidden ? [] : plots));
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

function drawHead() {
  const badges = report.badges.map(({ text: words, level, why }) => {
    const badge = fold({ class: `badge ${level}`, title: why }, words, element("span", null, why));
    badge.open = level === "bad";
    return element("li", null, badge);
  });
  // The title has the question of the first run only.
  const asked = distinct(report.asked).length > 1 ? report.asked : [];
  document.getElementById("head").append(
    element("h1", null, report.title),
    element("p", { class: "runs" }, layout.runs.join(" and ")),
    ...asked.map((line) => element("p", { class: "asked" }, line)),
    ...report.answer.slice(0, layout.subjects).map((line) => element("p", { class: "subject" }, line)),
    ...(layout.findings.length ? layout.findings.flatMap(drawFindings) : drawSentences()),
    element("ul", { class: "badges", "aria-label": "Validity" }, ...badges),
  );
}

/** Draws the answer of a comparison or a history: its verdict, and a list of details. */
function drawSentences() {
  const [sentence, ...more] = report.answer.slice(layout.subjects);
  const details = more.length ? [element("ul", { class: "more" }, ...more.map((text) => element("li", null, text)))] : [];
  return [element("p", { class: "answer" }, sentence), ...details];
}

/** Draws the labelled lines of a run. Details are folded below the others, and so is each of several runs. */
function drawFindings(lines, run) {
  // Values as text are for scripts, since a table has them.
  const isIn = (line, role, isDetail) => role !== "row" && (line.is_detail || role === "detail") === isDetail;
  const part = (isDetail) =>
    lines
      .map((line) => ({
        ...line,
        table: line.is_detail === isDetail ? line.table : [],
        entries: line.entries.filter(({ role }) => isIn(line, role, isDetail)),
      }))
      .filter(({ entries, table }) => entries.length || table.length);
  const list = (some) => element("dl", { class: "findings" }, ...some.flatMap(drawLine));
  const details = part(true).length ? [fold({ class: "further" }, "More findings", list(part(true)))] : [];
  const all = [lines.length ? list(part(false)) : element("p", { class: "answer" }, "There are no results."), ...details];
  return layout.findings.length > 1 ? [fold({ class: "further" }, summary(lines, layout.runs[run]), ...all)] : all;
}

/** Returns the name of a run with its first statement. */
function summary(lines, name) {
  const line = lines.find(({ table }) => !table.length);
  if (!line) return name;
  const [{ key, text }] = line.entries;
  return [name, line.label, key, text].filter(Boolean).join(": ");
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
  const links = distinct([report.sections[0], ...sections].filter(Boolean)).map(({ id, title }) => {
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

/** Unfolds a section and scrolls to it. The answer begins at the top of the page. */
function reveal(id) {
  if (!report.sections.some((section) => section.id === id)) return;
  const section = document.getElementById(id);
  section.querySelector(":scope > .folded")?.setAttribute("open", "");
  if (id === "answer") scrollTo(0, 0);
  else section.scrollIntoView();
}

/** Draws a section. One with only tables is folded, unless it has the results. So are bars that follow lines. */
function drawSection({ id, title, text: lines, bars, figures, tables }) {
  const heading = element("h2", null, title);
  const notes = lines.map(drawNote);
  const section = element("section", { id });
  if (id === "stages") section.append(heading, ...stackCharts(bars), ...notes);
  else if (bars.length && leading.length) {
    section.append(heading, fold({ class: "further" }, "The answer as bars", ...answerCharts(bars), ...notes));
  } else if (bars.length) section.append(heading, ...answerCharts(bars), ...notes);
  else if (figures.length) {
    const gallery = new Gallery(figures);
    galleries.push(gallery);
    section.append(element("div", { class: "heading" }, heading, gallery.filters), gallery.grid, ...notes);
  } else if (id === layout.results) {
    const first = new ResultsTable(tables[0]);
    resultsTables.push(first);
    const others = tables.slice(1).map((other) => fold({ class: "further" }, other.title, table(other)));
    section.classList.add("results");
    section.append(element("div", { class: "heading" }, heading, first.filters), first.table, ...notes, ...others);
  } else section.append(fold({ class: "folded" }, heading, ...notes, element("div", { class: "tables" }, ...tables.map(table))));
  return section;
}

/** Returns the bars side by side. Where only one chart fits the width, the others are folded. */
function answerCharts(bars) {
  const charts = bars.map(drawBars);
  const folded = matchMedia("(max-width: 50rem)").matches ? charts.splice(1) : [];
  const others = folded.length ? [fold({ class: "further" }, "Other charts of the answer", ...folded)] : [];
  return [element("div", { class: "figures" }, ...charts), ...others];
}

function update() {
  const now = selection();
  for (const button of document.querySelectorAll("button[data-key]")) {
    button.setAttribute("aria-pressed", String(!now.off.has(button.dataset.key)));
  }
  for (const filtered of [...resultsTables, ...galleries]) filtered.update(now);
}

drawNavigation();
drawHead();
main.append(...sections.map(drawSection));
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
  redraw();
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
