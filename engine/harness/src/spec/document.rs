//! The keys that a TOML document writes, with their places, and complaints about unknown ones.

use quorumbench_node::settings::quoting::brief;
use toml::de::{DeTable, DeValue};

use super::error::{Complaint, Mistakes, Source, SpecError, nearest};
use super::key::Key;
use super::keys::{self, point_keys};
use super::scalar::described;
use super::tables::{self, List, Written};
use super::{disks, fault, links};
use crate::sorting::SharedSort;

/// Settings of a document in their order, and its lists of tables.
pub(super) struct Document<'a> {
    pub(super) written: Vec<Written<'a>>,
    /// Parallel to [`LISTS`].
    pub(super) lists: [Vec<tables::Given<'a>>; 3],
}

/// Reads all that is free of mistakes. Fails only if the text is no TOML.
pub(super) fn read_document<'a>(source: &'a Source<'a>, mistakes: &mut Mistakes) -> Result<Document<'a>, SpecError> {
    let table = DeTable::parse(source.text).map_err(|bad| syntax(source, 0, None, &bad))?.into_inner();
    let mut read = Vec::new();
    let mut lists = LISTS.map(|_| Vec::new());
    let mut entries: Vec<_> = table.into_iter().collect();
    entries.shared_sort_by_key(|(name, _)| name.span().start);
    for (name, value) in entries {
        let (name_at, value_at) = (name.span(), value.span());
        let (name, value) = (name.into_inner(), value.into_inner());
        if let Some(index) = LISTS.iter().position(|list| list.name == name) {
            lists[index] = LISTS[index].read(source, value, &value_at, mistakes);
            continue;
        }
        if !keys::sections().contains(&&*name) {
            let unknown = || if value.is_table() { unknown_section(&name) } else { unknown_key("", &name) };
            let key =
                mistakes.keep(|| find("", &name).ok_or_else(|| source.error(&name_at, Some(brief(&name)), unknown())));
            read.extend(key.map(|key| Written::new(key, source, value, value_at)));
            continue;
        }
        let DeValue::Table(section) = value else {
            mistakes.keep::<()>(|| Err(source.error(&value_at, Some(name.to_string()), no_section(&name, &value))));
            continue;
        };
        let mut entries: Vec<_> = section.into_iter().collect();
        entries.shared_sort_by_key(|(name, _)| name.span().start);
        for (last, value) in entries {
            let full = || format!("{name}.{}", brief(last.get_ref()));
            let unknown = || source.error(&last.span(), Some(full()), unknown_key(&name, last.get_ref()));
            let key = mistakes.keep(|| find(&name, last.get_ref()).ok_or_else(unknown));
            let at = value.span();
            read.extend(key.map(|key| Written::new(key, source, value.into_inner(), at)));
        }
    }
    Ok(Document { written: read, lists })
}

/// Converts an error of the TOML parser, whose input started `offset` bytes into the source.
pub(super) fn syntax(source: &Source<'_>, offset: usize, key: Option<&Key>, bad: &toml::de::Error) -> SpecError {
    let at = bad.span().unwrap_or(0..0);
    let complaint = Complaint::new(format!("not valid TOML: {}", brief(bad.message())));
    source.error(&(at.start + offset..at.end + offset), key.map(Key::full), complaint)
}

/// All lists of tables that a config may have.
pub(super) static LISTS: [&List; 3] = [&links::LIST, &disks::LIST, &fault::LIST];

/// Finds the list whose name `name` probably misspells, unless one of `others` is closer.
fn nearest_list<'a>(name: &str, others: impl Iterator<Item = &'a str>) -> Option<&'static List> {
    let nearest = nearest(name, others.chain(LISTS.map(|list| list.name)))?;
    LISTS.into_iter().find(|list| list.name == nearest)
}

fn find(section: &str, name: &str) -> Option<&'static Key> {
    let name = own_name(section, name);
    keys::all().find(|key| key.section == section && key.name == name)
}

/// Returns the name of the key for which the field has this word, or else the word. An empty section stands for any.
pub(super) fn own_name<'a>(section: &str, word: &'a str) -> &'a str {
    let alias = ALIASES.iter().find(|&&(own, alias, _)| alias == word && [own, ""].contains(&section));
    alias.map_or(word, |&(.., name)| name)
}

/// The field's words for keys: the section, the word, and the key's own name.
pub(super) const ALIASES: [(&str, &str, &str); 4] = [
    ("cluster", "byzantine", "liar"),
    ("cluster", "learners", "observers"),
    ("cluster", "workers", "hosts"),
    ("question", "metrics", "figures"),
];

fn unknown_section(name: &str) -> Complaint {
    let sections = keys::sections();
    let complaint = Complaint::new(format!("unknown section `[{}]`", brief(name)));
    if let Some(list) = nearest_list(name, sections.iter().copied()) {
        return complaint.help(format!("did you mean `[[{}]]`?", list.name));
    }
    match nearest(name, sections.iter().copied()) {
        Some(section) => complaint.help(format!("did you mean `[{section}]`?")),
        None => complaint.help(format!("sections are {}", sections.join(", "))),
    }
}

/// The complaint about a value in place of a section. Suggests a key of the same name in another section.
fn no_section(name: &str, value: &DeValue<'_>) -> Complaint {
    let complaint = Complaint::new(format!("`{name}` is a section, not {}", described(value)));
    match point_keys().iter().find(|key| key.name == name) {
        Some(key) => complaint.help(format!("did you mean {key}?")),
        None => complaint.help(format!("write it as `[{name}]`; {}", keys_of(name))),
    }
}

/// The complaint about an unknown key. Suggests a similar key in the section, then in other sections.
pub(super) fn unknown_key(section: &str, name: &str) -> Complaint {
    let full = if section.is_empty() { brief(name) } else { format!("{}.{}", brief(section), brief(name)) };
    let complaint = Complaint::new(format!("unknown key `{full}`"));
    let here = keys::all().filter(|key| key.section == section).map(|key| key.name);
    let anywhere = || point_keys().iter().map(|key| key.name);
    if let Some(List { name, .. }) = LISTS.into_iter().find(|list| list.name == section) {
        return complaint.help(format!("{name} are written in the config, each below its own `[[{name}]]`"));
    }
    if let Some(list) = nearest_list(name, anywhere()).filter(|_| section.is_empty()) {
        return complaint.help(format!("did you mean `[[{}]]`?", list.name));
    }
    let slip = nearest(name, here).or_else(|| nearest(name, anywhere()));
    if let Some(key) = keys::all().filter(|key| Some(key.name) == slip).min_by_key(|key| key.section != section) {
        return complaint.help(format!("did you mean {key}?"));
    }
    if section.is_empty() {
        complaint.help(format!("sections are {}", keys::sections().join(", ")))
    } else {
        complaint.help(keys_of(section))
    }
}

/// Lists the keys of a section, for a message.
pub(super) fn keys_of(section: &str) -> String {
    let names: Vec<_> = keys::all().filter(|key| key.section == section).map(|key| key.name).collect();
    format!("keys of [{section}] are {}", names.join(", "))
}
