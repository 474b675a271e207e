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
