//! The distance between an open loop's batches.
//!
//! Commands that are sent one by one each take a place in the leader's window, and a frame's share of its links, disk and
//! CPU. Where one of these is scarce, they queue for it. A batch that is not full therefore keeps a distance from the last
//! one, and commands that come due meanwhile join it. Where nothing is scarce, the distance is zero.

use crate::load::request::WindowLoad;

/// The limits that a client's batches to one consensus group must fit.
#[derive(Clone, Debug)]
pub(super) struct Limits {
    /// Batches that fit into the window.
    window: f64,
    /// Clients that share the window.
    clients: f64,
    resources: Vec<Resource>,
}

/// A link, disk or CPU whose speed the config states. Its times include those of the other clients, which send as much.
#[derive(Clone, Copy, Debug)]
pub struct Resource {
    /// The time for a batch without its commands.
    pub batch_ns: f64,
    pub command_ns: f64,
    /// The time for each sync or turn, which serves all batches that have waited.
    pub round_ns: f64,
    /// The number of sessions whose times these are.
    pub sharers: f64,
    /// True if batches of reads beside the log need it too.
    pub serves_reads: bool,
}

/// The distance between one client's batches to one consensus group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spacing {
    /// The client's places in the window, as a number of batches of any kind.
    places: f64,
    /// The shortest commit during which the client's commands alone could fill its places.
    crowded_from_ns: f64,
    /// The batches in the leader's queue that double the distance.
    long_queue: f64,
    /// The distance that the slowest resource needs.
    least_ns: f64,
    /// The same for batches of reads beside the log, which need neither the window nor a disk.
    pub(super) reads_ns: u64,
}

impl Limits {
    pub(super) fn new(window: usize, clients: usize) -> Self {
        Self { window: window as f64, clients: clients as f64, resources: Vec::new() }
    }

    pub(super) fn with(self, resources: Vec<Resource>) -> Self {
        Self { resources, ..self }
    }

    /// Returns the spacing for a mean time of `arrival_ns` between two commands, of which a share is `logged`.
    pub(super) fn spacing(&self, arrival_ns: f64, logged: f64) -> Spacing {
        // Random arrivals rarely exceed their mean by three standard deviations: this solves `m + 3 * sqrt(m) = window`.
        let roomy = ((self.window + 2.25).sqrt() - 1.5).powi(2);
        let sharers = self.clients * logged;
        let distance_ns = |resource: &Resource| logged * resource.best_ns(arrival_ns / logged);
        let of_reads = self.resources.iter().filter(|resource| resource.serves_reads);
        Spacing {
            places: self.window / sharers,
            crowded_from_ns: roomy * arrival_ns / sharers,
            long_queue: self.window + self.clients,
            least_ns: self.resources.iter().map(distance_ns).fold(0.0, f64::max),
            reads_ns: of_reads.map(distance_ns).fold(0.0, f64::max) as u64,
        }
    }
}

impl Resource {
    /// Returns the distance with the least response time.
    ///
    /// Batches must fit into the time that their commands leave idle. Beyond that, a distance `d` makes commands wait `d / 2`,
    /// and takes load off a group commit, whose 1.5 rounds last `round / (1 - load)` each. The root is where both balance.
    fn best_ns(&self, arrival_ns: f64) -> f64 {
        let idle = (1.0 - self.command_ns / arrival_ns).max(MIN_IDLE_SHARE);
        let distance_ns = (RESOURCE_HEADROOM * self.batch_ns + (3.0 * self.round_ns * self.batch_ns).sqrt()) / idle;
        let distance_ns = distance_ns.min(MAX_DISTANCE_NS);
        // Each of many sessions would keep a long distance, and still find few commands to share a batch.
        let spaced_wait_ns = distance_ns / 2.0 * (distance_ns / arrival_ns).min(1.0);
        if 2.0 * self.unspaced_wait_ns(arrival_ns) < spaced_wait_ns { 0.0 } else { distance_ns }
    }

    /// Returns the mean wait for the resource if each command is a batch of its own: that of an M/D/1 queue, and the time by
    /// which rounds grow.
    fn unspaced_wait_ns(&self, arrival_ns: f64) -> f64 {
        let all_ns = self.batch_ns + self.command_ns;
        let load = all_ns / arrival_ns;
        if load * RESOURCE_HEADROOM >= 1.0 {
            return f64::INFINITY;
        }
        load / (1.0 - load) * (all_ns / self.sharers / 2.0 + 1.5 * self.round_ns)
    }
}

impl Spacing {
    /// Returns the spacing for commands that are exactly `arrival_ns` apart, and so may fill all places.
    pub(super) fn without_chance(self, arrival_ns: f64) -> Self {
        Self { crowded_from_ns: self.places * arrival_ns + 1.0, ..self }
    }

    /// Returns the spacing in which no resource asks for a distance above `max_ns`.
    pub(super) fn at_most(self, max_ns: f64) -> Self {
        Self { least_ns: self.least_ns.min(max_ns), reads_ns: self.reads_ns.min(max_ns as u64), ..self }
    }

    /// The least time between two batches, unless the next one is full.
    ///
    /// A place in the window is free again after a commit, so a client with `p` places may send every `commit / p`.
    pub(super) fn least_ns(self, load: WindowLoad) -> u64 {
        let commit_ns = load.commit_ns as f64;
        if commit_ns < self.crowded_from_ns && load.waiting == 0 {
            return self.least_ns as u64;
        }
        // Fewer, larger batches shorten the leader's queue.
        let excess = (load.waiting as f64 / self.long_queue).min(1.0);
        (WINDOW_HEADROOM * commit_ns * (1.0 + excess) / self.places).max(self.least_ns) as u64
    }
}

/// The factor by which batches are fewer than the window could just take, since the times of commits vary.
const WINDOW_HEADROOM: f64 = 1.125;
/// The same for a resource, since the sizes of batches vary.
const RESOURCE_HEADROOM: f64 = 1.25;
const MIN_IDLE_SHARE: f64 = 0.01;
/// At a saturated resource, each of many sessions would otherwise wait seconds for a full batch, and the resource would idle.
const MAX_DISTANCE_NS: f64 = 250e6;

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: WindowLoad = WindowLoad { commit_ns: 64_000, waiting: 0 };

    fn least_ns(window: usize, clients: usize, arrival_ns: f64, load: WindowLoad) -> u64 {
        Limits::new(window, clients).spacing(arrival_ns, 1.0).least_ns(load)
    }

    #[test]
    fn a_window_with_room_for_each_command_alone_asks_for_no_distance() {
        assert_eq!(least_ns(32, 1, 4_000.0, IDLE), 0);
        assert_eq!(least_ns(32, 10, 40_000.0, IDLE), 0, "ten clients, each a tenth as fast");
        assert_eq!(least_ns(32, 1, 0.0, WindowLoad::default()), 0, "nothing was timed yet");
    }

    #[test]
    fn batches_are_an_eighth_further_apart_than_the_window_takes_them() {
        assert_eq!(least_ns(32, 1, 1.0, IDLE), 2_250);
        assert_eq!(least_ns(32, 1, 2_400.0, IDLE), 2_250, "chance would fill the window");
        assert_eq!(least_ns(32, 10, 1.0, IDLE), 22_500);
        assert_eq!(least_ns(1, 1, 1.0, IDLE), 72_000);
    }

    #[test]
    fn commands_at_even_times_may_fill_the_window() {
        let even = |arrival_ns| Limits::new(1, 1).spacing(arrival_ns, 1.0).without_chance(arrival_ns).least_ns(IDLE);
        assert_eq!((even(64_000.0), even(63_000.0)), (0, 72_000));
    }

    #[test]
    fn a_queue_at_the_leader_lengthens_the_distance_up_to_twice() {
        assert_eq!(least_ns(31, 1, 1.0, WindowLoad { commit_ns: 62_000, waiting: 16 }), 3_375);
        assert_eq!(least_ns(32, 1, 4_000.0, WindowLoad { waiting: 1 << 20, ..IDLE }), 4_500);
    }

    #[test]
    fn reads_beside_the_log_take_no_room() {
        assert_eq!(Limits::new(32, 1).spacing(1.0, 0.25).least_ns(IDLE), 562);
    }

    #[test]
    fn batches_fit_into_the_time_that_commands_leave_of_the_slowest_resource() {
        let link =
            |batch_ns| Resource { batch_ns, command_ns: 500.0, round_ns: 0.0, sharers: 1.0, serves_reads: false };
        let limits = Limits::new(4096, 1).with(vec![link(800.0), link(8_000.0)]);
        assert_eq!(limits.spacing(1_000.0, 1.0).least_ns(IDLE), 20_000);
    }
}
