//! The verdict on a single run.

use quorumbench_harness::results::{PointRecord, StoredRun};

use super::findings::Slo;
use crate::points::Group;
use crate::safety;
use crate::verdict::{Failure, Verdict};

/// Judges a run's safety, its completeness and its SLO. So many repetitions without any response are `excused`.
pub(super) fn of(run: &StoredRun, groups: &[Group], slo: Option<&Slo>, excused: usize) -> Verdict {
    let ending = match run.manifest["error"].as_str() {
        Some(error) => Verdict::failed(Failure::Incomplete, error),
        None => of_responses(groups, excused),
    };
    let slo = match slo {
        Some(slo) if slo.is_undecided() => Verdict::undecided(format!("{} is neither met nor missed", slo.conditions)),
        Some(slo) if !slo.misses.is_empty() => {
            Verdict::failed(Failure::SloMissed, format!("{} is missed", slo.conditions))
        }
        _ => Verdict::Passed,
    };
    safety::of_run(run).and(safety::of_program(run)).and(ending).and(slo)
}

fn of_responses(groups: &[Group], excused: usize) -> Verdict {
    let results = || groups.iter().flat_map(Group::results);
    let void = results().filter(|result| result.completed_per_s == 0.0).count();
    if void <= excused {
        return Verdict::Passed;
    }
    let is_idle = |result: &&PointRecord| result.commands == 0 && result.offered_per_s.is_some();
    let why = if results().filter(is_idle).count() >= void {
        "no command was due inside the window; raise load.rate"
    } else {
        "no command completed inside the window"
    };
    Verdict::failed(Failure::Invalid, format!("in {} of {} runs {why}", void - excused, results().count()))
}
