//! Checks of SWIM. A seed draws a small group, its rules and its faults; the trial is the one that `run` measures.
//!
//! | property | rule | section of the paper |
//! |---|---|---|
//! | dead members stay dead | a node that holds a crashed member to be dead never changes its mind | 4.2 |
//! | a suspected member refutes | with ample time and retransmissions, no running member is declared dead | 4.2 |
//! | strong completeness | every running node holds every crashed member to be dead in bounded time | 4.3 |
//! | correct nodes are well-formed | no node refuses a frame of another | |

use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Nanos, Prng};

use super::observed::Observed;
use super::virtual_time::trial;
use crate::sim::Violation;
use crate::spec::Spec;

/// Outcome of a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwimOutcome {
    /// Settings that the seed drew, as `key=value`.
    pub settings: Vec<String>,
    /// Messages that nodes sent.
    pub messages: u64,
    /// Probes that failed although their target was running.
    pub false_alarms: u64,
    /// The violated property, if any.
    pub violation: Option<Violation>,
}

#[doc(hidden)]
pub use SwimOutcome as Outcome;

/// Runs and checks the trial that `seed` draws.
pub fn run(seed: u64, mutant: Switch) -> SwimOutcome {
    let mut prng = Prng::new(seed);
    let is_patient = prng.below(2) == 0;
    let settings = draw(is_patient, &mut prng);
    let config = "name = 'sim'\ncluster = { protocol = 'swim', transport = 'sim' }";
    let spec = Spec::parse(config, "sim", &settings).expect("drawn settings are valid");
    let observed = trial(&spec.points()[0], &prng, mutant, &|| true).expect("nothing stops it");
    let violation = violation(&observed, is_patient);
    SwimOutcome { settings, messages: observed.messages, false_alarms: observed.false_alarms() as u64, violation }
}

/// Draws the settings of a trial. SWIM's accuracy is a matter of chance, so only a patient group must never err: its
/// suspicions last many times as long as a refutation takes to reach every member.
fn draw(is_patient: bool, prng: &mut Prng) -> Vec<String> {
    let nodes = 4 + prng.below(9);
    let (suspicion, piggyback, retransmit) =
        if is_patient { (100, nodes, 100) } else { (prng.below(8), 1 + prng.below(6), 1 + prng.below(4)) };
    // Two pings of a member are less than two passes apart, and an old refutation may make a node begin again.
    let periods_after = MAX_DELAY + 2 * (2 * nodes + suspicion) + if is_patient { 0 } else { 4 * nodes };
    vec![
        format!("nodes={nodes}"),
        format!("suspicion={suspicion}"),
        format!("piggyback={piggyback}"),
        format!("retransmit={retransmit}"),
        format!("indirect={}", prng.below(4)),
        format!("clocks={}", ["synchronous", "asynchronous"][prng.below(2) as usize]),
        format!("crashes={}", 1 + prng.below(2)),
        format!("slow_nodes={}", prng.below(2)),
        format!("periods_before={}", prng.below(40)),
        format!("periods_after={periods_after}"),
        format!("delay={}ms", prng.below(100)),
        format!("jitter={}ms", prng.below(50)),
        format!("loss=0.{:02}", prng.below(20)),
        format!("reorder=0.{:02}", 1 + prng.below(10)),
        format!("reorder_delay={}s", 1 + prng.below(MAX_DELAY)),
    ]
}

fn violation(observed: &Observed, is_patient: bool) -> Option<Violation> {
    if observed.malformed > 0 {
        return Some(Violation::new("correct nodes are well-formed", format!("{} frames refused", observed.malformed)));
    }
    if let Some((node, member)) = observed.revival {
        return Some(Violation::new("dead members stay dead", format!("{node} took the dead {member} back")));
    }
    if let Some(member) = observed.false_deaths().next().filter(|_| is_patient) {
        return Some(Violation::new("a suspected member refutes", format!("{member} ran, and was declared dead")));
    }
    observed.survivors.iter().find_map(|node| {
        let member = node.knows_since.iter().position(|&since| since == Nanos::NEVER)?;
        Some(Violation::new("strong completeness", format!("{} never learnt that n{member} crashed", node.id)))
    })
}

/// Most periods for which a link holds a frame back.
const MAX_DELAY: u64 = 20;
