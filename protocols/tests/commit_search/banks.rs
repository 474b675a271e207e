//! The banks and coordinators that are measured, as a system to search. Each log takes one step.

use std::collections::BTreeMap;

use quorumbench_protocols::Nanos;
use quorumbench_protocols::commit::{
    Bank, Call, Command, Coordinator, History, Outcome, Participant, Plan, Property, Reply, Rules, Sequencing, Span,
    TxnId,
};

use crate::world::{Message, PARTICIPANTS, Role, System};

#[derive(Clone, Hash)]
pub struct Banks {
    rules: Rules,
    sequencing: Sequencing,
    /// The participants that may vote no on the first transaction. Receivers of a message cannot.
    voters: Vec<Participant>,
    /// Transactions that all begin at once.
    plans: Vec<Plan>,
    participants: [Bank; 3],
    /// `None` once a coordinator has settled its transaction.
    coordinators: BTreeMap<(Role, TxnId), Option<Coordinator>>,
    history: History,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Body {
    Command(TxnId, Command),
    Reply(TxnId, Reply),
}

type Commands = Vec<(Participant, Command)>;

impl Banks {
    pub fn new(rules: Rules, plans: Vec<Plan>) -> Self {
        let participants = PARTICIPANTS.map(|_| Bank::default().with_mutant(rules.mutant));
        let count = if rules.scheme.has_messages() { 1 } else { PARTICIPANTS.len() };
        let voters = plans[0].parts.iter().take(count).map(|&(at, _)| at).collect();
        let (sequencing, history) = (Sequencing::default(), History::of(rules.scheme));
        Self { rules, sequencing, voters, plans, participants, coordinators: BTreeMap::new(), history }
    }

    pub fn sequenced(self, sequencing: Sequencing) -> Self {
        Self { sequencing, ..self }
    }

    fn call(&mut self, at: Participant, txn: TxnId, command: Command) -> Reply {
        let call = Call { txn, settled: 0, command };
        let reply = self.participants[usize::from(at)].apply(&call);
        self.history.on_call(at, &call, reply, Span::default());
        reply
    }

    /// Lets a coordinator take a step, sends its commands, and records what it knows.
    fn step(
        &mut self,
        (role, txn): (Role, TxnId),
        out: &mut Vec<Message<Body>>,
        step: impl FnOnce(&mut Option<Coordinator>, &mut Commands),
    ) {
        let coordinator = self.coordinators.entry((role, txn)).or_default();
        let mut commands = Vec::new();
        step(coordinator, &mut commands);
        for (participant, command) in commands {
            out.push(Message { role, participant, body: Body::Command(txn, command) });
        }
        if let Some(verdict) = coordinator.as_ref().and_then(Coordinator::verdict).filter(|_| role == Role::First) {
            self.history.on_verdict(txn, verdict);
        }
        if coordinator.take_if(|coordinator| coordinator.is_settled()).is_some() {
            self.history.on_settled(txn);
        }
    }
}

impl System for Banks {
    type Body = Body;

    fn begin(&mut self, out: &mut Vec<Message<Body>>) {
        let (rules, sequencing) = (self.rules, self.sequencing);
        for (number, plan) in (0..).zip(std::mem::take(&mut self.plans)) {
            self.step((Role::First, TxnId { owner: 0, number }), out, |coordinator, commands| {
                *coordinator = Some(Coordinator::begin(rules, sequencing, plan, Nanos::ZERO, commands));
            });
        }
    }

    fn deliver(&mut self, message: Message<Body>, out: &mut Vec<Message<Body>>) {
        let Message { role, participant, body } = message;
        match body {
            Body::Command(txn, command) => {
                out.push(Message { body: Body::Reply(txn, self.call(participant, txn, command)), ..message });
            }
            Body::Reply(txn, reply) => self.step((role, txn), out, |coordinator, commands| {
                coordinator.iter_mut().for_each(|coordinator| coordinator.on_reply(participant, reply, commands));
            }),
        }
    }

    fn time_out(&mut self, role: Role, out: &mut Vec<Message<Body>>) {
        for key in self.coordinators.keys().copied().filter(|key| key.0 == role).collect::<Vec<_>>() {
            self.step(key, out, |coordinator, commands| {
                coordinator.iter_mut().for_each(|coordinator| coordinator.on_timeout(commands));
            });
        }
    }

    fn recover(&mut self, role: Role, at: Participant, out: &mut Vec<Message<Body>>) {
        let (rules, sequencing) = (self.rules, self.sequencing);
        for (txn, row) in self.participants[usize::from(at)].rows().collect::<Vec<_>>() {
            if !self.coordinators.contains_key(&(role, txn)) {
                self.step((role, txn), out, |coordinator, commands| {
                    *coordinator = Some(Coordinator::resume(rules, sequencing, row, commands));
                });
            }
        }
        for (txn, scope) in self.participants[usize::from(at)].undecided().collect::<Vec<_>>() {
            if !self.coordinators.contains_key(&(role, txn)) {
                self.step((role, txn), out, |coordinator, commands| {
                    *coordinator = Some(Coordinator::recover(rules, scope, commands));
                });
            }
        }
    }

    fn refuse(&mut self, at: Participant) {
        let has_voted = self.participants[usize::from(at)].undecided().next().is_some();
        if !has_voted && self.voters.contains(&at) {
            self.call(at, TxnId { owner: 0, number: 0 }, Command::Finish(Outcome::Abort));
        }
    }

    fn is_in_doubt(&self, at: Participant) -> bool {
        let bank = &self.participants[usize::from(at)];
        bank.undecided().next().is_some() || bank.rows().next().is_some()
    }

    fn violated(&self) -> Option<Property> {
        self.history.check_banks(&self.participants).err().map(|violation| violation.property)
    }

    fn unfinished(&self, is_first_down: bool) -> Option<Property> {
        let mut running = self.coordinators.iter().filter(|((role, _), _)| *role != Role::First || !is_first_down);
        let waits = running.any(|(_, coordinator)| coordinator.is_some()).then_some(Property::Termination);
        self.history.check_termination().err().map(|violation| violation.property).or(waits)
    }
}
