//! Text output of `quorumbench tune`.

use std::fmt::Write as _;
use std::path::Path;

use quorumbench_analysis::lines::for_terminal;
use quorumbench_analysis::lists::grouped;
use quorumbench_analysis::report::cli::report_in;
use quorumbench_config::spec::metrics::{Metric, Scale};
use quorumbench_config::text::terminal::{self, Column, width, wrap};
use quorumbench_config::text::{digits, thousands};

use super::remarks::Remarks;
use super::space::Space;
use super::{Contender, LoadLevel, Plan, RunKind, Tradeoff, TuneOutcome, findings};

/// Describes what the search would try.
pub(super) fn plan(space: &Space, plan: &Plan) -> String {
    let mut text = format!("{}: {}{}\n", space.spec.name(), space.objective.goal, plan.slo.under());
    for (key, values) in &space.axes {
        let values = values.iter().map(|value| if key.takes_words { format!("[{value}]") } else { value.to_string() });
        let values: Vec<_> = values.collect();
        let _ = writeln!(text, "  {:20} {}", key.full(), values.join(" "));
    }
    if space.axes.is_empty() {
        return text + &format!("the max throughput of the config as it is, confirmed by {} runs\n", plan.repetitions);
    }
    if plan.has_default() {
        let _ = writeln!(text, "  {:20} {}", "current", plan.default.text());
    }
    if let Some(limits) = space.batch_limits {
        let _ = writeln!(text, "{}", wrap(&limits.text(), width(), ""));
    }
    let (tried, all) = (plan.candidates.len(), space.combinations);
    let thinned = if tried < all { format!(" of {all}, sampled from the grid,") } else { String::new() };
    let length = match plan.runs {
        RunKind::Commands => format!("runs of up to {} s", plan.full),
        RunKind::Trials => format!("up to {} trials each", plan.full),
    };
    let _ = writeln!(
        text,
        "{tried} candidates{thinned} screened by {length}; at most 3{} confirmed by {} runs each",
        if plan.has_default() { " and the current one" } else { "" },
        plan.repetitions
    );
    if space.axes.iter().any(|(key, _)| space.explores(key)) {
        text += "keys without a list go on to values around the best one, while those are better\n";
    }
    text
}

/// Describes the outcome of a search.
pub(super) fn outcome(outcome: &TuneOutcome, remarks: &Remarks, space: &Space, plan: &Plan, dir: &Path) -> String {
    let metrics = &space.metrics();
    let mut text = String::new();
    let finalists = contenders(outcome, metrics, plan);
    if !finalists.is_empty() {
        let _ = writeln!(text, "\nThe finalists, in turn, {} runs each:\n{finalists}", plan.repetitions);
    }
    if !outcome.front.is_empty() && !space.axes.is_empty() {
        let [goal, delay] = metrics.map(Metric::label);
        let heading =
            wrap(&format!("The Pareto front: no other run was better in both {goal} and {delay}:"), width(), "");
        let _ = writeln!(text, "\n{heading}\n{}", front(outcome, metrics, plan));
    }
    text.push('\n');
    text += &for_terminal(&findings::lines(outcome, remarks, space, plan), width(), false);
    text.push('\n');
    let _ = writeln!(text, "Results: {}", dir.display());
    if report_in(dir).exists() {
        let _ = writeln!(text, "Report: {}", report_in(dir).display());
    }
    text
}

/// Formats a value. Plain numbers keep five digits, because finalists differ little.
pub(super) fn value_text(metric: Metric, value: f64) -> String {
    match metric.scale {
        Scale::Number if value.fract() == 0.0 => thousands(value),
        Scale::Number if value.is_finite() => digits(value),
        Scale::Bytes => metric.text(value),
        _ => metric.short_text(value),
    }
}

/// Returns the title of the runs that held. Without an SLO, those carried the load and had no failing warning.
pub(super) fn held_title(plan: &Plan) -> &'static str {
    if plan.slo.under().is_empty() { "valid runs" } else { "SLO met" }
}

pub(super) const VERSUS_TITLE: &str = "to the current";

/// Draws rows under these heads, each with its rank. The settings come before the table if they leave it no room.
fn table(heads: &[(&str, u8)], mut rows: Vec<Vec<String>>) -> String {
    let columns = |rows: &[Vec<String>]| -> Vec<Column> {
        let column = |(index, &(head, rank)): (usize, &(&str, u8))| Column {
            is_metric: !["settings", "verdict"].contains(&head),
            ..Column::numbers(head, rank, rows.iter().map(|row| row.get(index).cloned().unwrap_or_default()))
        };
        heads.iter().enumerate().map(column).filter(|column| !column.is_empty()).collect()
    };
    let mut legend = String::new();
    if !terminal::fits(&columns(&rows), width()) {
        for (number, row) in (1..).zip(rows.iter_mut().filter(|row| !row[0].is_empty())) {
            let settings = std::mem::replace(&mut row[0], number.to_string());
            let _ = writeln!(legend, "{}", wrap(&format!(" {number}: {settings}"), width(), "    "));
        }
    }
    legend + &terminal::table(columns(&rows), width())
}

fn contenders(outcome: &TuneOutcome, metrics: &[Metric; 2], plan: &Plan) -> String {
    let [value, delay] = &metrics.map(Metric::title);
    let mut rows = Vec::new();
    for each in &outcome.contenders {
        let who = if each.is_default { " (current)" } else { "" };
        let name = format!("{}{who}", each.settings.text()).trim_start().to_owned();
        if each.levels.is_empty() {
            rows.push([name.as_str(), "", "", "", "", "", "meets it at no rate"].map(str::to_owned).to_vec());
        }
        for (index, level) in each.levels.iter().enumerate() {
            let name = if index == 0 { name.clone() } else { String::new() };
            rows.push([name].into_iter().chain(level_cells(level, metrics)).chain(versus_cells(each, index)).collect());
        }
    }
    table(
        &[
            ("settings", 0),
            ("offered", 1),
            (value, 0),
            (delay, 0),
            (held_title(plan), 0),
            (VERSUS_TITLE, 0),
            ("verdict", 0),
        ],
        rows,
    )
}

fn level_cells(level: &LoadLevel, &[goal, delay]: &[Metric; 2]) -> [String; 4] {
    let value = quorumbench_analysis::compare::statistics::median(&level.values);
    [
        level.rate.map(thousands).unwrap_or_default(),
        value_text(goal, value),
        value_text(delay, level.delay),
        format!("{} of {}", level.held, level.values.len()),
    ]
}

/// Returns the comparison with the default, for the level that was compared; empty cells for others.
pub(super) fn versus_cells(contender: &Contender, level: usize) -> [String; 2] {
    match (contender.confirmed, &contender.versus_default) {
        (None, _) if level == 0 => [String::new(), "ruled out".into()],
        (Some(confirmed), Some(versus)) if confirmed == level => {
            let end = |end: Option<f64>| end.map_or("\u{221e}".into(), |end| format!("{end:.3}"));
            let [low, high] = versus.interval.map(end);
            let interval = if versus.interval[0].is_some() { format!(" ({low} to {high})") } else { String::new() };
            [end(versus.ratio) + &interval, versus.verdict.clone()]
        }
        _ => Default::default(),
    }
}

fn front(outcome: &TuneOutcome, metrics: &[Metric; 2], plan: &Plan) -> String {
    let [value, delay] = &metrics.map(Metric::title);
    let row = |Tradeoff { settings, value, delay, runs, held }: &Tradeoff| {
        vec![
            settings.text(),
            value_text(metrics[0], *value),
            value_text(metrics[1], *delay),
            format!("{held} of {runs}"),
        ]
    };
    // The front has the same settings at several rates, the highest first.
    let best_of_each = grouped(&outcome.front, |each| &each.settings).into_iter().map(|(_, alike)| alike[0]);
    table(&[("settings", 0), (value, 0), (delay, 0), (held_title(plan), 0)], best_of_each.map(row).collect())
}
