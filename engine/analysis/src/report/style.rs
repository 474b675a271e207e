//! Colours, dashes and markers of lines. Any two lines of a chart differ without their colours too.

use serde::Serialize;

use super::document::LegendEntry;

/// Look of a line, in pixels. The page and the SVGs share it.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Style {
    pub(super) width: f64,
    /// Lengths of strokes and gaps in turn; empty for a solid line.
    pub(super) dashes: &'static [f64],
    /// Corners of a marker of size 1; empty for a circle. Absent for a guide, which is drawn behind the other lines.
    pub(super) marker: Option<&'static [[f64; 2]]>,
}

impl LegendEntry {
    /// Creates the entry of a compared line. `index` counts these from 0.
    pub fn candidate(name: String, index: usize) -> Self {
        Self { name, colour: index % COLOURS, dash: OF_CANDIDATES[index % OF_CANDIDATES.len()] }
    }

    /// Creates the entry of a baseline. `index` counts these from 0.
    pub(super) fn baseline(name: &str, index: usize) -> Self {
        Self { name: format!("{name} (baseline)"), colour: COLOURS, dash: 1 + index % (THEORY - 1) }
    }

    /// Creates one entry for many grey lines with markers.
    pub fn others(name: &str) -> Self {
        Self { name: name.into(), colour: COLOURS, dash: 2 }
    }

    /// Creates the entry of thin grey lines behind the others.
    pub(super) fn background(name: &str) -> Self {
        Self { name: name.into(), colour: COLOURS, dash: 0 }
    }

    /// Creates one entry for the theories of all lines.
    pub(super) fn theories() -> Self {
        Self { name: "theory".into(), colour: COLOURS, dash: THEORY }
    }

    /// Returns the entry of the line that theory predicts for this one.
    pub(super) fn theory(&self) -> Self {
        Self { name: format!("{}: theory", self.name), colour: self.colour, dash: THEORY }
    }

    /// Returns the entry of a line that differs from this one by a `setting`.
    pub(super) fn variant(&self, setting: &str) -> Self {
        Self { name: format!("{}, {setting}", self.name), colour: self.colour, dash: 1 + self.dash % 2 }
    }

    pub(super) fn style(&self) -> Style {
        let (width, marker) = match (self.colour, self.dash) {
            (_, THEORY) => (1.2, None),
            (COLOURS, 0) => (0.6, None),
            (COLOURS, dash) => (1.1, Some(MARKERS[COLOURS - dash])),
            (colour, _) => (1.7, Some(MARKERS[colour])),
        };
        Style { width, dashes: DASHES[self.dash], marker }
    }
}

/// Colours for compared series. Baselines have one more.
pub(super) const COLOURS: usize = 8;

const DASHES: [&[f64]; 8] =
    [&[], &[7.0, 4.0], &[2.0, 3.0], &[8.0, 4.0], &[2.5, 3.5], &[9.0, 3.0, 2.0, 3.0], &[4.5, 5.5], &[1.2, 2.0]];
/// Dashes of compared lines. Their number has no factor in common with [`COLOURS`], so a repeated colour gets others.
const OF_CANDIDATES: [usize; 5] = [0, 3, 4, 5, 6];
const THEORY: usize = 7;

/// A circle, a square, triangles, diamonds and a star of about the same area.
const MARKERS: [&[[f64; 2]]; COLOURS] = [
    &[],
    &[[-0.85, -0.85], [0.85, -0.85], [0.85, 0.85], [-0.85, 0.85]],
    &[[0.0, -1.2], [1.1, 0.75], [-1.1, 0.75]],
    &[[0.0, -1.2], [1.2, 0.0], [0.0, 1.2], [-1.2, 0.0]],
    &[[0.0, 1.2], [1.1, -0.75], [-1.1, -0.75]],
    &[[1.2, 0.0], [-0.75, 1.1], [-0.75, -1.1]],
    &[[0.0, -1.5], [0.5, -0.5], [1.5, 0.0], [0.5, 0.5], [0.0, 1.5], [-0.5, 0.5], [-1.5, 0.0], [-0.5, -0.5]],
    &[[0.0, -1.4], [0.7, 0.0], [0.0, 1.4], [-0.7, 0.0]],
];
