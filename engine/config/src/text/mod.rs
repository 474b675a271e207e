//! Readable numbers and durations, and their output to a terminal.

pub mod console;
pub mod files;
pub mod histograms;
pub mod program;
pub mod terminal;

use std::net::IpAddr;

use serde_json::Value as Json;

/// Formats a number with separators, `1,234,567`, and small ones with a fraction: `0.25`, `1.5`.
pub fn thousands(value: f64) -> String {
    if value > 0.0 && value < 9.95 {
        let decimals = if value < 0.995 { 2 } else { 1 };
        let text = format!("{value:.decimals$}");
        return text.strip_suffix(".0").unwrap_or(&text).to_owned();
    }
    let digits = format!("{value:.0}");
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a rate with three significant digits, such as `1,230,000`.
pub fn rate_text(per_s: f64) -> String {
    let unit = 10.0_f64.powf((per_s.log10().floor() - 2.0).max(0.0));
    thousands(if unit > 1.0 { (per_s / unit).round() * unit } else { per_s })
}

/// Formats the width of an interval in whole percent, rounded up so that it claims no more than is known.
pub fn percent_text(share: f64) -> String {
    format!("{} %", thousands((100.0 * share - 1e-9).ceil().max(1.0)))
}

/// Returns the line of progress of a run that adds rounds until its ratios are known.
pub fn precision_line(rounds: usize, precision: f64) -> String {
    format!("  after {rounds} rounds, the answer is known to within {}", percent_text(precision))
}

/// Placeholder in tables for a missing figure.
pub const NONE: &str = "-";

/// Formats nanoseconds like [`time_text`], or a placeholder if there are none.
pub fn time_or_none(ns: Option<f64>) -> String {
    ns.map_or_else(|| NONE.to_owned(), time_text)
}

/// Formats nanoseconds with three significant digits and a unit.
pub fn time_text(ns: f64) -> String {
    if !ns.is_finite() {
        return NONE.to_owned();
    }
    let (value, unit) = match ns {
        _ if ns < 999.5 => (ns, "ns"),
        _ if ns < 999_500.0 => (ns / 1e3, "us"),
        _ if ns < 999_500_000.0 => (ns / 1e6, "ms"),
        _ => (ns / 1e9, "s"),
    };
    let decimals = if value < 9.995 && unit != "ns" { 2 } else { usize::from(value < 99.95 && unit != "ns") };
    format!("{value:.decimals$} {unit}")
}

/// Formats nanoseconds like [`time_text`], without trailing zeros in the fraction.
pub fn short_time_text(ns: f64) -> String {
    let text = time_text(ns);
    text.split_once(' ').map_or_else(|| text.clone(), |(number, unit)| format!("{} {unit}", trimmed(number)))
}

/// Removes trailing zeros from the fraction of a number.
pub fn trimmed(number: &str) -> String {
    if number.contains('.') && !number.contains('e') {
        number.trim_end_matches('0').trim_end_matches('.').to_owned()
    } else {
        number.to_owned()
    }
}

/// Formats a number with four significant digits; very small ones as a power of ten.
pub fn digits(value: f64) -> String {
    match value.abs() {
        size if !size.is_finite() => NONE.to_owned(),
        size if size == 0.0 || size >= 999.5 => format!("{value:.0}"),
        size if size >= 99.95 => format!("{value:.1}"),
        size if size >= 9.995 => format!("{value:.2}"),
        size if size >= 0.001 => format!("{value:.4}"),
        _ => format!("{value:.2e}"),
    }
}

/// Formats a number with three significant digits, without trailing zeros; large ones whole, with separators.
pub fn three_digits(value: f64) -> String {
    match value.abs() {
        size if size == 0.0 || size >= 99.95 => thousands(value),
        size if size >= 0.000_1 => trimmed(&format!("{value:.*}", (2.0 - size.log10().floor()) as usize)),
        _ => format!("{value:.2e}"),
    }
}

/// Formats a share of 1 as a percentage that is 0 only for none, and 100 only for all. A tiny one is a power of ten.
pub fn share_text(share: f64) -> String {
    match share {
        0.9..=1.0 => nines_text(share),
        f64::MIN_POSITIVE..0.000_001 => three_digits(share),
        _ => format!("{} %", three_digits(share * 100.0)),
    }
}

/// Joins words, such as `raft, zab and echo`.
pub fn joined(words: &[impl AsRef<str>], conjunction: &str) -> String {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    match &words[..] {
        [most @ .., last] if !most.is_empty() => format!("{} {conjunction} {last}", most.join(", ")),
        _ => words.concat(),
    }
}

/// Formats a number with two significant digits.
pub fn two_digits(value: f64) -> String {
    match value.abs() {
        size if size >= 9.95 => format!("{value:.0}"),
        size if size >= 0.995 => format!("{value:.1}"),
        size if size >= 0.0995 => format!("{value:.2}"),
        size if size >= 0.009_95 => format!("{value:.3}"),
        size if size >= 0.000_995 => format!("{value:.4}"),
        _ => format!("{value:.1e}"),
    }
}

/// Returns `label: ` for the start of a message; nothing if the label is empty.
pub fn prefix(label: &str) -> String {
    if label.is_empty() { String::new() } else { format!("{label}: ") }
}

/// Shortens a reason that may quote a value of any length.
pub fn shortened(why: &impl ToString) -> String {
    without_middle(&why.to_string(), MAX_REASON)
}

/// Most characters of a reason that a message repeats.
const MAX_REASON: usize = 400;

/// Replaces the middle of a text by dots, if it has more than `most` characters.
fn without_middle(text: &str, most: usize) -> String {
    let head = text.char_indices().nth(most / 2).map(|(at, _)| at);
    let tail = text.char_indices().nth_back(most / 2 - 1).map(|(at, _)| at);
    match head.zip(tail) {
        Some((head, tail)) if head < tail => format!("{} ... {}", &text[..head], &text[tail..]),
        _ => text.to_owned(),
    }
}

/// Formats a JSON value, with strings unquoted.
pub fn json_text(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Formats a share of 1 as a percentage with enough nines that only the whole is 100 %, such as `99.95 %`.
pub(crate) fn nines_text(share: f64) -> String {
    let decimals = if share < 1.0 { (-(1.0 - share).log10()).ceil().max(3.0) as usize - 2 } else { 0 };
    format!("{} %", trimmed(&format!("{:.decimals$}", share * 100.0)))
}

/// Formats a number of bytes with a decimal prefix.
pub fn bytes_text(bytes: f64) -> String {
    match bytes {
        _ if bytes < 999.5 => format!("{} B", three_digits(bytes)),
        _ if bytes < 999_500.0 => format!("{} kB", three_digits(bytes / 1e3)),
        _ => format!("{} MB", three_digits(bytes / 1e6)),
    }
}

/// Formats bytes in the unit of quotas and heaps.
pub fn mib_text(bytes: u64) -> String {
    format!("{} MiB", three_digits(bytes as f64 / f64::from(1 << 20)))
}

/// Escapes the program's own text for a cell of a table in Markdown.
pub fn table_cell(text: &str) -> String {
    text.replace('|', "\\|").replace('<', "&lt;").replace('*', "\\*")
}

/// Returns the letters and digits of a name, in lower case and without the accents of Latin-1. An IP address keeps its
/// separators, which tell 10.1.11.1 from 10.11.1.1.
pub fn folded(name: &str) -> String {
    /// The letters from `à` to `ÿ` without their accents.
    const PLAIN: &str = "aaaaaaæceeeeiiiiðnooooo÷ouuuuyþy";
    let plain = |c: char| (c as usize).checked_sub('à' as usize).and_then(|at| PLAIN.chars().nth(at)).unwrap_or(c);
    ip_address(name).unwrap_or_else(|| {
        name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).map(plain).collect()
    })
}

/// Returns the canonical form of an IPv4 or IPv6 address; `None` for any other text.
pub(crate) fn ip_address(text: &str) -> Option<String> {
    Some(text.trim().parse::<IpAddr>().ok()?.to_string())
}

/// Returns a word as a shell must get it.
pub fn shell_word(word: &str) -> String {
    // The library would also quote each option with a value, and each list.
    if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "/._-=,:".contains(c)) {
        return word.into();
    }
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only NUL can be refused").into_owned()
}

/// Returns the option that sets a key, as a shell must get it.
pub fn set_option(key: &str, value: &str) -> String {
    format!("--set {}={}", shell_word(key), shell_word(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_quoted_text_back_unchanged() {
        for text in ["", "a b", "it's", "$HOME `x` $(x)", "\"'\\!^", "~", "*", "[1,2]", "{a,b}", "a;b\nc", "#", "é"] {
            let script = format!("printf '%s|' {} {}", shell_word(text), set_option("key", text));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().expect("a shell");
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{text}|--set|key={text}|"));
        }
        assert_eq!(set_option("batch.window", "32"), "--set batch.window=32");
    }

    #[test]
    fn metrics_are_readable() {
        let times: Vec<_> = [0.0, 72.4, 999.4, 999.6, 1234.0, 45_678.0, 999_499.0, 1e6, 2.5e9].map(time_text).to_vec();
        assert_eq!(times, ["0 ns", "72 ns", "999 ns", "1.00 us", "1.23 us", "45.7 us", "999 us", "1.00 ms", "2.50 s"]);
        assert_eq!([0.0, 999.0, 1000.0, 12_345_678.4].map(thousands).to_vec(), ["0", "999", "1,000", "12,345,678"]);
        assert_eq!([0.25, 0.999, 1.5, 3.0, 9.96].map(thousands).to_vec(), ["0.25", "1", "1.5", "3", "10"]);
    }

    #[test]
    fn only_a_long_text_loses_its_middle() {
        assert_eq!(["", "ab", "abcé", "äbcdé"].map(|text| without_middle(text, 4)), ["", "ab", "abcé", "äb ... dé"]);
    }

    #[test]
    fn only_the_whole_is_a_hundred_percent() {
        let texts = [0.0, 0.6234, 0.9995, 0.999_999_9, 1.0].map(nines_text);
        assert_eq!(texts, ["0 %", "62.3 %", "99.95 %", "99.99999 %", "100 %"]);
    }

    #[test]
    fn significant_digits_are_few() {
        let shown = [0.0, 0.176_49, 0.000_004, 16.81, 123.456, 1234.5].map(digits);
        assert_eq!(shown, ["0", "0.1765", "4.00e-6", "16.81", "123.5", "1234"]);
        let shown = [0.0, 0.176_49, 0.000_004, 1.3, 16.81, 1234.6].map(three_digits);
        assert_eq!(shown, ["0", "0.176", "4.00e-6", "1.3", "16.8", "1,235"]);
        assert_eq!([0.000_003_4, 0.123_4, 0.998_86].map(share_text), ["0.00034 %", "12.3 %", "99.9 %"]);
        assert_eq!([12.3, 1.23, 0.123, 0.0123, 0.000_012_3].map(two_digits), ["12", "1.2", "0.12", "0.012", "1.2e-5"]);
    }
}
