//! The ways to divide a point's commands into parts that have latencies of their own.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::OperationKind;
use quorumbench_config::spec::metrics::Metric;

use super::points::Point;

/// A division of commands.
#[derive(Debug)]
pub(super) struct Breakdown {
    /// The word for a part.
    pub(super) noun: &'static str,
    /// The id and the title of the report's section.
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    /// Completes "Each bar is of".
    pub(super) bar: &'static str,
    /// The metrics that an answer gives, after the question's percentile; none if it leaves the parts to the tables.
    pub(super) told: &'static [&'static str],
    /// True if an answer also gives them at a curve's highest sustained rate, because the parts queue for different resources.
    pub(super) is_told_under_load: bool,
    /// The columns of the report's table; none if the table of metrics has them.
    pub(super) columns: &'static [&'static str],
    /// Returns the names of a point's parts; none if they add nothing to its own metrics.
    pub(super) parts: fn(&Point) -> Vec<String>,
    /// Returns a metric of one part.
    pub(super) metric: fn(Metric, &str) -> Option<Metric>,
}

pub(super) const BREAKDOWNS: [Breakdown; 3] = [
    Breakdown {
        noun: "region",
        id: "regions",
        title: "Regions",
        bar: "the commands of one region's clients",
        told: &["p50"],
        is_told_under_load: false,
        columns: &["p50", "p99", "mean", "max", "errors"],
        parts: Point::client_regions,
        metric: Metric::in_region,
    },
    Breakdown {
        noun: "operation",
        id: "operations",
        title: "Operations",
        bar: "one kind of operation",
        told: &["p50", "p99"],
        is_told_under_load: true,
        columns: &[],
        parts: Point::operations,
        metric: Metric::of_operation,
    },
    Breakdown {
        noun: "member",
        id: "members",
        title: "Members",
        bar: "the requests that one member got",
        told: &[],
        is_told_under_load: false,
        columns: &["p50", "p99", "max", "errors", "downtime"],
        parts: Point::members,
        metric: |metric, endpoint| Metric::of_member(metric.label(), endpoint),
    },
];

impl Point {
    /// Returns the names of the regions with clients, in the order of these; none unless there are several.
    pub(super) fn client_regions(&self) -> Vec<String> {
        let Some(regions) = self.results.first().and_then(|result| result.regions.as_ref()) else { return Vec::new() };
        let mut all: Vec<_> = regions.each.values().collect();
        all.shared_sort_by_key(|region| region.clients.first().copied());
        all.into_iter().map(|region| region.name.clone()).collect()
    }

    /// Returns the endpoints of a running cluster.
    pub(super) fn members(&self) -> Vec<String> {
        let members = self.lines[0]["system"]["members"].as_object();
        members.into_iter().flat_map(|members| members.keys().cloned()).collect()
    }

    /// Returns true if the downtime at a member lasted until the end of some repetition.
    pub(super) fn has_lasting_downtime_at(&self, endpoint: &str) -> bool {
        self.lines.iter().any(|line| line["system"]["members"][endpoint]["downtime_lasted"] == true)
    }

    fn operations(&self) -> Vec<String> {
        let operations = &self.lines[0]["operations"];
        let names = OperationKind::ALL.iter().map(|kind| kind.name());
        names
            .filter(|&name| operations["mixed"] == true && operations["each"][name].is_object())
            .map(str::to_owned)
            .collect()
    }
}
