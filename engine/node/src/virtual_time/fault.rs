//! Kinds of faults. A seed draws a strength for each; `--without` switches one off.

use quorumbench_protocols::names;

/// Strength of a fault in a scenario. Zero is off; each fault defines what the other values mean.
pub type Strength = u32;

names! {
    /// A kind of fault. `--without` takes its name.
    SimFault {
        Loss = "loss": "a frame is lost",
        Duplication = "duplication": "a frame is delivered twice",
        Reordering = "reordering": "a frame is overtaken by later ones",
        Delay = "delay": "a frame takes far longer than usual",
        Bandwidth = "bandwidth": "frames queue for a slow link, and are dropped when its queue is full",
        Clog = "clog": "one link holds its frames until it is unclogged, and its connection may close; clogs are lifted in another order",
        Partition = "partition": "a network partition: two groups of nodes cannot reach each other",
        OneWay = "one-way": "a node receives frames, but its own do not reach one other node, or any",
        Bridge = "bridge": "two groups of nodes are connected only through one node",
        Pause = "pause": "a node pauses; its incoming frames wait",
        SlowNode = "slow-node": "each turn of a node takes time",
        Crash = "crash": "a node stops, with or without closing its connections, and restarts with its durable state",
        Blackout = "blackout": "all nodes crash at once",
        TornTail = "torn-tail": "a crash keeps a part of the unsynced journal, cut at some byte",
        SlowDisk = "slow-disk": "a sync takes long",
        DiskOrder = "disk-order": "syncs complete out of order",
        DiskFailure = "disk-failure": "a sync fails, and the node stops",
        Rot = "rot": "a durable record is damaged, so the node can never restart",
        Drift = "drift": "nodes' clocks run at different rates",
        EarlyTimeout = "early-timeout": "a node's clock jumps ahead, so its timeouts expire early",
        Transfer = "transfer": "the leader is asked to transfer leadership",
        TinyWindow = "tiny-window": "few slots may be in flight",
        Snapshots = "snapshots": "the state machine is snapshot every few slots, and sent in small chunks",
        SingleCommand = "single-command": "every batch has one command",
        ClientAway = "client-away": "a client is cut off for a while, and comes back",
        ClientDuplicate = "client-duplicate": "a client sends a batch twice, to any replica",
        ShortReign = "short-reign": "a new leader is cut off, or crashes, before all nodes know of it",
        Overwrite = "overwrite": "a disk stalls as a node overwrites entries that are still being synced; once the node is counted, it crashes",
        AddLearner = "add-learner": "a node that is not a member is added as a learner",
        Promote = "promote": "a learner is promoted to a voter",
        Remove = "remove": "a member is removed; half of the time it is the leader",
        Replace = "replace": "the voters are replaced, through a joint configuration",
        Deposed = "deposed": "a leader transfers leadership or is paused, and then reaches clients but no other node; \
                              not if reads go through the log",
        ClientGivesUp = "client-gives-up": "a client gives up on a command, which may be applied later, or never",
    }
}

impl SimFault {
    /// Number of faults.
    pub const COUNT: usize = Self::ALL.len();
    /// Faults that change the membership.
    pub const MEMBERSHIP: [Self; 4] = [Self::AddLearner, Self::Promote, Self::Remove, Self::Replace];
}

/// A number for each fault, such as its strength in a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PerFault<T>([T; SimFault::COUNT]);

impl<T: Copy + Default> Default for PerFault<T> {
    fn default() -> Self {
        Self([T::default(); SimFault::COUNT])
    }
}

impl<T> std::ops::Index<SimFault> for PerFault<T> {
    type Output = T;
    fn index(&self, fault: SimFault) -> &T {
        &self.0[fault as usize]
    }
}

impl<T> std::ops::IndexMut<SimFault> for PerFault<T> {
    fn index_mut(&mut self, fault: SimFault) -> &mut T {
        &mut self.0[fault as usize]
    }
}

/// Number of times that each fault was injected.
pub type Injected = PerFault<u64>;

impl std::ops::AddAssign for Injected {
    fn add_assign(&mut self, other: Self) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, count)| *sum += count);
    }
}
