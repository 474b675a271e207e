//! Regions of the nodes in a virtual or emulated cluster, and the distances between them.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

use quorumbench_node::settings::units::{self, DURATIONS, duration_text};
use serde::{Deserialize, Serialize};

use crate::text::{folded, ip_address};

/// Regions and the round-trip times between them, written `virginia-ireland 68ms, virginia-tokyo 145ms, ireland-tokyo
/// 205ms`, or with a space between names that have hyphens. Unless the config places them, replicas are in the regions in
/// turn, and clients with the first replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regions {
    /// In the order of first mention.
    names: Vec<String>,
    /// Round-trip time of each pair, as written.
    round_trips: Vec<(usize, usize, Duration)>,
    /// The regions that replicas take in turn; empty for all.
    of_replicas: Vec<usize>,
    /// The regions that clients take in turn; empty for that of the first replica.
    of_clients: Vec<usize>,
}

impl Regions {
    /// Number of regions.
    pub fn count(&self) -> usize {
        self.names.len()
    }

    /// Region of a replica, or of a node that gossips. Nodes are placed in turn.
    pub fn of_replica(&self, id: usize) -> usize {
        if self.of_replicas.is_empty() { id % self.count() } else { self.of_replicas[id % self.of_replicas.len()] }
    }

    /// Round-trip time between two regions; within one it is zero, unless it was given.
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

    pub(in crate::spec) fn of_client(&self, index: usize) -> usize {
        if self.of_clients.is_empty() { self.of_replica(0) } else { self.of_clients[index % self.of_clients.len()] }
    }

    /// Returns the number of places of replicas, and of those that were given for clients.
    pub(in crate::spec) fn places(&self) -> [usize; 2] {
        [if self.of_replicas.is_empty() { self.count() } else { self.of_replicas.len() }, self.of_clients.len()]
    }

    /// Finds a region by its name, in any letter case and with any separators.
    pub fn find(&self, name: &str) -> Option<usize> {
        let exact = self.names.iter().position(|each| each == name);
        exact.or_else(|| self.names.iter().position(|each| folded(each) == folded(name)))
    }

    /// Places the replicas in the [listed] regions that there are.
    pub(in crate::spec) fn place_replicas(&mut self, names: &str) {
        self.of_replicas = listed(names).filter_map(|name| self.find(name)).collect();
    }

    /// Places the clients in the [listed] regions that there are, or in those of so many replicas.
    pub(in crate::spec) fn place_clients(&mut self, names: &str, replicas: usize) {
        self.of_clients = if names == EVERY_REGION {
            let is_first = |&id: &usize| (0..id).all(|earlier| self.of_replica(earlier) != self.of_replica(id));
            (0..replicas).filter(is_first).map(|id| self.of_replica(id)).collect()
        } else {
            listed(names).filter_map(|name| self.find(name)).collect()
        };
    }

    /// Creates regions with the round trips that `time` returns for their indices.
    pub(in crate::spec) fn between<E>(
        names: &[String],
        mut time: impl FnMut(usize, usize) -> Result<Duration, E>,
    ) -> Result<Self, E> {
        let count = names.len();
        let pairs = (0..count).flat_map(|a| (a + 1..count).map(move |b| (a, b))).chain((0..count).map(|a| (a, a)));
        let mut round_trips = pairs.map(|(a, b)| Ok((a, b, time(a, b)?))).collect::<Result<Vec<_>, E>>()?;
        round_trips.retain(|&(a, b, time)| a != b || count == 1 || !time.is_zero());
        Ok(Self { names: names.to_vec(), round_trips, of_replicas: Vec::new(), of_clients: Vec::new() })
    }

    /// Joins texts that are each one pair, if together they have every pair of more than two regions once.
    pub(in crate::spec) fn of_pairs(pairs: &[String]) -> Option<Self> {
        Self::parse(&pairs.join(",")).ok().filter(|all| all.count() > 2 && all.round_trips.len() == pairs.len())
    }

    /// Leaves out the round trips within regions.
    pub(in crate::spec) fn without_diagonal(self) -> Self {
        if self.round_trips.iter().all(|(a, b, _)| a != b) {
            return self;
        }
        let time = |a, b| Ok::<_, Infallible>(if a == b { Duration::ZERO } else { self.round_trip(a, b) });
        let Ok(regions) = Self::between(&self.names, time);
        regions
    }

    /// Turns one-way delays into round trips.
    pub(in crate::spec) fn doubled(mut self) -> Result<Self, String> {
        for (_, _, time) in &mut self.round_trips {
            *time = Span::OneWay.round_trip(*time)?;
        }
        Ok(self)
    }

    /// Returns the mean of a round trip that was measured from both ends, with whole microseconds for each way; `None` if they
    /// contradict each other.
    pub(in crate::spec) fn mean(there: Duration, back: Duration) -> Option<Duration> {
        let agree = there.max(back) <= 2 * there.min(back) || there.abs_diff(back) <= Duration::from_millis(5);
        agree.then(|| Duration::from_micros(((there + back).as_nanos() as u64 + 2000) / 4000 * 2))
    }

    /// Parses regions. The error completes "cannot be ...: ".
    pub(in crate::spec) fn parse(text: &str) -> Result<Self, BadRegions> {
        let mut regions = Self { names: vec![], round_trips: vec![], of_replicas: vec![], of_clients: vec![] };
        let mut given = BTreeSet::new();
        let pairs = text.split([',', '\n']).map(str::trim).filter(|pair| !pair.is_empty() || text.trim().is_empty());
        for pair in pairs {
            let (a, b, time) = Self::words(pair).ok_or_else(|| Self::unfit(pair))?;
            let (a, b) = (regions.named(a)?, regions.named(b)?);
            let ends = || Self::pair_text(&regions.names[a], &regions.names[b]);
            if !given.insert((a, b)) {
                return Err(BadRegions::Twice(ends()));
            }
            match regions.round_trips.iter().position(|&(from, to, _)| (from, to) == (b, a)) {
                Some(back) => {
                    let mean = Self::mean(regions.round_trips[back].2, time);
                    regions.round_trips[back].2 = mean.ok_or_else(|| BadRegions::Directions(ends()))?;
                }
                None => regions.round_trips.push((a, b, time)),
            }
        }
        let empty = regions.names.is_empty().then(|| BadRegions::Pair(text.trim().into()));
        empty.or_else(|| regions.missing()).map_or(Ok(regions), Err)
    }

    /// Splits `a-b 68ms`, `a b 68 ms` or `East US - West US 68ms` into its names and its time.
    fn words(pair: &str) -> Option<(&str, &str, Duration)> {
        let digit = pair.rfind(|c: char| c.is_ascii_digit())?;
        let (ends, time) = pair.split_at(pair[..digit].rfind(char::is_whitespace)?);
        let time = without_exponent(time.trim()).unwrap_or_else(|| time.into());
        let time = units::parse(&time, DURATIONS).ok().map(Duration::from_nanos).filter(|time| *time <= LONGEST)?;
        let (a, b) = match ends.split_whitespace().collect::<Vec<_>>()[..] {
            [ends] => ends.split_once('-').filter(|(_, b)| !b.contains('-'))?,
            [a, b] if units::parse(b, DURATIONS).is_err() => (a, b),
            _ => ends.split_once(" - ")?,
        };
        Some((a.trim(), b.trim(), time))
    }

    /// Names the first bad line of a text that has pairs such as `a-b 68ms`, and so is no table.
    pub(in crate::spec) fn bad_line(text: &str) -> Option<String> {
        let mut lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
        let pairs = |line| str::split(line, ',').map(str::trim).filter(|pair| !pair.is_empty());
        let is_pair = |pair: &str| Self::words(pair).is_some_and(|(a, b, _)| pair.starts_with(&format!("{a}-{b}")));
        if !lines.clone().any(|(line, _)| pairs(line).any(is_pair)) {
            return None;
        }
        lines.find_map(|(line, number)| {
            let pair = pairs(line).find(|pair| Self::words(pair).is_none())?;
            Some(format!("in line {number}, {}", Self::unfit(pair)))
        })
    }

    fn unfit(pair: &str) -> BadRegions {
        match pair.split_whitespace().collect::<Vec<_>>()[..] {
            [ends, _] if ends.matches('-').count() > 1 => BadRegions::Hyphens(ends.into()),
            _ => BadRegions::Pair(pair.into()),
        }
    }

    fn pair_text(a: &str, b: &str) -> String {
        format!("{a}{}{b}", if a.contains('-') || b.contains('-') { ' ' } else { '-' })
    }

    fn named(&mut self, text: &str) -> Result<usize, BadRegions> {
        let name = typed_name(text).ok_or_else(|| BadRegions::Name(text.chars().take(40).collect()))?;
        let known = self.names.iter().position(|each| *each == name);
        if known.is_none() && self.count() == MAX_REGIONS {
            return Err(BadRegions::TooMany);
        }
        Ok(known.unwrap_or_else(|| {
            self.names.push(name);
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

/// The distance that the times of a table cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::spec) enum Span {
    RoundTrip,
    OneWay,
}

impl Span {
    /// Splits a value of `network.round_trips` after its [prefix](Self::prefix).
    pub(in crate::spec) fn split(text: &str) -> (Self, &str) {
        match text.split_once(':') {
            Some((prefix, rest)) if folded(prefix) == "oneway" => (Self::OneWay, rest),
            _ => (Self::RoundTrip, text),
        }
    }

    pub(in crate::spec) const fn prefix(self) -> &'static str {
        match self {
            Self::RoundTrip => "",
            Self::OneWay => "one-way:",
        }
    }

    pub(in crate::spec) fn round_trip(self, time: Duration) -> Result<Duration, String> {
        match self {
            Self::RoundTrip => Ok(time),
            Self::OneWay if 2 * time <= LONGEST => Ok(2 * time),
            Self::OneWay => Err(format!("a one-way delay of {} is more than half a minute", duration_text(time))),
        }
    }
}

/// Returns the names in a value such as `a+a+b`.
pub(in crate::spec) fn listed(names: &str) -> impl Iterator<Item = &str> {
    names.split('+')
}

/// Returns a name as a config has it, with hyphens for its spaces; `None` if it has other signs, and is no IP address.
pub(in crate::spec) fn typed_name(text: &str) -> Option<String> {
    let name = text.split_whitespace().collect::<Vec<_>>().join("-");
    let fits = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    ((1..=MAX_NAME).contains(&name.chars().count()) && name.chars().all(fits))
        .then_some(name)
        .or_else(|| ip_address(text))
}

/// Returns the name for a table's label: its one code such as `us-east-1`, or else its words.
pub(in crate::spec) fn name_of(label: &str) -> Option<String> {
    let label = label.replace(|c| ('\u{300}'..'\u{370}').contains(&c), "");
    let words = label.split(|c: char| !c.is_alphanumeric() && c != '-' && c != '_');
    let words: Vec<&str> = words.filter(|word| word.contains(char::is_alphanumeric)).collect();
    let is_code = |word: &&&str| word.contains('-') && word.contains(|c: char| c.is_ascii_digit());
    match words.iter().filter(is_code).collect::<Vec<_>>()[..] {
        [code] => typed_name(code),
        _ => typed_name(&words.join("-")),
    }
    .filter(|name| units::parse(name, DURATIONS).is_err())
}

/// Rewrites a number as spreadsheets write it, such as `6.8E+01`, with a decimal point. A unit after it stays.
pub(in crate::spec) fn without_exponent(text: &str) -> Option<String> {
    let (number, unit) = text.split_at(text.trim_end_matches(|c: char| !c.is_ascii_digit()).len());
    let has_exponent = number.contains(['e', 'E']) && number.contains(['.', ',', '+', '-']);
    let number: f64 = number.replace(',', ".").parse().ok()?;
    (has_exponent && (number == 0.0 || (1e-9..1e12).contains(&number))).then(|| format!("{number:.9}{unit}"))
}

/// Errors in a list of regions.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::spec) enum BadRegions {
    #[error("`{0:.60}` does not have the form `from-to TIME`")]
    Pair(String),
    #[error("`{0:.80}` has several hyphens: put a space between two names that have any, as in `us-east us-west 60ms`")]
    Hyphens(String),
    #[error("`{0}` is not a name of letters, digits, `-` and `_`")]
    Name(String),
    #[error("`{0:.80}` is listed twice")]
    Twice(String),
    #[error("the two directions of `{0:.80}` differ more than twofold")]
    Directions(String),
    #[error("it has more than {MAX_REGIONS} regions")]
    TooMany,
    #[error("the time of `{0}` is missing")]
    Missing(String),
}

/// Longest round-trip time between two regions.
pub(in crate::spec) const LONGEST: Duration = Duration::from_secs(60);
/// Most places of replicas, and of clients.
pub(in crate::spec) const MAX_PLACES: usize = 64;
const MAX_REGIONS: usize = 256;
const MAX_NAME: usize = 64;
/// The value that places clients in each region that has a replica.
pub(in crate::spec) const EVERY_REGION: &str = "all";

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
    fn both_directions_a_diagonal_spaces_and_lines_are_read() {
        let regions = Regions::parse("East US - b 34 ms,\n b - East US 36ms\nb-b 1ms,\n").expect("regions");
        assert_eq!(regions.to_string(), "East-US b 35ms, b-b 1ms");
        assert_eq!((regions.find("eastus"), regions.round_trip(1, 1)), (Some(0), Duration::from_millis(1)));
        assert_eq!(regions.without_diagonal().to_string(), "East-US b 35ms");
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
            ("a-b 5ms, a-b 6ms", BadRegions::Twice("a-b".into())),
            ("a-b 50ms, b-a 5ms", BadRegions::Directions("b-a".into())),
            ("a-b 5ms, b-c 6ms", BadRegions::Missing("a-c".into())),
        ] {
            assert_eq!(Regions::parse(text), Err(why), "{text}");
        }
    }
}
