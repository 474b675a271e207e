// Line charts, and the box with the values of a dot.

const root = document.documentElement;
const CHART_HEIGHT = 280;

const colour = (name) => getComputedStyle(root).getPropertyValue(name).trim();
const look = (key) => ({ stroke: colour(`--c${key.colour}`), dash: [[], [7, 4], [2, 3]][key.dash] });
const caption = ({ label, log, unit }) => (log && unit !== "nines" ? `${label} (log scale)` : label);
const ratio = () => window.devicePixelRatio || 1;

function marker(context, shape, x, y, size) {
  context.beginPath();
  if (shape === 0) context.arc(x, y, size, 0, 2 * Math.PI);
  else if (shape === 1) context.rect(x - size, y - size, 2 * size, 2 * size);
  else {
    const corners = shape === 2 ? [[0, -1.3], [1.2, 1], [-1.2, 1]] : [[0, -1.4], [1.4, 0], [0, 1.4], [-1.4, 0]];
    corners.forEach(([dx, dy], at) => context[at ? "lineTo" : "moveTo"](x + dx * size, y + dy * size));
    context.closePath();
  }
}

class Chart {
  constructor(figure, description, index, host) {
    Object.assign(this, { figure, description, index, host });
    this.drawn = description.series.map(() => 0);
    this.at = null;
    const { x, y } = description;
    const scale = (axis) => ({ time: false, auto: false, distr: axis.log ? 3 : 1, range: [axis.min, axis.max] });
    const axis = (side, name, described, size) => ({
      scale: name, side, size, label: caption(described), labelSize: 20, gap: 4, labelGap: 0,
      font: "12px system-ui, sans-serif", labelFont: "12px system-ui, sans-serif",
      stroke: () => colour("--text"), grid: { stroke: () => colour("--grid"), width: 1 },
      ticks: { stroke: () => colour("--grid"), width: 1, size: 4 },
      splits: () => described.ticks, filter: (_, splits) => splits,
      values: (_, splits) => this.labels(described, splits, side),
    });
    const series = description.series.map((each, at) => ({
      show: true, paths: () => this.paint(each, at),
      facets: [{ scale: "x", auto: false }, { scale: "y", auto: false }],
    }));
    const data = description.series.map(({ dots }) => [dots.map((dot) => dot.x), dots.map((dot) => dot.y)]);
    this.plot = new uPlot(
      {
        mode: 2, width: this.width(), height: CHART_HEIGHT, legend: { show: false }, cursor: { show: false },
        padding: [12, 26, 0, 0], scales: { x: scale(x), y: scale(y) }, axes: [axis(2, "x", x, 34), axis(3, "y", y, 62)],
        series: [{}, ...series],
        hooks: { drawClear: [() => this.drawn.fill(0)], draw: [() => this.mark()] },
      },
      [null, ...data],
      host,
    );
    this.spot = element("div", { class: "spot" });
    this.plot.over.append(this.spot);
    this.plot.over.addEventListener("pointermove", (event) => this.nearest(event));
    this.plot.over.addEventListener("pointerleave", () => this.leave());
    host.addEventListener("keydown", (event) => this.walk(event));
    host.addEventListener("blur", () => this.leave());
  }

  width() {
    return Math.max(240, this.host.clientWidth);
  }

  /** Labels that would run into each other are left out. */
  labels(axis, splits, side) {
    let last = -Infinity;
    return splits.map((value) => {
      const label = tick(axis.unit, value);
      if (!this.plot) return label;
      const at = side === 2 ? this.plot.valToPos(value, "x") : -this.plot.valToPos(value, "y");
      if (at - last < (side === 2 ? 7 * label.length + 6 : 14)) return "";
      last = at;
      return label;
    });
  }

  key(series) {
    return this.figure.legend[series.key];
  }

  place(dot, canvas) {
    const { x, y } = this.description;
    const inside = (axis, value) => Math.min(axis.max, Math.max(axis.min, value));
    return [this.plot.valToPos(inside(x, dot.x), "x", canvas), this.plot.valToPos(inside(y, dot.y), "y", canvas)];
  }

  paint(series, at) {
    const context = this.plot.ctx;
    const { stroke, dash } = look(this.key(series));
    const scale = ratio();
    const places = series.dots.map((dot) => this.place(dot, true));
    context.save();
    Object.assign(context, { strokeStyle: stroke, fillStyle: stroke, lineWidth: 2 * scale, lineJoin: "round" });
    if (series.dense) this.band(context, series);
    else this.bars(context, series);
    for (let from = 0; from + 1 < places.length; from++) {
      // Stretches with too few samples are pale and thin.
      const doubted = series.dense && series.dots[from + 1].doubts;
      context.setLineDash(dash.map((length) => length * scale));
      context.globalAlpha = doubted ? 0.5 : 1;
      context.lineWidth = (doubted ? 1.4 : 2) * scale;
      context.beginPath();
      context.moveTo(...places[from]);
      context.lineTo(...places[from + 1]);
      context.stroke();
    }
    context.setLineDash([]);
    context.globalAlpha = 1;
    if (!series.dense || places.length === 1) {
      places.forEach(([x, y], index) => {
        marker(context, this.key(series).colour % 4, x, y, 3.6 * scale);
        context.strokeStyle = stroke;
        context.fillStyle = series.dots[index].doubts ? colour("--paper") : stroke;
        context.lineWidth = 1.6 * scale;
        context.fill();
        context.stroke();
      });
    }
    context.restore();
    this.drawn[at] = places.length;
    return null;
  }

  /** From the least to the most that repetitions had. */
  band(context, series) {
    const ranged = series.dots.filter((dot) => dot.y_range);
    if (!ranged.length) return;
    const edge = (side) => ranged.map((dot) => this.place({ x: dot.x, y: dot.y_range[side] }, true));
    context.globalAlpha = 0.15;
    context.beginPath();
    [...edge(0), ...edge(1).reverse()].forEach((place, at) => context[at ? "lineTo" : "moveTo"](...place));
    context.fill();
    context.globalAlpha = 1;
  }

  bars(context, series) {
    context.lineWidth = ratio();
    context.beginPath();
    for (const dot of series.dots) {
      const ends = [];
      if (dot.y_range) ends.push(dot.y_range.map((y) => ({ x: dot.x, y })));
      if (dot.x_range) ends.push(dot.x_range.map((x) => ({ x, y: dot.y })));
      for (const [from, to] of ends) {
        context.moveTo(...this.place(from, true));
        context.lineTo(...this.place(to, true));
      }
    }
    context.stroke();
  }

  /** Draws events as vertical lines; those of later repetitions are short. */
  mark() {
    const { ctx: context, bbox } = this.plot;
    const { off } = selection();
    const marks = this.description.marks.filter((mark) => !off.has(this.name(mark.key)));
    const scale = ratio();
    context.save();
    context.lineWidth = scale;
    context.font = `${11 * scale}px system-ui, sans-serif`;
    context.textAlign = "left";
    context.textBaseline = "bottom";
    const labels = [];
    for (const mark of [...marks].sort((one, other) => one.x - other.x)) {
      const [x] = this.place({ x: mark.x, y: this.description.y.max }, true);
      context.strokeStyle = context.fillStyle = look(this.figure.legend[mark.key]).stroke;
      context.setLineDash(mark.repetition ? [] : [3 * scale, 3 * scale]);
      context.beginPath();
      context.moveTo(x, mark.repetition ? bbox.top + bbox.height - 8 * scale : bbox.top);
      context.lineTo(x, bbox.top + bbox.height);
      context.stroke();
      if (!mark.repetition) labels.push({ x, text: mark.text, colour: context.fillStyle });
    }
    // After all lines, so that none runs through a label. Each takes the first row with room, and none if there is no row.
    context.setLineDash([]);
    const rows = Array.from({ length: 6 }, () => []);
    for (const { x, text: words, colour: fill } of labels) {
      const width = context.measureText(words).width + 8 * scale;
      const right = x + width > bbox.left + bbox.width;
      const [from, to] = right ? [x - width, x] : [x, x + width];
      const near = (taken) => taken.from < to && from < taken.to;
      // Several lines with the same event at about the same time share a label.
      if (rows.some((row) => row.some((taken) => taken.words === words && near(taken)))) continue;
      const at = rows.findIndex((row) => !row.some(near));
      if (at < 0) continue;
      rows[at].push({ from, to, words });
      context.textAlign = right ? "right" : "left";
      const place = [x + (right ? -3 : 3) * scale, bbox.top + (13 + 13 * at) * scale];
      context.fillStyle = colour("--paper");
      context.fillRect(from + 2 * scale, place[1] - 12 * scale, width - 4 * scale, 13 * scale);
      context.fillStyle = fill;
      context.fillText(words, ...place);
    }
    context.restore();
  }

  name(key) {
    return `${this.figure.id}.${key}`;
  }

  update(off) {
    this.description.series.forEach((series, at) => {
      this.plot.series[at + 1].show = !off.has(this.name(series.key));
    });
    this.leave();
    this.plot.redraw(false, false);
  }

  resize(width = this.width(), height = CHART_HEIGHT) {
    this.plot.setSize({ width, height });
  }

  /** The visible dots, by series. */
  visible() {
    return this.description.series.map((series, at) => (this.plot.series[at + 1].show ? series.dots : []));
  }

  nearest(event) {
    const box = this.plot.over.getBoundingClientRect();
    const [x, y] = [event.clientX - box.left, event.clientY - box.top];
    let best = [40, null];
    this.visible().forEach((dots, series) =>
      dots.forEach((dot, index) => {
        const [left, top] = this.place(dot, false);
        const far = Math.hypot(left - x, top - y);
        if (far < best[0]) best = [far, [series, index]];
      }),
    );
    if (best[1]) this.show(...best[1]);
    else this.leave();
  }

  walk(event) {
    const steps = { ArrowRight: [0, 1], ArrowLeft: [0, -1], ArrowDown: [1, 0], ArrowUp: [-1, 0] };
    if (event.key === "Escape") this.leave();
    if (!steps[event.key]) return;
    event.preventDefault();
    const visible = this.visible();
    const lines = visible.map((dots, at) => (dots.length ? at : -1)).filter((at) => at >= 0);
    if (!lines.length) return;
    const [line, step] = steps[event.key];
    const [series, index] = this.at || [lines[0], -step];
    const next = lines[(Math.max(0, lines.indexOf(series)) + line + lines.length) % lines.length];
    const count = visible[next].length;
    this.show(next, Math.min(count - 1, Math.max(0, index + step)));
  }

  show(series, index) {
    this.at = [series, index];
    const description = this.description;
    const dot = description.series[series].dots[index];
    const key = this.key(description.series[series]);
    const lines = [element("strong", null, key.name)];
    if (dot.label) lines.push(dot.label);
    for (const axis of ["x", "y"]) {
      const { label, unit } = description[axis];
      const range = dot[`${axis}_range`];
      lines.push(`${label}: ${both(unit, dot[axis])}` + (range ? `, ${range.map((v) => text(unit, v)).join(" to ")}` : ""));
    }
    lines.push(...(dot.doubts || []));
    const [left, top] = this.place(dot, false);
    this.spot.style.left = `${left}px`;
    this.spot.style.top = `${top}px`;
    this.spot.hidden = false;
    this.spot.style.display = "block";
    const box = this.plot.over.getBoundingClientRect();
    hover(lines, box.left + left, box.top + top);
  }

  leave() {
    this.at = null;
    this.spot.style.display = "none";
    hover(null);
  }
}

function hover(lines, x, y) {
  const box = document.getElementById("hover");
  box.hidden = !lines;
  if (!lines) return;
  box.replaceChildren(...lines.map((line) => element("div", null, line)));
  const left = Math.min(x + 14, innerWidth - box.offsetWidth - 8);
  const top = y + 14 + box.offsetHeight > innerHeight ? y - 14 - box.offsetHeight : y + 14;
  box.style.left = `${Math.max(4, left)}px`;
  box.style.top = `${Math.max(4, top)}px`;
}
