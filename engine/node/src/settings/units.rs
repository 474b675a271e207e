//! Numbers with units: `"50us"`, `"64KiB"`. Conversions are exact in both directions.

use std::time::Duration;

/// A unit, and its value in base units.
#[derive(Clone, Copy, Debug)]
pub struct Unit {
    name: &'static str,
    worth: u64,
    /// Allows amounts to be written out in this unit; other units are only read.
    written: bool,
    /// Other names, in lower case.
    synonyms: &'static [&'static str],
}

const fn unit(name: &'static str, worth: u64, synonyms: &'static [&'static str]) -> Unit {
    Unit { name, worth, written: true, synonyms }
}

const fn unwritten(name: &'static str, worth: u64, synonyms: &'static [&'static str]) -> Unit {
    Unit { written: false, ..unit(name, worth, synonyms) }
}

/// Durations, in nanoseconds.
pub const DURATIONS: &[Unit] = &[
    unwritten("d", 86_400_000_000_000, &["day", "days"]),
    unwritten("h", 3_600_000_000_000, &["hr", "hrs", "hour", "hours"]),
    unit("m", 60_000_000_000, &["min", "mins", "minute", "minutes"]),
    unit("s", 1_000_000_000, &["sec", "secs", "second", "seconds"]),
    unit("ms", 1_000_000, &["msec", "msecs", "millis", "millisecond", "milliseconds"]),
    unit("us", 1_000, &["µs", "μs", "usec", "usecs", "micros", "microsecond", "microseconds"]),
    unit("ns", 1, &["nsec", "nsecs", "nanos", "nanosecond", "nanoseconds"]),
];

/// Sizes, in bytes. Powers of two precede powers of ten, and so are preferred when both are equally short.
pub const SIZES: &[Unit] = &[
    unwritten("TiB", 1 << 40, &["ti"]),
    unwritten("TB", 1_000_000_000_000, &[]),
    unit("GiB", 1 << 30, &["gi"]),
    unit("GB", 1_000_000_000, &[]),
    unit("MiB", 1 << 20, &["mi"]),
    unit("MB", 1_000_000, &[]),
    unit("KiB", 1 << 10, &["ki"]),
    unit("KB", 1_000, &[]),
    unit("B", 1, &["byte", "bytes"]),
];

/// Bandwidths, in bytes a second: all sizes, and units of bits.
pub const BANDWIDTHS: &[Unit] = &{
    let bits = [
        unwritten("Gbit", 125_000_000, &["gbit/s", "gbps"]),
        unwritten("Mbit", 125_000, &["mbit/s", "mbps"]),
        unwritten("Kbit", 125, &["kbit/s", "kbps"]),
    ];
    let mut units = [bits[0]; SIZES.len() + 3];
    let mut index = 0;
    while index < units.len() {
        units[index] = if index < SIZES.len() { SIZES[index] } else { bits[index - SIZES.len()] };
        index += 1;
    }
    units
};

impl Unit {
    /// Returns whether `name` is this unit. Letter case matters only where it distinguishes bits from bytes.
    fn is_called(&self, name: &str, units: &[Self]) -> bool {
        let has_bits = units.iter().any(|unit| unit.name.ends_with("bit"));
        let of_bytes = name.strip_suffix("ps").filter(|amount| amount.ends_with('B'));
        let per_second = if has_bits { name.strip_suffix("/s").or(of_bytes).unwrap_or(name) } else { name };
        let may_be_bits = has_bits && per_second.len() == 2 && per_second.ends_with('b');
        per_second == self.name
            || !may_be_bits && per_second.eq_ignore_ascii_case(self.name)
            || self.synonyms.contains(&&*per_second.to_lowercase())
    }
}

/// Errors in an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadAmount<'a> {
    /// No number at the start, or a malformed one.
    NoNumber,
    /// A number without a unit.
    NoUnit,
    /// A number with an unknown unit.
    UnknownUnit(&'a str),
    /// Not a multiple of the smallest unit.
    TooFine,
    /// More than 64 bits hold.
    TooLarge,
}

/// Formats a duration as in a config, in the shortest exact unit.
pub fn duration_text(duration: Duration) -> String {
    amount_text(duration.as_nanos(), "s", DURATIONS)
}

/// Formats a maximum for messages: in hours, if it is a whole number of them.
pub fn limit_text(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let is_hours = seconds > 0 && seconds.is_multiple_of(3600) && duration.subsec_nanos() == 0;
    if is_hours { format!("{}h", seconds / 3600) } else { duration_text(duration) }
}

/// Formats a size as in a config, in the shortest exact unit.
pub fn size_text(bytes: u64) -> String {
    amount_text(bytes.into(), "B", SIZES)
}

fn amount_text(amount: u128, of_zero: &str, units: &[Unit]) -> String {
    if amount == 0 {
        return format!("0{of_zero}");
    }
    let exact = units.iter().filter(|unit| unit.written && amount.is_multiple_of(unit.worth.into()));
    let texts = exact.map(|unit| format!("{}{}", amount / u128::from(unit.worth), unit.name));
    texts.min_by_key(String::len).expect("one unit is worth 1")
}

/// Parses an amount into base units: one number with its unit, or several that add up, such as `1m30s`.
pub fn parse<'a>(text: &'a str, units: &[Unit]) -> Result<u64, BadAmount<'a>> {
    let mut rest = text.trim();
    let mut sum = 0_u64;
    loop {
        let (amount, after) = parse_first(rest, units)?;
        sum = sum.checked_add(amount).ok_or(BadAmount::TooLarge)?;
        if after.is_empty() {
            return Ok(sum);
        }
        rest = after;
    }
}

/// Parses the first number and its unit, and returns the rest of the text.
fn parse_first<'a>(text: &'a str, units: &[Unit]) -> Result<(u64, &'a str), BadAmount<'a>> {
    let is_of_number = |c: char| c.is_ascii_digit() || c == '.' || c == '_';
    let end = text.find(|c| !is_of_number(c)).unwrap_or(text.len());
    let (number, after) = (&text[..end], text[end..].trim_start());
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = |part: &str| part.starts_with(|c: char| c.is_ascii_digit()) && !part.contains('.');
    let is_fraction = whole.is_empty() && !fraction.is_empty();
    if !(digits(whole) || is_fraction) || (number.contains('.') && !digits(fraction)) {
        return Err(BadAmount::NoNumber);
    }
    let (name, rest) = after.split_at(after.find(is_of_number).unwrap_or(after.len()));
    let name = name.trim_end();
    if name.is_empty() {
        return Err(BadAmount::NoUnit);
    }
    let unit = units.iter().find(|unit| unit.is_called(name, units)).ok_or(BadAmount::UnknownUnit(name))?;
    Ok((scale(whole, fraction.trim_end_matches(['0', '_']), unit.worth)?, rest))
}

/// Parses a duration outside a config into nanoseconds. The error suggests a correction.
pub fn duration_ns(text: &str) -> Result<u64, String> {
    parse(text, DURATIONS).map_err(|bad| match bad {
        BadAmount::NoUnit => format!("a time needs a unit: {}", names(DURATIONS).join(", ")),
        BadAmount::UnknownUnit(unit) => format!("unknown unit `{unit}`; units are {}", names(DURATIONS).join(", ")),
        BadAmount::NoNumber | BadAmount::TooFine | BadAmount::TooLarge => format!("`{text}` is not a time"),
    })
}

/// Parses a size outside a config into bytes; `None` if it is none.
pub fn size_bytes(text: &str) -> Option<u64> {
    parse(text, SIZES).ok()
}

/// Computes `whole.fraction` times `worth`.
fn scale<'a>(whole: &str, fraction: &str, worth: u64) -> Result<u64, BadAmount<'a>> {
    let mut digits = 0_u128;
    for digit in whole.chars().chain(fraction.chars()).filter_map(|c| c.to_digit(10)) {
        let longer = digits.checked_mul(10).and_then(|tens| tens.checked_add(digit.into()));
        digits = longer.ok_or(BadAmount::TooLarge)?;
    }
    let places = fraction.chars().filter(char::is_ascii_digit).count();
    let divisor = u32::try_from(places).ok().and_then(|places| 10_u128.checked_pow(places));
    let divisor = divisor.ok_or(BadAmount::TooFine)?;
    let scaled = digits.checked_mul(worth.into()).ok_or(BadAmount::TooLarge)?;
    if !scaled.is_multiple_of(divisor) {
        return Err(BadAmount::TooFine);
    }
    u64::try_from(scaled / divisor).map_err(|_| BadAmount::TooLarge)
}

/// Names of the units, the smallest first.
pub fn names(units: &[Unit]) -> Vec<&'static str> {
    let mut units: Vec<_> = units.iter().collect();
    units.sort_by_key(|unit| unit.worth);
    units.iter().map(|unit| unit.name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_exactly() {
        for (text, expected) in [
            ("0ns", 0),
            ("50us", 50_000),
            ("50µs", 50_000),
            ("50μs", 50_000),
            ("1.5ms", 1_500_000),
            ("1_000 ms", 1_000_000_000),
            ("0.000000001s", 1),
            ("2.50s", 2_500_000_000),
            ("1.0ns", 1),
            ("3m", 180_000_000_000),
            ("3min", 180_000_000_000),
            ("1h", 3_600_000_000_000),
            ("2 hours", 7_200_000_000_000),
            ("1d", 86_400_000_000_000),
            ("5sec", 5_000_000_000),
            ("5 Seconds", 5_000_000_000),
            ("5S", 5_000_000_000),
            ("10MS", 10_000_000),
            ("10 msec", 10_000_000),
            ("7usec", 7_000),
            (".5s", 500_000_000),
            ("1m30s", 90_000_000_000),
            ("1h 1.5m", 3_690_000_000_000),
        ] {
            assert_eq!(parse(text, DURATIONS), Ok(expected), "{text}");
        }
        for (text, expected) in [
            ("64B", 64),
            ("64 bytes", 64),
            ("1.5KiB", 1536),
            ("64kib", 65_536),
            ("64Ki", 65_536),
            ("64KB", 64_000),
            ("64kB", 64_000),
            ("64kb", 64_000),
            ("1GiB", 1 << 30),
        ] {
            assert_eq!(parse(text, SIZES), Ok(expected), "{text}");
        }
        for (text, expected) in [
            ("10MB", 10_000_000),
            ("10MB/s", 10_000_000),
            ("10mib", 10 << 20),
            ("1Gbit", 125_000_000),
            ("1Gbps", 125_000_000),
            ("1GBps", 1_000_000_000),
            ("100 mbit/s", 12_500_000),
            ("100b", 100),
        ] {
            assert_eq!(parse(text, BANDWIDTHS), Ok(expected), "{text}");
        }
    }

    #[test]
    fn says_why_not() {
        for (text, expected) in [
            ("", BadAmount::NoNumber),
            ("s", BadAmount::NoNumber),
            ("-5s", BadAmount::NoNumber),
            (".s", BadAmount::NoNumber),
            ("5.s", BadAmount::NoNumber),
            ("1.2.3s", BadAmount::NoNumber),
            ("_s", BadAmount::NoNumber),
            ("50", BadAmount::NoUnit),
            ("5s10", BadAmount::NoUnit),
            ("5u", BadAmount::UnknownUnit("u")),
            ("1e3s", BadAmount::UnknownUnit("e")),
            ("0.5ns", BadAmount::TooFine),
            ("18446744073709551616ns", BadAmount::TooLarge),
            ("99999999999999999999999999999999999999999999s", BadAmount::TooLarge),
        ] {
            assert_eq!(parse(text, DURATIONS), Err(expected), "{text}");
        }
        assert_eq!(parse(&format!("0.{}1s", "0".repeat(60)), DURATIONS), Err(BadAmount::TooFine));
        for (text, unit) in [("64k", "k"), ("64K", "K"), ("1M", "M")] {
            assert_eq!(parse(text, SIZES), Err(BadAmount::UnknownUnit(unit)), "a thousand, or 1024?");
        }
        for (text, unit) in [("10mb", "mb"), ("10Mb", "Mb"), ("1Gb/s", "Gb/s")] {
            assert_eq!(parse(text, BANDWIDTHS), Err(BadAmount::UnknownUnit(unit)), "bits, or bytes?");
        }
    }

    #[test]
    fn shows_the_shortest_exact_unit() {
        for (ns, expected) in [
            (0, "0s"),
            (1, "1ns"),
            (50_000, "50us"),
            (1_500_000, "1500us"),
            (60_000_000_000, "1m"),
            (90_000_000_000, "90s"),
        ] {
            assert_eq!(duration_text(Duration::from_nanos(ns)), expected);
            assert_eq!(parse(expected, DURATIONS), Ok(ns));
        }
        for (bytes, expected) in [
            (0, "0B"),
            (64, "64B"),
            (1000, "1KB"),
            (1024, "1KiB"),
            (1536, "1536B"),
            (65536, "64KiB"),
            (1 << 20, "1MiB"),
        ] {
            assert_eq!(size_text(bytes), expected);
            assert_eq!(parse(expected, SIZES), Ok(bytes));
        }
        assert_eq!(names(DURATIONS), ["ns", "us", "ms", "s", "m", "h", "d"]);
    }
}
