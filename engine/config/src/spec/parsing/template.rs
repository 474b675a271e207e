//! Text with placeholders, such as `-peer={peer}`.

/// A text in which each lowercase word in braces is a placeholder. Other braces are text, and `{{word}}` is the text `{word}`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template {
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    Text(String),
    Placeholder(String),
}

impl Template {
    pub fn parse(text: &str) -> Self {
        let mut template = Self::default();
        let mut rest = text;
        while let Some(brace) = rest.find('{') {
            template.push_text(&rest[..brace]);
            rest = &rest[brace..];
            if let Some((word, after)) = word_in_braces(&rest[1..])
                && let Some(after) = after.strip_prefix('}')
            {
                template.push_text(&format!("{{{word}}}"));
                rest = after;
            } else if let Some((word, after)) = word_in_braces(rest) {
                template.parts.push(Part::Placeholder(word.into()));
                rest = after;
            } else {
                template.push_text("{");
                rest = &rest[1..];
            }
        }
        template.push_text(rest);
        template
    }

    pub fn placeholders(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| match part {
            Part::Text(_) => None,
            Part::Placeholder(name) => Some(name.as_str()),
        })
    }

    /// Returns whether it has only text.
    pub fn is_filled(&self) -> bool {
        self.placeholders().next().is_none()
    }

    /// Replaces the placeholders that have a value. A value becomes text, so braces in it are never replaced in turn.
    #[must_use]
    pub fn fill(&self, value_of: &dyn Fn(&str) -> Option<String>) -> Self {
        let mut filled = Self::default();
        for part in &self.parts {
            match part {
                Part::Text(text) => filled.push_text(text),
                Part::Placeholder(name) => match value_of(name) {
                    Some(value) => filled.push_text(&value),
                    None => filled.parts.push(part.clone()),
                },
            }
        }
        filled
    }

    /// Returns the text, with the remaining placeholders in their braces.
    pub fn to_text(&self) -> String {
        let text = |part: &Part| match part {
            Part::Text(text) => text.clone(),
            Part::Placeholder(name) => format!("{{{name}}}"),
        };
        self.parts.iter().map(text).collect()
    }

    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    fn push_text(&mut self, text: &str) {
        match self.parts.last_mut() {
            Some(Part::Text(last)) => last.push_str(text),
            _ if text.is_empty() => {}
            _ => self.parts.push(Part::Text(text.into())),
        }
    }
}

/// Splits `{word}rest` into the word and the rest.
fn word_in_braces(text: &str) -> Option<(&str, &str)> {
    let inside = text.strip_prefix('{')?;
    let end = inside.find(|c: char| !c.is_ascii_lowercase() && !c.is_ascii_digit() && !"_-.".contains(c))?;
    let (word, rest) = inside.split_at(end);
    if word.starts_with(|c: char| c.is_ascii_lowercase()) { Some((word, rest.strip_prefix('}')?)) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(text: &str) -> String {
        Template::parse(text).fill(&|name| Some(name.to_uppercase())).to_text()
    }

    #[test]
    fn only_a_lowercase_word_in_braces_is_a_placeholder() {
        assert_eq!(
            filled("-hcl=performance{raft_multiplier={multiplier}}"),
            "-hcl=performance{raft_multiplier=MULTIPLIER}"
        );
        assert_eq!(filled(r#"{"a":{"b":{first.peer2}}} {} {A} {1} {a"#), r#"{"a":{"b":FIRST.PEER2}} {} {A} {1} {a"#);
    }

    #[test]
    fn doubled_braces_are_text() {
        assert_eq!(filled("${{home}}/{id}"), "${home}/ID");
    }

    #[test]
    fn a_value_is_never_taken_for_a_placeholder() {
        let once = Template::parse("{a}{b}").fill(&|name| (name == "a").then(|| "{b}".into()));
        assert_eq!(once.fill(&|_| Some("x".into())).to_text(), "{b}x");
    }
}
