//! The ways to divide a point's commands into parts that have latencies of their own.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::results::ByRegion;
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::spec::OperationKind;
use serde::Deserialize;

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
    /// The figures that an answer gives, after the question's percentile.
    pub(super) told: &'static [&'static str],
    /// True if an answer also gives them at a curve's highest sustained rate, because the parts queue for different resources.
    pub(super) is_told_under_load: bool,
    /// The columns of the report's table; none if the table of figures has them.
    pub(super) columns: &'static [&'static str],
    /// Returns the names of a point's parts; none unless there are several.
    pub(super) parts: fn(&Point) -> Vec<String>,
    /// Returns a figure of one part.
    pub(super) figure: fn(Figure, &str) -> Option<Figure>,
}

pub(super) const BREAKDOWNS: [Breakdown; 2] = [
    Breakdown {
        noun: "region",
        id: "regions",
        title: "Regions",
        bar: "the commands of one region's clients",
        told: &["p50"],
        is_told_under_load: false,
        columns: &["p50", "p99", "mean", "max", "errors"],
        parts: Point::client_regions,
        figure: Figure::in_region,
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
        figure: Figure::of_operation,
    },
];

impl Point {
    /// Returns the names of the regions with clients, in the order of these; none unless there are several.
    pub(super) fn client_regions(&self) -> Vec<String> {
        let Ok(regions) = ByRegion::deserialize(&self.lines[0]["regions"]) else { return Vec::new() };
        let mut all: Vec<_> = regions.each.into_values().collect();
        all.shared_sort_by_key(|region| region.clients.first().copied());
        all.into_iter().map(|region| region.name).collect()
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
