//! Kinds of faults. A seed draws a strength for each; `--without` switches one off.

use quorumbench_protocols::names;

/// Strength of a fault in a scenario. Zero is off; each fault defines what the other values mean.
pub type Strength = u32;

names! {
    /// A kind of fault. `--without` takes its name.
    Fault {
        Loss = "loss": "a frame is lost",
        Duplication = "duplication": "a frame comes twice",
        Reordering = "reordering": "a frame is overtaken by later ones",
        Delay = "delay": "a frame takes far longer than usual",
        Bandwidth = "bandwidth": "frames queue for a slow link, and what its queue cannot hold is dropped",
        Clog = "clog": "one link holds its frames until it is unclogged, and its connection may close; clogs are lifted in another order",
        Partition = "partition": "two groups of nodes do not hear each other",
        OneWay = "one-way": "a node is not heard by another, or by anyone, but hears",
        Bridge = "bridge": "two groups share one node and nothing else",
        Pause = "pause": "a node stops for a while; what arrives waits for it",
        SlowNode = "slow-node": "a node needs time for each turn",
        Crash = "crash": "a node stops, with or without closing its connections, and comes back with what was durable",
        Blackout = "blackout": "all nodes crash at once",
        TornTail = "torn-tail": "after a crash a part of the unsynced journal is there, cut at some byte",
        SlowDisk = "slow-disk": "a sync takes long",
        DiskOrder = "disk-order": "syncs complete out of order",
        DiskFailure = "disk-failure": "a sync fails, and the node stops",
        Rot = "rot": "a durable record is damaged, so the node can never come back",
        Drift = "drift": "nodes' clocks run at different rates",
        EarlyTimeout = "early-timeout": "a node's clock leaps, so its timeouts come early",
        Transfer = "transfer": "leadership is to be handed over",
        TinyWindow = "tiny-window": "few slots may be in flight",
        Snapshots = "snapshots": "the state machine is snapshot every few slots, and sent in small chunks",
        SingleCommand = "single-command": "every batch has one command",
        ClientAway = "client-away": "a client hears and says nothing for a while, and comes back",
        ClientDuplicate = "client-duplicate": "a client sends a batch twice, to whomever",
        ShortReign = "short-reign": "a new leader is silenced, or crashes, before it has told everyone",
        Overwrite = "overwrite": "a disk stalls as a node overwrites what is still being synced; once it is counted, the node crashes",
        AddLearner = "add-learner": "a node that is no member learns from now on",
        Promote = "promote": "a learner votes from now on",
        Remove = "remove": "a member leaves, as often as not the leader",
        Replace = "replace": "others vote, by way of a joint configuration",
        Deposed = "deposed": "a leader hands over or is paused, and then hears clients but no other node; not if reads go through the log",
        ClientGivesUp = "client-gives-up": "a client waits no longer for what it has asked: that may be applied later, or never",
    }
}

impl Fault {
    /// Number of faults.
    pub const COUNT: usize = Self::ALL.len();
    /// Faults that change the membership.
    pub(crate) const MEMBERSHIP: [Self; 4] = [Self::AddLearner, Self::Promote, Self::Remove, Self::Replace];
}

/// A number for each fault, such as its strength in a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PerFault<T>([T; Fault::COUNT]);

impl<T: Copy + Default> Default for PerFault<T> {
    fn default() -> Self {
        Self([T::default(); Fault::COUNT])
    }
}

impl<T> std::ops::Index<Fault> for PerFault<T> {
    type Output = T;
    fn index(&self, fault: Fault) -> &T {
        &self.0[fault as usize]
    }
}

impl<T> std::ops::IndexMut<Fault> for PerFault<T> {
    fn index_mut(&mut self, fault: Fault) -> &mut T {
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
