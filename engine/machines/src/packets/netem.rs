//! Links emulated by the kernel: a `veth` pair between any two nodes, with a `netem` queueing discipline at either end for
//! outgoing packets.
//!
//! Configurations that `netem` cannot emulate exactly are refused: see `spec::netem`.
//!
//! Packet counts include the warm-up, and the precision of the delays is not measured. The queue of `netem` is limited
//! in packets rather than bytes, so `tun` suits many small packets better. When that queue is full, TCP waits instead
//! of losing packets. `.ci/nightly netem` runs the tests of accuracy on a machine that has `netem`.

use std::io;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Point;
use quorumbench_protocols::Prng;
use quorumbench_transports::shape::{Distribution, LinkModel};
use quorumbench_transports::tun::Namespace;
use serde::Deserialize;

use super::{LinkCounts, LinkLine, mesh};

/// Checks whether this machine and user can have such links.
pub(super) fn probe() -> io::Result<()> {
    let namespaces = mesh::build(2, 1500)?;
    let line = added(1, "limit 1");
    namespaces[0].within(|| mesh::batch("tc", &line))?.map_err(|why| {
        if why.to_string().contains(UNKNOWN) {
            let hint = "this kernel has no `netem`: try `modprobe sch_netem` outside of any container";
            return io::Error::new(io::ErrorKind::Unsupported, hint);
        }
        why
    })
}

/// Error of `tc` for a queueing discipline that the kernel lacks.
const UNKNOWN: &str = "qdisc kind is unknown";

/// Creates the nodes' namespaces and the links of `point` between them. The randomness is the kernel's, seeded from `seed`
/// where `tc` (6.6) and the kernel (6.5) allow it.
pub(super) fn start(point: &Point, seed: u64) -> io::Result<Vec<Namespace>> {
    let (nodes, mtu) = (point.nodes(), point.network.mtu);
    let namespaces = mesh::build(nodes, mtu)?;
    let dice = takes_seeds()?.then(|| Prng::new(seed));
    for (from, namespace) in namespaces.iter().enumerate() {
        let line = |to: usize| {
            let seed = dice.as_ref().map(|dice| dice.fork(from as u64).fork(to as u64).next_u64());
            added(to, &arguments(&point.link_model(from, to), mtu, seed))
        };
        let lines: String = (0..nodes).filter(|&to| to != from).map(line).collect();
        namespace.within(|| mesh::batch("tc", &lines))??;
    }
    Ok(namespaces)
}

/// Returns whether `tc` takes seeds; older versions refuse the word.
fn takes_seeds() -> io::Result<bool> {
    let tried = Namespace::alone()?.within(|| mesh::batch("tc", "qdisc add dev lo root netem limit 1 seed 1\n"))?;
    Ok(!tried.is_err_and(|why| why.to_string().contains("seed")))
}

fn added(to: usize, arguments: &str) -> String {
    format!("qdisc add dev {} root netem {arguments}\n", mesh::device(to))
}

/// Returns the arguments of `tc` that make `netem` emulate `model` (`man tc-netem`).
///
/// # Panics
/// If `netem` cannot emulate the model.
fn arguments(model: &LinkModel, mtu: usize, seed: Option<u64>) -> String {
    let LinkModel { delay, jitter, distribution, rate, queue, loss, loss_burst, reorder, .. } = *model;
    let has_jitter = !jitter.is_zero();
    assert!(reorder <= 0.0 && (!has_jitter || distribution == Distribution::Uniform), "{model:?}");
    // The limit covers packets that wait for the line and packets on their way.
    let under_way = |rate: u64| (u128::from(rate) * delay.as_nanos() / 1_000_000_000) as u64;
    let limit = rate.zip(queue).map(|(rate, queue)| (queue + under_way(rate)).div_ceil(mtu as u64).min(MAX_PACKETS));
    let mut arguments = vec![format!("limit {}", limit.unwrap_or(NO_LIMIT))];
    match (delay.as_micros(), jitter.as_micros()) {
        (0, 0) => {}
        (delay, 0) => arguments.push(format!("delay {delay}us")),
        // `netem` varies a delay both ways around its mean; the model adds between zero and twice the mean jitter.
        (delay, jitter) => arguments.push(format!("delay {}us {jitter}us", delay + jitter)),
    }
    if loss > 0.0 && loss_burst > 1.0 {
        // Gilbert's probabilities to enter the bad state, where every packet is lost, and to leave it.
        let [into, out_of] = [loss, 1.0 - loss].map(|share| 100.0 * share / loss_burst);
        arguments.push(format!("loss gemodel {into}% {out_of}%"));
    } else if loss > 0.0 {
        arguments.push(format!("loss random {}%", 100.0 * loss));
    }
    // A rate keeps packets in order, which jitter alone would not; without a configured one, use a rate that takes no time.
    if let Some(rate) = rate.or(has_jitter.then_some(NO_TIME)) {
        arguments.push(format!("rate {rate}bps -{ETHERNET}"));
    }
    arguments.extend(seed.map(|seed| format!("seed {seed}")));
    arguments.join(" ")
}

/// The highest possible limit, so that all drops are losses of the link.
const NO_LIMIT: u64 = i32::MAX as u64;
/// The same limit as in [`mover`](mod@super::mover), for links with a rate.
const MAX_PACKETS: u64 = 1 << 16;
/// Rate in bytes a second at which the longest packet takes less than a nanosecond.
const NO_TIME: u64 = 1_000_000_000_000_000;
/// Bytes of the Ethernet header, which do not count towards a link's rate.
const ETHERNET: u64 = 14;

/// Returns the counts of each link that carried packets, since its creation.
pub(super) fn counted(namespaces: &[Namespace]) -> io::Result<Vec<LinkLine>> {
    let mut lines = Vec::new();
    for (from, namespace) in namespaces.iter().enumerate() {
        let said = namespace.within(|| mesh::run("tc", &["-s", "-j", "qdisc", "show"], ""))?.map_err(|why| {
            // Make clear that the run itself succeeded.
            io::Error::new(why.kind(), format!("cannot read the packet counters of the links: {why}"))
        })?;
        let disciplines: Vec<Discipline> = serde_json::from_slice(&said)?;
        lines.extend(disciplines.iter().filter_map(|discipline| discipline.line(from)));
    }
    lines.shared_sort_by_key(|line| (line.from, line.to));
    Ok(lines)
}

/// A queueing discipline, as `tc` reports it.
#[derive(Deserialize)]
struct Discipline {
    dev: String,
    /// Packets that have left it, with their [`bytes`](Self::bytes).
    packets: u64,
    bytes: u64,
    /// Packets still in it, with their bytes, the [`backlog`](Self::backlog).
    qlen: u64,
    backlog: u64,
    drops: u64,
    options: Options,
}

#[derive(Deserialize)]
struct Options {
    limit: Option<u64>,
}

impl Discipline {
    fn line(&self, from: usize) -> Option<LinkLine> {
        let taken = self.packets + self.qlen;
        let endless = self.options.limit == Some(NO_LIMIT);
        let counts = LinkCounts {
            packets: taken + self.drops,
            bytes: (self.bytes + self.backlog).saturating_sub(ETHERNET * taken),
            lost: if endless { self.drops } else { 0 },
            dropped: if endless { 0 } else { self.drops },
            reordered: 0,
        };
        let to = mesh::peer(&self.dev)? as u32;
        (counts.packets > 0).then_some(LinkLine { from: from as u32, to, counts })
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;
    use std::time::Duration;

    use quorumbench_testing::{or_skip, skip};

    use super::super::mover::address;
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Returns links of all supported kinds, with a seed and the expected arguments.
    fn links() -> Vec<(LinkModel, Option<u64>, &'static str)> {
        let late = LinkModel::late(10 * MS);
        let jittery = LinkModel { jitter: MS / 4, distribution: Distribution::Uniform, ..late };
        let narrow = LinkModel { rate: Some(1 << 20), queue: Some(104_857), ..late };
        vec![
            (LinkModel::late(Duration::ZERO), None, "limit 2147483647"),
            (late, None, "limit 2147483647 delay 10000us"),
            (late, Some(u64::MAX), "limit 2147483647 delay 10000us seed 18446744073709551615"),
            (LinkModel::late(60_000 * MS), None, "limit 2147483647 delay 60000000us"),
            (jittery, None, "limit 2147483647 delay 10250us 250us rate 1000000000000000bps -14"),
            (
                LinkModel { delay: Duration::ZERO, ..jittery },
                None,
                "limit 2147483647 delay 250us 250us rate 1000000000000000bps -14",
            ),
            (LinkModel { loss: 0.015_625, ..late }, None, "limit 2147483647 delay 10000us loss random 1.5625%"),
            (
                LinkModel { loss: 0.5_f64.powi(20), ..LinkModel::late(Duration::ZERO) },
                None,
                "limit 2147483647 loss random 0.000095367431640625%",
            ),
            (
                LinkModel { loss: 0.125, loss_burst: 4.0, ..late },
                None,
                "limit 2147483647 delay 10000us loss gemodel 3.125% 21.875%",
            ),
            // 104,857 B wait and 10,485 B are on their way.
            (narrow, None, "limit 77 delay 10000us rate 1048576bps -14"),
            (
                LinkModel { rate: Some(1 << 50), queue: Some(1 << 47), ..late },
                None,
                "limit 65536 delay 10000us rate 1125899906842624bps -14",
            ),
            (
                LinkModel { rate: Some(1), queue: Some(65_536), ..LinkModel::late(Duration::ZERO) },
                None,
                "limit 44 rate 1bps -14",
            ),
        ]
    }

    #[test]
    fn each_model_has_its_arguments() {
        for (model, seed, expected) in links() {
            assert_eq!(arguments(&model, 1500, seed), expected, "{model:?}");
        }
    }

    #[test]
    fn tc_understands_all_of_them() {
        let tried = |arguments: &str| {
            Namespace::alone()?.within(|| mesh::batch("tc", &format!("qdisc add dev lo root netem {arguments}\n")))?
        };
        let (plain, seeds) = (tried("limit 1"), takes_seeds());
        let Some(seeds) = or_skip("packets", seeds) else { return };
        // Without `netem` in the kernel, valid arguments fail with `UNKNOWN` and nothing else.
        let there = match plain {
            Ok(()) => true,
            Err(why) if why.to_string().contains(UNKNOWN) => false,
            Err(why) => return skip("packets", why),
        };
        for (_, seed, arguments) in links() {
            let taken = tried(arguments).map_err(|why| why.to_string());
            let understood = if there { taken.is_ok() } else { taken.as_ref().is_err_and(|why| why.contains(UNKNOWN)) };
            assert_eq!(understood, seeds || seed.is_none(), "{arguments}: {taken:?}");
        }
        let wrong = tried("limit 1 delay 1us loss gemodel 1% what 2%").expect_err("no such word").to_string();
        assert!(wrong.contains("What is \"what\"?"), "{wrong}");
    }

    /// Uses another queueing discipline, because the kernel may lack `netem`.
    #[test]
    fn sent_packets_are_counted_per_link() {
        let Some(namespaces) = or_skip("packets", mesh::build(3, 1500)) else { return };
        let lines: String = [0, 2].map(|to| format!("qdisc add dev {} root pfifo\n", mesh::device(to))).concat();
        namespaces[1].within(|| mesh::batch("tc", &lines)).expect("a namespace").expect("every kernel has it");
        let sender =
            namespaces[1].within(|| UdpSocket::bind((address(1), 0))).expect("a namespace").expect("its address");
        for (to, length) in [(2, 100), (0, 7), (2, 50), (2, 3000)] {
            sender.send_to(&[0; 3000][..length], (address(to), 9)).expect("sent");
        }
        let counts = |packets, bytes| LinkCounts { packets, bytes, ..LinkCounts::default() };
        let expected = [
            LinkLine { from: 1, to: 0, counts: counts(1, 7 + 28) },
            // The longest datagram takes three packets, each with an IP header.
            LinkLine { from: 1, to: 2, counts: counts(5, 128 + 78 + 3008 + 3 * 20) },
        ];
        assert_eq!(counted(&namespaces).expect("what `tc` says"), expected);
    }

    #[test]
    fn drops_count_as_overflow_only_with_a_bounded_queue() {
        let discipline = |limit| Discipline {
            dev: mesh::device(4),
            packets: 90,
            bytes: 90 * 114,
            qlen: 3,
            backlog: 3 * 114,
            drops: 7,
            options: Options { limit },
        };
        let counts = |lost, dropped| LinkCounts { packets: 100, bytes: 9300, lost, dropped, reordered: 0 };
        for (limit, counts) in [(NO_LIMIT, counts(7, 0)), (77, counts(0, 7))] {
            assert_eq!(discipline(Some(limit)).line(1), Some(LinkLine { from: 1, to: 4, counts }));
        }
        assert_eq!(Discipline { dev: "lo".into(), ..discipline(None) }.line(1), None);
    }
}
