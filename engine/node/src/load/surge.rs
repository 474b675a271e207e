//! Changes of an open loop's rate over time.

use quorumbench_protocols::Nanos;

/// A time in which the rate is multiplied.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Surge {
    pub from: Nanos,
    /// [`Nanos::NEVER`] while the end is unknown.
    pub until: Nanos,
    pub factor: f64,
    /// Time in which the factor is reached, in a straight line.
    pub ramp_ns: u64,
}

impl Surge {
    /// Returns the product of the factors that these surges have at a time.
    pub fn factor_at(surges: &[Self], at: Nanos) -> f64 {
        let factor = |surge: &Self| {
            let risen = ((at.saturating_since(surge.from) + 1) as f64 / (surge.ramp_ns + 1) as f64).min(1.0);
            1.0 + (surge.factor - 1.0) * risen
        };
        surges.iter().filter(|surge| (surge.from..surge.until).contains(&at)).map(factor).product()
    }
}
