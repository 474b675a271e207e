//! Further rounds of two interleaved builds, for `run.repetitions = "auto"`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorumbench_config::spec::StoppingRule;
use quorumbench_config::text::console::note;
use quorumbench_config::text::precision_line;
use quorumbench_harness::results::{Coordinates, SIDES, StoredRun};

use super::{InterleaveError, Interleaving, failure};
use crate::ratios::next_check;

/// The conditions that end an interleaved run.
#[derive(Clone, Copy)]
pub struct UntilKnown<'a> {
    pub rule: StoppingRule,
    pub precisions: &'a Precisions<'a>,
    /// The moment from which the budget counts.
    pub began: Instant,
}

/// Compares the base with the new build, and returns the place and the precision of each ratio that has one.
type Precisions<'a> = dyn Fn(&StoredRun, &StoredRun) -> Vec<(Coordinates, f64)> + 'a;

/// Measures both builds at the points with these numbers, as the round with this number.
pub(super) type MeasureRound<'a> = dyn FnMut(&[usize], usize) -> Result<(), InterleaveError> + 'a;

impl UntilKnown<'_> {
    /// Adds rounds for the points whose ratios are not yet known well enough. `runs` has a stored run of each point.
    pub(super) fn add_rounds(
        self,
        plan: &Interleaving<'_>,
        out: &Path,
        runs: &BTreeMap<usize, PathBuf>,
        measure: &mut MeasureRound<'_>,
    ) -> Result<(), InterleaveError> {
        let mut places = Vec::new();
        for (&number, run) in runs {
            places.extend(read(run)?.points.into_keys().map(|place| (number, place)));
        }
        let (mut rounds, mut round_time) = (plan.repetitions, Duration::ZERO);
        loop {
            let [base, new] = SIDES.map(|side| read(&out.join(side)));
            let mut rows = (self.precisions)(&base?, &new?);
            let worst = rows.iter().map(|&(_, precision)| precision).fold(0.0, f64::max);
            if !plan.quiet && worst > 0.0 {
                note(&precision_line(rounds, worst));
            }
            rows.retain(|&(_, precision)| precision > self.rule.precision);
            // A row has only the coordinates that vary, and that of a whole curve has no rate.
            let is_at =
                |row: &Coordinates, place: &Coordinates| row.iter().all(|(axis, value)| place.get(axis) == Some(value));
            let pending = places.iter().filter(|(_, place)| rows.iter().any(|(row, _)| is_at(row, place)));
            let pending: Vec<usize> = pending.map(|&(number, _)| number).collect();
            let further = rounds..next_check(rounds, worst, self.rule.precision);
            if pending.is_empty() || further.is_empty() {
                return Ok(());
            }
            rounds = further.end;
            for round in further {
                if self.began.elapsed() + round_time >= self.rule.budget {
                    return Ok(());
                }
                let began = Instant::now();
                measure(&pending, round)?;
                round_time = began.elapsed();
            }
        }
    }
}

fn read(run: &Path) -> Result<StoredRun, InterleaveError> {
    StoredRun::read(run).map_err(|error| failure(run, io::Error::other(error)))
}
