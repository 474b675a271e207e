//! Conditions that the keys of all families may have.

use quorumbench_protocols::Feature;

use crate::spec::keys::condition::Allows::{AboveDefault, AboveZero, Name, Names, Switch};
use crate::spec::keys::condition::{Condition, when};
use crate::spec::keys::{
    ARRIVAL, CLIENT_LOSS, DURABILITY, EMULATION, GROUPS, JITTER, LOSS, MACHINE, MODE, PROTOCOL, REORDER, ROUND_TRIPS,
    STREAM, TLS, TRANSPORT,
};
use crate::spec::settings::names::{
    ArrivalName, Durability, Emulation, MachineName, ReadsMode, TransportName, transport_named,
};
use crate::spec::settings::protocol::ProtocolName;

pub(crate) const WITH_COMMANDS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::orders)));
pub(crate) const WITH_LOAD: Condition = WITH_COMMANDS.or(&STREAM, Switch(true));
pub(crate) const WITH_TRIALS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(|each| !each.orders())));
const WITH_SHARED_HOSTS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::shares_hosts)));
pub(crate) const WITH_PROPOSERS: Condition = when(
    &PROTOCOL,
    Names(|name| {
        ProtocolName::named(name).is_some_and(|each| each.is_leaderless() && each.has_log() && !each.is_chain())
    }),
);
pub(crate) const WITH_LEADER: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::has_leader)));
pub(crate) const WITH_ELECTIONS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::elects)));
pub(crate) const WITH_LEARNERS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::has_learners)));
pub(crate) const WITH_COMMIT_NOTICE: Condition = when(
    &PROTOCOL,
    Names(|name| {
        ProtocolName::named(name)
            .is_some_and(|each| each.has(Feature::CommitNotice) && each.info().commit_notice.is_none())
    }),
);
pub(crate) const WITH_DISCONNECTS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(|each| each.has(Feature::OnDisconnect))));
/// The leader is a node of this program, and no member of a system.
pub(crate) const WITH_OWN_LEADER: Condition = when(
    &PROTOCOL,
    Names(|name| ProtocolName::named(name).is_some_and(|each| each.has_leader() && each.info().try_settings.is_some())),
);
pub(crate) const WITH_RELAYS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::takes_relays)));
pub(crate) const WITH_QUORUMS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::has_quorums)));
pub(crate) const WITH_LOG: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::has_log)));
pub(crate) const WITH_BYZANTINE: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(|each| each.has_log() || each.is_chain())));
pub(crate) const WITH_DISK: Condition = when(&DURABILITY, Names(|name| name != Durability::None.name()));
/// The leader is a node of this program, and can have a real or a simulated disk.
pub(crate) const WITH_LEADER_DISK: Condition = when(&DURABILITY, Names(|name| name != Durability::None.name()))
    .or(&TRANSPORT, Name(TransportName::Sim.name()))
    .within(&WITH_OWN_LEADER);
pub(crate) const WITH_SYNCS: Condition = when(&DURABILITY, Name(Durability::Fsync.name()));
pub(crate) const WITH_AUTO_LENGTH: Condition =
    when(&super::REPETITIONS, super::condition::Allows::Auto).or(&super::DURATION, super::condition::Allows::Auto);
pub(crate) const WITH_GROUPS: Condition = when(&GROUPS, AboveDefault);
pub(crate) const WITH_OPEN_LOOP: Condition = when(&ARRIVAL, Names(|name| name != ArrivalName::Closed.name()));
pub(crate) const WITH_SHEDDING: Condition = when(
    &PROTOCOL,
    Names(|name| ProtocolName::named(name).is_some_and(|each| each.elects() && each.info().uses_transports)),
)
.within(&WITH_OPEN_LOOP);
pub(crate) const WITH_CLOSED_LOOP: Condition = when(&ARRIVAL, Name(ArrivalName::Closed.name()));
pub const WITH_KV: Condition = when(&MACHINE, Name(MachineName::Kv.name()));
const WITH_CONFIRMED_READS: Condition =
    when(&MODE, Names(|name| [ReadsMode::Index.name(), ReadsMode::Lease.name()].contains(&name)));
pub(crate) const WITH_LEADER_READS: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(|each| each.has(Feature::FollowerReads))))
        .within(&WITH_CONFIRMED_READS);
pub(crate) const WITH_SOCKETS: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(TransportName::has_sockets)));
pub(crate) const WITH_NODE_SOCKETS: Condition = WITH_SOCKETS.within(&WITH_MESSAGES);
pub(crate) const WITH_TCP: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(TransportName::is_tcp)));
pub(crate) const WITH_QUIC: Condition = when(&TRANSPORT, Name(TransportName::Quic.name()));
pub(crate) const WITH_ENCRYPTION: Condition = WITH_QUIC.or(&TLS, Switch(true));
pub(crate) const WITH_STREAMS: Condition = when(&TRANSPORT, Name(TransportName::Quic.name())).within(&WITH_GROUPS);
pub(crate) const WITH_URING: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name) == Some(TransportName::Uring)));
pub(crate) const WITH_REAL_TIME: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(TransportName::is_real)));
pub(crate) const WITH_HOSTS: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(TransportName::is_real)))
        .within(&WITH_SHARED_HOSTS);
pub const WITH_VIRTUAL_TIME: Condition = when(&TRANSPORT, Name(TransportName::Sim.name()));
const WITH_MESSAGES: Condition =
    when(&PROTOCOL, Names(|name| ProtocolName::named(name).is_some_and(ProtocolName::sends_messages)));
pub(crate) const WITH_REAL_LINKS: Condition =
    when(&TRANSPORT, Names(|name| transport_named(name).is_some_and(TransportName::is_real))).within(&WITH_MESSAGES);
pub(crate) const WITH_PACKETS: Condition = when(&EMULATION, Name(Emulation::Packets.name()));
const WITHOUT_QUIC: Condition = when(&TRANSPORT, Names(|name| name != TransportName::Quic.name()));
pub(crate) const WITH_SEND_BUFFER: Condition =
    WITH_VIRTUAL_TIME.or(&EMULATION, Name(Emulation::Packets.name())).within(&WITHOUT_QUIC);
pub(crate) const WITH_CLIENT_LINKS: Condition =
    when(&TRANSPORT, Name(TransportName::Sim.name())).or(&EMULATION, Names(|name| name != Emulation::None.name()));
pub(crate) const WITH_NODE_LINKS: Condition = when(&TRANSPORT, Name(TransportName::Sim.name()))
    .or(&EMULATION, Names(|name| name != Emulation::None.name()))
    .within(&WITH_MESSAGES);
pub(crate) const WITH_VIRTUAL_LINKS: Condition =
    when(&TRANSPORT, Name(TransportName::Sim.name())).within(&WITH_MESSAGES);
pub(crate) const WITH_REGIONS: Condition = when(&ROUND_TRIPS, AboveDefault);
pub(crate) const WITH_JITTER: Condition = when(&JITTER, AboveDefault).within(&WITH_MESSAGES);
pub(crate) const WITH_LOSS: Condition = when(&LOSS, AboveDefault).or(&CLIENT_LOSS, AboveZero);
pub(crate) const WITH_REORDER: Condition = when(&REORDER, AboveDefault).within(&WITH_MESSAGES);
