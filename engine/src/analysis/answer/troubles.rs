//! The troubles of a run, such as an outage. Each kind is sought in every point, whatever the question, and gets one sentence.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value as Json;

use super::faults;
use super::words::{self, at, capitalized, described, label};
use crate::analysis::curves::{Curve, Step};
use crate::analysis::points::{Group, Point};
use crate::cluster::{Stall, StallCause};
use crate::figures::{Combine, Figure, void};
use crate::measure::Effect;
use crate::registry;
use crate::results::warnings::NOT_LINEARIZABLE;
use crate::results::{Coordinates, PointResult, WORLD, warnings_of};
use crate::text::thousands;

/// A kind of trouble.
pub(crate) struct Trouble {
    source: Source,
    /// A few words for the cells whose figures it spoils.
    mark: &'static str,
    spoils: Spoils,
    /// The figure that measures the trouble, and so is not spoilt by it.
    spares: &'static str,
    /// True if overload brings it about, so that it is no news past the top of a curve.
    is_of_overload: bool,
}

/// The place where a trouble shows.
pub(crate) enum Source {
    /// A figure above zero, and the place of the count that it is a part of.
    Figure(&'static str, Option<&'static str>),
    /// A warning by its code, and the words before its text.
    Warning(&'static str, &'static str),
    /// The warning about a stall, which is the worse the longer it was.
    Stall(StallCause),
    Line(fn(&Json) -> Option<Found>),
    Commands(fn(&PointResult, &[Effect]) -> Option<Found>),
}

/// The comparisons that a trouble keeps its point from winning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Spoils {
    Nothing,
    /// Comparisons with a rival that has less than half as much of the trouble.
    UnlessShared,
    All,
}

/// A trouble in one repetition.
pub(crate) struct Found {
    /// A measure by which the worst is chosen; `None` if there is none.
    pub(crate) size: Option<f64>,
    pub(crate) text: String,
}

/// The mark of a cell whose whole row has no winner.
pub(super) const DISTURBED: &str = "disturbed";
const OVERLOADED: &str = "overloaded";
const GENERATOR: &str = "limited by the generator";

pub(crate) const fn told(source: Source) -> Trouble {
    Trouble { source, mark: "", spoils: Spoils::Nothing, spares: "", is_of_overload: false }
}

pub(crate) const fn harm(figure: &'static str, whole: Option<&'static str>, mark: &'static str) -> Trouble {
    Trouble { spares: figure, ..spoiler(Source::Figure(figure, whole), mark, Spoils::UnlessShared) }
}

/// Describes a harm of which any amount keeps a point from winning.
pub(crate) const fn breach(figure: &'static str, whole: Option<&'static str>, mark: &'static str) -> Trouble {
    Trouble { spoils: Spoils::All, ..harm(figure, whole, mark) }
}

pub(crate) const fn spoiler(source: Source, mark: &'static str, spoils: Spoils) -> Trouble {
    Trouble { mark, spoils, ..told(source) }
}

/// Returns all kinds of trouble, the gravest first.
fn troubles() -> impl Iterator<Item = &'static Trouble> {
    TROUBLES.iter().chain(registry::families().flat_map(|family| family.troubles)).chain(DOUBTS)
}

/// Troubles of commands, which come before those that families add.
const TROUBLES: &[Trouble] = &[
    spoiler(Source::Commands(faults::no_majority), "lost the majority", Spoils::UnlessShared),
    told(Source::Commands(faults::outage)),
    told(Source::Commands(faults::cut_off)),
    told(Source::Warning("resend_limited", "")),
    spoiler(Source::Line(no_result), "without a valid result", Spoils::All).of_overload(),
    told(Source::Warning(NOT_LINEARIZABLE, "Not linearizable: ")),
    harm("lost", None, "lost writes"),
    harm("split", None, "broke transactions"),
    harm("anomalies", Some("/transactions/counts/audits"), "failed audits"),
    Trouble { spares: "throughput", ..spoiler(Source::Commands(overloaded), OVERLOADED, Spoils::All) }.of_overload(),
    harm("errors", Some("/commands"), "left commands unanswered").of_overload(),
    harm("unsettled", None, "left transactions unsettled").of_overload(),
    told(Source::Commands(faults::fell)),
    told(Source::Commands(faults::unfinished)),
    told(Source::Commands(lost_leader)).of_overload(),
    told(Source::Warning("lag_grows", "")),
    told(Source::Stall(StallCause::Machine)).of_overload(),
    told(Source::Stall(StallCause::Snapshot)).of_overload(),
    told(Source::Stall(StallCause::SnapshotWrite)).of_overload(),
    told(Source::Stall(StallCause::Log)).of_overload(),
    told(Source::Stall(StallCause::Protocol)).of_overload(),
    spoiler(Source::Warning("replica_behind", ""), "ran without a replica", Spoils::All).of_overload(),
    spoiler(Source::Warning("shared_hosts", ""), "with replicas that share a host", Spoils::UnlessShared),
    spoiler(Source::Warning("local_client", ""), "with a client beside its replica", Spoils::UnlessShared),
];

/// Troubles of the machine and of the measurement, which come last.
const DOUBTS: &[Trouble] = &[
    spoiler(Source::Warning("busy_machine", "The machine was disturbed: "), DISTURBED, Spoils::All),
    spoiler(Source::Warning("late_rounds", "The machine was too slow: "), DISTURBED, Spoils::All),
    spoiler(Source::Warning("stalled_hosts", "The machine was disturbed: "), DISTURBED, Spoils::All),
    spoiler(Source::Warning("link_limited", "The emulated links were the limit: "), DISTURBED, Spoils::All)
        .of_overload(),
    spoiler(Source::Commands(generator), GENERATOR, Spoils::Nothing).of_overload(),
    told(Source::Warning("limit_reached", "The limit was reached: ")),
];

/// Returns a sentence for each kind of trouble in a group: the worst case, and the points that have it.
/// Overload past the top of one of the `curves` is a finding, and no trouble.
pub(super) fn sentences(group: &Group, curves: &[Curve<'_>]) -> Vec<String> {
    let axes = group.axes_but(&[WORLD]);
    let all: Vec<_> = group.points.iter().map(|point| &point.at).collect();
    let sentence = |trouble: &Trouble| {
        let mut found: Vec<_> = group.points.iter().map(|point| (&point.at, trouble.in_point(point))).collect();
        let expected: BTreeSet<_> = curves.iter().flat_map(|curve| trouble.expected_on(curve)).collect();
        found.retain(|(place, found)| found.is_none() || !expected.contains(place));
        let cases = found.iter().filter_map(|(place, found)| Some((*place, found.as_ref()?)));
        let (place, (worst, repetitions)) =
            cases.clone().rev().max_by(|a, b| a.1.0.weight().total_cmp(&b.1.0.weight()))?;
        let is_alike = cases.clone().all(|(_, (found, count))| found.text == worst.text && count == repetitions);
        let some: Vec<_> = cases.map(|(place, _)| place).collect();
        let spared: Vec<_> = found.iter().filter(|(_, found)| found.is_none()).map(|(place, _)| *place).collect();
        let their_place = described(&some, &all, &axes).filter(|_| some.len() > 1);
        let whose = match (some.len(), &their_place) {
            (count, _) if count == all.len() => format!("{} points", words::all(count)),
            (count, Some(place)) => format!("the {count} points at {place}"),
            (count, None) => format!("{count} of {} points", all.len()),
        };
        let place = match at(&label(place, &axes)) {
            place if some.len() == 1 => format!("{place}{repetitions}"),
            _ if is_alike => format!("{repetitions}, in {whose}"),
            place if worst.size.is_some() && some.len() == 2 => format!("{place}{repetitions}; the worse of {whose}"),
            place if worst.size.is_some() => format!("{place}{repetitions}; the worst of {whose}"),
            place => format!("{place}{repetitions}; likewise in {whose}"),
        };
        // A point that lacks the figure is not known to be free of the trouble.
        let spared = Some(spared)
            .filter(|_| group.points.iter().all(|point| trouble.is_measured(point)))
            .filter(|spared| !spared.is_empty() && their_place.is_none())
            .and_then(|spared| described(&spared, &all, &axes));
        let spared = spared.map(|place| format!("; not at {place}")).unwrap_or_default();
        Some(format!("{}{place}{spared}.", capitalized(&worst.text)))
    };
    troubles().filter_map(sentence).collect()
}

/// Returns the marks of a point's troubles that may spoil a figure, each with its size.
pub(super) fn spoiling(point: &Point, figure: Figure) -> Vec<(&'static str, Spoils, f64)> {
    let troubles = troubles().filter(|trouble| trouble.spoils != Spoils::Nothing && trouble.spares != figure.name);
    let mut marks: Vec<_> = troubles
        .filter_map(|trouble| Some((trouble.mark, trouble.spoils, trouble.in_point(point)?.0.weight())))
        .collect();
    let own = [
        (point.is_mostly_lag(figure), GENERATOR),
        (point.is_given_up(figure), "counts commands that were given up"),
        (point.is_flagged(figure), "in doubt"),
    ];
    marks.extend(own.into_iter().filter(|&(applies, _)| applies).map(|(_, mark)| (mark, Spoils::All, 0.0)));
    marks.dedup();
    marks
}

/// Returns true if a point has no trouble that shows in the service of its clients.
pub(super) fn is_served(point: &Point) -> bool {
    let is_of_service = |trouble: &&Trouble| {
        !matches!(trouble.source, Source::Warning(..) | Source::Stall(_)) && trouble.mark != GENERATOR
    };
    troubles().filter(is_of_service).all(|trouble| trouble.in_point(point).is_none())
}

impl Trouble {
    const fn of_overload(self) -> Self {
        Self { is_of_overload: true, ..self }
    }

    /// Returns the points of a curve at which this trouble is no news. Near a top that the run has sought, some repetitions hold
    /// and others do not; and a rate that holds is not overloaded, whatever a stall at a window's end suggests.
    fn expected_on<'a>(&self, curve: &Curve<'a>) -> Vec<&'a Coordinates> {
        let Some(top) = curve.top().filter(|_| self.is_of_overload) else { return Vec::new() };
        let is_sought = curve.is_scouted() && top.point().results[0].faults.is_empty();
        let is_by_chance = |step: &Step<'_>| 2.0 * step.rate > top.rate || step.holds() && self.mark == OVERLOADED;
        let steps = curve.steps.iter().filter(|step| step.rate > top.rate || is_sought && is_by_chance(step));
        steps.flat_map(|step| &step.points).map(|point| &point.at).collect()
    }

    fn is_measured(&self, point: &Point) -> bool {
        match self.source {
            Source::Figure(name, _) => point.estimate(Figure::known(name)).is_some(),
            // A stall that was too short for a warning is still one.
            Source::Stall(cause) => {
                self.in_point(point).is_some() || point.lines.iter().all(|line| stored_stall(line, cause).is_none())
            }
            _ => true,
        }
    }

    /// Returns the worst case among a point's repetitions, and words for how many have one.
    fn in_point(&self, point: &Point) -> Option<(Found, String)> {
        let all = point.lines.len();
        if let Source::Figure(name, whole) = self.source
            && Figure::known(name).combine == Combine::Sum
        {
            let repetitions = if all > 1 { format!(" (in {all} repetitions together)") } else { String::new() };
            return Some((counted(Figure::known(name), &point.lines, whole)?, repetitions));
        }
        let found: Vec<Found> = (0..all).filter_map(|index| self.in_repetition(point, index)).collect();
        let count = found.len();
        let worst = found.into_iter().rev().max_by(|a, b| a.weight().total_cmp(&b.weight()))?;
        let repetitions = match count {
            _ if all == 1 => String::new(),
            _ if count == all && worst.size.is_some() => format!(" (in the worst of {all} repetitions)"),
            _ => format!(" (in {count} of {all} repetitions)"),
        };
        Some((worst, repetitions))
    }

    fn in_repetition(&self, point: &Point, index: usize) -> Option<Found> {
        let line = &point.lines[index];
        match self.source {
            Source::Figure(name, whole) => counted(Figure::known(name), std::slice::from_ref(line), whole),
            Source::Warning(code, head) => warning(line, code)
                .map(|text| Found { size: None, text: format!("{head}{}", text.split("; ").next().unwrap_or(text)) }),
            Source::Stall(cause) => stall(line, cause),
            Source::Line(find) => find(line),
            Source::Commands(find) => find(point.results.get(index)?, &point.effects[index]),
        }
    }
}

impl Found {
    fn weight(&self) -> f64 {
        self.size.unwrap_or_default()
    }
}

/// Returns the text of a warning after its code.
pub(super) fn warning<'a>(line: &'a Json, code: &str) -> Option<&'a str> {
    warnings_of(line).find_map(|warning| warning.strip_prefix(code)?.strip_prefix(": "))
}

fn counted(figure: Figure, lines: &[Json], whole: Option<&str>) -> Option<Found> {
    let size = Some(lines.iter().filter_map(|line| figure.of(line)).sum::<f64>()).filter(|&sum| sum > 0.0)?;
    let whole = whole.map(|place| lines.iter().filter_map(|line| line.pointer(place)?.as_f64()).sum::<f64>());
    let whole = whole.map(|whole| format!(" of {}", thousands(whole))).unwrap_or_default();
    Some(Found { size: Some(size), text: format!("{}: {}{whole}", figure.definition, figure.text(size)) })
}

fn stall(line: &Json, cause: StallCause) -> Option<Found> {
    let text = warning(line, cause.code())?.split("; ").next()?.into();
    Some(Found { size: stored_stall(line, cause).map(|stall| stall.longest_ns as f64), text })
}

fn stored_stall(line: &Json, cause: StallCause) -> Option<Stall> {
    Vec::<Stall>::deserialize(&line["stalls"]).ok()?.into_iter().find(|stall| stall.cause == cause)
}

fn no_result(line: &Json) -> Option<Found> {
    void(line).map(|why| Found { size: None, text: why.to_owned() })
}

/// Finds a load that was too high. An outage that lasted explains the missing answers better.
fn overloaded(result: &PointResult, effects: &[Effect]) -> Option<Found> {
    let mut outages = effects.iter().flat_map(|effect| effect.outage.iter().chain(&effect.cut_off));
    let offered =
        result.offered_per_s.filter(|_| result.is_warned("overloaded") && !outages.any(|outage| outage.lasted))?;
    let text =
        format!("overloaded: {} of {} commands/s were answered", thousands(result.completed_per_s), thousands(offered));
    Some(Found { size: Some(1.0 - result.completed_per_s / offered), text })
}

fn lost_leader(result: &PointResult, _: &[Effect]) -> Option<Found> {
    let is_lost = result.faults.is_empty() && (result.is_warned("leader_changed") || result.is_warned("no_leader"));
    is_lost.then(|| Found { size: None, text: "a leader was deposed without any fault".into() })
}

/// Finds a generator that limited throughput, or made up most of the median response time.
fn generator(result: &PointResult, _: &[Effect]) -> Option<Found> {
    let why = result.warnings.iter().find_map(|warning| warning.strip_prefix("generator_limited: "))?;
    let why = why.split(", ").next().filter(|why| result.offered_per_s.is_none() || why.contains(" p50 "))?;
    Some(Found {
        size: None,
        text: format!("the load generator was the limit: {}", why.replace("the load generator itself", "it")),
    })
}
