//! The type of a key, and the means to declare keys.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::spec::keys::condition::{Allows, Condition, when};
use crate::spec::keys::value::{AUTO, Kind, Value};
use crate::spec::parsing::error::{Complaint, Source, SpecError};
use crate::spec::settings::point::{Point, Run, blank};
use crate::spec::settings::protocol::ProtocolName;

/// A key of the config.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct Key {
    /// Section of the config; empty for top-level keys.
    pub section: &'static str,
    /// Name within the section.
    pub name: &'static str,
    /// Unique name among a point's coordinates: [`name`](Self::name), unless another key has it already.
    pub coordinate: &'static str,
    /// Type and range of the values.
    pub kind: Kind,
    /// Default, without quotes; `None` for a required key.
    pub default: Option<&'static str>,
    /// The value from which the default `auto` starts, if a run finds the value that it stands for.
    pub start: Option<&'static str>,
    /// Allows a list of values, which makes the key an axis of the experiment.
    pub axis: bool,
    /// Documentation, in one line.
    pub doc: &'static str,
    /// The name by which messages call the key, if that is not the stored one.
    pub usual_name: Option<&'static str>,
    /// True if the protocol that its section is named after has declared it.
    pub is_own: bool,
    /// True if a list of words is one value, which has spaces between them.
    pub takes_words: bool,
    /// True if `auto` may stand for a value, or a list of them, that the run finds.
    pub takes_auto: bool,
    /// True if `auto` is a rule of its own, which a list may compare with numbers.
    pub lists_auto: bool,
    /// True if a family has declared it, so that [`Point::get`] finds its value.
    pub is_of_family: bool,
    /// True if only protocols that order commands have it, whatever its condition.
    pub needs_commands: bool,
    /// True if a stream of gossip has it too, although it `needs_commands`.
    pub is_of_streams: bool,
    /// Overrides the rule for its section: true for a condition that users are given, false for a setting that they choose.
    pub is_given: Option<bool>,
    /// True if it sets up the measurement, like all keys of `[run]`.
    pub is_instrument: bool,
    pub condition: Option<Condition>,
    /// Stores a value in the field that the engine reads.
    pub apply: fn(&mut Draft, &Value),
}

/// The thing that a key describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    System,
    Workload,
    /// The measurement itself. No reported result may depend on such a key unless the config sets it.
    Instrument,
}

impl Subject {
    pub const fn name(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::Workload => "workload",
            Self::Instrument => "instrument",
        }
    }
}

impl Key {
    /// Returns the name with its section: `batch.commands`.
    pub fn full(&self) -> String {
        if self.section.is_empty() { self.name.to_owned() } else { format!("{}.{}", self.section, self.name) }
    }

    /// Returns the name that readers see: the field's word if there is one, and otherwise the stored name.
    pub fn label(&self) -> &'static str {
        self.usual_name.unwrap_or(self.name)
    }

    /// Returns that name with its section: `network.nic`.
    pub fn full_label(&self) -> String {
        self.usual_name.map_or_else(|| self.full(), |name| format!("{}.{name}", self.section))
    }

    /// Returns the type of the values. Unlike the field, it has the protocols that were registered as choices.
    pub fn values(&self) -> Kind {
        if self.kind == Kind::Choice(ProtocolName::CHOICES) { Kind::Choice(ProtocolName::choices()) } else { self.kind }
    }

    /// Returns true if users are given the key's value and do not choose it, so that no value is the best. That is the rule for the
    /// load, the network and the hardware.
    pub fn is_given(&self) -> bool {
        let is_of_watches = self.is_own && ["watchers", "prefixes"].contains(&self.name);
        let is_usually_given = ["load", "network", "cost", "replication", "run"].contains(&self.section);
        self.is_given.unwrap_or(is_usually_given || is_of_watches)
    }

    pub fn subject(&self) -> Subject {
        match self.section {
            _ if self.is_instrument => Subject::Instrument,
            "" | "run" | "question" => Subject::Instrument,
            "load" | "faults" | "replication" => Subject::Workload,
            "cluster" | "network" | "cost" => Subject::System,
            _ if self.is_given() => Subject::Workload,
            _ => Subject::System,
        }
    }

    /// Returns whether the key names nodes of a fault. Such a key takes a region or several ids too.
    pub(in crate::spec) fn takes_several_nodes(&self) -> bool {
        matches!(self.kind, Kind::Target(_)) && self.axis
    }

    /// Describes the key's values. The text completes "must be ...".
    pub(in crate::spec) fn expects(&self) -> String {
        if self.takes_words {
            return "`auto` or a list of words, without quotes or backslashes".into();
        }
        let several = if self.takes_several_nodes() { "; or a list of ids, or a region" } else { "" };
        let auto = if self.takes_auto { "`auto` or " } else { "" };
        format!("{auto}{}{several}", self.values())
    }

    /// Returns a list of its values as a config has it. Regions and words stand in lists of their own, or they would read back as
    /// one value.
    pub(in crate::spec) fn list_json(&self, values: &[Value]) -> Vec<Json> {
        let is_nested = (self.kind == Kind::Places || self.takes_words) && values.len() > 1;
        values.iter().map(|value| if is_nested { json!([value.to_json()]) } else { value.to_json() }).collect()
    }

    pub(in crate::spec) fn apply(&self, draft: &mut Draft, value: &Value) {
        // Until a run has found the values, the point has the one from which it starts.
        let is_open = *value == Value::Auto && (self.takes_auto && self.axis || self.start.is_some());
        let start = if is_open { self.start_value() } else { None };
        let value = start.as_ref().unwrap_or(value);
        if self.is_own && draft.point.cluster.protocol.name() == self.section {
            draft.point.settings = std::mem::take(&mut draft.point.settings).with(self.name, value.to_setting());
        }
        (self.apply)(draft, value);
    }

    /// Gives the key an effect only where the earlier `key` has one of these values.
    #[must_use]
    pub const fn when(self, key: &'static Self, allows: Allows) -> Self {
        self.only(when(key, allows))
    }

    /// Gives the key an effect only under a condition that has several rules, or that keys share.
    #[must_use]
    pub const fn only(self, condition: Condition) -> Self {
        Self { condition: Some(condition), ..self }
    }

    /// Marks a key that describes the workload, the failures, or the size that these require.
    #[must_use]
    pub const fn given(self) -> Self {
        Self { is_given: Some(true), ..self }
    }

    /// Marks a key of the load or the network that users choose.
    #[must_use]
    pub const fn chosen(self) -> Self {
        Self { is_given: Some(false), ..self }
    }

    /// Lets protocols that run trials have the key too.
    pub(in crate::spec) const fn without_commands(self) -> Self {
        Self { needs_commands: false, ..self }
    }

    /// Lets a stream of gossip have the key too.
    pub(in crate::spec) const fn with_streams(self) -> Self {
        Self { is_of_streams: true, ..self }
    }

    /// Marks a key that [`Point::get`] reads, and that therefore has no field.
    #[must_use]
    pub const fn of_family(self) -> Self {
        Self { is_of_family: true, ..self }
    }

    /// Marks a key of a family that runs trials.
    #[must_use]
    pub const fn of_trials(self) -> Self {
        self.of_family().without_commands()
    }

    #[must_use]
    pub const fn known_as(self, coordinate: &'static str) -> Self {
        Self { coordinate, ..self }
    }

    /// Sets the function that stores a value, where that is not one field of the point.
    #[must_use]
    pub const fn applied_by(self, apply: fn(&mut Draft, &Value)) -> Self {
        Self { apply, ..self }
    }

    #[must_use]
    pub const fn or_auto(self) -> Self {
        Self { takes_auto: true, ..self }
    }

    /// Makes `auto` the default, which starts from the value that the key was created with.
    #[must_use]
    pub const fn auto_by_default(self) -> Self {
        Self { takes_auto: true, start: self.default, default: Some(AUTO), ..self }
    }

    /// Marks a key that sets up the measurement, and describes neither the system nor its workload.
    #[must_use]
    pub const fn instrument(self) -> Self {
        Self { is_instrument: true, ..self }
    }

    pub(crate) const fn or_listed_auto(self) -> Self {
        Self { takes_auto: true, lists_auto: true, ..self }
    }

    pub(in crate::spec) const fn required(self) -> Self {
        Self { default: None, ..self }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.full_label())
    }
}

impl Point {
    /// Returns this point's value of an axis, if the axis applies.
    pub fn coordinate(&self, axis: &Key) -> Option<&Value> {
        self.coordinates.iter().find(|(name, _)| *name == axis.coordinate).map(|(_, value)| value)
    }

    pub(in crate::spec) fn add_coordinate(&mut self, axis: &Key, value: Value) {
        self.coordinates.push((axis.coordinate, value));
    }
}

impl Source<'_> {
    /// Creates the error for a complaint that continues a sentence which begins with `key`.
    pub(in crate::spec) fn error_of(&self, key: &Key, at: &Range<usize>, complaint: Complaint) -> SpecError {
        self.error(at, Some(key.full()), Complaint { message: format!("{key} {}", complaint.message), ..complaint })
    }
}

/// State that the keys are applied to, in the table's order.
#[derive(Clone, Debug)]
pub struct Draft {
    pub name: String,
    pub run: Run,
    pub point: Point,
}

impl Draft {
    pub(in crate::spec) fn blank() -> Self {
        Self { name: String::new(), run: blank(), point: blank() }
    }
}

/// Creates a key that takes one value.
pub const fn key(name: &'static str, kind: Kind, default: &'static str) -> Key {
    Key {
        section: "",
        name,
        coordinate: name,
        kind,
        default: Some(default),
        start: None,
        axis: false,
        doc: "",
        usual_name: None,
        is_own: false,
        takes_words: false,
        takes_auto: false,
        lists_auto: false,
        is_of_family: false,
        needs_commands: true,
        is_of_streams: false,
        is_given: None,
        is_instrument: false,
        condition: None,
        apply: |_, _| (),
    }
}

/// Creates a key that may have a list of values.
pub const fn axis(name: &'static str, kind: Kind, default: &'static str) -> Key {
    Key { axis: true, ..key(name, kind, default) }
}

/// Creates an axis that also takes `auto`.
pub(in crate::spec) const fn axis_or_auto(name: &'static str, kind: Kind, default: &'static str) -> Key {
    axis(name, kind, default).or_auto()
}

pub const fn count(min: u64, max: u64) -> Kind {
    Kind::Count { min, max }
}

pub const fn duration(min: Duration, max: Duration) -> Kind {
    Kind::Duration { min, max }
}

pub const fn size(min: u64, max: u64) -> Kind {
    Kind::Size { min, max }
}

/// Declares the keys and collects them in `ROWS`. First comes a function that marks each key, such as [`Key::of_family`]. A row
/// has the description for users, the key, and the point's field if it has one.
#[macro_export]
macro_rules! table {
    ($mark:path; $($section:literal { $(#[doc = $doc:literal] $id:ident = $key:expr $(=> $($field:ident).+)?;)+ })+) => {
        $($(#[allow(unreachable_pub, reason = "the crate above reads only some tables")] pub static $id: Key = Key {
            section: $section,
            doc: $doc.trim_ascii_start(),
            $(apply: |to, value| to.point.$($field).+ = value.get(),)?
            ..$mark($key)
        };)+)+
        /// All keys of this table, section by section.
        pub(super) const ROWS: &[&Key] = &[$($(&$id),+),+];
    };
}
pub use table;

/// Most points of an experiment. A longer expansion is probably a mistake in a list.
pub(in crate::spec) const MAX_POINTS: usize = 10_000;

/// The rounds that `run.repetitions = "auto"` begins with. Fewer tell too little about the noise.
pub const MIN_ROUNDS: usize = 10;
/// Most repetitions of a point.
pub const MAX_ROUNDS: usize = 1000;

/// Largest batch in bytes: far above any useful size, and small enough that a full window fits in memory.
pub const BATCH_BYTES: u64 = 64 << 20;
pub(in crate::spec) const BATCH_COMMANDS: u64 = 1 << 16;
/// Most slots of a window.
pub(in crate::spec) const MAX_SLOTS: usize = 1 << 16;

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(60 * 60);
pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);
