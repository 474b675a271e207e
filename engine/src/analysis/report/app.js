// Arranges the document: the question, the answer, its charts and the results, then further charts and folded details.
// Nothing here changes a figure.

const report = JSON.parse(document.getElementById("document").textContent);
const main = document.getElementById("sections");
const layout = JSON.parse(main.dataset.layout);

/** Most rows of a table of results without filters. */
const MAX_UNFILTERED_ROWS = 12;

const distinct = (values) => [...new Set(values)];

/** The groups of charts of a section, of which filters on the axes choose the visible ones. */
class Gallery {
  constructor(figures) {
    this.items = figures.map((figure) => {
      const [made, start] = drawFigure(figure);
      const at = new Map(layout.coordinates[figure.id].map(({ axis, value }) => [axis, value]));
      return { figure, made, start, at, charts: null };
    });
    this.axes = [...this.items[0].at.keys()].filter((axis) => this.values(axis).length > 1);
    const filters = this.axes.map((axis) => filter(axis, this.values(axis), (value) => this.choose(axis, value)));
    this.filters = element("div", { class: "filters" }, ...filters);
    this.grid = element("div", { class: "figures" }, ...this.items.map((item) => item.made));
  }

  /** Shows the charts that the filters choose, and creates them on first use. */
  update({ charts: wanted, off }) {
    const nearest = this.nearest(this.items, wanted);
    const valueOf = (axis) => (wanted.get(axis) === ALL ? ALL : nearest.at.get(axis));
    for (const list of this.filters.querySelectorAll("select")) list.value = valueOf(list.name);
    for (const { made, at } of this.items) made.hidden = !this.axes.every((axis) => [ALL, at.get(axis)].includes(valueOf(axis)));
    for (const item of this.items.filter(({ made }) => !made.hidden)) item.charts ??= item.start();
    for (const chart of this.visible()) {
      chart.resize();
      chart.update(off);
    }
  }

  visible() {
    return this.items.flatMap(({ made, charts }) => (made.hidden ? [] : charts));
  }

  /** Sets a filter. The other filters keep their values if a chart has that combination. */
  choose(axis, value) {
    const now = selection();
    for (const list of this.filters.querySelectorAll("select")) now.charts.set(list.name, list.value);
    if (value !== ALL) {
      const nearest = this.nearest(this.items.filter(({ at }) => at.get(axis) === value), now.charts);
      for (const other of this.axes) {
        if (now.charts.get(other) !== ALL) now.charts.set(other, nearest.at.get(other));
      }
    }
    select(now);
  }

  /** Returns the item with most `wanted` coordinates; of equals, the last of those with most lines. */
  nearest(items, wanted) {
    const matches = ({ at }) => this.axes.filter((axis) => wanted.get(axis) === at.get(axis)).length;
    const lines = ({ figure }) => figure.legend.length;
    return items.reduce((best, item) => ((matches(item) - matches(best) || lines(item) - lines(best)) >= 0 ? item : best));
  }

  values(axis) {
    return distinct(this.items.map(({ at }) => at.get(axis)));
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
const visibleCharts = () => galleries.flatMap((gallery) => gallery.visible());

function drawHead() {
  const [sentence, ...more] = report.answer;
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
    element("p", { class: "answer" }, sentence || "Nothing was answered."),
    ...(more.length ? [element("ul", { class: "more" }, ...more.map((line) => element("li", null, line)))] : []),
    element("ul", { class: "badges", "aria-label": "Validity" }, ...badges),
  );
}

function drawNavigation() {
  const links = report.sections.map(({ id, title }) => {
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

/** Draws a section. One with only tables is folded, unless it has the results. */
function drawSection({ id, title, text: lines, bars, figures, tables }) {
  const heading = element("h2", null, title);
  const notes = lines.map(drawNote);
  const section = element("section", { id });
  if (bars.length) section.append(heading, ...answerCharts(bars), ...notes);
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
  const others = folded.length ? [fold({ class: "further" }, "Other figures of the answer", ...folded)] : [];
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
main.append(...report.sections.map(drawSection));
update();
reveal(selection().at);

addEventListener("hashchange", update);
addEventListener("resize", () => visibleCharts().forEach((chart) => chart.resize()));
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", update);

// Paper is white, has a fixed width, and cannot be unfolded.
let openedForPrint = [];
addEventListener("beforeprint", () => {
  root.dataset.print = "yes";
  openedForPrint = [...document.querySelectorAll(":is(.folded, .further, .badge):not([open])")];
  for (const details of openedForPrint) details.open = true;
  for (const chart of visibleCharts()) chart.resize(300, 220);
});
addEventListener("afterprint", () => {
  delete root.dataset.print;
  for (const details of openedForPrint) details.open = false;
  for (const chart of visibleCharts()) chart.resize();
});

// The charts that are drawn right now, for programs that inspect the page.
window.quorumbench = {
  charts: () =>
    visibleCharts().map(({ figure, index, description, drawn }) => ({
      figure: figure.id,
      index,
      title: description.title,
      series: description.series.map((series, at) => ({ name: figure.legend[series.key].name, drawn: drawn[at] })),
    })),
};
