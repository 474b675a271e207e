//! Pages whose charts are not those of a run's points: of a history, and of a search.

use std::collections::BTreeSet;

use super::document::{Badge, ChartGroup, REPORT_SCHEMA, ReportDocument, Section, Table};
use super::layout::{PageLayout, RunFindings};
use super::plot::Charts;
use super::slo::SloLine;
use super::{Report, caption};
use crate::conditions::Conditions;
use crate::limits::Limit;
use crate::lines::{Line, as_texts};

impl Report {
    /// Creates a report without sections. `subject` names what it is of.
    pub fn new(title: String, subject: String, answer: Vec<String>, badges: Vec<Badge>) -> Self {
        let document =
            ReportDocument { schema: REPORT_SCHEMA, title, asked: Vec::new(), answer, badges, sections: Vec::new() };
        Self {
            document,
            layout: PageLayout::new(vec![subject], None),
            notes: Vec::new(),
            unsaved: BTreeSet::new(),
            is_partial: None,
        }
    }

    /// Puts these lines at the top of the page, and gives saved charts these conditions.
    pub fn set_findings(&mut self, lines: Vec<Line>, conditions: &Conditions) {
        self.document.answer = as_texts(&lines);
        self.layout.findings = vec![RunFindings { lines, slo: Vec::new(), candidates: None }];
        self.layout.caption = caption(conditions);
    }

    pub fn add_charts(&mut self, section: Section, all: Vec<Charts>) {
        let group = |(charts, number): (Charts, usize)| {
            let id = format!("{}-{number}", section.id);
            self.layout.add_charts(&id, &charts);
            let Charts { title, legend, drawn, .. } = charts;
            ChartGroup { id, title, legend, charts: drawn.into_iter().map(|(chart, _)| chart).collect() }
        };
        let charts = all.into_iter().filter(|charts| !charts.drawn.is_empty()).zip(1..).map(group).collect();
        self.document.sections.extend(Section { charts, ..section }.unless_empty());
        self.layout.fold(&self.document.sections);
    }

    /// Draws a limit into the chart with this id, whose vertical axis has its metric.
    pub fn add_slo(&mut self, id: String, limit: &Limit) {
        self.layout.slos.insert(id, SloLine::of(limit));
    }

    /// Adds a section with a table. The first is shown, and later ones are folded.
    pub fn add_table(&mut self, section: Section, table: Table) {
        if !table.rows.is_empty() {
            self.layout.results.get_or_insert(section.id);
            self.document.sections.push(Section { tables: vec![table], ..section });
        }
    }
}
