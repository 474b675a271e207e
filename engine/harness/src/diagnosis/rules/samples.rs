//! A window that was not steady, or too short for its percentiles.

use quorumbench_node::measure::INTERVAL_NS;

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::diagnosis::warnings::{MIN_TAIL, PERCENTILES, commands_beyond};
use crate::results::FaultLine;

pub(crate) const LITTLES_LAW: WarningKind =
    warning("littles_law", "throughput times latency differs from the commands in flight", "raise run.warmup")
        .after(FaultLine::loses_side)
        .raised_by(littles_law);

pub(crate) const NO_STEADY_STATE: WarningKind =
    warning("no_steady_state", "throughput was never steady for half of the measured window", "raise run.warmup")
        .after(FaultLine::loses_side)
        .raised_by(no_steady_state);

pub(crate) const TOO_FEW_SAMPLES: WarningKind = warning(
    "too_few_samples",
    "fewer than ten commands lie beyond a percentile, which tables mark with ~",
    "raise run.duration",
)
.raised_by(too_few_samples);

/// Checks Little's law: commands in flight equal throughput times the time that each takes.
fn littles_law(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    let tally = &measured.recording.tally;
    // Commands that were given up were in flight, and have no service time.
    if tally.completed == 0 || tally.unanswered > 0 {
        return None;
    }
    let ratio = tally.service_sum_ns as f64 / tally.in_flight_ns as f64;
    (!(0.95..=1.05).contains(&ratio)).then(|| {
        format!(
            "throughput x mean service time is {ratio:.2} times the commands in flight; load or latency was not steady"
        )
    })
}

fn no_steady_state(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    // A last, shorter interval would look like a drop.
    let whole = (measured.window_ns / INTERVAL_NS) as usize;
    let completed: Vec<u64> =
        measured.recording.intervals.iter().take(whole).map(|interval| interval.completed).collect();
    (!has_flat_stretch(&completed)).then(|| "throughput was never steady for half of the window".into())
}

/// Returns true if throughput stayed within a tenth of its median for half of the intervals in a row. Fewer than four
/// intervals always pass.
fn has_flat_stretch(completed: &[u64]) -> bool {
    let flat = |stretch: &[u64]| {
        let mut sorted = stretch.to_vec();
        sorted.sort_unstable();
        let median = sorted[sorted.len() / 2] as f64;
        // Chance alone moves a count by its square root.
        let tolerance = (median / 10.0).max(4.0 * median.sqrt());
        stretch.iter().all(|&count| (count as f64 - median).abs() <= tolerance)
    };
    completed.len() < 4 || completed.windows(completed.len().div_ceil(2)).any(flat)
}

fn too_few_samples(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    let count = measured.recording.response.len();
    let lacking = PERCENTILES.into_iter().filter(|&(_, quantile)| count < commands_beyond(quantile, MIN_TAIL));
    let names: Vec<_> = lacking.map(|(name, _)| name).collect();
    (!names.is_empty() && !measured.recording.tally.is_void())
        .then(|| format!("{} from {count} commands", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flat_stretch_is_half_of_the_window() {
        let per_mille = |counts: &[u64]| counts.iter().map(|count| count * 1000).collect::<Vec<_>>();
        assert!(has_flat_stretch(&per_mille(&[10, 10, 10, 10])));
        assert!(has_flat_stretch(&per_mille(&[2, 5, 10, 10, 10, 10])), "it may settle late");
        assert!(!has_flat_stretch(&per_mille(&[10, 20, 40, 80, 160, 320])), "it never settles");
        assert!(!has_flat_stretch(&per_mille(&[10, 30, 10, 30, 10, 30])));
        assert!(has_flat_stretch(&[1, 90]), "too short to tell");
    }
}
