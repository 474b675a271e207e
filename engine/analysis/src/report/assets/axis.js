// Axes as the reader has chosen them: their scale, their range and their ticks.

/** Narrowest range of a zoom, as a share of its upper end. Ticks have three digits, so those of a narrower one read alike. */
const MIN_ZOOM = { seconds: 0.0001, other: 0.03 };
/** Least and greatest positive end of a zoom. */
const MIN_END = 1e-15;
const MAX_END = 1e18;
/** Room between zero and the rest of a logarithmic axis, as a share of that rest. */
const ZERO_GAP = 0.15;

class Axis {
  /** Applies a choice of `scale` and `range` to an axis of the document. `values` are all that its plot has on it. */
  constructor(described, { scale, range }, values, names) {
    Object.assign(this, described, { names });
    if (this.canSwitch && ["log", "linear"].includes(scale)) this.log = scale === "log";
    const ends = (range ?? "").split(",").map(Number);
    this.isZoomed = ends.length === 2 && ends[0] >= 0 && ends[0] < ends[1] && ends[1] > MIN_END && ends[1] < MAX_END;
    if (this.isZoomed) this.zoom(...ends, values);
    else if (range === ALL && !values.every((value) => this.holds(value))) {
      this.span(1.06 * values.reduce((most, value) => Math.max(most, value), this.max), values);
    } else if (this.log !== described.log) this.span(this.max, values);
  }

  /** Percentiles have no linear scale, and names no logarithmic one. */
  get canSwitch() {
    return this.unit !== "nines" && !this.names;
  }

  /** Returns the label of a tick: its name, if the values from 1 on have names. */
  tickText(value) {
    return this.names ? (this.names[value - 1] ?? "") : tick(this.unit, value);
  }

  get caption() {
    return this.log && this.canSwitch ? `${this.label} (log scale)` : this.label;
  }

  zoom(min, max, values) {
    const lowest = this.log && min < MIN_END ? leastPositive(values, max) / 1.15 : min;
    const missing = Math.max(0, (MIN_ZOOM[this.unit] ?? MIN_ZOOM.other) * max - (max - lowest));
    this.min = Math.max(lowest - missing / 2, this.canSwitch ? 0 : 1);
    this.max = Math.max(max + missing / 2, this.canSwitch ? 0 : 2);
    this.ticks = this.roundTicks();
  }

  /** Reaches from below all values to `max`. On a logarithmic axis, zero stands at the lower end. */
  span(max, values) {
    this.zoom(0, max, values);
    if (!this.log || !values.includes(0)) return;
    this.min /= (max / this.min) ** ZERO_GAP;
    this.ticks.unshift(0);
  }

  roundTicks() {
    const { min, max } = this;
    const ticks = [];
    if (this.log && (max > 10 * min || !this.canSwitch)) {
      ticks.push(...this.multiples(max < 3000 * min ? [1, 2, 5] : [1]));
    } else {
      const power = 10 ** Math.floor(Math.log10((max - min) / 6));
      const step = power * ([1, 2, 5].find((times) => max - min <= 6 * times * power) ?? 10);
      for (let count = Math.ceil(min / step); count * step <= max; count++) ticks.push(count * step);
    }
    return ticks.map((value) => Number(value.toPrecision(12))).filter((value) => min <= value && value <= max);
  }

  /** Returns the unlabelled ticks that show a logarithmic scale. They leave out the gap above zero. */
  minorTicks() {
    if (!this.log || !this.canSwitch) return [];
    const lowest = this.valueAt(this.ticks[0] === 0 ? ZERO_GAP : 0);
    return this.multiples([1, 2, 3, 4, 5, 6, 7, 8, 9]).filter((value) => lowest < value && value <= this.max);
  }

  /** Returns multiples of each power of ten that the axis touches. */
  multiples(factors) {
    const values = [];
    for (let exponent = Math.floor(Math.log10(this.min)); 10 ** exponent <= this.max; exponent++) {
      values.push(...factors.map((times) => times * 10 ** exponent));
    }
    return values;
  }

  holds(value) {
    return value <= this.max && (value >= this.min || this.ticks[0] === 0);
  }

  /** Returns the place of a value from 0 to 1. Only a zoom lets it leave the axis, so that lines keep their slopes. */
  share(value) {
    const { min, max } = this;
    const share = this.log ? Math.log(Math.max(value, MIN_END) / min) / Math.log(max / min) : (value - min) / (max - min);
    return this.isZoomed ? share : clamped(share);
  }

  valueAt(share) {
    return this.log ? this.min * (this.max / this.min) ** share : this.min + (this.max - this.min) * share;
  }

  /** Returns the ticks whose labels have room on some `length`. `size` gives the room that a label takes. */
  labelled(length, size) {
    const areApart = (low, high) => {
      const [one, other] = [low, high].map((value) => this.tickText(value));
      return one !== other && (this.share(high) - this.share(low)) * length >= (size(one) + size(other)) / 2;
    };
    const powers = this.ticks.filter((value) => !value || Math.abs(Math.log10(value) - Math.round(Math.log10(value))) < 1e-9);
    const isCrowded = this.ticks.some((value, at) => at && !areApart(this.ticks[at - 1], value));
    const kept = [];
    for (const value of isCrowded && this.log && powers.length > 1 ? powers : this.ticks) {
      if (!kept.length || areApart(kept.at(-1), value)) kept.push(value);
    }
    return kept;
  }
}

const clamped = (share) => Math.min(1, Math.max(0, share));
const leastPositive = (values, max) => values.reduce((least, value) => (value > 0 ? Math.min(least, value) : least), max / 2);
