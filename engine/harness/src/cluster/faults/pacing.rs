//! Pacing of a point by its answers: `run.until_answered`.
//!
//! A *step* is the start or the end of a fault, or the end of the window. Each step waits until the one before has taken
//! effect, and the cluster has answered enough commands that were sent after that. So a stall of the machine delays a point,
//! and does not change what happens in it.
//!
//! Starts and ends at the same time are one step, and steps keep their order. If no answers can be awaited after the
//! last step, the window stays open for twice `load.resend` and at least 2 s, and clients then wait as long again.
//! Otherwise clients wait for their last answers as long as they would after the whole `run.duration`, unless
//! `load.timeout` is set.
//!
//! After a fault, a step also waits until the replicas that it left behind have caught up. A fault that lets no command
//! complete, such as a link that is slower than `load.timeout`, lasts until `run.duration` is over. No responses are
//! awaited during a fault that leaves no quorum or hits a client, nor during any fault of a protocol without
//! votes. With `cluster.copies`, none are awaited while any group lacks its quorum.
//!
//! In real time, the window ends up to 45 ms after the last awaited response. A result's `window_ns` has the window's
//! actual length.

use quorumbench_config::spec::{Fault, FaultKind, Nodes, Point, Target};
use quorumbench_node::measure::Window;
use quorumbench_protocols::quorum::majority;
use quorumbench_protocols::{Nanos, NodeId};

use super::done::Done;
use super::plan::FaultPlan;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::event::{Event, EventKind, voters_up};

/// Decides when a point may take its next step.
pub(crate) struct Pacer<'a> {
    point: &'a Point,
    /// Answers to wait for after each step.
    commands: u64,
    window: Window,
    /// Time of the step whose answers are being counted; `None` before the first.
    counted_step: Option<Nanos>,
}

/// State of a point since its last step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The step has not taken effect, or answers are missing.
    Waiting,
    /// Enough commands were answered.
    Answered,
    /// The step has taken effect, and the faults may allow no answers.
    OutOfService,
}

impl<'a> Pacer<'a> {
    /// Creates the pacer of a point; `None` if the clock alone paces it.
    pub(crate) fn of(point: &'a Point, window: Window, control: &Control) -> Option<Self> {
        let commands = point.until_answered?;
        control.count_answers_from(window.from);
        Some(Self { point, commands, window, counted_step: None })
    }

    pub(crate) fn progress(&mut self, now: Nanos, plan: &FaultPlan, control: &Control) -> Progress {
        let events = control.events(&plan.events);
        let last_step = plan.records().filter_map(|(_, done)| done.last_step()).max();
        let stepped = || plan.records().filter(|(_, done)| last_step.is_some() && done.last_step() == last_step);
        if self.counted_step != last_step {
            if !stepped().all(|(fault, done)| self.has_taken_effect(fault, done, plan, &events)) {
                return Progress::Waiting;
            }
            self.counted_step = last_step;
            control.count_answers_from(now);
        }
        if !can_answer(self.point, plan, &events) {
            return Progress::OutOfService;
        }
        let has_recovered = stepped().all(|(fault, done)| has_recovered(fault, done, plan, &events));
        if has_recovered && control.answered() >= self.commands { Progress::Answered } else { Progress::Waiting }
    }

    /// Returns whether the target has reported the last step of a fault, or cannot.
    fn has_taken_effect(&self, fault: &Fault, done: &Done, plan: &FaultPlan, events: &[Event]) -> bool {
        let (Some(node), Some(ordered)) = (done.hit.node, done.last_step()) else { return true };
        if fault.kind.grace().is_some() && done.ended.is_none() {
            return true;
        }
        let name = EventKind::of_fault(fault.kind, done.ended.is_none()).name();
        let ordered_ns = ordered.saturating_since(self.window.from).cast_signed();
        let is_reported = |event: &Event| event.node == node && event.kind.name() == name && event.at_ns >= ordered_ns;
        events.iter().any(is_reported) || is_held_up(node, done, plan)
    }
}

/// Returns whether no fault is in progress, or the clients and enough voters for every quorum are known to be up.
pub(super) fn can_answer(point: &Point, plan: &FaultPlan, events: &[Event]) -> bool {
    let quorums = point.quorums();
    // A protocol whose members change has only majorities.
    let largest =
        |voters| if voters == point.voters() { quorums.phase1().max(quorums.phase2()) } else { majority(voters) };
    let has_quorum = voters_up(point, events)
        .last()
        .is_some_and(|state| state.is_quorum && state.voters.up >= largest(state.voters.of));
    in_progress(plan).all(|(fault, done)| has_quorum && !hits_clients(fault, done))
}

/// Returns whether a change of membership is committed, and the members that a fault left behind have caught up.
pub(super) fn has_recovered(fault: &Fault, done: &Done, plan: &FaultPlan, events: &[Event]) -> bool {
    let is_its = |kind| matches!(kind, EventKind::CaughtUp { slot, .. } if Some(slot) == done.behind);
    let has_caught_up = |node| events.iter().any(|event| event.node == node && is_its(event.kind));
    let is_changing = matches!(fault.kind, FaultKind::Reconfigure { .. }) && done.ended.is_none();
    let behind = done.catching_up.minus(done.died_since | plan.roster.removed);
    !is_changing && behind.iter().all(|node| has_caught_up(node) || is_held_up(node, done, plan))
}

/// Returns whether a fault other than `own` may keep a node from obeying, or from catching up.
fn is_held_up(node: NodeId, own: &Done, plan: &FaultPlan) -> bool {
    in_progress(plan).filter(|(_, done)| !std::ptr::eq(*done, own)).any(|(fault, done)| {
        let is_hit = done.hit.node == Some(node) || done.hit.replicas.contains(node);
        fault.kind.info().stops_target() && is_hit || fault.kind.info().cuts_links()
    })
}

/// Returns whether a fault keeps a replica from a majority of the voters.
pub(super) fn is_in_minority(replica: NodeId, point: &Point, plan: &FaultPlan) -> bool {
    in_progress(plan).any(|(fault, done)| match fault.kind {
        FaultKind::Cut { .. } => done.hit.links.is_some_and(|links| {
            let is_reached =
                |&id: &NodeId| id == replica || !links.includes(replica, id) && !links.includes(id, replica);
            (0..point.voters() as u32).map(NodeId).filter(is_reached).count() < majority(point.voters())
        }),
        FaultKind::Split { .. } => done.sides.is_some_and(|sides| sides.is_small && sides.replicas.contains(replica)),
        _ => false,
    })
}

/// Returns whether a fault stops a client, or may cut all clients off from the leader.
fn hits_clients(fault: &Fault, done: &Done) -> bool {
    match fault.kind {
        FaultKind::Cut { .. } => {
            done.hit.links.is_some_and(|links| !(links.from.clients | links.to.clients).is_empty())
        }
        FaultKind::Split { .. } => done.sides.is_some_and(|sides| {
            sides.is_small && matches!(fault.target, Target::Several(Nodes::Region(_))) && !sides.clients.is_empty()
        }),
        _ => fault.target == Target::Client,
    }
}

fn in_progress(plan: &FaultPlan) -> impl Iterator<Item = (&Fault, &Done)> {
    plan.records().filter(|(_, done)| done.is_in_progress())
}
