//! Finds the JSON objects of points among a program's other output.

use std::ops::Range;

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Map, Value as Json};

/// Removes a terminal's control sequences (ECMA-48), such as colours.
pub(crate) fn without_colours(text: &str) -> String {
    // A damaged sequence ends with its line, or where an object begins, so that it cannot swallow a point.
    const ENDS: [char; 2] = ['\n', '{'];
    let plain = |piece: &str| {
        let (body, end) = piece.split_at(piece.trim_end_matches(ENDS).len());
        anstream::adapter::strip_str(body).to_string() + end
    };
    text.split_inclusive(ENDS).map(plain).collect()
}

/// Returns the objects that are meant as points, and skips logs. A key of a point outside of an object is an error, so that no
/// point is dropped silently. If there is no point, it returns the first object that begins a line, which may be a misspelt one.
pub(crate) fn find(text: &str) -> Result<Vec<&str>, String> {
    let mut objects = Vec::new();
    let mut first_log = None;
    let mut last_end = 0;
    let mut from = 0;
    while let Some(start) = text[from..].find('{').map(|offset| from + offset) {
        let begins_line = text[..start].chars().rev().take_while(|&c| c != '\n').all(char::is_whitespace);
        let mut values = Deserializer::from_str(&text[start..]).into_iter::<IgnoredAny>();
        if let Some(Err(error)) = values.next() {
            // Going on at the error keeps the time linear.
            let lines: usize = text[start..].split_inclusive('\n').take(error.line() - 1).map(str::len).sum();
            let failed = start + (lines + error.column()).saturating_sub(1).max(1);
            from = (failed..text.len()).find(|&at| text.is_char_boundary(at)).unwrap_or(text.len());
            if begins_line && (key_in(&text[start..from]).is_some() || text[start..from].contains("\"axes\"")) {
                return Err(format!("the JSON from line {} of its output is damaged: {error}", line_at(text, start)));
            }
            continue;
        }
        from = start + values.byte_offset();
        let object = &text[start..from];
        if key_in(object).is_some() || begins_line && is_incomplete_point(object) {
            check_skipped(text, last_end..start)?;
            objects.push(object);
            last_end = from;
        } else if begins_line {
            first_log.get_or_insert(object);
        }
    }
    check_skipped(text, last_end..text.len())?;
    Ok(if objects.is_empty() { Vec::from_iter(first_log) } else { objects })
}

/// Returns true for an object with axes, or with nothing but a count of errors. Logs count errors too, but say more.
fn is_incomplete_point(object: &str) -> bool {
    let fields: Map<String, Json> = serde_json::from_str(object).unwrap_or_default();
    fields.contains_key("axes") || fields.keys().eq(["errors"])
}

fn check_skipped(text: &str, skipped: Range<usize>) -> Result<(), String> {
    let Some((at, key)) = key_in(&text[skipped.clone()]) else { return Ok(()) };
    Err(format!("line {} of its output has `{key}` outside of valid JSON", line_at(text, skipped.start + at)))
}

/// Finds a key of a point in any letter case: in any kind of quotes, or without them after a brace.
fn key_in(text: &str) -> Option<(usize, &str)> {
    let lower = text.to_ascii_lowercase();
    let is_key = |at: usize| text[..at].ends_with(['"', '\'']) || text[..at].trim_end().ends_with('{');
    let (at, key) = KEYS.iter().flat_map(|key| lower.match_indices(key)).find(|&(at, _)| is_key(at))?;
    Some((at, &text[at..at + key.len()]))
}

fn line_at(text: &str, at: usize) -> usize {
    text[..at].matches('\n').count() + 1
}

const KEYS: [&str; 4] = ["window_ns", "response_ns", "response_histogram", "response_log"];

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    const POINT: &str = "{\n  \"axes\": {\"a\": \"}\"},\n  \"window_ns\": 9\n}";

    #[test]
    fn a_point_is_found_after_any_text() {
        for before in [
            "",
            "test bench ... ",
            "50 %\r",
            "\x1b[1;32m",
            "\x1b(B",
            "\x1b]0;no end",
            "é {é} {",
            "log {\"a\": 1} ",
            "\u{feff}[",
        ] {
            let text = without_colours(&format!("{before}{} ok {POINT}", POINT.replace('9', "\x1b[0;39m9\x1b[0m")));
            assert_eq!(find(&text), Ok(vec![POINT; 2]), "{before}");
        }
    }

    #[test]
    fn logs_are_skipped_and_incomplete_points_are_not() {
        for log in [r#"{"level": "info", "errors": 0, "peer": {"id": 1}}"#, "{}", "{1: [2]}", r#"{"level": "in"#] {
            assert_eq!(find(&format!("{log}\n{POINT}\n{log}")), Ok(vec![POINT]), "{log}");
        }
        for incomplete in [r#"{"errors": 5}"#, r#"{"axes": {"n": 1}, "window": 9}"#] {
            assert_eq!(find(&format!("{incomplete}\n{POINT}")), Ok(vec![incomplete, POINT]));
        }
        assert!(find(&format!("{POINT}\n{{\"axes\": {{")).is_err());
    }

    #[test]
    fn a_damaged_point_names_its_line() {
        for text in
            ["\nok {\"window_ns\": 9", "\nok {'window_ns': 9}", "\nok { WINDOW_NS: 9}", "\n{\"window_ns\": NaN}"]
        {
            assert!(find(text).is_err_and(|why| why.contains("line 2 of its output")), "{text}");
        }
    }

    #[test]
    fn no_surrounding_text_drops_a_point_silently() {
        const SCRAPS: [&str; 10] = ["{", "}", "\"", "\n", "é", "\x1b", "[", ":", "\\", " "];
        let mut prng = Prng::new(1);
        for _ in 0..5000 {
            let noise: String = (0..6).map(|_| SCRAPS[prng.below(10) as usize]).collect();
            let text = without_colours(&format!("{noise}{POINT}{noise}"));
            assert!(find(&text).ok().is_none_or(|found| found.concat().contains(POINT)), "{text:?}");
        }
    }
}
