//! Brief polling before a node sleeps, if input usually arrives that soon.
//!
//! Waking a sleeping core takes microseconds, and tens of them on a virtual machine. So a node whose last waits were short polls
//! first, as KVM does for its guests (Linux, `Documentation/virt/kvm/halt-polling.rst`). A node whose waits are longer sleeps at
//! once, and takes no CPU time for nothing.
//!
//! Peers take longer to respond to a burst of frames, so a node that has sent or received one polls for longer. With fixed limits, a
//! slower transport would exceed them, and also pay for wake-ups. A burst is defined by its frames and not by its duration, so under
//! a light load all transports have the same limits.
//!
//! Between two looks others may have the core, which costs the node nothing. So a node that yields reads its CPU time from the
//! kernel. It does so before a yield, when it has nothing else to do, and not in the many waits that one yield ends. Like the
//! other readings of a clock, these count as no system calls.
//!
//! A node that never sleeps counts its idle looks in the same way, so that its busy time is known under every way of waiting.

use std::sync::LazyLock;
use std::{env, hint, mem, thread};

use quorumbench_protocols::Nanos;
use rustix::time::{ClockId, clock_gettime};

use crate::{Counters, Wait};

/// The most CPU time that a node polls before it sleeps, as in KVM. It covers a peer that applies a thousand commands.
/// A much shorter time can halve the throughput of virtual cores on a busy host.
const MAX_POLL_NS: u64 = 200_000;
/// The longest wait that counts as short. Another program that gets the core keeps it for longer: Linux gives it 700 us at least.
const MAX_SHORT_WAIT_NS: u64 = 650_000;
/// The fewest frames in one turn that make a burst.
const MIN_BURST_FRAMES: usize = 128;
/// The factor by which a burst raises [`MAX_POLL_NS`] and [`MAX_SHORT_WAIT_NS`].
const BURST_FACTOR: u64 = 4;
/// The number of waits for which they stay raised.
const BURST_WAITS: u32 = 8;
/// Bursts are ignored while a node loses its core more than once in so many waits, on average. Beside a busy program each attempt to
/// poll costs a time slice, and together they would take a tenth of the throughput.
const WAITS_PER_LOST_CORE: u32 = 64;
/// The highest contention at which bursts still count. It allows two losses of the core in a row, which may be chance.
const TOLERATED_CONTENTION: u32 = 2 * WAITS_PER_LOST_CORE;
/// The upper limit of contention, so that bursts count again soon after a busy program has ended.
const MAX_CONTENTION: u32 = 2 * TOLERATED_CONTENTION;
/// Short waits in a row after which a node polls. Polling in vain starts the count anew, and so costs little per wait.
const MIN_SHORT_WAITS: u32 = 8;
/// The longest time between two looks in which a thread that does not yield has kept its core.
const MAX_LOOK_NS: u64 = 50_000;

/// The longest time between two yields of a node that has input all the time, apart from the rest of a turn.
const MAX_UNYIELDED_NS: u64 = 50_000;

/// True if nodes never poll, so that their CPU time can be held against that of the kernel.
static IS_OFF: LazyLock<bool> =
    LazyLock::new(|| env::var_os("QUORUMBENCH_POLLING").is_some_and(|value| value == "off"));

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
    /// The last time that a node which never sleeps was about to yield.
    yielded_at: Nanos,
    /// The number of waits that still have the limits of a burst.
    burst_waits: u32,
    /// A leaky bucket: each loss of the core adds [`WAITS_PER_LOST_CORE`], and each wait takes 1.
    contention: u32,
    /// Further nodes that wait on the same thread, each of which adds its time to poll.
    others: u64,
    /// The thread's CPU time at the last look of the current wait, from its second on.
    last_cpu_ns: Option<u64>,
    /// The least CPU time between two looks so far.
    min_look_ns: Option<u64>,
    /// The cost of all polling; other counters stay zero.
    cost: Counters,
}

impl HaltPolling {
    /// Creates the polling of a thread with so many nodes.
    pub(crate) fn of_nodes(nodes: usize) -> Self {
        Self { others: nodes.saturating_sub(1) as u64, ..Self::default() }
    }

    /// Records the number of frames that the node has sent or received at once. A broadcast counts as one.
    pub(crate) fn on_frames(&mut self, frames: usize) {
        if frames >= MIN_BURST_FRAMES && self.contention <= TOLERATED_CONTENTION {
            self.burst_waits = BURST_WAITS;
        }
    }

    /// Returns true if a node that found nothing at `now` is to poll, and false if it is to sleep.
    pub(crate) fn goes_on(&mut self, now: Nanos) -> bool {
        let began = *self.began.get_or_insert(now);
        if !self.check_wait(began, now) || self.polled_ns >= (1 + self.others) * self.factor() * MAX_POLL_NS {
            self.short_waits = 0;
            // The wait ends with a sleep, whose system call counts.
            self.cost.polling_syscalls += mem::take(&mut self.syscalls);
        }
        self.short_waits >= MIN_SHORT_WAITS && !*IS_OFF
    }

    /// Returns whether the current wait is still short at `now`, and records if the node has lost its core while it polled.
    fn check_wait(&mut self, began: Nanos, now: Nanos) -> bool {
        let is_polling = self.short_waits >= MIN_SHORT_WAITS;
        // A poll that spends this long on receiving also counts as a loss of the core. A wake-up adds little to so much work.
        if is_polling && self.last_look.is_some_and(|look| now.saturating_since(look) > MAX_SHORT_WAIT_NS) {
            self.contention = MAX_CONTENTION.min(self.contention + WAITS_PER_LOST_CORE);
            return false;
        }
        now.saturating_since(began) <= self.factor() * MAX_SHORT_WAIT_NS
    }

    fn factor(&self) -> u64 {
        if self.burst_waits > 0 { BURST_FACTOR } else { 1 }
    }

    /// Lets others have the core, after a look at `now` that found nothing.
    pub(crate) fn yield_core(&mut self, now: Nanos) {
        self.count_look(now, thread_cpu_ns);
        self.count_syscall();
        thread::yield_now();
    }

    /// Keeps the core, after a look at `now` that found nothing.
    pub(crate) fn keep_core(&mut self, now: Nanos) {
        self.count_spin(now);
        hint::spin_loop();
    }

    /// Pauses a node that never sleeps, after a look at `now` that found nothing. Returns the number of system calls.
    pub(crate) fn pause(&mut self, wait: Wait, now: Nanos) -> u64 {
        self.began.get_or_insert(now);
        if wait == Wait::Yield {
            self.yielded_at = now;
            self.count_look(now, thread_cpu_ns);
        } else {
            self.count_spin(now);
        }
        wait.pause()
    }

    /// Returns true if a node that yields while it waits must now do so between two turns, because it has not waited for long.
    ///
    /// Under an open loop, the client and the leader always have input. Followers on their cores would run only when the kernel
    /// preempts these, after a millisecond or more.
    ///
    /// With `block`, which does not yield between turns, the followers' wait adds about half a millisecond to p50.
    pub(crate) fn is_yield_due(&mut self, now: Nanos) -> bool {
        let is_due = now.saturating_since(self.yielded_at) > MAX_UNYIELDED_NS;
        if is_due {
            self.yielded_at = now;
        }
        is_due
    }

    /// Counts the time since the last look of a thread that does not yield.
    fn count_spin(&mut self, now: Nanos) {
        if let Some(last_look) = self.last_look.replace(now) {
            let ns = now.saturating_since(last_look);
            self.count(ns, if ns > MAX_LOOK_NS { 0 } else { ns });
        }
    }

    /// Counts a system call of a node that polls.
    pub(crate) fn count_syscall(&mut self) {
        self.syscalls += 1;
    }

    /// Counts the time since the last look. That after the first look of a wait is taken to be the least so far.
    fn count_look(&mut self, now: Nanos, read_cpu_ns: impl Fn() -> u64) {
        let Some(last_look) = self.last_look.replace(now) else { return };
        let cpu_ns = read_cpu_ns();
        let used_ns = self.last_cpu_ns.replace(cpu_ns).map(|last_ns| cpu_ns - last_ns);
        self.min_look_ns = used_ns.into_iter().chain(self.min_look_ns).min();
        self.count(now.saturating_since(last_look), used_ns.or(self.min_look_ns).unwrap_or_default());
    }

    /// Counts a time between two looks, in which the thread ran for `cpu_ns`.
    fn count(&mut self, ns: u64, cpu_ns: u64) {
        self.polled_ns += cpu_ns;
        self.cost.polling_cpu_ns += cpu_ns;
        self.cost.polling_core_wait_ns += ns.saturating_sub(cpu_ns);
    }

    /// Returns whether a wait is under way.
    pub(crate) fn is_waiting(&self) -> bool {
        self.began.is_some()
    }

    /// Ends the wait, if one is under way.
    pub(crate) fn end(&mut self, now: Nanos) {
        if let Some(began) = self.began.take() {
            let is_short = self.check_wait(began, now);
            self.contention = self.contention.saturating_sub(1);
            self.burst_waits = self.burst_waits.saturating_sub(1);
            self.short_waits = if is_short { MIN_SHORT_WAITS.min(self.short_waits + 1) } else { 0 };
            // The wait itself counts as one system call, as a sleep would.
            self.cost.polling_syscalls += self.syscalls.saturating_sub(1);
            (self.last_look, self.last_cpu_ns, self.polled_ns, self.syscalls) = (None, None, 0, 0);
        }
    }

    /// Moves the cost of polling to counters of its own, from a node's `counters` with all its system calls.
    pub(crate) fn split(&self, counters: Counters) -> Counters {
        let syscalls = counters.syscalls - self.cost.polling_syscalls;
        Counters { syscalls, ..counters.plus(self.cost) }
    }
}

fn thread_cpu_ns() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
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
    fn a_node_that_spins_counts_its_idle_looks_and_not_its_turns() {
        let mut polling = HaltPolling::default();
        for began in [0, 1_000_000] {
            (0..=4).for_each(|look| _ = polling.pause(Wait::Spin, Nanos(began + look * 100)));
            polling.end(Nanos(began + 500));
        }
        assert_eq!(polling.split(Counters::default()).polling_cpu_ns, 2 * 400);
    }

    #[test]
    fn a_node_that_never_waits_yields_all_the_same() {
        let mut polling = HaltPolling::default();
        let turns = [1, 2, 3, 4, 5, 6].map(|turn| polling.is_yield_due(Nanos(turn * MAX_UNYIELDED_NS / 2)));
        assert_eq!(turns, [false, false, true, false, false, true]);
        polling.pause(Wait::Yield, Nanos(9 * MAX_UNYIELDED_NS));
        assert!(!polling.is_yield_due(Nanos(10 * MAX_UNYIELDED_NS)), "it has yielded while it waited");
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
    fn a_node_polls_for_longer_in_the_waits_after_a_burst() {
        for (frames, waits, poll_us) in [(127, 0, 200), (128, 0, 800), (128, 7, 800), (128, 8, 200)] {
            let (mut polling, mut now) = after_short_waits();
            polling.on_frames(frames);
            for _ in 0..waits {
                assert!(polling.goes_on(now));
                polling.end(now);
            }
            while polling.goes_on(now) {
                polling.keep_core(now);
                now += LOOK_NS;
            }
            assert_eq!(polling.split(Counters::default()).polling_cpu_ns, poll_us * 1000);
        }
    }

    #[test]
    fn beside_a_busy_program_bursts_rarely_make_a_node_poll() {
        let mut polling = HaltPolling::default();
        let mut now = Nanos::ZERO;
        // Returns the number of polled waits among 1,000 of 1 ms each.
        let mut polled_waits = |look_ns: usize| {
            let mut polled = 0;
            for _ in 0..1000 {
                polling.on_frames(MIN_BURST_FRAMES);
                if polling.goes_on(now) {
                    (0..1_000_000).step_by(look_ns).for_each(|ns| polling.count_look(now + ns, || 0));
                    polled += 1;
                }
                now += 1_000_000;
                polling.end(now);
            }
            polled
        };
        assert!(polled_waits(1_000_000) < 20, "the program keeps the core for the whole wait");
        assert!(polled_waits(10_000) > 900, "the program has ended");
    }

    #[test]
    fn only_the_cpu_time_of_its_looks_counts_for_a_node() {
        let (mut polling, mut now) = after_short_waits();
        for _ in 0..2 {
            for (cpu_ns, others_ns) in [(0, 0), (LOOK_NS, 9 * LOOK_NS), (2 * LOOK_NS, 0)] {
                assert!(polling.goes_on(now));
                polling.count_look(now, || cpu_ns);
                polling.count_syscall();
                now += LOOK_NS + others_ns;
            }
            polling.end(now);
        }
        let counters = polling.split(Counters { syscalls: 10, ..Counters::default() });
        assert_eq!((counters.syscalls, counters.polling_syscalls), (6, 4), "a sleep is one, too");
        assert_eq!(counters.polling_cpu_ns, 3 * LOOK_NS, "the very first look is unknown");
        assert_eq!(counters.polling_core_wait_ns, 19 * LOOK_NS);
    }

    #[test]
    fn a_thread_that_loses_its_core_does_not_poll_meanwhile() {
        let (mut polling, now) = after_short_waits();
        [0, LOOK_NS, LOOK_NS + 10 * MAX_LOOK_NS].into_iter().for_each(|ns| polling.keep_core(now + ns));
        let counters = polling.split(Counters::default());
        assert_eq!((counters.polling_cpu_ns, counters.polling_core_wait_ns), (LOOK_NS, 10 * MAX_LOOK_NS));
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
            polling.count_look(now, || now.0);
            polling.count_syscall();
            now += LOOK_NS;
            looks += 1;
        }
        assert_eq!(looks, MAX_POLL_NS / LOOK_NS + 2);
        polling.end(now);
        let polls = Counters { syscalls: looks, ..Counters::default() };
        assert_eq!(polling.split(polls).syscalls, 0, "the sleep is counted elsewhere");
        assert!(!polling.goes_on(now), "the next time it sleeps at once");
    }
}
