// Files of a chart: its image as SVG or PNG, and its values as CSV.

/** Pixels of a PNG for each pixel of the image, which makes about 300 dpi. */
const PNG_SCALE = 3;
/** Longest side of a canvas that all browsers allow. */
const MAX_CANVAS = 16384;
/** Pixels for each letter of a caption, which leaves room for a wider font. */
const CAPTION_LETTER = 6.6;
/** Units of stored values. Percentiles are written as such, and need none. */
const UNIT_NAMES = { "per-second": "1/s", nanoseconds: "ns", seconds: "s", bytes: "bytes", share: "share", times: "ratio" };

/** Returns a button for each format. `image` returns a sheet, and `rows` the lines of a table. */
function saveButtons(name, image, rows) {
  const captioned = () => {
    const sheet = image();
    sheet.paragraph(layout.caption, SMALL, (line) => [...line].length * CAPTION_LETTER);
    return sheet;
  };
  const formats = { svg: () => onPaper(svgFile, captioned()), png: () => onPaper(pngFile, captioned()), csv: () => csvFile(rows()) };
  return Object.entries(formats).map(([format, file]) =>
    tool(format.toUpperCase(), `Save as ${name}.${format}`, async () => {
      const href = URL.createObjectURL(await file());
      element("a", { href, download: `${name}.${format}` }).click();
      // Some browsers read the file only after they have asked where to save it.
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
    }),
  );
}

/** Renders a sheet in the colours of print, whatever the page's scheme. */
function onPaper(render, sheet) {
  root.dataset.print = "yes";
  try {
    return render(sheet);
  } finally {
    delete root.dataset.print;
  }
}

function svgFile(sheet) {
  const { width, height } = sheet;
  const attributes = { width, height, viewBox: `0 0 ${width} ${height}`, "font-family": FONT_FAMILY, "stroke-linejoin": "round" };
  const svg = svgElement("svg", attributes, svgElement("rect", { width, height, fill: colour("paper") }), ...sheet.elements(colour));
  return new Blob([new XMLSerializer().serializeToString(svg)], { type: "image/svg+xml" });
}

function pngFile(sheet) {
  const scale = Math.min(PNG_SCALE, MAX_CANVAS / sheet.height);
  const canvas = element("canvas", { width: Math.floor(scale * sheet.width), height: Math.floor(scale * sheet.height) });
  const context = canvas.getContext("2d");
  context.scale(scale, scale);
  context.fillStyle = colour("paper");
  context.fillRect(0, 0, sheet.width, sheet.height);
  sheet.paint(context);
  return new Promise((resolve) => canvas.toBlob(resolve, "image/png"));
}

function csvFile(rows) {
  return new Blob(rows.map((row) => `${row.map(csvField).join(",")}\n`), { type: "text/csv" });
}

/** Quotes a text, with an apostrophe before one that a spreadsheet would take for a formula. */
function csvField(value) {
  if (typeof value !== "string" || !value) return value ?? "";
  return `"${/^(\s*[=+\-@]|[\t\r\n])/.test(value) ? "'" : ""}${value.replaceAll('"', '""')}"`;
}

const columnName = (label, unit) => (UNIT_NAMES[unit] ? `${label} (${UNIT_NAMES[unit]})` : label);
const rangeFields = (range) => range ?? [null, null];

/** Returns the values of a plot's visible lines, also those outside the zoom. */
function plotRows({ figure, group, views, keys }) {
  const [{ x, y }] = views;
  const axes = [x, y].map(({ label, unit }) => columnName(label, unit));
  const rows = [["conditions", "panel", "line", "point", ...axes, "x low", "x high", "y low", "y high", "doubts"]];
  views.forEach(({ series }, panel) => {
    for (const { key, dots } of series) {
      for (const dot of dots) {
        const along = x.unit === "nines" ? Number((100 - 100 / dot.x).toFixed(9)) : dot.x;
        const ranges = [dot.x_range, dot.y_range].flatMap(rangeFields);
        rows.push([figure.title, group.panels[panel], keys[key].name, dot.label, along, dot.y, ...ranges, dot.doubts?.join("; ")]);
      }
    }
  });
  return rows;
}

function barsRows({ title, unit, part, legend: keys, groups }) {
  const rows = groups.flatMap(({ name, bars }) =>
    bars.map((bar) => [name, keys[bar.key].name, bar.value, ...rangeFields(bar.range), bar.part, bar.doubts?.join("; ")]),
  );
  return [["conditions", "bar", columnName(title, unit), "low", "high", part || "part", "doubts"], ...rows];
}
