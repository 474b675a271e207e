// Numbers as text, with their units.

const trimmed = (text) => (text.includes(".") ? text.replace(/\.?0+$/, "") : text);
const thousands = (value) => Math.round(value).toString().replace(/\B(?=(\d{3})+$)/g, ",");

/** Formats a number with three significant digits; counts and large numbers are whole. */
function digits(value) {
  const size = Math.abs(value);
  if (Number.isInteger(value) || size >= 99.95) return thousands(value);
  return size >= 0.0001 ? trimmed(value.toPrecision(3)) : value.toExponential(2);
}

/** Formats a share of 1 as a percentage that is 100 only for all. */
function percent(share) {
  if (share < 0.9 || share >= 1) return `${digits(share * 100)} %`;
  const decimals = Math.max(3, Math.ceil(-Math.log10(1 - share))) - 2;
  return `${trimmed((share * 100).toFixed(decimals))} %`;
}

function bytes(value) {
  if (value < 999.5) return `${digits(value)} B`;
  return value < 999500 ? `${digits(value / 1e3)} kB` : `${digits(value / 1e6)} MB`;
}

function time(ns) {
  const [value, unit] =
    ns < 999.5 ? [ns, "ns"] : ns < 999500 ? [ns / 1e3, "us"] : ns < 999500000 ? [ns / 1e6, "ms"] : [ns / 1e9, "s"];
  const decimals = unit === "ns" ? 0 : value < 9.995 ? 2 : value < 99.95 ? 1 : 0;
  return [value.toFixed(decimals), unit];
}

const short = (value) => {
  const [scaled, unit] = value >= 1e9 ? [value / 1e9, "G"] : value >= 1e6 ? [value / 1e6, "M"] : [value / 1e3, "k"];
  return trimmed(scaled.toFixed(2)) + unit;
};

const texts = {
  "per-second": (value) => `${thousands(value)} /s`,
  nanoseconds: (value) => time(value).join(" "),
  seconds: (value) => `${trimmed(value.toFixed(3))} s`,
  nines: (value) => `p${trimmed((100 - 100 / value).toFixed(6))}`,
  share: percent,
  times: (value) => `${(value < 0.1 ? value.toPrecision(2) : value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0))}x`,
  bytes,
  number: digits,
};
const text = (unit, value) => texts[unit](value);

function tick(unit, value) {
  if (value === 0) return "0";
  if (["per-second", "number"].includes(unit) && value % (value >= 10000 ? 100 : 1000) === 0) return short(value);
  if (unit === "bytes" && value % 2 ** 20 === 0) return `${value / 2 ** 20} MiB`;
  if (unit === "bytes" && value % 1024 === 0 && value % 1000) return `${value / 1024} KiB`;
  if (unit === "bytes" && value >= 1000 && value % 100 === 0) return short(value).replace(/[kMG]$/, " $&B");
  if (unit === "nanoseconds") return `${trimmed(time(value)[0])} ${time(value)[1]}`;
  if (unit === "share") return `${trimmed((value * 100).toFixed(6))} %`;
  if (unit === "per-second") return trimmed(value.toFixed(3));
  if (unit === "number" && value >= 0.001) return trimmed(value.toFixed(4));
  return text(unit, value);
}

const exact = { "per-second": " /s", nanoseconds: " ns", seconds: " s", bytes: " B" };
/** As people read it, and, where that leaves something out, as it was stored. */
function both(unit, value) {
  const shown = text(unit, value);
  if (unit === "nines") return shown;
  const stored = `${value}${exact[unit] || ""}`;
  return stored === shown || stored === trimmed(shown) ? shown : `${shown} (${stored})`;
}
