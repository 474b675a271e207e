//! The schemes of atomic commit, their variants, and their costs.

use crate::mutant::Switch;
use crate::names;

names! {
    /// A scheme of atomic commit.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    Scheme {
        None = "none": "floor: each participant applies its part at once, without locks or atomicity",
        TwoPhase = "2pc": "two-phase commit: all prepare, and a decision record commits",
        ThreePhase = "3pc": "three-phase commit of the textbooks: timers decide, so participants may disagree",
        Implicit = "implicit": "parallel commits: committed as soon as all have prepared",
    }
}

names! {
    /// The participant that stores the decision record of two-phase commit.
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
        Together = "together": "the participants that answer in time decide together",
        Alone = "alone": "each branch by its own state: it commits if it has prepared",
    }
}

/// A scheme with its variants. All coordinators of a cluster must follow the same rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Rules {
    /// The scheme.
    pub scheme: Scheme,
    /// The place of the decision record, for two-phase commit.
    pub decider: Decider,
    /// The moment of the work, for two-phase commit.
    pub work: Work,
    /// The recovery, for three-phase commit.
    pub termination: Termination,
    /// An injected bug, if any; possible only with the feature `mutants`.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub mutant: Switch,
}

/// The costs of a transfer that commits at its first attempt. A round takes commands through the participants' logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Costs {
    /// Questions, which no log records. They take one round trip before the first round.
    pub questions: u32,
    /// Rounds until the user is answered.
    pub rounds_answered: u32,
    /// Rounds until every participant has finished. Accounts are held for one round less.
    pub rounds_settled: u32,
    /// Log records that the user waits for.
    pub awaited_records: u32,
    /// All log records.
    pub records: u32,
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
    pub fn is_xa(self) -> bool {
        self.scheme == Scheme::TwoPhase && self.work == Work::Before
    }

    /// Returns the costs of a transfer over `n` participants. Two-phase commit has the 2n + 1 records of presumed abort
    /// (Mohan, Lindsay & Obermarck, *Transaction Management in the R\* Distributed Database Management System*, 1986,
    /// section 3).
    pub fn costs(self, n: u32) -> Costs {
        let unlocked = Costs { questions: 0, rounds_answered: 1, rounds_settled: 1, awaited_records: n, records: n };
        let locked = Costs { rounds_settled: 2, records: 2 * n, ..unlocked };
        let costs = match self.scheme {
            _ if n == 1 => unlocked,
            Scheme::None => unlocked,
            Scheme::TwoPhase => locked.with_round(1),
            Scheme::ThreePhase => Costs { questions: n, ..locked },
            Scheme::Implicit => locked,
        };
        if self.is_xa() { costs.with_round(n) } else { costs }
    }
}

impl Costs {
    /// Commands and replies between the coordinator and the participants.
    pub const fn messages(self) -> u32 {
        2 * (self.questions + self.records)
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
