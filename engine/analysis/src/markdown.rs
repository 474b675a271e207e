//! Text in GitHub's Markdown.

/// Escapes a text so that Markdown shows it literally: without markup, HTML, new cells, links or mentions.
pub(super) fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    let mut before = ' ';
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        let is_inside = |side: char| side.is_alphanumeric();
        let is_in_a_word = is_inside(before) && rest.peek().copied().is_some_and(is_inside);
        match c {
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '&' => escaped += "&amp;",
            '|' => escaped += "&#124;",
            // An empty comment breaks up texts that GitHub would turn into links.
            '@' | '#' => escaped.extend([c.to_string().as_str(), COMMENT]),
            ':' if rest.peek() == Some(&'/') => escaped.extend([":", COMMENT]),
            '.' if is_in_a_word && escaped.to_lowercase().ends_with("www") => escaped.extend([COMMENT, "."]),
            '_' if is_in_a_word => escaped.push(c),
            '\\' | '`' | '*' | '_' | '[' | ']' | '~' | '$' => escaped.extend(['\\', c]),
            _ if c.is_control() => escaped.push(' '),
            _ => escaped.push(c),
        }
        before = c;
    }
    escaped
}

const COMMENT: &str = "<!-- -->";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_text_stays_text() {
        for plain in ["raft", "20000", "generator_limited in 3 of 5 repetitions", "a/b-c.d=1 (5 %)"] {
            assert_eq!(escaped(plain), plain);
        }
        assert_eq!(escaped("a|b<b>\n*c*"), "a&#124;b&lt;b&gt; \\*c\\*");
        assert_eq!(escaped("@me #1 http://x www.x.y"), "@<!-- -->me #<!-- -->1 http:<!-- -->//x www<!-- -->.x.y");
        assert_eq!(escaped("_a_ `b` $c$ [d](e) \\|"), "\\_a\\_ \\`b\\` \\$c\\$ \\[d\\](e) \\\\&#124;");
    }
}
