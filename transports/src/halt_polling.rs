//! Brief polling before a node sleeps, if input usually arrives that soon.
//!
//! Waking a sleeping core takes microseconds, and tens of them on a virtual machine. So a node whose last waits were short polls
//! first, as KVM does for its guests (Linux, `Documentation/virt/kvm/halt-polling.rst`). A node whose waits are longer sleeps at
//! once, and takes no CPU time for nothing.
//!
//! Between two looks others may have the core, which costs the node nothing. So its limit is the CPU time of its looks. Reading
//! that from the kernel would cost as much as a look, so it is estimated from the time between looks.

use std::{hint, mem, thread};

use quorumbench_protocols::Nanos;

use crate::Counters;

/// The most CPU time that a node polls before it sleeps, as in KVM. It covers a peer that applies a thousand commands. With 50 us,
/// two virtual cores of a busy host carried half as many.
const MAX_POLL_NS: u64 = 200_000;
/// The longest wait that counts as short. Another program that gets the core keeps it for longer: Linux gives it 700 us at least.
const MAX_SHORT_WAIT_NS: u64 = 650_000;
/// Short waits in a row after which a node polls. Polling in vain starts the count anew, and so costs little per wait.
const MIN_SHORT_WAITS: u32 = 8;

/// The polling of one node.
#[derive(Debug, Default)]
pub(crate) struct HaltPolling {
    /// The beginning of the current wait.
    began: Option<Nanos>,
    /// The last look of the current wait, if it found nothing.
    last_look: Option<Nanos>,
    /// CPU time of the current wait's looks.
    polled_ns: u64,
    /// System calls of the current wait.
    syscalls: u64,
    short_waits: u32,
    /// Further nodes that wait on the same thread, each of which adds its time to poll.
    others: u64,
    /// The shortest time between two looks so far.
    min_look_ns: Option<u64>,
    /// The cost of all polling; other counters stay zero.
    cost: Counters,
}

impl HaltPolling {
    /// Creates the polling of a thread with so many nodes.
    pub(crate) fn of_nodes(nodes: usize) -> Self {
        Self { others: nodes.saturating_sub(1) as u64, ..Self::default() }
    }

    /// Returns true if a node that found nothing at `now` is to poll, and false if it is to sleep.
    pub(crate) fn goes_on(&mut self, now: Nanos) -> bool {
        let began = *self.began.get_or_insert(now);
        if self.polled_ns >= (1 + self.others) * MAX_POLL_NS || now.saturating_since(began) > MAX_SHORT_WAIT_NS {
            self.short_waits = 0;
            // The wait ends with a sleep, whose system call counts.
            self.cost.polling_syscalls += mem::take(&mut self.syscalls);
        }
        self.short_waits >= MIN_SHORT_WAITS
    }

    /// Lets others have the core, after a look at `now` that found nothing.
    pub(crate) fn yield_core(&mut self, now: Nanos) {
        if let Some(last_look) = self.last_look.replace(now) {
            self.count_look(now.saturating_since(last_look));
        }
        self.count_syscall();
        thread::yield_now();
    }

    /// Keeps the core, after a look at `now` that found nothing.
    pub(crate) fn keep_core(&mut self, now: Nanos) {
        if let Some(last_look) = self.last_look.replace(now) {
            self.count_cpu(now.saturating_since(last_look));
        }
        hint::spin_loop();
    }

    /// Counts a system call of a node that polls.
    pub(crate) fn count_syscall(&mut self) {
        self.syscalls += 1;
    }

    /// Counts a look that found nothing, by the time since the one before.
    fn count_look(&mut self, ns: u64) {
        let min_ns = self.min_look_ns.map_or(ns, |min_ns| min_ns.min(ns));
        self.min_look_ns = Some(min_ns);
        // Others had the core if it took more than twice as long as the shortest.
        let cpu_ns = if ns > 2 * min_ns { min_ns } else { ns };
        self.count_cpu(cpu_ns);
        self.cost.polling_core_wait_ns += ns - cpu_ns;
    }

    fn count_cpu(&mut self, ns: u64) {
        self.polled_ns += ns;
        self.cost.polling_cpu_ns += ns;
    }

    /// Returns whether a wait is under way.
    pub(crate) fn is_waiting(&self) -> bool {
        self.began.is_some()
    }

    /// Ends the wait, if one is under way.
    pub(crate) fn end(&mut self, now: Nanos) {
        if let Some(began) = self.began.take() {
            let is_short = now.saturating_since(began) <= MAX_SHORT_WAIT_NS;
            self.short_waits = if is_short { MIN_SHORT_WAITS.min(self.short_waits + 1) } else { 0 };
            // The wait itself counts as one system call, as a sleep would.
            self.cost.polling_syscalls += self.syscalls.saturating_sub(1);
            (self.last_look, self.polled_ns, self.syscalls) = (None, 0, 0);
        }
    }

    /// Moves the cost of polling to counters of its own, from a node's `counters` with all its system calls.
    pub(crate) fn split(&self, counters: Counters) -> Counters {
        let syscalls = counters.syscalls - self.cost.polling_syscalls;
        Counters { syscalls, ..counters.plus(self.cost) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOK_NS: u64 = 1000;

    /// Returns the polling of a node after just enough short waits, with the current time.
    fn after_short_waits() -> (HaltPolling, Nanos) {
        let (mut polling, mut now) = (HaltPolling::default(), Nanos(100));
        for _ in 0..MIN_SHORT_WAITS {
            assert!(!polling.goes_on(now), "it sleeps");
            now += MAX_SHORT_WAIT_NS;
            polling.end(now);
        }
        (polling, now)
    }

    #[test]
    fn only_after_short_waits_a_node_polls() {
        let (mut polling, now) = after_short_waits();
        assert!(polling.goes_on(now) && polling.goes_on(now + MAX_SHORT_WAIT_NS));
        assert!(!polling.goes_on(now + (MAX_SHORT_WAIT_NS + 1)), "this one is long");
        polling.end(now + (MAX_SHORT_WAIT_NS + 1));
        assert!(!polling.goes_on(now + 2 * MAX_SHORT_WAIT_NS), "the last one was long");
    }

    #[test]
    fn only_the_time_of_its_looks_counts_for_a_node() {
        let (mut polling, mut now) = after_short_waits();
        for others_ns in [0, 9 * LOOK_NS, 0] {
            assert!(polling.goes_on(now));
            polling.yield_core(now);
            now += LOOK_NS + others_ns;
        }
        polling.end(now);
        let syscalls = 5;
        let counters = polling.split(Counters { syscalls, ..Counters::default() });
        assert_eq!((counters.syscalls, counters.polling_syscalls), (syscalls - 2, 2), "a sleep is one, too");
        assert_eq!((counters.polling_cpu_ns, counters.polling_core_wait_ns), (2 * LOOK_NS, 9 * LOOK_NS));
    }

    #[test]
    fn a_thread_polls_for_each_of_its_nodes() {
        let (polling, mut now) = after_short_waits();
        let mut polling = HaltPolling { short_waits: polling.short_waits, ..HaltPolling::of_nodes(3) };
        while polling.goes_on(now) {
            polling.keep_core(now);
            now += LOOK_NS;
        }
        let counters = polling.split(Counters::default());
        assert_eq!((counters.polling_cpu_ns, counters.polling_syscalls), (3 * MAX_POLL_NS, 0));
    }

    #[test]
    fn a_node_that_polled_in_vain_sleeps() {
        let (mut polling, mut now) = after_short_waits();
        let mut looks = 0;
        while polling.goes_on(now) {
            polling.yield_core(now);
            now += LOOK_NS;
            looks += 1;
        }
        assert_eq!(looks, MAX_POLL_NS / LOOK_NS + 1);
        polling.end(now);
        let polls = Counters { syscalls: looks, ..Counters::default() };
        assert_eq!(polling.split(polls).syscalls, 0, "the sleep is counted elsewhere");
        assert!(!polling.goes_on(now), "the next time it sleeps at once");
    }
}
