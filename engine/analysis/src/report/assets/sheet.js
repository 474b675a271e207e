// Lines, markers and texts in pixels, which become a canvas or an SVG alike. A colour is the name of a variable of the style.

const root = document.documentElement;
const FONT_FAMILY = "Helvetica, Arial, sans-serif";
const PLAIN = { size: 12, fill: "text", anchor: "start" };
const SMALL = { ...PLAIN, size: 11, fill: "soft" };
const BOLD = { ...PLAIN, isBold: true };
const SLO_PEN = { stroke: "bad", width: 1.2, dashes: [6, 3] };
const SLO_FONT = { ...SMALL, fill: "bad" };
const MARGIN = 12;
/** Most lines of a paragraph. */
const MAX_LINES = 4;

const rootStyle = getComputedStyle(root);
const colour = (name) => rootStyle.getPropertyValue(`--${name}`).trim();
const fontOf = ({ size, isBold }) => `${isBold ? "bold " : ""}${size}px ${FONT_FAMILY}`;
const path = (places) => `M${places.map(([x, y]) => `${x.toFixed(1)},${y.toFixed(1)}`).join("L")}`;
const ruler = document.createElement("canvas").getContext("2d");

function textWidth(words, font) {
  ruler.font = fontOf(font);
  return ruler.measureText(words).width;
}

/** Returns the room for a text in a saved image. Its reader may have DejaVu Sans, which is wider than Arial. */
const savedWidth = (words, font) => 1.2 * textWidth(words, font);

/** Cuts a text to a width. */
function fit(words, font, room) {
  if (textWidth(words, font) <= room) return words;
  const letters = [...words].slice(0, room / 2);
  while (letters.length && textWidth(`${letters.join("")}\u2026`, font) > room) letters.pop();
  return `${letters.join("")}\u2026`;
}

function svgElement(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) made.setAttribute(name, value);
  }
  made.append(...children);
  return made;
}

/** Image that grows downwards. A pen has any of `stroke`, `fill`, `width`, `dashes` and `opacity`. */
class Sheet {
  constructor(width) {
    this.width = width;
    this.bottom = 6;
    this.shapes = [];
  }

  get height() {
    return Math.ceil(this.bottom + 8);
  }

  /** Adds a text below everything else, in as many lines as it needs. */
  paragraph(words, font, widthOf = (line) => textWidth(line, font)) {
    const room = this.width - 2 * MARGIN;
    const lines = [];
    for (const word of words.split(/\s+/).filter(Boolean)) {
      const isJoined = lines.length === MAX_LINES || (lines.length && widthOf(`${lines.at(-1)} ${word}`) <= room);
      lines.push(isJoined ? `${lines.pop()} ${word}` : word);
    }
    for (const line of lines) {
      this.bottom += font.size + 5;
      this.text([MARGIN, this.bottom - 4], fit(line, font, room), font);
    }
  }

  /** Draws a text on its baseline, without the characters that XML forbids. */
  text(place, words, font) {
    this.shapes.push({ ...font, place, words: words.replace(/[\p{Cc}\ufffe\uffff]/gu, "\ufffd") });
  }

  line(places, pen) {
    this.shapes.push({ ...pen, outline: path(places) });
  }

  polygon(corners, pen) {
    this.shapes.push({ ...pen, outline: `${path(corners)}Z` });
  }

  rectangle([left, top], [right, bottom], pen) {
    this.polygon([[left, top], [right, top], [right, bottom], [left, bottom]], pen);
  }

  /** Draws a marker with these corners, or a circle without any. */
  marker([x, y], corners, size, pen) {
    const radius = Number(size.toFixed(1));
    const arcs = [2, -2].map((times) => `a${radius},${radius} 0 1 0 ${times * radius},0`).join("");
    const places = corners.map(([right, down]) => [x + right * size, y + down * size]);
    this.shapes.push({ ...pen, kind: "marker", outline: `${corners.length ? path(places) : path([[x - radius, y]]) + arcs}Z` });
  }

  /** Draws the head of an arrow that points in a direction of length 1. */
  arrow([x, y], [right, down], stroke) {
    const [one, other] = [-3, 3].map((side) => [x - 4 * right + side * down, y - 4 * down + side * right]);
    this.line([one, [x, y], other], { stroke, width: 1.2, kind: "arrow" });
  }

  /** Returns a sheet on this one, of which only a box shows. */
  clipped(box) {
    const sheet = new Sheet(this.width);
    this.shapes.push({ box, sheet });
    return sheet;
  }

  paint(context) {
    for (const shape of this.shapes) {
      context.save();
      if (shape.fill) context.fillStyle = colour(shape.fill);
      if (shape.box) {
        context.beginPath();
        context.rect(...shape.box);
        context.clip();
        shape.sheet.paint(context);
      } else if (shape.outline) paintOutline(context, shape);
      else paintText(context, shape);
      context.restore();
    }
  }

  /** Returns the shapes as elements of an SVG. `ink` gives the value of a colour. */
  elements(ink) {
    return this.shapes.map((shape) => {
      if (!shape.box) return shape.outline ? outlineElement(shape, ink) : textElement(shape, ink);
      const [x, y, width, height] = shape.box;
      return svgElement("svg", { x, y, width, height, viewBox: shape.box.join(" ") }, ...shape.sheet.elements(ink));
    });
  }
}

function paintOutline(context, { outline, stroke, fill, width = 1, dashes = [], opacity = 1 }) {
  const shape = new Path2D(outline);
  Object.assign(context, { globalAlpha: opacity, lineWidth: width, lineJoin: "round" });
  if (fill) context.fill(shape);
  if (!stroke) return;
  context.strokeStyle = colour(stroke);
  context.setLineDash(dashes);
  context.stroke(shape);
}

function paintText(context, shape) {
  const textAlign = shape.anchor === "middle" ? "center" : shape.anchor;
  Object.assign(context, { font: fontOf(shape), textAlign, textBaseline: "alphabetic" });
  context.translate(...shape.place);
  if (shape.isTurned) context.rotate(-Math.PI / 2);
  context.fillText(shape.words, 0, 0);
}

function outlineElement({ outline, kind, stroke, fill, width, dashes, opacity }, ink) {
  return svgElement("path", {
    class: kind, d: outline, fill: fill ? ink(fill) : "none", stroke: stroke && ink(stroke), opacity,
    "stroke-width": width, "stroke-dasharray": dashes?.join(" ") || undefined,
  });
}

function textElement({ place, words, size, fill, anchor, isBold, isTurned }, ink) {
  const [x, y] = place.map((pixels) => pixels.toFixed(1));
  const look = { "font-size": size, "font-weight": isBold && "bold", "text-anchor": anchor, fill: ink(fill) };
  return svgElement("text", { x, y, ...look, transform: isTurned && `rotate(-90 ${x} ${y})` }, words);
}
