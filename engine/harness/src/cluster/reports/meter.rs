//! Measures the resources that a node uses in the window.

use std::fs;

use hdrhistogram::Histogram;
use quorumbench_machines::host::{process_cpu_ns, thread_cpu_ns};
use quorumbench_node::load::packing;
use quorumbench_node::measure::{Staleness, Window};
use quorumbench_node::replica::node::NodeStats;
use quorumbench_protocols::{Nanos, Transmit};
use quorumbench_transports::Counters;

use super::control::{IDLE_LOOK_NS, LOOK_NS};
use super::node_report::{NodeReport, Timings, Usage};
use super::peer_traffic::PeerTraffic;
use super::stalls::Stalls;

/// Measures the resources that one thread uses in the window. It stays on that thread.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    /// Start of the node's incarnation, if it started during the run.
    born: Nanos,
    before: Option<CounterSnapshot>,
    after: Option<CounterSnapshot>,
    /// Latest reading. It replaces `after` if the node dies before the window closes.
    latest: Option<CounterSnapshot>,
    looked_at: Nanos,
    /// True once the point has stopped, so that peers close their connections.
    pub is_stopped: bool,
    /// The time of each reading that showed a further lost connection, and the counters of the reading before it.
    losses: Vec<(Nanos, Counters)>,
    /// Resources that earlier threads of the same node used.
    carried: CounterSnapshot,
    /// Peers that a replica sent to, added up over its turns.
    pub sends: u64,
    /// The frames and copies that a transport cannot count, because they are in packed frames.
    pub(crate) packed: Counters,
    pub(crate) peer_traffic: PeerTraffic,
    /// Durations that the node measured itself.
    pub timings: Timings,
    pub stalls: Stalls,
    /// Size that the datagrams of the node's transport had reached at its end.
    pub datagram_bytes: Option<u16>,
}

/// A node's counters at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CounterSnapshot {
    pub(crate) cpu_ns: u64,
    /// Time that the thread waited for a core since it began; read only when the window opens and closes.
    pub(crate) core_wait_ns: Option<u64>,
    pub(crate) process_cpu_ns: u64,
    pub(crate) counters: Counters,
    pub(crate) sends: u64,
    /// The time for which a virtual NIC has sent, and received.
    pub(crate) nic_ns: [u64; 2],
    pub(crate) stats: NodeStats,
    /// Consensus groups that the node led.
    pub(crate) groups_led: u32,
}

impl CounterSnapshot {
    /// Returns what the node used and did between two readings.
    pub(crate) fn since(&self, before: &Self) -> NodeReport {
        let mut counters = self.counters.since(before.counters);
        // The cost of polling is an estimate, and no more than what the kernel measured.
        let all_cpu_ns = self.cpu_ns - before.cpu_ns;
        counters.polling_cpu_ns = counters.polling_cpu_ns.min(all_cpu_ns);
        let own_cpu_ns = all_cpu_ns - counters.polling_cpu_ns;
        let core_wait_ns = self.core_wait_ns.map(|after| {
            let all_ns = after - before.core_wait_ns.unwrap_or_default();
            counters.polling_core_wait_ns = counters.polling_core_wait_ns.min(all_ns);
            all_ns - counters.polling_core_wait_ns
        });
        let cpu_ns = own_cpu_ns + counters.storage_cpu_ns;
        NodeReport {
            usage: Usage { cpu_ns, busiest_cpu_ns: own_cpu_ns, core_wait_ns, counters },
            process_cpu_ns: self.process_cpu_ns - before.process_cpu_ns,
            sends: self.sends - before.sends,
            nic_ns: [0, 1].map(|port| self.nic_ns[port] - before.nic_ns[port]),
            stats: self.stats.since(before.stats),
            groups_led: [before.groups_led, self.groups_led],
            ..NodeReport::default()
        }
    }

    const fn take_losses_from(&mut self, earlier: Counters) {
        self.counters.lost_connections = earlier.lost_connections;
        self.counters.dropped_frames = earlier.dropped_frames;
    }

    /// Returns the reading to subtract for a node that started within the window: zeros. A node whose first turn came only
    /// after the window subtracts all its counters, and its CPU time in proportion to its running time after the window.
    fn of_newborn(self, born: Nanos, window: Window, now: Nanos) -> Self {
        if now < window.until {
            return Self::default();
        }
        let beyond = now.saturating_since(window.until) as f64 / now.saturating_since(born).max(1) as f64;
        let share = |cpu_ns: u64| (cpu_ns as f64 * beyond) as u64;
        Self { cpu_ns: share(self.cpu_ns), process_cpu_ns: share(self.process_cpu_ns), groups_led: 0, ..self }
    }
}

impl Meter {
    /// Creates the meter of a restarted node whose process knows nothing of its earlier incarnations.
    pub(crate) fn born(at: Nanos) -> Self {
        Self { born: at, ..Self::default() }
    }

    /// Takes a reading when the window opens, when it closes, and every [`LOOK_NS`] from its opening on. Returns whether it
    /// took one. Call it every turn. `stats` also returns the number of groups led.
    pub(crate) fn turn(
        &mut self,
        now: Nanos,
        window: Option<Window>,
        counters: impl Fn() -> Counters,
        stats: impl Fn() -> (NodeStats, u32),
    ) -> bool {
        let Some(window) = window else { return false };
        let opens = self.before.is_none() && now >= window.from;
        let closes = self.after.is_none() && now >= window.until;
        let looks = self.before.is_some() && now >= self.looked_at + LOOK_NS;
        if !(opens || closes || looks) {
            return false;
        }
        let (stats, groups_led) = stats();
        let mut reading = CounterSnapshot {
            cpu_ns: self.carried.cpu_ns + thread_cpu_ns(),
            core_wait_ns: if opens || closes { self.core_wait_ns() } else { None },
            process_cpu_ns: process_cpu_ns(),
            counters: self.carried.counters.plus(self.packed).plus(counters()),
            sends: self.sends,
            nic_ns: [0; 2],
            stats: self.carried.stats.plus(stats),
            groups_led,
        };
        if let Some(latest) = &self.latest {
            if reading.counters.lost_connections > latest.counters.lost_connections {
                self.losses.push((now, latest.counters));
            }
            // An idle replica may sleep through the end of the window, and wake only when its peers hang up.
            if self.is_stopped {
                reading.take_losses_from(latest.counters);
            }
        }
        if opens {
            self.before =
                Some(if window.contains(self.born) { reading.of_newborn(self.born, window, now) } else { reading });
        }
        if closes {
            // A peer in another process may hang up before this one learns that the window was shortened, or the point stopped.
            let mut after = reading;
            if let Some(&(_, earlier)) = self.losses.iter().find(|&&(at, _)| at >= window.until) {
                after.take_losses_from(earlier);
            }
            self.after = Some(after);
        }
        (self.latest, self.looked_at) = (Some(reading), now);
        true
    }

    /// Counts the contents of the packed frames among those of a turn.
    pub(crate) fn count_packed(&mut self, transmits: &[Transmit]) {
        for Transmit { to, head, .. } in transmits.iter().filter(|sent| packing::packed_count(&sent.head).is_some()) {
            let (frames, payload_bytes) = packing::contents(head);
            self.packed.sent_frames += ((frames - 1) * to.iter().count()) as u64;
            self.packed.copied_bytes += payload_bytes as u64;
        }
    }

    /// Keeps the totals of a thread that ends, for the next thread of the same node. `counters` are those of a transport
    /// that ends with the thread.
    pub(crate) fn carry(&mut self, counters: Counters) {
        self.carried.core_wait_ns = self.core_wait_ns();
        self.carried.cpu_ns += thread_cpu_ns();
        self.carried.counters = self.carried.counters.plus(counters);
    }

    /// Returns how long this thread and earlier ones of its node waited for a core.
    fn core_wait_ns(&self) -> Option<u64> {
        let own = core_wait_ns(&fs::read_to_string("/proc/thread-self/schedstat").ok()?)?;
        Some(self.carried.core_wait_ns.unwrap_or_default() + own)
    }

    /// Records how long each write of the log took.
    pub(crate) fn wrote(&mut self, took_ns: &[u64]) {
        self.timings.wrote(took_ns);
    }

    /// Records the lateness of frames that emulated links released.
    pub(crate) fn held(&mut self, lateness: &Histogram<u64>) {
        self.timings.lateness.add(lateness).expect("all histograms have the same bounds");
    }

    /// Records the staleness of a replica that merges.
    pub(crate) fn merged(&mut self, staleness: Option<&Staleness>) {
        self.timings.merged(staleness);
    }

    /// Keeps the statistics of a node that loses its memory.
    pub(crate) fn carry_stats(&mut self, stats: NodeStats) {
        self.carried.stats = self.carried.stats.plus(stats);
    }

    /// Returns the latest time to which the thread may sleep and still take its next reading in time, or learn
    /// that the load begins or the point ends.
    pub(crate) fn deadline(&self, now: Nanos, window: Option<Window>) -> Nanos {
        let boundary = match window {
            Some(window) if self.before.is_none() => window.from,
            Some(window) if self.after.is_none() => window.until,
            _ => now + IDLE_LOOK_NS,
        };
        boundary.min(now + LOOK_NS)
    }

    /// Returns what the node used and did, over all its incarnations. `stats` are its statistics since it last lost its memory.
    pub(crate) fn report(&self, stats: NodeStats) -> NodeReport {
        let before = self.before.unwrap_or_default();
        // A node that died in the window leads no group at its end.
        let after = self.after.unwrap_or(CounterSnapshot { groups_led: 0, ..self.latest.unwrap_or(before) });
        NodeReport {
            total: self.carried.stats.plus(stats),
            peer_traffic: self.peer_traffic,
            datagram_bytes: self.datagram_bytes,
            stalls: self.stalls.clone(),
            ..after.since(&before)
        }
    }
}

/// Returns the second number of a thread's `schedstat` (proc(5)): how long it was runnable without a core. `None` where the
/// kernel does not count, which shows as zeros, also for the time that the thread ran.
fn core_wait_ns(schedstat: &str) -> Option<u64> {
    let mut numbers = schedstat.split_ascii_whitespace().map(str::parse::<u64>);
    let (ran, waited) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    (ran > 0).then_some(waited)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::thread;

    use rustix::thread::{CpuSet, sched_setaffinity};

    use super::*;

    const WINDOW: Window = Window { from: Nanos(1000 * MS), until: Nanos(2000 * MS) };
    const MS: u64 = 1_000_000;

    /// Returns the report of a meter that takes turns at the given milliseconds, with the given number of bytes sent by
    /// then.
    fn report(mut meter: Meter, looks: &[(u64, u64)]) -> NodeReport {
        for &(at, sent_bytes) in looks {
            // The file-writing thread has used as much CPU time as the clock shows.
            let counters = Counters { sent_bytes, storage_cpu_ns: at * MS, ..Counters::default() };
            meter.turn(Nanos(at * MS), Some(WINDOW), || counters, Default::default);
        }
        meter.report(NodeStats::default())
    }

    #[test]
    fn the_window_counts_and_of_one_that_died_in_it_what_was_seen() {
        let sent = |meter, looks: &[_]| report(meter, looks).usage.counters.sent_bytes;
        let new = Meter::default;
        assert_eq!(sent(new(), &[(990, 1), (1000, 2), (1500, 30), (2000, 400), (2100, 5000)]), 398);
        assert_eq!(sent(new(), &[(1000, 2), (1500, 30), (1510, 31), (1520, 50)]), 48, "it was looked at every 20 ms");
        assert_eq!((sent(new(), &[(1000, 2)]), sent(new(), &[(990, 2)]), sent(new(), &[])), (0, 0, 0));
        let born = |at: u64| Meter::born(Nanos(at * MS));
        assert_eq!(sent(born(1400), &[(1500, 30), (2000, 400)]), 400, "all of its incarnation");
        assert_eq!(sent(born(900), &[(1000, 2), (2000, 400)]), 398);
        assert_eq!(sent(born(2050), &[(2100, 30), (2200, 400)]), 0);
    }

    #[test]
    fn connections_that_close_when_the_point_stops_are_not_lost() {
        let mut meter = Meter::default();
        for (at, lost_connections, sent_bytes) in [(1000, 0, 0), (1990, 1, 10), (2003, 3, 20)] {
            meter.is_stopped = at > 2000;
            let counters = Counters { lost_connections, sent_bytes, ..Counters::default() };
            meter.turn(Nanos(at * MS), Some(WINDOW), || counters, Default::default);
        }
        let counters = meter.report(NodeStats::default()).usage.counters;
        assert_eq!((counters.lost_connections, counters.sent_bytes), (1, 20));
    }

    #[test]
    fn connections_that_close_after_a_shortened_window_are_not_lost_although_the_node_learns_of_it_late() {
        let mut meter = Meter::default();
        let shortened = Window { until: Nanos(1500 * MS), ..WINDOW };
        for (at, window, lost_connections) in
            [(1000, WINDOW, 0), (1400, WINDOW, 1), (1510, WINDOW, 2), (1520, shortened, 3)]
        {
            let counters = Counters { lost_connections, ..Counters::default() };
            meter.turn(Nanos(at * MS), Some(window), || counters, Default::default);
        }
        assert_eq!(meter.report(NodeStats::default()).usage.counters.lost_connections, 1);
    }

    /// Until its first turn, the node read its log.
    #[test]
    fn a_node_whose_first_turn_is_after_the_window_counts_no_work() {
        let counters = Counters { sent_bytes: 30, ..Counters::default() };
        let reading =
            CounterSnapshot { cpu_ns: 80 * MS, process_cpu_ns: 120 * MS, counters, ..CounterSnapshot::default() };
        let before = reading.of_newborn(Nanos(1900 * MS), WINDOW, Nanos(2300 * MS));
        assert_eq!((before.cpu_ns, before.process_cpu_ns, before.counters.sent_bytes), (60 * MS, 90 * MS, 30));
        assert_eq!(report(Meter::born(Nanos(1900 * MS)), &[(2300, 30), (2400, 50)]).usage.counters.sent_bytes, 0);
        assert_eq!(reading.of_newborn(Nanos(1900 * MS), WINDOW, Nanos(1950 * MS)).cpu_ns, 0);
    }

    #[test]
    fn a_threads_wait_for_a_core_is_the_second_number_of_its_schedstat() {
        assert_eq!(core_wait_ns("81260301 402317 212\n"), Some(402_317));
        for unknown in ["0 0 0\n", "", "81260301", "x y z"] {
            assert_eq!(core_wait_ns(unknown), None, "{unknown:?}");
        }
    }

    /// Runs two threads on one core, until each has had it for 100 ms.
    #[test]
    fn a_thread_that_shares_its_core_has_waited() {
        static DONE: AtomicU32 = AtomicU32::new(0);
        let busy = || {
            let mut core = CpuSet::new();
            core.set(quorumbench_machines::host::core_ids()[0]);
            sched_setaffinity(None, &core).expect("the core is ours");
            let mut meter = Meter::default();
            meter.turn(WINDOW.from, Some(WINDOW), Counters::default, Default::default);
            while thread_cpu_ns() < 100 * MS {}
            DONE.fetch_add(1, Ordering::Relaxed);
            while DONE.load(Ordering::Relaxed) < 2 {
                std::hint::spin_loop();
            }
            meter.turn(WINDOW.until, Some(WINDOW), Counters::default, Default::default);
            meter.report(NodeStats::default()).usage.core_wait_ns
        };
        let threads = [thread::spawn(busy), thread::spawn(busy)];
        let waited = threads.map(|thread| thread.join().expect("it ends"));
        if Path::new("/proc/thread-self/schedstat").exists() {
            let together = waited.iter().map(|waited| waited.expect("it is counted")).sum::<u64>();
            assert!(together > 50 * MS, "one of them always waits: {waited:?}");
        }
    }

    #[test]
    fn polling_before_a_sleep_is_left_out() {
        let counters = Counters { polling_cpu_ns: 30, polling_core_wait_ns: 60, ..Counters::default() };
        let after = CounterSnapshot { cpu_ns: 100, core_wait_ns: Some(50), counters, ..CounterSnapshot::default() };
        let usage = Meter { after: Some(after), ..Meter::default() }.report(NodeStats::default()).usage;
        assert_eq!((usage.cpu_ns, usage.busiest_cpu_ns, usage.counters.polling_cpu_ns), (70, 70, 30));
        assert_eq!((usage.core_wait_ns, usage.counters.polling_core_wait_ns), (Some(0), 50), "all that there was");
    }

    #[test]
    fn cpu_time_of_the_file_writer_counts_for_its_node() {
        let usage = report(Meter::default(), &[(1000, 0), (2000, 0)]).usage;
        assert!(usage.cpu_ns >= 1000 * MS && usage.busiest_cpu_ns < 1000 * MS, "{usage:?}");
    }
}
