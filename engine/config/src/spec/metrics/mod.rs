//! The table of metrics. It defines each metric's name, meaning, unit and place in a stored line once. Answers, tables, charts,
//! comparisons, exports and SLOs all read it, so that a new metric is one row.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::LazyLock;

use serde_json::{Value as Json, json};

use crate::installed::Installed;
use crate::text::table_cell;

mod commands;
mod counters;
mod kind;
mod metric;
mod operations;
pub(crate) mod percentiles;
pub(crate) mod phases;
mod quantiles;
mod shares;

pub use commands::POINT_SCHEMA;
pub use commands::{COMMANDS, FAMILY_TABLES};
pub use counters::counter_name;
pub use kind::{Curve, Growth};
pub use kind::{Needs, Requirement, ResultKind, Table, TradeOff};
pub use metric::ON_REQUEST;
pub use metric::{Combine, IN_REPORTS, Scale, less, more};
pub use metric::{Metric, Unit};
pub use quantiles::percentile_at;

/// The kinds of results that families have of their own.
pub static FAMILY_KINDS: Installed<&ResultKind> = Installed::empty();
/// All kinds of results, in the order of their tables.
pub static RESULT_KINDS: LazyLock<Vec<&ResultKind>> = LazyLock::new(|| [&[&*COMMANDS], &*FAMILY_KINDS].concat());

/// The field's words for metrics, with their own names.
const ALIASES: [(&str, &str); 4] = [
    ("downtime", "no-service"),
    ("small-downtime", "small-no-service"),
    ("byzantine-share", "liar-share"),
    ("messages-per-update", "letters-per-update"),
];

impl ResultKind {
    /// Returns the kind of a result line.
    pub fn of(line: &Json) -> &'static Self {
        RESULT_KINDS.iter().copied().find(|kind| line.get(kind.key).is_some()).unwrap_or(&COMMANDS)
    }

    /// Returns whether lines of this kind can have a metric. Those of regions, phases and counters need no table.
    pub fn has(&self, metric: Metric) -> bool {
        let is_open = metric.region().is_some() || metric.phase().is_some() || metric.is_of_counter();
        let listed = metric.listed();
        is_open && self.key == COMMANDS.key || self.metrics().any(|each| each == listed)
    }
}

impl Metric {
    /// Returns the metric with this name, or with this head of a column. Letter case is free, and `_` counts as `-`.
    /// `p99@tokyo` is that of the clients in one region, and `count.NAME` that of a protocol's own counter. Latencies
    /// have any percentile, such as `p95`. `before.p99` is that of the time before the first fault.
    pub fn named(name: &str) -> Option<Self> {
        if let Some(metric) = Self::of_phase(&name.trim().to_lowercase()) {
            return Some(metric);
        }
        if let Some((name, region)) = name.split_once('@') {
            return Self::named(name)?.in_region(region.trim());
        }
        let name = name.trim().to_lowercase().replace(['_', ' '], "-");
        let name = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name.as_str(), |(_, own)| own);
        Self::all()
            .find(|metric| metric.name == name || name.contains('/') && metric.title() == name)
            .or_else(|| Self::of_counter(name))
            .or_else(|| Self::of_share(name))
            .or_else(|| Self::of_percentile(name))
    }

    /// Returns the metric with a name that the program itself has written.
    pub fn known(name: &str) -> Self {
        static BY_NAME: LazyLock<BTreeMap<&str, Metric>> = LazyLock::new(|| {
            let mut by_name = BTreeMap::new();
            Metric::all().for_each(|metric| _ = by_name.entry(metric.name).or_insert(metric));
            by_name
        });
        BY_NAME.get(name).copied().or_else(|| Self::named(name)).unwrap_or_else(|| panic!("{name} is no metric"))
    }

    /// Returns the name that readers see: the field's word if there is one, and otherwise the stored name.
    pub fn label(self) -> &'static str {
        ALIASES.iter().find(|(_, own)| *own == self.name).map_or(self.name, |(alias, _)| *alias)
    }

    /// Returns every metric. A result line has those of one kind.
    pub fn all() -> impl Iterator<Item = Self> {
        RESULT_KINDS.iter().copied().flat_map(ResultKind::metrics).filter(|metric| !metric.is_repeated)
    }

    /// Returns the metrics, with the instructions of each role after those of all: a change in one role is small in the sum.
    pub fn with_roles(metrics: &[Self]) -> Vec<Self> {
        let mut all = metrics.to_vec();
        if metrics.contains(&Self::known("instructions")) {
            all.extend(Self::all().filter(|metric| metric.is_counted() && !metrics.contains(metric)));
        }
        all
    }

    /// Returns the needs of each table with this metric. A point must meet one of them.
    pub fn needs(self) -> Vec<Needs> {
        if self.phase().is_some() {
            return vec![Needs::Faults];
        } else if self.region().is_some() {
            return vec![Needs::Regions];
        } else if self.is_of_counter() {
            return vec![Needs::Commands];
        }
        let tables = RESULT_KINDS.iter().copied().flat_map(|kind| kind.tables);
        let listed = self.listed();
        tables.filter(|table| table.metrics.contains(&listed)).map(|table| table.needs).collect()
    }
}

/// Returns the reason if a line has no valid result.
pub fn void(line: &Json) -> Option<&'static str> {
    (ResultKind::of(line).void)(line)
}

/// Describes the metrics that any of these lines has, for a manifest.
pub fn described_metrics(lines: &[Json]) -> Json {
    let describe = |metric: Metric| {
        json!({
            "name": metric.name,
            "definition": metric.definition,
            "places": metric.places().collect::<Vec<_>>(),
            "unit": metric.scale.name(),
            "better": if metric.more_is_better { "more" } else { "less" },
            "repetitions": metric.combine.name(),
        })
    };
    let measured = Metric::all().filter(|metric| lines.iter().any(|line| metric.of(line).is_some()));
    measured.chain(Metric::of_counters(lines)).map(describe).collect()
}

/// Lists all metrics with their definitions, for `quorumbench list metrics`.
pub fn list() -> String {
    let width = Metric::all().map(|metric| metric.label().len()).max().unwrap_or_default() + 1;
    let mut text = String::new();
    let tables: Vec<&Table> = RESULT_KINDS.iter().copied().flat_map(|kind| kind.tables).collect();
    for alike in tables.chunk_by(|a, b| a.needs == b.needs) {
        let _ = writeln!(text, "With {}:", alike[0].needs.text());
        for metric in alike.iter().flat_map(|table| table.metrics) {
            let name = format!("{}{}", metric.label(), if metric.by_default { "*" } else { "" });
            let better = if metric.more_is_better { "; more is better" } else { "" };
            let combine = Some(metric.combine).filter(|&combine| combine != Combine::Median);
            let combine =
                combine.map(|combine| format!("; the {} over repetitions", combine.name())).unwrap_or_default();
            let _ = writeln!(text, "  {name:width$}  {}{better}{combine}", metric.definition);
        }
        text.push('\n');
    }
    text + "* is compared by default. With several faults, the worst one counts.\nRepetitions are combined by their \
            median; answers use the trimmed geometric mean if there are ten or more.\n"
        + PERCENTILES
        + &aliases()
}

fn aliases() -> String {
    format!(
        "Other names, which JSON and exports use: {}.",
        ALIASES.map(|(alias, own)| format!("`{own}` for `{alias}`")).join(", ")
    )
}

/// Returns the reference of metrics as a page in Markdown.
pub fn page() -> String {
    let mut text = format!("{INTRODUCTION}\n{PERCENTILES}\n{}\n", aliases());
    let tables: Vec<&Table> = RESULT_KINDS.iter().copied().flat_map(|kind| kind.tables).collect();
    for alike in tables.chunk_by(|a, b| a.needs == b.needs) {
        let _ = writeln!(text, "\n## With {}\n", alike[0].needs.text());
        let _ = writeln!(
            text,
            "| metric | definition | unit | better | repetitions | stored at |\n|---|---|---|---|---|---|"
        );
        for metric in alike.iter().flat_map(|table| table.metrics) {
            let name = metric.label();
            let place = metric.places().collect::<Vec<_>>().join("` or `");
            let mark = if metric.by_default { " \\*" } else { "" };
            let better = if metric.more_is_better { "more" } else { "less" };
            let (definition, unit, combine) =
                (table_cell(metric.definition), metric.scale.name(), metric.combine.name());
            let needs = if metric.option.is_empty() { String::new() } else { format!("; needs {}", metric.option) };
            let _ =
                writeln!(text, "| `{name}`{mark} | {definition}{needs} | {unit} | {better} | {combine} | `{place}` |");
        }
    }
    text
}

const INTRODUCTION: &str = "\
# Metrics

`quorumbench list metrics --markdown` prints this page.

A metric has the same name in [questions, SLOs and comparisons](../measure/answers.md#metrics). Those with \\* are compared by
default. The unit is that of exports; a metric without a unit is a count. *Repetitions* says how the values of
repetitions are combined. The last column is the place in a line of `points.jsonl`, where `*` is a fault; with several
faults, the worst one counts. Of two places, the larger value counts.
With clients in several [regions](../measure/regions.md), a latency or `errors` of one region is
named as in `p99@tokyo`. A [protocol's own counter](../systems/own-protocol.md#counters) gives `count.NAME`, its increase in the
window over all replicas, and `per-command.NAME`.
";

const PERCENTILES: &str = "\
A latency has any percentile above 0 and below 100, computed from its stored histogram: `p95`, `p99.5`, `read-p75`, \
`p95@tokyo`, `worst-region-p95` or `log-write-p95`. Older runs have no histograms of regions.
With faults, each latency, `throughput`, `errors`, `failed-commands`, `shed` and `availability` has three phases: \
`before.p99`, `during.errors` or `after.read-p95`.
Gossip has `time-to-` and `reached-` for any percentage of the nodes that a run's question or SLO names: `time-to-99.9`.
";

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn readers_see_the_usual_name_first() {
        let downtime = Metric::known("no-service");
        assert_eq!([downtime.name, downtime.label(), Metric::known("p99").label()], ["no-service", "downtime", "p99"]);
        assert_eq!([downtime.title(), downtime.as_absent()], ["downtime", "downtime"]);
        assert!(list().contains("\n  downtime* ") && page().contains("\n| `downtime` "));
        assert!(aliases().contains("`no-service` for `downtime`"));
    }

    #[test]
    fn values_are_found_and_readable() {
        let line = json!({"completed_per_s": 1_234_567.0, "response_ns": {"p99": 98_765}});
        let text = |name| Metric::named(name).and_then(|metric| Some(metric.text(metric.of(&line)?)));
        assert_eq!(text("throughput").as_deref(), Some("1,230,000 /s"));
        assert_eq!(text("p99").as_deref(), Some("98.8 us"));
        assert_eq!(text("p50"), None);
    }

    #[test]
    fn the_worst_fault_counts_and_losses_add_up() {
        let line = json!({
            "faults": [{"gap_ns": 5, "lost": 2, "throughput_back_ns": 0}, {"gap_ns": 7, "lost": 3, "throughput_back_ns": null}],
            "effects": [{"outage": {"length_ns": 9}}, {"outage": null}],
        });
        let value = |name| Metric::known(name).rank_value(&line);
        assert_eq!(["no-service", "lost", "throughput-back"].map(value), [Some(9.0), Some(5.0), Some(f64::INFINITY)]);
    }
}
