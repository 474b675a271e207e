//! Results as text for a terminal: tables of metrics, and warnings.

use quorumbench_config::spec::metrics::{COMMANDS, Metric};
use quorumbench_config::text::terminal::wrap;
use quorumbench_harness::results::StoredRun;

use super::answer::{Curves, question_of};
use super::points::{BadLine, Group, Point, groups};
use super::subjects;

mod curves;
pub(super) mod doubts;
mod plot;
mod tables;

pub use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::cluster::CpuLayout;
use tables::Tables;

/// The tables of a run after the systems that it measured, and the warnings that they leave out, a line each.
#[derive(Debug, Default)]
pub struct Summary {
    pub tables: Vec<String>,
    pub warnings: Vec<String>,
}

impl Summary {
    /// Formats a run for `width` columns, which always show the metrics that are `asked` for.
    pub fn of(run: &StoredRun, asked: &[Metric], width: usize) -> Result<Self, BadLine> {
        let mut summary = Self::default();
        for group in &groups(std::slice::from_ref(run))? {
            if group.family.key != COMMANDS.key {
                summary.tables.extend(Tables::new(group, group.points.iter().collect(), asked, width).all());
                summary.warnings.extend(doubts::by_kind(group));
                continue;
            }
            // Measured and simulated times have separate tables. Those of searched curves are left to the report.
            let (simulated, measured): (Vec<&Point>, Vec<&Point>) =
                group.points.iter().filter(|point| !point.is_searched).partition(|point| point.is_simulated());
            summary.tables.extend(Tables::new(group, measured, asked, width).all());
            let mut tables = Tables::new(group, simulated, asked, width).all();
            if let Some(first) = tables.first_mut() {
                first.insert_str(0, "Simulated, and not comparable with measured results:\n");
            }
            summary.tables.extend(tables);
            summary.tables.extend(curves::table(&Curves::of(group, &question_of(run)), asked, width));
            summary.warnings.extend(layout(group));
        }
        if let Some(last) = summary.tables.last_mut() {
            for line in guests(run) {
                *last = format!("{}\n{}\n", last.trim_end(), wrap(&line, width, "   "));
            }
        }
        let subjects: Vec<String> = subjects::sentences(run).iter().map(|line| wrap(line, width, "  ")).collect();
        summary.tables.splice(0..0, (!subjects.is_empty()).then(|| subjects.join("\n")));
        Ok(summary)
    }
}

/// Returns the plots of a run's curves, and what `--check` has verified.
pub fn plots_and_checks(run: &StoredRun, asked: &[Metric], width: usize) -> Result<[Vec<String>; 2], BadLine> {
    let groups = groups(std::slice::from_ref(run))?;
    let Some(group) = groups.iter().find(|group| group.results().next().is_some()) else {
        return Ok(Default::default());
    };
    let mut checks = Vec::new();
    doubts::say_checked(&Vec::from_iter(&group.points), &mut |line| checks.push(line.trim_start().to_owned()));
    Ok([curves::plots(&Curves::of(group, &question_of(run)), asked, width), checks])
}

/// Names the CPUs of the largest cluster whose nodes had one each.
fn layout(group: &Group) -> Option<String> {
    let of_point = |point: &Point| {
        let layout = point.results.first()?.layout.clone().filter(CpuLayout::is_spread)?;
        Some((layout, point.axis("replicas").parse().ok()?, point.axis("cores").parse().unwrap_or(1)))
    };
    let (layout, replicas, cores) =
        group.points.iter().filter_map(of_point).max_by_key(|(layout, ..)| layout.nodes.len() + layout.logs.len())?;
    Some(format!("pinned: {}", layout.text(replicas, cores)))
}

/// Returns a line for each library of a run: its version, and how its rows differ from the others.
fn guests(run: &StoredRun) -> impl Iterator<Item = String> {
    let guests = run.manifest["protocols"].as_object().into_iter().flatten();
    guests.filter_map(|(name, about)| {
        Some(format!(" {name} is {}: {}", about["version"].as_str()?, about["differences"].as_str()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_note_on_a_library_has_a_line_of_its_own() {
        let reference = concat!(env!("CARGO_MANIFEST_DIR"), "/../../results/reference/quickstart");
        let mut run = StoredRun::read(reference.as_ref()).expect("a run");
        run.manifest["protocols"] = serde_json::json!({"it": {"version": "it 1.0", "differences": "it differs"}});
        let tables = Summary::of(&run, &[], 80).expect("tables").tables;
        assert!(tables.concat().ends_with("\n it is it 1.0: it differs\n"), "{tables:?}");
    }
}
