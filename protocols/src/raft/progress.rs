//! A leader's view of one follower: how far its log matches, and what is being sent to it.

use super::message::{Accept, Received, Reject};
use crate::io::Snapshot;
use crate::log::SlotLog;
use crate::mutant::{Mutant, Switch};
use crate::transfer::Transfer;
use crate::window::{MAX_WINDOWS_SENT, Window, slots_sent};
use crate::wire::{Nanos, Slot};

#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// The follower's last slot known to match and to be durable. It never decreases.
    matched: Slot,
    flow: Flow,
    /// The slots sent while replicating and not yet durable at the follower.
    window: Window,
    /// The latest round of probes that the follower answered.
    round: u64,
    /// The time of the follower's last answer in this term.
    pub(super) heard_at: Nanos,
}

#[derive(Clone, Debug)]
enum Flow {
    /// The leader does not know up to where the logs match. It sends nothing but one probe, repeated with each heartbeat
    /// because frames get lost.
    Probe {
        /// The slot that the probe asks about.
        at: Slot,
        /// The first round with this probe. Answers to earlier rounds are about another slot.
        since: u64,
    },
    /// The logs match. Slots are sent without waiting, up to [`MAX_WINDOWS_SENT`] windows of them unacknowledged.
    Replicate,
    /// The follower lacks trimmed slots, so a snapshot is sent.
    Install(Transfer),
}

/// The leader's next step after a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterReject {
    /// Nothing before the next heartbeat.
    Wait,
    /// Sends a probe at once.
    Probe,
    /// Sends a snapshot.
    Install,
}

impl Progress {
    /// Starts by assuming that the follower has the leader's whole log, which ends at `last`, since that is most likely.
    /// The answer to the term's first no-op shows whether it is true, without a round trip for a probe.
    pub(super) fn new(window: usize, last: Slot, now: Nanos) -> Self {
        let window = Window::of_follower(window, last);
        Self { matched: Slot::ZERO, flow: Flow::Replicate, window, round: 0, heard_at: now }
    }

    /// The next slot to send, if the window has room.
    pub(super) fn next(&self, last: Slot) -> Option<Slot> {
        let next = self.window.next();
        (matches!(self.flow, Flow::Replicate) && next <= last && self.window.room() > 0).then_some(next)
    }

    /// The last slot sent, while the logs are known to match.
    pub(super) fn last_sent(&self) -> Option<Slot> {
        matches!(self.flow, Flow::Replicate).then(|| self.window.next() - 1)
    }

    /// Notes that the next `slots` were sent.
    pub(super) fn sent(&mut self, slots: u64) {
        self.window.send_many(slots);
    }

    /// Number of further slots that may be in flight to the follower.
    pub(super) fn room(&self) -> u64 {
        self.window.room() as u64
    }

    /// Starts probing, because the next slot to send was trimmed. The follower may have enough of the log to do without a
    /// snapshot.
    pub(super) fn fall_behind(&mut self, trimmed: Slot, round: u64) {
        self.flow = Flow::Probe { at: trimmed, since: round };
    }

    /// The slot that a probe of `round` asks about. While replicating it is the last one sent, so that a follower which
    /// lost the latest slots notices at the next heartbeat. The leader must still know the slot's term, so it is never
    /// before `trimmed`.
    pub(super) fn probe_at(&mut self, trimmed: Slot, round: u64) -> Slot {
        match &mut self.flow {
            Flow::Probe { at, .. } => {
                *at = trimmed.max(*at);
                self.matched.max(*at)
            }
            Flow::Replicate if self.window.next() > trimmed => self.window.next() - 1,
            Flow::Replicate => {
                self.fall_behind(trimmed, round);
                trimmed
            }
            Flow::Install(_) => trimmed,
        }
    }

    /// The latest round of probes that the follower answered. Even a refusal counts: it shows that the follower still
    /// follows this leader.
    pub(super) fn round(&self) -> u64 {
        self.round
    }

    pub(super) fn matched(&self) -> Slot {
        self.matched
    }

    /// Handles an acknowledgement. Replication resumes once the follower has answered the current probe or a later one,
    /// or has received the snapshot.
    pub(super) fn on_accept(&mut self, accept: &Accept, window: usize) {
        self.matched = self.matched.max(accept.durable);
        self.round = self.round.max(accept.round);
        self.window.acknowledge(self.matched);
        let resumes = match &self.flow {
            Flow::Replicate => false,
            Flow::Probe { since, .. } => accept.round >= *since,
            Flow::Install(transfer) => accept.received >= transfer.snapshot.slot,
        };
        if resumes {
            self.flow = Flow::Replicate;
            self.window = Window::resume(slots_sent(window, MAX_WINDOWS_SENT), self.matched, accept.received + 1);
        }
    }

    /// Handles a refusal: the follower's log does not match at `reject.prev`. If the next probe would ask about the same
    /// slot again, it waits for the next heartbeat.
    pub(super) fn on_reject(&mut self, reject: &Reject, log: &SlotLog, round: u64, mutant: Switch) -> AfterReject {
        self.round = self.round.max(reject.round);
        let outdated = match self.flow {
            Flow::Probe { at, since } => reject.round < since || reject.prev != at,
            Flow::Replicate => reject.prev >= self.window.next(),
            Flow::Install(_) => true,
        };
        if outdated || reject.prev <= self.matched {
            return AfterReject::Wait;
        }
        let meet = common(log, reject);
        let at = meet.max(log.trimmed()).max(self.matched);
        if mutant.is(Mutant::R9) {
            self.matched = at;
        }
        let before = std::mem::replace(&mut self.flow, Flow::Probe { at, since: round + 1 });
        if reject.hint.min(meet) < log.trimmed() {
            AfterReject::Install
        } else if matches!(before, Flow::Replicate) || at < reject.prev {
            AfterReject::Probe
        } else {
            AfterReject::Wait
        }
    }

    /// Starts sending a snapshot.
    pub(super) fn install(&mut self, snapshot: Snapshot) {
        self.flow = Flow::Install(Transfer::new(snapshot));
    }

    pub(super) fn transfer(&mut self) -> Option<&mut Transfer> {
        if let Flow::Install(transfer) = &mut self.flow { Some(transfer) } else { None }
    }

    pub(super) fn on_received(&mut self, received: &Received) -> Result<(), &'static str> {
        if let Some(transfer) = self.transfer().filter(|transfer| transfer.snapshot.slot == received.slot) {
            transfer.on_received(received.offset)?;
        }
        Ok(())
    }
}

/// The last slot at which the logs may match (paper, section 5.3, refined). The leader's slots after it are of later
/// terms than the follower's slot at the hint. If the leader has no slot of the hint's term, all of the follower's slots
/// of that term are wrong. One round trip thus skips all slots of a term, on either side.
fn common(log: &SlotLog, reject: &Reject) -> Slot {
    let at = log.last_at_most(reject.hint, reject.hint_term);
    if log.stamp(at) == Some(reject.hint_term) { at } else { at.min(Slot(reject.hint_first.saturating_since(Slot(1)))) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::DeliveryKind;
    use crate::log::Entry;
    use crate::wire::Payload;

    fn log(stamps: &[u64]) -> SlotLog {
        let mut log = SlotLog::default();
        for &stamp in stamps {
            log.append(Entry { stamp, kind: DeliveryKind::Batch, body: Payload::EMPTY });
        }
        log
    }

    fn reject(prev: u64, hint: u64, hint_term: u64, hint_first: u64, round: u64) -> Reject {
        Reject { term: 9, prev: Slot(prev), hint: Slot(hint), hint_term, hint_first: Slot(hint_first), round }
    }

    #[test]
    fn hints_skip_whole_terms() {
        let log = log(&[1, 1, 1, 4, 4, 5, 5, 6]);
        assert_eq!(common(&log, &reject(8, 6, 4, 4, 1)), Slot(5), "the leader's last slot of the hint's term");
        assert_eq!(common(&log, &reject(8, 7, 3, 4, 1)), Slot(3), "term 3 is unknown: all of it goes");
        assert_eq!(common(&log, &reject(8, 7, 2, 2, 1)), Slot(1), "even where it began inside a term of the leader's");
        assert_eq!(common(&log, &reject(8, 0, 0, 0, 1)), Slot(0));
    }

    #[test]
    fn only_the_answer_to_the_probe_starts_the_stream() {
        let log = log(&[1; 8]);
        let mut progress = Progress::new(4, Slot(8), Nanos::ZERO);
        assert_eq!(progress.on_reject(&reject(8, 5, 1, 1, 0), &log, 6, Switch::default()), AfterReject::Probe);
        assert_eq!((progress.probe_at(Slot(0), 7), progress.next(Slot(8))), (Slot(5), None));
        let accept =
            |durable, received, round| Accept { term: 9, durable: Slot(durable), received: Slot(received), round };
        progress.on_accept(&accept(3, 3, 6), 4);
        assert_eq!(progress.next(Slot(8)), None, "an answer from before");
        progress.on_accept(&accept(3, 5, 7), 4);
        assert_eq!((progress.next(Slot(8)), progress.matched()), (Some(Slot(6)), Slot(3)));
    }

    #[test]
    fn a_match_never_goes_back() {
        let log = log(&[1; 8]);
        let mut progress = Progress::new(4, Slot(8), Nanos::ZERO);
        progress.on_accept(&Accept { term: 9, durable: Slot(6), received: Slot(6), round: 0 }, 4);
        progress.on_accept(&Accept { term: 9, durable: Slot(4), received: Slot(4), round: 0 }, 4);
        assert_eq!(progress.matched(), Slot(6));
        let old = progress.on_reject(&reject(5, 4, 1, 1, 0), &log, 0, Switch::default());
        assert_eq!(old, AfterReject::Wait, "older than what is known");
        assert_eq!(progress.on_reject(&reject(8, 2, 1, 1, 0), &log, 0, Switch::default()), AfterReject::Probe);
        assert_eq!(progress.probe_at(Slot(0), 1), Slot(6));
    }

    #[test]
    fn the_same_question_waits_for_the_heartbeat() {
        let log = log(&[1; 8]);
        let mut progress = Progress::new(4, Slot(8), Nanos::ZERO);
        assert_eq!(progress.on_reject(&reject(8, 6, 1, 1, 0), &log, 0, Switch::default()), AfterReject::Probe);
        assert_eq!(
            progress.on_reject(&reject(6, 5, 1, 1, 0), &log, 0, Switch::default()),
            AfterReject::Wait,
            "an answer from before"
        );
    }

    #[test]
    fn a_snapshot_replaces_trimmed_entries() {
        let mut log = log(&[1; 8]);
        log.trim_to(Slot(6));
        let mut progress = Progress::new(4, Slot(8), Nanos::ZERO);
        assert_eq!(progress.on_reject(&reject(8, 0, 0, 0, 0), &log, 0, Switch::default()), AfterReject::Install);
        assert_eq!(progress.probe_at(Slot(7), 1), Slot(7), "whose term is known, however far the log is trimmed");
        progress.install(Snapshot { slot: Slot(6), stamp: 1, body: Payload::EMPTY });
        let accept = |slot| Accept { term: 9, durable: Slot(slot), received: Slot(slot), round: 9 };
        progress.on_accept(&accept(5), 4);
        assert_eq!(progress.next(Slot(8)), None);
        progress.on_accept(&accept(6), 4);
        assert_eq!(progress.next(Slot(8)), Some(Slot(7)));
    }
}
