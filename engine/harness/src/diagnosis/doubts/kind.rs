//! A row of the table of warnings: a warning, a loss or a violation, and what it does to the metrics of its point.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::thousands;
use serde::Deserialize;
use serde_json::Value as Json;

use super::repetition::Repetition;
use crate::cluster::{Stall, StallCause};
use crate::results::{FaultLine, PointRecord, PointWarning};

/// A kind of warning.
#[expect(clippy::struct_excessive_bools, reason = "each is a property of its own")]
pub struct WarningKind {
    /// The code of the warning, or the name of the metric that counts the loss or violation.
    pub code: &'static str,
    pub source: Source,
    /// `None` unless a point with commands gets it by a rule of its own.
    pub(super) rule: Option<Rule>,
    pub meaning: &'static str,
    pub(super) remedy: &'static str,
    pub severity: WarningSeverity,
    /// A few words for the metrics that it reaches.
    pub mark: &'static str,
    /// True if candidates still compare when each has at least half as much of it.
    pub compares_if_shared: bool,
    /// The metrics that measure it. It does not reach them, and a limit on one of them allows it.
    pub measured_by: &'static [&'static str],
    pub(super) reaches: fn(&Json, Metric) -> bool,
    pub telling: Telling,
    /// True if it breaks a safety property, which an answer reports before anything else.
    pub breaks_safety: bool,
    /// True if overload brings it about, so that it is no news past the max throughput of a curve.
    pub is_of_overload: bool,
    /// True if a pause of the machine brings it about in some windows, whatever is measured. Many repetitions outvote those.
    pub is_noise: bool,
    /// True if the load could not be offered, so that the run says nothing about the cluster's limit.
    pub is_of_generator: bool,
    /// The reason why max throughput is only a lower bound with it.
    pub understates: Option<&'static str>,
    /// Tells whether a fault brings it about, so that it is no news below a table.
    pub(crate) follows_from: fn(&FaultLine) -> bool,
}

/// Returns the explanations of the warnings of one kind that a repetition gets.
#[derive(Clone, Copy)]
pub(super) enum Rule {
    Once(fn(&Repetition<'_>) -> Option<String>),
    ForEach(fn(&Repetition<'_>) -> Vec<String>),
}

/// The place where a warning shows.
#[derive(Clone, Copy)]
pub enum Source {
    Warning,
    /// A warning about a stall, which is the worse the longer it was.
    Stall(StallCause),
    /// A count of losses or violations above zero, and the place of the count that it is a part of.
    LossOrViolation(Option<&'static str>),
    Line(fn(&Json) -> Option<Found>),
    /// The metrics that it reaches, and nothing else.
    Metric,
    /// A source for sentences only.
    Commands(fn(&PointRecord) -> Option<Found>),
}

/// The effect of a warning on a metric. Reports, `compare` and `history` mark all but the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WarningSeverity {
    Note,
    /// The metric does not win.
    Doubtful,
    /// The metric may be worse than the protocol is, so no candidate wins against it either. A limit that it keeps is kept.
    Disturbing,
    /// The metric may look better than the service was. It does not compete, and keeps no limit.
    Failing,
}

/// The sentence of a warning in an answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Telling {
    Never,
    /// At the beginning, after these words.
    First(&'static str),
    /// At the end, once for all points.
    Last,
}

/// A warning in one repetition.
#[derive(Clone)]
pub struct Found {
    /// A measure by which the worst is chosen; `None` if there is none.
    pub size: Option<f64>,
    pub text: String,
}

pub const fn warning(code: &'static str, meaning: &'static str, remedy: &'static str) -> WarningKind {
    WarningKind { meaning, remedy, telling: Telling::Never, ..found(code, Source::Warning) }
}

/// Describes the warning about stalls with one cause.
pub const fn stall(cause: StallCause, meaning: &'static str, remedy: &'static str) -> WarningKind {
    WarningKind { source: Source::Stall(cause), ..warning(cause.code(), meaning, remedy) }.told("").of_overload()
}

/// Describes a loss or violation by the metrics that measure it. The first of them counts it.
pub const fn loss_or_violation(
    metrics: &'static [&'static str],
    whole: Option<&'static str>,
    mark: &'static str,
) -> WarningKind {
    found(metrics[0], Source::LossOrViolation(whole))
        .marks(WarningSeverity::Failing, mark)
        .unless_shared()
        .measured_by(metrics)
}

/// Describes a warning that is found in the metrics of a line, and told.
pub const fn found(code: &'static str, source: Source) -> WarningKind {
    WarningKind {
        code,
        source,
        rule: None,
        meaning: "",
        remedy: "",
        severity: WarningSeverity::Note,
        mark: "",
        compares_if_shared: false,
        measured_by: &[],
        reaches: |_, _| true,
        telling: Telling::First(""),
        breaks_safety: false,
        is_of_overload: false,
        is_noise: false,
        is_of_generator: false,
        understates: None,
        follows_from: |_| false,
    }
}

impl WarningKind {
    /// Returns true if this metric measures what the warning is about.
    pub fn is_measured_by(&self, metric: Metric) -> bool {
        self.measured_by.contains(&metric.percent_of_nodes().map_or(metric, |_| metric.listed()).name)
    }

    /// Sets the rule, which each repetition of a point with commands is checked against.
    #[must_use]
    pub const fn raised_by(self, rule: fn(&Repetition<'_>) -> Option<String>) -> Self {
        Self { rule: Some(Rule::Once(rule)), ..self }
    }

    /// Sets a rule that may warn several times, such as once for each fault.
    pub(crate) const fn raised_for_each(self, rule: fn(&Repetition<'_>) -> Vec<String>) -> Self {
        Self { rule: Some(Rule::ForEach(rule)), ..self }
    }

    /// Sets the effect on a point, and the words beside its metrics. Without this, a warning is a note.
    #[must_use]
    pub const fn marks(self, severity: WarningSeverity, mark: &'static str) -> Self {
        Self { severity, mark, ..self }
    }

    /// Lets candidates compare if each has at least half as much of it.
    #[must_use]
    pub const fn unless_shared(self) -> Self {
        Self { compares_if_shared: true, ..self }
    }

    #[must_use]
    pub const fn even_if_shared(self) -> Self {
        Self { compares_if_shared: false, ..self }
    }

    #[must_use]
    pub const fn measured_by(self, measured_by: &'static [&'static str]) -> Self {
        Self { measured_by, ..self }
    }

    #[must_use]
    pub const fn reaches(self, reaches: fn(&Json, Metric) -> bool) -> Self {
        Self { reaches, ..self }
    }

    /// Makes it a problem that an answer names, after these words.
    #[must_use]
    pub const fn told(self, head: &'static str) -> Self {
        Self { telling: Telling::First(head), ..self }
    }

    #[must_use]
    pub const fn told_last(self) -> Self {
        Self { telling: Telling::Last, ..self }
    }

    pub(super) const fn untold(self) -> Self {
        Self { telling: Telling::Never, ..self }
    }

    #[must_use]
    pub const fn understates(self, reason: &'static str) -> Self {
        Self { understates: Some(reason), ..self }
    }

    #[must_use]
    pub const fn breaks_safety(self) -> Self {
        Self { breaks_safety: true, ..self }
    }

    #[must_use]
    pub const fn of_overload(self) -> Self {
        Self { is_of_overload: true, ..self }
    }

    pub(crate) const fn of_generator(self) -> Self {
        Self { is_of_generator: true, ..self }
    }

    #[must_use]
    pub const fn noise(self) -> Self {
        Self { is_noise: true, ..self }
    }

    /// Names the faults that explain it.
    #[must_use]
    pub const fn after(self, follows_from: fn(&FaultLine) -> bool) -> Self {
        Self { follows_from, ..self }
    }

    /// Returns a warning of this kind, for a check or a trial that finds it in passing.
    pub fn warn(&self, text: impl Into<String>) -> PointWarning {
        PointWarning::new(self.code, text)
    }

    /// Returns whether lines store it among their `warnings`. Other kinds are derived from a line's numbers.
    pub fn is_stored(&self) -> bool {
        matches!(self.source, Source::Warning | Source::Stall(_))
    }

    /// Finds this kind in a line. The text of a stored warning is that after its code.
    pub fn find(&self, line: &Json) -> Option<Found> {
        let warned = |size| Some(Found { size, text: PointWarning::text_in(line, self.code)?.into() });
        match self.source {
            Source::Warning => warned(None),
            Source::Stall(cause) => warned(stored_stall(line, cause).map(|stall| stall.longest_ns as f64)),
            Source::LossOrViolation(_) => self.counted(std::slice::from_ref(line)),
            Source::Line(find) => find(line),
            Source::Metric => Some(Found { size: None, text: self.mark.into() }),
            Source::Commands(_) => None,
        }
    }

    /// Returns the metric that counts a loss or violation. An error that a retry has cured is none.
    pub fn counter(&self) -> Metric {
        Metric::known(if self.code == "errors" { "failed-commands" } else { self.code })
    }

    /// Returns the sum of a loss or violation in these lines.
    pub fn counted(&self, lines: &[Json]) -> Option<Found> {
        let Source::LossOrViolation(whole) = self.source else { return None };
        let metric = self.counter();
        let size = Some(lines.iter().filter_map(|line| metric.of(line)).sum::<f64>()).filter(|&sum| sum > 0.0)?;
        let whole = whole.map(|place| lines.iter().filter_map(|line| line.pointer(place)?.as_f64()).sum::<f64>());
        let whole = whole.map(|whole| format!(" of {}", thousands(whole))).unwrap_or_default();
        Some(Found { size: Some(size), text: format!("{}: {}{whole}", metric.definition, metric.text(size)) })
    }
}

impl Found {
    pub fn weight(&self) -> f64 {
        self.size.unwrap_or_default()
    }
}

pub fn stored_stall(line: &Json, cause: StallCause) -> Option<Stall> {
    cause.longest_of(Vec::<Stall>::deserialize(&line["stalls"]).ok()?)
}
