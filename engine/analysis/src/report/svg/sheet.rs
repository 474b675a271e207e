//! A white image with lines, markers and texts, in pixels from its top left corner.

use std::fmt::Write as _;

use crate::lists::listed;
use crate::report::style::COLOURS;

/// Image that grows downwards.
pub(super) struct Sheet {
    pub(super) width: f64,
    /// Lower edge of what has been laid out.
    pub(super) bottom: f64,
    elements: String,
}

/// Place on a sheet.
pub(super) type Place = [f64; 2];

/// Outline and filling of a shape.
#[derive(Clone, Copy)]
pub(super) struct Pen {
    pub(super) stroke: &'static str,
    pub(super) fill: &'static str,
    pub(super) width: f64,
    pub(super) dashes: &'static [f64],
    pub(super) opacity: f64,
}

/// Look of a text.
#[derive(Clone, Copy)]
pub(super) struct Font {
    pub(super) size: f64,
    pub(super) colour: &'static str,
    /// `start`, `middle` or `end`.
    pub(super) anchor: &'static str,
    pub(super) is_bold: bool,
    /// True for a text that runs upwards.
    pub(super) is_turned: bool,
}

impl Sheet {
    pub(super) fn new(width: f64, title: &str) -> Self {
        let mut sheet = Self { width, bottom: 6.0, elements: String::new() };
        sheet.paragraph(title, Font { size: 14.0, is_bold: true, ..PLAIN });
        sheet
    }

    /// Adds a text below everything else, in as many lines as it needs.
    pub(super) fn paragraph(&mut self, text: &str, font: Font) {
        let room = self.width - 2.0 * MARGIN;
        self.wrapped(text, font, &|line| font.width(line) <= room);
    }

    fn wrapped(&mut self, text: &str, font: Font, fits: &dyn Fn(&str) -> bool) {
        let room = self.width - 2.0 * MARGIN;
        let mut lines: Vec<String> = Vec::new();
        for word in text.split_whitespace() {
            let is_full = lines.len() == MAX_LINES;
            match lines.last_mut() {
                Some(line) if is_full || fits(&format!("{line} {word}")) => line.extend([" ", word]),
                _ => lines.push(word.into()),
            }
        }
        for line in lines {
            self.bottom += font.size + 5.0;
            self.text([MARGIN, self.bottom - 4.0], &font.fit(&line, room), font);
        }
    }

    /// Draws a text on the baseline at `y`.
    pub(super) fn text(&mut self, [x, y]: Place, text: &str, font: Font) {
        let Font { size, colour, anchor, .. } = font;
        let bold = if font.is_bold { r#" font-weight="bold""# } else { "" };
        let turn = if font.is_turned { format!(r#" transform="rotate(-90 {x:.1} {y:.1})""#) } else { String::new() };
        let look = format!(r#"font-size="{size}" fill="{colour}" text-anchor="{anchor}"{bold}{turn}"#);
        let _ = writeln!(self.elements, r#"<text x="{x:.1}" y="{y:.1}" {look}>{}</text>"#, escaped(text));
    }

    pub(super) fn line(&mut self, places: &[Place], pen: Pen) {
        self.shape(&format!("polyline {}", points(places)), pen);
    }

    pub(super) fn polygon(&mut self, corners: &[Place], pen: Pen) {
        self.shape(&format!("polygon {}", points(corners)), pen);
    }

    pub(super) fn rectangle(&mut self, [left, top]: Place, [right, bottom]: Place, pen: Pen) {
        self.polygon(&[[left, top], [right, top], [right, bottom], [left, bottom]], pen);
    }

    /// Draws a marker with these corners, or a circle without any.
    pub(super) fn marker(&mut self, [x, y]: Place, corners: &[Place], size: f64, pen: Pen) {
        let corners: Vec<Place> = corners.iter().map(|[right, down]| [x + right * size, y + down * size]).collect();
        if corners.is_empty() {
            self.shape(&format!(r#"circle class="marker" cx="{x:.1}" cy="{y:.1}" r="{size:.1}""#), pen);
        } else {
            self.shape(&format!(r#"polygon class="marker" {}"#, points(&corners)), pen);
        }
    }

    /// Draws the head of an arrow that points in a direction of length 1.
    pub(super) fn arrow(&mut self, [x, y]: Place, [right, down]: Place, colour: &'static str) {
        let [one, other] = [-3.0, 3.0].map(|side| [x - 4.0 * right + side * down, y - 4.0 * down + side * right]);
        self.shape(&format!(r#"polyline class="arrow" {}"#, points(&[one, [x, y], other])), Pen::line(colour, 1.2));
    }

    /// Ends the image with its caption. Its lines leave room for a wider font, and end where those of the page's files do.
    pub(super) fn finish(mut self, caption: &str) -> String {
        let letters = (self.width - 2.0 * MARGIN) / CAPTION_LETTER;
        self.wrapped(caption, SMALL, &|line| line.chars().count() as f64 <= letters);
        let Self { width, bottom, elements } = self;
        let height = (bottom + 8.0).ceil();
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" \
             {STYLE}>\n\
             <rect width=\"{width}\" height=\"{height}\" fill=\"{PAPER}\"/>\n{elements}</svg>\n"
        )
    }

    fn shape(&mut self, start: &str, Pen { stroke, fill, width, dashes, opacity }: Pen) {
        let _ = write!(self.elements, r#"<{start} fill="{fill}" stroke="{stroke}" stroke-width="{width}""#);
        if !dashes.is_empty() {
            let _ = write!(self.elements, r#" stroke-dasharray="{}""#, listed(dashes, f64::to_string, " "));
        }
        if opacity < 1.0 {
            let _ = write!(self.elements, r#" opacity="{opacity}""#);
        }
        self.elements += "/>\n";
    }
}

/// Returns true for a text with the frame that a sheet has.
pub(in crate::report) fn is_sheet(text: &str) -> bool {
    let has_head = text.lines().next().is_some_and(|head| head.ends_with(&format!("{STYLE}>")));
    has_head && text.ends_with("</svg>\n")
}

const STYLE: &str = r#"font-family="Helvetica, Arial, sans-serif" stroke-linejoin="round""#;

impl Pen {
    pub(super) fn line(stroke: &'static str, width: f64) -> Self {
        Self { stroke, fill: "none", width, dashes: &[], opacity: 1.0 }
    }

    pub(super) fn area(fill: &'static str, opacity: f64) -> Self {
        Self { fill, opacity, ..Self::line("none", 0.0) }
    }
}

impl Font {
    /// Estimates the width of a text, since the reader's program chooses the font. The widths are those of `DejaVu Sans`, the usual
    /// and wider substitute for Arial.
    pub(super) fn width(self, text: &str) -> f64 {
        text.chars().map(|letter| self.advance(letter)).sum()
    }

    /// Cuts a text to a width.
    pub(super) fn fit(self, text: &str, room: f64) -> String {
        if self.width(text) <= room {
            return text.into();
        }
        let mut used = self.size;
        let fitting = text.chars().take_while(|&letter| {
            used += self.advance(letter);
            used <= room
        });
        fitting.chain(['\u{2026}']).collect()
    }

    fn advance(self, letter: char) -> f64 {
        let share = match letter {
            'i' | 'j' | 'l' => 0.28,
            ' ' | ',' | '.' | ':' | '/' | 'I' | 'J' => 0.33,
            '(' | ')' | '-' | 'f' | 'r' | 't' => 0.39,
            'c' | 's' | 'z' | '_' => 0.54,
            'm' | 'M' | 'W' | '%' | '@' => 0.97,
            'w' | '=' | '+' | '<' | '>' | '~' | '#' | '&' => 0.84,
            'A'..='Z' => 0.75,
            _ if letter.is_ascii() => 0.63,
            _ => 1.0,
        };
        share * self.size * if self.is_bold { 1.14 } else { 1.0 }
    }
}

fn points(places: &[Place]) -> String {
    format!(r#"points="{}""#, listed(places, |[x, y]| format!("{x:.1},{y:.1}"), " "))
}

/// Escapes markup, and replaces the characters that XML forbids.
fn escaped(text: &str) -> String {
    let is_forbidden = |letter: char| letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}');
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace(is_forbidden, "\u{fffd}")
}

/// Pixels for each letter of a caption.
const CAPTION_LETTER: f64 = 6.6;

/// Colours of the page on a white background; the last is for baselines.
pub(super) const PALETTE: [&str; COLOURS + 1] =
    ["#0072b2", "#d55e00", "#00805c", "#b5568c", "#9a7400", "#3fa0d8", "#5b4bb5", "#7a4a2b", "#70777e"];
pub(super) const PAPER: &str = "#fff";
pub(super) const GRID: &str = "#e6eaee";
pub(super) const SOFT: &str = "#5a6570";
pub(super) const PLAIN: Font =
    Font { size: 12.0, colour: "#1d2329", anchor: "start", is_bold: false, is_turned: false };
pub(super) const SMALL: Font = Font { size: 11.0, colour: SOFT, ..PLAIN };
pub(super) const SLO_PEN: Pen = Pen { stroke: "#b3261e", fill: "none", width: 1.2, dashes: &[6.0, 3.0], opacity: 1.0 };
pub(super) const SLO_FONT: Font = Font { colour: SLO_PEN.stroke, ..SMALL };
pub(super) const MARGIN: f64 = 12.0;
/// Most lines of a paragraph.
const MAX_LINES: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_has_room_in_dejavu_sans() {
        for (text, pixels) in [
            ("protocol=multipaxos, replicas=5, transport=tokio-tcp", 323.1),
            ("batch.commands=1024 batch.window=64 (recommended)", 356.9),
        ] {
            assert!((pixels - 1.0..1.1 * pixels).contains(&PLAIN.width(text)), "{text}: {}", PLAIN.width(text));
        }
    }
}
