//! Terminal output about a run: its results, and where they are stored.

use std::env;
use std::fmt::Write as _;
use std::path::Path;

use quorumbench_analysis::answer::{Answer, IGNORED};
use quorumbench_analysis::compare::judgement::Request;
use quorumbench_analysis::limits::Limits;
use quorumbench_analysis::lines::{Entry, Line, for_terminal};
use quorumbench_analysis::report::BadLine;
use quorumbench_analysis::report::cli::{report_in, write};
use quorumbench_analysis::safety::VIOLATION;
use quorumbench_analysis::summary::{Summary, plots_and_checks};
use quorumbench_analysis::verdict::{Failure, Verdict};
use quorumbench_config::spec::Spec;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::console::{CommandError, note, print, print_coloured, say};
use quorumbench_config::text::program;
use quorumbench_config::text::terminal::{self, wrap};
use quorumbench_harness::diagnosis::warnings::PARTIAL;
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{PointWarning, RUN_SCHEMA, StoredRun, read_manifest};
use quorumbench_machines::remote;
use serde_json::{Value as Json, json};

use super::{Finished, RunError, systems};

/// The form in which the results of a run are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// The plots and the answer.
    Brief,
    /// Also the tables of all metrics, and the details of the answer.
    Verbose,
    Json,
}

/// Prints the results of a run, after what ended it early. Returns its verdict.
pub(super) fn show(
    finished: &Finished,
    spec: &Spec,
    limits: Option<&Limits>,
    form: Form,
) -> Result<Verdict, CommandError> {
    let lines = finished.lines();
    let mut manifest = json!({"spec": spec.resolved(), "planned_points": finished.planned, "error": finished.error()});
    manifest["failed"] = json!(finished.failed);
    manifest[VIOLATION] = json!(finished.violation());
    // Only the stored manifest has the machine, the rates that the run found, and the settings that a resumed run has dropped.
    if let Ok(stored) = read_manifest(&finished.dir) {
        [IGNORED, "host"].into_iter().for_each(|key| manifest[key] = stored[key].clone());
        if stored.get(SEARCHED).is_some() {
            ["spec", SEARCHED].into_iter().for_each(|key| manifest[key] = stored[key].clone());
        }
    }
    super::guests::add_guests(&mut manifest, &spec.points());
    let run = StoredRun::of_lines(&finished.dir, manifest, lines.clone());
    let answer = Answer::of(&run, limits)?;
    if finished.unstored.is_none() {
        store_findings(&answer, &run);
    }
    let (printed, text) = if form == Form::Json {
        (print(&json_text(finished, &lines, &answer)), String::new())
    } else {
        let [metrics, text] = texts(&run, &answer, &finished.doubts, form)?;
        (print_coloured(&metrics), text + &places_text(&finished.dir))
    };
    // The answer comes last, and so stays on the screen.
    let verdict = answer.findings.verdict;
    report_failure(finished, &verdict);
    Ok(verdict.and_printed(printed).and_printed(print(&text)))
}

/// Formats the plots and tables of a run, and its answer. `doubts` are about the machine.
pub(super) fn texts(run: &StoredRun, answer: &Answer, doubts: &[String], form: Form) -> Result<[String; 2], BadLine> {
    let (mut lines, width, is_verbose) = (answer.lines(), terminal::width(), form == Form::Verbose);
    let mut metrics = String::new();
    if !answer.is_too_busy() {
        let [plots, checks] = plots_and_checks(run, &answer.metrics, width)?;
        metrics.extend(plots.iter().flat_map(|plot| ["\n", plot, "\n"]));
        if is_verbose {
            metrics += &tables_text(run, &answer.metrics, doubts, width)?;
        } else {
            let before_basis = lines.len().saturating_sub(1);
            let machine = Line::new("Machine", doubts.iter().map(|doubt| Entry::main(doubt_text(doubt))));
            lines.splice(before_basis..before_basis, [Line::new("Check", checks.iter().map(Entry::main)), machine]);
        }
    }
    let text = for_terminal(&lines, width, is_verbose);
    Ok([metrics, if text.is_empty() { text } else { format!("\n{text}") }])
}

fn doubt_text(doubt: &str) -> String {
    format!("during the run, {}", doubt.trim_start_matches("during."))
}

/// Formats the tables, the warnings and the `doubts` about the machine for `width` columns.
fn tables_text(run: &StoredRun, asked: &[Metric], doubts: &[String], width: usize) -> Result<String, BadLine> {
    let Summary { mut tables, warnings } = Summary::of(run, asked, width)?;
    let doubts = doubts.iter().map(|doubt| doubt_text(doubt));
    let notes: Vec<String> =
        warnings.into_iter().chain(doubts).map(|note| wrap(&format!(" {note}"), width, "   ")).collect();
    tables.extend((!notes.is_empty()).then(|| notes.join("\n")));
    Ok(tables.iter().flat_map(|table| ["\n", table, "\n"]).collect())
}

/// Stores the findings of a run that has results. The results are valid without them, so a failure is only a note.
pub(super) fn store_findings(answer: &Answer, run: &StoredRun) {
    if !run.points.is_empty()
        && run.path.exists()
        && let Err(error) = answer.store(run)
    {
        note(&format!("note: the findings are not stored: {error}"));
    }
}

/// Names the folder of the results and, last, the report with a way to open it.
pub(super) fn places_text(dir: &Path) -> String {
    let report = report_in(dir);
    let mut text = format!("\nResults: {}\n", dir.display());
    if report.exists() {
        let how = how_to_open(|name| env::var_os(name).is_some());
        let line = format!("Report: {}", report.display());
        let is_short = line.chars().count() + how.len() + " ()".len() <= terminal::width();
        let _ = writeln!(text, "{line}{}({how})", if is_short { " " } else { "\n  " });
    }
    text
}

/// Suggests how to open a page, by the environment variables that are set.
fn how_to_open(is_set: impl Fn(&str) -> bool) -> &'static str {
    if is_set("CI") {
        "keep it as an artifact"
    } else if is_set("SSH_CONNECTION") {
        "copy it to a browser"
    } else if is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") {
        "xdg-open shows it"
    } else {
        "any browser shows it"
    }
}

fn json_text(finished: &Finished, lines: &[Json], answer: &Answer) -> String {
    let mut document = json!({
        "schema": RUN_SCHEMA,
        "run": finished.dir.display().to_string(),
        "answer": answer.texts(),
        "findings": answer.findings,
        "cells": answer.cells,
        "curves": answer.curves,
        "comparisons": answer.comparisons,
        "slo": answer.slo,
        "points": lines,
        "failed": finished.failed,
        "doubts": finished.doubts,
    });
    answer.findings.verdict.add_to(&mut document);
    format!("{document}\n")
}

/// Draws the report into the run's folder. The results are valid without it, so a failure is only a note.
pub(super) fn draw(dir: &Path, request: &Request) {
    if let Err(failure) = write(dir, request) {
        note(&format!("note: there is no report: {}", failure.message));
    }
}

/// Reports failed points, an early end, or an invalid run on standard error.
fn report_failure(finished: &Finished, verdict: &Verdict) {
    if let Some(failure) = &finished.failure {
        finished.causes().iter().for_each(|cause| say(cause));
        if finished.ended_early() {
            say(failure);
        }
        if finished.unstored.is_some() {
            note("the last point is printed, but not stored");
        }
        let partial = finished.stored.iter().filter(|line| PointWarning::text_in(line, PARTIAL).is_some()).count();
        let (done, planned, dir) = (finished.count() - partial, finished.planned, finished.dir.display());
        let is_violated = matches!(failure, RunError::Unsafe { .. });
        if finished.dir.join("points.jsonl").exists() {
            if partial > 0 {
                note(&format!("{done} complete and {partial} partial of {planned} points are stored in {dir}"));
            } else {
                note(&format!("{done} of {planned} points are finished and stored in {dir}"));
            }
            if done > 0 && !is_violated && (partial == 0 || done + partial < planned) {
                let hosts = remote::connected().map_or(String::new(), |hosts| format!(" --hosts {}", hosts.typed()));
                let rest = if done < planned { "the others" } else { "further rounds" };
                note(&format!(
                    "to measure {rest}:\n  {} run --resume {dir}{hosts}{}",
                    program::command(),
                    systems::options()
                ));
            }
        } else {
            note(&format!("{done} of {planned} points are finished, and {dir} is gone"));
        }
    } else if let Verdict::Failed(Failure::Invalid, reason) = verdict {
        say(&format!("invalid: {reason}"));
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_harness::check::witness::{Applied, WitnessViolation};

    use super::*;

    fn nothing(failure: Option<RunError>) -> Finished {
        Finished { failure, ..Finished::new(Path::new("x"), 1) }
    }

    #[test]
    fn disturbances_of_the_machine_are_printed_below_the_table() {
        let run = StoredRun::of_lines(Path::new("x"), Json::Null, []);
        let doubtful = Finished { doubts: vec!["during.steal: much".into()], ..nothing(None) };
        assert_eq!(tables_text(&run, &[], &doubtful.doubts, 80).expect("tables"), "\n during the run, steal: much\n");
        assert!(json_text(&doubtful, &[], &Answer::default()).contains("\"doubts\":[\"during.steal: much\"]"));
        assert_eq!(tables_text(&run, &[], &[], 80).expect("tables"), "");
    }

    #[test]
    fn a_report_is_opened_as_the_place_allows() {
        let with = |set: &[&str]| how_to_open(|name| set.contains(&name));
        assert_eq!(with(&["CI", "DISPLAY"]), "keep it as an artifact");
        assert_eq!(with(&["SSH_CONNECTION", "DISPLAY"]), "copy it to a browser");
        assert_eq!([with(&["WAYLAND_DISPLAY"]), with(&[])], ["xdg-open shows it", "any browser shows it"]);
    }

    #[test]
    fn a_run_that_was_not_safe_is_invalid() {
        let batch = Applied { slot: 7, sequence: 3, client: 4, commands: 64, content: 0 };
        let breach = WitnessViolation::Twice { first: batch, second: Applied { slot: 9, ..batch } };
        let failure = RunError::Unsafe { label: "rate=10".into(), breach: Box::new(breach) };
        let said = "invalid: rate=10: at most once is violated: batch 3 of client 4 (64 commands, slot 7) was applied again in slot 9";
        assert_eq!(failure.to_string(), said);
        let spec = Spec::parse("name = 'x'", "x.toml", &[]).expect("a valid config");
        let failure_of = |error| show(&nothing(Some(error)), &spec, None, Form::Json).expect("shown").failure();
        assert_eq!(failure_of(failure), Some(Failure::Invalid));
        assert_eq!(failure_of(RunError::Interrupted), Some(Failure::Incomplete));
    }
}
