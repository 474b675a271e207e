//! The config: one [`Spec`], parsed from TOML, validated once, every default written out.
//!
//! - A config is a `name` and sections of keys; [`Spec::keys`] is the table of them. Unknown keys, values of the wrong type
//!   or out of range, and values that exclude each other are errors: a [`SpecError`] says where, and suggests a correction.
//! - Durations and sizes have units: `"50us"`, `"1m30s"`, `"64KiB"`, `"64KB"`. A missing or ambiguous unit, such as `64k`,
//!   is an error. Letter case and spelling are free where only one meaning is possible.
//! - Any axis may be a list. The experiment is the cross product of all lists, as typed [`Point`]s in the table's order
//!   (protocol, then replicas, and so on) with later keys varying fastest, each list in its own order.
//! - A key that does not apply to a combination makes no points there: open loops vary over `rate` but not over
//!   `outstanding`, closed loops the other way round. Such a key is absent from the [coordinates](Point::axes), and the
//!   typed field has its default. Setting a key to anything else is an error if it applies to no point, unless the config
//!   file sets it and an override changed the key that it depends on; a [note](Spec::note) then names it.
//! - `transport = "tcp"`, the default, uses `io_uring` where this machine provides rings, and tokio elsewhere. The same
//!   config may therefore expand to different points on different machines.
//! - With `rate = "auto"`, a point stands for a whole curve, whose rates `run` finds.
//! - Each `[[links]]` is a [`Link`]: it overrides `[network]` for one or several directed links.
//! - Each `[[disks]]` gives one replica another virtual disk than `[cost]` does.
//! - A file that `cost.sync`, `load.ycsb` or `network.round_trips` names is read once, and its content becomes the value.
//! - Each `[[faults]]` is one or several [`Fault`]s, injected into the cluster while each point is measured. Its lists and cases
//!   are axes too.
//! - `tune = ["batch.commands"]`, at the top, names the axes that `tune` may change.
//! - `[question]` names the figures of the run's answer, the axes by which it compares them, and its SLO.
//! - Overrides (`--set key=value`) replace values of the file; the last one wins.
//! - Equal settings compare equal however they are written: coordinates and [`Spec::to_toml`] use the shortest exact form.
//!
//! ```
//! use quorumbench_config::spec::{Arrival, Spec};
//!
//! let text = r#"
//!     name = "loops"
//!     [cluster]
//!     protocol = ["raft", "echo"]
//!     [load]
//!     arrival = ["poisson", "closed"]
//!     rate = [50_000, 100_000]
//! "#;
//! let spec = Spec::parse(text, "loops.toml", &["batch.commands=256".into()])?;
//! assert_eq!(spec.varied(), ["protocol", "arrival", "rate"]);
//!
//! // For each protocol, two rates of the open loop and one closed loop.
//! let points = spec.points();
//! assert_eq!(points.len(), 6);
//! assert_eq!(points[1].load.arrival, Arrival::Poisson { rate: 100_000.0 });
//! assert!(!points[2].load.arrival.is_open());
//! assert!(!points[2].axes().contains_key("rate"));
//! assert_eq!(points[5].batch.commands, 256);
//!
//! let error = Spec::parse("name = 'x'\n[batch]\ncomands = 1\n", "x.toml", &[]).unwrap_err();
//! assert!(error.to_string().starts_with("x.toml:3:1: unknown key `batch.comands`; did you mean `batch.commands`?"));
//! # Ok::<(), quorumbench_config::spec::SpecError>(())
//! ```

pub mod checks;
pub mod derived;
mod faults;
pub mod keys;
pub mod metrics;
pub mod parsing;
pub mod settings;

use std::collections::BTreeSet;
use std::path::Path;

pub use checks::caps::Cap;
use checks::ignored::Ignored;
pub use checks::names::{check_name, check_protocol_name};
pub use derived::auto_rate::{CurveRates, USUAL_RATES, curve_id, sets_auto_load, without_auto_load};
pub use derived::auto_repetitions::{StoppingRule, is_of_repetitions, without_repetitions};
pub use derived::congestion::quic_congestion_name;
pub use derived::estimate::protocols_with_trials;
pub use derived::estimate::{TRIALS_OF_FAMILIES, Trials};
pub use derived::room::{MAX_CONNECTIONS, Room};
pub use derived::settling::SETTLING_TIMES;
pub use derived::snapshots::{MIN_AUTO_SNAPSHOT_BYTES, MIN_AUTO_SNAPSHOT_SLOTS};
pub use derived::window::PARTIAL_BATCHES;
pub use faults::fault_values;
pub use faults::fewest_voters;
pub use keys::key::{Key, MAX_ROUNDS, MIN_ROUNDS, Subject};
pub use keys::own_keys::{kind_of, parse_setting};
use keys::point_keys;
pub use keys::schema::config_schema;
pub use keys::value::{Kind, Value};
pub use parsing::bundled_systems::BundledSystem;
pub use parsing::description_file::DescriptionFacts;
pub use parsing::description_file::{DescriptionFile, names_protocol};
pub use parsing::document::usual_name;
pub use parsing::error::{Complaint, Source, SpecError, nearest};
pub use parsing::expand::{CONFLICTS, NOTES};
pub use parsing::overrides::is_settable;
pub use parsing::question::{MAX_METRICS, Question, is_of_question, metric_help, without_question};
pub use parsing::stored_description::stored_description;
use parsing::tables::{List, Row};
pub use quorumbench_node::settings::units::{duration_ns, duration_text, size_bytes, size_text};
pub use quorumbench_node::settings::{Keys, OperationKind, SyncTimes, rounded};
use serde_json::{Map, Value as Json};
pub(crate) use settings::names::ArrivalName;
pub(crate) use settings::names::TRANSPORTS;
pub use settings::names::{
    Choice, CounterName, Durability, Emulation, EntryName, MachineName, Mover, Pin, Placement, PreloadName,
    QuicCongestion, ReadsMode, Rounds, SnapshotBasis, ThreadsName, TransportName, Wait,
};
pub use settings::network::{Link, Network, Way};
pub use settings::own::{OwnSetting, SettingForm, SystemFacts};
pub use settings::point::{Arrival, Batch, Cluster, FirstLeader, Load, Point, Reads, Run, Storage};
pub use settings::point::{Cost, TransportOptions};
pub use settings::protocol::ProtocolName;
pub use settings::protocol::{DESCRIBE, Describe};
pub use settings::protocol_info::{ExperimentKind, ProtocolInfo, Role};
pub use settings::regions::Regions;

pub use crate::fault_kinds::{Fault, FaultKind, FaultName, Nodes, Target};
use crate::sorting::InsertAll;
use crate::spec::metrics::Needs;
use crate::text::files::MAX_CONFIG;
use crate::text::json_text;

/// An experiment: a value or a list of values for every key.
#[derive(Clone, Debug, PartialEq)]
pub struct Spec {
    name: String,
    run: Run,
    points: Vec<Point>,
    /// Indices of `points` among all combinations; `None` if these are all.
    chosen: Option<Vec<usize>>,
    faults: Vec<Row>,
    links: Vec<Row>,
    disks: Vec<Row>,
    /// The axes that may be tuned, by their names as coordinates.
    tuned: Vec<&'static str>,
    question: Question,
    /// Parallel to the table of keys; no entry is empty.
    settings: Vec<Vec<Value>>,
    /// Keys that were given a list, even of one value.
    lists: Vec<&'static str>,
    /// Notes on what was made of the settings while they were read.
    notes: Vec<String>,
    /// Settings that overrides have left without effect.
    ignored: Vec<Ignored>,
}

impl Spec {
    /// Reads the config at `path`, with overrides such as `batch.commands=[1,64]`.
    pub fn load(path: &Path, overrides: &[String]) -> Result<Self, SpecError> {
        Self::parse(&read_text(path)?, &path.display().to_string(), overrides)
    }

    /// Parses a config; errors call it `file`.
    pub fn parse(text: &str, file: &str, overrides: &[String]) -> Result<Self, SpecError> {
        let document = Source { file: file.to_owned(), text };
        let overrides: Vec<_> = overrides.iter().map(|each| parsing::overrides::source(each)).collect();
        parsing::parse::read(&document, &overrides, false)
    }

    /// Returns the config of one protocol that has only these overrides.
    pub fn of_protocol(protocol: ProtocolName, overrides: &[String]) -> Result<Self, SpecError> {
        Self::parse(&format!("name = 'defaults'\ncluster.protocol = '{protocol}'"), "the defaults", overrides)
    }

    /// Reads back the output of [`resolved`](Self::resolved), from this version or an earlier one. Errors call it `file`.
    pub fn from_resolved(resolved: &Json, file: &str) -> Result<Self, SpecError> {
        let text = parsing::resolved::to_toml(resolved, file)?;
        parsing::parse::read(&Source { file: file.to_owned(), text: &text }, &[], true)
    }

    /// All keys, in the order of a written-out config.
    pub fn keys() -> &'static [&'static Key] {
        point_keys()
    }

    /// The experiment's name, which is valid as part of a folder's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Warm-up, duration, repetitions and seed of each point's runs. With `auto`, these are the values that a run starts with.
    pub fn run(&self) -> Run {
        self.run
    }

    /// Returns the rule that ends the run; `None` if the config sets a number of repetitions.
    pub fn stopping_rule(&self) -> Option<StoppingRule> {
        (self.values(&keys::REPETITIONS) == [Value::Auto]).then(|| self.settling_rule())
    }

    /// Returns `run.precision` and `run.budget`.
    pub fn settling_rule(&self) -> StoppingRule {
        let budget: Option<std::time::Duration> = self.values(&keys::BUDGET)[0].get();
        StoppingRule {
            precision: self.values(&keys::PRECISION)[0].get(),
            budget: budget.unwrap_or_else(|| derived::auto_repetitions::auto_budget(&self.points, self.run)),
        }
    }

    /// Returns each point's share of `run.budget`. A curve whose rates are still to be found counts as [`USUAL_RATES`] points.
    pub fn budget_per_point(&self) -> std::time::Duration {
        let points: u32 = self.points.iter().map(|point| if point.has_auto_rate() { USUAL_RATES } else { 1 }).sum();
        self.settling_rule().budget / points.max(1)
    }

    /// Returns the metrics that the config's question names.
    pub fn metrics(&self) -> &[metrics::Metric] {
        &self.question.metrics
    }

    /// All combinations, no two alike, in the table's order with later keys varying fastest.
    pub fn points(&self) -> Vec<Point> {
        self.points.clone()
    }

    /// Keeps only some of the [points](Self::points), given by their indices.
    #[must_use]
    pub fn only(mut self, places: &[usize]) -> Self {
        let before = self.chosen.take().unwrap_or_else(|| (0..self.points.len()).collect());
        let all = before.into_iter().zip(std::mem::take(&mut self.points)).enumerate();
        let kept = all.filter(|(place, _)| places.contains(place)).map(|(_, point)| point);
        let (chosen, points) = kept.unzip();
        Self { chosen: Some(chosen), points, ..self }
    }

    /// Returns the config with all its points, including those that [`only`](Self::only) left out.
    #[must_use]
    pub fn whole(&self) -> Self {
        if self.chosen.is_none() { self.clone() } else { self.expanded_anew() }
    }

    /// Returns the config with the points of its settings.
    fn expanded_anew(&self) -> Self {
        let points = Self::from_resolved(&self.resolved(), &self.name).expect("a config reads back").points;
        Self { points, chosen: None, ..self.clone() }
    }

    /// Returns whether the rates of some points are still to be found.
    pub fn has_auto_rate(&self) -> bool {
        self.points.iter().any(Point::has_auto_rate)
    }

    /// Returns the config with the rates of all curves as its list, and only each curve's own as points. Closed loops stay.
    pub fn with_rates(&self, rates: &CurveRates) -> Result<Self, SpecError> {
        let mut spec = Self { chosen: None, ..self.clone() };
        spec.settings[keys::position(&keys::RATE)] = derived::auto_rate::union(rates);
        spec.points = Self::from_resolved(&spec.resolved(), &self.name)?.points;
        let before: BTreeSet<String> = self.points.iter().map(Point::curve_id).collect();
        let is_kept = |point: &Point| match point.load.arrival.rate() {
            Some(rate) if point.has_load() => rates.get(&point.curve_id()).is_some_and(|rates| rates.contains(&rate)),
            _ => before.contains(&point.curve_id()),
        };
        let places: Vec<usize> = (0..spec.points.len()).filter(|&place| is_kept(&spec.points[place])).collect();
        Ok(spec.only(&places))
    }

    /// Indices that [`only`](Self::only) kept, among all combinations; `None` if nothing was left out.
    pub fn chosen(&self) -> Option<&[usize]> {
        self.chosen.as_deref()
    }

    /// The faults of the first point. All points have the same, unless faults have lists or cases: see [`Point::faults`].
    pub fn faults(&self) -> Vec<Fault> {
        self.points.first().map(|point| point.faults.clone()).unwrap_or_default()
    }

    /// The axes listed in the config's `tune`, in its order, which `tune` may change. `run` treats them like
    /// any other axis.
    pub fn tuned(&self) -> Vec<&'static Key> {
        let key = |name: &&str| point_keys().iter().copied().find(|key| key.coordinate == *name);
        self.tuned.iter().filter_map(key).collect()
    }

    /// The values of a key: exactly one, unless the axis varies.
    ///
    /// # Panics
    /// If the key is not one of [`keys`](Self::keys).
    pub fn values(&self, key: &Key) -> &[Value] {
        &self.settings[keys::position(key)]
    }

    /// Returns whether the config gives this key a list, even one of a single value.
    pub fn is_list(&self, key: &Key) -> bool {
        self.lists.contains(&key.coordinate)
    }

    /// Axes with more than one value, by their coordinate names. Axes that apply to no point are left out.
    pub fn varied(&self) -> Vec<&'static str> {
        let lists = point_keys().iter().zip(&self.settings).filter(|(_, values)| values.len() > 1);
        let lists = lists.filter(|(key, _)| self.points.iter().any(|point| point.coordinate(key).is_some()));
        lists.map(|(key, _)| key.coordinate).chain(faults::varied(&self.faults)).collect()
    }

    /// Returns a point's coordinates on the axes that vary, such as `protocol=raft/rate=1000`.
    pub fn label(&self, point: &Point) -> String {
        let coordinate = |axis| point.coordinates.iter().find(|(name, _)| *name == axis);
        let coordinates = self.varied().into_iter().filter_map(coordinate);
        coordinates.map(|(axis, value)| format!("{axis}={}", json_text(&value.to_json()))).collect::<Vec<_>>().join("/")
    }

    /// Returns whether any point has what the figures of a table need.
    pub fn has(&self, needs: Needs) -> bool {
        self.points.iter().any(|point| {
            let (kind, faults) = (point.cluster.protocol.experiment(), point.faults());
            match needs {
                Needs::Commands => point.has_load(),
                Needs::Counting => point.counter != CounterName::Off,
                Needs::Regions => point.has_clients_in_several_regions(),
                Needs::Keys => kind == ExperimentKind::Commands && point.cluster.machine == MachineName::Kv,
                Needs::Faults => !faults.is_empty() || point.observes_faults(),
                Needs::Split => faults.iter().any(|fault| matches!(fault.kind, FaultKind::Split { .. })),
                Needs::Own(requirement) => (requirement.is_met)(point),
            }
        })
    }

    /// Returns notes to show before the run, if any: settings that some points ignore, and timeouts that are short for the
    /// emulated links.
    pub fn note(&self) -> Option<String> {
        let mut notes = self.notes.clone();
        notes.extend(
            self.ignored.iter().chain(&Ignored::at_some_points(&self.settings, &self.points)).map(Ignored::note),
        );
        notes.extend(self.passed_over().into_iter().chain(derived::systems::notes(&self.settings)));
        for note in self.points.iter().flat_map(parsing::expand::notes) {
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
        (!notes.is_empty()).then(|| notes.join("\nnote: "))
    }

    /// Returns a note if some points ignore a setting and that changes what is measured.
    fn passed_over(&self) -> Option<String> {
        let processes = Value::Choice(Placement::Processes.name());
        let shared = self.points.iter().filter(|point| point.shares_memory()).count();
        (shared > 0 && self.values(&keys::PLACEMENT).contains(&processes)).then(|| {
            format!(
                "{} {} is skipped at {shared} of {} points of {}, those with {} \"{}\": processes share no memory",
                keys::PLACEMENT,
                processes.to_toml(),
                self.points.len(),
                self.name,
                keys::TRANSPORT,
                TransportName::Mem.name(),
            )
        })
    }

    /// Returns the full names of the keys, and the lists of tables, that the config sets and overrides have left without effect.
    pub fn ignored(&self) -> Vec<String> {
        self.ignored.iter().flat_map(|ignored| ignored.names.clone()).collect()
    }

    /// Returns the conditions of the config's SLO, with commas between them; `None` if it has none.
    pub fn slo(&self) -> Option<String> {
        self.question.slo()
    }

    /// Explains why this machine provides no ring, where that decides the transport of a point.
    pub fn fallback(&self) -> Option<String> {
        let is_fallback = |point: &Point| {
            let is_decided_here =
                point.cluster.placement != Placement::Hosts && point.cluster.protocol.info().uses_transports;
            point.cluster.transport == TransportName::TokioTcp && is_decided_here
        };
        if !self.lists_tcp() || !self.points.iter().any(is_fallback) {
            return None;
        }
        let (why, tcp) = (derived::tcp::missing(&self.settings)?, Value::Choice(settings::names::TCP.name).to_toml());
        Some(format!("{why}, and is what {} {tcp} is here", keys::TRANSPORT))
    }

    /// Returns whether the config leaves the choice between `uring` and `tokio-tcp` to the program.
    pub fn lists_tcp(&self) -> bool {
        derived::tcp::is_among(self.values(&keys::TRANSPORT))
    }

    /// Returns the config for other machines, with `tcp` replaced by what it is where they have rings, or lack them.
    #[must_use]
    pub fn with_rings(&self, has_rings: bool) -> Self {
        let here = derived::tcp::transport(&self.settings, || derived::tcp::missing(&self.settings).is_none());
        let there = derived::tcp::transport(&self.settings, || has_rings);
        let spec = Self { settings: derived::tcp::settled_as(&self.settings, there), ..self.clone() }.expanded_anew();
        if self.chosen.is_none() {
            return spec;
        }
        let identity = |point: &Point, transport: TransportName| {
            let mut axes = point.axes();
            axes.retain(|axis, _| {
                ![&keys::TRANSPORT, &keys::ZERO_COPY_THRESHOLD].iter().any(|key| key.coordinate == axis)
            });
            (transport.name(), Json::Object(axes).to_string(), point.transport_options.zero_copy_threshold)
        };
        let mut chosen = BTreeSet::new();
        for point in &self.points {
            chosen.insert(identity(point, point.cluster.transport));
            chosen.extend((point.cluster.transport == here).then(|| identity(point, there)));
        }
        let is_chosen = |point: &Point| chosen.contains(&identity(point, point.cluster.transport));
        let places: Vec<usize> = (0..spec.points.len()).filter(|&place| is_chosen(&spec.points[place])).collect();
        spec.only(&places)
    }

    /// Returns the override that sets a key to the config's values.
    pub fn override_of(&self, key: &Key) -> String {
        let values = self.values(key);
        let text = toml_texts(key, values).join(",");
        if self.is_list(key) || values.len() > 1 {
            format!("{}=[{text}]", key.full())
        } else {
            format!("{}={text}", key.full())
        }
    }

    /// Returns whether the key has an effect at some point.
    pub fn uses(&self, key: &Key) -> bool {
        let is_open = |point: &&Point| !derived::systems::is_decided(key, point.cluster.protocol, &self.settings);
        self.points.iter().filter(is_open).any(|point| key.applies_to(point))
    }

    /// Every key's value or list, defaults included, nested by section.
    pub fn resolved(&self) -> Json {
        let json = |key: &Key, values: &[Value]| match values {
            [value] => value.to_json(),
            values => key.list_json(values).into(),
        };
        let table = |section: &str| -> Map<String, Json> {
            let keys = self.written().filter(|(key, _)| key.section == section);
            keys.map(|(key, values)| (key.name.to_owned(), json(key, values))).insert_all()
        };
        let mut root = table("");
        if !self.tuned.is_empty() {
            root.insert(keys::TUNE.name.into(), self.tuned().iter().map(|key| key.full()).collect());
        }
        let sections = keys::sections().into_iter().map(|section| (section, table(section)));
        let sections = sections.chain([(keys::METRICS.section, self.question.table())]);
        root.extend(sections.filter(|(_, keys)| !keys.is_empty()).map(|(name, keys)| (name.to_owned(), keys.into())));
        let lists = self.lists().into_iter().filter(|(_, rows)| !rows.is_empty());
        root.extend(lists.map(|(list, rows)| (list.name.to_owned(), rows.iter().map(Row::table).collect())));
        root.into()
    }

    /// Returns the defaults of the keys in [`resolved`](Self::resolved), nested alike.
    pub fn defaults(&self) -> Json {
        let mut root = Json::Null;
        for (key, default) in self.written().filter_map(|(key, _)| Some((key, key.default_value()?))) {
            root[key.section][key.name] = default.to_json();
        }
        root
    }

    /// The config as TOML with every default written out; it reads back as this spec.
    pub fn to_toml(&self) -> String {
        let mut lines = Vec::new();
        let mut section = "";
        for (key, values) in self.written() {
            if key.section != section {
                section = key.section;
                lines.push(format!("\n[{section}]"));
            }
            let texts = toml_texts(key, values);
            let value =
                if self.is_list(key) || texts.len() > 1 { format!("[{}]", texts.join(", ")) } else { texts.concat() };
            lines.push(format!("{} = {value}", key.name));
            // `tune` is a top-level key, which TOML requires before the first section.
            if key.section.is_empty() && !self.tuned.is_empty() {
                let names: Vec<_> = self.tuned().iter().map(|key| format!("\"{}\"", key.full())).collect();
                lines.push(format!("{} = [{}]", keys::TUNE.name, names.join(", ")));
            }
        }
        let question = self.question.table();
        lines.extend((!question.is_empty()).then(|| format!("\n[{}]", keys::METRICS.section)));
        lines.extend(question.iter().map(|(key, list)| format!("{key} = {list}")));
        for (list, row) in self.lists().into_iter().flat_map(|(list, rows)| rows.iter().map(move |row| (list, row))) {
            lines.push(format!("\n[[{}]]", list.name));
            let table = row.table();
            lines.extend(row.entries().map(|(key, _)| format!("{} = {}", key.name, table[key.name])));
        }
        lines.join("\n") + "\n"
    }

    /// Returns a line for each table with the keys that differ from their defaults and have an effect, and for each fault and link.
    pub fn changes(&self) -> Vec<String> {
        let is_changed =
            |(key, values): &(&Key, &Vec<Value>)| key.default_value().is_some_and(|usual| **values != [usual]);
        let ignored = self.ignored();
        let has_effect =
            |key: &Key| !ignored.contains(&key.full_label()) && parsing::expand::has_effect(key, &self.settings);
        let changed: Vec<_> = self.written().filter(is_changed).filter(|(key, _)| has_effect(key)).collect();
        let setting = |(key, values): &(&Key, &Vec<Value>)| {
            format!("{}={}", key.label(), values.iter().map(Value::to_string).collect::<Vec<_>>().join(","))
        };
        let tables = changed.chunk_by(|(one, _), (other, _)| one.section == other.section);
        let tables = tables
            .map(|keys| format!("[{}] {}", keys[0].0.section, keys.iter().map(setting).collect::<Vec<_>>().join(" ")));
        let rows = self.lists().into_iter().flat_map(|(list, rows)| rows.iter().map(move |row| (list, row)));
        let rows = rows.map(|(list, row)| {
            let settings = row.entries().map(|(key, values)| setting(&(key, &values.to_vec())));
            format!("[[{}]] {}", list.name, settings.collect::<Vec<_>>().join(" "))
        });
        tables.chain(rows).collect()
    }

    /// Returns the keys with their values, except the own keys of protocols that the config does not name.
    fn written(&self) -> impl Iterator<Item = (&'static Key, &Vec<Value>)> {
        let is_named = |key: &Key| self.values(&keys::PROTOCOL).contains(&Value::Choice(key.section));
        point_keys().iter().copied().zip(&self.settings).filter(move |(key, _)| !key.is_own || is_named(key))
    }

    /// The config's lists of tables, with the rows of each.
    fn lists(&self) -> [(&'static List, &[Row]); 3] {
        [(&derived::links::LIST, &self.links), (&derived::disks::LIST, &self.disks), (&faults::LIST, &self.faults)]
    }
}

/// Returns a key's values as the items of a list in TOML.
fn toml_texts(key: &Key, values: &[Value]) -> Vec<String> {
    let text = |(value, json): (&Value, Json)| if json.is_array() { json.to_string() } else { value.to_toml() };
    values.iter().zip(key.list_json(values)).map(text).collect()
}

pub(crate) fn read_text(path: &Path) -> Result<String, SpecError> {
    MAX_CONFIG.read_to_string(path).map_err(|why| SpecError::unreadable(path.display().to_string(), &why))
}

/// Returns whether the text of a config gives a key a value, even if that is its default.
pub fn sets_key(config: &str, key: &Key) -> bool {
    let source = Source { file: String::new(), text: config };
    let document = parsing::document::read_document(&source, None, &mut parsing::error::Mistakes::default());
    document.is_ok_and(|document| document.written.iter().any(|written| written.key.full() == key.full()))
}

/// The question that a config answers, taken from the comment on its first line.
pub fn question(config: &str) -> Option<&str> {
    Some(config.lines().next()?.strip_prefix('#')?.trim())
}
