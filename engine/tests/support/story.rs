//! A config, run by the program as a user runs it.

use quorumbench_harness::results::PointRecord;
use serde_json::Value as Json;

use super::desk::Desk;
use super::reported::answer_of;

/// The output and the stored points of a run that succeeded.
pub struct Story {
    /// The standard output of `--verbose`, with one space between words.
    pub said: String,
    /// The statements of the answer, each after its label, as one text.
    pub answer: String,
    pub points: Vec<PointRecord>,
    /// The same points with all that their lines have.
    pub lines: Vec<Json>,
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
    pub fn at(&self, axis: &str, value: &str) -> &PointRecord {
        self.points.iter().find(|point| point.axis(axis) == value).unwrap_or_else(|| panic!("no {axis}={value}"))
    }

    /// Returns the first line whose axes have these values, such as `read=1 confirm=none`.
    #[track_caller]
    pub fn line(&self, axes: &str) -> &Json {
        let has = |line: &Json, (axis, value): (&str, &str)| line["axes"][axis].to_string().trim_matches('"') == value;
        let wanted = || axes.split(' ').map(|pair| pair.split_once('=').expect("axis=value"));
        self.lines.iter().find(|line| wanted().all(|pair| has(line, pair))).unwrap_or_else(|| panic!("no {axes}"))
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
        let said = desk.run(&[&["run", "--quiet", "--verbose"], arguments, &set].concat());
        let is_undecided = said.code == Some(6) && desk.stored("points.jsonl").contains("\"unchecked: ");
        assert!(said.code == Some(0) || is_undecided, "{said:?}");
        let run = desk.only_run("results");
        let answer = answer_of(&run).join(" ");
        let points = super::points_on_disk(&run);
        let stored = std::fs::read_to_string(run.join("points.jsonl")).expect("points.jsonl");
        let lines = stored.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        Self { lines, said: said.out.split_whitespace().collect::<Vec<_>>().join(" "), answer, points }
    }
}

/// Returns the number at a place of a line.
pub fn number(line: &Json, place: &str) -> f64 {
    line.pointer(place).and_then(Json::as_f64).unwrap_or_else(|| panic!("no {place} at {}", line["axes"]))
}

/// Requires the number at a place to be within a share of `expected`.
#[track_caller]
pub fn assert_near(line: &Json, place: &str, expected: f64, tolerance: f64) {
    let value = number(line, place);
    assert!(
        (value - expected).abs() <= tolerance * expected,
        "{place} is {value}, not {expected}, at {}",
        line["axes"]
    );
}
