//! The public items of `quorumbench-harness`, each by its name. That crate has more, which no release promises.

/// The config: one `Spec`, parsed from TOML, validated once, every default written out.
///
/// The description continues in [`quorumbench_harness::spec`].
pub mod spec {
    pub use quorumbench_harness::spec::{
        Acts, Applies, Arrival, ArrivalName, Batch, Choice, Cipher, Cluster, Cost, Crdt, CrdtType, Database,
        DeletionName, DigestName, Durability, Emulation, EntryName, Exchange, ExperimentKind, Fault, FaultKind,
        FaultName, FirstLeader, Gossip, Interest, JitterDistribution, Judging, Key, Keys, Kind, Link, LinkEnd, Load,
        MachineName, Mover, Network, Nodes, PartnerChoice, Pin, Placement, Point, ProtocolName, Pulls, QuicCongestion,
        QuicStreams, Ratio, Reads, ReadsMode, Regions, RegisteredProtocol, Replication, Rounds, Run, SnapshotBasis,
        Spec, SpecError, Stop, Storage, Style, Swim, SyncName, Target, Topology, Toss, Transactions, TransportName,
        TransportOptions, Value, View, Wait, Way, config_schema, duration_text, question, size_text,
    };
}

/// Protocols, transports, state machines and example configs that come with the program.
pub mod bundled {
    pub use quorumbench_harness::bundled::{BundledConfig, CONFIGS, list, load, note, read};
}

/// Safety checks of client histories and replica traces, in code that shares nothing with the protocols.
///
/// The description continues in [`quorumbench_harness::check`].
pub mod check {
    pub use quorumbench_harness::check::{
        History, HistoryError, Limits, LinearizabilityReport, Op, Operation, OperationOutcome, Verdict,
    };
    #[doc(hidden)]
    pub use quorumbench_harness::check::{Outcome, Report};

    /// Client operations and their results, and their form on disk: JSON lines.
    ///
    /// The description continues in [`quorumbench_harness::check::history`].
    pub mod history {
        #[doc(hidden)]
        pub use quorumbench_harness::check::history::Outcome;
        pub use quorumbench_harness::check::history::{History, HistoryError, Op, Operation, OperationOutcome};
    }

    /// Linearizability checker: searches for an order of operations that explains every client's results.
    ///
    /// The description continues in [`quorumbench_harness::check::linearizability`].
    pub mod linearizability {
        #[doc(hidden)]
        pub use quorumbench_harness::check::linearizability::Report;
        pub use quorumbench_harness::check::linearizability::{
            Limits, LinearizabilityReport, Undecided, Verdict, check, check_within,
        };
    }

    /// Verifies a measured run after it has ended, with the order of its slots as the witness.
    ///
    /// The description continues in [`quorumbench_harness::check::witness`].
    pub mod witness {
        pub use quorumbench_harness::check::witness::{
            Applied, Asked, Claim, ClientTrace, ReplicaTrace, Served, Skipped, Stored, Trace, Verified,
            WitnessViolation, content, digest,
        };
        #[doc(hidden)]
        pub use quorumbench_harness::check::witness::{Breach, Violation};
    }

    /// Verifies the transactions of a measured run, over all of its consensus groups.
    pub mod transactions {
        pub use quorumbench_harness::check::transactions::verify;
    }
}

/// Description of the machine that results are measured on.
pub mod host {
    pub use quorumbench_harness::host::{
        COMMIT, Interference, Root, Tuning, commit, core_round_trip_ns, cores, cpu_model, describe, peak_rss_bytes,
        peak_rss_bytes_of, set_commit, version,
    };

    /// Sync times of the disk for logs, measured while the machine is idle.
    ///
    /// The description continues in [`quorumbench_harness::host::disk`].
    pub mod disk {
        pub use quorumbench_harness::host::disk::Disk;
    }

    /// Checks whether this machine is fit for measurements: the finding, its cost, and the remedy.
    ///
    /// The description continues in [`quorumbench_harness::host::doctor`].
    pub mod doctor {
        #[doc(hidden)]
        pub use quorumbench_harness::host::doctor::Level;
        pub use quorumbench_harness::host::doctor::{
            Counts, DOCTOR_SCHEMA, Deltas, Finding, Severity, Touches, examine, try_out,
        };
    }
}

/// Runs over several hosts: `run --hosts`.
///
/// The description continues in [`quorumbench_harness::remote`].
pub mod remote {
    pub use quorumbench_harness::remote::{Connected, HostList, HostListError, Hosts, HostsError, connect, host};
}

/// Systems: key-value services that run as processes of their own, such as etcd, under the engine's load, faults and checks.
///
/// The description continues in [`quorumbench_harness::systems`].
pub mod systems {
    pub use quorumbench_harness::systems::{
        MemberPlan, MemberPorts, MemberStatus, SessionBuffers, System, SystemReply, SystemRequest, SystemSession,
        SystemSettings,
    };
}

/// Measures one run of one point on a fresh cluster, on real threads and a real transport or in virtual time.
///
/// The description continues in [`quorumbench_harness::cluster`].
pub mod cluster {
    pub use quorumbench_harness::cluster::{
        ChildError, DriveError, Effort, Event, EventKind, Extras, Fault, FaultKind, FaultReport, LinkCounts, LinkLine,
        Memory, Outcome, PacketsReport, Phase, Side, SplitReport, Target, Usage, VotersUp, measure, measure_and_trace,
        measure_with, mover, node, probe_packets, set_program, tcp_congestion,
    };
}

/// Results of a run: one line for each point and repetition, and the files that hold them.
///
/// The description continues in [`quorumbench_harness::results`].
pub mod results {
    pub use quorumbench_harness::results::{
        CONVERGENCE_SCHEMA, CommandCost, Convergence, ConvergenceResult, Coordinates, DETECTION_SCHEMA, Detection,
        DetectionResult, EPIDEMIC_SCHEMA, Ending, Epidemic, EpidemicResult, EventLine, FaultLine, Floor, Histograms,
        Leaders, LinkStats, Newcomers, NodeLinks, POINT_SCHEMA, Packets, Parts, PerUser, Percentiles, PointResult,
        Polling, RUN_SCHEMA, ReadError, Real, Remainder, Restored, RunDir, SIDES, Spread, StorageStats, StoreError,
        StoredRun, Theory, TransactionResult, TransactionTheory, decode_histogram, encode_histogram,
    };
    #[doc(hidden)]
    pub use quorumbench_harness::results::{Cost, Link, Storage};

    /// Warnings: reasons to doubt a figure, stored next to it.
    pub mod warnings {
        pub use quorumbench_harness::diagnosis::warnings::{
            PERCENTILES, Warning, of_epidemic, samples_needed, warnings,
        };
    }
}

/// Simulator, which checks the same code that is measured.
///
/// The description continues in [`quorumbench_harness::sim`].
pub mod sim {
    pub use quorumbench_harness::sim::{
        Abilities, CheckedProtocol, Command, DiskOptions, Failure, Injected, LinkOptions, Membership, NodeView, Paper,
        PerFault, PerMode, Print, Promised, Scenario, ScenarioOverrides, SeedOutcome, SimClientOptions, SimCluster,
        SimFault, SimOperation, Stats, Strength, Violation, Vote, World,
    };
    #[doc(hidden)]
    pub use quorumbench_harness::sim::{ClientOptions, Cluster, Fault, Operation, Outcome, Subject, View, Wishes};

    /// Checks of published safety and liveness properties, run after every event.
    ///
    /// The description continues in [`quorumbench_harness::sim::checks`].
    pub mod checks {
        #[doc(hidden)]
        pub use quorumbench_harness::sim::checks::Applied;
        pub use quorumbench_harness::sim::checks::{AppliedBatch, Checks, Given, Read, Violation};

        /// Checks of Paxos acceptors: their promises, their votes, and the values that these choose.
        pub mod acceptors {
            pub use quorumbench_harness::sim::checks::acceptors::Acceptors;
        }

        /// Checks that all nodes commit and deliver the same log: the chosen slots.
        pub mod agreement {
            pub use quorumbench_harness::sim::checks::agreement::{Agreement, Chosen};
        }

        /// Checks of the clients' batches and results, against a model of the map that executes them in slot order.
        pub mod commands {
            #[doc(hidden)]
            pub use quorumbench_harness::sim::checks::commands::Applied;
            pub use quorumbench_harness::sim::checks::commands::{AppliedBatch, Given, Ledger, Read};
        }

        /// Checks that each term has at most one leader, which holds everything committed before.
        pub mod elections {
            pub use quorumbench_harness::sim::checks::elections::Elections;
        }

        /// Checks each node's log against a copy that the checkers keep of it.
        pub mod logs {
            pub use quorumbench_harness::sim::checks::logs::Logs;
        }

        /// Checks the order of primaries, which ZAB guarantees beyond a total order.
        pub mod primary {
            pub use quorumbench_harness::sim::checks::primary::Primaries;
        }

        /// Names of the properties.
        pub mod property {
            pub use quorumbench_harness::sim::checks::property::{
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
            pub use quorumbench_harness::sim::checks::streams::Streams;
        }
    }

    /// The command `quorumbench sim`.
    pub mod cli {
        pub use quorumbench_harness::sim::cli::SimArgs;
    }

    /// Linearizability check of the operations that a world's clients recorded.
    ///
    /// The description continues in [`quorumbench_harness::sim::history`].
    pub mod history {
        pub use quorumbench_harness::sim::history::judge;
    }

    /// Simulation of a protocol by its name.
    pub mod protocols {
        pub use quorumbench_harness::sim::protocols::{abilities, run};
    }

    /// Text reports: a summary of many seeds, or the details of a failing one.
    pub mod report {
        pub use quorumbench_harness::sim::report::{Totals, failure};
    }

    /// Runs worlds, one at a time or in parallel, and returns their outcomes.
    pub mod runner {
        #[doc(hidden)]
        pub use quorumbench_harness::sim::runner::Outcome;
        pub use quorumbench_harness::sim::runner::{Failure, Print, SeedOutcome, run, run_many, run_many_while};
    }

    /// Reduces a failing seed to fewer faults.
    pub mod shrink {
        pub use quorumbench_harness::sim::shrink::shrink;
    }

    /// Checks of SWIM. A seed draws a small group, its rules and its faults; the trial is the one that `run` measures.
    ///
    /// The description continues in [`quorumbench_harness::sim::swim`].
    pub mod swim {
        #[doc(hidden)]
        pub use quorumbench_harness::sim::swim::Outcome;
        pub use quorumbench_harness::sim::swim::{SwimOutcome, run};
    }
}

/// Epidemics among nodes: over bitsets by the million, as state machines in virtual time, and on real transports.
pub mod gossip {
    pub use quorumbench_harness::gossip::measure;

    /// Epidemics among gossip's state machines (`quorumbench_protocols::gossip`) in virtual time, one event after the other.
    ///
    /// The description continues in [`quorumbench_harness::gossip::epidemic`].
    pub mod epidemic {
        pub use quorumbench_harness::gossip::epidemic::{VirtualTime, epidemic};
    }

    /// Epidemics over a population: gossip's rules applied to bitsets and arrays, for millions of nodes in memory.
    ///
    /// The description continues in [`quorumbench_harness::gossip::population`].
    pub mod population {
        pub use quorumbench_harness::gossip::population::{EpidemicTrial, Population, TrialProgress, epidemic};
        #[doc(hidden)]
        #[expect(deprecated, reason = "programs may use the former name")]
        pub use quorumbench_harness::gossip::population::{SoFar, Trial};
    }
}

/// Convergence of replicas that are updated separately: data types and databases in virtual rounds.
///
/// The description continues in [`quorumbench_harness::crdt`].
pub mod crdt {
    pub use quorumbench_harness::crdt::converge;
}
