// A plot: panels that share their scales, and the tools that change and save them.

const AXES = ["x", "y"];
/** Height of the area between the axes. */
const PANEL_HEIGHT = 220;
const ROW_HEIGHT = 72;
/** A panel that is narrower than this, as on a phone, has the lower height. */
const NARROW_PANEL = 380;
const LOW_PANEL_HEIGHT = 160;
/** Width of a panel on paper, alone in its plot and beside others. */
const PRINTED_WIDTH = { alone: 310, beside: 215 };

class Plot {
  /** Creates the plot at `index` of a group of charts. */
  constructor(figure, index) {
    const group = layout.groups[figure.id];
    Object.assign(this, group.plots[index], { figure, group, keys: keysOf(figure) });
    const count = group.panels.length;
    this.isStacked = group.direction === "rows" && count > 1;
    this.charts = group.panels.map((_, at) => new Chart(this, index * count + at));
    this.switches = AXES.map((name) =>
      tool(`log ${name}`, `Switch the ${name}-axis between a logarithmic and a linear scale`, () =>
        this.choose({ [`${name}-scale`]: this.views[0][name].log ? "linear" : "log" }),
      ),
    );
    this.whole = tool("whole range", "Extend the axes to every value", () => this.choose({ x: ALL, y: ALL }));
    this.resetter = tool("reset", "Undo zoom and scales. To zoom, drag across a chart, or press + and -", () => this.reset());
    const savers = saveButtons(this.id, () => plotImage(this), () => plotRows(this));
    const tools = element("div", { class: "tools" }, ...this.switches, this.whole, this.resetter, ...savers);
    const panels = this.charts.map(({ host }, at) => element("div", null, element("h5", null, group.panels[at]), host));
    // Rows are too low for the caption of their vertical axis.
    this.caption = element("p", { class: "note" });
    this.made = element(
      "div",
      { class: group.columns > 1 ? "plot wide" : "plot", "data-plot": this.id },
      element("div", { class: "heading" }, element("h4", null, this.title), this.isStacked ? this.caption : null),
      element("div", { class: "panels" }, ...panels),
      element("div", { class: "foot" }, element("p", { class: "note" }, this.signs), tools),
    );
    this.made.style.setProperty("--columns", group.columns);
  }

  /** Applies the reader's choices, and draws the panels. */
  update({ off, views: choices }) {
    const isShown = ({ key }) => !off.has(this.keys[key].id);
    const described = this.charts.map(({ description }) => description);
    const dots = described.flatMap(({ series }) => series.flatMap((line) => line.dots));
    const shared = { keys: this.keys, slo: layout.slos[this.id] };
    this.views = described.map(({ series, marks }) => ({ series: series.filter(isShown), marks: marks.filter(isShown), ...shared }));
    AXES.forEach((name, index) => {
      const choice = { scale: choices.get(`${this.id}.${name}-scale`), range: choices.get(`${this.id}.${name}`) };
      const all = valuesOn(name, dots);
      this.views.forEach((view, at) => (view[name] = new Axis(described[at][name], choice, all, name === "x" ? this.names : undefined)));
      this.switches[index].hidden = !this.views[0][name].canSwitch;
      this.switches[index].setAttribute("aria-pressed", this.views[0][name].log);
    });
    const holds = (view, name) => view.series.every((line) => valuesOn(name, line.dots).every((value) => view[name].holds(value)));
    this.whole.disabled = this.views.every((view) => holds(view, "x") && holds(view, "y"));
    this.resetter.disabled = ![...choices.keys()].some((name) => name.startsWith(`${this.id}.`));
    this.caption.textContent = this.views[0].y.caption;
    this.draw();
  }

  draw() {
    const printed = PRINTED_WIDTH[this.group.columns > 1 ? "beside" : "alone"];
    const width = root.dataset.print ? printed : Math.max(200, this.charts[0].host.clientWidth);
    const left = (this.isStacked ? 0 : CAPTION_SIZE) + Y_LABELS_WIDTH;
    const height = this.isStacked ? ROW_HEIGHT : width < NARROW_PANEL && !root.dataset.print ? LOW_PANEL_HEIGHT : PANEL_HEIGHT;
    const planes = this.views.map((view) => new Plane(view, width - left - RIGHT_PADDING, height));
    const headroom = Math.max(...planes.map((plane) => plane.headroom));
    planes.forEach((plane, at) => {
      Object.assign(plane, { left, top: this.isStacked ? plane.headroom : headroom });
      this.charts[at].draw(plane, { x: !this.isStacked || at === planes.length - 1, y: !this.isStacked });
    });
  }

  /** Records choices in the address; `null` removes one. */
  choose(choices) {
    const now = selection();
    for (const [name, value] of Object.entries(choices)) {
      if (value === null) now.views.delete(`${this.id}.${name}`);
      else now.views.set(`${this.id}.${name}`, value);
    }
    select(now);
  }

  reset() {
    this.choose({ x: null, y: null, "x-scale": null, "y-scale": null });
  }
}

const valuesOn = (axis, dots) => dots.flatMap((dot) => [dot[axis], ...(dot[`${axis}_range`] ?? [])]);

/** Returns the entries of a group's legend with their styles. A line that has a row of its own is not listed. */
function keysOf(figure) {
  const { styles, direction, panels } = layout.groups[figure.id];
  return figure.legend.map((key, at) => ({
    ...styles[at], id: `${figure.id}.${at}`, name: key.name, stroke: `c${key.colour}`,
    isListed: direction !== "rows" || at >= panels.length,
  }));
}
