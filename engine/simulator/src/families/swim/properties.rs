//! Checks of SWIM. A seed draws a small group, its rules and its faults; the trial is the one that `run` measures.
//!
//! | property | rule | section of the paper |
//! |---|---|---|
//! | dead members stay dead | a node that holds a crashed member to be dead takes it back only for a later incarnation, and only with `rejoin` | 4.2 |
//! | a suspected member refutes | with ample time and retransmissions, no running member is declared dead | 4.2 |
//! | strong completeness | every running node holds every crashed member to be dead in bounded time | 4.3 |
//! | all members agree again | with `rejoin` and exchanges of lists, all have each other and the newcomers in their lists after a split | |
//! | correct nodes are well-formed | no node refuses a frame of another | |

use quorumbench_config::spec::Spec;
use quorumbench_gossip::swim::observed::{Observed, Survivor};
use quorumbench_gossip::swim::scenario::Scenario;
use quorumbench_gossip::swim::virtual_time::trial;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{Nanos, Prng};

use crate::Violation;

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

/// Runs and checks the trial that `seed` draws.
pub fn run(seed: u64, mutant: Switch) -> SwimOutcome {
    let mut prng = Prng::new(seed);
    let is_patient = prng.below(2) == 0;
    let mut settings = draw(is_patient, &mut prng);
    settings.extend(draw_extensions(is_patient, &mut prng));
    let config = "name = 'sim'\ncluster = { protocol = 'swim', transport = 'sim' }";
    let spec = Spec::parse(config, "sim", &settings).expect("drawn settings are valid");
    let point = &spec.points()[0];
    let observed = trial(point, &prng, mutant, &|| true).expect("nothing stops it");
    let violation = violation(&observed, is_patient).or_else(|| disagreement(&observed, &Scenario::of(point)));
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

/// Draws memberlist's rules for one in three groups. Half of those that are not patient are split, and get a newcomer; their
/// links are good, so that no member is declared dead after the split, and all must agree.
fn draw_extensions(is_patient: bool, prng: &mut Prng) -> Vec<String> {
    if prng.below(3) > 0 {
        return Vec::new();
    }
    let has_lifeguard = prng.below(2) == 0;
    let mut settings = vec![
        format!("lifeguard={has_lifeguard}"),
        format!("gossip_interval={}ms", 200 * prng.below(3)),
        format!("sync_interval={}s", 5 + prng.below(10)),
    ];
    if has_lifeguard {
        // Lifeguard makes probes up to eight times as long, and suspicions six times.
        settings.push(format!("periods_after={}", if is_patient { 1200 } else { 600 }));
    }
    if is_patient {
        settings.push(format!("rejoin={}", prng.below(2) == 0));
    } else if prng.below(2) == 0 {
        settings.extend(["rejoin=true", "reconnect_interval=5s", "split_nodes=1", "newcomers=1"].map(String::from));
        settings.extend(["crashes=1", "slow_nodes=0", "loss=0", "reorder_delay=1ms", "jitter=0ms"].map(String::from));
        settings.extend(["suspicion=20", "piggyback=12", "retransmit=4", "periods_after=600"].map(String::from));
        settings.push(format!("split_periods={}", 1 + prng.below(200)));
    }
    settings
}

fn disagreement(observed: &Observed, scenario: &Scenario) -> Option<Violation> {
    let lacks = |node: &&Survivor| node.has_founders_since.max(node.has_newcomers_since) == Nanos::NEVER;
    let node = observed.survivors.iter().find(lacks).filter(|_| !scenario.cut_off.is_empty())?;
    Some(Violation::new("all members agree again", format!("{} lacks a running member at the end", node.id)))
}

fn violation(observed: &Observed, is_patient: bool) -> Option<Violation> {
    if observed.malformed > 0 {
        return Some(Violation::new("correct nodes are well-formed", format!("{} frames refused", observed.malformed)));
    }
    if let Some((node, member)) = observed.revival {
        return Some(Violation::new("dead members stay dead", format!("{node} readmitted the dead {member}")));
    }
    if let Some(member) = observed.false_deaths().next().filter(|_| is_patient) {
        return Some(Violation::new(
            "a suspected member refutes",
            format!("{member} was running, but was declared dead"),
        ));
    }
    observed.survivors.iter().find_map(|node| {
        let member = node.knows_since.iter().position(|&since| since == Nanos::NEVER)?;
        Some(Violation::new("strong completeness", format!("{} never learnt that n{member} crashed", node.id)))
    })
}

/// Most periods for which a link holds a frame back.
const MAX_DELAY: u64 = 20;
