//! The seconds of a window, of one client or of all.
//!
//! A point keeps a histogram for each second, so its memory grows with its duration. With eight clients and 800
//! commands per second in virtual time, a minute takes 39 MiB, and six hours take 106 MiB.

use serde::{Deserialize, Serialize};

use super::Wait;
use super::{Packed, Timeline, Window};

/// The results of one second of the window.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Interval {
    /// Commands answered in the interval.
    pub completed: u64,
    /// Response times of these commands. The last interval also has those answered after the window or given up.
    pub response: Packed,
}

/// Completed intervals and the timeline of the same period, of one client or of all. Merging them during the run keeps
/// memory independent of the number of clients.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Past {
    /// The index of the first interval.
    pub(super) first: usize,
    pub(super) intervals: Vec<Interval>,
    pub(super) timeline: Option<Box<Timeline>>,
    /// The longest wait, if there is no timeline with all of them.
    pub longest_wait: Option<Wait>,
}

impl Past {
    /// Adds a part of a client's intervals to the sum since the start of the window.
    pub fn merge(&mut self, part: &Self) {
        merge_intervals(&mut self.intervals, part.first, &part.intervals);
        part.longest_wait.iter().for_each(|wait| self.waited(wait.clone()));
        if let Some(part) = &part.timeline {
            self.timeline.get_or_insert_with(|| Box::new(part.whole())).merge(part);
        }
    }

    pub(super) fn waited(&mut self, wait: Wait) {
        let length = |wait: &Wait| wait.during.end.saturating_since(wait.during.start);
        self.longest_wait = self.longest_wait.take().into_iter().chain([wait]).max_by_key(length);
    }

    /// Fits the sum to a window that may have closed early. What a client recorded before it learned of that goes to the
    /// last interval.
    #[must_use]
    pub fn within(mut self, window: Window) -> Self {
        let beyond = self.intervals.split_off(window.intervals().min(self.intervals.len()));
        for interval in beyond {
            merge_intervals(&mut self.intervals, window.intervals() - 1, &[interval]);
        }
        if let Some(timeline) = &mut self.timeline {
            timeline.shorten(window);
        }
        self
    }
}

/// Adds a client's intervals to the sum. `first` is the index of the first one.
pub(super) fn merge_intervals(all: &mut Vec<Interval>, first: usize, more: &[Interval]) {
    if all.len() < first + more.len() {
        all.resize_with(first + more.len(), Interval::default);
    }
    for (sum, interval) in all[first..].iter_mut().zip(more) {
        sum.completed += interval.completed;
        sum.response.merge(&interval.response);
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Nanos;

    use super::*;
    use crate::measure::{INTERVAL_NS, Recorder};

    #[test]
    fn a_client_that_learns_late_of_an_early_close_loses_no_command() {
        let window = |until| Window { from: Nanos(0), until: Nanos(until) };
        let mut recorder = Recorder::new(window(10 * INTERVAL_NS)).with_timeline(None);
        for at in [1, INTERVAL_NS + 1, 2 * INTERVAL_NS + 1].map(Nanos) {
            recorder.sent(at, 1);
            recorder.answered(at, at, 1);
            recorder.took(at, at, at, 1);
        }
        let shorter = window(INTERVAL_NS * 3 / 2);
        recorder.shorten(shorter);
        let (recording, past) = recorder.end();
        let mut all = Past::default();
        all.merge(&past);
        let all = all.within(shorter);
        let seen: Vec<_> = all.intervals.iter().map(|each| (each.completed, each.response.len())).collect();
        assert_eq!((seen, recording.response.len()), (vec![(1, 1), (2, 2)], 3));
        assert_eq!(all.timeline.map(|timeline| timeline.bins().len()), Some(1500));
    }
}
