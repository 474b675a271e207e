//! Top of the report: question, answer, and reliability.

use std::collections::BTreeSet;

use quorumbench_config::text::joined;
use quorumbench_harness::diagnosis::doubts::warned;
use quorumbench_harness::results::{PointRecord, StoredRun};
use serde_json::Value as Json;

use super::document::{Badge, BadgeLevel, REPORT_SCHEMA, ReportDocument, Section};
use super::layout::{PageLayout, RunFindings};
use super::slo;
use crate::answer::Answer;
use crate::curves::provoked_overloads;
use crate::limits::Limits;
use crate::lines::as_texts;
use crate::lists::distinct;
use crate::points::{Group, Point, World, run_names};
use crate::subjects;
use crate::summary::doubts::checked;

/// Creates the document of these runs from its sections.
pub(super) fn document(
    runs: &[StoredRun],
    answers: Vec<Answer>,
    groups: &[Group],
    sections: Vec<Section>,
    layout: &mut PageLayout,
) -> ReportDocument {
    ReportDocument {
        schema: REPORT_SCHEMA,
        title: match &distinct(runs.iter().map(title))[..] {
            [only] => only.clone(),
            _ => format!("Results of {}", joined(&run_names(runs), "and")),
        },
        asked: runs.iter().map(asked).collect(),
        answer: texts(runs, answers, groups, layout),
        badges: badges(runs, groups),
        sections,
    }
}

/// Returns the question in the run's config, or else its name with the axes that it varies.
fn title(run: &StoredRun) -> String {
    if let Some(question) = manifest_text(run, "question") {
        return question.to_owned();
    }
    match &varied(run)[..] {
        [] => format!("Results of \u{201c}{}\u{201d}", name(run)),
        axes => format!("Results of \u{201c}{}\u{201d}, by {}", name(run), joined(axes, "and")),
    }
}

/// Returns the run's name with the question in its config, or else with the axes that it varies.
fn asked(run: &StoredRun) -> String {
    let name = name(run);
    if let Some(question) = manifest_text(run, "question") {
        return format!("{name}: {question}");
    }
    let varied = varied(run);
    if varied.is_empty() { format!("{name}: one point") } else { format!("{name}: over {}", varied.join(", ")) }
}

fn name(run: &StoredRun) -> &str {
    manifest_text(run, "name").unwrap_or("a run")
}

fn manifest_text<'a>(run: &'a StoredRun, key: &str) -> Option<&'a str> {
    run.manifest.get(key).and_then(Json::as_str).filter(|text| !text.is_empty())
}

fn varied(run: &StoredRun) -> Vec<&str> {
    run.axes().into_iter().filter(|axis| run.varies(axis)).collect()
}

/// Records the findings of each run, and returns them as texts after the systems that were measured. With several runs, each text
/// has the run's name, and the first of each run comes before the others.
fn texts(runs: &[StoredRun], answers: Vec<Answer>, groups: &[Group], layout: &mut PageLayout) -> Vec<String> {
    let (mut systems, mut first, mut rest) = (Vec::new(), Vec::new(), Vec::new());
    for (index, ((run, name), answer)) in runs.iter().zip(run_names(runs)).zip(answers).enumerate() {
        let lines = answer.lines();
        let named = |text: String| if runs.len() > 1 { format!("{name}: {text}") } else { text };
        systems.extend(subjects::sentences(run).into_iter().map(named));
        let mut texts = as_texts(&lines).into_iter().map(named);
        first.extend(texts.next());
        rest.extend(texts);
        let limits = Limits::of_run(run).filter(|_| answer.slo.is_some());
        let slo = limits.map(|limits| slo::tallies(&limits, groups, index)).unwrap_or_default();
        layout.findings.push(RunFindings { lines, slo, candidates: answer.candidates });
    }
    layout.subjects = systems.len();
    [systems, first, rest].concat()
}

/// Returns signs of how far the results can be trusted.
fn badges(runs: &[StoredRun], groups: &[Group]) -> Vec<Badge> {
    let commands = &groups[0];
    let worlds: BTreeSet<World> = groups.iter().flat_map(|group| &group.points).map(Point::world).collect();
    let mut badges: Vec<Badge> = runs.iter().filter_map(unfinished).collect();
    badges.extend(worlds.into_iter().map(world));
    badges.extend(loops(commands));
    badges.extend(repetitions(groups));
    badges.extend(verified(commands));
    badges.extend(void(commands));
    badges.extend(doubtful(groups));
    badges.extend(origins(runs));
    badges
}

/// Returns a badge if the run did not complete.
fn unfinished(run: &StoredRun) -> Option<Badge> {
    let state = run.unfinished()?;
    let count = |key: &str| run.manifest.get(key).and_then(Json::as_u64).unwrap_or_default();
    let why = run.manifest.get("error").and_then(Json::as_str).unwrap_or("the run did not finish");
    Some(badge(
        BadgeLevel::Bad,
        format!("{state}: {} of {} points", count("finished_points"), count("planned_points")),
        why,
    ))
}

fn world(world: World) -> Badge {
    let (text, why) = match world {
        World::Population => ("simulated", "in rounds, without a clock"),
        World::Real => ("measured", "on a wall clock, on real threads"),
        World::Virtual => ("simulated", "in virtual time, so not comparable with measured results"),
    };
    badge(BadgeLevel::Plain, text.into(), why)
}

/// Returns a badge for each kind of loop that some point has.
fn loops(commands: &Group) -> Vec<Badge> {
    let mut badges = Vec::new();
    if !commands.points.iter().all(Point::is_closed) {
        let why = "commands are sent on schedule, and timed from when they were due: latency is corrected for coordinated omission";
        badges.push(badge(BadgeLevel::Plain, "open loop".into(), why));
    }
    if commands.points.iter().any(Point::is_closed) {
        let why = "a fixed number of commands is in flight: it finds the peak, and flatters latency";
        badges.push(badge(BadgeLevel::Plain, "closed loop".into(), why));
    }
    badges
}

fn repetitions(groups: &[Group]) -> Option<Badge> {
    let counts: BTreeSet<usize> =
        groups.iter().flat_map(|group| &group.points).map(|point| point.lines.len()).collect();
    let (least, most) = counts.first().zip(counts.last())?;
    let text = match (least, most) {
        (1, 1) => "1 repetition".into(),
        _ if least == most => format!("{least} repetitions"),
        _ => format!("{least} to {most} repetitions"),
    };
    let has_commands = !groups[0].points.is_empty();
    let shares_clusters =
        groups[0].points.iter().any(|point| point.is_searched && point.lines[0]["system"].is_object());
    Some(match least {
        0 | 1 if !has_commands => badge(BadgeLevel::Plain, text, "its intervals come from its trials"),
        0 | 1 => badge(BadgeLevel::Doubtful, text, "a single run does not show the variation between runs"),
        _ if shares_clusters => badge(BadgeLevel::Plain, text, "the points of a system's curve may share a cluster"),
        _ => badge(BadgeLevel::Plain, text, "each on a fresh cluster"),
    })
}

/// Returns a badge if `--check` verified every repetition.
fn verified(commands: &Group) -> Option<Badge> {
    if commands.points.is_empty() || !commands.results().all(PointRecord::is_verified) {
        return None;
    }
    let results: Vec<&PointRecord> = commands.results().collect();
    let text = "checked".into();
    Some(match checked(&results) {
        Some(checked) if !checked.is_linearizable => badge(BadgeLevel::Plain, text, &checked.properties),
        _ if results.iter().any(|result| result.axis("mode") == "stale") => {
            badge(BadgeLevel::Plain, text, "all logs were verified, but stale reads are not linearizable")
        }
        _ => badge(BadgeLevel::Good, text, "every measured run was verified to be linearizable"),
    })
}

/// Returns a badge if some repetitions answered nothing.
fn void(commands: &Group) -> Option<Badge> {
    let untrimmed = unprovoked(commands).into_iter().filter(|point| !point.trims_void_repetitions());
    let void: usize = untrimmed.map(Point::void_repetitions).sum();
    let text = format!("{void} of {} runs void", commands.results().count());
    (void > 0).then(|| badge(BadgeLevel::Bad, text, "no command completed inside the window"))
}

fn doubtful(groups: &[Group]) -> Option<Badge> {
    let all: usize = groups.iter().flat_map(|group| &group.points).map(|point| point.lines.len()).sum();
    let lines = groups.iter().flat_map(unprovoked).flat_map(|point| &point.lines);
    let doubts: Vec<_> = lines.map(|line| warned(std::slice::from_ref(line), None)).collect();
    let doubted = doubts.iter().filter(|doubts| !doubts.is_empty()).count();
    let codes: BTreeSet<&str> = doubts.iter().flatten().map(|doubt| doubt.kind.code).collect();
    let why = format!("{}: their rows are in italics, and Warnings lists them", Vec::from_iter(codes).join(", "));
    let level = if doubted < all { BadgeLevel::Doubtful } else { BadgeLevel::Bad };
    (doubted > 0).then(|| badge(level, format!("{doubted} of {all} runs doubtful"), &why))
}

/// Returns a badge for each flaw of the builds and machines that the runs come from.
fn origins(runs: &[StoredRun]) -> Vec<Badge> {
    let mut badges = Vec::new();
    if runs.iter().any(|run| run.fingerprint.get("profile").is_some_and(|profile| profile == "debug")) {
        let why = "built without optimisation: the results are not representative";
        badges.push(badge(BadgeLevel::Bad, "debug build".into(), why));
    }
    if runs.iter().any(|run| run.commit.ends_with("-dirty")) {
        let why = "built from changes that are not committed";
        badges.push(badge(BadgeLevel::Doubtful, "uncommitted changes".into(), why));
    }
    if runs.windows(2).any(|pair| !pair[0].differences(&pair[1]).is_empty()) {
        let why = "runs of different machines or builds are not comparable";
        badges.push(badge(BadgeLevel::Bad, "different hosts".into(), why));
    }
    badges
}

/// Returns all points but those that the run has overloaded on purpose, to find the max throughput.
fn unprovoked(group: &Group) -> Vec<&Point> {
    let provoked = provoked_overloads(&group.curves());
    group.points.iter().filter(|point| !provoked.contains(&point.at)).collect()
}

fn badge(level: BadgeLevel, text: String, why: &str) -> Badge {
    Badge { text, level, why: why.into() }
}
