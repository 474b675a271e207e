//! A user's text, as a message repeats it.

/// Shortens `text` for a message, and keeps it on one line.
pub fn brief(text: &str) -> String {
    let mut brief: String = text.chars().take(WORD_CHARS).map(printable).collect();
    if text.chars().nth(WORD_CHARS).is_some() {
        brief.push_str("...");
    }
    brief
}

/// Replaces control characters, which a terminal would obey, and tabs, which would misplace the carets.
pub fn printable(c: char) -> char {
    match c {
        '\t' => ' ',
        c if c.is_control() || kind_of_invisible(c).is_some() => char::REPLACEMENT_CHARACTER,
        c => c,
    }
}

/// Names a character that editors do not show, or show as an ordinary space.
pub fn kind_of_invisible(c: char) -> Option<&'static str> {
    match c {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("a no-break space"),
        '\u{ad}' => Some("a soft hyphen"),
        '\u{2000}'..='\u{200a}' | '\u{205f}' | '\u{3000}' => Some("a space that is no ordinary one"),
        '\u{200b}' => Some("a zero width space"),
        '\u{200c}' | '\u{200d}' | '\u{2060}' => Some("a joiner without width"),
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => Some("a mark of direction"),
        '\u{feff}' => Some("a byte-order mark"),
        _ => None,
    }
}

/// Characters of a user's word that a message repeats.
pub const WORD_CHARS: usize = 60;
