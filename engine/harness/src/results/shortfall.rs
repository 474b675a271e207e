//! Decides whether an open loop held its rate, and what fell behind if it did not.

use serde::{Deserialize, Serialize};

use super::bottleneck::Resource;
use super::percentiles::Percentiles;
use super::point_warning::{CPU_QUOTA, OVERLOADED};
use super::record::PointRecord;
use quorumbench_config::text::histograms::decode_histogram;

/// The cause for which a rate did not hold. Only the first says anything about the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shortfall {
    Cluster,
    Generator,
    /// A limit on the commands in flight, such as `load.in_flight_limit` or a pool of connections.
    InFlightLimit,
    /// The mover of emulated packets.
    Emulation,
}

impl PointRecord {
    /// Returns why an open loop did not sustain its rate; `None` if it did. A rate is sustained if every command completes, and
    /// the cluster [does not fall behind](Self::is_behind).
    ///
    /// The warning `overloaded`, rankings, curves and `tune` all use this definition.
    pub fn shortfall(&self) -> Option<Shortfall> {
        let is_behind = self.is_behind();
        match () {
            () if !is_behind && self.errors + self.shed == 0 => None,
            () if self.is_warned("link_limited") => Some(Shortfall::Emulation),
            () if !is_behind => Some(Shortfall::Cluster),
            () => Some(match self.limit.as_ref().map(|limit| limit.resource) {
                Some(Resource::Generator) => Shortfall::Generator,
                Some(Resource::Outstanding) => Shortfall::InFlightLimit,
                None if self.is_generator_behind() => Shortfall::Generator,
                _ => Shortfall::Cluster,
            }),
        }
    }

    /// Returns whether the queue that grew was the load generator's own.
    pub(crate) fn is_generator_behind(&self) -> bool {
        self.is_behind() && self.queues_in_generator() && !self.lacks_cores()
    }

    /// Returns whether a queue grew through the window.
    pub fn is_behind(&self) -> bool {
        let lacks_answers = self.is_overloaded() || self.commands >= MANY_COMMANDS && self.missing_share() > 0.01;
        // A stream gets that warning only for a queue, or for a resource that is too small.
        let is_stream_behind = self.is_stream() && self.is_warned(OVERLOADED);
        self.completed_per_s == 0.0 || is_stream_behind || lacks_answers && self.has_growing_queue()
    }

    /// Returns whether fewer commands were answered in the window than were due in it, beyond chance.
    pub fn is_overloaded(&self) -> bool {
        // Gossip goes on sending an update after it has arrived, so a stream has more under way than its latency implies.
        self.is_warned(OVERLOADED) || !self.is_stream() && falls_behind(self)
    }

    /// Returns whether the load is a stream of gossip, and not commands.
    pub fn is_stream(&self) -> bool {
        self.axes.get("stream").is_some_and(|stream| *stream == true)
    }

    /// Returns the commands due in the window that no leader turned away.
    fn taken(&self) -> u64 {
        self.commands.saturating_sub(self.shed)
    }

    /// Returns the share by which the answers in the window fall short of the commands that were due in it.
    pub fn missing_share(&self) -> f64 {
        1.0 - self.completed_per_s * self.window_ns as f64 / 1e9 / self.taken().max(1) as f64
    }

    /// Returns whether response times grew as the missing answers imply. Answers are also missing after a short stall at the
    /// window's end, which delays few commands, and after a warm-up shorter than a round trip, which delays none.
    pub fn has_growing_queue(&self) -> bool {
        let backlog_ns = self.window_ns as f64 * self.missing_share();
        let Percentiles { p90, max, .. } = self.response_ns;
        // A queue that grows evenly has twice this between its median and its end.
        let is_long = |ns: u64| ns as f64 >= backlog_ns / 4.0;
        let has_distances = self.is_virtual() || self.link.is_some();
        let is_beyond_chance = self.is_virtual() || backlog_ns >= MIN_REAL_BACKLOG_NS.min(self.window_ns as f64 / 10.0);
        self.errors > 0
            || is_beyond_chance
                && is_long(p90)
                && (!has_distances || is_long(max.saturating_sub(self.early_response_ns())))
    }

    /// Returns the response time from which the growth of a queue counts. If a cluster speeds up once the load ends, only the first
    /// response times grow. They also do while a bounded queue fills, but that one has stopped growing if commands were shed.
    fn early_response_ns(&self) -> u64 {
        let p50 = self.response_ns.p50;
        if self.shed > 0 {
            return p50;
        }
        decode_histogram(&self.histograms.response).map_or(p50, |times| times.value_at_quantile(0.1))
    }

    /// Returns whether the generator lacked CPU time because the cluster took it. More clients would not help.
    fn lacks_cores(&self) -> bool {
        let has_queue = self.link.is_none() && self.service_ns.p90 > self.send_lag_ns.p90 / 10;
        let min_wait = if has_queue { MIN_CORE_WAIT } else { MIN_LONE_CORE_WAIT };
        self.is_warned(CPU_QUOTA) || self.is_warned("shared_cores") && self.client_core_wait > Some(min_wait)
    }

    /// Returns whether commands queued before they were sent, although there was room for them in flight.
    fn queues_in_generator(&self) -> bool {
        let growth = |times: Percentiles| times.p90.saturating_sub(times.p50);
        let has_room = 10 * self.late < self.commands.saturating_sub(self.errors);
        // Under `load.timeout`, response times stop growing, and any lag would outgrow them.
        let is_long = self.errors == 0 || self.send_lag_ns.p90 > self.response_ns.p90 / 4;
        has_room && is_long && growth(self.send_lag_ns) > growth(self.response_ns) / 2
    }
}

/// Returns whether the system fell behind the load: less than 99 % of the commands sent in the window were answered in it,
/// and more were in flight at its end than chance explains. Like batches that arrive at random, the commands in flight vary
/// by the root of the mean number of batches, times their size. Near its capacity a queue is longer at times and gets short
/// again; a queue that only grows is longest at the end.
///
/// With Poisson arrivals, the backlog must also exceed the square root of the number of commands, or three times that
/// root if it arose only late in the window, if packets are lost, or if values have several sizes.
fn falls_behind(point: &PointRecord) -> bool {
    let (sent, answered) = (point.taken() as f64, point.completed_per_s * point.window_ns as f64 / 1e9);
    // Little's law.
    let in_flight = point.completed_per_s * point.response_ns.mean / 1e9;
    let chance = 3.0 * (2.0 * in_flight * point.cost.commands_per_slot.max(1.0)).sqrt();
    let longest = point.completed_per_s * point.response_ns.p99 as f64 / 1e9;
    // The number of random arrivals varies by its root, so a smaller backlog may be left of a load below the capacity.
    let is_random = point.axes.get("arrival").is_some_and(|arrival| *arrival == "poisson");
    // A queue that grows evenly is half its final length at the median. Otherwise a late burst may have left it.
    let is_even = point.completed_per_s * point.response_ns.p50 as f64 / 1e9 >= (sent - answered) / 3.0;
    // On a lossy link, one retransmission at the window's end leaves a backlog too.
    let has_loss = point.axes.get("loss").and_then(serde_json::Value::as_f64) > Some(0.0);
    // A few large values that arrive close together also leave a backlog.
    let has_mixed_sizes =
        point.axes.get("payload").and_then(serde_json::Value::as_str).is_some_and(|it| it.contains('+'));
    let deviations = if is_even && !has_loss && !has_mixed_sizes { 1.0 } else { 3.0 };
    let surplus = if is_random { deviations * sent.sqrt() } else { 0.0 };
    // Arrivals and commands in flight vary independently, so their variances add up.
    answered == 0.0 || sent - answered > (0.01 * sent).max(chance.hypot(surplus)).max(GROWN * longest)
}

/// Share of its greatest length that an ever-growing queue gains in the window; the rest is older.
const GROWN: f64 = 0.7;
/// The backlog that one time slice of another thread leaves. It is more than a hundredth of a window below 300 ms.
const MIN_REAL_BACKLOG_NS: f64 = 3e6;
/// Commands of which a hundredth is a longer queue than chance makes, except at the very limit.
const MANY_COMMANDS: u64 = 10_000;
/// Share of the time in which a generator that waits for a core could have sent a step more.
const MIN_CORE_WAIT: f64 = 0.12;
/// The client's wait for a core that explains a backlog where the cluster has no queue of its own: two steps of the ladder.
const MIN_LONE_CORE_WAIT: f64 = 0.25;
