//! The doubts about the figures of a point, over its repetitions.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::doubts::{Doubt, FLAGGED, POLLED, doubts, warned};
use quorumbench_harness::results::warnings::GENERATOR_LIMITED;

use super::points::Point;

impl Point {
    pub(super) fn doubts(&self, figure: Figure) -> Vec<Doubt> {
        doubts(&self.lines, Some(figure))
    }

    /// Returns the stored text of the warnings that put a figure in doubt, or without one the point.
    pub(super) fn warned(&self, figure: Option<Figure>) -> Vec<String> {
        let void = self.results.iter().any(|result| result.completed_per_s == 0.0);
        let void = void.then(|| "void: nothing was answered inside the window".to_owned());
        let texts = warned(&self.lines, figure).into_iter();
        void.into_iter().chain(texts.map(|doubt| format!("{}: {}", doubt.trouble.code, doubt.found.text))).collect()
    }

    /// Returns true if a figure has a doubt that its neighbours in a table need not have.
    pub(super) fn is_doubted(&self, figure: Figure) -> bool {
        let is_own = |code| [FLAGGED, POLLED].contains(&code) || code == GENERATOR_LIMITED && !self.is_closed();
        self.doubts(figure).iter().any(|doubt| is_own(doubt.trouble.code))
    }
}
