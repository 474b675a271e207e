//! Answers about transactions: their cost, that of conflicts, and the wait for those in doubt.

use super::cases::{Axis, Point};
use super::words::{self, figure, percent, time};
use crate::results::{PointResult, TransactionResult};
use crate::text::thousands;

/// The axes that make up the name of a scheme.
const VARIANTS: [&str; 4] = ["scheme", "work", "decide", "termination"];

/// The schemes at one place of the other axes, with their names.
struct Schemes<'c, 'a> {
    cases: Vec<(String, &'c Point<'a>)>,
    place: String,
}

/// Compares the schemes where they are under most strain; `None` unless all cases have transactions.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let all: Vec<&TransactionResult> =
        cases.iter().flat_map(|case| &case.runs).map(|run| run.transactions.as_ref()).collect::<Option<_>>()?;
    let mut by_strain = cases.to_vec();
    by_strain.sort_by_key(|case| strain(case, axes));
    let hardest = Schemes::beside(by_strain.last()?, cases, axes);
    let easiest = Schemes::beside(by_strain.first()?, cases, axes);
    let (mut lines, otherwise) = if hardest.doubts().is_some() {
        (vec![hardest.doubts(), hardest.blocked()], easiest.doubts())
    } else if axes.iter().any(|axis| axis.name == "accounts") {
        (vec![hardest.throughput(), hardest.refusals()], easiest.throughput())
    } else {
        (vec![hardest.latency(), hardest.records()], easiest.latency())
    };
    lines.push(otherwise.filter(|_| easiest.place != hardest.place));
    let is_broken = |of: &TransactionResult| of.split + of.counts.anomalies > 0;
    if all.iter().copied().any(is_broken) {
        let broken = cases.iter().filter(|case| case.runs.iter().flat_map(|run| &run.transactions).any(is_broken));
        let mut names: Vec<String> = broken.map(|case| name(case, axes)).collect();
        names.sort();
        names.dedup();
        lines.push(Some(format!("Transfers were seen half done with {}.", words::and(&names))));
    } else {
        lines.push(hardest.throughput().filter(|line| lines[0].as_ref() != Some(line)));
    }
    Some(lines.into_iter().flatten().collect())
}

impl<'c, 'a> Schemes<'c, 'a> {
    fn beside(one: &Point<'a>, cases: &[&'c Point<'a>], axes: &[Axis]) -> Self {
        let mut alike: Vec<_> = cases.iter().copied().filter(|case| case.matches(one, axes, &VARIANTS)).collect();
        alike.sort_by_key(|case| {
            axes.iter().filter(|axis| is_variant(axis)).map(|axis| index(case, axis)).collect::<Vec<_>>()
        });
        let cases = alike.into_iter().map(|case| (name(case, axes), case)).collect();
        Self { cases, place: words::place(one, axes, &VARIANTS) }
    }

    fn latency(&self) -> Option<String> {
        let times = self.list(time, |run, _| Some(run.response_ns.if_any()?.p50 as f64))?;
        Some(format!("A transaction{} is answered after {times} (p50).", self.place))
    }

    fn records(&self) -> Option<String> {
        Some(format!("Its log records: {}.", self.list(figure, |_, of| Some(of.per_user?.records))?))
    }

    fn throughput(&self) -> Option<String> {
        let rates = self.list(thousands, |run, _| Some(run.completed_per_s))?;
        Some(format!("Transactions a second{}: {rates}.", self.place))
    }

    fn refusals(&self) -> Option<String> {
        Some(format!("First attempts that meet a lock: {}.", self.list(percent, |_, of| Some(of.per_user?.refused))?))
    }

    fn doubts(&self) -> Option<String> {
        let times = self.list(time, |_, of| Some(of.longest_doubt_ns? as f64))?;
        let mut results = self.cases.iter().flat_map(|(_, case)| &case.runs).flat_map(|run| &run.transactions);
        Some(if results.any(|result| result.unsettled > 0) {
            format!("Transactions in doubt{} reach an age of {times}, and some never settle.", self.place)
        } else {
            format!("Transactions in doubt{} are settled after at most {times}.", self.place)
        })
    }

    fn blocked(&self) -> Option<String> {
        let users = self.list(thousands, |_, of| Some(of.counts.blocked as f64))?;
        Some(format!("Users who wait for locked accounts: {users}."))
    }

    /// Lists a figure by scheme, such as `2 ms with 2pc and 1 ms with implicit`; `None` if no scheme has it.
    fn list(&self, text: fn(f64) -> String, of: fn(&PointResult, &TransactionResult) -> Option<f64>) -> Option<String> {
        let phrases = self.cases.iter().filter_map(|(name, case)| {
            Some(format!("{} with {name}", text(case.median(|run| of(run, run.transactions.as_ref()?))?)))
        });
        Some(words::and(&phrases.collect::<Vec<_>>())).filter(|list| !list.is_empty())
    }
}

/// Returns a scheme's name, with the variant if that varies.
fn name(case: &Point<'_>, axes: &[Axis]) -> String {
    let scheme = if case.at("work") == "before" { "XA" } else { case.at("scheme") };
    let varied = axes.iter().filter(|axis| ["decide", "termination"].contains(&axis.name.as_str()));
    let variant = varied.map(|axis| case.at(&axis.name)).find(|value| !value.is_empty());
    variant.map_or_else(|| scheme.to_owned(), |variant| format!("{scheme} ({variant})"))
}

/// Ranks a case by the other axes: higher values and fewer accounts strain more.
fn strain(case: &Point<'_>, axes: &[Axis]) -> Vec<usize> {
    // An axis that does not apply ranks between its first two values, so that such a case is no extreme.
    let rank = |axis: &Axis| match index(case, axis) {
        None => 1,
        Some(index) if axis.name == "accounts" => 2 * (axis.values.len() - index),
        Some(index) => 2 * index,
    };
    axes.iter().filter(|axis| !is_variant(axis)).map(rank).collect()
}

fn is_variant(axis: &Axis) -> bool {
    VARIANTS.contains(&axis.name.as_str())
}

fn index(case: &Point<'_>, axis: &Axis) -> Option<usize> {
    axis.values.iter().position(|value| value == case.at(&axis.name))
}
