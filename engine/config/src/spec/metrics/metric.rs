//! The type of a metric, and the means to declare metrics.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use serde_json::Value as Json;

use super::counters::{self, COUNTERS, CounterMetric};
use super::quantiles::{percentile_at, quantile, split_phase, split_place};
use super::void;
use crate::text::{NONE, bytes_text, folded, rate_text, share_text, thousands, three_digits, time_text};

/// A metric of stored results, with its name, its place and its unit.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct Metric {
    /// Name, as in `--metric`.
    pub name: &'static str,
    /// True if more is better; otherwise less is better.
    pub more_is_better: bool,
    /// True if the metric is compared by default.
    pub by_default: bool,
    /// Unit of the values.
    pub unit: Unit,
    /// A noun phrase that says what the metric is.
    pub definition: &'static str,
    /// Place in a result line, as a JSON pointer (RFC 6901). `*` stands for the index of a fault.
    pub place: &'static str,
    /// A second place. The metric is the larger of both values.
    pub(crate) second_place: Option<&'static str>,
    pub scale: Scale,
    pub combine: Combine,
    /// Order in which narrow terminals drop the metric: the highest rank first, and never rank 0.
    pub rank: u8,
    /// Places of the value that theory predicts. The first that a line has counts.
    theories: [Option<&'static str>; 2],
    /// Place of a number that must be above zero in some line for the terminal to show the metric.
    pub shown_if: Option<&'static str>,
    /// Place of a flag, or of a count, that puts the metric in doubt.
    pub doubted_if: Option<&'static str>,
    /// Place of a count without which the metric is not measured.
    measured_if: Option<&'static str>,
    /// Places of further values that a limit on the metric applies to.
    also_limited: &'static [&'static str],
    /// Tells whether a fault of a line should have come to a value. Without one, it then has the worst of all.
    is_awaited: fn(&Json, usize) -> bool,
    /// A setting or flag without which the metric is not measured; empty if its table's needs suffice.
    pub(super) option: &'static str,
    /// The axis that sets the length of its unit, such as a round. Values at different settings of that axis do not compare.
    pub unit_axis: Option<&'static str>,
    /// True for a time that is counted in protocol periods.
    pub is_in_periods: bool,
    /// True for a share of the trials.
    pub is_share_of_trials: bool,
    /// For a time that some trials never come to, the name of the share of the trials that do.
    pub finished_in: Option<&'static str>,
    /// True in a table that lists the metric of an earlier kind of results again.
    pub(super) is_repeated: bool,
}

/// Unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Commands a second.
    PerSecond,
    /// Nanoseconds.
    Nanoseconds,
    /// Anything else.
    Number,
}

/// The kind of a metric's values, which decides how they are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scale {
    PerSecond,
    Time,
    /// A share of 1.
    Share,
    /// A share that is stored in percent.
    Percent,
    /// A multiple of another metric.
    Times,
    Bytes,
    Number,
}

/// The way in which the values of repetitions become one. Of several faults the worst counts, unless values add up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Combine {
    Median,
    /// For counts of losses or violations, which a median would hide.
    Sum,
    /// For upper limits.
    Worst,
}

/// Rank of a metric that reports show, and terminals only if it is asked for.
pub const IN_REPORTS: u8 = 100;
/// Rank of a metric that tables show only if it is asked for.
pub const ON_REQUEST: u8 = 200;

impl Unit {
    /// Returns the unit's name for exports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::PerSecond => "commands/s",
            Self::Nanoseconds => "ns",
            Self::Number => "",
        }
    }
}

impl Scale {
    /// Returns the name of the unit in which a metric's values are given.
    pub const fn name(self) -> &'static str {
        match self {
            Self::PerSecond => "commands/s",
            Self::Time => "ns",
            Self::Share | Self::Percent => "share",
            Self::Times => "ratio",
            Self::Bytes => "bytes",
            Self::Number => "",
        }
    }
}

impl Combine {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Median => "median",
            Self::Sum => "sum",
            Self::Worst => "worst",
        }
    }
}

/// Creates a metric of which less is better.
pub const fn less(name: &'static str, place: &'static str, scale: Scale, definition: &'static str) -> Metric {
    Metric {
        name,
        more_is_better: false,
        by_default: false,
        unit: match scale {
            Scale::PerSecond => Unit::PerSecond,
            Scale::Time => Unit::Nanoseconds,
            _ => Unit::Number,
        },
        definition,
        place,
        second_place: None,
        scale,
        combine: Combine::Median,
        rank: IN_REPORTS,
        theories: [None; 2],
        shown_if: None,
        doubted_if: None,
        measured_if: None,
        also_limited: &[],
        is_awaited: |_, _| false,
        option: "",
        unit_axis: None,
        is_in_periods: false,
        is_share_of_trials: false,
        finished_in: None,
        is_repeated: false,
    }
}

/// Creates a metric of which more is better.
pub const fn more(name: &'static str, place: &'static str, scale: Scale, definition: &'static str) -> Metric {
    Metric { more_is_better: true, ..less(name, place, scale, definition) }
}

impl Metric {
    /// The least share of the trials that must come to a time for it to meet a limit. See [`Self::finished_in`].
    pub const MIN_FINISHED: f64 = 0.95;

    #[must_use]
    pub const fn rank(self, rank: u8) -> Self {
        Self { rank, ..self }
    }

    #[must_use]
    pub const fn compared(self) -> Self {
        Self { by_default: true, ..self }
    }

    #[must_use]
    pub const fn or_larger(self, place: &'static str) -> Self {
        Self { second_place: Some(place), ..self }
    }

    #[must_use]
    pub const fn summed(self) -> Self {
        Self { combine: Combine::Sum, ..self }
    }

    #[must_use]
    pub const fn at_worst(self) -> Self {
        Self { combine: Combine::Worst, ..self }
    }

    #[must_use]
    pub const fn theory(self, place: &'static str) -> Self {
        Self { theories: [Some(place), None], ..self }
    }

    #[must_use]
    pub const fn or_theory(self, place: &'static str) -> Self {
        Self { theories: [self.theories[0], Some(place)], ..self }
    }

    #[must_use]
    pub const fn shown_if(self, place: &'static str) -> Self {
        Self { shown_if: Some(place), ..self }
    }

    #[must_use]
    pub const fn unless_zero(self) -> Self {
        self.shown_if(self.place)
    }

    #[must_use]
    pub const fn doubted_if(self, place: &'static str) -> Self {
        Self { doubted_if: Some(place), ..self }
    }

    #[must_use]
    pub const fn measured_if(self, place: &'static str) -> Self {
        Self { measured_if: Some(place), ..self }
    }

    pub(crate) const fn also_limited(self, places: &'static [&'static str]) -> Self {
        Self { also_limited: places, ..self }
    }

    #[must_use]
    pub const fn awaited(self, is_awaited: fn(&Json, usize) -> bool) -> Self {
        Self { is_awaited, ..self }
    }

    #[must_use]
    pub const fn only_with(self, option: &'static str) -> Self {
        Self { option, ..self }
    }

    #[must_use]
    pub const fn in_units_of(self, axis: &'static str) -> Self {
        Self { unit_axis: Some(axis), ..self }
    }

    #[must_use]
    pub const fn in_periods(self) -> Self {
        Self { is_in_periods: true, ..self }
    }

    #[must_use]
    pub const fn of_trials(self) -> Self {
        Self { is_share_of_trials: true, ..self }
    }

    #[must_use]
    pub const fn finished_in(self, share: &'static str) -> Self {
        Self { finished_in: Some(share), ..self }
    }

    #[must_use]
    pub const fn repeated(self) -> Self {
        Self { is_repeated: true, ..self }
    }

    /// Returns true for a mean over trials, or over commands.
    pub fn is_mean(self) -> bool {
        self.place.ends_with("/mean")
    }

    /// Returns the p99 of the trials of which this is the mean.
    pub fn p99_of_trials(self, line: &Json) -> Option<f64> {
        line.pointer(self.place.strip_suffix("/mean")?)?["p99"].as_f64()
    }

    /// Returns this latency, or the errors, of the clients in one region; `None` for any other metric.
    pub fn in_region(self, region: &str) -> Option<Self> {
        let is_by_region = self.place.starts_with("/response_ns/") || self.place == "/errors";
        (is_by_region && !folded(region).is_empty() && !region.contains('@')).then(|| Self {
            name: interned(format!("{}@{region}", self.name)),
            definition: interned(format!("{} in {region}", self.definition)),
            place: interned(format!("/regions/each/{}{}", folded(region), self.place)),
            second_place: None,
            shown_if: None,
            ..self
        })
    }

    /// Returns a metric of one member of a running cluster, by the head of its column.
    pub fn of_member(column: &str, endpoint: &str) -> Option<Self> {
        let (place, scale, combine) = match column {
            "requests" => ("response_ns/count".into(), Scale::Number, Combine::Sum),
            "errors" => (column.into(), Scale::Number, Combine::Sum),
            "p50" | "p99" => (format!("response_ns/{column}"), Scale::Time, Combine::Median),
            "max" => (format!("response_ns/{column}"), Scale::Time, Combine::Worst),
            "downtime" | "unreachable" => (format!("{column}_ns"), Scale::Time, Combine::Worst),
            _ => return None,
        };
        let name = interned(format!("{column} at {endpoint}"));
        Some(Self { combine, ..less(name, interned(format!("/system/members/{endpoint}/{place}")), scale, name) })
    }

    /// Returns the metric of a protocol's own counter, by a name such as `count.retries`; `None` for any other name.
    pub(super) fn of_counter(name: &str) -> Option<Self> {
        let CounterMetric { name, place, definition } = CounterMetric::named(name)?;
        Some(less(interned(name), interned(place), Scale::Number, interned(definition)).rank(1))
    }

    /// Returns the metrics of all counters that any of these lines has.
    pub fn of_counters<'a>(lines: impl IntoIterator<Item = &'a Json>) -> Vec<Self> {
        counters::names_in(lines).iter().filter_map(|name| Self::of_counter(name)).collect()
    }

    pub(super) fn is_of_counter(self) -> bool {
        self.place.starts_with(COUNTERS)
    }

    pub fn region(self) -> Option<&'static str> {
        self.name.split_once('@').map(|(_, region)| region)
    }

    /// Returns words such as `lost (it needs --check)`, for a metric that was not measured.
    pub fn as_absent(self) -> String {
        let label = self.label();
        if self.option.is_empty() { label.to_owned() } else { format!("{label} (it needs {})", self.option) }
    }

    /// Returns the value in a result line; `None` if the line has none.
    pub fn of(self, line: &Json) -> Option<f64> {
        self.rank_value(line).filter(|value| value.is_finite())
    }

    /// Returns the value for comparisons: infinity if it is missing because the repetition never came to a result.
    pub fn rank_value(self, line: &Json) -> Option<f64> {
        if self.measured_if.is_some_and(|place| self.at(line, place) == Some(0.0)) {
            return None;
        }
        if !self.is_of_faults() {
            let value = self.places().filter_map(|place| self.at(line, place)).reduce(f64::max);
            return value.or_else(|| self.places().any(|place| self.is_missed(line, place)).then_some(f64::INFINITY));
        }
        let faults = line["faults"].as_array().map_or(0, Vec::len);
        let values = (0..faults).filter_map(|fault| self.of_fault(line, fault));
        values.reduce(|a, b| if self.combine == Combine::Sum { a + b } else { self.worse(a, b) })
    }

    /// Returns the value that a limit is held against.
    pub fn limited_value(self, line: &Json) -> Option<f64> {
        let further = self.also_limited.iter().filter_map(|place| self.at(line, place)).reduce(|a, b| self.worse(a, b));
        // A running cluster whose timeline shows no fault has only the further values. Older lines lack a downtime of zero.
        if line["timeline"].is_object() && line["faults"][0].is_null() && self.is_of_faults() {
            return further.or(["no-service", "affected"].contains(&self.name).then_some(0.0));
        }
        let value = self.rank_value(line)?;
        Some(further.map_or(value, |further| self.worse(value, further)))
    }

    /// Returns the value for comparisons after one fault of a line.
    pub fn of_fault(self, line: &Json, fault: usize) -> Option<f64> {
        let value =
            self.places().filter_map(|place| self.at(line, &place.replace('*', &fault.to_string()))).reduce(f64::max);
        let worst = if self.more_is_better { 0.0 } else { f64::INFINITY };
        value.or_else(|| {
            (line["faults"][fault]["gap_ns"].is_number() && (self.is_awaited)(line, fault)).then_some(worst)
        })
    }

    /// Returns true for a downtime that lasted from one fault of a line until the end of the run.
    pub fn has_lasted_after(self, line: &Json, fault: usize) -> bool {
        let mut outages = self.places().filter_map(|place| place.strip_suffix("/length_ns"));
        outages
            .any(|outage| line.pointer(&outage.replace('*', &fault.to_string())).is_some_and(|it| it["lasted"] == true))
    }

    /// Returns the same for any of its faults.
    pub fn has_lasted(self, line: &Json) -> bool {
        (0..line["effects"].as_array().map_or(0, Vec::len)).any(|fault| self.has_lasted_after(line, fault))
    }

    /// Returns the value that theory predicts for a result line.
    pub fn theory_of(self, line: &Json) -> Option<f64> {
        self.theories.into_iter().flatten().find_map(|place| line.pointer(place)?.as_f64())
    }

    /// Returns true if the value leaves out cases that had not ended with their trial. It then meets no limit.
    pub fn is_unfinished(self, line: &Json) -> bool {
        self.doubted_if.and_then(|place| line.pointer(place)?.as_u64()).is_some_and(|cases| cases > 0)
    }

    /// Returns the worse of two values.
    pub fn worse(self, one: f64, other: f64) -> f64 {
        if self.more_is_better { one.min(other) } else { one.max(other) }
    }

    /// Returns half of the 95 % interval, if the metric is a mean over trials.
    pub fn half_interval(self, line: &Json) -> Option<f64> {
        self.places().find_map(|place| line.pointer(place.strip_suffix("/mean")?)?.get("half_interval")?.as_f64())
    }

    /// Returns the percentile's key in a distribution, such as `p99_9`, if the metric is a response time.
    pub fn percentile(self) -> Option<&'static str> {
        self.place.strip_prefix("/response_ns/").filter(|key| key.starts_with('p'))
    }

    /// Returns the quantile, if the metric is a percentile of response times.
    pub fn quantile(self) -> Option<f64> {
        let (times, percent) = split_place(self.place)?;
        let part = times.strip_suffix("/response_ns")?;
        (part == split_phase(self.place).0 || part.contains("/each/")).then(|| quantile(percent))
    }

    /// Returns the number of commands that a response time in this line is of.
    pub fn commands(self, line: &Json) -> Option<u64> {
        line.pointer(self.place.rsplit_once('/')?.0)?.get("count")?.as_u64()
    }

    /// Returns how many of these commands were never answered.
    pub fn errors(self, line: &Json) -> Option<u64> {
        line.pointer(self.place.rsplit_once("/response_ns/")?.0)?.get("errors")?.as_u64()
    }

    pub fn is_share(self) -> bool {
        matches!(self.scale, Scale::Share | Scale::Percent)
    }

    /// Returns true for a time, a rate or a number of rounds, but not for a cost in CPU time.
    pub fn is_speed(self) -> bool {
        let is_in_rounds = self.is_in_periods || self.unit_axis.is_some() || self.name.contains("-rounds");
        self.unit != Unit::Number && !self.name.contains("cpu") || is_in_rounds || self.name == "rounds-to-agree"
    }

    /// Returns true for counts of instructions, which no state of the machine changes.
    pub fn is_counted(self) -> bool {
        self.place.starts_with("/instructions/")
    }

    /// Returns true for counts of instructions, errors, losses or violations, which a busy machine never hides or excuses.
    pub fn is_count(self) -> bool {
        self.is_counted() || self.combine == Combine::Sum
    }

    /// Returns true for times that a few slow commands decide.
    pub fn is_tail(self) -> bool {
        let last = self.place.rsplit('/').next().unwrap_or_default();
        let is_high = split_place(self.place).is_some_and(|(_, percent)| percent >= 90.0);
        self.scale == Scale::Time && (is_high || ["max", "mean", "p99_back_ns"].contains(&last))
    }

    pub fn is_of_faults(self) -> bool {
        self.place.contains('*')
    }

    /// Returns true if this value means that a repetition has no valid result.
    pub fn is_void(self, value: f64) -> bool {
        if self.unit == Unit::PerSecond { value == 0.0 } else { value.is_infinite() }
    }

    /// Returns the head of the metric's column.
    pub fn title(self) -> String {
        if self.name == "throughput" {
            self.unit.name().to_owned()
        } else if self.name.contains('@') || self.is_of_counter() || self.phase().is_some() {
            self.name.to_owned()
        } else {
            self.label().replace('-', " ")
        }
    }

    /// Returns the head of the metric's column above this line. The load of a stream of gossip is updates.
    pub fn title_in(self, line: &Json) -> String {
        if self.name == "throughput" && line["axes"]["stream"] == true { "updates/s".into() } else { self.title() }
    }

    /// Formats a value with its unit.
    pub fn text(self, value: f64) -> String {
        let text = self.short_text(value);
        match self.scale {
            Scale::PerSecond => text + " /s",
            Scale::Bytes if self.name.ends_with("per-second") && value.is_finite() => text + "/s",
            _ => text,
        }
    }

    /// Formats a value for a column, whose head tells that it is a rate.
    pub fn short_text(self, value: f64) -> String {
        match self.scale {
            _ if !value.is_finite() => NONE.to_owned(),
            Scale::PerSecond => rate_text(value),
            Scale::Time => time_text(value),
            Scale::Share | Scale::Percent => share_text(value),
            Scale::Times => format!("{}x", three_digits(value)),
            Scale::Bytes if self.name.ends_with("bandwidth") => bytes_text(value) + "/s",
            Scale::Bytes => bytes_text(value),
            Scale::Number if self.is_counted() => count_text(value),
            Scale::Number if value >= 1000.0 && self.place.ends_with("/mean") => rate_text(value),
            Scale::Number => three_digits(value),
        }
    }

    /// Returns the places in a line whose largest value is that of the metric.
    pub fn places(self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.place).chain(self.second_place)
    }

    fn at(self, line: &Json, place: &str) -> Option<f64> {
        let Some(stored) = line.pointer(place) else {
            let (phase, place) = split_phase(place);
            return percentile_at(line.pointer(phase)?, place).map(|ns| ns as f64);
        };
        let value = stored.as_f64().or(stored.as_bool().map(f64::from))?;
        Some(if self.scale == Scale::Percent { value / 100.0 } else { value })
    }

    /// Returns true if the metric is null in a line without a valid result, though such a line would have it.
    fn is_missed(self, line: &Json, place: &str) -> bool {
        let parent = place.rsplit_once('/').map_or("", |(parent, _)| parent);
        let is_null = |place: &str| line.pointer(place).is_some_and(Json::is_null);
        let is_of_trials = place.ends_with("/mean") && is_null(parent);
        let is_of_histogram = split_place(place).is_some() && is_null(&format!("{parent}/p99"));
        !self.more_is_better && (is_null(place) || is_of_trials || is_of_histogram) && void(line).is_some()
    }
}

/// Returns a text that lives as long as the program. Each is kept once.
pub(super) fn interned(text: String) -> &'static str {
    static ALL: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut all = ALL.lock();
    all.get(text.as_str()).copied().unwrap_or_else(|| {
        let text = &*text.leak();
        all.insert(text);
        text
    })
}

/// Formats a count of instructions with at least four digits, so that a change of 1 % shows.
fn count_text(value: f64) -> String {
    match value {
        1000.0.. => thousands(value),
        100.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

impl PartialEq for Metric {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Metric {}
