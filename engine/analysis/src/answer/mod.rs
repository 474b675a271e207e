//! The answer of a run to the question of its config, built in one way for every experiment.
//!
//! The stored points are laid out as *cells*: a metric for each value of an axis, in a row for each setting of the others. From these
//! come the `Findings`, which are data. `wording` renders them as labelled lines, and nothing reads those again.
//! Each remark on the best settings or on the SLO has its rule and its wording in a file of `remarks`.

use quorumbench_config::spec::metrics::{COMMANDS, Metric};
use quorumbench_config::spec::{Question, Spec};
use quorumbench_harness::results::{StoredRun, replace_record};
use serde_json::{Value as Json, json};

use super::curves::provoked_overloads;
use super::limits::{Limits, is_latency_of_saturation};
use super::lines::{Line, as_texts};
use super::lists::grouped;
use super::places::stored_axes;
use super::points::{BadLine, Group, LED_BY, Point, groups};
use super::subjects;

mod assumptions;
mod basis;
mod best;
mod bottlenecks;
mod caveats;
mod cells;
mod comparisons;
mod compliance;
mod contest;
mod curves;
mod disturbances;
mod drill;
mod effects;
mod findings;
mod metrics;
mod obstacles;
mod problems;
mod ranking;
mod remarks;
mod sacrifices;
mod slo;
mod steps;
mod summary;
mod values;
mod verdict;
mod wording;

use cells::Cell;
pub(super) use cells::{Cells, Layout};
use comparisons::{Compared, Study, deciding};
use contest::Contest;
pub(super) use curves::Curves;
use disturbances::WorstRepetition;
use drill::Drill;
use findings::{Best, Findings, MetricName, ObstacleKind};
pub(super) use slo::closest_step;
use steps::RollingRestart;
pub(super) use summary::Focus;
pub use wording::capitalized;
pub(super) use wording::spread;

/// The key of a manifest for the settings that overrides have left without effect.
pub const IGNORED: &str = "ignored_settings";
const FINDINGS_SCHEMA: &str = "quorumbench.findings/1";

/// The answer of a run.
#[derive(Debug, Default)]
pub struct Answer {
    pub findings: Findings,
    /// The metrics of the cells and of the SLO.
    pub metrics: Vec<Metric>,
    /// The cells, the curves, the comparisons and the SLO, as `--json` has them.
    pub cells: Vec<Json>,
    pub curves: Vec<Json>,
    pub comparisons: Vec<Json>,
    pub slo: Option<Json>,
    /// The table and the chart with which a report opens.
    pub(crate) candidates: Option<Line>,
    pub(crate) focus: Option<Focus>,
}

impl Answer {
    pub fn of(run: &StoredRun, limits: Option<&Limits>) -> Result<Self, BadLine> {
        let groups = groups(std::slice::from_ref(run))?;
        let question = question_of(run);
        // A rate that was never offered has missed nothing, and lost to nothing.
        let lacks_rates = problems::lacks_rates(run, &groups);
        let limits = if lacks_rates { None } else { limits };
        let parts = parts(&groups, &question, limits);
        let cells = parts.iter().flatten().flat_map(documents).collect();
        let mut metrics: Vec<Metric> = parts.iter().flatten().map(|cells| cells.metric).collect();
        let is_replaced = |metric: &Metric| {
            let mut trade_offs = groups.iter().filter_map(|group| group.family.trade_off.as_ref());
            trade_offs.any(|it| it.cost_while_spreading == metric.name && metrics.contains(&Metric::known(it.cost)))
        };
        let is_absent = |metric: &&Metric| !metrics.contains(metric) && !is_replaced(metric) && !parts.is_empty();
        let absent = question.metrics.iter().filter(is_absent);
        let lines = || groups.iter().flat_map(|group| &group.points).flat_map(|point| &point.lines);
        let has_saturating_loop =
            absent.clone().any(|metric| lines().any(|line| is_latency_of_saturation(line, *metric)));
        let not_measured = absent.copied().map(MetricName).collect();
        metrics.extend(limits.into_iter().flat_map(Limits::metrics));

        let compared = Compared::of(&groups, &question, limits, parts);
        let with_curves = || groups.iter().zip(&compared.curves);
        let slo = limits.map(|limits| slo::judge(limits, &groups));
        let slo_document = limits.zip(slo.as_ref()).map(|(limits, slo)| slo::document(limits, slo, &groups));
        let (mut best, mut what_matters) = (Vec::<Best>::new(), Vec::new());
        let (mut candidates, mut focus) = (None, None);
        let too_busy = basis::too_busy(&groups, &compared);
        for study in compared.studies.iter().filter(|_| !lacks_rates) {
            let is_at_equal_load = !study.at_light_load.is_empty();
            let contest = Contest::of(study.asked(), study.deciding).filter(|_| study.is_main || is_at_equal_load);
            let mut found: Vec<Best> = contest.iter().flat_map(Contest::findings).collect();
            // The run chose this rate, so its flaws, such as too few commands, are not those of the settings.
            found.retain(|it| !is_at_equal_load || it.obstacle.is_none_or(|it| it.kind != ObstacleKind::Doubt));
            // Latency that nobody asked for is news only if it speaks against a curve with the highest throughput.
            let confirms = |own: &Best, other: &Best| own.has_leaders(&other.leaders());
            found.retain(|own| study.is_main || !best.iter().any(|other| confirms(own, other)));
            let at_light_load = if is_at_equal_load { winners_at_light_load(study, &found) } else { Vec::new() };
            let standings = contest.as_ref().map(Contest::standings).unwrap_or_default();
            if study.is_main {
                let metric = effects::missed_by_all(study, &found).unwrap_or(study.deciding);
                what_matters.extend(effects::of(study, metric, &standings));
            }
            if study.is_main && focus.is_none() && too_busy.is_none() {
                candidates = contest.as_ref().map(|contest| summary::candidates(contest, &standings, limits));
                focus = summary::focus(study, &standings, limits);
            }
            best.extend(found.into_iter().chain(at_light_load));
        }
        let mut comparisons = if lacks_rates { Vec::new() } else { compared.documents() };
        let excused = with_curves().map(|(group, curves)| excused(group, curves)).sum();
        let mut findings = Findings {
            verdict: verdict::of(run, &groups, slo.as_ref(), excused),
            unfinished: problems::unfinished(run),
            too_busy,
            is_of_program: run.manifest.get("program").is_some(),
            is_verified: groups.iter().flat_map(Group::results).all(|result| result.checked && result.is_verified())
                && groups.iter().any(|group| group.results().next().is_some()),
            problems: with_curves().flat_map(|(group, curves)| problems::of(group, &curves.all, limits)).collect(),
            tested: subjects::tested(run),
            worst_repetition: groups.first().and_then(WorstRepetition::of),
            rolling_restart: groups.first().and_then(RollingRestart::of),
            drill: groups.first().and_then(|group| Drill::of(run, group)),
            faults_were_harmless: groups.iter().any(problems::has_harmless_faults),
            faults_kept_p99: groups.iter().any(|it| problems::has_harmless_faults(it) && problems::keeps_p99(it)),
            not_measured,
            has_saturating_loop,
            slo,
            metrics: values::of(&groups, &compared, &question, &best),
            basis: basis::of(run, &groups, &compared, !what_matters.is_empty()),
            best,
            knee: compared.curves.iter().find_map(Curves::knee),
            what_matters,
            bottlenecks: with_curves().flat_map(|(group, curves)| bottlenecks::of(group, curves)).collect(),
            not_equal: basis::inequalities(run, &groups, &compared),
        };
        if findings.too_busy.is_some() {
            findings.withhold_figures();
            comparisons.clear();
        }
        Ok(Self {
            findings,
            metrics,
            cells,
            curves: compared.curves.iter().flat_map(Curves::documents).collect(),
            comparisons,
            slo: slo_document,
            candidates,
            focus,
        })
    }

    pub fn lines(&self) -> Vec<Line> {
        wording::lines(&self.findings)
    }

    /// Returns each statement after its label, as `--json` has them.
    pub fn texts(&self) -> Vec<String> {
        as_texts(&self.lines())
    }

    /// Returns the lines about problems, without the downtime that faults were meant to cause.
    pub fn problems(&self) -> Vec<String> {
        wording::problem_texts(&self.findings)
    }

    pub const fn is_too_busy(&self) -> bool {
        self.findings.too_busy.is_some()
    }

    /// Writes the findings into the folder of their run.
    pub fn store(&self, run: &StoredRun) -> std::io::Result<()> {
        let path = run.path.join("findings.json");
        let is_own = |file: &[u8]| {
            serde_json::from_slice::<serde_json::Value>(file).is_ok_and(|it| it["schema"] == FINDINGS_SCHEMA)
        };
        quorumbench_harness::results::store::check_replaceable(&path, &is_own)?;
        replace_record(&path, &json!({"schema": FINDINGS_SCHEMA, "findings": self.findings}))
    }
}

/// Returns the settings that win at the lowest rate of some curves, if the answer names others for a higher one.
fn winners_at_light_load(study: &Study<'_>, at_equal_load: &[Best]) -> Vec<Best> {
    // Only the first metric counts, because the lowest rate has too few commands for tail latencies.
    let contest = Contest::of(&study.at_light_load[..1], 0);
    let mut found: Vec<Best> = contest.iter().flat_map(Contest::findings).collect();
    let is_new = |own: &Best| at_equal_load.iter().all(|other| !own.has_leaders(&other.recommended()));
    found.retain(|own| own.obstacle.is_none() && !at_equal_load.is_empty() && is_new(own));
    found
}

/// The precision of a row of the answer.
#[derive(Debug)]
pub struct RowPrecision {
    /// The share to within which its least certain ratio is known. In an answer without any ratio, that of its value.
    pub precision: f64,
    /// A line of each of its points. They get further rounds together, so that a drift of the machine meets all alike.
    pub lines: Vec<Json>,
}

/// Returns the precision of each row that further rounds would improve.
pub fn precisions(run: &StoredRun) -> Result<Vec<RowPrecision>, BadLine> {
    let groups = groups(std::slice::from_ref(run))?;
    let question = question_of(run);
    let limits = Limits::of_run(run);
    let compared = Compared::of(&groups, &question, limits.as_ref(), parts(&groups, &question, limits.as_ref()));
    let with_lines = |(_, cells, precision): (Metric, Vec<&Cell<'_>>, f64)| RowPrecision {
        precision,
        lines: cells.iter().filter(|cell| cell.has_values()).map(|cell| cell.point.lines[0].clone()).collect(),
    };
    Ok(compared.precisions().into_iter().map(with_lines).collect())
}

/// Returns the question of a run. A name that several keys have, such as `sync`, means the one that varies.
pub(super) fn question_of(run: &StoredRun) -> Question {
    let mut question = Question::in_resolved(&run.manifest["spec"]);
    let varies = |axis: &str| {
        let mut values = run.points.keys().filter_map(|at| at.get(axis));
        values.next().is_some_and(|first| values.any(|value| value != first))
    };
    for axis in question.by.iter_mut().flatten().filter(|axis| !varies(axis)) {
        if let Some(key) = Spec::keys().iter().find(|key| key.name == axis && varies(key.coordinate)) {
            *axis = key.coordinate.to_owned();
        }
    }
    question
}

/// Returns the number of repetitions that answered nothing, and leave the run valid: the run itself chose a rate past the max
/// throughput, or they are so few of many that they are trimmed.
fn excused(group: &Group, curves: &Curves<'_>) -> usize {
    let provoked = provoked_overloads(&curves.all);
    let excused = group.points.iter().filter(|point| provoked.contains(&point.at) || point.trims_void_repetitions());
    excused.map(Point::void_repetitions).sum()
}

/// Returns the cells of each metric, for each part of a run whose points compare. Those of commands do not between open and
/// closed loops, nor between measured and simulated results.
pub(super) fn parts<'a>(groups: &'a [Group], question: &Question, limits: Option<&Limits>) -> Vec<Vec<Cells<'a>>> {
    let mut parts = Vec::new();
    for group in groups {
        let kind =
            |point: &&Point| (group.family.key == COMMANDS.key).then(|| (point.is_simulated(), point.is_closed()));
        let kinds = grouped(&group.points, kind);
        let differ = |of: fn((bool, bool)) -> bool| kinds.iter().any(|(kind, _)| kind.map(of) != kinds[0].0.map(of));
        let [worlds_differ, loops_differ] =
            [differ(|(is_simulated, _)| is_simulated), differ(|(_, is_closed)| is_closed)];
        for (_, points) in &kinds {
            let world = if points[0].is_simulated() { "when simulated" } else { "when measured" };
            let kind = if points[0].is_closed() { "in a closed loop" } else { "in an open loop" };
            let name: Vec<&str> =
                worlds_differ.then_some(world).into_iter().chain(loops_differ.then_some(kind)).collect();
            let layout = Layout::of(group, points, question, name.join(" "));
            let metrics = layout.metrics(question, limits);
            let mut cells: Vec<Cells<'a>> = metrics.into_iter().map(|metric| layout.cells(metric, limits)).collect();
            if !cells.is_empty() {
                show_the_best(&mut cells, question, limits);
                parts.push(cells);
            }
        }
    }
    parts
}

/// Makes the tables show the best point, also where the question leaves out some of its settings.
fn show_the_best(metrics: &mut [Cells<'_>], question: &Question, limits: Option<&Limits>) {
    if metrics[0].is_searched() || metrics[0].layout.fixed.iter().all(|axis| axis.is_condition) {
        return;
    }
    let contest = Contest::of(metrics, deciding(metrics, question, limits));
    if let Some(standings) = contest.as_ref().map(Contest::standings) {
        metrics.iter_mut().for_each(|cells| cells.show(&standings));
    }
}

/// Returns the cells of a metric as JSON, each point once.
fn documents(cells: &Cells<'_>) -> Vec<Json> {
    let points = grouped(cells.shown().flat_map(|row| &row.cells), |cell| cell.point.id());
    let document = |(_, alike): (_, Vec<&Cell<'_>>)| {
        let Cell { point, estimate, .. } = alike[0];
        json!({
            "figure": cells.metric.name,
            "axes": stored_axes(point, &cells.layout.axes),
            "led_by": point.at.get(LED_BY),
            "value": estimate.as_ref().map(|estimate| estimate.value),
            "interval": estimate.as_ref().and_then(|estimate| estimate.interval),
            "unit": cells.metric.scale.name(),
            "theory": point.theory(cells.metric),
            "repetitions": point.lines.len(),
            "doubts": alike[0].marks(),
        })
    };
    points.into_iter().map(document).collect()
}
