// The content of a panel: events, ranges, lines and markers. `svg/` has the same rules for charts without a browser.

const MARKER_SIZE = 3;
/** Distance between a panel and the labels above it. */
const HEADROOM = 14;
const DIGIT_WIDTH = 7;
const LANE_HEIGHT = 13;
const MAX_LANES = 8;
/** Room for the label of one value. Values beyond the axis that are closer share a label with their range. */
const VALUE_WIDTH = 56;
/** Area that a marker gains for each that covers it, as a multiple of its own. */
const GROWTH = 1.4;
const MAX_DENSE_MARKERS = 6;
const PALE = 0.55;
const CROSS = [[-1, -1], [1, 1], [0, 0], [1, -1], [-1, 1], [0, 0]];

const bounds = (values) => [Math.min(...values), Math.max(...values)];
const isOverloaded = (dot) => dot.doubts?.some((doubt) => doubt.split(":")[0] === "overloaded");

/** The visible part of a chart, and the area between its axes. Its owner sets `left` and `top`. */
class Plane {
  constructor({ x, y, series, marks, keys, slo }, width, height) {
    Object.assign(this, { x, y, series, keys, slo, width, height, left: 0, top: 0 });
    this.marks = marks.filter((mark) => !x.isZoomed || x.holds(mark.x));
    this.labels = this.placeLabels();
  }

  /** Room that the labels need above the area. */
  get headroom() {
    return HEADROOM + LANE_HEIGHT * Math.max(0, ...this.labels.map(({ lane }) => lane + 1));
  }

  get ticks() {
    return { x: this.x.labelled(this.width, (label) => DIGIT_WIDTH * (label.length + 1)), y: this.y.labelled(this.height, () => 16) };
  }

  place(x, y) {
    return [this.left + this.x.share(x) * this.width, this.top + (1 - this.y.share(y)) * this.height];
  }

  /** Returns whether a dot is inside the zoom. */
  shows(dot) {
    return ["x", "y"].every((name) => !this[name].isZoomed || this[name].holds(dot[name]));
  }

  /** Returns the labels above the area, each in the lowest lane that has room. Neighbours with one text share a label. */
  placeLabels() {
    const wanted = this.marks.filter((mark) => !mark.repetition).map((mark) => ({ ...mark, isEvent: true }));
    const beyond = this.series.flatMap(({ dots }) => dots.filter(isOverloaded)).filter((dot) => dot.y > this.y.max && this.shows(dot));
    const clusters = [];
    for (const dot of beyond.sort((one, other) => one.x - other.x)) {
      const last = clusters.at(-1)?.at(-1);
      if (last && (this.x.share(dot.x) - this.x.share(last.x)) * this.width < VALUE_WIDTH) clusters.at(-1).push(dot);
      else clusters.push([dot]);
    }
    for (const close of clusters) {
      const [left, right] = bounds(close.map((dot) => this.x.share(dot.x)));
      const ends = bounds(close.map((dot) => dot.y)).map((y) => text(this.y.unit, y));
      wanted.push({ x: this.x.valueAt((left + right) / 2), text: distinct(ends).join(" to ") });
    }
    const labels = [];
    // From the right, so that an earlier label passes over the lines of later events.
    for (const label of wanted.sort((one, other) => other.x - one.x)) {
      const words = fit(label.text, SMALL, this.width - 8);
      const length = textWidth(words, SMALL) + 6;
      const x = this.x.share(label.x) * this.width;
      const from = Math.max(0, Math.min(label.isEvent ? x : x - length / 2, this.width - length));
      const near = labels.filter((other) => other.from < from + length && from < other.to);
      let lane = 0;
      while (near.some((other) => other.lane === lane)) lane++;
      if (lane < MAX_LANES && near.every((other) => other.words !== words)) labels.push({ ...label, words, x, from, to: from + length, lane });
    }
    return labels;
  }

  draw(sheet) {
    this.drawMinorTicks(sheet);
    this.drawEvents(sheet);
    this.drawSlo(sheet);
    const isZoomed = this.x.isZoomed || this.y.isZoomed;
    const inside = isZoomed ? sheet.clipped([this.left, this.top - 1, this.width, this.height + 2]) : sheet;
    const layer = ({ key }) => (this.keys[key].marker ? 1 : 0);
    for (const series of [...this.series].sort((one, other) => layer(one) - layer(other))) {
      this.drawRanges(inside, series);
      this.drawLine(inside, series);
      this.drawArrows(sheet, series);
    }
    this.drawMarkers(sheet);
    this.drawCaptions(sheet);
  }

  drawMinorTicks(sheet) {
    const pen = { stroke: "soft", width: 0.6 };
    for (const [x, y] of this.x.minorTicks().map((value) => this.place(value, this.y.min))) sheet.line([[x, y], [x, y - 3]], pen);
    for (const [x, y] of this.y.minorTicks().map((value) => this.place(this.x.min, value))) sheet.line([[x, y], [x + 3, y]], pen);
  }

  drawEvents(sheet) {
    const pen = { stroke: "soft", width: 0.8, dashes: [3, 2] };
    const { left, top } = this;
    const bottom = top + this.height;
    for (const mark of this.marks) {
      const [x] = this.place(mark.x, 0);
      if (mark.repetition) sheet.line([[x, bottom], [x, bottom - 6]], { ...pen, dashes: [] });
      else sheet.line([[x, bottom], [x, top]], pen);
    }
    const labels = this.labels.map((label) => ({ ...label, y: top - HEADROOM - LANE_HEIGHT * label.lane }));
    for (const { x, y } of labels.filter(({ isEvent }) => isEvent)) sheet.line([[left + x, top], [left + x, y - 9]], pen);
    for (const { from, to, y, words } of labels) {
      sheet.rectangle([left + from + 2, y - 10], [left + to - 2, y + 2], { fill: "paper" });
      sheet.text([left + from + 3, y], words, SMALL);
    }
  }

  drawSlo(sheet) {
    if (!this.slo || !this.y.holds(this.slo.value)) return;
    const [, y] = this.place(this.x.min, this.slo.value);
    sheet.line([[this.left, y], [this.left + this.width, y]], SLO_PEN);
    sheet.text([this.left + 6, y - 4], this.slo.text, SLO_FONT);
  }

  drawRanges(sheet, { key, dense, dots }) {
    const { stroke } = this.keys[key];
    const upright = dots.filter((dot) => dot.y_range).map((dot) => dot.y_range.map((y) => this.place(dot.x, y)));
    if (dense) {
      const band = [...upright.map(([low]) => low), ...upright.map(([, high]) => high).reverse()];
      if (band.length) sheet.polygon(band, { fill: stroke, opacity: 0.12 });
    } else {
      const level = dots.filter((dot) => dot.x_range).map((dot) => dot.x_range.map((x) => this.place(x, dot.y)));
      for (const ends of [...upright, ...level]) sheet.line(ends, { stroke, opacity: PALE });
    }
  }

  /** Draws a line, pale where it has too few samples or an overloaded end. */
  drawLine(sheet, { key, dense, dots }) {
    const { stroke, width, dashes } = this.keys[key];
    const isWeak = dense ? (dot) => dot.doubts : isOverloaded;
    const places = dots.map((dot) => this.place(dot.x, dot.y));
    const stretches = [];
    for (let at = 1; at < dots.length; at++) {
      const opacity = isWeak(dots[at - 1]) || isWeak(dots[at]) ? PALE : 1;
      if (stretches.at(-1)?.opacity !== opacity) stretches.push({ opacity, corners: [places[at - 1]] });
      stretches.at(-1).corners.push(places[at]);
    }
    for (const { opacity, corners } of stretches) sheet.line(corners, { stroke, width, dashes, opacity });
  }

  /** Draws an arrow where a value or a range leaves the axes; on a dense line, one for each stretch outside. */
  drawArrows(sheet, { key, dense, dots }) {
    const { x, y } = this;
    let wasOutside = false;
    for (const dot of dots.filter((each) => this.shows(each))) {
      const [left, right] = dot.x_range ?? [dot.x, dot.x];
      const [low, high] = dot.y_range ?? [dot.y, dot.y];
      const [middle, top] = this.place(dot.x, y.max);
      const lift = dot.y > y.max && isOverloaded(dot) ? HEADROOM - 3 : 0;
      const ends = [
        [high > y.max, [middle, top - lift], [0, -1]],
        [low < y.min && !y.holds(low), this.place(dot.x, y.min), [0, 1]],
        [right > x.max, this.place(x.max, dot.y), [1, 0]],
        [left < x.min && !x.holds(left), this.place(x.min, dot.y), [-1, 0]],
      ].filter(([isOutside]) => isOutside);
      for (const [, tip, direction] of wasOutside ? [] : ends) sheet.arrow(tip, direction, this.keys[key].stroke);
      wasOutside = dense && ends.length > 0;
    }
  }

  /** Draws the markers. One that others would cover grows, so that it shows around them. */
  drawMarkers(sheet) {
    const markers = this.series.flatMap((series) => this.marked(series).map((dot) => ({ key: series.key, dot, at: this.place(dot.x, dot.y) })));
    for (const { key, dot, at } of markers) {
      const { stroke, marker } = this.keys[key];
      const covers = (other) =>
        other.key > key && this.keys[other.key].marker && Math.hypot(other.at[0] - at[0], other.at[1] - at[1]) < MARKER_SIZE;
      const size = MARKER_SIZE * Math.sqrt(1 + GROWTH * new Set(markers.filter(covers).map((other) => other.key)).size);
      if (!marker) sheet.marker(at, [], 1.2, { fill: stroke });
      else if (isOverloaded(dot)) sheet.marker(at, CROSS, (size + MARKER_SIZE) / 2, { stroke, width: 1.6 });
      else if (dot.doubts) sheet.marker(at, marker, size, { stroke, fill: "paper", width: 1.2 });
      else sheet.marker(at, marker, size + 0.8, { stroke: "paper", fill: stroke, width: 0.9 });
    }
  }

  /** Writes the setting of each dot beside it, where there is room. Only a chart over a cost in bytes has no axis for that. */
  drawCaptions(sheet) {
    const [width, height] = CAPTION_ROOM;
    const taken = [];
    for (const dot of [...this.series].reverse().flatMap(({ dots }) => dots)) {
      const caption = this.x.unit === "bytes" && dot.label?.split("=")[1];
      if (!caption || !this.shows(dot)) continue;
      const [middle, y] = this.place(dot.x, dot.y);
      const x = Math.min(middle, this.left + this.width - 6 * caption.length);
      if (taken.some(([left, top]) => Math.abs(left - x) <= width && Math.abs(top - y) <= height)) continue;
      taken.push([x, y]);
      sheet.text([x + 3, y - 6], caption, SMALL);
    }
  }

  /** Returns the dots that get a marker. Dense lines take turns, and need none without a second line. */
  marked({ key, dense, dots }) {
    const isToldApart = !dense || this.series.some((other) => other.key !== key && this.keys[other.key].marker);
    if (dots.length > 1 && !(isToldApart && this.keys[key].marker)) return [];
    const step = dense ? Math.ceil(dots.length / MAX_DENSE_MARKERS) : 1;
    return dots.filter((dot, at) => at % step === key % step && this.shows(dot));
  }
}

/** The room that a caption keeps free of others. */
const CAPTION_ROOM = [36, 24];
const SWATCH_WIDTH = 34;

/** Draws a piece of a line for a legend. */
function drawSwatch(sheet, [left, y], { stroke, width, dashes, marker }) {
  sheet.line([[left, y], [left + SWATCH_WIDTH, y]], { stroke, width, dashes });
  if (marker) sheet.marker([left + SWATCH_WIDTH / 2, y], marker, MARKER_SIZE + 0.8, { fill: stroke });
}
