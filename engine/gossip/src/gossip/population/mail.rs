//! Direct mail: the origin sends the update to every other node, once (Demers et al. 1987, section 1.2). Nobody repairs a message
//! that is lost, or a node that was down.
//!
//! With `join`, a trial lasts as many rounds R as one of anti-entropy. After that, only a share `(1 - crash)^R` of the
//! nodes still has the update.

use quorumbench_protocols::Prng;

use super::bits::Bits;
use super::members::Members;
use super::spread::ORIGIN;
use super::trial::EpidemicTrial;
use crate::gossip::settings::Gossip;

/// Runs one trial. Returns `None` if `go_on`, called in every cycle, returns false.
pub(super) fn trial(nodes: usize, gossip: &Gossip, prng: &mut Prng, go_on: &dyn Fn() -> bool) -> Option<EpidemicTrial> {
    let mut members = Members::new(nodes, gossip);
    members.begin(prng, go_on)?;
    let mut known = Bits::new(nodes);
    known.add(ORIGIN);
    let mut trial = EpidemicTrial::default();
    let cycles = if gossip.lasts_to_the_end() { members.last_cycle() } else { 1 };
    for cycle in 0..cycles {
        go_on().then_some(())?;
        members.cycle(prng);
        if members.has_churn() {
            trial.departures.push(members.gone.iter().filter(|&&node| known.has(node)).count() as u64);
            members.gone.iter().for_each(|&node| known.drop(node));
        }
        if cycle == 0 && members.is_up(ORIGIN) {
            let recipients = (0..nodes as u32).filter(|&node| node != ORIGIN && members.is_up(node));
            recipients.filter(|_| gossip.loss == 0.0 || prng.unit() >= gossip.loss).for_each(|node| known.add(node));
            trial.arrivals.push(known.count() - 1);
            (trial.sent, trial.contacts) = (members.alive() - 1, nodes as u64 - 1);
        }
    }
    Some(members.finish([trial]))
}
