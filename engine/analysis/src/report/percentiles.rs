//! Charts of percentiles from the stored histograms, to as many nines as the samples support.

use hdrhistogram::Histogram;
use quorumbench_config::sorting::SharedSort;
use quorumbench_harness::diagnosis::warnings::{MIN_TAIL, PERCENTILES, commands_beyond};
use quorumbench_harness::results::{PointWarning, decode_histogram};

use super::document::{Axis, ChartSeries, Dot, ReportUnit, Section};
use super::doubts::OVERLOADED;
use super::extent;
use super::layout::PageLayout;
use super::material::{Arrangement, Direction, Line, Panel};
use super::plot::{Content, Plot, dots};
use crate::points::Group;

/// Returns the section, if any point answered commands.
pub(super) fn section(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let arrangements = group.arrange(&[], Direction::Columns).into_iter();
    let charts = layout.add("percentiles", arrangements.map(|each| (Vec::from_iter(plot(&each)), each)));
    let text = "From the full histograms; each repetition's percentile is one observation, the line is their median, and the \
         band their minimum and maximum.";
    Section { charts, ..Section::new("percentiles", "Percentiles", &[text]) }.unless_empty()
}

fn plot(arrangement: &Arrangement<'_>) -> Option<Plot> {
    let content = |panel: &Panel<'_>| panel.lines.iter().filter_map(curve).collect();
    let contents: Vec<Content> = arrangement.panels.iter().map(content).collect();
    dots(&contents).next()?;
    let mut x = Axis::log("percentile", ReportUnit::Nines, dots(&contents).map(|dot| dot.x).chain([2.0]));
    x.min = 1.0;
    x.ticks = (1..=7).map(|nines| 10_f64.powi(nines)).filter(|&tick| tick <= x.max).collect();
    x.ticks.insert(0, 2.0);
    let unit = ReportUnit::Nanoseconds;
    let mut heights = extent::of_heights(unit, dots(&contents));
    // Where most lines are overloaded, they are the subject of the chart.
    if 2 * arrangement.lines().filter(|line| line.is_overloaded).count() > arrangement.lines().count() {
        heights.extend(dots(&contents).map(|dot| dot.y));
    }
    let y = Axis::log("latency", unit, heights);
    Some(Plot::new("Latency by percentile".into(), &x, &y, contents))
}

/// Returns ten quantiles for each nine, and those with names.
fn quantiles(count: u64) -> Vec<f64> {
    // Steps at whole nines are left out, because the named percentiles include them.
    let steps = (0..100).filter(|step| !matches!(step, 10 | 20 | 30 | 40));
    let steps = steps.map(|step| 1.0 - 10_f64.powf(-f64::from(step) / 10.0));
    let named = PERCENTILES.iter().map(|&(_, quantile)| quantile).chain([0.5]);
    let mut quantiles: Vec<f64> = steps.chain(named).collect();
    // Stops at one sample beyond the quantile, with a tolerance for rounding.
    quantiles.retain(|quantile| (1.0 - quantile) * count as f64 > 0.999_999);
    quantiles.shared_sort_by(f64::total_cmp);
    quantiles
}

fn curve(line: &Line<'_>) -> Option<ChartSeries> {
    let answered = line.points[0].results.iter().filter(|result| result.response_ns.if_any().is_some());
    let histograms: Vec<Histogram<u64>> =
        answered.filter_map(|result| decode_histogram(&result.histograms.response)).collect();
    let count = histograms.iter().map(Histogram::len).min().filter(|&count| count > 0)?;
    let overload = line.is_overloaded.then(|| OVERLOADED.to_owned());
    let dot = |quantile: f64| {
        let each: Vec<f64> = histograms.iter().map(|each| each.value_at_quantile(quantile) as f64).collect();
        let needed = commands_beyond(quantile, MIN_TAIL);
        let too_few = (count < needed)
            .then(|| PointWarning::new("too_few_samples", format!("{count} commands; it needs {needed}")).to_string());
        let doubts = overload.iter().cloned().chain(too_few).collect();
        Some(Dot { doubts, ..Dot::of(1.0 / (1.0 - quantile), &each)? })
    };
    Some(ChartSeries { key: line.key, dense: true, dots: quantiles(count).into_iter().filter_map(dot).collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_are_as_many_nines_as_samples() {
        assert_eq!(quantiles(1), [0.0]);
        let some = quantiles(1000);
        assert!([0.5, 0.9, 0.99, 0.999].iter().all(|named| some.contains(named)), "{some:?}");
        assert!(some.iter().all(|&quantile| quantile <= 0.999));
        assert!(some.windows(2).all(|pair| pair[1] - pair[0] > 1e-9), "{some:?}");
    }
}
