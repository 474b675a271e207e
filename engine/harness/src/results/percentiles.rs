//! Percentiles of a distribution, absent without samples.

use hdrhistogram::Histogram;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

/// A distribution in nanoseconds. One without samples has no figures: they are 0 here, and null in JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "Stored", into = "Stored")]
#[allow(missing_docs)]
pub struct Percentiles {
    pub mean: f64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
    pub p99_99: u64,
    pub max: u64,
    /// Number of samples, such as commands.
    pub count: u64,
}

impl Percentiles {
    /// Returns the percentiles, or `None` without samples.
    pub fn if_any(self) -> Option<Self> {
        (self.count > 0).then_some(self)
    }
}

impl From<&Histogram<u64>> for Percentiles {
    fn from(histogram: &Histogram<u64>) -> Self {
        let at = |quantile| histogram.value_at_quantile(quantile);
        Self {
            mean: histogram.mean(),
            p50: at(0.50),
            p90: at(0.90),
            p99: at(0.99),
            p99_9: at(0.999),
            p99_99: at(0.9999),
            max: histogram.max(),
            count: histogram.len(),
        }
    }
}

/// A distribution in nanoseconds. All but `count` is null where that is 0.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Stored {
    mean: Option<f64>,
    p50: Option<u64>,
    p90: Option<u64>,
    p99: Option<u64>,
    p99_9: Option<u64>,
    p99_99: Option<u64>,
    max: Option<u64>,
    /// Number of samples, such as commands.
    count: u64,
}

impl From<Percentiles> for Stored {
    fn from(all: Percentiles) -> Self {
        let any = all.if_any();
        let at = |of: fn(Percentiles) -> u64| any.map(of);
        Self {
            mean: any.map(|all| all.mean),
            p50: at(|all| all.p50),
            p90: at(|all| all.p90),
            p99: at(|all| all.p99),
            p99_9: at(|all| all.p99_9),
            p99_99: at(|all| all.p99_99),
            max: at(|all| all.max),
            count: all.count,
        }
    }
}

impl From<Stored> for Percentiles {
    fn from(stored: Stored) -> Self {
        Self {
            mean: stored.mean.unwrap_or_default(),
            p50: stored.p50.unwrap_or_default(),
            p90: stored.p90.unwrap_or_default(),
            p99: stored.p99.unwrap_or_default(),
            p99_9: stored.p99_9.unwrap_or_default(),
            p99_99: stored.p99_99.unwrap_or_default(),
            max: stored.max.unwrap_or_default(),
            count: stored.count,
        }
    }
}

/// Reads null as NaN: JSON has no other way to write it.
pub fn number_or_nan<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or(f64::NAN))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn without_samples_there_is_no_percentile() {
        let none = Percentiles::from(&quorumbench_node::measure::histogram());
        let stored = serde_json::to_value(none).expect("a value");
        let expected = json!({
            "mean": null, "p50": null, "p90": null, "p99": null, "p99_9": null, "p99_99": null, "max": null, "count": 0,
        });
        assert_eq!(stored, expected);
        assert_eq!(serde_json::from_value::<Percentiles>(stored).expect("percentiles"), none);
        assert_eq!(none.if_any(), None);
    }
}
