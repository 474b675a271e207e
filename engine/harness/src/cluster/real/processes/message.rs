//! Messages between a run and its nodes' processes.

use std::borrow::Cow;
use std::io;
use std::net::SocketAddr;

use quorumbench_config::spec::Point;
use quorumbench_machines::process::channel::Outlet;
use quorumbench_machines::process::error::DriveError;
use quorumbench_node::load::command::DrawnCommand;
use quorumbench_node::measure::Past;
use quorumbench_node::measure::live::Snapshot;
use serde::{Deserialize, Serialize};

use crate::check::witness::{Applied, Asked, ReplicaTrace, Served, Skipped, Stored};
use crate::cluster::nodes::build::Incarnations;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::real::endpoint::EndpointConfig;
use crate::cluster::reports::control::{Begun, Conductor, Notice};
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{Order, PartialStats, ReplicaStatus};

/// A message to a node, in this order.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToNode<'a> {
    /// The node's role and settings. The first message.
    Assignment(Box<Assignment<'a>>),
    /// All replicas listen: the node may join them.
    Join,
    /// The times of load and window.
    Begin(Begun),
    /// An order to a replica.
    Order(Order),
    /// The end of the run.
    Stop,
}

/// Role and settings of a node.
///
/// The point is sent parsed and validated. The configuration's text would need its overrides and the point's number too, and
/// every process would parse and validate it again.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Assignment<'a> {
    pub(super) point: Cow<'a, Point>,
    pub(super) setup: NodeSetup,
    pub(super) endpoint: EndpointConfig,
    pub(super) incarnations: Incarnations,
    pub(super) epoch_ns: u64,
    /// Address on which a replica listens; `None` for a client.
    pub(super) address: Option<SocketAddr>,
}

/// A message to the conductor.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToConductor<'a> {
    /// The child is set up to end with the run, even if it is stopped. The first message.
    Attached,
    /// The replica listens at its address.
    Listening,
    /// The replica has its log, if it needs one, and begins.
    Begins,
    Notice(Notice),
    /// Latest status of a replica, in runs with faults.
    ReplicaStatus(ReplicaStatus),
    /// Statistics of a replica so far, in runs with faults.
    PartialStats(Box<PartialStats>),
    /// Live counters of a client, if they are displayed.
    Seen(Snapshot),
    /// The node failed.
    Failed(NodeFailure),
    /// A piece of the transcript of a client's transactions.
    Transcript(Cow<'a, [u8]>),
    /// Finished intervals of a client, sent during the run.
    Past(Box<Past>),
    // Pieces of a trace, each with its consensus group.
    Applied(u16, Cow<'a, [Applied]>),
    Skipped(u16, Cow<'a, [Skipped]>),
    Stored(u16, Cow<'a, [Stored]>),
    Asked(u16, Cow<'a, [Asked]>),
    Served(u16, Cow<'a, [Served]>),
    Script(u16, Cow<'a, [DrawnCommand]>),
    /// A piece of a replica's notes for its family.
    Notes(Cow<'a, [u8]>),
    /// The last message of a node that did not fail.
    NodeReport(Box<NodeReport>),
}

/// Reason why a node failed.
#[derive(Debug, Serialize, Deserialize)]
pub enum NodeFailure {
    Transport { text: String, os_error: Option<i32> },
    Panicked,
}

/// Entries of a trace in one message: about a megabyte.
const PIECE: usize = 1 << 15;

/// Sends `entries` in as many messages as needed.
pub(super) fn send_pieces<'a, T: Clone>(
    outlet: &Outlet,
    entries: &'a [T],
    message: impl Fn(Cow<'a, [T]>) -> ToConductor<'a>,
) -> io::Result<()> {
    entries.chunks(PIECE).try_for_each(|piece| outlet.send(&message(Cow::Borrowed(piece))))
}

impl From<DriveError> for NodeFailure {
    fn from(error: DriveError) -> Self {
        match error {
            DriveError::Transport { source, .. } => source.into(),
            _ => Self::Panicked,
        }
    }
}

impl From<io::Error> for NodeFailure {
    fn from(error: io::Error) -> Self {
        Self::Transport { text: error.to_string(), os_error: error.raw_os_error() }
    }
}

impl NodeFailure {
    /// Returns the error that `node` would have caused as a thread.
    pub fn of(self, node: String) -> DriveError {
        match self {
            Self::Panicked => DriveError::Panicked { node },
            Self::Transport { os_error: Some(code), .. } => {
                DriveError::Transport { node, source: io::Error::from_raw_os_error(code) }
            }
            Self::Transport { text, .. } => DriveError::Transport { node, source: io::Error::other(text) },
        }
    }
}

impl Conductor for Outlet {
    fn notice(&self, notice: Notice) {
        let _ = self.send(&ToConductor::Notice(notice));
    }

    fn past(&self, past: Past) {
        let _ = self.send(&ToConductor::Past(Box::new(past)));
    }

    fn traces(&self, traces: &[ReplicaTrace]) {
        let _ = send_applied(self, traces);
    }
}

/// Sends a replica's traces, which an agent holds until the point is over.
pub(super) fn send_applied(outlet: &Outlet, traces: &[ReplicaTrace]) -> io::Result<()> {
    traces.iter().flat_map(trace_messages).try_for_each(|message| outlet.send_for_later(&message))
}

/// Returns the messages of a trace. A kill may cut them off anywhere, so snapshots come first: without its snapshot, a batch that was
/// applied after it would seem to have skipped slots.
fn trace_messages(trace: &ReplicaTrace) -> impl Iterator<Item = ToConductor<'_>> {
    let group = trace.group;
    let skipped = trace.skipped.chunks(PIECE).map(move |piece| ToConductor::Skipped(group, piece.into()));
    let applied = trace.applied.chunks(PIECE).map(move |piece| ToConductor::Applied(group, piece.into()));
    let stored = trace.stored.chunks(PIECE).map(move |piece| ToConductor::Stored(group, piece.into()));
    skipped.chain(applied).chain(stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_that_a_kill_cuts_off_has_the_snapshot_before_each_applied_batch() {
        let trace = ReplicaTrace {
            skipped: vec![Skipped { after: 0, upto: 40 }],
            applied: vec![Applied { slot: 41, sequence: 40, client: 3, commands: 1, content: 0 }],
            ..ReplicaTrace::default()
        };
        let messages: Vec<_> = trace_messages(&trace).collect();
        assert!(matches!(messages[..], [ToConductor::Skipped(..), ToConductor::Applied(..)]), "{messages:?}");
    }
}
