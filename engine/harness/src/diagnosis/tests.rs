//! Simulates a config, for the tests of rules.

use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::Spec;

use super::doubts::{Repetition, WarningKind};
use crate::cluster::{Extras, Measured, measure};
use crate::results::PointRecord;

/// Returns whether the first point of a config gets a warning. `set` overrides keys, as `--set` does.
pub(crate) fn is_raised(kind: &WarningKind, config: &str, set: &[&str]) -> bool {
    simulate(config, set).is_warned(kind.code)
}

/// Returns the result of the first point of a config, after half a second of virtual time unless `set` has another duration.
pub(crate) fn simulate(config: &str, set: &[&str]) -> PointRecord {
    simulate_edited(config, set, |_| ())
}

/// Returns the same after an `edit` of the measurements, for what no built-in protocol does.
pub(crate) fn simulate_edited(config: &str, set: &[&str], edit: fn(&mut Measured)) -> PointRecord {
    let mut overrides: Vec<String> = set.iter().map(|&set| set.into()).collect();
    overrides.extend(["transport=sim", "warmup=100ms"].map(String::from));
    if !set.iter().any(|set| set.starts_with("duration=")) {
        overrides.push("duration=500ms".into());
    }
    let spec = Spec::parse(&format!("name = 'x'\n{config}"), "x.toml", &overrides).unwrap_or_else(|it| panic!("{it}"));
    let (point, run) = (&spec.points()[0], spec.run());
    let interrupted = &AtomicBool::new(false);
    let measured = measure(point, run, run.seed, point.faults(), Extras::default(), interrupted, &mut |_| ());
    let measured = &mut measured.expect("a simulated point");
    edit(measured);
    Repetition::of_probe(&spec, point, run, measured).with_warnings(Vec::new())
}
