//! Newcomers, and anti-entropy beside rumors: settings that they exclude.

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{NODES, TRANSPORT};
use quorumbench_config::spec::{Key, Point, TransportName};

use crate::gossip::keys::{ANTI_ENTROPY_EVERY, CONNECTION_LIMIT, CRASH, NEWCOMERS, VIEW};
use crate::gossip::settings::Gossip;

pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let gossip = Gossip::of(point);
    let population = Exclusion {
        holds: point.cluster.transport == TransportName::Population,
        key: &TRANSPORT,
        why: "\"population\", whose nodes exchange no messages",
        help: "use \"sim\", or a real transport",
    };
    let limit = Exclusion {
        holds: gossip.connection_limit.is_some(),
        key: &CONNECTION_LIMIT,
        why: "set, which the anti-entropy that backs up rumors would ignore",
        help: "leave one of them out",
    };
    let crashes = Exclusion {
        holds: gossip.crash > 0.0,
        key: &CRASH,
        why: "above 0: newcomers join a group that is otherwise stable",
        help: "`gossip.join` lets nodes join while others crash",
    };
    let views = Exclusion {
        holds: gossip.is_partial(),
        key: &VIEW,
        why: "\"partial\": views are built among all nodes, at the start",
        help: "use \"full\"",
    };
    let origin = Exclusion {
        holds: gossip.newcomers + 2 > point.cluster.nodes,
        key: &NODES,
        why: "so low that fewer than two nodes are there from the start",
        help: "newcomers count among the nodes",
    };
    first(&ANTI_ENTROPY_EVERY, gossip.anti_entropy_every, &[population, limit])
        .or_else(|| first(&NEWCOMERS, gossip.newcomers, &[population, crashes, views, origin]))
}

/// A setting of another key that is refused.
#[derive(Clone, Copy)]
struct Exclusion {
    holds: bool,
    key: &'static Key,
    why: &'static str,
    help: &'static str,
}

/// Returns the first exclusion that holds, unless `key` is switched off by a `value` of 0.
fn first(key: &'static Key, value: usize, exclusions: &[Exclusion]) -> Option<Conflict> {
    let other = exclusions.iter().find(|other| value > 0 && other.holds)?;
    let message = format!("{key} {value} with {} {}", other.key, other.why);
    Some(Conflict { keys: [key, other.key], message, help: other.help.into() })
}
