//! Limits on metrics, such as `p99<5ms`, of which an SLO consists.

use quorumbench_config::spec::keys::OUTSTANDING;
use quorumbench_config::spec::metrics::{COMMANDS, Combine, Metric, ResultKind, Scale};
use quorumbench_config::spec::{OperationKind, Question, Spec, duration_ns, metric_help, size_bytes};
use quorumbench_config::text::terminal::visible;
use quorumbench_config::text::{folded, joined};
use quorumbench_harness::diagnosis::doubts::{Doubt, UNDECIDING, failing};
use quorumbench_harness::diagnosis::warnings::{OVERLOADED, commands_beyond};
use quorumbench_harness::results::{StoredRun, bounds_in};
use serde::Serialize;
use serde_json::Value as Json;

use super::curves::{Curve, Step};
use super::lists::distinct;
use super::points::Point;
use super::shares::ShareEstimate;

/// A limit on one metric: an upper one if less is better, and otherwise a lower one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limit {
    pub metric: Metric,
    /// Set if a value equal to the limit holds.
    inclusive: bool,
    pub value: f64,
}

impl Limit {
    /// Parses a metric's name, a sign and a value. `named` finds the metric; `example` is for the message.
    pub fn parse(text: &str, example: &str, named: impl Fn(&str) -> Option<Metric>) -> Result<Self, String> {
        let text = &visible(text.trim());
        let at = text
            .find(['<', '>'])
            .ok_or_else(|| format!("`{text}` is not a condition: write one such as `{example}`"))?;
        let name = text[..at].trim();
        let metric = named(name).ok_or_else(|| format!("unknown metric `{name}`; {}", metric_help(name)))?;
        let (sign, rest) = text[at..].split_at(1);
        let (equal, number) = rest.strip_prefix('=').map_or(("", rest), |number| ("=", number));
        let number = number.trim();
        let wanted = if metric.more_is_better { ">" } else { "<" };
        if sign != wanted {
            return Err(format!("`{text}` is the wrong way round: write `{name}{wanted}{equal}{number}`"));
        }
        let value = amount(number, metric.scale).map_err(|why| format!("`{text}`: {why}"))?;
        let limit = Self { metric, inclusive: !equal.is_empty(), value };
        let is_share = metric.is_share();
        let best = if metric.more_is_better { is_share.then_some(1.0) } else { Some(0.0) };
        match best.filter(|&best| !limit.admits(best)) {
            Some(best) => Err(format!("`{text}` cannot be met: {name} is {} at best", metric.text(best))),
            None if is_share && value > 1.0 => {
                Err(format!("`{text}`: {name} is a share of 1; write `{number}%` for percent"))
            }
            None => Ok(limit),
        }
    }

    /// Returns the further limits that these imply: a time meets its limit only if nearly all trials come to it.
    pub fn implied_by(limits: &[Self]) -> Vec<Self> {
        let shares = distinct(limits.iter().filter_map(|limit| limit.metric.finished_in));
        let unlimited = shares.iter().filter(|&name| limits.iter().all(|limit| limit.metric.name != name));
        unlimited
            .map(|name| Self { metric: Metric::known(name), inclusive: true, value: Metric::MIN_FINISHED })
            .collect()
    }

    pub fn admits(&self, value: f64) -> bool {
        let [low, high] = if self.metric.more_is_better { [self.value, value] } else { [value, self.value] };
        low < high || self.inclusive && low <= high
    }

    /// Returns the factor by which a value misses the limit. A share such as 99 % misses 99.9 % by a factor of ten.
    pub(super) fn distance(&self, value: f64) -> f64 {
        // Beside a limit of zero, a larger value is still further away.
        const NEAR_ZERO: f64 = 1e-9;
        let [actual, allowed] = match (self.metric.more_is_better, self.metric.is_share()) {
            (true, true) => [1.0 - value, 1.0 - self.value],
            (true, false) => [self.value, value],
            (false, _) => [value, self.value],
        };
        (actual + NEAR_ZERO) / (allowed + NEAR_ZERO)
    }

    /// Returns words such as `p99 < 10.0 ms`.
    pub(super) fn text(&self) -> String {
        let sign = match (self.metric.more_is_better, self.inclusive) {
            (true, true) => "\u{2265}",
            (true, false) => ">",
            (false, true) => "\u{2264}",
            (false, false) => "<",
        };
        format!("{} {sign} {}", self.metric.label(), self.metric.text(self.value))
    }

    /// Returns true for a limit that allows no single case, such as `false-deaths<=0`.
    pub fn is_absolute(&self) -> bool {
        if self.metric.more_is_better {
            self.metric.scale == Scale::Share && self.value >= 1.0
        } else {
            self.value == 0.0
        }
    }

    /// Returns true if trials are added until the limit's confidence bound decides it.
    pub fn may_add_trials(&self) -> bool {
        !self.is_absolute() && self.is_on_share_of_trials()
    }

    /// Returns true if no number of trials can prove the limit, because it allows no case among them.
    pub fn forbids_rare_case(&self) -> bool {
        self.is_absolute() && self.is_on_share_of_trials()
    }

    fn is_on_share_of_trials(&self) -> bool {
        self.metric.is_share_of_trials || self.metric.is_share() && self.metric.is_mean()
    }

    /// Returns the estimate whose confidence bound must meet the limit. No number of trials proves one that allows no case.
    pub fn share_in(&self, line: &Json) -> Option<ShareEstimate> {
        if self.may_add_trials() { ShareEstimate::of(self.metric, line) } else { None }
    }

    /// Refuses a config that cannot have the metric.
    pub fn check(&self, spec: &Spec) -> Result<(), String> {
        check_needs(self.metric, spec)?;
        if let Some(metric) = self.metric.whole() {
            return Self { metric, ..*self }.check(spec);
        }
        let points = spec.points();
        if let Some(kind) = self.metric.operation().and_then(|(kind, _)| OperationKind::named(kind)) {
            let why = || format!("{} needs {}, which {} does not have", self.metric.name, kind.purpose(), spec.name());
            return points.iter().any(|point| point.shares().of(kind) > 0.0).then_some(()).ok_or_else(why);
        }
        let Some(region) = self.metric.region() else { return Ok(()) };
        let names = distinct(points.iter().flat_map(|point| point.region_names().split_off(point.replica_nodes())));
        let why = || format!("no client is in {region}, only in {}", joined(&names, "and"));
        names.iter().any(|name| folded(name) == folded(region)).then_some(()).ok_or_else(why)
    }

    /// Returns true if a point has too low a throughput for the limit, or too few commands for its percentile.
    pub(super) fn needs_more_load(&self, point: &Point) -> bool {
        let needed = self.metric.quantile().map_or(0, |quantile| commands_beyond(quantile, 1));
        point.lines.iter().any(|line| {
            let is_missed = self.metric.limited_value(line).is_some_and(|value| !self.admits(value));
            self.metric.whole().unwrap_or(self.metric).name == "throughput" && is_missed
                || self.metric.commands(line).is_some_and(|count| count < needed)
        })
    }

    /// Returns why a point misses the limit: in its worst repetition, or in the sum of a count. The SLO has limits on the `limited`
    /// metrics.
    ///
    /// A limit is also missed if a repetition lacks the metric, or if its value never ended, as a downtime may. Metrics
    /// that take the worst repetition, such as `longest-doubt` and `backlog`, need a value in only one. A percentile
    /// needs one sample above it, so p99 needs 100 commands.
    fn missed_by(&self, point: &Point, limited: &[Metric]) -> Option<Cause> {
        let metric = self.metric;
        let values: Vec<f64> = point.lines.iter().filter_map(|line| metric.limited_value(line)).collect();
        if point.lines.iter().all(|line| metric.is_of_absent_operation(line)) {
            return None;
        } else if values.iter().any(|value| value.is_infinite()) {
            return Some(Cause::NeverEnded);
        } else if point.lines.iter().any(|line| metric.is_unfinished(line)) {
            return Some(Cause::UnfinishedTrials);
        } else if values.is_empty() || values.len() < point.lines.len() && metric.combine != Combine::Worst {
            // A repetition without any case has no worst one.
            return Some(Cause::NotMeasured);
        }
        if let Some(cause) = self.unsettled_in(point, limited) {
            return Some(cause);
        }
        let commands = point.lines.iter().filter_map(|line| metric.commands(line)).min().unwrap_or(u64::MAX);
        if let Some(needed) = metric.quantile().map(|it| commands_beyond(it, 1)).filter(|&needed| commands < needed) {
            return Some(Cause::TooFewCommands { commands, needed });
        }
        let value = values
            .into_iter()
            .reduce(|a, b| if metric.combine == Combine::Sum { a + b } else { metric.worse(a, b) })?;
        if !self.admits(value) {
            return Some(Cause::Value { value });
        }
        let mut shares = point.lines.iter().filter_map(|line| self.share_in(line));
        if let Some(share) = shares.find(|share| !self.admits(share.worst)) {
            return Some(Cause::Unproven { value: share.value, bound: share.worst, trials: share.trials });
        }
        match failing(&point.lines, metric, limited) {
            Some(Doubt { kind, .. }) if UNDECIDING.contains(&kind.code) => {
                Some(Cause::Unsettled { value, doubt: kind.mark })
            }
            Some(Doubt { kind, .. }) => {
                Some(Cause::Invalid { value, doubt: kind.mark, allowed_by: kind.measured_by.first().copied() })
            }
            None => Some(Cause::Invalid { value, doubt: self.luck(point)?, allowed_by: None }),
        }
    }

    /// Returns the cause if the bounds of some repetition lie on both sides of the limit, and nothing else misses it.
    fn unsettled_in(&self, point: &Point, limited: &[Metric]) -> Option<Cause> {
        let metric = self.metric;
        let mut open = None;
        for line in &point.lines {
            let Some(value) = metric.limited_value(line) else { continue };
            let (bounds, doubt) = match bounds_in(line, metric) {
                _ if is_latency_of_saturation(line, metric) => ([None; 2], SATURATING),
                Some(bounds) => (bounds, "not settled"),
                None => ([Some(1.0); 2], ""),
            };
            let ends = [bounds[0].map_or(0.0, |it| it * value), bounds[1].map_or(f64::INFINITY, |it| it * value)];
            match ends.map(|end| self.admits(end)) {
                [false, false] => return None,
                [true, true] => {}
                _ => open = Some(Cause::Unsettled { value, doubt }),
            }
        }
        let fails = |doubt: Doubt| !UNDECIDING.contains(&doubt.kind.code) && doubt.kind.code != OVERLOADED;
        open.filter(|_| !failing(&point.lines, metric, limited).is_some_and(fails))
    }

    /// Returns why a point that has met the limit would miss it in a longer run.
    fn luck(&self, point: &Point) -> Option<&'static str> {
        if self.metric.name == "stale-reads" && !self.admits(f64::EPSILON) && point.has_disjoint_quorums() {
            return Some("its quorums need not overlap, so reads can be stale");
        }
        (self.metric.combine == Combine::Sum && !self.admits(point.theory(self.metric)?))
            .then_some("theory expects more")
    }
}

/// Returns true for a latency of a closed loop whose load the run has raised until the cluster was saturated. It is the time in
/// that load's own queue.
pub(super) fn is_latency_of_saturation(line: &Json, metric: Metric) -> bool {
    line["chosen"][OUTSTANDING.coordinate].is_number() && metric.place.contains("/response_ns/")
}

pub(super) const SATURATING: &str = "a closed loop that saturates the cluster measures its own queue; use an open loop";

/// Refuses a config that lacks the protocol or setting that a metric needs.
///
/// For example, `downtime` needs faults, and `lost` needs `--check`, except with leaderless stores.
pub fn check_needs(metric: Metric, spec: &Spec) -> Result<(), String> {
    let needs = metric.needs();
    if needs.iter().any(|&needs| spec.has(needs)) {
        return Ok(());
    } else if !COMMANDS.has(metric) && spec.points().iter().all(quorumbench_config::spec::Point::is_stream) {
        let own = "p50, p99, stream-residue and stream-bytes-per-second";
        return Err(format!("{} is a metric of trials; a stream has {own}", metric.name));
    }
    let texts: Vec<_> = needs.iter().map(|needs| needs.text()).collect();
    Err(format!("{} needs {}, which {} does not have", metric.name, joined(&texts, "or"), spec.name()))
}

/// Returns the trials that a line should have to decide on these limits; `None` if it has enough, or misses one anyway.
pub fn wanted_trials(limits: &[Limit], line: &Json) -> Option<usize> {
    let mut wanted = None;
    for limit in limits {
        let share = limit.share_in(line);
        let best = share.map(|share| share.best).or_else(|| limit.metric.limited_value(line));
        let stays_unfinished = limit.metric.finished_in.is_none() && limit.metric.is_unfinished(line);
        if best.is_some_and(|best| !limit.admits(best)) || stays_unfinished {
            return None;
        }
        let open = share.filter(|share| !limit.admits(share.worst));
        wanted = wanted.max(open.map(|share| share.trials_to_decide(limit.value)));
    }
    wanted
}

/// The reason for which a point misses a limit.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
pub(super) enum Cause {
    Value {
        value: f64,
    },
    /// The value meets the limit, but a failing warning or a violation reaches it. A limit on `allowed_by` would allow that.
    Invalid {
        value: f64,
        doubt: &'static str,
        allowed_by: Option<&'static str>,
    },
    /// A share meets the limit, but its confidence bound does not.
    Unproven {
        value: f64,
        bound: f64,
        trials: u64,
    },
    /// The value is only a bound, or too imprecise to decide.
    Unsettled {
        value: f64,
        doubt: &'static str,
    },
    NeverEnded,
    UnfinishedTrials,
    #[default]
    NotMeasured,
    /// A percentile needs more commands.
    TooFewCommands {
        commands: u64,
        needed: u64,
    },
    /// The rate of a curve is not sustained.
    Overloaded,
}

impl Cause {
    /// Returns whether a longer run might meet the limit.
    pub(super) const fn is_undecided(self) -> bool {
        matches!(self, Self::Unsettled { .. } | Self::Unproven { .. })
    }
}

/// Parses the value of a limit.
fn amount(text: &str, scale: Scale) -> Result<f64, String> {
    let plain = |text: &str| {
        let number =
            text.trim().replace('_', "").parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
        number.ok_or_else(|| format!("`{text}` must be a number that is not negative"))
    };
    match (scale, text.strip_suffix('%')) {
        (Scale::Time, _) => duration_ns(text).map(|ns| ns as f64),
        (Scale::Share | Scale::Percent, Some(percent)) => plain(percent).map(|percent| percent / 100.0),
        (Scale::Bytes, _) => {
            size_bytes(text.trim_end_matches("/s")).map_or_else(|| plain(text), |bytes| Ok(bytes as f64))
        }
        (Scale::PerSecond, _) => plain(text.trim_end_matches("/s")),
        (Scale::Times, _) => plain(text.trim_end_matches('x')),
        _ => plain(text),
    }
}

/// The limits that every repetition of a run is to keep.
#[derive(Clone, Debug)]
pub struct Limits {
    text: String,
    limits: Vec<Limit>,
}

impl Limits {
    /// Parses limits that are separated by commas.
    pub fn parse(text: &str) -> Result<Self, String> {
        let limits = text.split(',').map(|part| Limit::parse(part, "p99<5ms,downtime<2s", Metric::named));
        let mut limits = limits.collect::<Result<Vec<_>, _>>()?;
        limits.extend(Limit::implied_by(&limits));
        Ok(Self { text: text.to_owned(), limits })
    }

    /// Parses the SLO of a config; `None` if it has none.
    pub fn of_config(spec: &Spec) -> Result<Option<Self>, String> {
        let invalid = |why| format!("{}: `question.slo`: {why}", spec.name());
        spec.slo().map(|text| Self::parse(&text).map_err(invalid)).transpose()
    }

    /// Returns the SLO that a run has stored.
    pub(super) fn of_run(run: &StoredRun) -> Option<Self> {
        Self::parse(&Question::in_resolved(&run.manifest["spec"]).slo()?).ok()
    }

    /// Returns the conditions as they were written.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn limits(&self) -> &[Limit] {
        &self.limits
    }

    pub fn metrics(&self) -> impl Iterator<Item = Metric> {
        self.limits.iter().map(|limit| limit.metric)
    }

    /// Refuses a config that cannot have one of the metrics.
    pub fn check(&self, spec: &Spec) -> Result<(), String> {
        self.limits.iter().try_for_each(|limit| limit.check(spec))
    }

    /// Returns why a point misses one of these limits.
    pub(super) fn missed_by(&self, limit: &Limit, point: &Point) -> Option<Cause> {
        let limited: Vec<_> = self.metrics().collect();
        let is_certain = |cause: &Cause| !cause.is_undecided();
        let of_point = self.limits.iter().filter(|other| ResultKind::of(&point.lines[0]).has(other.metric));
        let mut causes = of_point.filter_map(|other| other.missed_by(point, &limited));
        // A point that misses another limit anyway gets no further trials, and needs none.
        limit.missed_by(point, &limited).filter(|cause| is_certain(cause) || !causes.any(|other| is_certain(&other)))
    }

    /// Returns true if a point does not meet the limits, but a longer run might.
    pub(super) fn is_undecided_at(&self, point: &Point) -> bool {
        let own = self.limits.iter().filter(|limit| ResultKind::of(&point.lines[0]).has(limit.metric));
        let mut causes = own.filter_map(|limit| self.missed_by(limit, point)).peekable();
        causes.peek().is_some() && causes.all(Cause::is_undecided)
    }

    /// Returns the highest step that holds, and keeps the limits in every repetition.
    pub(super) fn highest_within<'c, 'a>(&self, curve: &'c Curve<'a>) -> Option<&'c Step<'a>> {
        curve.steps.iter().rfind(|step| step.holds() && self.first_miss(step).is_none())
    }

    pub(super) fn first_miss(&self, step: &Step<'_>) -> Option<(Metric, Cause)> {
        let mut limits = self.limits.iter().filter(|limit| COMMANDS.has(limit.metric));
        // A rate that the search has sustained is not overloaded, whatever a burst at the end of one window suggests.
        let counts = |cause: &Cause| {
            !(matches!(cause, Cause::Invalid { doubt: OVERLOADED, .. }) && step.holds() && step.point().is_searched)
        };
        let miss = |limit: &Limit| step.points.iter().filter_map(|point| self.missed_by(limit, point)).find(counts);
        limits.find_map(|limit| Some((limit.metric, miss(limit)?)))
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    #[test]
    fn any_text_is_a_limit_that_some_value_keeps_or_is_refused_with_a_reason() {
        const SCRAPS: [&str; 20] = [
            "p99",
            "lost",
            "availability",
            "wire-bytes",
            "<",
            ">",
            "=",
            ",",
            " ",
            "5",
            "0.9",
            "-",
            "1e999",
            "nan",
            "ms",
            "%",
            "KiB",
            "/s",
            "\u{e9}",
            "\u{1b}",
        ];
        let mut prng = Prng::new(1);
        let mut valid = 0;
        for _ in 0..20_000 {
            let mut scrap =
                |among: std::ops::Range<u64>| SCRAPS[(among.start + prng.below(among.end - among.start)) as usize];
            let text = [scrap(0..5), scrap(3..7), scrap(6..14), scrap(8..20)].concat();
            match Limits::parse(&text) {
                Ok(Limits { limits, .. }) => {
                    valid += 1;
                    assert!(limits.iter().all(|limit| limit.admits(0.0) || limit.admits(1.0)), "{text}");
                }
                Err(why) => assert!(!why.is_empty() && !why.contains('\u{1b}'), "{text}: {why}"),
            }
        }
        assert!(valid > 100, "{valid}");
    }
}
