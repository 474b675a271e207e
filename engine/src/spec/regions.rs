//! Regions of the nodes in a virtual or emulated cluster, and the distances between them.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::units::{self, DURATIONS, duration_text};

/// Regions and the round-trip times between them, written `virginia-ireland 68ms, virginia-tokyo 145ms, ireland-tokyo
/// 205ms`, or with a space between names that have hyphens. Replicas are placed in the regions in turn; clients are in the
/// first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regions {
    /// In the order of first mention.
    names: Vec<String>,
    /// Round-trip time of each pair, as written.
    round_trips: Vec<(usize, usize, Duration)>,
}

impl Regions {
    /// Number of regions.
    pub fn count(&self) -> usize {
        self.names.len()
    }

    /// Region of a replica, or of a node that gossips. Nodes are placed in turn.
    pub fn of_replica(&self, id: usize) -> usize {
        id % self.count()
    }

    /// Round-trip time between two regions; zero within one.
    ///
    /// # Panics
    /// If there is no such region.
    pub fn round_trip(&self, a: usize, b: usize) -> Duration {
        assert!(a < self.count() && b < self.count(), "a region that was mentioned");
        self.distance(a, b).unwrap_or_default()
    }

    /// Names in the order of first mention.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns whether a region may have this name.
    pub(super) fn is_name(text: &str) -> bool {
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        (1..=32).contains(&text.len()) && text.chars().all(fits)
    }

    /// Parses regions. The error completes "cannot be ...: ".
    pub(super) fn parse(text: &str) -> Result<Self, BadRegions> {
        let mut regions = Self { names: Vec::new(), round_trips: Vec::new() };
        for pair in text.split(',') {
            let (a, b, time) = Self::words(pair.trim())?;
            let ends = Self::pair_text(a, b);
            let (a, b) = (regions.named(a)?, regions.named(b)?);
            let time = units::parse(time, DURATIONS).ok().map(Duration::from_nanos).filter(|time| *time <= LONGEST);
            let time = time.ok_or_else(|| BadRegions::Pair(pair.trim().into()))?;
            if a == b || regions.distance(a, b).is_some() {
                return Err(BadRegions::Twice(ends));
            }
            regions.round_trips.push((a, b, time));
        }
        regions.missing().map_or(Ok(regions), Err)
    }

    /// Splits `a-b 68ms` or `a b 68ms` into its names and its time.
    fn words(pair: &str) -> Result<(&str, &str, &str), BadRegions> {
        match pair.split_whitespace().collect::<Vec<_>>()[..] {
            [ends, _] if ends.matches('-').count() > 1 => Err(BadRegions::Hyphens(ends.into())),
            [ends, time] => {
                ends.split_once('-').map(|(a, b)| (a, b, time)).ok_or_else(|| BadRegions::Pair(pair.into()))
            }
            [a, b, time] | [a, "-", b, time] if units::parse(b, DURATIONS).is_err() => Ok((a, b, time)),
            _ => Err(BadRegions::Pair(pair.into())),
        }
    }

    fn pair_text(a: &str, b: &str) -> String {
        format!("{a}{}{b}", if a.contains('-') || b.contains('-') { ' ' } else { '-' })
    }

    fn named(&mut self, name: &str) -> Result<usize, BadRegions> {
        if !Self::is_name(name) {
            return Err(BadRegions::Name(name.chars().take(40).collect()));
        }
        Ok(self.names.iter().position(|each| each == name).unwrap_or_else(|| {
            self.names.push(name.into());
            self.names.len() - 1
        }))
    }

    fn distance(&self, a: usize, b: usize) -> Option<Duration> {
        let between =
            |&&(from, to, _): &&(usize, usize, Duration)| (from.min(to), from.max(to)) == (a.min(b), a.max(b));
        self.round_trips.iter().find(between).map(|&(_, _, time)| time)
    }

    /// Finds the first pair without a round-trip time.
    fn missing(&self) -> Option<BadRegions> {
        let mut pairs = (0..self.count()).flat_map(|a| (a + 1..self.count()).map(move |b| (a, b)));
        let missing = pairs.find(|&(a, b)| self.distance(a, b).is_none());
        missing.map(|(a, b)| BadRegions::Missing(Self::pair_text(&self.names[a], &self.names[b])))
    }
}

impl fmt::Display for Regions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (a, b, time)) in self.round_trips.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{} {}", Self::pair_text(&self.names[*a], &self.names[*b]), duration_text(*time))?;
        }
        Ok(())
    }
}

/// Errors in a list of regions.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BadRegions {
    #[error("`{0:.60}` does not have the form `from-to TIME`")]
    Pair(String),
    #[error("`{0:.80}` has several hyphens: put a space between two names that have any, as in `us-east us-west 60ms`")]
    Hyphens(String),
    #[error("`{0}` is no name of letters, digits, `-` and `_`")]
    Name(String),
    #[error("`{0:.80}` is listed twice, or has the same region at both ends")]
    Twice(String),
    #[error("the time of `{0}` is missing")]
    Missing(String),
}

/// Longest round-trip time between two regions.
const LONGEST: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_writes() {
        let text = "a-b 68ms, a-c 145ms, b-c 205ms";
        let regions = Regions::parse(text).expect(text);
        assert_eq!((regions.count(), regions.to_string().as_str()), (3, text));
        assert_eq!(regions.round_trip(2, 1), Duration::from_millis(205));
        assert_eq!(regions.round_trip(1, 1), Duration::ZERO);
    }

    #[test]
    fn names_with_hyphens_are_separated_by_a_space() {
        let text = "us-east-1a us-east-1b 1ms, us-east-1a london 80ms, us-east-1b london 81ms";
        let regions = Regions::parse(text).expect(text);
        assert_eq!((regions.names()[1].as_str(), regions.to_string().as_str()), ("us-east-1b", text));
        assert_eq!(Regions::parse("a - b 5ms"), Regions::parse("a-b 5ms"));
        assert_eq!(Regions::parse("us-east-london 5ms"), Err(BadRegions::Hyphens("us-east-london".into())));
    }

    #[test]
    fn says_why_not() {
        for (text, why) in [
            ("", BadRegions::Pair(String::new())),
            ("a-b", BadRegions::Pair("a-b".into())),
            ("a-b 5", BadRegions::Pair("a-b 5".into())),
            ("a-b 5ms 6ms", BadRegions::Pair("a-b 5ms 6ms".into())),
            ("a-b 2h", BadRegions::Pair("a-b 2h".into())),
            ("a-b? 5ms", BadRegions::Name("b?".into())),
            ("a-a 5ms", BadRegions::Twice("a-a".into())),
            ("a-b 5ms, b-a 6ms", BadRegions::Twice("b-a".into())),
            ("a-b 5ms, b-c 6ms", BadRegions::Missing("a-c".into())),
        ] {
            assert_eq!(Regions::parse(text), Err(why), "{text}");
        }
    }
}
