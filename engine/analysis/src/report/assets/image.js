// Images of a plot and of bars that stand alone, laid out like those of `svg/`.

const CENTRED = { ...PLAIN, anchor: "middle" };
const TITLE = { ...BOLD, size: 14 };

/** Returns a sheet with the title, legend and panels of a plot, as the reader has set it. */
function plotImage({ figure, group, title, signs, views, keys }) {
  const AXIS_WIDTH = 84;
  const GAP = 24;
  const { columns, panels, panel_size: [width, height] } = group;
  const sheet = new Sheet(AXIS_WIDTH + columns * (width + GAP));
  sheet.paragraph(title, TITLE);
  sheet.paragraph(figure.title, { ...PLAIN, fill: "soft" });
  drawLegend(sheet, keys.filter((key, at) => key.isListed && views.some(({ series }) => series.some((line) => line.key === at))));
  const start = sheet.bottom;
  for (let first = 0; first < views.length; first += columns) {
    const planes = views.slice(first, first + columns).map((view) => new Plane(view, width, height));
    const baseline = sheet.bottom + (panels[first] ? 20 : 0);
    const top = baseline + Math.max(...planes.map((plane) => plane.headroom));
    planes.forEach((plane, column) => {
      Object.assign(plane, { left: AXIS_WIDTH + column * (width + GAP), top });
      sheet.text([plane.left, baseline], fit(panels[first + column], BOLD, width), BOLD);
      drawAxes(sheet, plane, column === 0);
      plane.draw(sheet);
    });
    sheet.bottom = top + height + 20;
  }
  const [{ x, y }] = views;
  sheet.text([MARGIN + 8, (start + sheet.bottom) / 2], y.caption, { ...CENTRED, isTurned: true });
  sheet.text([(AXIS_WIDTH + sheet.width - GAP) / 2, sheet.bottom + 16], fit(x.caption, PLAIN, sheet.width - AXIS_WIDTH), CENTRED);
  sheet.bottom += 22;
  sheet.paragraph(signs, SMALL);
  return sheet;
}

function drawLegend(sheet, keys) {
  let left = sheet.width;
  for (const key of keys) {
    const name = fit(key.name, PLAIN, sheet.width - SWATCH_WIDTH - 3 * MARGIN);
    const length = SWATCH_WIDTH + savedWidth(name, PLAIN) + 18;
    if (left + length > sheet.width) {
      left = MARGIN;
      sheet.bottom += 18;
    }
    drawSwatch(sheet, [left, sheet.bottom - 6], key);
    sheet.text([left + SWATCH_WIDTH + 5, sheet.bottom - 2], name, PLAIN);
    left += length;
  }
}

function drawAxes(sheet, plane, hasYLabels) {
  const { x, y, left, top, width, ticks } = plane;
  const bottom = top + plane.height;
  for (const value of ticks.x) {
    const [at] = plane.place(value, y.min);
    sheet.line([[at, top], [at, bottom + 4]], { stroke: "grid" });
    sheet.text([at, bottom + 17], x.tickText(value), CENTRED);
  }
  for (const value of ticks.y) {
    const [, at] = plane.place(x.min, value);
    sheet.line([[left - 4, at], [left + width, at]], { stroke: "grid" });
    if (hasYLabels) sheet.text([left - 7, at + 4], y.tickText(value), { ...PLAIN, anchor: "end" });
  }
  sheet.line([[left, top], [left, bottom], [left + width, bottom]], { stroke: "soft" });
}

/** Returns a sheet with bars, their names to the left and their figures to the right. */
function barsImage(bars) {
  const MAX_NAME_WIDTH = 280;
  const sheet = new Sheet(640);
  const names = bars.legend.map(({ name }) => fit(name, PLAIN, MAX_NAME_WIDTH));
  const left = 2 * MARGIN + Math.max(...names.map((name) => savedWidth(name, PLAIN)));
  const slo = layout.slos[bars.id];
  sheet.paragraph(bars.title, TITLE);
  for (const group of bars.groups) {
    sheet.bottom += 6;
    sheet.paragraph(group.name, BOLD);
    const top = sheet.bottom;
    for (const bar of group.bars) {
      sheet.text([MARGIN, sheet.bottom + 15], names[bar.key], PLAIN);
      drawBar(sheet, bars, bar, [left, sheet.bottom + 11]);
      sheet.bottom += 22;
    }
    if (slo?.value <= bars.max) {
      const x = left + (slo.value / bars.max) * (sheet.width - 100 - left);
      sheet.line([[x, top], [x, sheet.bottom]], SLO_PEN);
    }
  }
  if (slo) sheet.paragraph(sloNote(slo, bars.max), SLO_FONT);
  if (bars.part) sheet.paragraph(`Solid: the time ${bars.part}.`, SMALL);
  const doubts = distinct(bars.groups.flatMap((group) => group.bars).flatMap((bar) => bar.doubts ?? []));
  if (doubts.length) sheet.paragraph(`Hollow: ${doubts.join(", or ")}.`, SMALL);
  return sheet;
}

const sloNote = ({ value, text: words }, max) => `${words}, ${value <= max ? "the dashed line" : "beyond the scale"}.`;

function drawBar(sheet, { legend: keys, unit, max }, { key, value, range, part, doubts }, [left, middle]) {
  const right = sheet.width - 100;
  const at = (length) => left + clamped(length / max) * (right - left);
  const stroke = `c${keys[key].colour}`;
  const pen = { stroke, fill: doubts ? undefined : stroke };
  sheet.rectangle([left, middle - 7], [at(value), middle + 7], { ...pen, opacity: part === undefined ? 1 : 0.45 });
  if (part !== undefined) sheet.rectangle([left, middle - 7], [at(Math.min(part, value)), middle + 7], pen);
  if (range) sheet.line(range.map((length) => [at(length), middle]), { stroke: "text" });
  const end = Math.max(value, ...(range ?? []));
  if (end > max) {
    sheet.line([[right - 12, middle], [right + 5, middle]], { stroke: "text" });
    sheet.arrow([right + 5, middle], [1, 0], "text");
  }
  sheet.text([at(end) + 10, middle + 4], text(unit, value), PLAIN);
}
