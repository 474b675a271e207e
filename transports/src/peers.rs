//! Identities on connections, and the connection over which each node is reached. Knows no socket.

use quorumbench_protocols::{Frame, Head, Nanos, NodeId};

use crate::framing::TooLong;
use crate::hello::{self, Hello};
use crate::{ConnectionChange, Counters, Mesh, control};

/// The nodes that have said hello, and the number that the transport gave the connection of each.
#[derive(Debug)]
pub struct Peers {
    run: u64,
    /// The first head that this node sends on each connection.
    hello: Head,
    dialled: Vec<NodeId>,
    /// By [`control::index`].
    reached: Vec<Option<u32>>,
    /// Changes that the transport's caller has not taken.
    pub(crate) changes: Vec<ConnectionChange>,
    /// Set if a new connection ends a wait, because the caller has a handshake to begin.
    pub(crate) wakes_on_connect: bool,
}

/// The origin of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// This node dialled that one.
    Dialled(NodeId),
    /// The other end dialled this node.
    Accepted,
}

/// The reason why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The other end closed it, or the network broke it, or a newer one is there.
    Lost,
    /// The other end sent something other than a valid frame.
    Malformed,
}

/// The limit on node ids, which index the table of peers although a frame can carry any `u32`.
pub const MAX_NODES: u32 = 1 << 20;

/// Time until the hello of a new connection must be there. Then the connection is closed, and dialled again if this
/// node had dialled it. A stall of this node uses up at most a twentieth of it.
pub const HELLO_PATIENCE_NS: u64 = 2_000_000_000;

/// Most accepted connections without a hello. One more closes the oldest, which is unlikely to be a peer: peers say
/// hello as soon as they connect.
pub const MAX_SILENT: usize = 256;

/// Pause after a failed accept, for example with too many open files.
pub const ACCEPT_PAUSE_NS: u64 = 10_000_000;

impl Peers {
    /// Starts with no connections.
    pub fn new(mesh: &Mesh) -> Self {
        let dialled = mesh.dial.iter().map(|(peer, _)| *peer).collect();
        let hello = Hello::head(mesh);
        Self { run: mesh.run, hello, dialled, reached: Vec::new(), changes: Vec::new(), wakes_on_connect: false }
    }

    /// Returns this node's hello. It is sent at once on dialled connections, and on others when the other end has
    /// proven to be a peer: a stranger that connects learns nothing.
    pub fn hello(&self) -> &Head {
        &self.hello
    }

    /// Returns the hello for a connection. The end that dials a control connection says so in its id.
    pub(crate) fn hello_on(&self, origin: Origin) -> Head {
        match origin {
            Origin::Dialled(peer) if control::is_control(peer) => {
                Head { from: control::of(self.hello.from), ..self.hello }
            }
            _ => self.hello,
        }
    }

    /// Identifies a peer by `first`, the first head on a connection. Returns `None` for a stranger: no hello, one of
    /// another run, or one in a name that this connection's end cannot have.
    pub fn identify(&self, first: &Head, origin: Origin) -> Option<Hello> {
        let hello = Hello::read(first, self.run)?;
        let node = control::node(hello.id);
        let (id, plausible) = match origin {
            Origin::Dialled(peer) => (peer, hello.id == control::node(peer)),
            // Two nodes share one connection, so a peer that this node dials does not dial it.
            Origin::Accepted => (hello.id, node != self.hello.from && !self.dialled.contains(&node)),
        };
        (plausible && node.0 < MAX_NODES).then_some(Hello { id, ..hello })
    }

    /// `peer` is reached over `connection` from now on. Returns which older connection that replaces: the peer knows
    /// better than this node that the older one is dead.
    pub fn connect(&mut self, peer: NodeId, connection: usize) -> Option<usize> {
        let index = control::index(peer);
        if self.reached.len() <= index {
            self.reached.resize(index + 1, None);
        }
        let older = self.reached[index].replace(connection as u32);
        if older.is_some() {
            self.note(peer, false);
        }
        self.note(peer, true);
        older.map(|older| older as usize)
    }

    /// `connection` is gone; if it was replaced before, that changes nothing.
    pub fn disconnect(&mut self, peer: NodeId, connection: usize) {
        if self.reach(peer) == Some(connection) {
            self.reached[control::index(peer)] = None;
            self.note(peer, false);
        }
    }

    /// Notes a change for the caller. Only TLS, which has a session for each, hears of control connections.
    fn note(&mut self, peer: NodeId, up: bool) {
        if self.wakes_on_connect || !control::is_control(peer) {
            ConnectionChange::new(peer, up).add_to(&mut self.changes);
        }
    }

    /// Returns whether a change of the connections ends a wait.
    pub(crate) fn ends_wait(&self) -> bool {
        self.wakes_on_connect && !self.changes.is_empty()
    }

    /// The connection that `peer` is reached over.
    #[inline]
    pub fn reach(&self, peer: NodeId) -> Option<usize> {
        self.reached.get(control::index(peer)).copied().flatten().map(|connection| connection as usize)
    }
}

/// Counts the frames that `peer` sent, `inbox[first..]`. A frame with another sender's id, or a second hello, is
/// dropped with all that follow it.
///
/// # Errors
/// [`End::Malformed`] if there was such a frame.
pub fn admit(peer: NodeId, inbox: &mut Vec<Frame>, first: usize, counters: &mut Counters) -> Result<(), End> {
    let peer = control::node(peer);
    let good = |frame: &Frame| frame.head.from == peer && frame.head.kind != hello::KIND;
    let bad = inbox[first..].iter().position(|frame| !good(frame));
    inbox.truncate(bad.map_or(usize::MAX, |at| first + at));
    counters.received_frames += (inbox.len() - first) as u64;
    bad.map_or(Ok(()), |_| Err(End::Malformed))
}

/// Returns the longest silent connection, to be closed, once there are [`MAX_SILENT`]. `silent` has each connection
/// with a time that orders it by age.
pub fn makes_room<T>(silent: impl Iterator<Item = (Nanos, T)>) -> Option<T> {
    let mut count = 0;
    let oldest = silent.inspect(|_| count += 1).min_by_key(|(until, _)| *until);
    oldest.filter(|_| count >= MAX_SILENT).map(|(_, oldest)| oldest)
}

impl From<TooLong> for End {
    fn from(_: TooLong) -> Self {
        Self::Malformed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Clock, Options, Role};
    use quorumbench_protocols::Payload;

    fn mesh(id: u32, run: u64) -> Mesh {
        let dial = (0..id.min(8)).map(|lower| (NodeId(lower), ([127, 0, 0, 1], 1).into())).collect();
        let (clock, options) = (Clock::start(), Options::default());
        Mesh { run, id: NodeId(id), role: Role::Replica, listener: None, dial, credentials: None, clock, options }
    }

    #[test]
    fn a_hello_counts_from_whom_it_can_come_from() {
        let peers = Peers::new(&mesh(2, 5));
        let knows = |head: &Head, origin| peers.identify(head, origin).is_some();
        let hello = |id| Hello::head(&mesh(id, 5));
        assert!(knows(&hello(0), Origin::Dialled(NodeId(0))));
        assert!(!knows(&hello(1), Origin::Dialled(NodeId(0))), "another answers");
        assert!(knows(&hello(3), Origin::Accepted));
        assert!(!knows(&hello(2), Origin::Accepted), "this node's own id");
        assert!(!knows(&hello(1), Origin::Accepted), "dialled by this node, not the other way");
        assert!(!knows(&Hello::head(&mesh(3, 6)), Origin::Accepted), "another run");
        let mut old = hello(3);
        old.words[1] += 1;
        assert!(!knows(&old, Origin::Accepted), "another version");
        assert!(!knows(&Head { from: NodeId(3), ..Head::default() }, Origin::Accepted), "no hello");
        assert!(knows(&hello(MAX_NODES - 1), Origin::Accepted));
        assert!(!knows(&hello(MAX_NODES), Origin::Accepted), "beyond any table");
    }

    #[test]
    fn the_newer_connection_replaces_the_older() {
        let mut peers = Peers::new(&mesh(0, 5));
        assert_eq!((peers.connect(NodeId(9), 0), peers.connect(NodeId(4), 1)), (None, None));
        assert_eq!(peers.connect(NodeId(9), 2), Some(0));
        peers.disconnect(NodeId(9), 0);
        assert_eq!(peers.reach(NodeId(9)), Some(2), "the end of the older one changes nothing");
        peers.disconnect(NodeId(9), 2);
        assert_eq!((peers.reach(NodeId(9)), peers.reach(NodeId(4))), (None, Some(1)));
        assert_eq!((peers.reach(NodeId(3)), peers.reach(NodeId(u32::MAX))), (None, None), "never there");
        let changes: Vec<_> = peers.changes.iter().map(|change| (change.peer.0, change.up)).collect();
        assert_eq!(changes, [(4, true), (9, true), (9, false)], "the last two of each peer");
    }

    #[test]
    fn frames_in_another_s_name_are_dropped_with_what_follows() {
        let frame =
            |from, kind| Frame { head: Head { from: NodeId(from), kind, ..Head::default() }, body: Payload::EMPTY };
        for bad in [frame(2, 0), frame(1, hello::KIND)] {
            let mut counters = Counters::default();
            let mut inbox = vec![frame(7, 0), frame(1, 0), bad, frame(1, 0)];
            assert_eq!(admit(NodeId(1), &mut inbox, 1, &mut counters), Err(End::Malformed));
            assert_eq!((inbox.len(), counters.received_frames), (2, 1));
        }
    }

    #[test]
    fn the_longest_silent_makes_room() {
        let silent = |count: u64| (0..count).map(|at| (Nanos(1000 - at), at));
        assert_eq!(makes_room(silent(MAX_SILENT as u64 - 1)), None);
        assert_eq!(makes_room(silent(MAX_SILENT as u64)), Some(MAX_SILENT as u64 - 1));
    }
}
