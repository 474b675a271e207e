//! `TwoPhase.tla` of Gray & Lamport, *Consensus on Transaction Commit*, TODS 2006, appendix A.2, with banks as its resource
//! managers. Any message may reach a bank in any state, so a bank with one transition too many or too few changes the count.

use quorumbench_protocols::commit::{Bank, Call, Command, Members, Outcome, Part, Participant, Reply, Scope, TxnId};

use crate::world::explore;

#[derive(Clone, Hash)]
struct TwoPhase {
    banks: Vec<Bank>,
    /// `tmState`, and the message that announces it.
    decision: Option<Outcome>,
    /// The senders of `Prepared` messages.
    sent: Members,
    /// `tmPrepared`.
    received: Members,
}

fn states(participants: Participant) -> usize {
    let members = (0..participants).fold(Members::NONE, Members::with);
    let prepare = Command::WorkAndPrepare(Part::one(0, 1), Scope { members, decider: 0, began_ns: 0 });
    let banks = vec![Bank::default(); participants.into()];
    explore(TwoPhase { banks, decision: None, sent: Members::NONE, received: Members::NONE }, |state| {
        let mut next = Vec::new();
        if state.decision.is_none() {
            next.extend(state.sent.iter().map(|at| TwoPhase { received: state.received.with(at), ..state.clone() }));
            next.push(TwoPhase { decision: Some(Outcome::Abort), ..state.clone() });
            next.extend(
                (state.received == members).then(|| TwoPhase { decision: Some(Outcome::Commit), ..state.clone() }),
            );
        }
        // `RMPrepare`, `RMChooseToAbort`, and `RMRcvCommitMsg` or `RMRcvAbortMsg`.
        for command in [prepare, Command::Bar].into_iter().chain(state.decision.map(Command::Finish)) {
            for at in members.iter() {
                let mut state = state.clone();
                let call = Call { txn: TxnId { owner: 0, number: 0 }, settled: 0, command };
                if let Reply::Prepared(_) = state.banks[usize::from(at)].apply(&call) {
                    state.sent = state.sent.with(at);
                }
                next.push(state);
            }
        }
        next
    })
}

#[test]
fn banks_have_the_published_number_of_states() {
    assert_eq!([states(3), states(6)], [288, 50_816]);
}
