//! The copy of a description that results keep. People pass results on, so it lacks all text that may hold a login.

use std::fmt::Write as _;

use ring::digest::{Context, SHA256};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::logins::may_hold_login;
use super::template::Template;
use crate::sorting::SharedSort;

/// Returns a description without its comments, and with only the placeholders of each value that may hold a login. The copy is a
/// valid description with the same settings, and is its own copy.
pub fn stored_description(text: &str) -> String {
    if text.starts_with(HEADING) {
        return text.into();
    }
    let Ok(table) = DeTable::parse(text) else { return String::new() };
    let mut copy = StoredCopy { source: text, lines: String::new(), hidden: Context::new(&SHA256) };
    copy.add_table(table.get_ref(), &[], "");
    // A longer checksum would confirm the guess of a password.
    let digest = copy.hidden.finish();
    format!("{HEADING}{:02x}{:02x}\n{}", digest.as_ref()[0], digest.as_ref()[1], copy.lines)
}

struct StoredCopy<'a> {
    source: &'a str,
    lines: String,
    /// The hash of the values that were left out.
    hidden: Context,
}

impl StoredCopy<'_> {
    /// Adds a line for each value. `prefix` is `path` as the source writes it.
    fn add_table(&mut self, table: &DeTable<'_>, path: &[&str], prefix: &str) {
        let mut entries: Vec<_> = table.iter().collect();
        entries.shared_sort_by_key(|(name, _)| name.span().start);
        for (name, value) in entries {
            let path = [path, &[name.get_ref().as_ref()]].concat();
            let key = format!("{prefix}{}", &self.source[name.span()]);
            if let DeValue::Table(inner) = value.get_ref() {
                self.add_table(inner, &path, &format!("{key}."));
            } else {
                let value = self.value(value, &path);
                let _ = writeln!(self.lines, "{key} = {value}");
            }
        }
    }

    fn value(&mut self, value: &Spanned<DeValue<'_>>, path: &[&str]) -> String {
        match value.get_ref() {
            DeValue::Array(items) => {
                format!("[{}]", items.iter().map(|item| self.value(item, path)).collect::<Vec<_>>().join(", "))
            }
            DeValue::String(text) if may_hold_login(path) => {
                self.hidden.update(format!("{text}\0").as_bytes());
                serde_json::Value::from(outline(text, path)).to_string()
            }
            _ => self.source[value.span()].into(),
        }
    }
}

/// Returns the placeholders of a text, after the name of its header or the method of its request.
fn outline(text: &str, path: &[&str]) -> String {
    let mut outline = match path {
        ["http", "headers"] => format!("{}: ...", text.split(':').next().unwrap_or_default()),
        ["http", _] => format!("{} /...", text.split_whitespace().next().unwrap_or_default()),
        _ => "...".into(),
    };
    for name in Template::parse(text).placeholders() {
        let _ = write!(outline, "{{{name}}}...");
    }
    outline
}

const HEADING: &str = "# Checksum of the text that ... stands for: ";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_copy_has_no_login_but_changes_with_one() {
        for line in [
            "http.headers = [\n'A: Bearer planted', # planted\n]",
            "[http.headers]\nA = 'planted'",
            "http = { stale_get = 'GET /{key}?token=planted' }",
            "env.A = 'planted{id}'",
            "files.'a.conf' = '''\npass planted'''",
            "driver = ['a', 'db://me:planted@a']",
            "setup = [['a', 'planted']]",
        ] {
            let copy = stored_description(line);
            assert!(!copy.contains("planted"), "{copy}");
            assert_ne!(copy, stored_description(&line.replace("planted", "other")));
        }
    }
}
