//! Distributions of the keys that commands access.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A distribution of keys, written `uniform:1e6` or `zipf:1e6:0.99`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Keys {
    /// All keys are equally likely.
    Uniform {
        /// Number of keys.
        count: u64,
    },
    /// Few keys are accessed often: the key of rank `r` has the weight `r ^ -exponent`.
    Zipf {
        /// Number of keys.
        count: u64,
        /// Skew of the distribution; YCSB uses 0.99.
        exponent: f64,
    },
    /// Zipf's distribution over the age of keys: the last one that was inserted is the most likely.
    Latest {
        /// Number of keys.
        count: u64,
        /// Skew of the distribution.
        exponent: f64,
    },
    /// Some keys are hot.
    Hotspot {
        /// Number of keys.
        count: u64,
        /// Share of the keys that are hot.
        hot_keys: f64,
        /// Share of the commands that access them.
        hot_commands: f64,
    },
    /// YCSB's `zipfian`: Zipf's distribution over ten billion items, hashed to the keys.
    Scrambled {
        /// Number of keys.
        count: u64,
        /// Number of inserted keys that items are hashed to as well.
        inserted: u64,
    },
}

impl Keys {
    /// Parses a distribution. The error completes "cannot be ...: ".
    pub fn parse(text: &str) -> Result<Self, BadKeys> {
        let text = text.to_lowercase();
        let mut parts = text.split(':').map(str::trim);
        let name = parts.next().unwrap_or_default();
        let count = parts.next().and_then(whole).ok_or(BadKeys::Count);
        let keys = match name {
            "uniform" => Self::Uniform { count: count? },
            "zipf" => Self::Zipf { count: count?, exponent: exponent(parts.next())? },
            "latest" => Self::Latest { count: count?, exponent: exponent(parts.next())? },
            "hotspot" => Self::Hotspot {
                count: count?,
                hot_keys: parts.next().map_or(Ok(HOT_KEYS), share)?,
                hot_commands: parts.next().map_or(Ok(HOT_COMMANDS), share)?,
            },
            "scrambled" => {
                Self::Scrambled { count: count?, inserted: parts.next().map_or(Some(0), whole).ok_or(BadKeys::Count)? }
            }
            _ => return Err(BadKeys::Name),
        };
        if parts.next().is_some() { Err(BadKeys::Parts) } else { Ok(keys) }
    }

    /// Number of keys.
    pub const fn count(&self) -> u64 {
        match *self {
            Self::Uniform { count }
            | Self::Zipf { count, .. }
            | Self::Latest { count, .. }
            | Self::Hotspot { count, .. }
            | Self::Scrambled { count, .. } => count,
        }
    }
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = whole_text(self.count());
        match *self {
            Self::Uniform { .. } => write!(f, "uniform:{count}"),
            Self::Zipf { exponent, .. } => write!(f, "zipf:{count}:{exponent}"),
            Self::Latest { exponent, .. } => write!(f, "latest:{count}:{exponent}"),
            Self::Hotspot { hot_keys, hot_commands, .. } => write!(f, "hotspot:{count}:{hot_keys}:{hot_commands}"),
            Self::Scrambled { inserted: 0, .. } => write!(f, "scrambled:{count}"),
            Self::Scrambled { inserted, .. } => write!(f, "scrambled:{count}:{}", whole_text(inserted)),
        }
    }
}

/// Errors in a distribution of keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadKeys {
    #[error("no such distribution")]
    Name,
    #[error("the number of keys must be a whole number from 1 to {}", whole_text(MAX_KEYS))]
    Count,
    #[error("the exponent must be a number from {} to {}", EXPONENTS.start(), EXPONENTS.end())]
    Exponent,
    #[error("the shares of hot keys and of their commands must be from 0 to 1, or in percent")]
    Share,
    #[error("it has a part too many")]
    Parts,
}

fn exponent(text: Option<&str>) -> Result<f64, BadKeys> {
    let exponent = text.map_or(Some(EXPONENT), |text| text.parse().ok());
    exponent.filter(|exponent| EXPONENTS.contains(exponent)).ok_or(BadKeys::Exponent)
}

fn share(text: &str) -> Result<f64, BadKeys> {
    let text = text.strip_suffix('%').map_or(text.into(), |percent| format!("{}e-2", percent.trim_end()));
    text.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or(BadKeys::Share)
}

/// Parses a whole number in range, which may be written `1e6` or `1_000_000`.
fn whole(text: &str) -> Option<u64> {
    let text = text.replace('_', "");
    let (digits, power) = text.split_once(['e', 'E']).unwrap_or((&text, "0"));
    let numeric = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_digit());
    if !numeric(digits) || !numeric(power) {
        return None;
    }
    let scale = 10_u64.checked_pow(power.parse().ok()?)?;
    let number = digits.parse::<u64>().ok()?.checked_mul(scale)?;
    (1..=MAX_KEYS).contains(&number).then_some(number)
}

/// Formats a number in the shorter form: `1e6`, but `1500000`.
fn whole_text(number: u64) -> String {
    let text = number.to_string();
    let zeros = text.len() - text.trim_end_matches('0').len();
    if zeros >= 3 && text.len() == zeros + 1 { format!("{}e{zeros}", &text[..1]) } else { text }
}

/// The defaults of YCSB.
pub const EXPONENT: f64 = 0.99;
const HOT_KEYS: f64 = 0.2;
const HOT_COMMANDS: f64 = 0.8;

/// Useful exponents, from nearly uniform to nearly always the same key.
const EXPONENTS: std::ops::RangeInclusive<f64> = 0.01..=10.0;

/// Ids of 32 bits suffice for so many keys.
pub const MAX_KEYS: u64 = 1_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_writes() {
        for (text, expected, written) in [
            ("uniform:1e6", Keys::Uniform { count: 1_000_000 }, "uniform:1e6"),
            ("uniform:1_500_000", Keys::Uniform { count: 1_500_000 }, "uniform:1500000"),
            ("uniform:100", Keys::Uniform { count: 100 }, "uniform:100"),
            ("zipf:15e2", Keys::Zipf { count: 1500, exponent: 0.99 }, "zipf:1500:0.99"),
            ("zipf:1000:1", Keys::Zipf { count: 1000, exponent: 1.0 }, "zipf:1e3:1"),
        ] {
            let keys = Keys::parse(text).expect(text);
            assert_eq!((keys, keys.to_string().as_str()), (expected, written));
            assert_eq!(Keys::parse(written), Ok(keys));
        }
        for (text, written) in [
            ("Latest:1000", "latest:1e3:0.99"),
            ("hotspot:50", "hotspot:50:0.2:0.8"),
            ("hotspot: 50: 1 %: 90%", "hotspot:50:0.01:0.9"),
            ("scrambled:50:7", "scrambled:50:7"),
        ] {
            assert_eq!(Keys::parse(text).expect(text).to_string(), written);
        }
    }

    #[test]
    fn says_why_not() {
        for (text, expected) in [
            ("", BadKeys::Name),
            ("normal:5", BadKeys::Name),
            ("uniform", BadKeys::Count),
            ("uniform:", BadKeys::Count),
            ("uniform:0", BadKeys::Count),
            ("uniform:-1", BadKeys::Count),
            ("uniform:1.5", BadKeys::Count),
            ("uniform:1e99", BadKeys::Count),
            ("uniform:1e99999999999", BadKeys::Count),
            ("uniform:5:1", BadKeys::Parts),
            ("zipf:5:1:1", BadKeys::Parts),
            ("zipf:5:nan", BadKeys::Exponent),
            ("zipf:5:inf", BadKeys::Exponent),
            ("zipf:5:-1", BadKeys::Exponent),
            ("hotspot:5:20:80", BadKeys::Share),
            ("zipf:5:", BadKeys::Exponent),
        ] {
            assert_eq!(Keys::parse(text), Err(expected), "{text}");
        }
    }
}
