//! The released names of the conditions under which keys have an effect. The program itself uses `Condition`.

/// Name of a condition under which a key has an effect. Elsewhere its values make no points, and it keeps its default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applies {
    /// Wherever the section applies, or under a condition that has no name here.
    Always,
    /// With a protocol that orders commands.
    Ordered,
    /// With gossip.
    Gossip,
    /// With SWIM.
    Swim,
    /// With SWIM among nodes of which some are slow.
    SlowNodes,
    /// With gossip or SWIM.
    SharedHosts,
    /// With gossip among nodes of which some join late.
    Newcomers,
    /// With rumors that anti-entropy backs up.
    BackedUp,
    /// With anti-entropy, alone or beside rumors.
    Digests,
    /// With gossip or SWIM on a real transport.
    Hosts,
    /// With gossip whose nodes can crash: all of it.
    Lasting,
    /// With gossip whose nodes choose partners.
    Partners,
    /// With gossip whose contacts follow configurable rules.
    Epidemic,
    /// With such gossip in synchronous cycles.
    Cycles,
    /// With simulated gossip whose nodes have clocks of their own, so that messages can be delayed.
    Delayed,
    /// With simulated gossip.
    Imagined,
    /// With partners chosen by distance.
    Spatial,
    /// With gossip over an overlay of partial views.
    PartialView,
    /// With gossip over a tree.
    Tree,
    /// With a tree that grows over several broadcasts. On real transports, a trial has only the first.
    Grown,
    /// With nodes that crash.
    Crash,
    /// With rumor spreading.
    Rumor,
    /// With rumors that lose interest after contacts that already knew them.
    Feedback,
    /// With such rumors, where nodes pull.
    Pulled,
    /// With such rumors, where useless contacts are counted.
    Counted,
    /// With such counters, where both ends of a contact push and pull.
    Compared,
    /// With rumors that lose interest regardless of feedback.
    Blind,
    /// With such rumors, where a coin decides.
    Tossed,
    /// With gossip in cycles, where nodes limit their contacts.
    Refused,
    /// With gossip in cycles, unless rumors ignore feedback.
    Judged,
    /// With protocols that order nothing.
    Unordered,
    /// With replicas that reconcile: data types and databases.
    Replicated,
    /// With a replicated data type.
    Crdt,
    /// With a replicated database.
    Database,
    /// With a database, or a data type that has elements.
    Keyed,
    /// With a data type whose updates can remove or decrement.
    Removals,
    /// With synchronisation by deltas.
    Delta,
    /// With a topology whose number of neighbours can be chosen.
    Degree,
    /// With databases that exchange recent updates first.
    RecentList,
    /// With the peel-back method.
    PeelBack,
    /// With death certificates.
    Certificates,
    /// With dormant death certificates.
    DormantCertificates,
    /// With a temporary partition.
    Partition,
    /// With an open loop.
    OpenLoop,
    /// With a closed loop.
    ClosedLoop,
    /// With a protocol that decides slots without a leader.
    Leaderless,
    /// With a protocol that has one leader.
    Led,
    /// With a protocol that has observers.
    Observers,
    /// With the key-value machine.
    Kv,
    /// With a protocol whose quorums need not be majorities.
    Quorums,
    /// With a transport on sockets.
    Sockets,
    /// With a transport on TCP.
    Tcp,
    /// With the transport on QUIC.
    Quic,
    /// With the transport on QUIC, between nodes of several consensus groups.
    Streams,
    /// With several consensus groups.
    ManyGroups,
    /// With the transport on `io_uring`.
    Uring,
    /// With threads in real time.
    Threads,
    /// In virtual time.
    Sim,
    /// With nodes that communicate over links: ordered commands, gossip or SWIM.
    Talking,
    /// With such nodes on a real transport.
    Emulable,
    /// With emulated links.
    Emulated,
    /// With emulated links, or in virtual time.
    Links,
    /// With such links between nodes that order commands or gossip. Gossip in virtual time has no links.
    Ways,
    /// With ordered commands or SWIM, or with emulated links.
    Shaped,
    /// With links that are emulated packet by packet.
    Packets,
    /// With links that have jitter.
    Jitter,
    /// With links that lose packets.
    Loss,
    /// With links that reorder packets.
    Reorder,
    /// With a protocol that writes a log.
    Log,
    /// With a log on a disk.
    Disk,
    /// With a log on a disk that is synced.
    Synced,
    /// With a protocol that elects its leader.
    Elected,
    /// With a protocol whose followers answer no linearizable reads by default, and such reads beside the log.
    LeaderReads,
    /// With linearizable reads beside the log.
    ConfirmedReads,
    /// With transactions.
    Bank,
    /// With transactions that take locks.
    Locks,
    /// With transactions whose coordinator may stop waiting for votes.
    TimedVotes,
    /// With two-phase commit.
    TwoPhase,
    /// With two-phase commit after the application's work.
    Xa,
    /// With three-phase commit.
    ThreePhase,
    /// With transfers over several participants.
    Crossing,
}

impl Applies {
    /// Returns the name of a key's condition. A key that is not in the list has none.
    pub(crate) const fn of(section: &str, name: &str) -> Self {
        let mut rows = KEYS;
        while let [(own_section, applies, names), rest @ ..] = rows {
            if own_section.eq_ignore_ascii_case(section) && contains(names, name) {
                return *applies;
            }
            rows = rest;
        }
        Self::Always
    }

    /// Returns whether the condition depends on the protocol, directly or through other keys.
    pub fn asks_the_protocol(self) -> bool {
        !matches!(
            self,
            Self::Always
                | Self::Hosts
                | Self::Imagined
                | Self::Grown
                | Self::OpenLoop
                | Self::ClosedLoop
                | Self::Kv
                | Self::Sockets
                | Self::Tcp
                | Self::Quic
                | Self::Streams
                | Self::ManyGroups
                | Self::Uring
                | Self::Threads
                | Self::Sim
                | Self::Emulable
                | Self::Emulated
                | Self::Links
                | Self::Ways
                | Self::Packets
                | Self::Jitter
                | Self::Loss
                | Self::Reorder
                | Self::ConfirmedReads
                | Self::Bank
                | Self::Locks
                | Self::TimedVotes
                | Self::TwoPhase
                | Self::Xa
                | Self::ThreePhase
                | Self::Crossing
        )
    }
}

const fn contains(mut names: &[&str], name: &str) -> bool {
    while let [first, rest @ ..] = names {
        if first.eq_ignore_ascii_case(name) {
            return true;
        }
        names = rest;
    }
    false
}

/// The keys of each section, by the name of their condition.
#[rustfmt::skip]
const KEYS: &[(&str, Applies, &[&str])] = &[
    ("cluster", Applies::Unordered, &["nodes"]),
    ("cluster", Applies::Observers, &["observers"]),
    ("cluster", Applies::Led, &["leader"]),
    ("cluster", Applies::Elected, &["entry"]),
    ("cluster", Applies::ManyGroups, &["copies"]),
    ("cluster", Applies::Hosts, &["hosts"]),
    ("cluster", Applies::Threads, &["wait", "pin", "threads"]),
    ("cluster", Applies::Sockets, &["placement", "bind", "base_port"]),
    ("cluster", Applies::Leaderless, &["proposers", "backoff"]),
    ("load", Applies::OpenLoop, &["rate", "in_flight_limit"]),
    ("load", Applies::ClosedLoop, &["outstanding"]),
    ("load", Applies::Kv, &["ycsb", "reads", "inserts", "cas", "rmw", "on_conflict", "keys", "preload", "preload_limit"]),
    ("reads", Applies::Kv, &["mode"]),
    ("reads", Applies::LeaderReads, &["followers"]),
    ("quorum", Applies::Quorums, &["phase1", "phase2"]),
    ("storage", Applies::Log, &["durability"]),
    ("storage", Applies::Disk, &["path", "linger", "max_batch", "in_flight", "segment"]),
    ("storage", Applies::Synced, &["direct"]),
    ("transport", Applies::Tcp, &["congestion", "tls"]),
    ("transport", Applies::Uring, &["zero_copy_threshold"]),
    ("transport", Applies::Sockets, &["gather_threshold"]),
    ("transport", Applies::Quic, &["cipher", "mtu", "window", "quic_congestion", "packet_threshold", "ack_every",
        "idle_timeout"]),
    ("transport", Applies::Streams, &["streams"]),
    ("network", Applies::Emulable, &["emulation"]),
    ("network", Applies::Packets, &["mover", "mtu"]),
    ("network", Applies::Ways, &["delay", "jitter", "loss", "reorder", "bandwidth", "round_trips"]),
    ("network", Applies::Links, &["client_delay", "client_loss", "nearest"]),
    ("network", Applies::Jitter, &["jitter_distribution"]),
    ("network", Applies::Loss, &["loss_burst"]),
    ("network", Applies::Reorder, &["reorder_delay"]),
    ("network", Applies::Sim, &["send_buffer"]),
    ("cost", Applies::Sim, &["turn", "frame", "kib", "send", "slot", "command", "sync", "disk_bandwidth"]),
    ("transactions", Applies::Bank, &["scheme", "cross", "accounts", "audits"]),
    ("transactions", Applies::TwoPhase, &["decide", "work"]),
    ("transactions", Applies::ThreePhase, &["termination"]),
    ("transactions", Applies::Crossing, &["participants"]),
    ("transactions", Applies::Xa, &["rollback"]),
    ("transactions", Applies::TimedVotes, &["vote_timeout"]),
    ("transactions", Applies::Locks, &["recheck", "retry"]),
    ("gossip", Applies::Gossip, &["style", "interval", "trials", "payload", "loss"]),
    ("gossip", Applies::Epidemic, &["exchange", "rounds", "rumors", "newcomers"]),
    ("gossip", Applies::Rumor, &["interest", "stop", "k", "anti_entropy_every"]),
    ("gossip", Applies::Partners, &["fanout", "partners", "view"]),
    ("gossip", Applies::Spatial, &["exponent"]),
    ("gossip", Applies::PartialView, &["view_size", "passive_size"]),
    ("gossip", Applies::Grown, &["broadcasts"]),
    ("gossip", Applies::Tree, &["graft_timeout"]),
    ("gossip", Applies::Delayed, &["latency"]),
    ("gossip", Applies::Lasting, &["crash"]),
    ("gossip", Applies::Crash, &["join"]),
    ("gossip", Applies::Newcomers, &["newcomers_after"]),
    ("gossip", Applies::BackedUp, &["redistribute"]),
    ("gossip", Applies::Digests, &["count_digests"]),
    ("gossip", Applies::Cycles, &["connection_limit", "acts"]),
    ("gossip", Applies::Refused, &["hunt_limit"]),
    ("gossip", Applies::Compared, &["minimize"]),
    ("gossip", Applies::Judged, &["judging"]),
    ("gossip", Applies::Counted, &["reset"]),
    ("gossip", Applies::Pulled, &["pulls"]),
    ("gossip", Applies::Tossed, &["toss"]),
    ("crdt", Applies::Crdt, &["type", "sync", "topology"]),
    ("crdt", Applies::Delta, &["avoid_back_propagation", "remove_redundant", "buffer"]),
    ("crdt", Applies::Degree, &["degree"]),
    ("database", Applies::Database, &["digest", "deletion", "deletions"]),
    ("database", Applies::RecentList, &["window"]),
    ("database", Applies::PeelBack, &["peel"]),
    ("database", Applies::Certificates, &["retention"]),
    ("database", Applies::DormantCertificates, &["dormant", "sites"]),
    ("replication", Applies::Replicated, &["updates", "update_rate", "loss", "duplication", "reorder", "partition", "newcomer",
        "trials"]),
    ("replication", Applies::Keyed, &["elements", "payload"]),
    ("replication", Applies::Removals, &["removals"]),
    ("replication", Applies::Partition, &["cut_off"]),
    ("swim", Applies::Swim, &["period", "clocks", "targets", "indirect", "suspicion", "piggyback", "retransmit", "crashes",
        "slow_nodes", "periods_before", "periods_after", "probe_timeout", "scaling", "gossip_interval", "lifeguard", "rejoin",
        "sync_interval", "split_nodes", "newcomers", "trials"]),
    ("swim", Applies::SlowNodes, &["slow_by"]),
];
