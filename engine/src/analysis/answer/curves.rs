//! The answer to a sweep of rates: the highest that each curve holds.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::doubts::TroubleSeverity;
use quorumbench_harness::results::{Coordinates, Shortfall, WORLD, setting_of};
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::spec::Question;
use quorumbench_harness::text::rate_text;
use serde_json::{Map, Value as Json, json};

use super::cells::quantity;
use super::difference::ratio_text;
use super::words::{at, capitalized, described, label};
use crate::analysis::curves::{Curve, TWO_STEPS};
use crate::analysis::lists::{distinct, grouped, listed};
use crate::analysis::points::{Group, LED_BY, Point, RATE, Varied, contenders, value_text};

/// The curves that an answer tells of.
#[derive(Debug)]
pub(in crate::analysis) struct Curves<'a> {
    pub(in crate::analysis) all: Vec<Curve<'a>>,
    /// The axes on which they differ.
    pub(in crate::analysis) axes: Vec<&'a Varied>,
    /// Those of the axes whose values are rivals.
    pub(in crate::analysis) compared: Vec<&'a Varied>,
}

impl<'a> Curves<'a> {
    /// Takes all scouted curves. Listed rates count only without faults, under which a rate may fail for other causes than its
    /// load, and only if they go past some top.
    pub(in crate::analysis) fn of(group: &'a Group, question: &Question) -> Self {
        let mut all = group.curves();
        all.retain(|curve| curve.is_scouted() || curve.lightest().results[0].faults.is_empty());
        if !all.iter().any(|curve| curve.is_scouted() || curve.top().is_some() && curve.limit().is_some()) {
            all.clear();
        }
        let points: Vec<&Point> = all.iter().map(Curve::lightest).collect();
        let mut axes = group.axes_but(&[WORLD, RATE, LED_BY]);
        axes.retain(|axis| axis.varies(&points));
        let named = |names: &Vec<String>| axes.iter().copied().filter(|axis| names.contains(&axis.name)).collect();
        let asked = question.by.iter().map(named).find(|axes: &Vec<_>| !axes.is_empty());
        let compared = asked.unwrap_or_else(|| Vec::from_iter(axes.first().copied()));
        Self { all, axes, compared }
    }

    /// Groups the curves that differ only in the compared axes, under the coordinates that they share.
    pub(in crate::analysis) fn rivals(&self) -> Vec<(Coordinates, Vec<&Curve<'a>>)> {
        let is_among = |axes: &[&Varied], name: &str| axes.iter().any(|axis| axis.name == name);
        grouped(&self.all, |curve| {
            let mut shared = curve.at.clone();
            shared.retain(|name, _| name == WORLD || is_among(&self.axes, name) && !is_among(&self.compared, name));
            shared
        })
    }

    /// Returns a sentence for each of the first curves, such as `raft holds 63,000 commands/s (p99 3.77 ms), and not 71,000.`
    pub(super) fn tops(&self) -> Vec<String> {
        let mut said: Vec<String> = self.all.iter().take(MAX_CURVES).map(|curve| self.top(curve)).collect();
        let count = self.all.len();
        said.extend((count > MAX_CURVES).then(|| format!("The report's charts have all {count} curves.")));
        said
    }

    /// Says so if the rates that hold are those of the probes.
    pub(super) fn caveat(&self) -> Option<String> {
        let text = "Where faults cost answers at every rate, the highest rate is that without them; its metrics are with them.";
        self.all.iter().any(|curve| curve.is_judged_without_faults).then(|| text.to_owned())
    }

    /// Returns the winner among several curves, or else where the only one rises.
    pub(super) fn conclusion(&self) -> Option<String> {
        let [only] = &self.all[..] else { return self.growth().or_else(|| self.winners()) };
        let rate = only.doubles_from(Figure::known("p99"))?.text();
        Some(format!("Its p99 is twice that at the lightest load from {rate} commands/s on."))
    }

    pub(super) fn documents(&self) -> impl Iterator<Item = Json> {
        let [p50, p99] = ["p50", "p99"].map(Figure::known);
        self.all.iter().map(move |curve| {
            json!({
                "axes": stored_axes(curve.lightest(), &self.axes),
                "rates": curve.steps.iter().map(|step| step.rate).collect::<Vec<_>>(),
                "highest_rate": curve.top().map(|top| top.rate),
                "limit": curve.limit(),
                "bottleneck": curve.bottleneck(),
                "lightest_p50_ns": curve.lightest().value(p50),
                "highest_p99_ns": curve.top().and_then(|top| top.point().value(p99)),
                "p99_doubles_from": curve.doubles_from(p99).map(|step| step.rate),
            })
        })
    }

    fn top(&self, curve: &Curve<'_>) -> String {
        let others: Vec<&Varied> = self.axes.iter().copied().filter(|axis| axis.name != "protocol").collect();
        let place = label(&curve.at, &others);
        let place = if place.is_empty() { place } else { capitalized(&format!("at {place}, ")) };
        let name = place + curve.lightest().axis("protocol");
        let Some(top) = curve.top() else { return format!("{name} holds none of its rates.") };
        let p99 = Figure::known("p99");
        let held = format!("{} commands/s (p99 {})", top.text(), p99.text(top.point().value(p99).unwrap_or(f64::NAN)));
        let cores =
            if top.point().results[0].is_warned("shared_cores") { ", on cores that its nodes share" } else { "" };
        match curve.why_at_least() {
            Some(why) => format!("{name} holds at least {held}: {why}."),
            None => format!("{name} holds {held}, and not {}{cores}.", curve.past_top()[0].text()),
        }
    }

    /// Tells how the top changes from the first value of a quantity to the last, under the last conditions.
    fn growth(&self) -> Option<String> {
        let axis = quantity(&self.compared)?;
        let (place, curves) = self.rivals().pop()?;
        let [first, .., last] = contenders(curves, |curve| curve.lightest())[..] else { return None };
        let [low, high] = [first, last].map(|curve| {
            let bound = if curve.why_at_least().is_some() { "at least " } else { "" };
            format!("{bound}{}/s at {}", rate_text(curve.highest_rate()), value_text(curve.lightest().axis(axis)))
        });
        let ratio = ratio_text(Figure::known("throughput"), last.highest_rate() / first.highest_rate());
        let ratio = ratio.filter(|_| first.why_at_least().or(last.why_at_least()).is_none());
        let ratio = ratio.map(|ratio| format!(", or {ratio}")).unwrap_or_default();
        Some(format!("Highest rate by {axis}{}: {low} and {high}{ratio}.", at(&label(&place, &self.axes))))
    }

    fn winners(&self) -> Option<String> {
        let rivals = self.rivals();
        let outcomes: Vec<_> =
            rivals.iter().filter_map(|(place, curves)| Some((place, self.winner(curves)?))).collect();
        let all: Vec<&Coordinates> = outcomes.iter().map(|(place, _)| *place).collect();
        let clause = |(outcome, alike): (String, Vec<(&Coordinates, [String; 2])>)| {
            let some: Vec<&Coordinates> = alike.iter().map(|(place, _)| *place).collect();
            let lead = if let [(_, [_, lead])] = &alike[..] { lead.as_str() } else { "" };
            match described(&some, &all, &self.axes) {
                _ if some.len() == all.len() => outcome + lead,
                Some(place) => outcome + &at(&place) + lead,
                None => format!("{outcome} under {} of {} conditions", some.len(), all.len()),
            }
        };
        let clauses = listed(grouped(outcomes, |(_, [outcome, _])| outcome.clone()), clause, "; ");
        (!all.is_empty()).then(|| format!("Highest rate: {clauses}."))
    }

    /// Names the curve whose top is two steps above all others in every repetition, with its lead, or says why there is none.
    fn winner(&self, curves: &[&Curve<'_>]) -> Option<[String; 2]> {
        let mut others = contenders(curves, |curve| curve.lightest());
        others.shared_sort_by(|a, b| a.highest_rate().total_cmp(&b.highest_rate()));
        let best = others.pop().filter(|_| !others.is_empty())?;
        let is_behind = |other: &&&Curve<'_>| {
            best.highest_rates().into_iter().zip(other.highest_rates()).all(|(own, theirs)| own > TWO_STEPS * theirs)
        };
        let is_disturbed = |other: &&&Curve<'_>| {
            let doubts = other.past_top()[0].point().doubts(Figure::known("throughput"));
            doubts
                .iter()
                .any(|doubt| doubt.trouble.severity == TroubleSeverity::Disturbing && !doubt.trouble.compares_if_shared)
        };
        let next = others.last()?;
        let lead = ratio_text(Figure::known("throughput"), best.highest_rate() / next.highest_rate());
        let lead =
            lead.map(|lead| format!(", by {lead} over {}", curve_name(next, &self.compared))).unwrap_or_default();
        Some(if others.iter().any(|other| other.limit() != Some(Shortfall::Cluster)) {
            ["no winner among lower bounds".into(), String::new()]
        } else if !others.iter().all(is_behind) {
            ["undecided (a winner must lead by 25 % in every repetition)".into(), String::new()]
        } else if others.iter().any(is_disturbed) {
            ["no winner on a disturbed machine".into(), String::new()]
        } else {
            [curve_name(best, &self.compared), lead]
        })
    }
}

/// Names a curve by its values on these axes, such as `raft replicas=5`; by its protocol if it has none.
pub(in crate::analysis) fn curve_name(curve: &Curve<'_>, axes: &[&Varied]) -> String {
    let protocol = curve.lightest().axis("protocol");
    let word = |&axis: &&Varied| if axis.name == "protocol" { protocol.to_owned() } else { label(&curve.at, &[axis]) };
    let words = distinct(axes.iter().map(word).filter(|word| !word.is_empty()));
    if words.is_empty() { protocol.to_owned() } else { words.join(" ") }
}

/// Returns a point's values on these axes as they are stored, be they set or chosen by the program.
pub(in crate::analysis) fn stored_axes(point: &Point, axes: &[&Varied]) -> Map<String, Json> {
    axes.iter().filter_map(|axis| Some((axis.name.clone(), setting_of(&point.lines[0], &axis.name)?.clone()))).collect()
}

/// Most curves that have a sentence.
const MAX_CURVES: usize = 12;
