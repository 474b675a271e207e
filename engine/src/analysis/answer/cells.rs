//! The cells of an answer: a figure for each value of the compared axis, in a row for each setting of all other axes.

use std::collections::{BTreeMap, BTreeSet};

use super::troubles::{self, Spoils};
use super::words::{capitalized, coordinate};
use crate::analysis::estimate::Estimate;
use crate::analysis::lists::{distinct, grouped};
use crate::analysis::points::{Group, LED_BY, LOAD, Point, Varied, value_text};
use crate::figures::{Figure, ResultKind};
use crate::results::{Coordinates, WORLD};
use crate::spec::{MAX_FIGURES, Question};
use crate::text::joined;

/// The cells of one figure.
#[derive(Debug)]
pub(in crate::analysis) struct Cells<'a> {
    pub(in crate::analysis) figure: Figure,
    /// Words that tell this part of the run from the others, such as `in virtual time`.
    pub(super) part: String,
    /// All axes that vary in the run.
    pub(super) axes: Vec<&'a Varied>,
    pub(super) compared: Vec<&'a Varied>,
    /// Rows under all conditions. Only those with the fixed ones are shown.
    pub(super) rows: Vec<Row<'a>>,
}

/// Points that differ only in the compared axes.
#[derive(Debug)]
pub(in crate::analysis) struct Row<'a> {
    pub(super) conditions: Coordinates,
    /// The conditions in which shown rows differ, as text.
    pub(in crate::analysis) name: String,
    /// The conditions that all shown rows share, as text.
    pub(in crate::analysis) fixed: String,
    is_shown: bool,
    pub(in crate::analysis) cells: Vec<Cell<'a>>,
}

/// A figure of one point.
#[derive(Debug)]
pub(in crate::analysis) struct Cell<'a> {
    /// The point's values on the compared axes.
    pub(in crate::analysis) name: String,
    pub(in crate::analysis) point: &'a Point,
    pub(in crate::analysis) estimate: Option<Estimate>,
    /// Troubles for which the figure does not compare with the others of its row, each in a few words.
    pub(in crate::analysis) doubts: Vec<&'static str>,
}

impl<'a> Cells<'a> {
    pub(in crate::analysis) fn shown(&self) -> impl Iterator<Item = &Row<'a>> {
        self.rows.iter().filter(|row| row.is_shown)
    }

    /// Returns words such as `Median response time (p50) by protocol`.
    pub(in crate::analysis) fn title(&self) -> String {
        let Figure { name, definition, .. } = self.figure;
        let axes: Vec<&str> = self.compared.iter().map(|axis| axis.name.as_str()).collect();
        let by = if axes.is_empty() { String::new() } else { format!("by {}", joined(&axes, "and")) };
        let words = [&capitalized(definition), &format!("({name})"), &self.part, &by];
        words.into_iter().filter(|word| !word.is_empty()).cloned().collect::<Vec<_>>().join(" ")
    }
}

/// The roles of the axes in a part of a run.
pub(super) struct Layout<'a> {
    family: &'static ResultKind,
    part: String,
    points: Vec<&'a Point>,
    axes: Vec<&'a Varied>,
    compared: Vec<&'a Varied>,
    /// Conditions of which each setting is shown.
    across: Vec<&'a Varied>,
    /// Conditions of which the last setting that has a figure is shown, however that came out.
    fixed: Vec<&'a Varied>,
}

/// Most cells of a figure if the config does not name the axes.
const MAX_CELLS: usize = 24;

impl<'a> Layout<'a> {
    pub(super) fn of(group: &'a Group, points: &[&'a Point], question: &Question, part: String) -> Self {
        let axes = group.axes_but(&[WORLD]);
        let varying = |name: &String| group.axis(name).filter(|axis| axis.varies(points));
        let asked = question.by.iter().map(|names| names.iter().filter_map(varying).collect::<Vec<_>>());
        let mut by: Vec<Vec<&Varied>> = asked.filter(|axes| !axes.is_empty()).collect();
        if by.is_empty() {
            by = usual_axes(&axes, points).into_iter().map(|axis| vec![axis]).collect();
        }
        let mut across = by.concat();
        let mut compared: Vec<&Varied> = across.drain(..by.first().map_or(0, Vec::len)).collect();
        // Chance picks the leader, unless the compared axis does.
        let picks_leader = compared.iter().any(|axis| ["leader", "round_trips"].contains(&axis.name.as_str()));
        if picks_leader { &mut compared } else { &mut across }.extend(group.axis(LED_BY));
        let is_named = |name: &str| compared.iter().chain(&across).any(|axis| axis.name == name);
        // The part's name tells the kind of loop.
        let is_told = |axis: &Varied| axis.name == "arrival" && !axis.varies(points);
        let fixed = axes.iter().copied().filter(|axis| !is_named(&axis.name) && !is_told(axis)).collect();
        let mut kept = points.to_vec();
        kept.retain(|point| point.floor_axis().is_none_or(is_named));
        let points = if kept.is_empty() { points.to_vec() } else { kept };
        Self { family: group.family, part, points, axes, compared, across, fixed }
    }

    /// Returns the figures of the question that some point has, or else the family's main ones that are not all zero.
    pub(super) fn figures(&self, question: &Question) -> Vec<Figure> {
        let has = |figure: &Figure| self.points.iter().any(|point| point.estimate(*figure).is_some());
        let asked: Vec<Figure> = question.figures.iter().copied().filter(has).collect();
        if !asked.is_empty() {
            return asked;
        }
        // An open loop answers what it offers.
        let tells = |figure: &Figure| {
            let tells = |point: &&Point| figure.name != "throughput" || point.is_closed();
            self.points.iter().copied().filter(tells).any(|point| point.value(*figure) > Some(0.0))
        };
        self.family.main.iter().map(|name| Figure::known(name)).filter(tells).take(MAX_FIGURES).collect()
    }

    pub(super) fn cells(&self, figure: Figure) -> Cells<'a> {
        let conditions = [&self.fixed[..], &self.across].concat();
        let ranks = |point: &Point| -> Vec<Option<usize>> {
            conditions.iter().map(|axis| point.at.contains_key(&axis.name).then(|| axis.rank(point))).collect()
        };
        let by_ranks: BTreeMap<_, _> = grouped(self.points.iter().copied(), |point| ranks(point)).into_iter().collect();
        // A point to which a condition does not apply stands in the rows of all its values.
        let applying = |ranks: &Vec<Option<usize>>| ranks.iter().map(Option::is_some).collect();
        let shapes: BTreeSet<Vec<bool>> = by_ranks.keys().map(applying).collect();
        let last: Vec<usize> =
            (0..conditions.len()).map(|at| by_ranks.keys().filter_map(|ranks| ranks[at]).max().unwrap_or(0)).collect();
        let filled =
            |ranks: &Vec<Option<usize>>| ranks.iter().zip(&last).map(|(rank, &last)| rank.unwrap_or(last)).collect();
        let settings: BTreeSet<Vec<usize>> = by_ranks.keys().map(filled).collect();
        let points_of = |setting: &Vec<usize>| {
            let masked =
                |shape: &Vec<bool>| shape.iter().zip(setting).map(|(has, &rank)| has.then_some(rank)).collect();
            let lists = shapes.iter().filter_map(|shape| by_ranks.get::<Vec<_>>(&masked(shape)));
            let mut points: Vec<&Point> = lists.flatten().copied().collect();
            points.sort_by_cached_key(|point| self.compared.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>());
            points
        };
        let is_measured =
            |setting: &&Vec<usize>| points_of(setting).iter().any(|point| point.estimate(figure).is_some());
        let shown = settings.iter().rfind(is_measured).or(settings.last());
        let shown = shown.map_or(&[][..], |setting| &setting[..self.fixed.len()]);
        let rows =
            settings.iter().map(|setting| self.row(figure, &points_of(setting), setting.starts_with(shown))).collect();
        Cells { figure, part: self.part.clone(), axes: self.axes.clone(), compared: self.compared.clone(), rows }
    }

    fn row(&self, figure: Figure, points: &[&'a Point], is_shown: bool) -> Row<'a> {
        let rivals: Vec<&Point> = points.iter().copied().filter(|point| point.floor_axis().is_none()).collect();
        let spoiling: Vec<_> = points.iter().map(|point| troubles::spoiling(point, figure)).collect();
        let of_rivals = || points.iter().zip(&spoiling).filter(|(point, _)| point.floor_axis().is_none());
        let is_shared = |mark: &str, size: f64| {
            of_rivals().all(|(_, all)| all.iter().any(|&(other, _, theirs)| other == mark && 2.0 * theirs >= size))
        };
        let cell = |(&point, spoiling): (&&'a Point, &Vec<(&'static str, Spoils, f64)>)| {
            let doubts =
                spoiling.iter().filter(|&&(mark, spoils, size)| spoils == Spoils::All || !is_shared(mark, size));
            // Counts have a run of their own, which no trouble of the measured one reaches.
            let doubts = doubts.filter(|_| !figure.is_counted()).map(|&(mark, ..)| mark).collect();
            Cell { name: self.name(point), point, estimate: point.estimate(figure), doubts }
        };
        let mut conditions = Coordinates::new();
        let mut text = |axes: &[&Varied]| {
            let said = axes.iter().filter_map(|axis| {
                let value = points.iter().find_map(|point| point.at.get(&axis.name))?;
                conditions.insert(axis.name.clone(), value.clone());
                Some(coordinate(&axis.name, &[value]) + &self.limited_to(&axis.name, &rivals))
            });
            said.collect::<Vec<_>>().join(", ")
        };
        let (name, fixed) = (text(&self.across), text(&self.fixed));
        Row { conditions, name, fixed, is_shown, cells: points.iter().zip(&spoiling).map(cell).collect() }
    }

    /// Returns words such as ` (rumor only)` if a condition does not apply to all points.
    fn limited_to(&self, axis: &str, points: &[&Point]) -> String {
        let having = points.iter().filter(|point| point.at.contains_key(axis));
        match self.compared.first().filter(|_| (1..points.len()).contains(&having.clone().count())) {
            Some(first) => {
                let values = joined(&distinct(having.map(|point| point.axis(&first.name))), "and");
                let name = if values.parse::<bool>().is_ok() { format!("{}=", first.name) } else { String::new() };
                format!(" ({name}{values} only)")
            }
            None => String::new(),
        }
    }

    /// Names a point by its values on the compared axes, such as `2pc work=before`.
    fn name(&self, point: &Point) -> String {
        let word = |(index, axis): (usize, &&Varied)| {
            let value =
                point.at.get(&axis.name).filter(|&value| axis.name != LED_BY || value != point.axis("leader"))?;
            let is_clear =
                index == 0 && value.parse::<bool>().is_err() && !(axis.is_quantity() && self.compared.len() > 1);
            Some(if is_clear { value_text(value) } else { coordinate(&axis.name, &[value]) })
        };
        let mut words: Vec<String> = self.compared.iter().enumerate().filter_map(word).collect();
        words.extend(self.compared.first().filter(|_| words.is_empty()).map(|axis| format!("no {}", axis.name)));
        words.extend(point.floor_axis().filter(|_| !words.is_empty()).map(|_| "(floor)".to_owned()));
        words.join(" ")
    }
}

/// Returns the axes for a config that names none, as many as make a small table: names before quantities, and the load last.
/// An axis on which only floors differ counts if there is no other.
fn usual_axes<'a>(axes: &[&'a Varied], points: &[&Point]) -> Vec<&'a Varied> {
    let rivals: Vec<&Point> = points.iter().copied().filter(|point| point.floor_axis().is_none()).collect();
    let varying = |points: &[&Point]| -> Vec<&Varied> {
        axes.iter().copied().filter(|axis| axis.name != LED_BY && axis.varies(points)).collect()
    };
    let mut usual = Some(varying(&rivals)).filter(|axes| !axes.is_empty()).unwrap_or_else(|| varying(points));
    usual.sort_by_key(|axis| (LOAD.contains(&axis.name.as_str()), axis.is_quantity()));
    let mut cells = 1;
    let fitting = usual.iter().take_while(|axis| {
        cells *= axis.values.len();
        cells <= MAX_CELLS
    });
    usual.truncate(fitting.count().max(1));
    usual
}
