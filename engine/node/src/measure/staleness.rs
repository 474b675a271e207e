//! Staleness of replicas that merge: the time for which they lack each other's writes.

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Staleness of the writes that were accepted in the window.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Staleness {
    /// Time from a write's acceptance at one replica to its merge at another, for each write and each other replica.
    #[serde(with = "super::v2")]
    pub times: Histogram<u64>,
    /// Number of samples in `times` once every replica has every write.
    pub expected: u64,
}

impl Staleness {
    /// Adds the samples of another replica, or of another incarnation, to `sum`.
    pub fn add_to(&self, sum: &mut Option<Box<Self>>) {
        match sum {
            Some(sum) => {
                sum.times.add(&self.times).expect("all histograms have the same bounds");
                sum.expected += self.expected;
            }
            None => *sum = Some(Box::new(self.clone())),
        }
    }

    /// Returns the share of the expected merges that happened; `None` if none were expected.
    pub fn merged_share(&self) -> Option<f64> {
        // A killed process does not report the writes that it accepted.
        (self.expected > 0).then(|| (self.times.len() as f64 / self.expected as f64).min(1.0))
    }
}
