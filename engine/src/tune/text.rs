//! Text output of `quorumbench tune`.

use std::fmt::Write as _;
use std::path::Path;

use quorumbench_harness::figures::{Figure, Scale};
use quorumbench_harness::spec::Point;
use quorumbench_harness::text::terminal::{self, Column, width, wrap};
use quorumbench_harness::text::{digits, thousands};

use super::space::Space;
use super::{Contender, Goal, LoadLevel, Plan, Tradeoff, TuneConclusion, TuneOutcome};
use crate::analysis::report::cli::report_in;

/// Describes what the search would try.
pub(super) fn plan(space: &Space, plan: &Plan) -> String {
    let mut text = format!("{}: {}{}\n", space.spec.name(), space.objective.aim, plan.slo.under());
    for (key, values) in &space.axes {
        let values = values.iter().map(|value| if key.takes_words { format!("[{value}]") } else { value.to_string() });
        let values: Vec<_> = values.collect();
        let _ = writeln!(text, "  {:20} {}", key.full(), values.join(" "));
    }
    if space.axes.is_empty() {
        return text + &format!("the highest rate of the config as it is, confirmed by {} runs\n", plan.repetitions);
    }
    let _ = writeln!(text, "  {:20} {}", "the default", plan.default.text());
    let (tried, all) = (plan.candidates.len(), space.combinations);
    let thinned = if tried < all { format!(" of {all}, sampled from the grid,") } else { String::new() };
    let length = match plan.goal {
        Goal::MaxThroughput => format!("runs of up to {} s", plan.full),
        Goal::MinTraffic => format!("up to {} trials each", plan.full),
    };
    let _ = writeln!(
        text,
        "{tried} candidates{thinned} screened by {length}; at most 3 and the default confirmed by {} runs each",
        plan.repetitions
    );
    text
}

/// Describes the outcome of a search.
pub(super) fn outcome(outcome: &TuneOutcome, limit: Option<&str>, space: &Space, plan: &Plan, dir: &Path) -> String {
    let figures = &space.figures();
    let mut text =
        format!("\nThe finalists, in turn, {} runs each:\n{}\n", plan.repetitions, contenders(outcome, figures));
    if !outcome.front.is_empty() && !space.axes.is_empty() {
        let [goal, delay] = figures.map(|figure| figure.name);
        let heading =
            wrap(&format!("The Pareto front: no other run was better in both {goal} and {delay}:"), width(), "");
        let _ = writeln!(text, "\n{heading}\n{}", front(outcome, figures));
    }
    text.push('\n');
    let notes = outcome.notes.iter().map(|note| format!("note: {note}"));
    for line in answer(outcome, space, plan).into_iter().chain(limit.map(str::to_owned)).chain(notes) {
        // Settings stay on one line, to be pasted.
        let _ = writeln!(text, "{}", if line.starts_with("Recommended") { line } else { wrap(&line, width(), "  ") });
    }
    let _ = writeln!(text, "Results: {}", dir.display());
    if report_in(dir).exists() {
        let _ = writeln!(text, "Report: {}", report_in(dir).display());
    }
    text
}

/// Formats a value. Plain numbers keep five digits, because finalists differ little.
pub(super) fn value_text(figure: Figure, value: f64) -> String {
    match figure.scale {
        Scale::Number if value.fract() == 0.0 => thousands(value),
        Scale::Number if value.is_finite() => digits(value),
        _ => figure.short_text(value),
    }
}

/// Draws rows under these heads, each with its rank. The settings come before the table if they leave it no room.
fn table(heads: &[(&str, u8)], mut rows: Vec<Vec<String>>) -> String {
    let columns = |rows: &[Vec<String>]| -> Vec<Column> {
        let column = |(index, &(head, rank)): (usize, &(&str, u8))| Column {
            is_figure: !["settings", "verdict"].contains(&head),
            ..Column::figures(head, rank, rows.iter().map(|row| row.get(index).cloned().unwrap_or_default()))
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

fn contenders(outcome: &TuneOutcome, figures: &[Figure; 2]) -> String {
    let [value, delay] = &figures.map(Figure::title);
    let mut rows = Vec::new();
    for each in &outcome.contenders {
        let who = if each.is_default { " (default)" } else { "" };
        let name = format!("{}{who}", each.settings.text()).trim_start().to_owned();
        if each.levels.is_empty() {
            rows.push([name.as_str(), "", "", "", "", "", "holds at no rate"].map(str::to_owned).to_vec());
        }
        for (index, level) in each.levels.iter().enumerate() {
            let name = if index == 0 { name.clone() } else { String::new() };
            rows.push([name].into_iter().chain(level_cells(level, figures)).chain(versus_cells(each, index)).collect());
        }
    }
    table(
        &[("settings", 0), ("offered", 1), (value, 0), (delay, 0), ("held", 0), ("to the default", 0), ("verdict", 0)],
        rows,
    )
}

fn level_cells(level: &LoadLevel, &[goal, delay]: &[Figure; 2]) -> [String; 4] {
    let value = crate::analysis::compare::statistics::median(&level.values);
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
        (None, _) if level == 0 => [String::new(), "does not hold".into()],
        (Some(confirmed), Some(versus)) if confirmed == level => {
            let end = |end: Option<f64>| end.map_or("\u{221e}".into(), |end| format!("{end:.3}"));
            let [low, high] = versus.interval.map(end);
            [format!("{} ({low} to {high})", end(versus.ratio)), versus.verdict.clone()]
        }
        _ => Default::default(),
    }
}

fn front(outcome: &TuneOutcome, figures: &[Figure; 2]) -> String {
    let [value, delay] = &figures.map(Figure::title);
    let row = |Tradeoff { settings, value, delay, runs, held }: &Tradeoff| {
        vec![
            settings.text(),
            value_text(figures[0], *value),
            value_text(figures[1], *delay),
            format!("{held} of {runs}"),
        ]
    };
    table(&[("settings", 0), (value, 0), (delay, 0), ("held", 0)], outcome.front.iter().map(row).collect())
}

/// Returns the sentences of the conclusion, with the figure that was found.
pub(super) fn answer(outcome: &TuneOutcome, space: &Space, plan: &Plan) -> Vec<String> {
    let (slo, under) = (&plan.slo, plan.slo.under());
    let default = outcome.contenders.iter().find(|each| each.is_default).and_then(|each| achieved(each, space));
    let sentence = match &outcome.finding {
        TuneConclusion::Found { .. } => {
            return outcome.recommended().map(|best| recommendation(best, space, plan)).unwrap_or_default();
        }
        TuneConclusion::NoBetter if space.axes.is_empty() => {
            format!("{} {}{under}.", space.spec.name(), default.unwrap_or_default())
        }
        TuneConclusion::NoBetter => {
            let unclear = |each: &Contender| {
                each.versus_default.as_ref().is_some_and(|versus| versus.verdict.starts_with("inconclusive"))
            };
            let more = if outcome.contenders.iter().any(unclear) {
                format!(" More repetitions may show a difference: --set run.repetitions={}.", 2 * plan.repetitions)
            } else {
                String::new()
            };
            let default = default.unwrap_or_default();
            format!("No better than the default, which {default}{under}: no candidate was shown to be better.{more}")
        }
        TuneConclusion::NotFound { why } => {
            let remedy = if plan.goal == Goal::MaxThroughput { "lower the load" } else { "list other values" };
            if under.is_empty() {
                format!("Not found: no candidate carries the load ({why}). Lower it, or list other values.")
            } else {
                format!("Not found: no candidate holds {slo} ({why}). Relax the SLO, or {remedy}.")
            }
        }
        TuneConclusion::GeneratorLimited { why } => {
            let more = if plan.slo.accepts_send_lag() {
                "relax the SLO"
            } else {
                "--accept-send-lag accepts runs that hold the SLO despite the lag"
            };
            let held = outcome.contenders.iter().filter_map(|each| Some((each.value()?, achieved(each, space)?)));
            let best = held.max_by(|a, b| space.objective.worth(a.0).total_cmp(&space.objective.worth(b.0)));
            let best = best.map(|(_, what)| format!(" The best finalist {what}.")).unwrap_or_default();
            let relief = relief_of_clients(space);
            format!("Generator-limited: the cluster could not be measured{under} ({why}).{best} {relief}; {more}.")
        }
    };
    vec![sentence]
}

/// Returns advice on making the clients faster. In virtual time each has a core of its own, and there is none to pin.
fn relief_of_clients(space: &Space) -> &'static str {
    if space.spec.points().iter().any(Point::is_virtual) {
        "Share the load among more clients (load.clients)"
    } else {
        "Give clients cores of their own (cluster.pin), or fewer replicas"
    }
}

/// Returns words such as `sustains 20,000 commands/s`; `None` for a contender that does not hold the SLO.
fn achieved(contender: &Contender, space: &Space) -> Option<String> {
    let figure = space.figures()[0];
    let value = contender.value()?;
    let at = space.objective.rate.map(|rate| format!(" at {} commands/s", thousands(rate))).unwrap_or_default();
    Some(if space.objective.is_rate() {
        format!("sustains {} commands/s", value_text(figure, value))
    } else {
        format!("has {} {}{at}", figure.name, value_text(figure, value))
    })
}

fn recommendation(best: &Contender, space: &Space, plan: &Plan) -> Vec<String> {
    let what = achieved(best, space).unwrap_or_default();
    let beside = match best.versus_default.as_ref().map(|versus| versus.ratio) {
        Some(Some(ratio)) => format!("{ratio:.2} times the default's"),
        _ => "and the default does not hold it".into(),
    };
    vec![format!("Recommended: {}", best.settings), format!("It {what}{}, {beside}.", plan.slo.under())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tune::objective::Aim;

    #[test]
    fn clients_in_virtual_time_are_not_told_to_pin_cores() {
        let relief = |transport: &str| {
            let config = format!(
                "name = 'x'\ntune = ['batch.window']\n[cluster]\ntransport = '{transport}'\n[batch]\nwindow = [1, 2]"
            );
            relief_of_clients(
                &Space::new(
                    &config,
                    "x.toml",
                    &[],
                    Aim::Goal(Goal::MaxThroughput),
                    &quorumbench_harness::spec::Value::Count(0),
                )
                .expect("a space"),
            )
        };
        assert!(relief("mem").contains("cluster.pin"));
        assert!(relief("sim").contains("load.clients") && !relief("sim").contains("pin"));
    }
}
