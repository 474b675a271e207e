//! The stored bottlenecks and stages of points and curves.

use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::cluster::Stages;
use quorumbench_harness::results::{Bottleneck, Resource};
use serde_json::Value as Json;

use super::curves::Curve;
use super::lists::grouped;
use super::points::Point;

impl Point {
    /// Returns the commonest bottleneck, if at least half of the repetitions have any. Its evidence is that of the repetition with the
    /// median throughput.
    pub(super) fn bottleneck(&self) -> Option<Bottleneck> {
        let throughput = |line: &Json| line["completed_per_s"].as_f64().unwrap_or_default();
        let mut lines: Vec<&Json> = self.lines.iter().collect();
        lines.shared_sort_by(|a, b| throughput(a).total_cmp(&throughput(b)));
        let all: Vec<Bottleneck> = lines.into_iter().filter_map(Bottleneck::in_line).collect();
        let is_usual = 2 * all.len() >= self.lines.len();
        let kinds = grouped(all, |bottleneck| bottleneck.name.clone()).into_iter().map(|(_, alike)| alike);
        let commonest = kinds.max_by_key(|alike| (alike.len(), alike[0].resource != Resource::Unknown))?;
        is_usual.then(|| commonest[commonest.len() / 2].clone())
    }

    /// Returns the stages of the repetition with the median mean. Medians of each stage would not add up.
    pub(super) fn stages(&self) -> Option<Stages> {
        let mut all: Vec<Stages> = self.results.iter().filter_map(|result| result.stages).collect();
        all.shared_sort_by(|a, b| a.mean.sum().total_cmp(&b.mean.sum()));
        all.get(all.len() / 2).copied().filter(|stages| stages.samples > 0)
    }
}

impl Curve<'_> {
    /// Returns the bottleneck of the rate that measures the max throughput, or else of the lowest past the max throughput that names one.
    pub(super) fn bottleneck(&self) -> Option<Bottleneck> {
        let all =
            self.saturated().into_iter().chain(self.past_max_throughput()).filter_map(|step| step.point().bottleneck());
        let results = self.past_max_throughput().iter().flat_map(|step| &step.point().results);
        let saturated = results.filter_map(|result| result.saturated.clone());
        all.chain(saturated).min_by_key(|bottleneck| bottleneck.resource == Resource::Unknown)
    }
}
