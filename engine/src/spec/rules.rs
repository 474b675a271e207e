//! The meaning of each [`Applies`], as rules on the values of other keys.

use quorumbench_protocols::Feature;
use quorumbench_protocols::commit::{Scheme, Work};

use super::applies::Applies;
use super::key::Key;
use super::keys::{
    ANTI_ENTROPY_EVERY, ARRIVAL, CONNECTION_LIMIT, CRASH, CRDT_TYPE, CROSS, DELETION, DIGEST, DURABILITY, EMULATION,
    EXCHANGE, GROUPS, INTEREST, JITTER, LOSS, MACHINE, MODE, NEWCOMERS, PARTITION, PARTNERS, PROTOCOL, REORDER, ROUNDS,
    SCHEME, SLOW_NODES, STOP, STYLE, SYNC_KIND, TOPOLOGY, TRANSPORT, VIEW, WORK,
};
use super::names::{
    ArrivalName, CrdtType, DeletionName, DigestName, Durability, Emulation, Exchange, Interest, MachineName,
    PartnerChoice, ProtocolName, ReadsMode, Rounds, Stop, Style, SyncName, Topology, TransportName, View,
    transport_named,
};
use super::point::Point;
use super::value::{Kind, Value};

impl Key {
    /// Conditions under which the key has an effect: each clause needs at least one rule that holds.
    pub(super) fn clauses(&self) -> impl Iterator<Item = Vec<Rule>> {
        let orders = if self.needs_commands() { Applies::Ordered } else { Applies::Always };
        let mut clauses: Vec<Applies> = std::iter::successors(Some(self.applies), |applies| Some(applies.also()))
            .take_while(|&applies| applies != Applies::Always)
            .chain([orders])
            .collect();
        clauses.reverse();
        let owner = self.is_own.then(|| vec![Rule { key: &PROTOCOL, allows: Allows::Name(self.section) }]);
        owner.into_iter().chain(clauses.into_iter().map(Applies::rules).filter(|any| !any.is_empty()))
    }

    /// Returns whether the key has an effect at this point, whose earlier keys are set.
    pub(super) fn applies_to(&self, point: &Point) -> bool {
        let holds = |rule: &Rule| point.coordinate(rule.key).is_some_and(|value| rule.allows(value));
        self.clauses().all(|any| any.iter().any(holds))
    }

    /// Returns whether the key is only for protocols that order commands, whatever its own condition.
    fn needs_commands(&self) -> bool {
        match self.section {
            "" | "gossip" | "swim" | "crdt" | "database" | "replication" => false,
            "cluster" => !["protocol", "transport", "nodes", "hosts"].contains(&self.name),
            "run" => !["repetitions", "seed"].contains(&self.name),
            _ => !self.applies.asks_for_links(),
        }
    }
}

impl Applies {
    /// Returns whether the condition depends on the protocol, directly or through other keys.
    pub fn asks_the_protocol(self) -> bool {
        let decides = |rule: &Rule| std::ptr::eq(rule.key, &raw const PROTOCOL) || rule.key.applies.asks_the_protocol();
        self.rules().iter().any(decides)
    }

    /// Returns whether both gossip and protocols that order commands can meet the condition.
    fn asks_for_links(self) -> bool {
        matches!(self, Self::Talking | Self::Emulable | Self::Ways | Self::Shaped | Self::Jitter | Self::Reorder)
    }

    /// A further condition that must hold.
    const fn also(self) -> Self {
        match self {
            Self::Pulled | Self::Counted => Self::Feedback,
            Self::LeaderReads => Self::ConfirmedReads,
            Self::Tossed => Self::Blind,
            Self::Compared => Self::Counted,
            Self::Grown => Self::Tree,
            Self::Delayed => Self::Imagined,
            Self::Refused | Self::Judged => Self::Cycles,
            Self::Hosts => Self::SharedHosts,
            Self::Streams => Self::ManyGroups,
            Self::Ways => Self::Shaped,
            Self::Emulable | Self::Shaped | Self::Jitter | Self::Reorder => Self::Talking,
            _ => Self::Always,
        }
    }

    /// Rules of which at least one must hold. Empty if the condition always holds.
    fn rules(self) -> Vec<Rule> {
        let (key, allows): (&'static Key, fn(&str) -> bool) = match self {
            Self::Always => return Vec::new(),
            Self::Ordered => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::orders)),
            Self::Talking => {
                (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(|each| each.orders() || each.shares_hosts()))
            }
            Self::Unordered => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(|each| !each.orders())),
            Self::Replicated => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::reconciles)),
            Self::Crdt => (&PROTOCOL, |name| name == ProtocolName::Crdt.name()),
            Self::Database => (&PROTOCOL, |name| name == ProtocolName::Database.name()),
            Self::Keyed => {
                let keyed = |name: &str| [CrdtType::OrSet.name(), CrdtType::LwwMap.name()].contains(&name);
                return [vec![Rule { key: &CRDT_TYPE, allows: Allows::Names(keyed) }], Self::Database.rules()].concat();
            }
            Self::Removals => (&CRDT_TYPE, |name| name != CrdtType::GCounter.name()),
            Self::Delta => (&SYNC_KIND, |name| name == SyncName::Delta.name()),
            Self::Degree => (&TOPOLOGY, |name| Topology::named(name).is_some_and(Topology::has_degree)),
            Self::RecentList => (&DIGEST, |name| name == DigestName::Recent.name()),
            Self::PeelBack => (&DIGEST, |name| name == DigestName::PeelBack.name()),
            Self::Certificates => (&DELETION, |name| name != DeletionName::None.name()),
            Self::DormantCertificates => (&DELETION, |name| name == DeletionName::Dormant.name()),
            Self::Partition => return vec![Rule::more_than_nothing(&PARTITION)],
            Self::Gossip => (&PROTOCOL, |name| name == ProtocolName::Gossip.name()),
            Self::Swim => (&PROTOCOL, |name| name == ProtocolName::Swim.name()),
            Self::SlowNodes => return vec![Rule::more_than_nothing(&SLOW_NODES)],
            Self::SharedHosts => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::shares_hosts)),
            Self::Newcomers => return vec![Rule::more_than_nothing(&NEWCOMERS)],
            Self::BackedUp => return vec![Rule::more_than_nothing(&ANTI_ENTROPY_EVERY)],
            Self::Digests => return [vec![Rule::ANTI_ENTROPY], Self::BackedUp.rules()].concat(),
            Self::Lasting => (&STYLE, |name| name != Style::DirectMail.name()),
            Self::Partners => (&STYLE, |name| Style::named(name).is_some_and(Style::chooses_partners)),
            Self::Epidemic => (&STYLE, |name| Style::named(name).is_some_and(Style::has_contacts)),
            Self::Cycles => (&ROUNDS, |name| name == Rounds::Synchronous.name()),
            Self::Delayed => (&ROUNDS, |name| name == Rounds::Asynchronous.name()),
            Self::Spatial => (&PARTNERS, |name| PartnerChoice::named(name).is_some_and(PartnerChoice::is_spatial)),
            Self::PartialView => {
                let partial = Rule { key: &VIEW, allows: Allows::Names(|name| name == View::Partial.name()) };
                return [vec![partial], Self::Tree.rules()].concat();
            }
            Self::Tree => (&STYLE, |name| name == Style::Plumtree.name()),
            Self::Grown | Self::Imagined => {
                (&TRANSPORT, |name| transport_named(name).is_some_and(|each| !each.is_real()))
            }
            Self::Crash => return vec![Rule::more_than_nothing(&CRASH)],
            Self::Rumor => (&STYLE, |name| name == Style::Rumor.name()),
            Self::Feedback => (&INTEREST, |name| name == Interest::Feedback.name()),
            Self::Pulled => (&EXCHANGE, |name| Exchange::named(name).is_some_and(Exchange::pulls)),
            Self::Blind => (&INTEREST, |name| name == Interest::Blind.name()),
            Self::Tossed => (&STOP, |name| name == Stop::Coin.name()),
            Self::Counted => (&STOP, |name| name == Stop::Counter.name()),
            Self::Compared => (&EXCHANGE, |name| name == Exchange::PushPull.name()),
            Self::Refused => return vec![Rule { key: &CONNECTION_LIMIT, allows: Allows::Numbers }],
            Self::Judged => {
                let cares =
                    |name: &str| Style::named(name).is_some_and(|style| style.has_contacts() && style != Style::Rumor);
                return [Self::Feedback.rules(), vec![Rule { key: &STYLE, allows: Allows::Names(cares) }]].concat();
            }
            Self::OpenLoop => (&ARRIVAL, |name| name != ArrivalName::Closed.name()),
            Self::ClosedLoop => (&ARRIVAL, |name| name == ArrivalName::Closed.name()),
            Self::Leaderless => {
                (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(|each| each.is_leaderless() && each.has_log()))
            }
            Self::Led => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::has_leader)),
            Self::Elected => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::elects)),
            Self::LeaderReads => {
                (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(|each| each.has(Feature::FollowerReads)))
            }
            Self::ConfirmedReads => (&MODE, |name| [ReadsMode::Index.name(), ReadsMode::Lease.name()].contains(&name)),
            Self::Observers => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::has_observers)),
            Self::Quorums => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::has_quorums)),
            Self::Kv => (&MACHINE, |name| name == MachineName::Kv.name()),
            Self::Bank => (&MACHINE, |name| name == MachineName::Bank.name()),
            Self::Locks => (&SCHEME, |name| name != Scheme::None.name()),
            Self::TimedVotes => (&SCHEME, |name| [Scheme::TwoPhase.name(), Scheme::ThreePhase.name()].contains(&name)),
            Self::Crossing => return vec![Rule { key: &CROSS, allows: Allows::AboveZero }],
            Self::TwoPhase => (&SCHEME, |name| name == Scheme::TwoPhase.name()),
            Self::Xa => (&WORK, |name| name == Work::Before.name()),
            Self::ThreePhase => (&SCHEME, |name| name == Scheme::ThreePhase.name()),
            Self::Sockets => (&TRANSPORT, |name| transport_named(name).is_some_and(TransportName::has_sockets)),
            Self::Tcp => (&TRANSPORT, |name| transport_named(name).is_some_and(TransportName::is_tcp)),
            Self::Quic | Self::Streams => (&TRANSPORT, |name| name == TransportName::Quic.name()),
            Self::Uring => (&TRANSPORT, |name| transport_named(name) == Some(TransportName::Uring)),
            Self::Threads | Self::Hosts | Self::Emulable => {
                (&TRANSPORT, |name| transport_named(name).is_some_and(TransportName::is_real))
            }
            Self::Sim => (&TRANSPORT, |name| name == TransportName::Sim.name()),
            Self::Emulated => (&EMULATION, |name| name != Emulation::None.name()),
            Self::Packets => (&EMULATION, |name| name == Emulation::Packets.name()),
            Self::Links | Self::Ways => return [Self::Sim.rules(), Self::Emulated.rules()].concat(),
            Self::Shaped => return [vec![Rule::VIRTUAL_LINKS], Self::Emulated.rules()].concat(),
            Self::ManyGroups => return vec![Rule::more_than_nothing(&GROUPS)],
            Self::Jitter => return vec![Rule::more_than_nothing(&JITTER)],
            Self::Loss => return vec![Rule::more_than_nothing(&LOSS)],
            Self::Reorder => return vec![Rule::more_than_nothing(&REORDER)],
            Self::Log => (&PROTOCOL, |name| ProtocolName::named(name).is_some_and(ProtocolName::has_log)),
            Self::Disk => (&DURABILITY, |name| name != Durability::None.name()),
            Self::Synced => (&DURABILITY, |name| name == Durability::Fsync.name()),
        };
        vec![Rule { key, allows: Allows::Names(allows) }]
    }
}

/// A condition on the value of another key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rule {
    /// The other key: an axis in an earlier row.
    pub(super) key: &'static Key,
    allows: Allows,
}

/// Values that satisfy a rule.
#[derive(Clone, Copy, Debug)]
enum Allows {
    /// Some of the names of a choice.
    Names(fn(&str) -> bool),
    /// One name of a choice.
    Name(&'static str),
    /// Any value but the default, which stands for none.
    MoreThanNothing,
    /// Any number, but not `unlimited`.
    Numbers,
    /// Any share but zero.
    AboveZero,
}

impl Rule {
    const ANTI_ENTROPY: Self = Self { key: &STYLE, allows: Allows::Names(|name| name == Style::AntiEntropy.name()) };
    /// Protocols that have links in virtual time.
    const VIRTUAL_LINKS: Self = Self {
        key: &PROTOCOL,
        allows: Allows::Names(|name| {
            ProtocolName::named(name).is_some_and(|each| each.orders() || each == ProtocolName::Swim)
        }),
    };

    const fn more_than_nothing(key: &'static Key) -> Self {
        Self { key, allows: Allows::MoreThanNothing }
    }

    pub(super) fn allows(self, value: &Value) -> bool {
        match (self.allows, value) {
            (Allows::Names(allows), Value::Choice(name)) => allows(name),
            (Allows::Name(allowed), Value::Choice(name)) => allowed == *name,
            (Allows::Names(_) | Allows::Name(_), _) => false,
            (Allows::AboveZero, value) => *value != Value::Number(0.0),
            (Allows::Numbers, value) => *value != Value::Unlimited,
            (Allows::MoreThanNothing, value) => Some(value) != self.key.default_value().as_ref(),
        }
    }

    /// Describes the allowed values, to complete "set it to ...".
    pub(super) fn allowed(self) -> String {
        match self.key.values() {
            Kind::Choice(choices) => {
                // Protocols from elsewhere differ between builds, and are suggested only for their own keys.
                let is_guest = |name| ProtocolName::named(name).is_some_and(ProtocolName::is_guest);
                let choices =
                    choices.iter().filter(|choice| matches!(self.allows, Allows::Name(_)) || !is_guest(choice.name));
                let choices = choices.map(|choice| Value::Choice(choice.name));
                listed(&choices.filter(|value| self.allows(value)).collect::<Vec<_>>())
            }
            _ if matches!(self.allows, Allows::AboveZero) => "more than 0".into(),
            _ if matches!(self.allows, Allows::Numbers) => "a number".into(),
            _ => format!("more than {}", listed(self.key.default_value().as_slice())),
        }
    }
}

/// Formats the values as in a config, joined by "or".
pub(super) fn listed(values: &[Value]) -> String {
    values.iter().map(Value::to_toml).collect::<Vec<_>>().join(" or ")
}

#[cfg(test)]
mod tests {
    use crate::spec::keys::{point_keys, position};

    #[test]
    fn a_key_comes_after_the_keys_that_it_depends_on() {
        for (index, key) in point_keys().iter().enumerate() {
            for rule in key.applies.rules() {
                assert!(position(rule.key) < index && rule.key.axis, "{key}");
                assert!(!rule.allowed().is_empty() && key.default.is_some(), "{key}");
            }
        }
    }
}
