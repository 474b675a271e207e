//! Checks that a leader sends every transaction to each follower.

use std::collections::BTreeMap;

use quorumbench_protocols::{NodeId, Slot};

use super::property;
use super::violation::Violation;
use crate::checked_protocol::Carried;

/// Progress of each channel, from leader to follower.
///
/// A leader of ZAB proposes to every follower that has acknowledged its epoch, in the order of its history (Junqueira, Reed
/// & Serafini, *Zab*, DSN 2011, section IV); earlier proposals are sent as part of that history. The next proposal is
/// therefore never beyond the slot after the last one sent, or after the last one that the follower has acknowledged. Frames
/// lost by the network are ignored here: they are not the leader's fault, and the follower detects the gap itself.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    reach: BTreeMap<(NodeId, NodeId), Reach>,
}

/// Progress of a channel's follower.
#[derive(Debug, Default)]
struct Reach {
    epoch: u64,
    /// Last slot sent to it without a gap.
    sent: Slot,
    /// Last slot that it acknowledged in this epoch.
    held: Slot,
}

impl Streams {
    /// Checks a frame that is sent.
    pub(super) fn on_frame(&mut self, from: NodeId, to: NodeId, carried: Carried) -> Result<(), Violation> {
        let channel = if matches!(carried, Carried::Held(..)) { (to, from) } else { (from, to) };
        let reach = self.reach.entry(channel).or_default();
        match carried {
            Carried::Begin(epoch, slot) => {
                let held = if epoch == reach.epoch { reach.held } else { Slot::ZERO };
                *reach = Reach { epoch, sent: slot, held };
            }
            Carried::Held(epoch, slot) if epoch == reach.epoch => reach.held = slot.max(reach.held),
            Carried::Held(..) => {}
            Carried::Transaction(slot) => {
                let last = reach.sent.max(reach.held);
                if slot > last + 1 {
                    let detail = format!("{from} proposes slot {slot} to {to}, which it has sent up to {last}");
                    return Err(Violation::new(property::NO_GAPS, detail));
                }
                reach.sent = slot.max(last);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks frames between one leader and one follower, in both directions.
    fn judge(frames: &[Carried]) -> Result<(), &'static str> {
        let (leader, follower) = (NodeId(0), NodeId(1));
        let mut streams = Streams::default();
        frames.iter().try_for_each(|&frame| {
            let (from, to) = if matches!(frame, Carried::Held(..)) { (follower, leader) } else { (leader, follower) };
            streams.on_frame(from, to, frame).map_err(|violation| violation.property)
        })
    }

    #[test]
    fn a_gap_is_seen() {
        use Carried::{Begin, Held, Transaction};
        let slot = Slot;
        assert_eq!(judge(&[Begin(1, slot(4)), Transaction(slot(5)), Transaction(slot(6))]), Ok(()));
        assert_eq!(judge(&[Begin(1, slot(4)), Transaction(slot(6))]), Err(property::NO_GAPS));
        assert_eq!(judge(&[Transaction(slot(2))]), Err(property::NO_GAPS), "nothing began");
        let again = [Begin(1, slot(4)), Transaction(slot(5)), Begin(1, slot(2)), Transaction(slot(5))];
        assert_eq!(judge(&again), Err(property::NO_GAPS), "the follower began anew");
        assert_eq!(judge(&[Begin(1, slot(4)), Held(1, slot(7)), Transaction(slot(8))]), Ok(()), "it has them");
        assert_eq!(
            judge(&[Begin(2, slot(4)), Held(1, slot(7)), Transaction(slot(8))]),
            Err(property::NO_GAPS),
            "it had"
        );
    }
}
