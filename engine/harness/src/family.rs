//! The description of a family: all that it adds to the engine.

use std::time::Duration;

use quorumbench_config::bundled::BundledConfig;
use quorumbench_config::bundled::SUBJECTS;
use quorumbench_config::installed::Installed;
use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::FAMILY_KEYS;
use quorumbench_config::spec::metrics::{FAMILY_KINDS, FAMILY_TABLES, ResultKind, Table};
use quorumbench_config::spec::{
    CONFLICTS, DESCRIBE, Describe, Key, NOTES, Point, ProtocolInfo, ProtocolName, SETTLING_TIMES, Spec,
    TRIALS_OF_FAMILIES, Trials,
};
use serde_json::Value as Json;

use crate::check::witness::WitnessViolation;
use crate::cluster::Measured;
use crate::cluster::faults::running::SYSTEM_RUNNER;
use crate::cluster::nodes::build::BUILDERS;
use crate::cluster::nodes::client::{NewWorkload, WORKLOADS};
use crate::cluster::nodes::replica::{COORDINATIONS, NewCoordination};
use crate::cluster::{Builder, SystemRunner};
use crate::diagnosis::doubts::FAMILY_WARNINGS;
use crate::diagnosis::doubts::WarningKind;
use crate::results::{PART_SCHEMAS, PartSchema};
use crate::results::{PointRecord, PointWarning};
use crate::runner::Runner;

static FAMILIES: Installed<&Family> = Installed::empty();

/// Returns the families of this program.
pub fn families() -> impl Iterator<Item = &'static Family> {
    FAMILIES.iter().copied()
}

/// Gives each layer its part of these families. Keys, metrics and exports follow their order.
///
/// # Panics
/// If families have been installed, or a config has been read.
pub fn install(list: impl IntoIterator<Item = &'static Family>) {
    FAMILIES.fill(list.into_iter());
    for &info in families().flat_map(|family| family.protocols) {
        assert!(ProtocolName::add(info), "families are installed before a config is read");
    }
    DESCRIBE.fill(families().filter_map(|family| family.describe));
    FAMILY_KEYS.fill(families().flat_map(|family| family.keys).copied());
    CONFLICTS.fill(families().map(|family| family.conflict));
    NOTES.fill(families().map(|family| family.note));
    SETTLING_TIMES.fill(families().map(|family| family.settling_time));
    TRIALS_OF_FAMILIES.fill(families().flat_map(|family| {
        let protocols = family.protocols.iter().copied().map(ProtocolName::of);
        protocols.filter(|protocol| !protocol.orders()).zip(family.trials.iter().cycle())
    }));
    FAMILY_TABLES.fill(families().flat_map(|family| family.tables).copied());
    FAMILY_KINDS.fill(families().flat_map(|family| family.results).copied());
    SUBJECTS.fill(families().flat_map(|family| family.configs).copied());
    BUILDERS.fill(families().flat_map(|family| family.builders).copied());
    SYSTEM_RUNNER.fill(families().filter_map(|family| family.system_runner));
    WORKLOADS.fill(families().map(|family| family.workload));
    COORDINATIONS.fill(families().map(|family| family.coordination));
    PART_SCHEMAS.fill(families().flat_map(|family| family.parts).map(|part| (part.key, part.schema)));
    FAMILY_WARNINGS.fill(families().flat_map(|family| family.warning_kinds));
}

/// Protocols or workloads that belong together. A family names what it has, and takes the rest from `EMPTY`.
pub struct Family {
    /// The facts of its protocols. Those of consensus are built into the crate `config`.
    pub protocols: &'static [&'static ProtocolInfo],
    /// The builder of each protocol with a log, by its name.
    pub builders: &'static [(&'static str, Builder)],
    /// Starts the members of outside systems.
    pub system_runner: Option<SystemRunner>,
    /// Parses the file that `--system` names.
    pub describe: Option<Describe>,
    /// The sections of the config, declared by `table!`.
    pub keys: &'static [&'static Key],
    /// Finds settings that exclude each other. It is asked about the points of all families.
    pub conflict: fn(&Point) -> Option<Conflict>,
    /// Says why a point cannot run with this build or on this machine. It is asked before a run, and not about stored ones.
    pub preflight: fn(&Point) -> Result<(), String>,
    /// Returns its notes about a whole run, such as all that it adds to a cluster.
    pub run_notes: fn(&Spec) -> Vec<String>,
    /// Returns its notes about a search in place of those, from the heaviest run of each candidate.
    pub search_notes: fn(&[Spec]) -> Vec<String>,
    /// Returns a note, shown before the run, on settings that hardly work at a point.
    pub note: fn(&Point) -> Option<String>,
    /// Returns its own way to run a point; `None` where clients send commands to a cluster, or the point is not its own.
    pub runner: fn(&Point) -> Option<&'static dyn Runner>,
    /// How its protocols that order no commands are measured, in trials without clients.
    pub trials: Option<Trials>,
    /// Its bundled configs, under the words by which `quorumbench list all` groups them.
    pub configs: &'static [(&'static str, &'static [BundledConfig])],
    /// Returns its own source of a client's commands; `None` if the point is not its own.
    pub workload: NewWorkload,
    /// Returns its part in a replica of a store, such as asking a quorum; `None` if the point is not its own.
    pub coordination: NewCoordination,
    /// Returns the time that its users' work may go on after the window, without a fault.
    pub settling_time: fn(&Point) -> Duration,
    /// Verifies its own properties of a run with commands, after those of the logs.
    pub check: fn(&Point, &Measured) -> Result<(), WitnessViolation>,
    /// Says what the check has shown of these runs, if any is its own.
    pub checked: fn(&[&PointRecord]) -> Option<Checked>,
    /// The parts that it adds to the result lines of commands.
    pub parts: &'static [LinePart],
    /// Metrics that it adds to the results of commands.
    pub tables: &'static [Table],
    /// The title of the report's section with these tables.
    pub title: &'static str,
    /// Kinds of result lines that only it has, with their metrics.
    pub results: &'static [&'static ResultKind],
    /// The rows of its warnings, with their rules, and of its losses and violations.
    pub warning_kinds: &'static [WarningKind],
    /// The metrics of an answer without a question, where a point has any of its `tables`.
    pub main: &'static [&'static str],
}

impl Family {
    pub const EMPTY: Self = Self {
        protocols: &[],
        builders: &[],
        system_runner: None,
        describe: None,
        keys: &[],
        conflict: |_| None,
        preflight: |_| Ok(()),
        run_notes: |_| Vec::new(),
        search_notes: |_| Vec::new(),
        note: |_| None,
        runner: |_| None,
        trials: None,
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
        warning_kinds: &[],
        main: &[],
    };
}

/// The properties that the check of some runs has shown.
pub struct Checked {
    pub properties: String,
    /// True if they include linearizability.
    pub is_linearizable: bool,
    /// The part of the runs that the check had to leave out.
    pub gap: Option<String>,
}

/// A key of a result line, with a family's own metrics below it.
pub struct LinePart {
    pub key: &'static str,
    pub of: Examine,
    pub schema: PartSchema,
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
