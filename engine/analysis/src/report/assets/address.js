// The reader's choices. The address holds all of them, so a link restores the view.

/** Value of a filter that lets every value of its axis pass, and of a range that holds all values. */
const ALL = "*";

/** Returns the section in view, the hidden lines, the filters of charts and of rows by axis, and the plots' scales and ranges. */
function selection() {
  const parts = new URLSearchParams(location.hash.slice(1));
  const filters = (prefix) =>
    new Map([...parts].filter(([name]) => name.startsWith(prefix)).map(([name, value]) => [name.slice(prefix.length), value]));
  return {
    at: parts.get("at") || "",
    off: new Set((parts.get("off") || "").split(",").filter(Boolean)),
    charts: filters("charts."),
    rows: filters("rows."),
    views: filters("views."),
  };
}

function select({ at, off, charts, rows, views }) {
  const parts = [];
  if (at) parts.push(`at=${encodeURIComponent(at)}`);
  if (off.size) parts.push(`off=${[...off].sort().map(encodeURIComponent).join(",")}`);
  for (const [name, filters] of Object.entries({ charts, rows, views })) {
    for (const [axis, value] of filters) parts.push(`${name}.${encodeURIComponent(axis)}=${encodeURIComponent(value)}`);
  }
  // An empty fragment scrolls to the top.
  const top = scrollY;
  location.hash = parts.join("&");
  scrollTo(scrollX, top);
}

function toggle(names, on) {
  const now = selection();
  for (const name of names) now.off[on ? "delete" : "add"](name);
  select(now);
}
