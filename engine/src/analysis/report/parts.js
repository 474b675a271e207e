// Parts of a section: legends, groups of charts, bars, tables and filters. Names become text, never markup.

function element(tag, attributes, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes || {})) made.setAttribute(name, value);
  made.append(...children.filter((child) => child !== null && child !== undefined));
  return made;
}

function swatch(key) {
  const sign = element("span", { class: `swatch dash${key.dash}`, "aria-hidden": "true" });
  sign.style.color = `var(--c${key.colour})`;
  return sign;
}

function legend(figure) {
  // A single line has nothing to be told from.
  if (figure.legend.length < 2) return null;
  const group = element("div", { class: "legend", role: "group", "aria-label": `Lines of ${figure.title}` });
  figure.legend.forEach((key, at) => {
    const button = element("button", { type: "button", "aria-pressed": "true", title: key.name }, swatch(key));
    button.append(element("span", { class: "name" }, key.name));
    button.dataset.key = `${figure.id}.${at}`;
    button.addEventListener("click", () => toggle([button.dataset.key], button.getAttribute("aria-pressed") === "false"));
    group.append(button);
  });
  if (figure.legend.length > 2) {
    const names = figure.legend.map((_, at) => `${figure.id}.${at}`);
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

/** Returns the element of a group of charts, and a function that creates its charts once the element has a width. */
function drawFigure(figure) {
  const plots = element("div", { class: "charts" });
  const made = element("figure", { id: figure.id, class: figure.charts.length > 1 ? "wide" : "" });
  made.append(...[element("figcaption", null, figure.title), legend(figure), plots, values(figure)].filter(Boolean));
  const hosts = figure.charts.map((chart) => {
    const host = element("div", {
      class: "chart", tabindex: "0", role: "application", "aria-roledescription": "chart",
      "aria-label": `${chart.title}. Arrow keys go from value to value`,
    });
    plots.append(element("div", { class: "panel" }, element("h4", null, chart.title), host));
    return host;
  });
  return [made, () => figure.charts.map((chart, at) => new Chart(figure, chart, at, hosts[at]))];
}

/** Bars below each other, each with its name and its figure beside it. */
function drawBars({ id, title, unit, max, part, legend: keys, groups }) {
  const made = element("figure", { id, class: "bars" }, element("figcaption", null, title));
  if (part) made.append(element("p", { class: "part" }, `Solid: the time ${part}.`));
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
      const track = element("div", { class: "track" }, bar);
      if (inner !== undefined) {
        const dark = element("div", { class: doubts ? "bar inner hollow" : "bar inner" });
        dark.style.width = place(Math.min(inner, value));
        dark.style.setProperty("--colour", `var(--c${keys[key].colour})`);
        track.append(dark);
      }
      if (range) {
        const whisker = element("div", { class: "whisker" });
        whisker.style.left = place(range[0]);
        whisker.style.width = place(range[1] - range[0]);
        track.append(whisker);
      }
      const spread = range ? `, ${range.map((end) => text(unit, end)).join(" to ")}` : "";
      const row = element("div", { role: "listitem", class: "row", title: [both(unit, value) + spread, ...(doubts || [])].join("\n") });
      row.append(element("span", { class: "name" }, keys[key].name), track, element("span", { class: "value" }, text(unit, value)));
      list.append(row);
    }
    made.append(list);
  }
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
