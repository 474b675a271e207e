//! The words of a table's titles: units of time, and what was measured.

use quorumbench_node::settings::units::{self, DURATIONS};

/// A unit of time in a title.
#[derive(Clone, Copy, Debug)]
pub(super) struct TitledUnit {
    pub(super) ns: u64,
    /// Offset of the unit in the title.
    pub(super) at: usize,
    /// False if the word may mean something else, as in `Latency (US)`.
    pub(super) is_certain: bool,
}

/// Returns the units in a title, such as `RTT µs`, `rtt_us_p50`, `latencyMicros` or `in seconds`.
pub(super) fn units(title: &str) -> Vec<TitledUnit> {
    let words: Vec<&str> = words(title).collect();
    let mut units = Vec::new();
    for (index, &whole) in words.iter().enumerate() {
        let Some((word, ns)) = unit_at_end(whole) else { continue };
        let previous = index.checked_sub(1).map_or("", |index| words[index]);
        let at = word.as_ptr().addr() - title.as_ptr().addr();
        let (before, after) = (&title[..at], &title[at + word.len()..]);
        // `micro-seconds` is one unit.
        let ns = if word.len() > 2 { unit_ns(&format!("{previous}{word}")).unwrap_or(ns) } else { ns };
        // `every 5 seconds` is a duration, and `bytes/sec` a rate.
        let follows_time = is_time_word(if word == whole { previous } else { &whole[..whole.len() - word.len()] });
        let is_duration = previous.parse::<u64>().is_ok() && before.trim_end().ends_with(previous) && word == whole;
        let is_rate = !follows_time && ns == SECOND && (before.ends_with('/') || previous.eq_ignore_ascii_case("per"));
        if is_duration && ns >= SECOND / 1000 || is_rate {
            continue;
        }
        if !AMBIGUOUS.iter().any(|other| word.eq_ignore_ascii_case(other)) {
            units.push(TitledUnit { ns, at, is_certain: !is_duration });
            continue;
        }
        let precedes_time = words.get(index + 1).is_some_and(|next| is_time_word(next));
        let continues = after.strip_prefix([' ', '-', '_']).is_some_and(|rest| rest.starts_with(char::is_alphanumeric));
        // `us-east` is a region, and `region(s)` a plural.
        let is_name = continues && !precedes_time && !after.starts_with(' ');
        let is_plural = word == "s" && before.strip_suffix('(').is_some_and(|it| it.ends_with(char::is_alphabetic));
        let is_marked = before.ends_with(['(', '[', '_']) && !is_plural || previous.eq_ignore_ascii_case("in");
        let is_country = word == "US" && !(follows_time && before.ends_with('_'));
        let is_unit = follows_time || !is_country && (is_marked || words.len() == 1 || precedes_time && word == "us");
        if is_unit && !is_name {
            units.push(TitledUnit { ns, at, is_certain: !is_country && (!continues || precedes_time || word != "us") });
        } else if ["us", "Us", "ns"].contains(&word) {
            let mut neighbours = words[index.saturating_sub(1)..words.len().min(index + 2)].iter();
            if !neighbours
                .any(|other| NOT_BESIDE_UNITS.contains(&other.to_lowercase().trim_end_matches(char::is_numeric)))
            {
                units.push(TitledUnit { ns, at, is_certain: false });
            }
        }
    }
    units
}

/// Returns the nanoseconds of a unit of at most a second.
pub(super) fn unit_ns(unit: &str) -> Option<u64> {
    if unit.is_empty() || unit.len() > "milliseconds".len() || !unit.chars().all(char::is_alphabetic) {
        return None;
    }
    let unit = unit.to_lowercase().replace(['µ', 'μ'], "u").replace("micro", "u").replace("milli", "m");
    let unit = unit.replace("nano", "n").replace("second", "sec");
    units::parse(&format!("1{unit}"), DURATIONS).ok().filter(|&ns| ns <= SECOND)
}

/// Returns whether a title may have `µs` in a wrong encoding, in markup, or in another language.
pub(super) fn suggests_microseconds(title: &str) -> bool {
    let title = title.to_lowercase();
    MICROSECOND_SPELLINGS.iter().any(|spelling| title.contains(spelling))
}

/// Returns whether a title has a multiple of a unit in brackets, as in `RTT (100us)`.
pub(super) fn has_scaled_unit(title: &str) -> bool {
    title.split(['(', '[']).skip(1).filter_map(|rest| rest.split([')', ']']).next()).any(|inside| {
        let unit = inside.trim_start_matches(|c: char| c.is_ascii_digit() || ".,/x".contains(c));
        unit != inside && unit_ns(unit.trim()).is_some_and(|ns| ns < SECOND)
    })
}

pub(super) fn is_one_way(title: &str) -> bool {
    let words: Vec<&str> = words(title).collect();
    let text = format!(" {} ", words.join(" ").to_lowercase()).replace(" not one way", "");
    ONE_WAY.iter().any(|phrase| text.contains(phrase)) || title.to_lowercase().replace(' ', "").contains("rtt/2")
}

/// Returns whether a title has a word such as `rtt` or `latency`.
pub(super) fn names_time(title: &str) -> bool {
    words(title).any(is_time_word)
}

/// Returns whether a title names a quantity that is not a round trip.
pub(super) fn names_other_quantity(title: &str) -> bool {
    let title = title.to_lowercase();
    OTHER_QUANTITIES.iter().any(|word| title.contains(word))
}

/// Returns the unit that a word is or ends with, as in `rttus` or `elapsedMicros`, and its nanoseconds.
fn unit_at_end(word: &str) -> Option<(&str, u64)> {
    let starts_part =
        |&(at, c): &(usize, char)| (c.is_uppercase() || "µμ".contains(c)) && word[..at].ends_with(char::is_lowercase);
    let ends = word.char_indices().filter(starts_part).map(|(at, _)| &word[at..]);
    [without_time_words(word)].into_iter().chain(ends).find_map(|end| Some((end, unit_ns(end)?)))
}

fn words(title: &str) -> impl Iterator<Item = &str> {
    title.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn is_time_word(word: &str) -> bool {
    !word.is_empty() && without_time_words(word).is_empty()
}

/// Returns the rest of a compound such as `avgRttUs`.
fn without_time_words(word: &str) -> &str {
    let mut rest = word;
    while let Some(start) =
        TIME_WORDS.iter().find(|start| rest.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start)))
    {
        rest = &rest[start.len()..];
    }
    // A plural is not in seconds.
    if rest != word && rest.eq_ignore_ascii_case("s") { &rest[1..] } else { rest }
}

const SECOND: u64 = 1_000_000_000;
/// Units that are also ordinary words or parts of names.
const AMBIGUOUS: [&str; 4] = ["us", "s", "ns", "second"];
/// Words beside which `us` is a region or a pronoun.
const NOT_BESIDE_UNITS: [&str; 8] = ["east", "west", "north", "south", "central", "gov", "eu", "by"];
#[rustfmt::skip]
const TIME_WORDS: &[&str] = &[
    "rtt", "round", "trip", "latency", "latencies", "lat", "delay", "ping", "time", "duration", "oneway", "way", "owd", "unit",
    "value", "median", "mean", "average", "avg", "min", "max", "p50", "p90", "p95", "p99",
];
#[rustfmt::skip]
const ONE_WAY: &[&str] = &[
    " one way", "oneway", " 1 way ", " owd ", " unidirectional ", " half rtt", " half round", " half the r", " half of the r",
];
const OTHER_QUANTITIES: [&str; 7] = ["bit/s", "b/s", "bps", "bitrate", "bandwidth", "throughput", "km)"];
#[rustfmt::skip]
const MICROSECOND_SPELLINGS: &[&str] = &[
    "µs", "μs", "î¼s", "æs", "㎲", "&micro;", "&mu;", "\\mu$", "\\mu s", "\\micro", "mikrosek", "microsec", "microseg", "мкс", "微秒",
];
