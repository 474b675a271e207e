//! A point whose duration ended before the responses or faults that it waited for.

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const LIMIT_REACHED: WarningKind = warning(
    "limit_reached",
    "run.duration ended a point that was still waiting for responses or for a fault",
    "raise run.duration",
)
.told("The time limit was reached: ")
.raised_by(limit_reached);

fn limit_reached(Repetition { point, run, record, .. }: &Repetition<'_>) -> Option<String> {
    let text = "run.duration ended the window while the point waited for run.until_answered, or for a fault; raise the duration";
    (point.until_answered.is_some() && u128::from(record.window_ns) == run.duration.as_nanos()).then(|| text.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn a_duration_that_ends_before_enough_responses_is_named() {
        let config = "run.until_answered = 100\nload.rate = 200";
        assert!(is_raised(&LIMIT_REACHED, config, &["duration=20ms"]));
        assert!(!is_raised(&LIMIT_REACHED, config, &["duration=10s"]));
    }
}
