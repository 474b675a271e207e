// Parts of a section: legends, groups of charts, bars, tables and filters. Names become text, never markup.

function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes || {})) made.setAttribute(name, value);
  made.append(...children.filter((child) => child !== null && child !== undefined));
  return made;
}

function tool(name, title, action) {
  const button = element("button", { type: "button", name, title }, name);
  button.addEventListener("click", action);
  return button;
}

function swatch(key) {
  const sheet = new Sheet(SWATCH_WIDTH);
  drawSwatch(sheet, [0, 6], key);
  const attributes = { class: "swatch", width: SWATCH_WIDTH, height: 12, "aria-hidden": "true" };
  const sign = svgElement("svg", attributes, ...sheet.elements(() => "currentColor"));
  sign.style.color = `var(--${key.stroke})`;
  return sign;
}

function legend(figure) {
  const keys = keysOf(figure).filter((key) => key.isListed);
  // A single line has nothing to be told from.
  if (figure.legend.length < 2 || !keys.length) return null;
  const group = element("div", { class: "legend", role: "group", "aria-label": "Lines" });
  for (const key of keys) {
    const button = element("button", { type: "button", "aria-pressed": "true", title: key.name, "data-key": key.id }, swatch(key));
    button.append(element("span", { class: "name" }, key.name));
    button.addEventListener("click", () => toggle([key.id], button.getAttribute("aria-pressed") === "false"));
    group.append(button);
  }
  if (keys.length > 2) {
    const names = keys.map((key) => key.id);
    for (const [name, on] of [["all", true], ["none", false]]) {
      const button = element("button", { type: "button", class: "every" }, name);
      button.addEventListener("click", () => toggle(names, on));
      group.append(button);
    }
  }
  return group;
}

/** What a chart shows, for those who would rather read. */
function values(figure) {
  const details = element("details", null, element("summary", null, "Values"));
  // Most never open it.
  details.addEventListener("toggle", () => {
    if (details.childElementCount > 1) return;
    for (const chart of figure.charts) {
      const rows = chart.series.flatMap((series) =>
        series.dots.map((dot) => ({
          names: [figure.legend[series.key].name, dot.label || ""],
          cells: [{ value: dot.x }, { value: dot.y }],
          doubts: dot.doubts,
        })),
      );
      const columns = [chart.x, chart.y].map(({ label, unit }) => ({ title: label, unit }));
      details.append(table({ title: chart.title, note: "", names: ["", ""], columns, rows }));
    }
  });
  return details;
}

/** Returns the element of a group of charts, and a function that adds its plots. */
function drawFigure(figure) {
  const grid = element("div", { class: "plots" });
  const made = element("figure", { id: figure.id, class: figure.charts.length > 1 ? "wide" : "" });
  made.append(...[figure.title && element("figcaption", null, figure.title), legend(figure), grid, values(figure)].filter(Boolean));
  const start = () => {
    const plots = layout.groups[figure.id].plots.map((_, index) => new Plot(figure, index));
    grid.append(...plots.map((plot) => plot.made));
    return plots;
  };
  return [made, start];
}

/** Bars below each other, each with its name and its figure beside it. */
function drawBars(bars) {
  const { id, title, unit, max, part, legend: keys, groups } = bars;
  const made = element("figure", { id, class: "bars" }, element("figcaption", null, title));
  if (part) made.append(element("p", { class: "part" }, `Solid: the time ${part}.`));
  const slo = layout.slos[id];
  if (slo) made.append(element("p", { class: "part limit" }, sloNote(slo, max)));
  // The column of names is as wide as the longest.
  made.style.setProperty("--name", `${Math.max(...keys.map((key) => key.name.length))}ch`);
  const place = (value) => `${(Math.min(1, value / max) * 100).toFixed(2)}%`;
  for (const group of groups) {
    const list = element("div", { role: "list", class: "group", "aria-label": group.name || title });
    if (group.name) made.append(element("h4", null, group.name));
    for (const { key, value, range, part: inner, doubts } of group.bars) {
      const bar = element("div", { class: doubts ? "bar hollow" : "bar" });
      bar.style.width = place(value);
      bar.style.setProperty("--colour", `var(--c${keys[key].colour})`);
      const track = element("div", { class: Math.max(value, ...(range ?? [])) > max ? "track cut" : "track" }, bar);
      if (inner !== undefined) {
        const dark = element("div", { class: doubts ? "bar inner hollow" : "bar inner" });
        dark.style.width = place(Math.min(inner, value));
        dark.style.setProperty("--colour", `var(--c${keys[key].colour})`);
        track.append(dark);
      }
      if (range && range[0] < max) {
        const whisker = element("div", { class: "whisker" });
        whisker.style.left = place(range[0]);
        whisker.style.width = place(Math.min(range[1], max) - range[0]);
        track.append(whisker);
      }
      if (slo?.value <= max) {
        const line = element("div", { class: "slo" });
        line.style.left = place(slo.value);
        track.append(line);
      }
      const spread = range ? `, ${range.map((end) => text(unit, end)).join(" to ")}` : "";
      const row = element("div", { role: "listitem", class: "row", title: [both(unit, value) + spread, ...(doubts || [])].join("\n") });
      row.append(element("span", { class: "name" }, keys[key].name), track, element("span", { class: "value" }, text(unit, value)));
      list.append(row);
    }
    made.append(list);
  }
  made.append(element("div", { class: "tools" }, ...saveButtons(id, () => barsImage(bars), () => barsRows(bars))));
  return made;
}

/** Draws a cell. `intervalWidth` is the length of the column's longest interval, for which every figure leaves room. */
function cell(column, { value, text: words, shade, grey }, intervalWidth) {
  const made = element("td", { class: grey ? "figure grey" : value === undefined ? "words" : "figure" });
  if (value === undefined) made.append(element("div", { class: "clip" }, words || ""));
  else {
    made.append((grey ? "~" : "") + text(column.unit, value));
    made.title = both(column.unit, value) + (grey ? ": too few samples" : "");
    made.dataset.value = value;
    if (intervalWidth) {
      made.append(element("small", null, words));
      made.style.setProperty("--interval", `${intervalWidth}ch`);
    }
  }
  if (shade !== undefined) {
    made.classList.add("shaded");
    made.style.setProperty("--shade", shade);
  }
  return made;
}

/** A heading that may break after `_`, and after `/` before a longer word. */
const heading = (name) => name.split(/(?<=_)|(?<=\/)(?=\w{4})/).flatMap((part, at) => (at ? [element("wbr"), part] : [part]));

function table({ title, note, names, columns, rows }) {
  const head = element("tr");
  for (const name of names) head.append(element("th", { scope: "col" }, ...heading(name)));
  const words = (at) => rows.every((row) => row.cells[at].value === undefined);
  const intervalLength = ({ value, text: interval }) => (value !== undefined && interval ? interval.length : 0);
  const intervalWidths = columns.map((_, at) => rows.reduce((most, row) => Math.max(most, intervalLength(row.cells[at])), 0));
  columns.forEach((column, at) => {
    const kind = intervalWidths[at] ? "figure ranged" : words(at) ? "" : "figure";
    head.append(element("th", { scope: "col", class: kind }, ...heading(column.title)));
  });
  const body = element("tbody");
  for (const row of rows) {
    const doubts = row.doubts || [];
    const made = element("tr", doubts.length ? { class: "doubtful", title: doubts.join("\n") } : null);
    for (const name of row.names) made.append(element("th", { scope: "row" }, element("div", { class: "clip" }, name)));
    row.cells.forEach((each, at) => made.append(cell(columns[at], each, intervalWidths[at])));
    body.append(made);
  }
  const caption = element("caption", null, element("div", null, element("strong", null, title), note ? ` \u2013 ${note}` : ""));
  const made = element("table", names.length + columns.length > 11 ? { class: "dense" } : null, caption, element("thead", null, head), body);
  return element("div", { class: "table", tabindex: "0", role: "region", "aria-label": title || "Values" }, made);
}

/** Returns a labelled list of an axis's values. `choose` gets the value that the reader picks. */
function filter(axis, values, choose) {
  const options = values.map((value) => element("option", { value }, value || "not set"));
  const list = element("select", { name: axis }, ...options, element("option", { value: ALL }, "all"));
  list.addEventListener("change", () => choose(list.value));
  return element("label", null, element("span", null, axis), list);
}

function fold(attributes, title, ...children) {
  return element("details", attributes, element("summary", null, title), ...children);
}

/** Returns a paragraph in which text between backticks is code. */
function drawNote(line) {
  return element("p", { class: "note" }, ...line.split("`").map((part, at) => (at % 2 ? element("code", null, part) : part)));
}
