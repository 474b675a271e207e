//! Report of runs as an HTML page: question, answer, reliability, and charts.
//!
//! A [`Report`] shows one stored run, or several side by side. Its [`ReportDocument`] holds the lines of each chart and
//! every figure, exactly as stored. The page and the SVGs draw the same document.
//!
//! The page is one file that needs no network: it contains the plotting library, and a policy forbids everything
//! else. Names from a config are part of a JSON document, and shown as text.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io;
use std::path::Path;

use quorumbench_config::spec::Question;
use quorumbench_harness::results::{self, StoredRun};

mod answer;
mod axis;
mod bars;
mod breakdowns;
mod capacity;
mod choice;
pub mod cli;
mod comparison;
mod compose;
pub mod document;
mod doubts;
mod events;
mod extent;
mod grids;
mod history;
mod latency;
mod layout;
mod material;
mod page;
mod percentiles;
mod plot;
mod quantity;
mod questions;
mod setup;
mod signs;
mod slo;
mod stages;
mod style;
mod summary;
mod svg;
mod sweep;
mod tables;
mod timeline;
mod trials;

use document::{Bars, ChartGroup, ReportDocument, STAGES, Section};
use doubts::Overloads;
use layout::PageLayout;
pub use plot::Charts;
use questions::question;
use slo::SloLines;
use sweep::Sweep;
use tables::Precedence;

use super::answer::{Answer, capitalized, parts};
use super::breakdowns::BREAKDOWNS;
use super::conditions::Conditions;
use super::limits::Limits;
use super::lines::as_markdown;
use super::markdown::escaped;
pub use super::points::BadLine;
use super::points::{Group, groups, run_names};

/// Id of the charts of a search.
pub const SEARCH: &str = "search";

/// Report of one or several runs, as a page and as SVGs.
#[derive(Clone, Debug)]
pub struct Report {
    document: ReportDocument,
    layout: PageLayout,
    /// Notes on parts that the report lacks, with their causes.
    notes: Vec<String>,
    /// The ids of the groups of charts that are not saved: those at the many rates that a run has chosen itself.
    unsaved: BTreeSet<String>,
    /// True if a run has not finished all its points; `None` on the page of a search.
    is_partial: Option<bool>,
}

impl Report {
    /// Creates a report of these runs.
    ///
    /// # Errors
    /// [`BadLine`] if a result line does not match its schema.
    pub fn of(runs: &[StoredRun]) -> Result<Self, BadLine> {
        let answer = |run| Answer::of(run, Limits::of_run(run).as_ref());
        let answers: Vec<Answer> = runs.iter().map(answer).collect::<Result<_, _>>()?;
        let groups = groups(runs)?;
        let commands = &groups[0];
        let (question, limits) = (question(runs), runs.first().and_then(Limits::of_run));
        let parts = parts(&groups, &question, limits.as_ref());
        let limited = limits.iter().flat_map(Limits::metrics).filter(|metric| metric.is_speed());
        let precedence = Precedence {
            asked: runs
                .iter()
                .flat_map(|run| Question::in_resolved(&run.manifest["spec"]).metrics)
                .chain(limited)
                .collect(),
            answered: parts.iter().flatten().map(|cells| cells.metric).collect(),
        };
        let mut tables = tables::sections(&groups, &precedence).into_iter();
        let results = tables.next();
        let mut layout = PageLayout::new(run_names(runs), results.as_ref().map(|section| section.id));
        layout.caption = caption(&Conditions::of_runs(runs));
        let alike = questions::alike(runs, &answers);
        let summary = questions::summary(runs, &answers, &alike, &groups, &mut layout)?;
        layout.leading.extend(summary.as_ref().map(|section| section.id));
        let (mut sections, mut notes) = (Vec::new(), Vec::new());
        if alike.len() > 1 {
            sections.push(results);
        } else {
            let slo = SloLines::of(runs);
            let cells = bars::charted(&groups, &question, parts);
            sections.extend([bars::section(&cells, &Overloads::of(commands), &slo, &mut layout), results]);
            sections.extend(BREAKDOWNS.iter().map(|breakdown| breakdowns::section(breakdown, commands)));
            sections.extend(lines(runs, &groups, &slo, &precedence, &mut layout, &mut notes));
            sections.push(stages::section(commands));
            // These bars repeat the charts before them.
            layout.folded.extend((!layout.leading.is_empty()).then_some(bars::ANSWER));
        }
        sections.push(stages::limits(commands));
        sections.extend(tables.map(Some));
        sections.extend([grids::matrix(commands), grids::heatmaps(&groups)]);
        let unused = setup::unused_hardware(&groups);
        sections.extend([setup::warnings(&groups), setup::config(runs)]);
        sections.extend([setup::host(runs, &unused), setup::doctor(runs, &unused), summary]);
        let document = answer::document(runs, answers, &groups, sections.into_iter().flatten().collect(), &mut layout);
        layout.fold(&document.sections);
        let mut unsaved = BTreeSet::new();
        if commands.points.iter().any(|point| point.is_searched) {
            let repeats = document.sections.iter().flat_map(|section| layout.at_other_rates(&section.charts));
            unsaved.extend(repeats.map(|group| group.id.clone()));
        }
        Ok(Self { document, layout, notes, unsaved, is_partial: Some(is_partial(runs)) })
    }

    /// Returns the content of the report.
    pub fn document(&self) -> &ReportDocument {
        &self.document
    }

    /// Renders the page.
    pub fn html(&self) -> String {
        page::html(&self.document, &self.layout)
    }

    /// Renders the findings in GitHub's Markdown; `None` for a page that has none, such as a comparison.
    fn markdown(&self) -> Option<String> {
        let Self { document, layout, .. } = self;
        let mut text = format!("### {}\n\n", escaped(&document.title));
        for (findings, run) in layout.findings.iter().zip(&layout.runs) {
            if layout.findings.len() > 1 {
                let _ = writeln!(text, "#### {}\n", escaped(run));
            }
            text += &as_markdown(&findings.lines);
        }
        (!layout.findings.is_empty()).then(|| text.trim_end().to_owned() + "\n")
    }

    /// Renders all charts as SVG, each with a name for its file. Charts that differ only in their points, such as cluster sizes,
    /// are the panels of one image. Of the rates that a run has chosen itself, each kind of chart shows one.
    pub fn charts(&self) -> Vec<(String, String)> {
        let charts = self.document.sections.iter().flat_map(|section| &section.charts);
        let bars = self.document.sections.iter().flat_map(|section| &section.bars);
        self.images(bars.collect(), charts.filter(|group| !self.unsaved.contains(&group.id)).collect())
    }

    /// Renders only the charts that the page shows when it opens.
    pub fn first_charts(&self) -> Vec<(String, String)> {
        let sections = self.document.sections.iter().filter(|section| !self.layout.folded.contains(&section.id));
        let bars = sections.clone().flat_map(Section::first_bars).collect();
        self.images(bars, sections.flat_map(|section| self.layout.opening(&section.charts)).collect())
    }

    fn images(&self, bars: Vec<&Bars>, charts: Vec<&ChartGroup>) -> Vec<(String, String)> {
        let bars = bars.into_iter().map(|bars| {
            let draw = if bars.id.starts_with(STAGES) { svg::stacks } else { svg::bars };
            (bars.id.clone(), draw(bars, &self.layout))
        });
        bars.chain(charts.into_iter().flat_map(|group| svg::plots(group, &self.layout))).collect()
    }

    /// Writes the page atomically to the file at `path`; pipes and devices are written into instead.
    ///
    /// # Errors
    /// If the page cannot be written, or `path` has another file than a report; an existing file stays as it was.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let is_report = |page: &[u8]| {
            let mut head = page.split(|&byte| byte == b'\n').take_while(|line| !line.starts_with(b"<title>"));
            page.starts_with(b"<!DOCTYPE html>")
                && head.any(|line| line.starts_with(br#"<meta name="generator" content="quorumbench "#))
        };
        results::store::check_replaceable(path, &is_report)?;
        results::replace(path, self.html().as_bytes())
    }
}

/// Returns the sections with line charts, and records those that come before the table of results.
fn lines(
    runs: &[StoredRun],
    groups: &[Group],
    slo: &SloLines,
    precedence: &Precedence,
    layout: &mut PageLayout,
    notes: &mut Vec<String>,
) -> Vec<Option<Section>> {
    let (commands, of_trials) = groups.split_first().expect("commands have a group");
    let (question, limits) = (question(runs), runs.first().and_then(Limits::of_run));
    let has_faults = commands.results().any(|result| !result.faults.is_empty());
    let course = timeline::section(runs, commands, layout, notes);
    let (course_of_fault, course) = if has_faults { (course, None) } else { (None, course) };
    let latency = latency::section(commands, &question, slo, layout);
    let sweeps: Vec<Sweep<'_>> =
        groups.iter().map(|group| Sweep::new(group, &question, limits.as_ref(), slo)).collect();
    let capacity = capacity::section(commands, layout);
    let sweep = sweep::section(&sweeps, layout);
    let growths: Vec<Section> = sweeps.iter().filter_map(|sweep| sweep.growth(layout)).collect();
    let trade_off = sweeps.iter().find_map(|sweep| sweep.trade_off(layout));
    let (second, later) = growths.split_at(if trade_off.is_some() { growths.len() } else { 0 });
    let answering = later.iter().filter(|growth| precedence.answered.iter().any(|metric| metric.name == growth.id));
    // A sweep shows one rate at a time, and so says less than the highest rates.
    let leading =
        latency.iter().chain(&trade_off).chain(second).chain(capacity.as_ref().or(sweep.as_ref())).chain(answering);
    layout.leading.extend(leading.map(|section| section.id));
    let mut sections = vec![course_of_fault, latency, percentiles::section(commands, layout), course, trade_off];
    sections.extend(of_trials.iter().map(|group| trials::coverage(group, layout)));
    sections.extend([capacity, sweep].into_iter().chain(growths.into_iter().map(Some)));
    sections
}

fn is_partial(runs: &[StoredRun]) -> bool {
    runs.iter().any(|run| run.unfinished().is_some())
}

/// Returns the last line of a saved chart, which says what the page around it would.
fn caption(conditions: &Conditions) -> String {
    const MAX_SETTINGS: usize = 14;
    capitalized(&conditions.text(MAX_SETTINGS)) + "."
}
