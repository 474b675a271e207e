//! A model of three-phase commit as Skeen defined it, for comparison: the first phase is a binding vote, so the second
//! cannot fail. The termination rules are TR1 to TR4 of Bernstein, Hadzilacos & Goodman, 1987, section 7.5.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_protocols::commit::{Participant, Property};

use crate::world::{Message, PARTICIPANTS, Role, System};

#[derive(Clone, Default, Hash)]
pub struct Skeen {
    states: [State; 3],
    /// The last request of each coordinator, and the replies to it.
    rounds: BTreeMap<Role, (Request, BTreeSet<(Participant, State)>)>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    #[default]
    Working,
    Uncertain,
    Committable,
    Committed,
    Aborted,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Request {
    Vote,
    State,
    PreCommit,
    Commit,
    Abort,
}

/// A request, with the participant's state if this is the reply.
type Body = (Request, Option<State>);

impl Skeen {
    fn send(&mut self, role: Role, request: Request, out: &mut Vec<Message<Body>>) {
        self.rounds.insert(role, (request, BTreeSet::new()));
        out.extend(PARTICIPANTS.map(|participant| Message { role, participant, body: (request, None) }));
    }

    /// Goes on with the replies that have come.
    fn end_round(&mut self, role: Role, out: &mut Vec<Message<Body>>) {
        let Some((request, replies)) = self.rounds.get(&role) else { return };
        let any = |state| replies.iter().any(|reply| reply.1 == state);
        let next = match request {
            Request::Commit | Request::Abort => return,
            Request::State if replies.is_empty() => return,
            _ if any(State::Aborted) => Request::Abort,
            Request::PreCommit => Request::Commit,
            Request::State if any(State::Committed) => Request::Commit,
            Request::State if any(State::Committable) => Request::PreCommit,
            Request::Vote if replies.len() == PARTICIPANTS.len() => Request::PreCommit,
            Request::Vote | Request::State => Request::Abort,
        };
        self.send(role, next, out);
    }
}

impl System for Skeen {
    type Body = Body;

    fn begin(&mut self, out: &mut Vec<Message<Body>>) {
        self.send(Role::First, Request::Vote, out);
    }

    fn deliver(&mut self, message: Message<Body>, out: &mut Vec<Message<Body>>) {
        let Message { role, participant, body: (request, reply) } = message;
        let Some(reply) = reply else {
            let state = &mut self.states[usize::from(participant)];
            *state = match (*state, request) {
                (decided @ (State::Committed | State::Aborted), _) => decided,
                (State::Working, Request::Vote) => State::Uncertain,
                (State::Working, _) | (_, Request::Abort) => State::Aborted,
                (_, Request::PreCommit) => State::Committable,
                (_, Request::Commit) => State::Committed,
                (same, Request::Vote | Request::State) => same,
            };
            return out.push(Message { body: (request, Some(*state)), ..message });
        };
        if let Some((_, replies)) = self.rounds.get_mut(&role).filter(|round| round.0 == request) {
            replies.insert((participant, reply));
            if replies.len() == PARTICIPANTS.len() {
                self.end_round(role, out);
            }
        }
    }

    fn time_out(&mut self, role: Role, out: &mut Vec<Message<Body>>) {
        self.end_round(role, out);
    }

    fn recover(&mut self, role: Role, _: Participant, out: &mut Vec<Message<Body>>) {
        if !self.rounds.contains_key(&role) {
            self.send(role, Request::State, out);
        }
    }

    fn refuse(&mut self, at: Participant) {
        if self.states[usize::from(at)] == State::Working {
            self.states[usize::from(at)] = State::Aborted;
        }
    }

    fn is_in_doubt(&self, at: Participant) -> bool {
        matches!(self.states[usize::from(at)], State::Uncertain | State::Committable)
    }

    fn violated(&self) -> Option<Property> {
        (self.states.contains(&State::Committed) && self.states.contains(&State::Aborted))
            .then_some(Property::Agreement)
    }
}
