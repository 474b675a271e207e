//! Atomic commit: transactions over several participants, as a layer above consensus groups.
//!
//! A participant is a [`Bank`], whose [`Call`]s a log has ordered. It is passive and has no clock. A [`Coordinator`] drives
//! one transaction and keeps nothing durable, so it may die at any step: anybody who finds the transaction
//! [undecided](Bank::undecided) can [complete it](Coordinator::recover). A [`History`] checks what came of it.
//!
//! | scheme | rounds | source |
//! |---|---|---|
//! | `none` | apply | |
//! | `2pc` | prepare, decide, finish | Gray, *Notes on Data Base Operating Systems*, 1978, section 5.8.3.3 |
//! | `2pc`, work before | work, prepare, decide, finish | X/Open, *The XA Specification*, 1991, section 2.3 |
//! | `3pc` | ask, prepare, finish | the textbooks' form of Skeen, *Nonblocking Commit Protocols*, SIGMOD 1981 |
//! | `implicit` | prepare, finish | Taft et al., *`CockroachDB`*, SIGMOD 2020, section 3.1.1 |
//! | `tcc` | try, decide, confirm or cancel | Pardon & Pautasso, *Atomic Distributed Transactions: a `RESTful` Design*, WWW 2014 |
//!
//! The other schemes lock nothing. Each is a *script* of local steps, with a [`Row`] that marks it as unfinished. Anybody who
//! finds the [row](Bank::rows) can [replay the script](Coordinator::resume) from its start, which tombstones make harmless.
//!
//! | scheme | script | source |
//! |---|---|---|
//! | `saga` | open, steps in turn, close; after a refusal, compensations in reverse | Garcia-Molina & Salem, *Sagas*, SIGMOD 1987, section 1 |
//! | `outbox` | open with the debit, mark at the broker, credits, close | Richardson, *Microservices Patterns*, 2018, section 3.3.7 |
//! | `half-message` | open at the broker, debit, decide, credits, close | Apache `RocketMQ`, *Transaction Message* |
//! | `notify` | open with the debit, credits until given up, close | |
//!
//! ```
//! use quorumbench_protocols::Nanos;
//! use quorumbench_protocols::commit::{Bank, Call, Coordinator, Part, Plan, Rules, Scheme, Sequencing, TxnId, Verdict};
//!
//! let mut banks = [Bank::default(), Bank::default()];
//! let txn = TxnId { owner: 0, number: 0 };
//! let transfer = Plan { parts: vec![(0, Part::one(7, -30)), (1, Part::one(9, 30))], rolls_back: false };
//! let mut commands = Vec::new();
//! let rules = Rules::of(Scheme::TwoPhase);
//! let mut coordinator = Coordinator::begin(rules, Sequencing::default(), transfer, Nanos::ZERO, &mut commands);
//! while let Some((to, command)) = commands.pop() {
//!     let reply = banks[usize::from(to)].apply(&Call { txn, settled: 0, command });
//!     coordinator.on_reply(to, reply, &mut commands);
//! }
//! assert_eq!(coordinator.verdict(), Some(Verdict::Committed));
//! assert_eq!(banks[1].balance(9), Bank::OPENING_BALANCE + 30);
//! ```

mod balances;
mod bank;
mod coordinator;
mod history;
mod message;
mod precedence;
mod rules;
mod table;

pub use bank::Bank;
pub use coordinator::{Coordinator, Plan};
pub use history::{History, Property, Violation};
pub use message::{
    Access, Call, Command, Members, Outcome, Part, Participant, Reason, Reply, Row, Scope, Side, TxnId, Verdict,
};
pub use precedence::Span;
pub use rules::{Costs, Decider, Rules, Scheme, Sequencing, Termination, Work};
