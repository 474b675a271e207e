//! Reads the values of a description's TOML, each with its place for messages.

use std::ops::Range;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Complaint, Source, SpecError, nearest};
use quorumbench_config::text::joined;
use quorumbench_node::settings::quoting::brief;
use toml::de::{DeTable, DeValue};

/// A value of a description, or the whole of it.
#[derive(Clone)]
pub(super) struct Entry<'a> {
    source: &'a Source<'a>,
    /// The full name, such as `http.put`; empty for the whole description.
    pub(super) key: String,
    /// The last part of that name.
    pub(super) name: &'a str,
    name_at: Range<usize>,
    value: &'a DeValue<'a>,
    value_at: Range<usize>,
}

/// The entries of a table, in the order in which they are written.
pub(super) struct Table<'a> {
    whole: Entry<'a>,
    pub(super) entries: Vec<Entry<'a>>,
}

pub(super) fn parse_toml<'a>(source: &Source<'a>) -> Result<DeValue<'a>, SpecError> {
    let table = DeTable::parse(source.text).map_err(|bad| {
        let complaint = Complaint::new(format!("not valid TOML: {}", brief(bad.message())));
        source.error(&bad.span().unwrap_or(0..0), None, complaint)
    })?;
    Ok(DeValue::Table(table.into_inner()))
}

impl<'a> Entry<'a> {
    pub(super) fn whole(source: &'a Source<'a>, value: &'a DeValue<'a>) -> Self {
        Self { source, key: String::new(), name: "", name_at: 0..0, value, value_at: 0..0 }
    }

    /// Returns an error about the value. The message continues a sentence that begins with the key.
    pub(super) fn error(&self, message: &str, help: &str) -> SpecError {
        self.error_at(&self.value_at, message, help)
    }

    pub(super) fn name_error(&self, message: &str, help: &str) -> SpecError {
        self.error_at(&self.name_at, message, help)
    }

    /// Returns an error that points at a part of the value, as far as it is written without escapes.
    pub(super) fn error_in(&self, part: &str, message: &str, help: &str) -> SpecError {
        let written = self.source.text.get(self.value_at.clone()).unwrap_or_default();
        let start = written.find(part).map(|offset| self.value_at.start + offset);
        self.error_at(&start.map_or(self.value_at.clone(), |start| start..start + part.len()), message, help)
    }

    pub(super) fn text(&self) -> Result<&'a str, SpecError> {
        let text = self.value.as_str().ok_or_else(|| self.error("must be a text", "put it in quotes"))?;
        if text.contains('\0') { Err(self.error("has a null character", "remove it")) } else { Ok(text) }
    }

    /// Returns a text, a number or a switch as it is written; `None` for any other value.
    pub(super) fn scalar(&self) -> Option<String> {
        match self.value {
            DeValue::String(text) => Some(text.to_string()),
            DeValue::Integer(_) | DeValue::Float(_) | DeValue::Boolean(_) => {
                self.source.text.get(self.value_at.clone()).map(str::to_owned)
            }
            _ => None,
        }
    }

    /// Returns the same as [`scalar`](Self::scalar), but a text in its quotes.
    pub(super) fn literal(&self) -> Option<String> {
        self.scalar().map(|text| if self.value.is_str() { format!("\"{text}\"") } else { text })
    }

    pub(super) fn switch(&self) -> Result<bool, SpecError> {
        self.value.as_bool().ok_or_else(|| self.error("must be true or false", "write it without quotes"))
    }

    /// Returns the items of a list; `None` for any other value.
    pub(super) fn items(&self) -> Option<Vec<Self>> {
        let items = self.value.as_array()?.iter();
        Some(items.map(|item| Self { value: item.get_ref(), value_at: item.span(), ..self.clone() }).collect())
    }

    pub(super) fn is_table(&self) -> bool {
        self.value.is_table()
    }

    /// Returns a table whose keys the user names.
    pub(super) fn table(&self) -> Result<Table<'a>, SpecError> {
        let Some(table) = self.value.as_table() else {
            return Err(self.error("must be a table", &format!("write `{}.NAME = ...`", self.key)));
        };
        if table.len() > MAX_ENTRIES {
            return Err(self.error(&format!("has more than {MAX_ENTRIES} keys"), "remove some"));
        }
        let mut entries = Vec::new();
        for (name, value) in table {
            let shown = brief(name.get_ref());
            entries.push(Self {
                source: self.source,
                key: if self.key.is_empty() { shown } else { format!("{}.{shown}", self.key) },
                name: name.get_ref(),
                name_at: name.span(),
                value: value.get_ref(),
                value_at: value.span(),
            });
        }
        entries.shared_sort_by_key(|entry| entry.name_at.start);
        Ok(Table { whole: self.clone(), entries })
    }

    fn error_at(&self, at: &Range<usize>, message: &str, help: &str) -> SpecError {
        let subject = if self.key.is_empty() { "the description".into() } else { format!("`{}`", self.key) };
        self.source.error(at, Some(self.key.clone()), Complaint::new(format!("{subject} {message}")).help(help))
    }
}

impl<'a> Table<'a> {
    /// Refuses every key but the `known` ones. `advice` has better help for some keys.
    pub(super) fn only(self, known: &[&str], advice: &dyn Fn(&str) -> Option<String>) -> Result<Self, SpecError> {
        let Some(unknown) = self.entries.iter().find(|entry| !known.contains(&entry.name)) else { return Ok(self) };
        let guess = nearest(unknown.name, known.iter().copied()).map(|key| format!("did you mean `{key}`?"));
        let help = advice(unknown.name).or(guess).unwrap_or_else(|| format!("the keys are {}", joined(known, "and")));
        Err(unknown.name_error("is an unknown key", &help))
    }

    pub(super) fn get(&self, name: &str) -> Option<&Entry<'a>> {
        self.entries.iter().find(|entry| entry.name == name)
    }

    pub(super) fn required(&self, name: &str, example: &str) -> Result<&Entry<'a>, SpecError> {
        self.get(name).ok_or_else(|| self.missing(name, &format!("add it, as in `{name} = {example}`")))
    }

    pub(super) fn missing(&self, name: &str, help: &str) -> SpecError {
        self.whole.name_error(&format!("lacks `{name}`"), help)
    }

    /// Returns the entries of a table within this one; none if that is absent.
    pub(super) fn entries_of(&self, name: &str) -> Result<Vec<Entry<'a>>, SpecError> {
        self.get(name).map_or(Ok(Vec::new()), |entry| Ok(entry.table()?.entries))
    }
}

const MAX_ENTRIES: usize = 64;
