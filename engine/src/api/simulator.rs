//! The public items of `quorumbench-simulator`, each by its name. That crate has more, which no release promises.

/// Simulator, which checks the same code that is measured.
///
/// The description continues in [`quorumbench_simulator`].
pub mod sim {
    pub use quorumbench_simulator::{
        Abilities, CheckedProtocol, Command, DiskOptions, Failure, Injected, LinkOptions, Membership, NodeView, Paper,
        PerFault, PerMode, Print, Promised, Scenario, ScenarioOverrides, SeedOutcome, SimClientOptions, SimCluster,
        SimFault, SimOperation, Stats, Strength, Violation, Vote, World,
    };
    #[doc(hidden)]
    pub use quorumbench_simulator::{ClientOptions, Cluster, Fault, Operation, Outcome, Subject, View, Wishes};

    /// Checks of published safety and liveness properties, run after every event.
    ///
    /// The description continues in [`quorumbench_simulator::checks`].
    pub mod checks {
        #[doc(hidden)]
        pub use quorumbench_simulator::checks::Applied;
        pub use quorumbench_simulator::checks::{AppliedBatch, Checks, Given, Read, Violation};

        /// Checks of Paxos acceptors: their promises, their votes, and the values that these choose.
        pub mod acceptors {
            pub use quorumbench_simulator::checks::acceptors::Acceptors;
        }

        /// Checks that all nodes commit and deliver the same log: the chosen slots.
        pub mod agreement {
            pub use quorumbench_simulator::checks::agreement::{Agreement, Chosen};
        }

        /// Checks of the clients' batches and results, against a model of the map that executes them in slot order.
        pub mod commands {
            #[doc(hidden)]
            pub use quorumbench_simulator::checks::commands::Applied;
            pub use quorumbench_simulator::checks::commands::{AppliedBatch, Given, Ledger, Read};
        }

        /// Checks that each term has at most one leader, which holds everything committed before.
        pub mod elections {
            pub use quorumbench_simulator::checks::elections::Elections;
        }

        /// Checks each node's log against a copy that the checkers keep of it.
        pub mod logs {
            pub use quorumbench_simulator::checks::logs::Logs;
        }

        /// Checks the order of primaries, which ZAB guarantees beyond a total order.
        pub mod primary {
            pub use quorumbench_simulator::checks::primary::Primaries;
        }

        /// Names of the properties.
        pub mod property {
            pub use quorumbench_simulator::checks::property::{
                ACKNOWLEDGED_IS_KEPT, APPLIED_AT_MOST_ONCE, CHOSEN_IS_PROPOSED, CHOSEN_ONCE, CLIENT_ORDER,
                COMMITTED_NEVER_CHANGES, CONTRACT, DELIVERY_IN_ORDER, ELECTION_SAFETY, GLOBAL_PRIMARY_ORDER,
                LEADER_APPEND_ONLY, LEADER_COMPLETENESS, LEARNED_IS_CHOSEN, LEARNERS_ONLY_LEARN, LINEARIZABILITY,
                LINEARIZABLE_READS, LIVENESS, LOCAL_PRIMARY_ORDER, LOG_MATCHING, NO_GAPS, NO_PANIC,
                ONE_VALUE_PER_BALLOT, PRIMARY_INTEGRITY, PROMISES_KEPT, REAL_TIME_ORDER, REPLIES_AGREE, STALE_READS,
                STATE_MACHINE_SAFETY, UNDECIDED, WELL_FORMED,
            };
        }

        /// Checks that a leader sends every transaction to each follower.
        pub mod streams {
            pub use quorumbench_simulator::checks::streams::Streams;
        }
    }

    /// The command `quorumbench sim`.
    pub mod cli {
        pub use quorumbench_simulator::cli::SimArgs;
    }

    /// Linearizability check of the operations that a world's clients recorded.
    ///
    /// The description continues in [`quorumbench_simulator::history`].
    pub mod history {
        pub use quorumbench_simulator::history::judge;
    }

    /// Simulation of a protocol by its name.
    pub mod protocols {
        pub use quorumbench_simulator::protocols::{abilities, run};
    }

    /// Text reports: a summary of many seeds, or the details of a failing one.
    pub mod report {
        pub use quorumbench_simulator::report::{Totals, failure};
    }

    /// Runs worlds, one at a time or in parallel, and returns their outcomes.
    pub mod runner {
        #[doc(hidden)]
        pub use quorumbench_simulator::runner::Outcome;
        pub use quorumbench_simulator::runner::{Failure, Print, SeedOutcome, run, run_many, run_many_while};
    }

    /// Reduces a failing seed to fewer faults.
    pub mod shrink {
        pub use quorumbench_simulator::shrink::shrink;
    }

    /// Checks of SWIM. A seed draws a small group, its rules and its faults; the trial is the one that `run` measures.
    ///
    /// The description continues in [`quorumbench_simulator::swim`].
    pub mod swim {
        #[doc(hidden)]
        pub use quorumbench_simulator::swim::Outcome;
        pub use quorumbench_simulator::swim::{SwimOutcome, run};
    }
}
