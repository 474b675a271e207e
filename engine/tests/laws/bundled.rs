//! The law of quiet, for the bundled configs.

use quorumbench_config::bundled::CONFIGS;
use quorumbench_config::spec::{Emulation, Spec};
use serde_json::Value as Json;

use super::run::{failing_warning, warning};
use crate::support::desk::Desk;
use crate::support::set_arguments;

#[test]
#[ignore = "long"]
fn no_bundled_config_raises_a_failing_warning_that_it_does_not_provoke() {
    let mut alarms = Vec::new();
    for config in CONFIGS.iter() {
        // Some configs need a library or a described system.
        let Ok(spec) = Spec::parse(config.text, config.name(), &[]) else { continue };
        let points = spec.points();
        let has_links =
            |point: &quorumbench_config::spec::Point| point.is_virtual() || point.network.emulation != Emulation::None;
        if !points.iter().all(|point| point.has_load() && has_links(point)) {
            continue;
        }
        // A fault may provoke any warning.
        if points.iter().all(|point| !point.faults().is_empty()) {
            continue;
        }
        let set = set_arguments(&["transport=sim", "repetitions=1"]);
        let said = Desk::new("").run(&[&["run", config.name(), "--quiet", "--json"], &set[..]].concat());
        let document: Json =
            serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{}: {}", config.name(), said.err));
        for line in document["points"].as_array().into_iter().flatten() {
            let has_faults = line["faults"].as_array().is_some_and(|faults| !faults.is_empty());
            let is_past_max = points.len() > 1 || points[0].has_auto_rate();
            let is_provoked = has_faults || is_past_max && warning(line, "overloaded").is_some();
            if !is_provoked && let Some(alarm) = failing_warning(line) {
                alarms.push(format!("{}: {alarm}, at {}", config.name(), line["axes"]));
            }
        }
    }
    assert!(alarms.is_empty(), "{}", alarms.join("\n"));
}
