//! `run.repetitions = "auto"`: a run adds rounds until its answer is precise enough, or its time is spent.
//!
//! A run begins with ten rounds, unless the budget ends first. There are at most 1,000 rounds, and none are added after a point
//! has failed. All points in a row of the answer are repeated together, so that changes in the machine's speed affect
//! them equally, and a comparison between two rows repeats both. A resumed run gets a fresh budget.
//!
//! Starting and stopping a cluster takes about 30 ms, and the cluster needs about 50 ms to reach full speed. These
//! times limit how short a useful round can be.

use std::time::Duration;

use serde_json::Value as Json;
use toml::de::{DeTable, DeValue};

use crate::spec::Spec;
use crate::spec::keys::key::{Key, MIN_ROUNDS, MINUTE};
use crate::spec::keys::value::AUTO;
use crate::spec::keys::{BUDGET, PRECISION, REPETITIONS};
use crate::spec::settings::point::{Point, Run};

/// The conditions that end the growth of windows and rounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StoppingRule {
    /// The share to within which each result and ratio must be known.
    pub precision: f64,
    /// The time since the start of the run after which no round is added.
    pub budget: Duration,
}

impl StoppingRule {
    /// Returns whether a resolved config has a rule.
    pub fn is_in_resolved(resolved: &Json) -> bool {
        resolved[REPETITIONS.section][REPETITIONS.name] == AUTO
    }
}

impl Spec {
    /// Returns whether seeds are added only to decide an SLO, since the config asks for no precision and has no budget.
    pub fn only_proves_slo(&self) -> bool {
        let points = self.points();
        let is_failover = points.iter().all(Point::is_simulated) && points.iter().any(|it| !it.faults().is_empty());
        let is_default = |key: &Key| self.values(key).first() == key.default_value().as_ref();
        is_failover && is_default(&PRECISION) && is_default(&BUDGET)
    }
}

/// Returns the time that `run.budget = "auto"` gives to these points.
pub(in crate::spec) fn auto_budget(points: &[Point], run: Run) -> Duration {
    let rounds = (run.warmup + run.duration) * MIN_ROUNDS as u32;
    let times = points.iter().map(|point| if point.is_simulated() { SIMULATED_POINT_BUDGET } else { rounds });
    times.sum::<Duration>().max(MINUTE)
}

const SIMULATED_POINT_BUDGET: Duration = Duration::from_secs(10);

/// Returns whether an override sets the number of repetitions, or a rule for it.
pub fn is_of_repetitions(set: &str) -> bool {
    let name = set.split('=').next().unwrap_or_default().trim();
    let is_named = |known: &str| name.eq_ignore_ascii_case(known);
    [&REPETITIONS, &PRECISION, &BUDGET].iter().any(|key| is_named(key.name) || is_named(&key.full()))
}

/// Returns a config without its repetitions and their rule, for releases that do not know `auto`.
pub fn without_repetitions(config: &str) -> String {
    let mut text = config.to_owned();
    for key in [&REPETITIONS, &PRECISION, &BUDGET] {
        let Ok(root) = DeTable::parse(&text) else { break };
        let Some(DeValue::Table(run)) = root.get_ref().get(key.section).map(toml::Spanned::get_ref) else { break };
        let Some((name, value)) = run.get_key_value(key.name) else { continue };
        // The entry begins after the line end, brace or comma before it. A dotted key has its table's name there too.
        let start = text[..name.span().start].rfind(['\n', '{', ',']).map_or(0, |before| before + 1);
        let after = &text[value.span().end..];
        let rest = after.trim_start_matches([' ', '\t']).strip_prefix(',');
        // TOML 1.0 allows no comma after the last entry of an inline table.
        let start = if rest.is_none() && text[..start].ends_with(',') { start - 1 } else { start };
        let end = text.len() - rest.unwrap_or(after).len();
        drop(root);
        text.replace_range(start..end, "");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(run: &str, set: &[&str]) -> Result<Spec, String> {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        Spec::parse(&format!("name = 'x'\n{run}"), "x.toml", &set).map_err(|error| error.to_string())
    }

    #[test]
    fn auto_begins_with_ten_rounds_and_reads_back() {
        let spec = parse("run = { repetitions = 'Auto', precision = '2%', budget = '90s' }", &[]).expect("valid");
        assert_eq!(spec.run().repetitions, MIN_ROUNDS);
        assert_eq!(spec.stopping_rule(), Some(StoppingRule { precision: 0.02, budget: Duration::from_secs(90) }));
        assert_eq!(Spec::from_resolved(&spec.resolved(), "manifest.json").as_ref(), Ok(&spec));
        assert!(StoppingRule::is_in_resolved(&spec.resolved()));
    }

    #[test]
    fn a_budget_needs_auto_unless_an_override_sets_a_number() {
        let error =
            parse("run = { repetitions = 4, duration = '1s', budget = '5s' }", &[]).expect_err("it has no effect");
        assert!(error.contains("`run.budget` does nothing with `run.repetitions` 4"), "{error}");
        let spec =
            parse("run = { repetitions = 'auto', duration = '1s', budget = '5s' }", &["repetitions=3"]).expect("valid");
        assert_eq!((spec.run().repetitions, spec.stopping_rule()), (3, None));
        assert_eq!(spec.changes(), ["[run] duration=1s repetitions=3"]);
    }

    #[test]
    fn the_keys_are_removed_from_tables_of_any_style() {
        let expected = parse("run.seed = 7", &[]).expect("valid");
        for run in [
            "[run]\nrepetitions = 'auto' # as needed\nseed = 7\r\nbudget = '5s'\r\nprecision = 0.1",
            "run.repetitions = 'auto'\nrun.seed = 7\n\"run\" . budget = '5s'\n",
            "run = { repetitions = 'auto', seed = 7, budget = '5s', precision = 0.1 }",
            "run = {\n  seed = 7,\n  repetitions = 'auto',\n  budget = '5s'\n}",
        ] {
            let text = without_repetitions(&format!("name = 'x'\n{run}"));
            assert_eq!(Spec::parse(&text, "x.toml", &[]).as_ref(), Ok(&expected), "{text}");
            assert!(!text.contains("budget") && !text.contains(", }") && !text.contains(",}"), "{text}");
        }
    }
}
