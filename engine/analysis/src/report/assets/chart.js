// A panel in the page: its canvas, zooming, and the box with the values of a dot.

/** Room around the area between the axes, in pixels. */
const CAPTION_SIZE = 18;
const X_LABELS_HEIGHT = 24;
const Y_LABELS_WIDTH = 62;
const RIGHT_PADDING = 18;
/** Shortest drag along an axis that zooms it. */
const MIN_DRAG = 12;
/** Greatest distance from which the pointer shows a dot. */
const MAX_REACH = 40;

class Chart {
  /** Creates the chart at `index` of a plot's group. */
  constructor(plot, index) {
    Object.assign(this, { plot, index, description: plot.figure.charts[index], at: null, dragStart: null });
    this.host = element("div", {
      class: "chart", tabindex: "0", role: "application", "aria-roledescription": "chart",
      "aria-label": `${this.description.title}. Arrow keys go from value to value, + and - zoom, and 0 resets`,
    });
    this.spot = element("div", { class: "spot", hidden: "" });
    this.box = element("div", { class: "zoom", hidden: "" });
    const listeners = {
      pointerdown: (event) => this.beginDrag(event),
      pointermove: (event) => (this.dragStart ? this.drag(event) : this.nearest(event)),
      pointerup: (event) => this.endDrag(event),
      lostpointercapture: () => this.cancelDrag(),
      pointerleave: () => this.leave(),
      dblclick: () => plot.reset(),
      keydown: (event) => this.press(event),
      blur: () => this.leave(),
    };
    for (const [name, listener] of Object.entries(listeners)) this.host.addEventListener(name, listener, true);
  }

  /** Draws a plane, with a caption on the axes that `captions` names. The library's scales are shares of these axes. */
  draw(plane, captions) {
    this.plane = plane;
    this.leave();
    const { ticks } = plane;
    const axis = (name, side, size) => ({
      scale: name, side, size, label: captions[name] ? plane[name].caption : null, labelSize: CAPTION_SIZE, gap: 3, space: 1,
      font: fontOf(PLAIN), labelFont: fontOf(PLAIN), stroke: colour("text"),
      grid: { stroke: colour("grid"), width: 1 }, ticks: { stroke: colour("grid"), width: 1, size: 4 },
      border: { show: true, stroke: colour("soft"), width: 1 },
      splits: () => ticks[name].map((value) => plane[name].share(value)),
      values: () => ticks[name].map((value) => plane[name].tickText(value)),
    });
    const scale = { time: false, auto: false, range: [0, 1] };
    const height = plane.top + plane.height + X_LABELS_HEIGHT + (captions.x ? CAPTION_SIZE : 0);
    // A fixed height keeps the page from jumping while the canvas is replaced.
    this.host.style.height = `${height}px`;
    this.canvas?.destroy();
    this.canvas = new uPlot(
      {
        width: plane.left + plane.width + RIGHT_PADDING, height, padding: [plane.top, RIGHT_PADDING, 0, 0],
        mode: 2, legend: { show: false }, cursor: { show: false }, scales: { x: scale, y: scale },
        axes: [axis("x", 2, X_LABELS_HEIGHT), axis("y", 3, Y_LABELS_WIDTH)],
        series: [{}, { paths: () => null, facets: AXES.map((name) => ({ scale: name, auto: false })) }],
        hooks: { draw: [({ ctx }) => this.paint(ctx)] },
      },
      [null, [[0, 1], [0, 1]]],
      this.host,
    );
    this.host.append(this.spot, this.box);
  }

  paint(context) {
    const sheet = new Sheet();
    this.plane.draw(sheet);
    context.save();
    context.scale(uPlot.pxRatio, uPlot.pxRatio);
    sheet.paint(context);
    context.restore();
    this.painted = this.plane;
  }

  /** Returns the dots in view, by series. */
  visible() {
    const { painted } = this;
    return this.description.series.map((series) => (painted?.series.includes(series) ? series.dots.filter((dot) => painted.shows(dot)) : []));
  }

  pointer(event) {
    const { left, top } = this.host.getBoundingClientRect();
    return [event.clientX - left, event.clientY - top];
  }

  beginDrag(event) {
    if (event.button) return;
    this.nearest(event);
    this.dragStart = this.pointer(event);
    this.host.setPointerCapture(event.pointerId);
  }

  /** Returns the shares between which a drag runs, for each axis along which it is long enough. */
  dragged(event) {
    const { left, top, width, height } = this.plane;
    const ends = [this.dragStart, this.pointer(event)];
    const ranges = [
      ["x", width, ends.map(([x]) => clamped((x - left) / width))],
      ["y", height, ends.map(([, y]) => clamped(1 - (y - top) / height))],
    ].filter(([, length, [from, to]]) => Math.abs(to - from) * length >= MIN_DRAG);
    return Object.fromEntries(ranges.map(([name, , shares]) => [name, shares.sort((one, other) => one - other)]));
  }

  drag(event) {
    const ranges = this.dragged(event);
    const { x = [0, 1], y = [0, 1] } = ranges;
    const { left, top, width, height } = this.plane;
    this.leave();
    this.box.hidden = !ranges.x && !ranges.y;
    setPixels(this.box, { left: left + x[0] * width, top: top + (1 - y[1]) * height, width: (x[1] - x[0]) * width, height: (y[1] - y[0]) * height });
  }

  endDrag(event) {
    if (this.dragStart) this.zoom(this.dragged(event));
    this.cancelDrag();
  }

  cancelDrag() {
    this.dragStart = null;
    this.box.hidden = true;
  }

  /** Zooms all panels of the plot to shares of this one's axes. */
  zoom(ranges) {
    const ends = (name) => ranges[name].map((share) => Number(Math.max(0, this.plane[name].valueAt(share)).toPrecision(6)));
    const choices = Object.keys(ranges).map((name) => [name, ends(name).join(",")]);
    if (choices.length) this.plot.choose(Object.fromEntries(choices));
  }

  /** Multiplies the ranges by a factor, around the dot that is shown or else the middle. */
  zoomBy(factor) {
    const [x, y] = AXES.map((name) => {
      const centre = this.at ? this.plane[name].share(this.at.dot[name]) : 0.5;
      return [centre * (1 - factor), centre + (1 - centre) * factor];
    });
    this.zoom(this.plot.isStacked ? { x } : { x, y });
  }

  nearest(event) {
    const [x, y] = this.pointer(event);
    let best = { distance: MAX_REACH };
    this.visible().forEach((dots, series) => {
      for (const dot of dots) {
        const [left, top] = this.plane.place(dot.x, dot.y);
        const distance = Math.hypot(left - x, top - y);
        if (distance < best.distance) best = { distance, series, dot };
      }
    });
    if (best.dot) this.show(best.series, best.dot);
    else this.leave();
  }

  press(event) {
    const action = {
      ArrowRight: () => this.walk(0, 1),
      ArrowLeft: () => this.walk(0, -1),
      ArrowDown: () => this.walk(1, 0),
      ArrowUp: () => this.walk(-1, 0),
      "+": () => this.zoomBy(0.5),
      "-": () => this.zoomBy(2),
      0: () => this.plot.reset(),
      Escape: () => {
        this.cancelDrag();
        this.leave();
      },
    }[event.key];
    if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    action();
  }

  walk(lineStep, dotStep) {
    const visible = this.visible();
    const lines = [...visible.keys()].filter((at) => visible[at].length);
    if (!lines.length) return;
    const index = this.at ? visible[this.at.series].indexOf(this.at.dot) + dotStep : 0;
    const next = lines.at((Math.max(0, lines.indexOf(this.at?.series)) + lineStep) % lines.length);
    this.show(next, visible[next][Math.min(visible[next].length - 1, Math.max(0, index))]);
  }

  show(series, dot) {
    this.at = { series, dot };
    const lines = [element("strong", null, this.plot.keys[this.description.series[series].key].name)];
    if (dot.label) lines.push(dot.label);
    for (const axis of AXES) {
      const { label, unit } = this.description[axis];
      const range = dot[`${axis}_range`];
      lines.push(`${label}: ${both(unit, dot[axis])}` + (range ? `, ${range.map((end) => text(unit, end)).join(" to ")}` : ""));
    }
    lines.push(...(dot.doubts || []));
    const [left, top] = this.plane.place(dot.x, dot.y);
    setPixels(this.spot, { left, top });
    this.spot.hidden = false;
    const box = this.host.getBoundingClientRect();
    hover(lines, box.left + left, box.top + top);
  }

  leave() {
    this.at = null;
    this.spot.hidden = true;
    hover(null);
  }
}

function setPixels({ style }, lengths) {
  for (const [name, pixels] of Object.entries(lengths)) style[name] = `${pixels}px`;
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
