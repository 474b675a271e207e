//! Overrides from the command line: `--set key=value`.
//!
//! The key is a full name (`batch.commands`) or a coordinate name (`commands`). A name that keys of several tables have means
//! the one that has an effect in the config. The value is TOML. Anything else counts as a
//! string, because shells remove quotes: `--set transport=mem`, `--set payload=[64B,1KiB]`. A list needs no brackets, which
//! some shells take for a pattern: `--set rate=10000,20000`.

use std::borrow::Cow;
use std::ops::Range;
use std::path::Path;

use quorumbench_node::settings::quoting::brief;
use toml::de::DeValue;

use crate::spec::keys::key::Key;
use crate::spec::keys::value::{AUTO, Kind, Value};
use crate::spec::parsing::document::{keys_of, syntax, unknown_key};
use crate::spec::parsing::error::{Complaint, Source, SpecError};
use crate::spec::parsing::expand::has_effect;
use crate::spec::parsing::logins::{could_be_key, may_hold_login};
use crate::spec::parsing::scalar::scalar;
use crate::spec::parsing::tables::Written;
use crate::spec::{faults, keys};

/// Wraps an override as a source. Errors name it as it was typed, but without a value that may hold a login.
pub(in crate::spec) fn source(text: &str) -> Source<'_> {
    let shown = match text.split_once('=') {
        _ if !could_be_key(name_in(text)) => "...".into(),
        Some((name, _)) if may_hold_login(&name.trim().split('.').collect::<Vec<_>>()) || !is_settable(name.trim()) => {
            format!("{}=...", brief(name))
        }
        _ => brief(text),
    };
    Source { file: format!("--set {shown}"), text }
}

fn name_in(text: &str) -> &str {
    text.split('=').next().unwrap_or_default().trim()
}

/// Returns whether the key of an override, or the one to suggest for it, depends on the other settings.
pub(in crate::spec) fn depends_on_others(source: &Source<'_>) -> bool {
    let name = name_in(source.text);
    namesakes(name).len() > 1 || find(name, None).is_err()
}

/// Returns whether `--set` takes a key of this name.
pub fn is_settable(name: &str) -> bool {
    !namesakes(name_in(name)).is_empty() || find(name, None).is_ok()
}

/// Returns the keys of all tables that have this name.
fn namesakes(name: &str) -> Vec<&'static Key> {
    keys::point_keys().iter().copied().filter(|key| key.name == name).collect()
}

/// Parses an override. The other `settings` choose among keys with the same name.
pub(in crate::spec) fn read<'a>(source: &'a Source<'a>, settings: &[Vec<Value>]) -> Result<Written<'a>, SpecError> {
    let has_key = could_be_key(name_in(source.text));
    let Some((name, value)) = source.text.split_once('=').filter(|_| has_key) else {
        let complaint = Complaint::new("an override must be `key=value`").help("for example `--set batch.commands=64`");
        let shown = Source { file: source.file.clone(), text: if has_key { source.text } else { "" } };
        return Err(shown.error(&(0..shown.text.len()), None, complaint));
    };
    let key = match namesakes(name.trim()).into_iter().filter(|key| has_effect(key, settings)).collect::<Vec<_>>()[..] {
        [only] => Ok(only),
        _ => find(name.trim(), Some(settings)),
    };
    let key = key.map_err(|complaint| {
        let full = Some(brief(name.trim()));
        source.error(&trimmed(name, 0), full, complaint)
    })?;
    let at = trimmed(value, name.len() + 1);
    let text = &source.text[at.clone()];
    match DeValue::parse(text) {
        Ok(parsed) => Ok(shifted(Written::new(key, source, parsed.into_inner(), 0..text.len()), at.start)),
        Err(_) if key.takes_words && !text.contains(['"', '\'']) => {
            let Some(lists) = inner_lists(text).filter(|_| key.axis) else {
                return Ok(Written::new(key, source, bare_words(text), at));
            };
            let items = lists.into_iter().map(|list| (bare_words(list), at.clone())).collect();
            Ok(Written { key, source, at, list: true, items })
        }
        Err(_) if !text.starts_with(['[', '{', '"', '\'']) => {
            let may_be_list = key.axis || !keys::point_keys().iter().any(|each| std::ptr::eq(*each, key));
            if !text.contains(',') || !may_be_list || has_own_commas(key, text) {
                return Ok(Written::new(key, source, DeValue::String(Cow::Borrowed(text)), at));
            }
            if is_grouped(text) {
                let complaint = Complaint::new(format!("{key} has one number or several: a comma separates values"));
                let number = text.replace(',', "_");
                // A comma before a zero separates thousands: no value of a list begins with a zero.
                let help =
                    if text.contains(",0") { format!("write {number}") } else { format!("write {number} or [{text}]") };
                return Err(source.error(&at, Some(key.full()), complaint.help(help)));
            }
            Ok(Written { key, source, at: at.clone(), list: true, items: items(source, at) })
        }
        Err(bad) => bare_list(key, source, at.clone()).ok_or_else(|| syntax(source, at.start, Some(key), &bad)),
    }
}

/// Returns the items of a list of lists without quotes, such as `[[-a,-b],[]]`; `None` for any other text.
fn inner_lists(text: &str) -> Option<Vec<&str>> {
    let mut depth = 0;
    let is_separator = |c: char| {
        depth += i32::from(c == '[') - i32::from(c == ']');
        c == ',' && depth == 0
    };
    let items = text.strip_prefix('[')?.strip_suffix(']')?.split(is_separator);
    let items: Vec<&str> = items.map(str::trim).filter(|item| !item.is_empty()).collect();
    items.iter().any(|item| item.starts_with('[')).then_some(items)
}

/// Parses words without quotes. Commas separate them only between brackets.
fn bare_words(text: &str) -> DeValue<'_> {
    let Some(inside) = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')) else {
        return DeValue::String(Cow::Borrowed(text));
    };
    let words = inside.replace(',', " ").split_whitespace().collect::<Vec<_>>().join(" ");
    DeValue::String(if words.is_empty() { AUTO.into() } else { words.into() })
}

/// Returns whether the commas of a text are part of one value. Those of a program's path are, if it exists.
fn has_own_commas(key: &Key, text: &str) -> bool {
    let may_have_commas = matches!(key.kind, Kind::Folder | Kind::Regions);
    may_have_commas && (!key.is_own || key.takes_words || Path::new(text).exists())
}

/// Parses a list whose quotes the shell removed, such as `[raft,echo]`. `None` if it contains quotes or further brackets.
fn bare_list<'a>(key: &'static Key, source: &'a Source<'a>, at: Range<usize>) -> Option<Written<'a>> {
    let inside = source.text[at.clone()].strip_prefix('[')?.strip_suffix(']')?;
    if inside.contains(['[', ']', '{', '}', '"', '\'']) {
        return None;
    }
    let items = items(source, at.start + 1..at.end - 1);
    Some(Written { key, source, at, list: true, items })
}

/// Splits this part of the source at its commas, and parses each value.
fn items<'a>(source: &'a Source<'a>, at: Range<usize>) -> Vec<(DeValue<'a>, Range<usize>)> {
    let text = source.text[at.clone()].trim_end();
    let mut start = at.start;
    let items = text.strip_suffix(',').unwrap_or(text).split(',').map(|item| {
        let place = trimmed(item, start);
        start += item.len() + 1;
        (scalar(&source.text[place.clone()]), place)
    });
    items.collect()
}

/// Returns whether this may be one number with commas between its thousands, such as `10,000`.
fn is_grouped(text: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_digit());
    let (first, others) = text.split_once(',').unwrap_or((text, ""));
    is_number(first) && first.len() <= 3 && others.split(',').all(|part| is_number(part) && part.len() == 3)
}

/// Range of `text` without surrounding spaces, if it starts at `start` in the source.
fn trimmed(text: &str, start: usize) -> Range<usize> {
    let start = start + text.len() - text.trim_start().len();
    start..start + text.trim().len()
}

/// Moves the places of a separately parsed value to where it stands in the source.
fn shifted(written: Written<'_>, by: usize) -> Written<'_> {
    let shift = |at: Range<usize>| at.start + by..at.end + by;
    let items = written.items.into_iter().map(|(item, at)| (item, shift(at))).collect();
    Written { at: shift(written.at), items, ..written }
}

fn find(name: &str, settings: Option<&[Vec<Value>]>) -> Result<&'static Key, Complaint> {
    let (section, word) = name.rsplit_once('.').unwrap_or(("", name));
    let own =
        &format!("{}{}", &name[..name.len() - word.len()], crate::spec::parsing::document::own_name(section, word));
    let key = keys::all().find(|key| key.full() == *own || key.coordinate == own);
    key.or_else(|| faults::key_named(name).map(|(_, key)| key)).ok_or_else(|| {
        if let Some(rest) = name.strip_prefix("faults.") {
            return faults::LIST.unknown(rest);
        }
        if keys::sections().contains(&name) {
            return Complaint::new(format!("`{name}` is a section")).help(keys_of(name, settings));
        }
        unknown_key(section, word, settings)
    })
}
