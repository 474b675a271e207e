//! The result of comparing two samples.

/// Result of comparing two samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Judged {
    /// Median of the base sample.
    pub base: f64,
    /// Median of the new sample.
    pub new: f64,
    /// Ratio of new to base: of the medians, or the median ratio of pairs.
    pub ratio: f64,
    /// 95 % interval of the ratio.
    pub interval: [f64; 2],
    /// Chance that two samples from one distribution are as far apart, corrected for all tests that are judged together.
    /// Not a number for counts of instructions that need no test, and for the max throughputs of curves.
    pub p: f64,
    /// Verdict from these figures.
    pub verdict: ComparisonVerdict,
    /// Smallest change that would be detected in four of five cases: 0.1 for a tenth, infinite if none would.
    pub detectable: f64,
}

/// Verdict of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ComparisonVerdict {
    /// The new run is better by more than the threshold.
    Better,
    /// The new run is worse by more than the threshold.
    Worse,
    /// Any difference is within the threshold.
    Same,
    /// There are too few repetitions to decide, or a value is only a lower bound.
    Inconclusive {
        /// Estimated number of repetitions on each side that would decide; 0 if no number would.
        needs: usize,
    },
}

impl std::fmt::Display for ComparisonVerdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Better => f.write_str("better"),
            Self::Worse => f.write_str("worse"),
            Self::Same => f.write_str("~"),
            Self::Inconclusive { needs: 0 } => f.write_str("inconclusive"),
            Self::Inconclusive { needs } => write!(f, "inconclusive: needs about {needs} repetitions"),
        }
    }
}
