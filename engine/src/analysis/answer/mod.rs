//! The answer of a run to the question of its config, built in one way for every experiment.
//!
//! 1. The systems that were measured, if any, and what went wrong, from all points.
//! 2. A sentence that decides: the winner among rivals, or the growth over a quantity.
//! 3. A grid of *cells*: each figure for each value of the compared axis.
//! 4. Bottlenecks, and remarks.
//!
//! The sentences, the first chart of a report and `--json` come from the same cells.
//!
//! Without a grid, each figure has a sentence. The bottleneck of an overloaded point that is no curve's top follows
//! what went wrong.

use quorumbench_harness::figures::{COMMANDS, Figure};
use quorumbench_harness::results::StoredRun;
use quorumbench_harness::spec::Question;
use quorumbench_harness::text::joined;
use quorumbench_harness::text::terminal::{USUAL_WIDTH, visible};
use serde_json::{Value as Json, json};

use super::curves::{Curve, provoked_overloads};
use super::lists::grouped;
use super::points::{BadLine, Group, LED_BY, Point, groups};
use super::subjects;

mod breakdowns;
mod causes;
mod cells;
mod comparisons;
mod curves;
mod difference;
mod grid;
mod growth;
mod reference;
mod remarks;
mod sentences;
mod troubles;
mod winner;
mod words;

pub(super) use cells::Cells;
use cells::{Layout, Row};
use comparisons::Compared;
pub(super) use curves::{Curves, curve_name, stored_axes};
use sentences::Parts;
use troubles::Told;
pub(super) use words::{described, label};

/// The key of a manifest for the settings that overrides have left without effect.
pub(crate) const IGNORED: &str = "ignored_settings";

/// The answer of a run.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    /// Sentences, with the subjects and what went wrong first; none without results. A grid is one text of several lines.
    pub(crate) sentences: Vec<String>,
    /// The number of first sentences that name a system which was measured.
    pub(super) subjects: usize,
    /// The other sentences for a terminal, wrapped to its width. Its tables begin with the subjects.
    pub(crate) shown: String,
    /// Cells as `--json` has them.
    pub(crate) cells: Vec<Json>,
    /// The figures that the cells are of.
    pub(crate) figures: Vec<Figure>,
    /// Curves as `--json` has them.
    pub(crate) curves: Vec<Json>,
    /// Comparisons as `--json` has them.
    pub(crate) comparisons: Vec<Json>,
    /// Repetitions that answered nothing, and leave the run valid: the run itself chose a rate past the top, or they are so few of
    /// many that they are trimmed.
    pub(crate) excused: usize,
}

impl Answer {
    pub(crate) fn of(run: &StoredRun) -> Result<Self, BadLine> {
        Self::for_width(run, USUAL_WIDTH, 0)
    }

    /// Fits the answer to a terminal, and leaves room for some lines below it.
    pub(crate) fn for_width(run: &StoredRun, width: usize, later_lines: usize) -> Result<Self, BadLine> {
        let groups = groups(std::slice::from_ref(run))?;
        let question = Question::in_resolved(&run.manifest["spec"]);
        let parts = parts(&groups, &question);
        let all = || parts.iter().flatten();
        let mut answer = Self {
            cells: all().flat_map(documents).collect(),
            figures: all().map(|cells| cells.figure).collect(),
            ..Self::default()
        };
        let told = |text: String| Told { whole: text.clone(), brief: text };
        let mut troubles = Vec::from_iter(unfinished(run).map(told));
        let mut of_curves = Vec::new();
        let mut limits = Vec::new();
        let mut details: Vec<String> =
            parts.iter().filter_map(|part| reference::sentence(&part[0], &question)).collect();
        let absent = question.figures.iter().filter(|figure| !answer.figures.contains(figure) && !parts.is_empty());
        let absent: Vec<String> = absent.map(|figure| figure.as_absent()).collect();
        let compared = Compared::of(&groups, &question, parts);
        answer.comparisons = compared.documents();
        for (group, (curves, cells)) in groups.iter().zip(&compared.curves) {
            troubles.extend(troubles::sentences(group, &curves.all));
            troubles.extend(causes::of_points(group, curves, false));
            details.extend(breakdowns::sentences(group, curves, &question.figures));
            limits.extend(causes::of_curves(curves).into_iter().chain(causes::of_points(group, curves, true)));
            of_curves.extend(curves.tops().into_iter().map(|top| (top, curves.all.len() > 1)));
            let conclusions = cells.iter().filter_map(sentences::verdict).chain(curves.knee()).chain(curves.caveat());
            of_curves.extend(conclusions.map(|text| (text, false)));
            answer.curves.extend(curves.documents());
            answer.excused += excused(group, curves);
        }
        troubles.extend(
            (!absent.is_empty()).then(|| told(format!("Not measured at any point: {}.", joined(&absent, "and")))),
        );
        let parts = &compared.parts;
        let remarks =
            groups.iter().flat_map(|group| [causes::stages(group), remarks::sentences(group, parts)].concat());
        let (precision, remarks) = (remarks::rounds(run, &groups, &compared), remarks.collect());
        let [mut sentences, mut shown] =
            Parts { troubles, curves: of_curves, cells: parts, details, limits, precision, remarks }
                .fitted(width, later_lines);
        // The list of ignored settings is never cut, because the results are not those of the config as it is written.
        if let Some(sentence) = ignored(run) {
            sentences.push(sentence.clone());
            shown.push(sentence);
        }
        let shown = shown.iter().flat_map(|text| [sentences::wrapped(text, width), "\n".into()]).collect();
        let subjects = subjects::sentences(run);
        Ok(Self { subjects: subjects.len(), sentences: [subjects, sentences].concat(), shown, ..answer })
    }
}

/// The precision of a row of the answer.
#[derive(Debug)]
pub(crate) struct RowPrecision {
    /// The share to within which its least certain ratio is known. In an answer without any ratio, that of its value.
    pub(crate) precision: f64,
    /// A line of each of its points. They get further rounds together, so that a drift of the machine meets all alike.
    pub(crate) lines: Vec<Json>,
}

/// Returns the precision of each row that further rounds would improve.
pub(crate) fn precisions(run: &StoredRun) -> Result<Vec<RowPrecision>, BadLine> {
    let groups = groups(std::slice::from_ref(run))?;
    let question = Question::in_resolved(&run.manifest["spec"]);
    let compared = Compared::of(&groups, &question, parts(&groups, &question));
    let with_lines = |(_, row, precision): (Figure, &Row<'_>, f64)| RowPrecision {
        precision,
        lines: row.cells.iter().filter(|cell| cell.has_values()).map(|cell| cell.point.lines[0].clone()).collect(),
    };
    Ok(compared.precisions().into_iter().map(with_lines).collect())
}

/// Returns the number of repetitions that answered nothing, and leave the run valid.
fn excused(group: &Group, curves: &Curves<'_>) -> usize {
    let provoked = provoked_overloads(&curves.all);
    let excused = group.points.iter().filter(|point| provoked.contains(&point.at) || point.trims_void_repetitions());
    excused.map(Point::void_repetitions).sum()
}

/// Returns the cells of each figure, for each part of a run whose points compare. Those of commands do not between open and
/// closed loops, nor between measured and computed results.
pub(super) fn parts<'a>(groups: &'a [Group], question: &Question) -> Vec<Vec<Cells<'a>>> {
    let mut parts = Vec::new();
    for group in groups {
        let kind = |point: &&Point| (group.family.key == COMMANDS.key).then(|| (point.is_virtual(), point.is_closed()));
        let kinds = grouped(&group.points, kind);
        let differ = |of: fn((bool, bool)) -> bool| kinds.iter().any(|(kind, _)| kind.map(of) != kinds[0].0.map(of));
        let [worlds_differ, loops_differ] = [differ(|(is_virtual, _)| is_virtual), differ(|(_, is_closed)| is_closed)];
        for (_, points) in &kinds {
            let world = if points[0].is_virtual() { "in virtual time" } else { "in real time" };
            let kind = if points[0].is_closed() { "in a closed loop" } else { "in an open loop" };
            let name: Vec<&str> =
                worlds_differ.then_some(world).into_iter().chain(loops_differ.then_some(kind)).collect();
            let layout = Layout::of(group, points, question, name.join(" "));
            parts.push(layout.figures(question).into_iter().map(|figure| layout.cells(figure)).collect::<Vec<_>>());
        }
    }
    parts.retain(|part| !part.is_empty());
    parts
}

/// Returns the cells that a report draws as bars. A scouted curve has its max throughput in place of its single rates.
pub(super) fn charted<'a>(groups: &'a [Group], question: &Question, parts: Vec<Vec<Cells<'a>>>) -> Vec<Cells<'a>> {
    let Compared { parts, curves } = Compared::of(groups, question, parts);
    let scouted = curves.into_iter().filter(|(curves, _)| curves.all.iter().any(Curve::is_scouted));
    scouted.map(|(_, cells)| cells).chain(parts).flatten().collect()
}

/// Names the settings that overrides have left without effect.
fn ignored(run: &StoredRun) -> Option<String> {
    let names: Vec<&str> = run.manifest[IGNORED].as_array()?.iter().filter_map(Json::as_str).collect();
    (!names.is_empty()).then(|| visible(&format!("Settings that had no effect: {}.", joined(&names, "and"))))
}

/// Says why a run lacks points.
fn unfinished(run: &StoredRun) -> Option<String> {
    let finished = run.points.values().map(Vec::len).sum::<usize>();
    let planned = run.manifest["planned_points"].as_u64().filter(|&planned| finished < planned as usize)?;
    let why = run.manifest["error"].as_str().unwrap_or("the run did not finish").trim_end_matches('.');
    Some(match why.strip_prefix("invalid: ") {
        Some(violation) => format!("The check failed, after {finished} of {planned} points: {violation}."),
        None => format!("Partial, from {finished} of {planned} points: {}.", why.replace('\n', " ")),
    })
}

/// Returns the cells of a figure as JSON, each point once.
fn documents(cells: &Cells<'_>) -> Vec<Json> {
    let points = grouped(cells.shown().flat_map(|row| &row.cells), |cell| &cell.point.at);
    let document = |(_, alike): (_, Vec<&cells::Cell<'_>>)| {
        let cells::Cell { point, estimate, .. } = alike[0];
        json!({
            "figure": cells.figure.name,
            "axes": stored_axes(point, &cells.axes),
            "led_by": point.at.get(LED_BY),
            "value": estimate.as_ref().map(|estimate| estimate.value),
            "interval": estimate.as_ref().and_then(|estimate| estimate.interval),
            "unit": cells.figure.scale.name(),
            "theory": point.theory(cells.figure),
            "repetitions": point.lines.len(),
            "doubts": alike[0].marks(),
        })
    };
    points.into_iter().map(document).collect()
}
