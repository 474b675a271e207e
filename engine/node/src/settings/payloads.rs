//! Sizes of values, each with its share of the writes.
//!
//! Each write draws its size at random, even with the state machine `null`. `batch.bytes` is raised to fit the largest
//! value.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::quoting::brief;
use super::units::{size_bytes, size_text};

/// A mix of sizes, written `99% 200B + 1% 1MB`. The smallest comes first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Payloads(Vec<Part>);

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Part {
    percent: f64,
    bytes: usize,
}

impl Payloads {
    pub fn constant(bytes: usize) -> Self {
        Self(vec![Part { percent: 100.0, bytes }])
    }

    /// Parses a mix whose sizes are at most `max_bytes`. The error completes "cannot be ...: ".
    pub fn parse(text: &str, max_bytes: u64) -> Result<Self, String> {
        let text = text.to_lowercase().replace(" and ", "+");
        let parts = text.split([',', '+', ';']).map(str::trim).filter(|part| !part.is_empty());
        let mut parts: Vec<Part> = parts.map(|part| Part::parse(part, max_bytes)).collect::<Result<_, _>>()?;
        parts.sort_by_key(|part| part.bytes);
        let total: f64 = parts.iter().map(|part| part.percent).sum();
        if parts.len() > MAX_PARTS {
            Err(format!("it has more than {MAX_PARTS} sizes"))
        } else if let Some(pair) = parts.windows(2).find(|pair| pair[0].bytes == pair[1].bytes) {
            Err(format!("it has {} twice", size_text(pair[0].bytes as u64)))
        } else if (total - 100.0).abs() > MAX_ROUNDING_PERCENT {
            Err(format!("its shares add up to {} %, and not to 100 %", (total * 1e6).round() / 1e6))
        } else {
            Ok(Self(parts))
        }
    }

    pub fn is_constant(&self) -> bool {
        self.0.len() == 1
    }

    pub fn smallest(&self) -> usize {
        self.0[0].bytes
    }

    pub fn largest(&self) -> usize {
        self.0[self.0.len() - 1].bytes
    }

    pub fn mean(&self) -> usize {
        (self.0.iter().map(|part| part.percent * part.bytes as f64).sum::<f64>() / self.total()).round() as usize
    }

    /// Returns the size at a quantile from 0 to 1.
    pub fn at(&self, quantile: f64) -> usize {
        let mut left = quantile * self.total();
        for part in &self.0 {
            left -= part.percent;
            if left < 0.0 {
                return part.bytes;
            }
        }
        self.largest()
    }

    fn total(&self) -> f64 {
        self.0.iter().map(|part| part.percent).sum()
    }
}

impl Part {
    /// Parses `1% 1MB`, `1 % of 1 MB` or `1MB: 1%`.
    fn parse(text: &str, max_bytes: u64) -> Result<Self, String> {
        let unfit = || format!("`{}` is not a share in percent with a size", brief(text));
        let (percent, size) = match text.split_once('%').ok_or_else(unfit)? {
            (both, "") => both.trim_end().rsplit_once([' ', ':', '=']).map(|(size, percent)| (percent, size)),
            (percent, size) => Some((percent, size.trim_start().trim_start_matches("of"))),
        }
        .ok_or_else(unfit)?;
        let percent = percent.trim().parse().ok().filter(|&percent| percent > 0.0 && percent <= 100.0);
        let (percent, bytes) = percent.zip(size_bytes(size.trim_matches([' ', ':', '=']))).ok_or_else(unfit)?;
        if bytes > max_bytes {
            return Err(format!("{} is more than {}", size_text(bytes), size_text(max_bytes)));
        }
        Ok(Self { percent, bytes: bytes as usize })
    }
}

impl fmt::Display for Payloads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |part: &Part| format!("{}% {}", part.percent, size_text(part.bytes as u64));
        f.write_str(&self.0.iter().map(text).collect::<Vec<_>>().join(" + "))
    }
}

const MAX_PARTS: usize = 16;
/// Three thirds may be written as 33.3 % each.
const MAX_ROUNDING_PERCENT: f64 = 0.11;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mix_reads_the_same_however_it_is_written() {
        for text in ["99% 200B + 1% 1MB", "1 % of 1 MB and 99 % of 200 B", "200b: 99%, 1mb: 1%,", "1MB 1 %; 200B=99%"] {
            let mix = Payloads::parse(text, 1 << 20).expect(text);
            assert_eq!((mix.to_string().as_str(), mix.mean()), ("99% 200B + 1% 1MB", 10_198));
            assert_eq!([0.0, 0.989, 0.991, 1.0].map(|quantile| mix.at(quantile)), [200, 200, 1_000_000, 1_000_000]);
        }
    }

    #[test]
    fn a_refusal_names_the_cause() {
        for (text, cause) in [
            ("90% 1B, 1% 2B", "add up to 91 %"),
            ("50% 1B, 50% 1B", "1B twice"),
            ("99% 200, 1% 1KB", "`99% 200` is no"),
            ("nan% 1B", "is not a share"),
            ("99% 1B, 1% 1GB", "1GB is more than 1MiB"),
            ("%", "is not a share"),
        ] {
            assert!(Payloads::parse(text, 1 << 20).is_err_and(|why| why.contains(cause)), "{text}");
        }
    }
}
