//! Frames that have reached a replica, and wait for a turn that has time for them.
//!
//! A real replica reads a limited amount from each socket in a turn, so a flood of requests does not hold up the frames of its
//! peers. Here clients and peers have a queue each, and a turn takes a limited CPU time from both. With several consensus groups,
//! batches come from several peers. Those then share their time equally, so that the burst of one does not silence another.
//!
//! A replica whose state machine falls behind takes requests only as fast as it completes them. Without that backpressure, an
//! overloaded leader would spend its CPU on commands that it never gets to apply.
//! The backpressure begins at a backlog of 50 ms, and is off if the leader sheds load. Clients pay no CPU time for a
//! command.

use std::collections::VecDeque;

use quorumbench_config::spec::Point;
use quorumbench_config::spec::keys::POLICY;
use quorumbench_config::spec::settings::shedding::Policy;
use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::load::request::Request;
use quorumbench_node::relays::{Report, is_of_relays};
use quorumbench_node::replica::node::is_heartbeat;
use quorumbench_protocols::{Frame, Head, NodeId};

use crate::cluster::nodes::groups::is_reachability;
use crate::cluster::reports::work::{Prices, Work};

/// The frames that do not fit into a replica's next turn.
#[derive(Debug)]
pub(super) struct Intake {
    prices: Prices,
    /// The number of times that a leader handles a request: once to receive it, and once for each follower.
    copies: u64,
    /// The mean bytes that a read returns.
    value_bytes: u64,
    has_several_groups: bool,
    peers: FrameQueue,
    clients: FrameQueue,
    /// The last turns that took no requests, because frames of peers were waiting.
    skipped_turns: u64,
}

#[derive(Debug)]
struct FrameQueue {
    /// The senders that have frames waiting.
    senders: Vec<Sender>,
    /// The cost of the frames in the next turn, and the state machine's work that was taken and is not done.
    taken: FrameCost,
    max: FrameCost,
}

#[derive(Debug)]
struct Sender {
    /// `None` for all senders whose frames are taken in the order of arrival.
    id: Option<NodeId>,
    frames: VecDeque<(FrameCost, Frame)>,
    /// The CPU time that its frames have had. The sender with the least is next, as in fair queueing.
    served_ns: u64,
}

/// The CPU time that frames cause.
#[derive(Clone, Copy, Debug, Default)]
struct FrameCost {
    /// Receiving them, and sending what follows from them.
    turn_ns: u64,
    /// Applying or reading their commands later.
    machine_ns: u64,
}

impl Intake {
    pub(super) fn of(point: &Point) -> Self {
        let prices = Prices::of(point);
        let max = FrameCost { turn_ns: prices.work_per_turn_ns(point), machine_ns: MAX_BACKLOG_NS };
        // A leader that sheds load must see all of it.
        let unlimited = FrameCost { turn_ns: u64::MAX, machine_ns: u64::MAX };
        Self {
            // Requests that share a slot also share its cost.
            prices: if point.batches_at_leader() { Prices { slot: 0, ..prices } } else { prices },
            copies: point.copies() as u64,
            value_bytes: point.payloads().mean() as u64,
            has_several_groups: point.cluster.groups > 1,
            skipped_turns: 0,
            peers: FrameQueue::new(max),
            clients: FrameQueue::new(if point.get::<Policy>(&POLICY) == Policy::None { max } else { unlimited }),
        }
    }

    /// Adds a frame to the inbox of the next turn, or lets it wait.
    pub(super) fn push(&mut self, frame: Frame, inbox: &mut Vec<Frame>) {
        // Each turn reads the control connections, whose signs of life cost next to nothing.
        if is_heartbeat(&frame.head) || is_reachability(&frame.head) || Report::read(&frame.head).is_some() {
            return inbox.push(frame);
        }
        let request = Request::read(&frame.head);
        let cost = self.cost(&frame, request);
        let is_response =
            matches!(request, Some(Request::Applied { .. } | Request::Redirect { .. } | Request::Busy { .. }));
        let is_of_peer = frame.head.kind < Head::FIRST_FOREIGN_KIND || is_response || is_of_relays(&frame.head);
        let queue = if is_of_peer { &mut self.peers } else { &mut self.clients };
        if queue.has_room() {
            queue.take(cost, frame, inbox);
        } else {
            queue.push((is_of_peer && self.has_several_groups).then_some(frame.head.from), cost, frame);
        }
    }

    /// Fills the inbox again after a turn that has `done` some work, and left more if the replica `is_behind`. Returns whether
    /// any frame has waited.
    pub(super) fn refill(&mut self, done: &Work, is_behind: bool, inbox: &mut Vec<Frame>) -> bool {
        let done_ns = self.prices.slot * done.slots + self.prices.command * done.commands;
        let machine_ns = if is_behind { self.clients.taken.machine_ns.saturating_sub(done_ns) } else { 0 };
        self.peers.refill(FrameCost::default(), inbox);
        // The leader of one group follows in others. Its own requests must not take the time that their slots need.
        let skips = !self.peers.senders.is_empty() && self.skipped_turns < 2 * self.copies;
        self.skipped_turns = if skips { self.skipped_turns + 1 } else { 0 };
        self.clients.refill(FrameCost { turn_ns: if skips { self.clients.max.turn_ns } else { 0 }, machine_ns }, inbox);
        !inbox.is_empty()
    }

    /// Adds all frames of peers to the inbox. They must come before the news that a connection has closed.
    pub(super) fn flush_peers(&mut self, inbox: &mut Vec<Frame>) {
        inbox.extend(self.peers.senders.drain(..).flat_map(|sender| sender.frames).map(|(_, frame)| frame));
    }

    pub(super) fn clear(&mut self) {
        for queue in [&mut self.peers, &mut self.clients] {
            *queue = FrameQueue::new(queue.max);
        }
    }

    fn cost(&self, frame: &Frame, request: Option<Request>) -> FrameCost {
        let Prices { slot, command, .. } = self.prices;
        let bytes = (Head::BYTES + frame.body.len()) as u64;
        let (frames, bytes, machine_ns) = match request {
            Some(Request::Submit) => (self.copies, self.copies * bytes, slot + command * commands(frame)),
            Some(Request::Read { .. }) => (2, bytes + commands(frame) * self.value_bytes, command * commands(frame)),
            _ => (1, bytes, 0),
        };
        FrameCost { turn_ns: self.prices.frames_ns(frames, bytes), machine_ns }
    }
}

impl FrameQueue {
    fn new(max: FrameCost) -> Self {
        Self { senders: Vec::new(), taken: FrameCost::default(), max }
    }

    fn push(&mut self, id: Option<NodeId>, cost: FrameCost, frame: Frame) {
        if let Some(sender) = self.senders.iter_mut().find(|sender| sender.id == id) {
            sender.frames.push_back((cost, frame));
        } else {
            let served_ns = self.senders.iter().map(|sender| sender.served_ns).min().unwrap_or(0);
            self.senders.push(Sender { id, frames: VecDeque::from([(cost, frame)]), served_ns });
        }
    }

    fn pop(&mut self) -> Option<(FrameCost, Frame)> {
        let (index, sender) = self.senders.iter_mut().enumerate().min_by_key(|(_, sender)| sender.served_ns)?;
        let (cost, frame) = sender.frames.pop_front()?;
        sender.served_ns += cost.turn_ns;
        if sender.frames.is_empty() {
            self.senders.remove(index);
        }
        Some((cost, frame))
    }

    /// Begins a turn that has `taken` so much already.
    fn refill(&mut self, taken: FrameCost, inbox: &mut Vec<Frame>) {
        self.taken = taken;
        while self.has_room()
            && let Some((cost, frame)) = self.pop()
        {
            self.take(cost, frame, inbox);
        }
    }

    fn take(&mut self, cost: FrameCost, frame: Frame, inbox: &mut Vec<Frame>) {
        self.taken.turn_ns += cost.turn_ns;
        self.taken.machine_ns += cost.machine_ns;
        inbox.push(frame);
    }

    fn has_room(&self) -> bool {
        self.taken.turn_ns < self.max.turn_ns && self.taken.machine_ns < self.max.machine_ns
    }
}

fn commands(request: &Frame) -> u64 {
    BatchHead::read(&request.body).map_or(0, |head| head.commands.into())
}

/// The work by which requests may get ahead of a busy state machine. Bursts of a load that it sustains stay below it.
const MAX_BACKLOG_NS: u64 = 50_000_000;
