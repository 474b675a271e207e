//! Charts of percentiles from the stored histograms, to as many nines as the samples support.

use hdrhistogram::Histogram;

use super::document::{Axis, Chart, ChartGroup, ChartSeries, Dot, ReportUnit, Section};
use super::layout::PageLayout;
use super::material::{Facet, lines};
use crate::analysis::points::{Group, Point};
use crate::results::decode_histogram;
use crate::results::warnings::{PERCENTILES, samples_needed};

/// Returns the section, if any point answered commands.
pub(super) fn section(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let (together, facets) = group.facets(&[]);
    let figure = |(index, facet): (usize, Facet<'_>)| {
        let (legend, lines) = lines(&facet.points, &together);
        let series: Vec<ChartSeries> = lines.iter().enumerate().filter_map(|(key, line)| curve(key, line[0])).collect();
        let dots = || series.iter().flat_map(|series| &series.dots);
        let mut x = Axis::log("percentile", ReportUnit::Nines, dots().map(|dot| dot.x));
        x.min = 1.0;
        x.ticks = (1..=7).map(|nines| 10_f64.powi(nines)).filter(|&tick| tick <= x.max).collect();
        x.ticks.insert(0, 2.0);
        let y = Axis::log(
            "response time",
            ReportUnit::Nanoseconds,
            dots().flat_map(|dot| dot.y_range.unwrap_or([dot.y; 2])),
        );
        let chart = Chart { title: "Response time by percentile".into(), x, y, series, marks: Vec::new() };
        ChartGroup { id: layout.add("percentiles", index, &facet), title: facet.title, legend, charts: vec![chart] }
    };
    let figures = facets.into_iter().enumerate().map(figure).filter(|figure| !figure.charts[0].series.is_empty());
    let text = "From the full histograms; each repetition's percentile is one observation, the line is their median, and the \
         band their minimum and maximum. Thin and pale: too few samples for that percentile.";
    Section { figures: figures.collect(), ..Section::new("percentiles", "Percentiles", &[text]) }.unless_empty()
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
    quantiles.sort_by(f64::total_cmp);
    quantiles
}

fn curve(key: usize, point: &Point) -> Option<ChartSeries> {
    let answered = point.results.iter().filter(|result| result.response_ns.if_any().is_some());
    let histograms: Vec<Histogram<u64>> =
        answered.filter_map(|result| decode_histogram(&result.histograms.response)).collect();
    let count = histograms.iter().map(Histogram::len).min().filter(|&count| count > 0)?;
    let dot = |quantile: f64| {
        let each: Vec<f64> = histograms.iter().map(|each| each.value_at_quantile(quantile) as f64).collect();
        let needed = samples_needed(quantile);
        let doubts = if count < needed { vec![format!("{count} commands; it needs {needed}")] } else { Vec::new() };
        Some(Dot { doubts, ..Dot::of(1.0 / (1.0 - quantile), &each)? })
    };
    Some(ChartSeries { key, dense: true, dots: quantiles(count).into_iter().filter_map(dot).collect() })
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
