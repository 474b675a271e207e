//! A short simulation without faults, which tells whether a protocol from elsewhere can be measured.

use quorumbench_config::spec::{Point, ReadsMode};
use quorumbench_config::text::console::note;
use quorumbench_harness::family;
use quorumbench_node::virtual_time::fault::SimFault;

use super::checks::property;
use super::protocols;
use super::runner::Failure;
use super::swarm::{ScenarioOverrides, SimCluster};

/// Duration of the simulation, in election timeouts.
const LENGTH: u64 = 10;
/// A seed without a variant, so that a protocol is not refused for groups that its points do not have.
const SEED: u64 = 1;

/// Says why a point cannot run with this build or on this machine.
pub fn lacks(point: &Point) -> Option<String> {
    let refusal = family::families().find_map(|family| (family.preflight)(point).err());
    refusal.or_else(|| point.cluster.protocol.info().missing())
}

/// Refuses a point that cannot run here, and a protocol that breaks a rule of the contract at once. Notes other failures.
///
/// `run` and `tune` call this before they measure, and exit with code 2 if rule 2, 4, 5 or 8 is broken. The simulation
/// has one consensus group, so only `sim` detects a header with a wrong `group`.
pub fn try_out(points: &[Point]) -> Result<(), String> {
    points.iter().find_map(lacks).map_or(Ok(()), Err)?;
    let mut tried = Vec::new();
    for point in
        points.iter().filter(|point| point.cluster.protocol.is_guest() && point.cluster.protocol.info().reports_log)
    {
        let protocol = point.cluster.protocol;
        if tried.contains(&(protocol, &point.settings)) {
            continue;
        }
        tried.push((protocol, &point.settings));
        let overrides = ScenarioOverrides {
            cluster: Some(SimCluster { commands: 1, payload: 8, ..SimCluster::of(point) }),
            without: SimFault::ALL.to_vec(),
            length: Some(LENGTH),
            reads: Some(ReadsMode::Log),
            any_node: Some(false),
            ..ScenarioOverrides::default()
        };
        let failure =
            protocols::run_with(protocol, &point.settings, SEED, &overrides, None).and_then(|(ran, _)| ran.failure);
        let Some(Failure { violation, .. }) = failure else { continue };
        if violation.property == property::CONTRACT {
            return Err(format!("{protocol} cannot be measured: {}", violation.detail));
        }
        // A library may need other timeouts for the simulator's links than for those of the point.
        if protocol.info().version.is_none() {
            note(&format!(
                "note: {protocol} fails a short simulation without faults, so its results may mean nothing: {violation}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::variant::Variant;

    #[test]
    fn the_trial_has_only_one_group() {
        assert_eq!(Variant::draw(SEED), None);
    }
}
