//! The effects of the axes in words.

use quorumbench_harness::figures::{Combine, Figure};
use quorumbench_harness::text::{joined, percent_text, thousands, three_digits};

use super::values::{amount, best_end, name, with_unit};
use crate::analysis::answer::findings::{
    Axis, Best, Comparison, Doubted, Effect, Findings, Law, MIN_GAIN, NoRecommendation, Obstacle, Shape, Verdict,
};
use crate::analysis::lines::{Entry, Role};
use crate::analysis::lists::{bounds, distinct, grouped, listed};
use crate::analysis::places::{Scope, axis_text};

pub(super) fn entries(findings: &Findings) -> Vec<Entry> {
    let remedy = if findings.basis.has_auto_repetitions { "raise run.budget" } else { "try --set repetitions=auto" };
    let mut entries = Vec::new();
    for Axis { axes, is_asked, effects } in &findings.what_matters {
        let axis = listed(axes, |axis| axis_text(axis).to_owned(), "+");
        let mut doubts = Vec::new();
        for (index, effect) in effects.iter().enumerate() {
            let metric = format!("{} {}", name(effect.metric.0), effect.part).trim_end().to_owned();
            let words = Words { effect, figure: effect.metric.0, metric, axis: &axis, remedy };
            let is_trend = effect.best.is_empty() && effect.no_recommendation.is_empty();
            let (mut statements, mut remarks) = if is_trend { words.trend() } else { (words.ranking(), Vec::new()) };
            if let Some(first) = statements.first_mut().filter(|_| effect.is_trade_off) {
                first.insert_str(0, "trade-off: ");
            }
            // Another metric is shown where it could change the decision.
            let decides = effect.is_trade_off || !effects[0].differs() && (*is_asked || effect.differs());
            let has_news = !effect.comparisons.is_empty() || !effect.no_recommendation.is_empty();
            let is_shown = index == 0 || has_news && (decides || *is_asked && is_trend);
            // The first statement about a metric is never left out, so that a trade-off has both sides.
            let role = |at: usize| match at {
                _ if !is_shown => Role::Detail,
                0 => Role::Main,
                _ if index == 0 || *is_asked || !is_trend => Role::Item,
                _ => Role::Detail,
            };
            entries.extend(statements.iter().enumerate().map(|(at, text)| Entry::new(role(at), text).about(&axis)));
            remarks.extend(words.baselines().map(|text| (Role::Item, text)));
            let remark = |(role, text): (Role, String)| {
                Entry::new(if index == 0 { role } else { Role::Detail }, text).about(&axis)
            };
            entries.extend(remarks.into_iter().map(remark));
            let of_amounts = if is_trend { format!("{axis}=") } else { String::new() };
            let ruled_out = effect
                .ruled_out
                .iter()
                .map(|it| doubted(if is_trend { "left out" } else { "ruled out" }, &of_amounts, it));
            let in_doubt = effect.doubted.iter().map(|it| doubted("in doubt", &of_amounts, it));
            doubts.extend(ruled_out.chain(in_doubt).map(|text| (text, is_shown)));
        }
        for (text, alike) in grouped(doubts, |(text, _)| text.clone()) {
            let is_shown = alike.iter().any(|&(_, is_shown)| is_shown);
            entries.push(Entry::new(if is_shown { Role::Item } else { Role::Detail }, text).about(&axis));
        }
    }
    entries
}

/// An effect with the names that its statements use.
struct Words<'a> {
    effect: &'a Effect,
    figure: Figure,
    metric: String,
    axis: &'a str,
    /// The change that would narrow the intervals.
    remedy: &'static str,
}

impl Words<'_> {
    /// Returns the statements about an amount, and remarks that qualify them.
    fn trend(&self) -> (Vec<String>, Vec<(Role, String)>) {
        let with = |verdicts: &[Verdict]| -> Vec<&Comparison> {
            self.effect.comparisons.iter().filter(|it| verdicts.contains(&it.verdict)).collect()
        };
        let change = |it: &Comparison| {
            let [from, to] = it.values.each_ref().map(|value| amount(self.figure, value));
            let verb = if it.verdict == Verdict::Higher { "rises" } else { "falls" };
            let place = it.scope.suffix();
            let change = match it.ratios {
                Some(ratios) => format!("is {}{}{place}{}", size(ratios), interval(it), peak(it)),
                None if it.scope.count == 1 => format!("{verb} from {from} to {to}{place}"),
                None => format!("{verb}{place}, most{}: from {from} to {to}", it.largest_at.suffix()),
            };
            format!("from {} to {}, {} {change}", it.over, it.name, self.metric)
        };
        let statements: Vec<String> = with(&[Verdict::Higher, Verdict::Lower]).into_iter().map(change).collect();
        let mut remarks = Vec::from_iter(self.effect.shape.as_ref().map(|shape| (Role::Item, self.shape(shape))));
        remarks
            .extend(self.effect.same_within.iter().map(|(within, scope)| (Role::Item, self.no_effect(*within, scope))));
        for it in with(&[Verdict::TooNoisy, Verdict::Unknown]) {
            let text = self.unclear(&[it], &it.scope, &format!("at {}", it.name), &format!("at {}", it.over));
            remarks.push((Role::Detail, text));
        }
        if statements.is_empty() {
            (remarks.into_iter().map(|(_, text)| text).collect(), Vec::new())
        } else {
            (statements, remarks)
        }
    }

    fn shape(&self, Shape { law, scope }: &Shape) -> String {
        let Self { axis, metric, .. } = self;
        let added = |more: f64| {
            format!(
                "{} {metric} by {}",
                if more < 0.0 { "lowers" } else { "raises" },
                with_unit(self.figure, more.abs())
            )
        };
        let multiplied =
            |factor: f64| format!("each {} of {axis}", if factor > 2.0 { "tenfold increase" } else { "doubling" });
        let text = match law {
            Law::Optimum { at } => format!("{metric} is best at {at}"),
            Law::Plateau { from, gain } if *gain == 0.0 => format!("from {from} on, {metric} stays the same"),
            Law::Plateau { from, gain } => format!("beyond {from}, {metric} gains less than {}", percent_text(*gain)),
            Law::Linear { step, adds } => format!("each step of {step} {}", added(*adds)),
            Law::Logarithmic { factor, adds } => format!("{} {}", multiplied(*factor), added(*adds)),
            Law::Power { factor, times } => {
                format!("{} multiplies {metric} by {}", multiplied(*factor), three_digits(*times))
            }
        };
        if scope.is_all() { text } else { format!("{text} ({})", scope.suffix().trim_start()) }
    }

    fn ranking(&self) -> Vec<String> {
        let Self { effect, metric, .. } = self;
        let mut texts = Vec::new();
        if effect.best.len() > 1 {
            let rules = effect.best.iter().flat_map(|best| &best.scope.at).flat_map(|rule| &rule.0);
            let axes = distinct(rules.map(|(axis, _)| axis_text(axis)));
            let axes = if axes.is_empty() { "the other axes".into() } else { joined(&axes, "and") };
            texts.push(format!("the best for {metric} depends on {axes}"));
        }
        texts.extend(effect.best.iter().map(|best| self.best(best)));
        texts.extend(effect.no_recommendation.iter().map(|it| self.no_recommendation(it)));
        texts
    }

    fn best(&self, best: &Best) -> String {
        let Self { effect, metric, .. } = self;
        let own = effect.comparisons.iter().filter(|it| it.over == best.name);
        let differing: Vec<&Comparison> = own.clone().filter(|it| it.verdict.differs()).collect();
        let unclear: Vec<&Comparison> =
            own.clone().filter(|it| matches!(it.verdict, Verdict::TooNoisy | Verdict::Unknown)).collect();
        if own.count() == 0 {
            return format!(
                "best {metric}{}: {}, the only one that is not ruled out",
                best.scope.full_suffix(MAX_PLACES),
                best.name
            );
        }
        // A candidate that is never shown to be worse may be the best.
        let is_open = |it: &&Comparison| differing.iter().all(|other| other.name != it.name);
        let mut open = distinct(unclear.iter().copied().filter(is_open).map(|it| &it.name));
        if differing.is_empty() {
            let Some(widest) = unclear.iter().max_by_key(|it| it.scope.count) else {
                return self.tie(best);
            };
            return self.unclear(
                &unclear,
                &widest.scope,
                &format!("of {}", joined(&open, "and")),
                &format!("of {}", best.name),
            );
        }
        // A noisy candidate far from the best is not listed as a leader: it would rank above closer ones that are known to be worse.
        let is_far = |it: &Comparison| it.ratios.is_some_and(is_large);
        open.retain(|name| !unclear.iter().any(|it| it.name == *name && is_far(it)));
        let level: Vec<&String> = [&best.name].into_iter().chain(&best.tied).collect();
        let leaders = if !open.is_empty() {
            let all: Vec<&String> = level.into_iter().chain(&open).collect();
            format!("{} (too noisy to tell which; {})", joined(&all, "or"), self.remedy)
        } else if level.len() > 1 && best.within > 0.0 {
            format!("{} (the same within {})", joined(&level, "and"), percent_text(best.within))
        } else {
            joined(&level, "and")
        };
        // Candidates with the same words share a clause, and of many only the nearest and the furthest have one.
        let clause = |(words, alike): (String, Vec<&Comparison>)| match alike[..] {
            [only] => format!("{} is {}", only.name, self.behind(only, &best.scope, &interval(only))),
            _ => format!("{} are {words}", joined(&alike.iter().map(|it| &it.name).collect::<Vec<_>>(), "and")),
        };
        let mut clauses: Vec<String> =
            grouped(differing, |it| self.behind(it, &best.scope, "")).into_iter().map(clause).collect();
        if clauses.len() > MAX_CLAUSES {
            clauses.splice(MAX_CLAUSES - 1..clauses.len() - 1, ["others follow".to_owned()]);
        }
        // A candidate that is worse in some settings may still be the best in others.
        let (far, near): (Vec<&Comparison>, Vec<_>) =
            unclear.iter().filter(|it| !open.contains(&it.name)).partition(|it| {
                is_far(it) || it.ratios.is_some_and(|ratios| ratios.iter().any(|&ratio| is_gain(self.figure, ratio)))
            });
        let place =
            |it: &Comparison| if it.scope.count == best.scope.count { String::new() } else { it.scope.suffix() };
        for it in far {
            let [best, own] = it.values.each_ref().map(|value| amount(self.figure, value));
            clauses.push(format!("too noisy to tell for {}{} ({own} against {best})", it.name, place(it)));
        }
        for (place, alike) in grouped(near, |it| place(it)) {
            let names = joined(&distinct(alike.iter().map(|it| &it.name)), "and");
            clauses.push(format!("{names} may be as good or better{place} (too noisy to tell)"));
        }
        format!(
            "{} {metric}{}: {leaders}; {}",
            best_end(self.figure),
            best.scope.full_suffix(MAX_PLACES),
            clauses.join("; ")
        )
    }

    /// Returns words such as `18 % lower (12 to 24 %)`, for a candidate beside the one that is the best in this scope.
    fn behind(&self, comparison: &Comparison, scope: &Scope, interval: &str) -> String {
        let place = if comparison.scope.count == scope.count { String::new() } else { comparison.scope.suffix() };
        if let Some(ratios) = comparison.ratios {
            return format!("{}{interval}{place}", size(ratios));
        }
        let [best, own] = comparison.values.each_ref().map(|value| amount(self.figure, value));
        let direction = if comparison.verdict == Verdict::Higher { "higher" } else { "lower" };
        format!(
            "{direction}{place} ({}{own} against {best})",
            if comparison.scope.count > 1 { "at worst " } else { "" }
        )
    }

    /// Words a tie of all candidates that compete. The axis has no effect only if none is ruled out.
    fn tie(&self, best: &Best) -> String {
        if self.effect.ruled_out.is_empty() || best.tied.is_empty() {
            return self.no_effect(best.within, &best.scope);
        }
        let names = joined(&[&best.name].into_iter().chain(&best.tied).collect::<Vec<_>>(), "and");
        format!("{names} have the same {}{}{}", self.metric, best.scope.suffix(), within(best.within))
    }

    fn no_effect(&self, share: f64, scope: &Scope) -> String {
        let text = format!("no effect on {}{}{}", self.metric, scope.suffix(), within(share));
        let mut values = self.effect.comparisons.iter().flat_map(|it| &it.values);
        // Points that are not compared may have had cases.
        let has_all_points = self.effect.ruled_out.is_empty() && self.effect.no_recommendation.is_empty();
        if self.figure.combine == Combine::Sum && has_all_points && values.all(|it| it.value == 0.0) {
            return format!("{text}: this run had no case, which does not exclude one under other faults");
        }
        text
    }

    /// Words comparisons that have no verdict, of the metric `of` some values `over` another.
    fn unclear(&self, comparisons: &[&Comparison], scope: &Scope, of: &str, over: &str) -> String {
        let Self { metric, remedy, .. } = self;
        let is_telling = |&[low, high]: &[f64; 2]| high / low <= MAX_INTERVAL;
        let intervals =
            comparisons.iter().map(|it| it.ratios.and(it.interval).filter(is_telling)).collect::<Option<Vec<_>>>();
        let range = if let Some(intervals) = intervals {
            let [low, high] = bounds(intervals.concat()).map(|ratio| size([ratio; 2]));
            format!("{metric} {of} is between {low} and {high} than that {over}")
        } else {
            let Comparison { name, over, values, .. } = comparisons[0];
            let [base, own] = values.each_ref().map(|value| amount(self.figure, value));
            format!("{metric} is {own} ({name}) against {base} ({over})")
        };
        if comparisons.iter().all(|it| it.verdict == Verdict::Unknown) {
            format!("a lower bound decides nothing{}: {range}", scope.suffix())
        } else {
            format!("too noisy to tell{}: {range}; {remedy}", scope.suffix())
        }
    }

    fn no_recommendation(&self, NoRecommendation { obstacle, scope, next }: &NoRecommendation) -> String {
        let why = match obstacle {
            Obstacle::AllRuledOut { doubts, seldom } if seldom.is_empty() => {
                format!("every candidate has a problem ({})", joined(doubts, "or"))
            }
            Obstacle::AllRuledOut { doubts, seldom } => format!(
                "every candidate has a problem ({}), though {} in fewer than half of the repetitions",
                joined(doubts, "or"),
                joined(seldom, "and")
            ),
            Obstacle::BestRuledOut { name, doubt } => {
                let next =
                    listed(next, |it| format!("{} is {}", it.name, self.behind(it, scope, &interval(it))), ", and ");
                format!("{name} has the {}, but is ruled out ({doubt}); of the rest, {next}", best_end(self.figure))
            }
            Obstacle::Doubted { name, doubt } => format!("the value of {name} is in doubt ({doubt})"),
            Obstacle::NoFiniteValue => "no candidate reached a finite value".into(),
            Obstacle::MeasuredAndSimulated => "measured and simulated times do not compare".into(),
            Obstacle::MissingRepetitions => "some repetitions lack the metric".into(),
        };
        format!("no recommendation by {}{}: {why}", self.metric, scope.suffix())
    }

    fn baselines(&self) -> Option<String> {
        let all = &self.effect.baselines;
        let candidate = all.first()?.candidate.as_deref().unwrap_or("the best");
        let clause = |index: usize| {
            let ratios = distinct(all[index].ratios.map(multiple)).join(" to ");
            let metric = if index == 0 { format!("the {}", self.metric) } else { "that".into() };
            format!("{ratios} {metric} of the baseline {}", all[index].name)
        };
        Some(format!("{candidate} has {}", listed(0..all.len(), clause, ", and ")))
    }
}

fn within(share: f64) -> String {
    if share > 0.0 { format!(" (within {})", percent_text(share)) } else { String::new() }
}

fn doubted(head: &str, axis: &str, Doubted { names, doubt, scope }: &Doubted) -> String {
    format!("{head}{}: {axis}{} ({doubt})", scope.suffix(), joined(names, "and"))
}

/// Returns words such as `18 % lower` or `2.0x to 3.1x higher`, for ratios on one side of 1.
fn size(ratios: [f64; 2]) -> String {
    format!("{} {}", span(ratios, is_large(ratios)), if ratios[0] < 1.0 { "lower" } else { "higher" })
}

/// Returns the interval of a single ratio in the unit of its [`size`], such as ` (12 to 24 %)`.
fn interval(comparison: &Comparison) -> String {
    match comparison.ratios.zip(comparison.interval) {
        Some((ratios, ends)) if comparison.scope.count == 1 => {
            let [size, interval] = [ratios, ends].map(|it| span(it, is_large(ratios)));
            if size == interval { String::new() } else { format!(" ({interval})") }
        }
        _ => String::new(),
    }
}

/// Names the setting with the largest ratio, if the others have much smaller ones.
fn peak(comparison: &Comparison) -> String {
    let varies = comparison.ratios.is_some_and(|[low, high]| high / low >= MIN_MULTIPLE);
    if varies { format!(", most{}", comparison.largest_at.suffix()) } else { String::new() }
}

/// Returns true for a ratio to the best candidate that is noticeably in favour of the other.
fn is_gain(figure: Figure, ratio: f64) -> bool {
    (if figure.more_is_better { ratio } else { ratio.recip() }) > 1.0 + MIN_GAIN
}

fn is_large(ratios: [f64; 2]) -> bool {
    ratios.iter().any(|ratio| ratio.max(ratio.recip()) >= MIN_MULTIPLE)
}

/// Formats the distances of two ratios from 1, the smaller first, as multiples or in percent.
fn span(ratios: [f64; 2], as_multiples: bool) -> String {
    if as_multiples {
        distinct(bounds(ratios.map(|ratio| ratio.max(ratio.recip()))).map(multiple)).join(" to ")
    } else {
        let percents = bounds(ratios.map(|ratio| 100.0 * (ratio - 1.0).abs()));
        distinct(percents.map(|percent| format!("{percent:.0}"))).join(" to ") + " %"
    }
}

fn multiple(ratio: f64) -> String {
    match ratio {
        ..0.1 => format!("{}x", three_digits(ratio)),
        0.1..1.495 => format!("{ratio:.2}x"),
        1.495..9.95 => format!("{ratio:.1}x"),
        _ => format!("{}x", thousands(ratio)),
    }
}

/// The ratio from which a difference is a multiple, and no percentage.
const MIN_MULTIPLE: f64 = 1.5;
/// The widest interval, as the ratio of its ends, that says more than the values.
const MAX_INTERVAL: f64 = 1000.0;
/// Most places that are listed one by one.
const MAX_PLACES: usize = 2;
/// Most clauses about candidates that are worse than the best.
const MAX_CLAUSES: usize = 4;
