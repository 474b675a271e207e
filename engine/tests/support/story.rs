//! A config, run by the program as a user runs it.

use quorumbench::results::PointResult;

use super::desk::Desk;
use super::reported::answer_of;

/// The output and the stored points of a run that succeeded.
pub struct Story {
    /// The standard output, with one space between words.
    pub said: String,
    /// The sentences of the answer, as one text.
    pub answer: String,
    pub points: Vec<PointResult>,
}

impl Story {
    /// Runs a bundled config.
    pub fn of(config: &str, set: &[&str]) -> Self {
        Self::run(&Desk::new(""), &[config], set)
    }

    /// Runs a bundled config with `--check`.
    pub fn checked(config: &str, set: &[&str]) -> Self {
        Self::run(&Desk::new(""), &[config, "--check"], set)
    }

    /// Runs the text of a config with `--check`.
    pub fn of_text(text: &str, set: &[&str]) -> Self {
        Self::run(&Desk::new(text), &["x.toml", "--check"], set)
    }

    /// Returns a point with this value of an axis.
    #[track_caller]
    pub fn at(&self, axis: &str, value: &str) -> &PointResult {
        self.points.iter().find(|point| point.axis(axis) == value).unwrap_or_else(|| panic!("no {axis}={value}"))
    }

    #[track_caller]
    pub fn opens_with(&self, answer: &str) {
        assert!(self.answer.starts_with(answer), "{}", self.answer);
    }

    #[track_caller]
    pub fn says(&self, words: &str) {
        assert!(self.answer.contains(words), "no {words:?} in {}", self.answer);
    }

    fn run(desk: &Desk, arguments: &[&str], set: &[&str]) -> Self {
        let set = super::set_arguments(set);
        let said = desk.run(&[&["run", "--quiet"], arguments, &set].concat());
        assert_eq!(said.code, Some(0), "{said:?}");
        let run = desk.only_run("results");
        let answer = answer_of(&run).join(" ");
        let points = super::points_on_disk(&run);
        Self { said: said.out.split_whitespace().collect::<Vec<_>>().join(" "), answer, points }
    }
}
