//! Reduces a failing seed to fewer faults.

use quorumbench_node::virtual_time::fault::SimFault;

use super::runner::SeedOutcome;
use super::swarm::{LENGTH, ScenarioOverrides};

/// Switches faults off one by one, and halves the duration of the first phase, as long as the same property still fails.
/// Returns the smallest overrides found, and their outcome.
pub fn shrink(
    overrides: &ScenarioOverrides,
    failed: &SeedOutcome,
    run: &dyn Fn(&ScenarioOverrides) -> SeedOutcome,
) -> (ScenarioOverrides, SeedOutcome) {
    let property = |outcome: &SeedOutcome| outcome.failure.as_ref().map(|failure| failure.violation.property);
    let wanted = property(failed);
    let mut smallest = (overrides.clone(), failed.clone());
    let try_out = |overrides: ScenarioOverrides, smallest: &mut (ScenarioOverrides, SeedOutcome)| {
        let outcome = run(&overrides);
        let fails = property(&outcome) == wanted;
        if fails {
            *smallest = (overrides, outcome);
        }
        fails
    };
    // A single pass is not enough: a fault may be needed only because of another that is switched off later.
    let mut went = true;
    while went {
        went = false;
        for &fault in SimFault::ALL {
            if smallest.1.scenario.strengths[fault] > 0 {
                let mut fewer = smallest.0.clone();
                fewer.without.push(fault);
                went |= try_out(fewer, &mut smallest);
            }
        }
    }
    loop {
        let length = smallest.0.length.unwrap_or(LENGTH) / 2;
        let shorter = ScenarioOverrides { length: Some(length), ..smallest.0.clone() };
        if length == 0 || !try_out(shorter, &mut smallest) {
            break;
        }
    }
    smallest.0.without.sort_unstable();
    smallest
}
