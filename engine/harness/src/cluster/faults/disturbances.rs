//! The account of a disturbance, from the commands themselves. It is the same for all protocols, systems and drills.

use std::cmp::Reverse;
use std::ops::Range;

use quorumbench_config::sorting::SharedSort;
use quorumbench_node::measure::{
    AffectedCommands, BIN_NS, CommandOutcome, Disturbance, ErrorCount, INTERVAL_NS, MIN_WAIT_NS, SLICE_NS, Timeline,
};

use super::downtime::MIN_OTHER_OUTAGE_NS;

/// The commands of a window that had an error, failed or waited unusually long. Times count from the start of the window.
pub(super) struct Affected<'a> {
    pub(super) timeline: &'a Timeline,
    pub(super) window_ns: u64,
    /// The shortest wait that is unusual.
    pub(super) threshold_ns: u64,
    /// In the order in which they were due.
    pub(super) commands: Vec<AffectedCommands>,
}

impl<'a> Affected<'a> {
    /// Takes the usual latency from the time before the first fault, or else from the better seconds of the window.
    pub(super) fn of(timeline: &'a Timeline, window_ns: u64, first_fault_ns: Option<u64>) -> Self {
        let before_ns = first_fault_ns.and_then(|at| timeline.p99(0..(at / SLICE_NS) as usize));
        let usual_ns = before_ns.or_else(|| {
            let per_second = (INTERVAL_NS / SLICE_NS) as usize;
            let seconds = (0..window_ns.div_ceil(SLICE_NS) as usize).step_by(per_second);
            let mut p99s: Vec<u64> = seconds.filter_map(|first| timeline.p99(first..first + per_second)).collect();
            p99s.sort_unstable();
            p99s.get(p99s.len() / 4).copied()
        });
        let threshold_ns = MIN_WAIT_NS.max(2 * usual_ns.unwrap_or(0));
        let mut commands = timeline.setbacks.commands.clone();
        commands
            .retain(|it| it.due_ns < window_ns && (it.outcome != CommandOutcome::Slow || it.wait_ns() >= threshold_ns));
        commands.shared_sort_by_key(|it| it.due_ns);
        Self { timeline, window_ns, threshold_ns, commands }
    }

    /// Returns whether a busy machine cannot explain what happened to these commands.
    pub(super) fn stands_out(commands: &AffectedCommands) -> bool {
        commands.outcome != CommandOutcome::Slow || commands.wait_ns() >= MIN_OTHER_OUTAGE_NS
    }

    /// Returns the account of a fault that is `known` to have had an effect in some time, and whose successor begins at `next_ns`.
    ///
    /// The disturbance includes each error before that successor, and goes on for as long as slow commands follow each other.
    pub(super) fn account(&self, known: Range<u64>, next_ns: Option<u64>) -> Option<Disturbance> {
        // A command that is in flight at a fault was due a little earlier.
        let [from, until] = [known.start, next_ns.unwrap_or(u64::MAX)].map(|at| at.saturating_sub(self.threshold_ns));
        let in_scope = self.due_in(from..until.max(from));
        let (mut count, mut end) = (0, known.end);
        for (index, commands) in in_scope.iter().enumerate() {
            let reach_ns = if Self::stands_out(commands) { MAX_PAUSE_NS } else { self.threshold_ns };
            if commands.outcome != CommandOutcome::Slow || commands.due_ns <= end + reach_ns {
                (count, end) = (index + 1, end.max(commands.ended_ns));
            }
        }
        let affected = &in_scope[..count];
        let at_ns = affected.first()?.due_ns;
        let until_ns = affected.iter().map(|it| it.ended_ns).max()?.min(self.window_ns);
        let ended_as = |outcome| sum(affected.iter().filter(|it| it.outcome == outcome));
        let [failed, shed] = [CommandOutcome::Failed, CommandOutcome::Shed].map(ended_as);
        Some(Disturbance {
            at_ns,
            until_ns,
            commands: (self.due(at_ns..until_ns) + shed).max(sum(affected)),
            affected: sum(affected),
            threshold_ns: self.threshold_ns,
            longest_wait_ns: affected.iter().map(AffectedCommands::wait_ns).max()?,
            failed_commands: failed + shed,
            errors: self.errors(&(from..until), failed, shed),
        })
    }

    /// Counts the failed attempts of the commands that were due in some time.
    fn errors(&self, due: &Range<u64>, failed: u64, shed: u64) -> Vec<ErrorCount> {
        let (mut errors, mut unanswered) = (Vec::new(), failed);
        for kind in self.timeline.setbacks.errors.values() {
            let mut count = 0;
            for attempts in kind.attempts.iter().filter(|it| due.contains(&it.due_ns)) {
                count += u64::from(attempts.count);
                unanswered = unanswered.saturating_sub(if attempts.is_final { attempts.count.into() } else { 0 });
            }
            errors.push(ErrorCount { text: kind.text.clone(), count });
        }
        errors.push(ErrorCount { text: "no response in time".into(), count: unanswered });
        errors.push(ErrorCount { text: "the leader shed load".into(), count: shed });
        errors.retain(|kind| kind.count > 0);
        errors.shared_sort_by_key(|kind| Reverse(kind.count));
        if errors.len() > MAX_ERROR_KINDS {
            let count = errors.drain(MAX_ERROR_KINDS - 1..).map(|kind| kind.count).sum();
            errors.push(ErrorCount { text: "other errors".into(), count });
        }
        errors
    }

    pub(super) fn due_in(&self, during: Range<u64>) -> &[AffectedCommands] {
        let [from, until] = [during.start, during.end].map(|at| self.commands.partition_point(|it| it.due_ns < at));
        &self.commands[from..until]
    }

    /// Counts all commands that were due in the milliseconds that a time touches, except those that were shed.
    pub(super) fn due(&self, during: Range<u64>) -> u64 {
        (during.start / BIN_NS..during.end.div_ceil(BIN_NS)).map(|bin| u64::from(self.timeline.due(bin as usize))).sum()
    }
}

pub(super) fn sum<'a>(commands: impl IntoIterator<Item = &'a AffectedCommands>) -> u64 {
    commands.into_iter().map(|it| u64::from(it.count)).sum()
}

/// The longest time between two long waits of one disturbance.
const MAX_PAUSE_NS: u64 = 1_000_000_000;
const MAX_ERROR_KINDS: usize = 8;
