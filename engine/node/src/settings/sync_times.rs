//! A disk in virtual time, and the spread of its sync times, given by percentiles.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::units::{duration_ns, duration_text};

/// The disk of one replica in virtual time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VirtualDisk {
    pub sync: SyncTimes,
    /// Bytes a second; `None` for unlimited.
    pub bandwidth: Option<usize>,
}

impl VirtualDisk {
    /// Returns whether records are not durable at once.
    pub fn takes_time(&self) -> bool {
        !self.sync.is_zero() || self.bandwidth.is_some()
    }
}

/// A distribution of sync times, written `p50 1ms, p99 8ms, max 40ms`.
///
/// The tail falls exponentially between two percentiles. No sync is faster than the first, or slower than the last.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SyncTimes(Vec<Percentile>);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Percentile {
    /// From 0 for the minimum to 100 for the maximum.
    percent: f64,
    ns: u64,
}

impl SyncTimes {
    pub fn constant(time: Duration) -> Self {
        Self(vec![Percentile { percent: 50.0, ns: time.as_nanos() as u64 }])
    }

    /// Creates a distribution from measured nanoseconds by percent, to three digits.
    pub fn measured(percentiles: impl IntoIterator<Item = (f64, u64)>) -> Result<Self, String> {
        Self::checked(percentiles.into_iter().map(|(percent, ns)| Percentile { percent, ns: rounded(ns) }).collect())
    }

    /// Returns whether a text begins like percentiles.
    pub fn is_meant(text: &str) -> bool {
        text.trim().split(SEPARATORS).next().is_some_and(|name| percent(name).is_some())
    }

    /// Parses percentiles. The error completes "cannot be ...: ".
    pub fn parse(text: &str) -> Result<Self, String> {
        let parts = text.split([',', ';', '\n']).map(str::trim).filter(|part| !part.is_empty());
        let percentile = |part: &str| {
            let unfit = || format!("`{part:.40}` does not have the form `p99 8ms`");
            let (name, time) = part.split_once(SEPARATORS).ok_or_else(unfit)?;
            let percent = percent(name).ok_or_else(unfit)?;
            Ok(Percentile { percent, ns: duration_ns(time.trim_start_matches(SEPARATORS))? })
        };
        Self::checked(parts.map(percentile).collect::<Result<_, String>>()?)
    }

    fn checked(mut all: Vec<Percentile>) -> Result<Self, String> {
        all.sort_by(|a, b| a.percent.total_cmp(&b.percent));
        if !(2..=MAX_PERCENTILES).contains(&all.len()) {
            return Err(format!("a spread takes 2 to {MAX_PERCENTILES} percentiles"));
        }
        for pair in all.windows(2) {
            if pair[0].name() == pair[1].name() {
                return Err(format!("{} is given twice", pair[0].name()));
            } else if pair[0].ns > pair[1].ns {
                return Err(format!("{} is above {}", pair[0], pair[1]));
            }
        }
        let (first, last) = (all[0], all[all.len() - 1]);
        match () {
            () if first.percent > 50.0 => Err(format!("{} says nothing about a typical sync: add p50", first.name())),
            () if last.ns > MAX_NS => Err(format!("{last} is more than a minute")),
            () => Ok(Self(all)),
        }
    }

    /// Returns the nanoseconds that this share of the syncs does not exceed.
    pub fn quantile_ns(&self, share: f64) -> u64 {
        let above = self.0.partition_point(|each| each.percent <= 100.0 * share);
        let low = self.0[above.saturating_sub(1)];
        let Some(high) = self.0.get(above).filter(|_| above > 0) else { return low.ns };
        let tail = |percent: f64| 1.0 - percent / 100.0;
        let high_tail = if high.percent < 100.0 { tail(high.percent) } else { tail(low.percent) / MAX_RARITY };
        let part = libm::log(tail(low.percent) / (1.0 - share)) / libm::log(tail(low.percent) / high_tail);
        low.ns + ((high.ns - low.ns) as f64 * part.clamp(0.0, 1.0)) as u64
    }

    pub fn median(&self) -> Duration {
        Duration::from_nanos(self.quantile_ns(0.5))
    }

    pub fn is_zero(&self) -> bool {
        self.0.iter().all(|each| each.ns == 0)
    }

    pub fn is_constant(&self) -> bool {
        self.0.len() == 1
    }

    /// Shortens the text of many percentiles to two; `None` for any other text.
    pub fn abridged(text: &str) -> Option<String> {
        let all = Some(text).filter(|text| Self::is_meant(text)).and_then(|text| Self::parse(text).ok())?;
        let [p50, p99] =
            [50.0, 99.0].map(|percent| Percentile { percent, ns: rounded(all.quantile_ns(percent / 100.0)) });
        (all.0.len() > MAX_SHOWN).then(|| format!("{p50}, {p99}"))
    }
}

impl fmt::Display for SyncTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_constant() {
            return f.write_str(&duration_text(self.median()));
        }
        f.write_str(&self.0.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "))
    }
}

impl Percentile {
    fn name(self) -> String {
        match self.percent {
            ..=0.0 => "min".into(),
            100.0.. => "max".into(),
            percent => format!("p{percent}"),
        }
    }
}

impl fmt::Display for Percentile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name(), duration_text(Duration::from_nanos(self.ns)))
    }
}

/// Parses a name such as `p99.9`, `p999` or `median`.
fn percent(name: &str) -> Option<f64> {
    match name.to_lowercase().replace('_', ".").as_str() {
        "min" => Some(0.0),
        "median" => Some(50.0),
        "max" => Some(100.0),
        name => {
            let digits = name.strip_prefix('p').filter(|digits| digits.starts_with(|c: char| c.is_ascii_digit()))?;
            let nines = digits.strip_prefix("99").filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
            let digits = nines.map_or_else(|| digits.to_owned(), |rest| format!("99.{rest}"));
            digits.parse().ok().filter(|percent| (0.0..=100.0).contains(percent))
        }
    }
}

/// Rounds to three digits.
pub fn rounded(number: u64) -> u64 {
    let step = 10_u64.pow(number.max(1).ilog10().saturating_sub(2));
    number.saturating_add(step / 2) / step * step
}

const SEPARATORS: [char; 4] = [' ', '\t', '=', ':'];
const MAX_PERCENTILES: usize = 32;
const MAX_SHOWN: usize = 4;
const MAX_NS: u64 = 60_000_000_000;
/// The factor by which the maximum is rarer than the percentile before it.
const MAX_RARITY: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_percentile_is_kept_and_the_tail_between_two_falls_exponentially() {
        let times = SyncTimes::parse("p50 1ms, p99.5 3ms, max 5ms").expect("percentiles");
        let us = [0.0, 0.5, 0.95, 0.995, 0.9995, 0.999_999].map(|share| (times.quantile_ns(share) + 500) / 1000);
        assert_eq!(us, [1000, 1000, 2000, 3000, 4000, 5000]);
    }

    #[test]
    fn any_spelling_and_order_has_one_text() {
        for text in ["p50 1ms, p99.9 8ms", "P999=8 ms; median: 1000us", "p99_9 8ms\np50.0 1ms,\n"] {
            assert!(SyncTimes::is_meant(text), "{text}");
            assert_eq!(SyncTimes::parse(text).expect(text).to_string(), "p50 1ms, p99.9 8ms");
        }
    }

    #[test]
    fn percentiles_that_describe_no_disk_are_refused() {
        for (text, why) in [
            ("p99 8ms", "takes 2 to 32"),
            ("p90 2ms, p99 8ms", "add p50"),
            ("p50 9ms, p99 8ms", "p50 9ms is above p99 8ms"),
            ("p50 1ms, median 2ms", "p50 is given twice"),
            ("p50 1ms, p101 2ms", "`p101 2ms` does not have the form"),
            ("p50 1, p99 2", "needs a unit"),
            ("p50 1ms, max 2m", "more than a minute"),
        ] {
            assert!(SyncTimes::parse(text).expect_err(text).contains(why), "{text}");
        }
    }
}
