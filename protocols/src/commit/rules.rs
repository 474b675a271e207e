//! The schemes of atomic commit, their variants, and their costs.

use crate::mutant::Switch;
use crate::names;

names! {
    /// A scheme of atomic commit.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Scheme {
        None = "none": "baseline: each participant applies its part at once, without locks or atomicity",
        TwoPhase = "2pc": "two-phase commit: all prepare, and a decision record commits",
        ThreePhase = "3pc": "three-phase commit of the textbooks: timers decide, so participants may disagree",
        Implicit = "implicit": "parallel commits: committed as soon as all have prepared",
        Tcc = "tcc": "try, confirm, cancel: as two-phase commit, but a debit is reserved and nothing is locked",
        Saga = "saga": "local transactions in turn; after a refusal, compensations undo the earlier ones",
        Outbox = "outbox": "the debit and a message commit together, and a relay passes it on to a broker",
        HalfMessage = "half-message": "a broker hides the message until the debit has committed, and checks back",
        Notify = "notify": "best effort: the payer commits, and then notifies with a limited number of tries",
    }
}

names! {
    /// The participant that stores the decision record, or the row of a saga.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Decider {
        Central = "central": "group 0, like the log of a transaction manager",
        First = "first": "the transaction's first participant, as in Spanner and Percolator",
    }
}

names! {
    /// The moment at which a branch of two-phase commit does its work.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Work {
        Prepare = "prepare": "one command works and prepares",
        Before = "before": "XA: the application works at all participants first, and prepares later",
    }
}

names! {
    /// The recovery of three-phase commit.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Termination {
        Together = "together": "the participants that respond in time decide together",
        Alone = "alone": "each branch by its own state: it commits if it has prepared",
    }
}

/// A scheme with its variants. All coordinators of a cluster must follow the same rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rules {
    /// The scheme.
    pub scheme: Scheme,
    /// The place of the decision record of two-phase commit and TCC, and of a saga's row.
    pub decider: Decider,
    /// The moment of the work, for two-phase commit.
    pub work: Work,
    /// The recovery, for three-phase commit.
    pub termination: Termination,
    /// An injected bug, if any; possible only with the feature `mutants`.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub mutant: Switch,
}

/// The order of a transaction's calls. All coordinators of a cluster must have the same. A scheme ignores the fields of others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Sequencing {
    /// The baseline, two-phase commit and TCC call the branches of a transfer in turn, instead of all at once.
    pub serial: bool,
    /// A saga records its state between two steps, beside its row.
    pub marks: bool,
    /// A saga is a choreography: each step has a row of its own, and starts the next by an event through the broker.
    pub handover: bool,
    /// The step that fails in a saga that rolls back, counted from 0; `None` for the last.
    pub failing_step: Option<u8>,
}

/// The costs of a transfer that commits at its first attempt. A round takes commands through the participants' logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Costs {
    /// Questions, which no log records. They take one round trip before the first round.
    pub questions: u32,
    /// Rounds until the user is answered.
    pub rounds_answered: u32,
    /// Rounds until the last change of a balance. Locks and reservations are held for one round less.
    pub rounds_settled: u32,
    /// Log records that the user waits for.
    pub awaited_records: u32,
    /// All log records.
    pub records: u32,
}

impl Scheme {
    /// Returns whether branches lock their accounts, so that transactions are isolated.
    pub const fn has_locks(self) -> bool {
        matches!(self, Self::TwoPhase | Self::ThreePhase | Self::Implicit)
    }

    /// Returns whether the payer commits alone, and messages then carry the credits.
    pub const fn has_messages(self) -> bool {
        matches!(self, Self::Outbox | Self::HalfMessage | Self::Notify)
    }

    /// Returns whether transfers are scripts of local steps, with rows.
    pub const fn has_script(self) -> bool {
        self.has_messages() || matches!(self, Self::Saga)
    }
}

impl Sequencing {
    /// Returns the fields that a scheme has, with the others unset.
    pub(super) fn within(self, scheme: Scheme) -> Self {
        let is_saga = scheme == Scheme::Saga;
        Self {
            serial: self.serial && matches!(scheme, Scheme::None | Scheme::TwoPhase | Scheme::Tcc),
            marks: self.marks && is_saga && !self.handover,
            handover: self.handover && is_saga,
            failing_step: self.failing_step.filter(|_| is_saga),
        }
    }
}

impl Rules {
    /// Returns the usual variant of a scheme.
    pub fn of(scheme: Scheme) -> Self {
        Self {
            scheme,
            decider: Decider::Central,
            work: Work::Prepare,
            termination: Termination::Together,
            mutant: Switch::default(),
        }
    }

    /// Returns whether the application works first and prepares later.
    ///
    /// The steps are then those of X/Open's XA and TX interfaces:
    ///
    /// | verb | here | branch afterwards |
    /// |---|---|---|
    /// | `tx_begin`, `xa_start`, `xa_end` | the branch does its work | idle |
    /// | `tx_commit`, `xa_prepare` | branches vote, and the decision is recorded | prepared; gone if `XA_RDONLY` |
    /// | `xa_commit` | the branch commits; a single branch does so in one phase | gone |
    /// | `tx_rollback`, `xa_rollback` | the branch aborts | gone |
    /// | `xa_recover` | a client asks for the undecided branches | unchanged |
    ///
    /// `tx_open` and `xa_open` begin a client's sessions, and `tx_close` and `xa_close` end them.
    /// `tx_set_transaction_timeout` is the key `vote_timeout`, `tx_set_commit_return` is always
    /// `TX_COMMIT_DECISION_LOGGED`, and `tx_info` gives the outcome that the coordinator knows. There is no
    /// `xa_forget`, `xa_complete` or `tx_set_transaction_control`.
    pub fn is_xa(self) -> bool {
        self.scheme == Scheme::TwoPhase && self.work == Work::Before
    }

    /// Returns the costs of a transfer over `n` participants, with this order of calls. Two-phase commit has the 2n + 1
    /// records of presumed abort (Mohan, Lindsay & Obermarck, *Transaction Management in the R\* Distributed Database
    /// Management System*, 1986, section 3).
    pub fn costs(self, sequencing: Sequencing, n: u32) -> Costs {
        let Sequencing { serial, marks, handover, .. } = sequencing.within(self.scheme);
        let unlocked = Costs { questions: 0, rounds_answered: 1, rounds_settled: 1, awaited_records: n, records: n };
        let locked = Costs { rounds_settled: 2, records: 2 * n, ..unlocked };
        let costs = match self.scheme {
            _ if n == 1 => unlocked,
            Scheme::None => unlocked,
            Scheme::TwoPhase | Scheme::Tcc => locked.with_round(1),
            Scheme::ThreePhase => Costs { questions: n, ..locked },
            Scheme::Implicit => locked,
            Scheme::Saga if handover => Costs::of_script(2 * n - 1, 2 * n - 1, 3 * n - 2),
            Scheme::Saga => {
                let rounds = n + u32::from(self.decider == Decider::Central) + (n - 1) * u32::from(marks);
                Costs::of_script(rounds, rounds, rounds + 1)
            }
            Scheme::Outbox => Costs::of_script(1, 3, n + 2),
            Scheme::HalfMessage => Costs::of_script(2, 4, n + 3),
            Scheme::Notify => Costs::of_script(1, 2, n + 1),
        };
        let costs = if self.is_xa() { costs.with_round(n) } else { costs };
        (1..n).filter(|_| serial).fold(costs, |costs, _| costs.with_round(0))
    }
}

impl Costs {
    /// Commands and replies between the coordinator and the participants.
    pub const fn messages(self) -> u32 {
        2 * (self.questions + self.records)
    }

    /// Returns the costs of a script, whose user waits for one record a round.
    const fn of_script(rounds_answered: u32, rounds_settled: u32, records: u32) -> Self {
        Self { questions: 0, rounds_answered, rounds_settled, awaited_records: rounds_answered, records }
    }

    /// Adds a round that the user waits for.
    const fn with_round(self, records: u32) -> Self {
        Self {
            questions: self.questions,
            rounds_answered: self.rounds_answered + 1,
            rounds_settled: self.rounds_settled + 1,
            awaited_records: self.awaited_records + records,
            records: self.records + records,
        }
    }
}
