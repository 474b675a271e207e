//! Charts of the max throughput of each curve, over a numeric axis such as the number of replicas.

use std::collections::BTreeMap;

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_harness::results::{Coordinates, PointWarning, Shortfall};

use super::document::{Axis, Dot, ReportUnit, Section};
use super::doubts::cause;
use super::layout::PageLayout;
use super::material::{Arrangement, REPLICAS};
use super::plot::{Content, Plot, dots};
use super::quantity::Quantity;
use crate::curves::Curve;
use crate::points::{Group, LED_BY, LOAD, RATE};

/// Curves by the coordinates of their lightest points.
type Curves<'a> = BTreeMap<&'a Coordinates, Curve<'a>>;

/// Returns the section, if some curve was measured past its max throughput.
pub(super) fn section(group: &Group, layout: &mut PageLayout) -> Option<Section> {
    let curves: Curves<'_> = group.curves().into_iter().map(|curve| (&curve.lightest().at, curve)).insert_all();
    curves.values().find_map(Curve::limit)?;
    let mut quantities: Vec<Quantity<'_>> = group.axes_but(&LOAD).into_iter().filter_map(Quantity::of).collect();
    quantities.shared_sort_by_key(|quantity| quantity.name != REPLICAS);
    let mut drawn = Vec::new();
    for quantity in &quantities {
        for arrangement in quantity.arrange(group, &[RATE, LED_BY]) {
            drawn.push((Vec::from_iter(plot(&arrangement, quantity, &curves)), arrangement));
        }
    }
    let text = "The highest load that the cluster sustains, estimated from its throughput under overload. Whiskers \
                show the interval of the estimate.";
    Section { charts: layout.add("capacity", drawn), ..Section::new("capacity", "Max throughput", &[text]) }
        .unless_empty()
}

fn plot(arrangement: &Arrangement<'_>, quantity: &Quantity<'_>, curves: &Curves<'_>) -> Option<Plot> {
    let mut contents = Vec::new();
    for panel in &arrangement.panels {
        let mut content = Content::default();
        for line in &panel.lines {
            quantity.draw(&mut content, line, |point, x| Some(dot(curves.get(&point.at)?, x)));
        }
        contents.push(content);
    }
    dots(&contents).next()?;
    let rates: Vec<f64> = dots(&contents).map(|dot| dot.y).collect();
    let y = Axis::fitting(&arrangement.points().next()?.rate_unit(), ReportUnit::PerSecond, &rates);
    Some(Plot::new(format!("Max throughput by {}", quantity.axis.label), &quantity.axis, &y, contents))
}

fn dot(curve: &Curve<'_>, x: f64) -> Dot {
    let reason = match (curve.highest_sustained(), curve.limit()) {
        (None, _) => Some("no rate was sustained"),
        (_, None) => Some("no higher rate was offered"),
        (_, Some(Shortfall::Cluster)) => None,
        (_, Some(shortfall)) => Some(cause(shortfall)),
    };
    let doubt = reason.map(|reason| PointWarning::new("lower_bound", reason).to_string());
    let next = curve
        .past_max_throughput()
        .first()
        .map(|step| format!("did not sustain {}", ReportUnit::PerSecond.text(step.rate)));
    let (y, y_range) = curve.max_throughput().map_or((0.0, None), |max| (max.value, max.interval));
    Dot { x, y, y_range, label: next.unwrap_or_default(), doubts: Vec::from_iter(doubt), ..Dot::default() }
}
