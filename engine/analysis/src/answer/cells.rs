//! The cells of an answer: a metric for each value of the compared axis, in a row for each setting of all other axes.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::{Metric, ResultKind};
use quorumbench_config::text::joined;
use quorumbench_harness::diagnosis::doubts::{Doubt, ENDLESS, LOWER_BOUNDS, WarningKind, WarningSeverity};
use quorumbench_harness::results::{Coordinates, WORLD};

use super::findings::{Extent, Obstacle, Value};
use super::obstacles;
use super::problems::extent_of_downtime;
use crate::estimate::Estimate;
use crate::limits::Limits;
use crate::lists::{bounds, distinct, grouped};
use crate::places::coordinate;
use crate::points::{Group, LED_BY, LOAD, Point, PointId, Varied, contenders, setting_text};

/// The cells of one metric.
pub(crate) struct Cells<'a> {
    pub(crate) metric: Metric,
    pub(crate) layout: Layout<'a>,
    /// Rows under all conditions. Only those with the fixed ones are shown.
    pub(super) rows: Vec<Row<'a>>,
    /// The last row of each point, and its place in that row.
    places: BTreeMap<PointId, (usize, usize)>,
    /// The number of comparisons in the whole answer.
    pub(super) comparisons: usize,
    /// True for a share of failures that the SLO limits, so that all eligible points are good enough by it.
    pub(super) is_tolerated: bool,
}

/// Points that differ only in the compared axes.
pub(crate) struct Row<'a> {
    pub(super) conditions: Coordinates,
    /// The conditions in which shown rows differ, as text.
    pub name: String,
    /// The conditions that all shown rows share, as text.
    pub fixed: String,
    is_shown: bool,
    pub cells: Vec<Cell<'a>>,
}

/// A metric of one point.
#[derive(Clone)]
pub(crate) struct Cell<'a> {
    /// The point's values on the compared axes.
    pub name: String,
    pub point: &'a Point,
    pub estimate: Option<Estimate>,
    pub(super) doubts: Vec<Doubt>,
    /// True if the value is a lower bound, whatever the doubts say.
    pub(super) is_bound: bool,
    pub(super) extent: Option<Extent>,
    pub(super) obstacle: Option<Obstacle>,
}

/// The order of the points in one row.
pub(super) struct Standing {
    /// The best point or else the nearest, those that tie with it, the other eligible ones, and last those that are ruled out.
    pub(super) points: Vec<PointId>,
    /// The number of the first two kinds.
    pub(super) winners: usize,
    pub(super) is_decided: bool,
    pub(super) has_effect: bool,
}

impl Standing {
    /// Returns the best point under the last conditions that have one, if possible where the choice matters; or else the nearest.
    pub(super) fn best(all: &[Self]) -> Option<PointId> {
        all.iter().max_by_key(|it| (it.is_decided, it.has_effect)).map(|it| it.points[0])
    }
}

impl<'a> Cells<'a> {
    pub(crate) fn shown(&self) -> impl Iterator<Item = &Row<'a>> {
        self.rows.iter().filter(|row| row.is_shown)
    }

    /// Lays out the same cells along other axes, with all remaining ones as conditions.
    pub(super) fn along(&self, axes: &[&'a Varied]) -> Self {
        self.laid_out(&self.layout.along(axes))
    }

    fn laid_out(&self, layout: &Layout<'a>) -> Self {
        let known: BTreeMap<PointId, &Cell<'a>> = self.all().map(|cell| (cell.point.id(), cell)).insert_all();
        let cell_of =
            |point: &'a Point| known.get(&point.id()).map_or_else(|| Cell::of(point, self.metric), |&it| it.clone());
        Self {
            comparisons: self.comparisons,
            is_tolerated: self.is_tolerated,
            ..layout.cells_of(self.metric, &cell_of)
        }
    }

    /// Returns the cell of a point, if that has a value.
    pub(super) fn of_point(&self, point: &Point) -> Option<&Cell<'a>> {
        self.of_id(point.id()).filter(|cell| cell.estimate.is_some())
    }

    pub(super) fn of_id(&self, point: PointId) -> Option<&Cell<'a>> {
        self.places.get(&point).map(|&(row, column)| &self.rows[row].cells[column])
    }

    /// Shows the rows of the best points. A setting that the question leaves out has all its values if they differ in it.
    pub(super) fn show(&mut self, standings: &[Standing]) {
        let winners: Vec<&Point> = standings.iter().filter_map(|it| Some(self.of_id(it.points[0])?.point)).collect();
        let mut layout = self.layout.clone();
        layout.across.extend(layout.fixed.extract_if(.., |axis| !axis.is_condition && axis.varies(&winners)));
        *self = self.laid_out(&layout);
        let Some(&(row, _)) = Standing::best(standings).and_then(|best| self.places.get(&best)) else { return };
        let fixed = |row: &Row<'_>| -> Vec<Option<String>> {
            self.layout.fixed.iter().map(|axis| row.conditions.get(&axis.name).cloned()).collect()
        };
        let shown = fixed(&self.rows[row]);
        let are_shown: Vec<bool> = self.rows.iter().map(|row| fixed(row) == shown).collect();
        self.rows.iter_mut().zip(are_shown).for_each(|(row, is_shown)| row.is_shown = is_shown);
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Cell<'a>> {
        self.rows.iter().flat_map(|row| &row.cells)
    }

    /// Returns true for the single rates of curves, which the run chose and the config did not ask for.
    pub(crate) fn is_searched(&self) -> bool {
        self.shown().flat_map(|row| &row.cells).any(|cell| cell.point.is_searched)
    }

    pub(super) fn has_noisy_windows(&self) -> bool {
        self.all().any(|cell| cell.point.has_noisy_windows())
    }

    /// Returns true for times without service that are only the gaps between arrivals.
    pub(super) fn is_chance(&self) -> bool {
        self.metric.name == DOWNTIME && self.all().all(|cell| cell.extent == Some(Extent::NoOutage))
    }

    /// Returns true for times without service that are hardly longer than every command takes at some point.
    /// The limit is twice the highest p50. Without a question, settings are not ranked by such a downtime.
    pub(super) fn is_negligible(&self) -> bool {
        let [_, slowest] = bounds(self.all().filter_map(|cell| cell.point.value(Metric::known("p50"))));
        let is_short = |cell: &Cell<'_>| cell.obstacle.is_none() && cell.size() < 2.0 * slowest;
        self.metric.name == DOWNTIME && self.all().all(is_short)
    }

    /// Returns the compared axis, if its values are amounts rather than candidates.
    pub(super) fn quantity(&self) -> Option<&str> {
        quantity(&self.layout.compared)
    }

    /// Returns the rows about which the answer says something. Rows of baselines count only where there are no others.
    pub(super) fn stated(&self) -> Vec<&Row<'a>> {
        let rows = self.rows.iter().filter_map(|row| Some((row, row.first_candidate()?.point)));
        if self.is_chance() { Vec::new() } else { contenders(rows, |row| row.1).into_iter().map(|row| row.0).collect() }
    }

    /// Returns the number of comparisons that may be stated. Any candidate may turn out the best, so all pairs count. An amount is
    /// compared with the smallest.
    pub(super) fn count_comparisons(&self) -> usize {
        let pairs = |row: &Row<'_>| {
            let others = row.candidates().len().saturating_sub(1);
            if self.quantity().is_some() { others } else { others * (others + 1) / 2 }
        };
        self.stated().into_iter().map(pairs).sum()
    }
}

impl<'a> Row<'a> {
    pub(super) fn of(cells: Vec<Cell<'a>>) -> Self {
        Self { conditions: Coordinates::new(), name: String::new(), fixed: String::new(), is_shown: false, cells }
    }

    /// Returns the first cell that has a value and is no baseline.
    pub(super) fn first_candidate(&self) -> Option<&Cell<'a>> {
        self.candidates().first().copied()
    }

    /// Returns the cells that have a value and are no baselines. Beside two real transports, `mem` is a baseline too.
    pub(super) fn candidates(&self) -> Vec<&Cell<'a>> {
        let mut candidates = contenders(self.cells.iter().filter(|cell| cell.estimate.is_some()), |cell| cell.point);
        if distinct(candidates.iter().map(|cell| cell.point.axis(TRANSPORT))).len() > 2 {
            candidates.retain(|cell| cell.point.axis(TRANSPORT) != MEMORY);
        }
        candidates
    }
}

impl<'a> Cell<'a> {
    pub(super) fn of(point: &'a Point, metric: Metric) -> Self {
        let (estimate, mut doubts) = (point.estimate(metric), point.doubts(metric));
        // An SLO also judges an outage that no fault began, but that is not part of the value.
        if !point.lines.iter().any(|line| metric.has_lasted(line)) {
            doubts.retain(|doubt| doubt.kind.code != ENDLESS);
        }
        let extent = if metric.name == DOWNTIME { extent_of_downtime(point) } else { None };
        Self { name: String::new(), point, estimate, doubts, is_bound: false, extent, obstacle: None }
    }

    /// Returns the estimate by which the cell is compared, which must have one. A gap between responses is a downtime of zero.
    pub(super) fn compared(&self) -> Estimate {
        let estimate = self.estimate.clone().expect("only cells with a value are compared");
        if self.extent == Some(Extent::NoOutage) {
            return Estimate { value: 0.0, interval: None, values: vec![0.0; estimate.values.len()], ..estimate };
        }
        estimate
    }

    /// Returns the value by which the cell is ranked.
    pub(super) fn size(&self) -> f64 {
        if self.extent == Some(Extent::NoOutage) { 0.0 } else { self.value() }
    }

    /// Returns true if the trials had no case among their nodes, but would expect fewer than five at the `other` share.
    pub(super) fn is_zero_by_chance(&self, metric: Metric, other: &Estimate) -> bool {
        let is_only_zero = metric.is_share() && metric.is_mean() && self.value() == 0.0 && other.value > 0.0;
        is_only_zero && self.point.node_trials().is_some_and(|cases| cases * other.value < 5.0)
    }

    /// Returns the value, or else not a number.
    pub(super) fn value(&self) -> f64 {
        self.estimate.as_ref().map_or(f64::NAN, |estimate| estimate.value)
    }

    /// Returns the cell as a finding.
    pub(super) fn found(&self) -> Value {
        Value {
            name: self.name.clone(),
            value: self.value(),
            is_lower_bound: !self.is_exact(),
            interval: self.estimate.as_ref().and_then(|estimate| estimate.interval),
            is_bracket: self.is_exact() && !self.has_values(),
            doubts: self.marks(),
            extent: self.extent,
            ..Value::default()
        }
    }

    /// Returns true if the value comes from the point's repetitions.
    pub(super) fn has_values(&self) -> bool {
        self.estimate.as_ref().is_some_and(|estimate| !estimate.values.is_empty())
    }

    /// Returns false if the value is only a lower bound.
    pub(super) fn is_exact(&self) -> bool {
        !self.is_bound && self.doubts.iter().all(|doubt| !LOWER_BOUNDS.contains(&doubt.kind.code))
    }

    pub(crate) fn marks(&self) -> Vec<String> {
        distinct(self.doubts.iter().map(|doubt| doubt.kind.mark))
    }

    /// Returns the mark of a doubt that `counts`, and that the candidates do not share.
    pub(super) fn handicap(&self, candidates: &[&Self], counts: impl Fn(&WarningKind) -> bool) -> Option<&'static str> {
        let mut doubts = self.doubts.iter().filter(|doubt| counts(doubt.kind));
        doubts.find(|doubt| !candidates.iter().all(|candidate| candidate.shares(doubt))).map(|doubt| doubt.kind.mark)
    }

    /// Returns whether another candidate's doubt hit this cell about as much. Noise that hits some windows of each is in their interval.
    fn shares(&self, doubt: &Doubt) -> bool {
        if doubt.kind.is_noise && doubt.kind.severity == WarningSeverity::Disturbing {
            doubt.share - self.point.share_warned(doubt.kind.code) <= MAX_UNEQUAL_SHARE
        } else {
            doubt.is_shared_by(&self.doubts)
        }
    }
}

/// The roles of the axes in a part of a run.
#[derive(Clone)]
pub(crate) struct Layout<'a> {
    pub(super) family: &'static ResultKind,
    /// Words that tell this part of the run from the others, such as `in a closed loop`.
    pub(crate) part: String,
    points: Vec<&'a Point>,
    /// All axes that vary in the run.
    pub(super) axes: Vec<&'a Varied>,
    pub(crate) compared: Vec<&'a Varied>,
    /// Conditions of which each setting is shown.
    pub(super) across: Vec<&'a Varied>,
    /// Conditions of which one setting is shown: that of the best point, or else the last that has a metric.
    pub(super) fixed: Vec<&'a Varied>,
    /// The other axes that have an effect of their own. Those that the question combines stand together.
    pub(super) others: Vec<Vec<&'a Varied>>,
}

pub(super) const DOWNTIME: &str = "no-service";
const TRANSPORT: &str = "transport";
const MEMORY: &str = "mem";
/// Values that would be read as a word of the sentence around them.
const PLAIN_WORDS: [&str; 9] = ["true", "false", "none", "off", "on", "auto", "all", "any", "never"];
/// The largest share of the repetitions by which noise may hit one candidate more often than another.
const MAX_UNEQUAL_SHARE: f64 = 0.5;
/// Most cells of a metric if the config does not name the axes.
const MAX_CELLS: usize = 24;

impl<'a> Layout<'a> {
    pub(crate) fn of(group: &'a Group, points: &[&'a Point], question: &Question, part: String) -> Self {
        let axes = group.axes_but(&[WORLD]);
        let varying = |name: &String| group.axis(name).filter(|axis| axis.varies(points));
        let asked = question.by.iter().map(|names| names.iter().filter_map(varying).collect::<Vec<_>>());
        let mut by: Vec<Vec<&Varied>> = asked.filter(|axes| !axes.is_empty()).collect();
        if by.is_empty() {
            by = usual_axes(&axes, points).into_iter().map(|axis| vec![axis]).collect();
        }
        let mut across = by.concat();
        let mut compared: Vec<&Varied> = across.drain(..by.first().map_or(0, Vec::len)).collect();
        if picks_leader(&compared) { &mut compared } else { &mut across }
            .extend(group.axis(LED_BY).filter(|axis| axis.values.len() > 1));
        let is_named = |name: &str| compared.iter().chain(&across).any(|axis| axis.name == name);
        // The part's name tells the kind of loop.
        let is_told = |axis: &Varied| ["arrival", LED_BY].contains(&axis.name.as_str()) && !axis.varies(points);
        let fixed: Vec<_> = axes.iter().copied().filter(|axis| !is_named(&axis.name) && !is_told(axis)).collect();
        let unnamed = fixed.iter().filter(|axis| axis.name != LED_BY && axis.varies(points));
        let others = by.into_iter().skip(1).chain(unnamed.map(|&axis| vec![axis])).collect();
        Self { family: group.family, part, points: points.to_vec(), axes, compared, across, fixed, others }
    }

    /// Lays out a point for each curve, with a row for each setting of the axes that are not compared.
    pub(super) fn of_curves(
        group: &'a Group,
        points: Vec<&'a Point>,
        [axes, compared]: [&[&'a Varied]; 2],
        part: String,
    ) -> Self {
        let across = without(axes, compared);
        let others = across.iter().map(|&axis| vec![axis]).collect();
        let (axes, compared) = (axes.to_vec(), compared.to_vec());
        Self { family: group.family, part, points, axes, compared, across, fixed: Vec::new(), others }
    }

    fn along(&self, axes: &[&'a Varied]) -> Self {
        let all = [&self.compared[..], &self.across, &self.fixed].concat();
        let mut compared = axes.to_vec();
        if picks_leader(axes) {
            compared.extend(all.iter().find(|axis| axis.name == LED_BY));
        }
        Self { across: without(&all, &compared), compared, fixed: Vec::new(), ..self.clone() }
    }

    /// Returns the axes that are not compared, in the order of a config.
    pub(super) fn conditions(&self) -> Vec<&'a Varied> {
        without(&self.axes, &self.compared)
    }

    /// Returns the axes that users choose. The transport is one only among real networks.
    pub(super) fn settings(&self) -> Vec<&'a Varied> {
        let candidates = contenders(self.points.iter().copied(), |point| point);
        let measured = candidates.iter().filter(|point| !point.is_simulated() && point.axis(TRANSPORT) != MEMORY);
        let has_networks = distinct(measured.map(|point| point.axis(TRANSPORT))).len() > 1;
        let has_one_world = candidates.iter().all(|point| point.is_simulated() == candidates[0].is_simulated());
        // Two cases of faults compare procedures, such as a restart with and without a transfer of leadership.
        let is_procedure = |axis: &Varied| axis.name == "case" && axis.values.len() == 2 && self.axes.len() == 1;
        let is_chosen = |axis: &&Varied| {
            is_procedure(axis) || !axis.is_condition && (has_networks && has_one_world || axis.name != TRANSPORT)
        };
        self.axes.iter().copied().filter(|axis| is_chosen(axis) && axis.varies(&candidates)).collect()
    }

    /// Returns the points without those baselines whose axis is not shown.
    pub(super) fn points(&self) -> Vec<&'a Point> {
        let is_shown = |name: &str| self.compared.iter().chain(&self.across).any(|axis| axis.name == name);
        let mut kept = self.points.clone();
        kept.retain(|point| point.baseline_axis().is_none_or(is_shown));
        if kept.is_empty() { self.points.clone() } else { kept }
    }

    pub(crate) fn cells(&self, metric: Metric, limits: Option<&Limits>) -> Cells<'a> {
        let cell_of = |point| Cell { obstacle: obstacles::of(point, metric, limits), ..Cell::of(point, metric) };
        let is_limited = limits.is_some_and(|limits| limits.metrics().any(|it| it == metric));
        Cells {
            is_tolerated: is_limited && metric.is_share() && !metric.more_is_better,
            ..self.cells_of(metric, &cell_of)
        }
    }

    pub(super) fn cells_of(&self, metric: Metric, cell_of: &dyn Fn(&'a Point) -> Cell<'a>) -> Cells<'a> {
        let conditions = [&self.fixed[..], &self.across].concat();
        let ranks = |point: &Point| -> Vec<Option<usize>> {
            conditions.iter().map(|axis| point.at.contains_key(&axis.name).then(|| axis.rank(point))).collect()
        };
        let by_ranks: BTreeMap<_, _> = grouped(self.points(), |point| ranks(point)).into_iter().insert_all();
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
            points.shared_sort_by_cached_key(|point| {
                self.compared.iter().map(|axis| axis.rank(point)).collect::<Vec<_>>()
            });
            points
        };
        let is_measured =
            |setting: &&Vec<usize>| points_of(setting).iter().any(|point| cell_of(point).estimate.is_some());
        let shown = settings.iter().rfind(is_measured).or(settings.last());
        let shown = shown.map_or(&[][..], |setting| &setting[..self.fixed.len()]);
        let rows = settings.iter().map(|setting| self.row(cell_of, &points_of(setting), setting.starts_with(shown)));
        let rows: Vec<Row<'a>> = rows.collect();
        let mut places = BTreeMap::new();
        for (index, row) in rows.iter().enumerate() {
            places.extend(row.cells.iter().enumerate().map(|(column, cell)| (cell.point.id(), (index, column))));
        }
        Cells { metric, layout: self.clone(), rows, places, comparisons: 1, is_tolerated: false }
    }

    fn row(&self, cell_of: &dyn Fn(&'a Point) -> Cell<'a>, points: &[&'a Point], is_shown: bool) -> Row<'a> {
        let candidates: Vec<&Point> = points.iter().copied().filter(|point| point.baseline_axis().is_none()).collect();
        let cell = |&point: &&'a Point| Cell { name: self.name(point), ..cell_of(point) };
        let mut conditions = Coordinates::new();
        let mut text = |axes: &[&Varied]| {
            let said = axes.iter().filter_map(|axis| {
                let value = points.iter().find_map(|point| point.at.get(&axis.name))?;
                conditions.insert(axis.name.clone(), value.clone());
                Some(coordinate(&axis.name, &[value]) + &self.limited_to(&axis.name, &candidates))
            });
            said.collect::<Vec<_>>().join(", ")
        };
        let (name, fixed) = (text(&self.across), text(&self.fixed));
        Row { conditions, name, fixed, is_shown, cells: points.iter().map(cell).collect() }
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
            let is_clear = index == 0
                && (!PLAIN_WORDS.contains(&value.as_str()) || point.baseline_axis().is_some())
                && self.axes.iter().all(|other| other.name != *value)
                && (!axis.is_quantity() || quantity(&self.compared).is_some());
            Some(if is_clear { setting_text(&axis.name, value) } else { coordinate(&axis.name, &[value]) })
        };
        let mut words: Vec<String> = self.compared.iter().enumerate().filter_map(word).collect();
        words.extend(self.compared.first().filter(|_| words.is_empty()).map(|axis| format!("no {}", axis.name)));
        let is_baseline_on = |axis: &&Varied| {
            let is_memory = axis.name == TRANSPORT && axis.values.len() > 2 && point.axis(TRANSPORT) == MEMORY;
            is_memory || Some(axis.name.as_str()) == point.baseline_axis()
        };
        if self.compared.iter().any(is_baseline_on) {
            words.push("(baseline)".to_owned());
        }
        words.join(" ")
    }
}

/// Returns true if these axes choose the leader. Otherwise chance does, and points whose leaders are at different
/// distances are not compared with each other.
fn picks_leader(axes: &[&Varied]) -> bool {
    axes.iter().any(|axis| ["leader", "round_trips"].contains(&axis.name.as_str()))
}

fn without<'a>(axes: &[&'a Varied], others: &[&Varied]) -> Vec<&'a Varied> {
    axes.iter().copied().filter(|axis| others.iter().all(|other| other.name != axis.name)).collect()
}

/// Returns the axes for a config that names none, as many as make a small table: names before quantities, and the load last.
/// An axis on which only baselines differ counts if there is no other.
fn usual_axes<'a>(axes: &[&'a Varied], points: &[&Point]) -> Vec<&'a Varied> {
    let candidates: Vec<&Point> = points.iter().copied().filter(|point| point.baseline_axis().is_none()).collect();
    let varying = |points: &[&Point]| -> Vec<&Varied> {
        axes.iter().copied().filter(|axis| axis.name != LED_BY && axis.varies(points)).collect()
    };
    let mut usual = Some(varying(&candidates)).filter(|axes| !axes.is_empty()).unwrap_or_else(|| varying(points));
    usual.shared_sort_by_key(|axis| (LOAD.contains(&axis.name.as_str()), axis.is_quantity()));
    let mut cells = 1;
    let fitting = usual.iter().take_while(|axis| {
        cells *= axis.values.len();
        cells <= MAX_CELLS
    });
    usual.truncate(fitting.count().max(1));
    usual
}

/// Returns the only one of these axes, if its values are amounts, and not the ids of nodes.
fn quantity<'a>(axes: &[&'a Varied]) -> Option<&'a str> {
    let [axis] = axes else { return None };
    let has_ids = ["leader", "entry", "target", "from", "to"].contains(&axis.name.rsplit('_').next()?);
    (axis.is_quantity() && !has_ids).then_some(&axis.name)
}
