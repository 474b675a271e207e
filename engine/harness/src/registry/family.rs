//! The description of a family: all that it adds to the engine.

use std::time::Duration;

use quorumbench_node::client::Workload;
use quorumbench_node::replica::store::Coordination;
use quorumbench_protocols::{Config, NodeId};
use schemars::{Schema, SchemaGenerator};
use serde_json::Value as Json;

use super::ProtocolInfo;
use crate::bundled::BundledConfig;
use crate::check::witness::WitnessViolation;
use crate::cluster::Measured;
use crate::diagnosis::doubts::WarningKind;
use crate::figures::{ResultKind, Table, TradeOff};
use crate::results::{PointRecord, PointWarning};
use crate::runner::Runner;
use crate::spec::checks::conflict::Conflict;
use crate::spec::{Key, Point, Spec};
use crate::trials::hosts::ServeHost;

/// Protocols or workloads that belong together. A family names what it has, and takes the rest from `EMPTY`.
pub struct Family {
    pub(crate) protocols: &'static [&'static ProtocolInfo],
    /// The sections of the config, declared by `table!`.
    pub(crate) keys: &'static [&'static Key],
    /// Finds settings that exclude each other. It is asked about the points of all families.
    pub(crate) conflict: fn(&Point) -> Option<Conflict>,
    /// Says why a point cannot run with this build or on this machine. It is asked before a run, and not about stored ones.
    pub preflight: fn(&Point) -> Result<(), String>,
    /// Returns its notes about a whole run, such as all that it adds to a cluster.
    pub run_notes: fn(&Spec) -> Vec<String>,
    /// Returns its notes about a search in place of those, from the heaviest run of each candidate.
    pub search_notes: fn(&[Spec]) -> Vec<String>,
    /// Returns a note, shown before the run, on settings that hardly work at a point.
    pub(crate) note: fn(&Point) -> Option<String>,
    /// Returns its own way to run a point; `None` where clients send commands to a cluster, or the point is not its own.
    pub runner: fn(&Point) -> Option<&'static dyn Runner>,
    pub(crate) trials: Option<Trials>,
    /// The words under which `quorumbench list all` names its configs.
    pub(crate) subject: &'static str,
    pub(crate) configs: &'static [BundledConfig],
    pub(crate) workload: NewWorkload,
    pub(crate) coordination: NewCoordination,
    /// Returns the time that its users' work may go on after the window, without a fault.
    pub(crate) settling_time: fn(&Point) -> Duration,
    /// Verifies its own properties of a run with commands, after those of the logs.
    pub check: fn(&Point, &Measured) -> Result<(), WitnessViolation>,
    /// Says what the check has shown of these runs, if any is its own.
    pub checked: fn(&[&PointRecord]) -> Option<Checked>,
    /// The parts that it adds to the result lines of commands.
    pub parts: &'static [LinePart],
    /// Figures that it adds to the results of commands.
    pub tables: &'static [Table],
    /// The title of the report's section with these tables.
    pub title: &'static str,
    /// Kinds of result lines that only it has, with their figures.
    pub(crate) results: &'static [&'static ResultKind],
    /// The trade-off between time and cost in those results.
    pub(crate) trade_off: Option<TradeOff>,
    /// The rows of its warnings, with their rules, and of its losses and violations.
    pub(crate) warning_kinds: &'static [WarningKind],
    /// The figures of an answer without a question, where a point has any of its `tables`.
    pub main: &'static [&'static str],
}

impl Family {
    pub(crate) const EMPTY: Self = Self {
        protocols: &[],
        keys: &[],
        conflict: |_| None,
        preflight: |_| Ok(()),
        run_notes: |_| Vec::new(),
        search_notes: |_| Vec::new(),
        note: |_| None,
        runner: |_| None,
        trials: None,
        subject: "",
        configs: &[],
        workload: |_, _, _, _| None,
        coordination: |_, _, _| None,
        settling_time: |_| Duration::ZERO,
        check: |_, _| Ok(()),
        checked: |_| None,
        parts: &[],
        tables: &[],
        title: "",
        results: &[],
        trade_off: None,
        warning_kinds: &[],
        main: &[],
    };
}

/// Returns a family's source of a client's commands, from the client's id and seed, and whether the run is checked.
type NewWorkload = fn(&Point, NodeId, u64, bool) -> Option<Box<dyn Workload>>;

/// Returns a family's part in a replica of a store, from the replica's settings and seed.
type NewCoordination = fn(&Point, &Config, u64) -> Option<Box<dyn Coordination>>;

/// The properties that the check of some runs has shown.
pub struct Checked {
    pub properties: String,
    /// True if they include linearizability.
    pub is_linearizable: bool,
    /// The part of the runs that the check had to leave out.
    pub gap: Option<String>,
}

/// A key of a result line, with a family's own figures below it.
pub struct LinePart {
    pub key: &'static str,
    pub of: Examine,
    pub(crate) schema: fn(&mut SchemaGenerator) -> Schema,
}

/// Returns the findings about a run, which is checked if the flag is set; `None` for a point of another family.
type Examine = fn(&Point, &Measured, bool) -> Result<Option<Findings>, WitnessViolation>;

/// A family's own results of a run.
#[derive(Default)]
pub struct Findings {
    /// The value of its part of the line.
    pub value: Json,
    /// The warnings that its check has found in passing. Any other warning has a rule in its row.
    pub warnings: Vec<PointWarning>,
    /// The commands that it has checked in place of a log.
    pub checked_commands: Option<u64>,
    /// True if the run's settings do not promise linearizability. A violation is then a warning, and no failure.
    pub excuses: bool,
    /// A violation in a run whose results are stored all the same.
    pub violation: Option<WitnessViolation>,
    /// True if the point was known to be unsafe before it ran. Its violation then makes the run invalid, but does not end it.
    pub is_known_unsafe: bool,
    /// The lost writes of each fault, if the family counts them; `None` for a count that it could not take.
    pub lost: Vec<Option<u64>>,
}

/// The trials of those protocols of a family that order no commands.
pub(crate) struct Trials {
    /// The key for the number of trials.
    pub(crate) count: &'static Key,
    /// Estimates the time that all trials of a point take on one core.
    pub(crate) estimate: fn(&Point) -> Duration,
    /// The help for a config that has `[[faults]]`.
    pub(crate) faults: &'static str,
    /// `None` if its nodes use no transport.
    pub(crate) serve_host: Option<ServeHost>,
    #[cfg(feature = "fuzzing")]
    pub(crate) feed_host: Option<fn(&Point, &[quorumbench_protocols::Frame])>,
}

/// A protocol or setting that a point needs to have a family's figures.
#[derive(Debug)]
pub struct Requirement {
    /// The words after "needs", in terms of the config.
    pub(crate) text: &'static str,
    pub(crate) is_met: fn(&Point) -> bool,
}

impl PartialEq for Requirement {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Requirement {}
