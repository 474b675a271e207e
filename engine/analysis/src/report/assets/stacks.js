// Stacked bars: the bars of each group in one row, with their sum to the right. Images are laid out like `svg/stacks.rs`.

const stackSum = (group) => group.bars.reduce((sum, bar) => sum + bar.value, 0);
const usedKeys = ({ legend: keys, groups }) => keys.filter((_, key) => groups.some((group) => group.bars[key].value > 0));

function drawStacks(bars) {
  const { id, title, unit, max, legend: keys, groups } = bars;
  const coloured = (made, key) => {
    made.style.setProperty("--colour", `var(--c${key.colour})`);
    return made;
  };
  const entries = usedKeys(bars).map((key) => coloured(element("span", null, key.name), key));
  const list = element("div", { role: "list", "aria-label": title });
  const made = element("figure", { id, class: "stacks" }, element("figcaption", null, title), element("p", { class: "keys" }, ...entries), list);
  made.style.setProperty("--name", `${Math.max(...groups.map((group) => group.name.length))}ch`);
  for (const group of groups) {
    const sum = stackSum(group);
    const parts = group.bars.filter((bar) => bar.value > 0);
    const track = element("div", { class: sum > max ? "track cut" : "track" });
    for (const { key, value } of parts) {
      const part = coloured(element("div", { class: "stage" }), keys[key]);
      part.style.width = `${((100 * value) / Math.max(sum, max)).toFixed(2)}%`;
      track.append(part);
    }
    const words = [...parts.map(({ key, value }) => `${keys[key].name}: ${text(unit, value)}`), ...(group.bars[0].doubts ?? [])];
    const row = element("div", { role: "listitem", class: "row", title: words.join("\n") });
    row.append(element("span", { class: "name" }, group.name), track, element("span", { class: "value" }, text(unit, sum)));
    list.append(row);
  }
  made.append(element("div", { class: "tools" }, ...saveButtons(id, () => stacksImage(bars), () => barsRows(bars))));
  return made;
}

function stacksImage(bars) {
  const sheet = new Sheet(640);
  const right = sheet.width - 100;
  const area = (key) => ({ fill: `c${key.colour}` });
  sheet.paragraph(bars.title, TITLE);
  let left = MARGIN;
  for (const key of usedKeys(bars)) {
    sheet.rectangle([left, sheet.bottom + 6], [left + 10, sheet.bottom + 16], area(key));
    sheet.text([left + 14, sheet.bottom + 15], key.name, PLAIN);
    left += 28 + savedWidth(key.name, PLAIN);
  }
  sheet.bottom += 22;
  const names = bars.groups.map(({ name }) => fit(name, PLAIN, 280));
  const start = 2 * MARGIN + Math.max(...names.map((name) => savedWidth(name, PLAIN)));
  bars.groups.forEach((group, at) => {
    const [middle, sum] = [sheet.bottom + 11, stackSum(group)];
    sheet.text([MARGIN, middle + 4], names[at], PLAIN);
    left = start;
    for (const { key, value } of group.bars.filter((bar) => bar.value > 0)) {
      const end = left + (value * (right - start)) / Math.max(sum, bars.max);
      sheet.rectangle([left, middle - 7], [end, middle + 7], area(bars.legend[key]));
      left = end;
    }
    if (sum > bars.max) sheet.arrow([right + 6, middle], [1, 0], "text");
    sheet.text([left + 10, middle + 4], text(bars.unit, sum), PLAIN);
    sheet.bottom += 22;
  });
  if (bars.groups.some((group) => stackSum(group) > bars.max)) sheet.paragraph("Arrow: overloaded, and shrunk to fit.", SMALL);
  return sheet;
}

/** Returns the charts of the first curve, and those of the others folded. Each curve has two. */
function stackCharts(bars) {
  const grid = (some) => element("div", { class: "figures" }, ...some.map(drawStacks));
  return [grid(bars.slice(0, 2)), ...(bars.length > 2 ? [fold({ class: "further" }, "The other curves", grid(bars.slice(2)))] : [])];
}
