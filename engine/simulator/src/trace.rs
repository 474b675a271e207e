//! Ring of the last events, which are formatted only when somebody reads them.

use std::fmt::Write as _;

use quorumbench_harness::cluster::is_reachability;
use quorumbench_node::load::request::Request;
use quorumbench_node::relays::Report;
use quorumbench_node::replica::node::is_heartbeat;
use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::{Head, Lsn, Nanos, NodeId};

use super::checked_protocol::{CheckedProtocol, NodeView, Paper};

/// Callback that receives every event, as a line.
pub type Print = Box<dyn FnMut(&str) + Send>;

/// An event in the trace.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    pub(super) at: Nanos,
    /// Node at which it happened.
    pub(super) node: NodeId,
    pub(super) what: What,
    /// State of the node after the event, if it is up and took a turn: in the group of the frame, or else in the first.
    pub(super) view: Option<NodeView>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum What {
    /// A frame arrived. If it had an envelope, `reserved` is the id of that one's sender plus one.
    Frame(Head),
    /// A frame arrived at a node that takes no turns now.
    Waits(Head),
    /// A frame arrived at a node that is down.
    Gone(Head),
    /// A deadline passed.
    Wake,
    /// The node takes turns again.
    Ready,
    /// The node's journal is durable up to this record.
    Durable(Lsn),
    /// A client took its turn.
    Looks,
    /// A fault was injected. The node is the other one concerned, if any.
    Fault(SimFault, NodeId),
    /// A fault was lifted.
    Healed(SimFault, NodeId),
    /// The node restarted.
    Restart,
    /// The node cannot restart.
    Lost,
    /// The first phase ended: no more faults occur.
    Calm,
}

/// Explanation of the lines, for reports.
pub(super) const LEGEND: &str = "\
legend: time in ms, node, what happened to it | role (F follower, P pre-candidate or prospective leader, C candidate, L leader,
        O observer, ? looking for a leader), t term, v vote, c committed, l last slot, - trimmed up to; clients have the ids after the replicas';
        g is the group of a frame and of the state after it, unless that is group 0";

/// Ring of the last events. A live trace also prints each event as it happens.
pub(super) struct Trace {
    ring: Vec<Line>,
    next: usize,
    live: Option<Print>,
}

/// Number of events kept for the report of a failure.
const KEPT: usize = 64;

impl std::fmt::Debug for Trace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Trace").field("ring", &self.ring).finish_non_exhaustive()
    }
}

impl Trace {
    pub(super) fn new(live: Option<Print>) -> Self {
        Self { ring: Vec::with_capacity(KEPT), next: 0, live }
    }

    pub(super) fn note<P: CheckedProtocol>(&mut self, line: Line) {
        if let Some(print) = &mut self.live {
            print(&text::<P>(&line));
        }
        if self.ring.len() < KEPT {
            self.ring.push(line);
        } else {
            self.ring[self.next] = line;
            self.next = (self.next + 1) % KEPT;
        }
    }

    /// Ends the trace, and returns its receiver for the next world.
    pub(super) fn into_print(self) -> Option<Print> {
        self.live
    }

    /// Returns the last events, oldest first.
    pub(super) fn last<P: CheckedProtocol>(&self) -> Vec<String> {
        self.ring[self.next..].iter().chain(&self.ring[..self.next]).map(text::<P>).collect()
    }
}

fn text<P: CheckedProtocol>(line: &Line) -> String {
    let node = line.node;
    let at = line.at.0;
    let mut text = format!("{:>7}.{:06} {node} ", at / 1_000_000, at % 1_000_000);
    let frame = |head: &Head| {
        let group = if head.group > 0 { format!("g{} ", head.group) } else { String::new() };
        match head.reserved.checked_sub(1).map(NodeId) {
            Some(relay) if relay != head.from => format!("< {} via {relay} {group}{}", head.from, describe::<P>(head)),
            _ => format!("< {} {group}{}", head.from, describe::<P>(head)),
        }
    };
    let what = match &line.what {
        What::Frame(head) => frame(head),
        What::Waits(head) => format!("{} (waits)", frame(head)),
        What::Gone(head) => format!("{} (down)", frame(head)),
        What::Wake => "wakes".into(),
        What::Ready => "resumes".into(),
        What::Durable(lsn) => format!("durable lsn={lsn}"),
        What::Looks => "looks".into(),
        What::Fault(fault, other) if *other == node => format!("! {fault}"),
        What::Fault(fault, other) => format!("! {fault} {other}"),
        What::Healed(fault, other) => format!("healed: {fault} {other}"),
        What::Restart => "restarts".into(),
        What::Lost => "cannot restart".into(),
        What::Calm => "no more faults".into(),
    };
    text.push_str(&what);
    if let Some(view) = &line.view {
        let _ = write!(text, " | {}", state::<P>(view));
    }
    text
}

/// Formats the state of a node in a few letters.
pub(super) fn state<P: CheckedProtocol>(view: &NodeView) -> String {
    let NodeView { role, term, committed, last, trimmed, .. } = view;
    if P::PAPER == Paper::Unknown {
        return format!("{role} c{committed}");
    }
    let vote = view.voted_for.map_or_else(|| "-".into(), |id| id.0.to_string());
    format!("{role} t{term} v{vote} c{committed} l{last} -{trimmed}")
}

fn describe<P: CheckedProtocol>(head: &Head) -> String {
    match Request::read(head) {
        Some(Request::Submit) => format!("Submit {}", head.words[0]),
        Some(Request::Read { mode, .. }) => format!("Read {mode:?} {}", head.words[1]),
        Some(request) => format!("{request:?}"),
        None if is_heartbeat(head) => "Heartbeat".into(),
        None if is_reachability(head) => "Reachability".into(),
        None => Report::read(head).map_or_else(|| P::describe(head), |report| format!("RelayReport {}", report.number)),
    }
}
