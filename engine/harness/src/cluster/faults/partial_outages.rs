//! Outages of some keys, shards or members. The client's own timer misses them, because any success ends its wait.
//!
//! Commands either wait through such an outage, or fail in it. In both cases, it lasts for as long as it affects new commands. So a
//! single request that a member holds is no outage, and neither is slow but steady service.

use std::ops::Range;

use quorumbench_node::measure::{AffectedCommands, BIN_NS, CommandOutcome};

use super::disturbances::{Affected, sum};

impl Affected<'_> {
    /// Returns the outages that none of the clients' own `waits` covers.
    pub(super) fn partial_outages(&self, waits: &[Range<u64>]) -> Vec<Range<u64>> {
        let mut outages = self.outages_with_waits();
        for (mut failing, last_failure_ns) in self.outages_with_failures() {
            // With a timeout, the commands of an outage's last part wait and succeed.
            let follows = |waiting: &&Range<u64>| (failing.start..=last_failure_ns).contains(&waiting.start);
            failing.end = outages.iter().filter(follows).map(|waiting| waiting.end).fold(failing.end, u64::max);
            outages.push(failing);
        }
        outages.retain(|outage| {
            let slack_ns = self.threshold_ns + length(outage) / 25;
            let covers = |wait: &Range<u64>| wait.start <= outage.start + slack_ns && wait.end + slack_ns >= outage.end;
            length(outage) >= self.threshold_ns && !waits.iter().any(covers)
        });
        outages
    }

    /// Returns whether a wait is only the start of slow service: the commands that came due in it waited about as long as it lasted.
    pub(super) fn is_steady(&self, wait: &Range<u64>) -> bool {
        have_equal_waits(self.due_in(wait.clone()).iter(), wait)
    }

    /// Finds the times in which the oldest command kept waiting while others were served, and further ones joined it.
    fn outages_with_waits(&self) -> Vec<Range<u64>> {
        let has_waited = |it: &&AffectedCommands| match it.outcome {
            CommandOutcome::Slow | CommandOutcome::Retried => it.wait_ns() >= self.threshold_ns,
            CommandOutcome::Failed => it.ended_ns >= self.window_ns,
            CommandOutcome::Shed => false,
        };
        let waiting: Vec<&AffectedCommands> = self.commands.iter().filter(has_waited).collect();
        let mut outages = Vec::new();
        // The last end of an older command, and the last outage of any extent.
        let (mut progress_ns, mut previous) = (0, 0..0);
        // The last command that was left waiting after its outage, and the end of the first one.
        let mut left_behind = (0, 0);
        for (index, oldest) in waiting.iter().enumerate() {
            let end = oldest.ended_ns.min(self.window_ns);
            let as_oldest = oldest.due_ns.max(progress_ns)..end;
            if length(&as_oldest) < self.threshold_ns {
                progress_ns = progress_ns.max(end);
                continue;
            } else if self.is_silent(&as_oldest) {
                (progress_ns, previous) = (end, as_oldest);
                continue;
            } else if oldest.due_ns <= left_behind.0 && end.abs_diff(left_behind.1) <= oldest.wait_ns() / 20 {
                continue;
            }
            let joined = self.waiting_with(&waiting[index..], end);
            if joined.len() < MIN_WAITING {
                continue;
            }
            let last_due_ns = joined[joined.len() - 1].due_ns;
            let gap_ns = (last_due_ns - oldest.due_ns) / (joined.len() as u64 - 1);
            // Two shards may fail together, and return one after the other.
            let has_outlasted = previous.start <= oldest.due_ns + self.threshold_ns
                && progress_ns <= previous.end + self.threshold_ns + length(&previous) / 4;
            let start = if has_outlasted { oldest.due_ns } else { as_oldest.start };
            let rest = last_due_ns..end;
            if length(&rest) > MAX_GAPS * gap_ns + 2 * self.threshold_ns && !self.is_silent(&rest) {
                left_behind = (last_due_ns, end);
                outages.push(start..last_due_ns + gap_ns);
                continue;
            }
            progress_ns = end;
            if !have_equal_waits(joined.into_iter(), &(oldest.due_ns..end)) {
                previous = start..end;
                outages.push(start..end);
            }
        }
        outages
    }

    /// Returns the first of these commands, and those that waited with it until about `end`, up to the first long pause between two.
    fn waiting_with<'a>(&self, commands: &[&'a AffectedCommands], end: u64) -> Vec<&'a AffectedCommands> {
        let max_pause_ns = (end - commands[0].due_ns) / 4;
        let mut joined = vec![commands[0]];
        for &next in commands[1..].iter().take_while(|it| it.due_ns < end) {
            let pause = joined[joined.len() - 1].due_ns..next.due_ns;
            if length(&pause) > max_pause_ns && !self.is_silent(&pause) {
                break;
            }
            joined.extend((next.ended_ns + next.wait_ns() / 4 >= end).then_some(next));
        }
        joined
    }

    /// Finds the times in which a share of the commands kept failing. Each comes with the time of its last failure.
    fn outages_with_failures(&self) -> Vec<(Range<u64>, u64)> {
        let has_failed = |it: &&AffectedCommands| it.outcome == CommandOutcome::Failed && it.ended_ns < self.window_ns;
        let mut failures = self.commands.iter().filter(has_failed).peekable();
        let mut outages = Vec::new();
        while let Some(first) = failures.next() {
            let (mut last, mut entries) = (first, 1);
            let (mut failed, mut due) = (u64::from(first.count), self.due(first.due_ns..first.due_ns + 1));
            while let Some(&next) = failures.peek() {
                let from_ns = (last.due_ns / BIN_NS + 1) * BIN_NS;
                let served = self.due(from_ns..next.due_ns / BIN_NS * BIN_NS);
                // The mean gap is rounded up, or a chance pause would split a long outage.
                if served > MAX_FAILURE_GAPS * (due / failed + 1).min(MAX_COMMANDS_PER_FAILURE) {
                    break;
                }
                due += self.due(from_ns..next.due_ns + 1);
                (last, entries, failed) = (next, entries + 1, failed + u64::from(next.count));
                failures.next();
            }
            // In an overloaded cluster, the commands that do not time out are slow too.
            let quick = due.saturating_sub(sum(self.due_in(first.due_ns..last.due_ns + 1)));
            let is_partial = 2 * quick >= due.saturating_sub(failed);
            if entries >= MIN_FAILURES && due <= MAX_COMMANDS_PER_FAILURE * failed && is_partial {
                let gap_ns = (last.due_ns - first.due_ns) / (entries - 1);
                let has_lasted = last.due_ns + MAX_GAPS * gap_ns >= self.window_ns;
                let end = if has_lasted { self.window_ns } else { last.due_ns + gap_ns };
                outages.push((first.due_ns..end, last.ended_ns));
            }
        }
        outages
    }

    /// Returns whether nothing succeeded in a time, apart from its edges.
    fn is_silent(&self, during: &Range<u64>) -> bool {
        let [from, until] = [during.start + self.threshold_ns, during.end.saturating_sub(self.threshold_ns)];
        let bins = self.timeline.bins().get((from / BIN_NS) as usize..(until / BIN_NS) as usize);
        bins.unwrap_or_default().iter().all(|bin| bin.completed == 0)
    }
}

/// Returns whether these commands succeeded, each after about the length of `wait`. After an outage, the later ones have waited less.
fn have_equal_waits<'a>(commands: impl Iterator<Item = &'a AffectedCommands> + Clone, wait: &Range<u64>) -> bool {
    let is_equal = |it: &AffectedCommands| {
        it.outcome != CommandOutcome::Failed && it.wait_ns().abs_diff(length(wait)) <= length(wait) / 4
    };
    commands.clone().all(is_equal) && commands.into_iter().any(|it| it.due_ns >= wait.start.midpoint(wait.end))
}

const fn length(during: &Range<u64>) -> u64 {
    during.end.saturating_sub(during.start)
}

/// The fewest commands that make an outage, if they wait and if they fail.
const MIN_WAITING: usize = 3;
const MIN_FAILURES: u64 = 5;
/// The longest likely gap between the last command of an outage and its end, as a multiple of the mean gap.
const MAX_GAPS: u64 = 7;
/// The same for any gap between two failures of one outage.
const MAX_FAILURE_GAPS: u64 = 12;
/// Failures of less than 3 % of the commands are errors, and no outage.
const MAX_COMMANDS_PER_FAILURE: u64 = 33;

#[cfg(test)]
mod tests {
    use quorumbench_config::sorting::SharedSort;
    use quorumbench_node::measure::{MIN_WAIT_NS, Timeline, Window};
    use quorumbench_protocols::{Nanos, Prng};

    use super::*;

    type Case<'a> = (&'a str, &'a dyn Fn(i64, u64) -> i64);

    const MS: u64 = 1_000_000;
    const WINDOW: Window = Window { from: Nanos::ZERO, until: Nanos(20_000 * MS) };

    /// Returns the longest partial outage, in ms, of a command every 10 ms. `fate` takes the time at which one is due and a random
    /// percentage, and returns its wait, which is negative if it fails.
    fn longest_ms(seed: u64, fate: impl Fn(i64, u64) -> i64) -> u64 {
        let mut prng = Prng::new(seed);
        let mut timeline = Timeline::new(WINDOW);
        let mut all: Vec<_> = (0..2000).map(|index| (10 * index, fate(10 * index, prng.below(100)))).collect();
        all.shared_sort_by_key(|(due, wait)| due + wait.abs());
        for (due, wait) in all {
            let (due_ns, wait_ns) = (due.cast_unsigned() * MS, wait.unsigned_abs() * MS);
            let ended_ns = due_ns + wait_ns;
            timeline.was_due(Nanos(due_ns), 1);
            timeline.took(Nanos(ended_ns), wait_ns, 1);
            timeline.answered(Nanos(ended_ns), (wait > 0).into());
            let outcome = if wait < 0 { CommandOutcome::Failed } else { CommandOutcome::Slow };
            if wait < 0 || wait_ns >= MIN_WAIT_NS {
                timeline.setbacks.add(AffectedCommands { due_ns, ended_ns, count: 1, outcome });
            }
        }
        let affected = Affected::of(&timeline, WINDOW.length_ns(), Some(1000 * MS));
        affected.partial_outages(&[]).iter().map(length).max().unwrap_or(0) / MS
    }

    #[test]
    fn an_outage_of_some_commands_has_its_length_whatever_becomes_of_them() {
        let is_down = |due, until| (3000..until).contains(&due);
        let cases: [Case<'_>; 6] = [
            ("they wait", &|due, lot| if is_down(due, 9000) && lot < 33 { 9001 - due } else { 1 }),
            ("they fail", &|due, lot| if is_down(due, 9000) && lot < 33 { -1 } else { 1 }),
            ("they time out", &|due, lot| match 9001 - due {
                _ if !is_down(due, 9000) || lot >= 33 => 1,
                1000.. => -1000,
                wait => wait,
            }),
            ("they wait long after it", &|due, lot| if is_down(due, 9000) && lot < 33 { 18_000 - due } else { 1 }),
            ("others are slow at times", &|due, lot| match lot {
                ..33 if is_down(due, 9000) => 9001 - due,
                90.. if due > 1000 => 60,
                _ => 1,
            }),
            ("another shard returns sooner", &|due, lot| match lot {
                ..33 if is_down(due, 9000) => 9001 - due,
                33..66 if is_down(due, 7000) => 7001 - due,
                _ => 1,
            }),
        ];
        for (case, fate) in cases {
            for seed in 0..20 {
                let longest = longest_ms(seed, fate);
                assert!((5700..=6300).contains(&longest), "{case}, seed {seed}: {longest} ms");
            }
        }
    }

    #[test]
    fn slow_service_a_held_request_and_rare_errors_are_no_outage() {
        let cases: [Case<'_>; 4] = [
            ("a member is slow", &|due, lot| if (3000..9000).contains(&due) && lot < 33 { 2000 } else { 1 }),
            ("a request is held", &|due, lot| match (due, lot) {
                (3000, _) => 7000,
                (1000.., 95..) => 30,
                _ => 1,
            }),
            ("a queue grows", &|due, _| 1 + (due - 3000).max(0)),
            ("one in 200 fails", &|due, _| if due % 2000 == 0 { -1 } else { 1 }),
        ];
        for (case, fate) in cases {
            assert_eq!((0..20).map(|seed| longest_ms(seed, fate)).max(), Some(0), "{case}");
        }
    }
}
