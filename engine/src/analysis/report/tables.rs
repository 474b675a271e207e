//! Tables of figures, with a row for each point or fault.

use super::document::{Cell, Column, ReportUnit, Section, Table, TableRow};
use crate::analysis::points::{Group, Point};
use crate::analysis::rows::{self, columns, rows};
use crate::figures::{self, Figure, IN_REPORTS};
use crate::registry;

/// Returns the section of a group's first table.
pub(super) fn first_section(group: &Group, asked: &[Figure]) -> Option<Section> {
    section(group, asked, group.family.tables[0].section, group.family.title)
}

/// Returns a section for each family that adds tables to those of commands.
pub(super) fn of_families(commands: &Group, asked: &[Figure]) -> impl Iterator<Item = Option<Section>> {
    registry::families().map(move |family| section(commands, asked, family.tables.first()?.section, family.title))
}

/// Returns a section with the tables that name it.
fn section(group: &Group, asked: &[Figure], id: &'static str, title: &'static str) -> Option<Section> {
    let text = "Medians over the repetitions; counts of harm are sums. `~` marks a percentile that has too few samples behind \
                it. `quorumbench list figures` defines each column.";
    Section { tables: of_section(group, asked, id), ..Section::new(id, title, &[text]) }.unless_empty()
}

/// Returns the tables that name a section, and have figures.
pub(super) fn of_section(group: &Group, asked: &[Figure], id: &str) -> Vec<Table> {
    let tables = group.family.tables.iter().filter(|table| table.section == id);
    tables.filter_map(|table| filled(group, asked, table)).collect()
}

fn filled(group: &Group, asked: &[Figure], table: &figures::Table) -> Option<Table> {
    let rows = rows(table, &group.points.iter().collect::<Vec<_>>());
    let has_faults = !rows.first()?.fault.is_empty();
    // A figure that some point has a theory of comes twice: as measured, and in theory.
    let has_theory = |figure: Figure| rows.iter().any(|row| row.point.theory(figure).is_some());
    let figures = columns(table, &rows, asked, IN_REPORTS).into_iter();
    let figures: Vec<(Figure, bool)> = figures
        .flat_map(|figure| [(figure, false), (figure, true)])
        .filter(|&(figure, is_theory)| !is_theory || has_theory(figure))
        .collect();
    let choices = group.choices();
    let row = |row: &rows::Row<'_>| {
        let chosen = choices.iter().map(|name| row.point.setting(name));
        let cell = |&(figure, is_theory): &(Figure, bool)| {
            if is_theory {
                return Cell::of(row.point.theory(figure));
            }
            let value = row.estimate(figure).map(|estimate| estimate.value).filter(|value| value.is_finite());
            Cell { grey: row.point.too_few(figure).is_some(), ..Cell::of(value) }
        };
        TableRow {
            names: names(group, row.point)
                .into_iter()
                .chain(chosen)
                .chain(has_faults.then(|| row.fault.clone()))
                .collect(),
            cells: figures.iter().map(cell).collect(),
            doubts: row.point.doubts(),
        }
    };
    let column = |&(figure, is_theory): &(Figure, bool)| Column {
        title: if is_theory { "theory".into() } else { figure.title() },
        unit: ReportUnit::of(figure),
    };
    let chosen = choices.iter().map(|&name| name.to_owned());
    Some(Table {
        title: table.title.into(),
        note: table.legend.split(". \u{b1}").next().unwrap_or_default().into(),
        names: heads(group).into_iter().chain(chosen).chain(has_faults.then(|| "fault".to_owned())).collect(),
        columns: figures.iter().map(column).collect(),
        rows: rows.iter().map(row).collect(),
    })
}

/// Returns the heads of the columns that name a row: the axes that vary.
pub(super) fn heads(group: &Group) -> Vec<String> {
    if group.axes.is_empty() { vec!["point".into()] } else { group.axes.iter().map(|axis| axis.name.clone()).collect() }
}

/// Returns a point's coordinates on the axes that vary.
pub(super) fn names(group: &Group, point: &Point) -> Vec<String> {
    if group.axes.is_empty() {
        return vec!["the only one".into()];
    }
    group.axes.iter().map(|axis| point.setting(&axis.name)).collect()
}
