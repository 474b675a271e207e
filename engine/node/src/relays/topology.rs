//! The values of `cluster.relays`.

use std::fmt;

/// The shape of the routes from a leader to its followers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topology {
    /// Each node sends at most this many copies. If that covers all of the leader's followers, nothing is relayed.
    Tree(usize),
    /// A tree with a fan-out of one, as in `ChainPaxos` (Fouto, Preguiça & Leitão, USENIX ATC 2022).
    Chain,
    /// A tree whose first level completes the leader's quorum.
    Thrifty,
    /// This many relay groups, whose members take turns to serve the rest, as in `PigPaxos` (Charapko, Ailijiang & Demirbas,
    /// SIGMOD 2021). A relay sends all copies of a batch itself, so latency grows with the batch size.
    Rotating(usize),
    /// One relay in each region but the leader's.
    Regions,
}

impl Topology {
    /// The followers of the largest cluster.
    pub const MAX_FAN_OUT: usize = 62;

    /// Parses a text such as `tree:2`.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        let Some((name, fan_out)) = text.split_once(':') else {
            return [Self::Chain, Self::Thrifty, Self::Regions].into_iter().find(|each| each.to_string() == text);
        };
        match (name.trim(), fan_out.trim().parse().ok()?) {
            ("tree", fan_out @ 1..=Self::MAX_FAN_OUT) => Some(Self::Tree(fan_out)),
            ("rotating", fan_out @ 1..=Self::MAX_FAN_OUT) => Some(Self::Rotating(fan_out)),
            _ => None,
        }
    }
}

impl fmt::Display for Topology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tree(fan_out) => write!(f, "tree:{fan_out}"),
            Self::Chain => f.write_str("chain"),
            Self::Thrifty => f.write_str("thrifty"),
            Self::Rotating(fan_out) => write!(f, "rotating:{fan_out}"),
            Self::Regions => f.write_str("regions"),
        }
    }
}
