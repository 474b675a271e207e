//! Messages between a run and its nodes' processes.

use std::borrow::Cow;
use std::io;
use std::net::SocketAddr;

use hdrhistogram::Histogram;
use quorumbench_transports::quic::Credentials;
use serde::{Deserialize, Serialize};

use crate::check::witness::{Applied, Asked, Served, Skipped, Stored};
use crate::cluster::control::{Begun, Conductor, Notice};
use crate::cluster::node_report::{NodeReport, Timings};
use crate::cluster::orders::{AppliedSlots, Order, PartialStats, ReplicaStatus};
use crate::cluster::setup::NodeSetup;
use crate::measure::live::Snapshot;
use crate::measure::{Past, Recording, Tally, TransactionRecording};
use crate::process::channel::Outlet;
use crate::process::error::DriveError;
use crate::spec::Point;

/// A message to a node, in this order.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ToNode<'a> {
    /// The node's role and settings. The first message.
    Assignment(Box<Assignment<'a>>),
    /// Addresses on which the replicas listen, with which the node joins them.
    Replicas(Vec<SocketAddr>),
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
    pub(super) run: u64,
    /// Number of the replica's earlier lives.
    pub(super) life: u64,
    /// Slots delivered in earlier lives; `None` if the replica never had a log.
    pub(super) reached: Option<AppliedSlots>,
    pub(super) epoch_ns: u64,
    /// Credentials for the other nodes; `None` if the transport needs none.
    pub(super) credentials: Option<Credentials>,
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
    Failed(Failure),
    /// A client's recording, without its finished intervals.
    Recorded(Box<Recorded>),
    /// A piece of the transcript of that recording's transactions.
    Transcript(Cow<'a, [u8]>),
    /// Finished intervals of a client, sent during the run.
    Past(Box<Past>),
    // Pieces of a trace, each with its consensus group.
    Applied(u16, Cow<'a, [Applied]>),
    Skipped(u16, Cow<'a, [Skipped]>),
    Stored(u16, Cow<'a, [Stored]>),
    Asked(u16, Cow<'a, [Asked]>),
    Served(u16, Cow<'a, [Served]>),
    /// Durations that the node measured, other than those of commands.
    Timings(Cow<'a, Timings>),
    /// The last message of a node that did not fail.
    NodeReport {
        report: Box<NodeReport>,
        peak_rss_bytes: u64,
    },
}

/// Reason why a node failed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Failure {
    Transport { text: String, os_error: Option<i32> },
    Panicked,
}

/// A [`Recording`] without its finished intervals.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Recorded {
    #[serde(with = "crate::measure::v2")]
    response: Histogram<u64>,
    #[serde(with = "crate::measure::v2")]
    service: Histogram<u64>,
    #[serde(with = "crate::measure::v2")]
    send_lag: Histogram<u64>,
    tally: Tally,
    pub(super) transactions: Option<Box<TransactionRecording>>,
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

pub(super) fn send_recording(outlet: &Outlet, recording: Recording) -> io::Result<()> {
    let Recording { response, service, send_lag, tally, mut transactions, .. } = recording;
    let transcript = transactions.as_mut().map(|recorded| recorded.transcript.split()).unwrap_or_default();
    outlet.send(&ToConductor::Recorded(Box::new(Recorded { response, service, send_lag, tally, transactions })))?;
    send_pieces(outlet, &transcript, ToConductor::Transcript)
}

impl From<Recorded> for Recording {
    fn from(Recorded { response, service, send_lag, tally, transactions }: Recorded) -> Self {
        Self { response, service, send_lag, intervals: Vec::new(), tally, timeline: None, transactions }
    }
}

impl From<DriveError> for Failure {
    fn from(error: DriveError) -> Self {
        match error {
            DriveError::Transport { source, .. } => source.into(),
            _ => Self::Panicked,
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Transport { text: error.to_string(), os_error: error.raw_os_error() }
    }
}

impl Failure {
    /// Returns the error that `node` would have caused as a thread.
    pub(super) fn of(self, node: String) -> DriveError {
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
}
