//! Written values, and lists of tables such as `[[faults]]`: parsing and range checks, table by table.

use std::collections::HashSet;
use std::ops::Range;

use quorumbench_node::settings::SyncTimes;
use quorumbench_node::settings::quoting::brief;
use serde_json::{Map, Value as Json};
use toml::de::{DeTable, DeValue};

use crate::sorting::SharedSort;
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{AUTO, FromValue, Kind, Value};
use crate::spec::parsing::error::{Complaint, Mistakes, Source, SpecError, nearest};
use crate::spec::parsing::matrix::Matrix;
use crate::spec::parsing::scalar::described;
use crate::spec::parsing::ycsb::YcsbWorkload;
use crate::spec::settings::regions::{EVERY_REGION, Span};
use crate::spec::{parsing::files, parsing::fio};

/// Value of a key as written: a scalar, or a list of scalars.
#[derive(Debug)]
pub(in crate::spec) struct Written<'a> {
    pub(in crate::spec) key: &'static Key,
    pub(in crate::spec) source: &'a Source<'a>,
    /// Place of the whole value.
    pub(in crate::spec) at: Range<usize>,
    pub(in crate::spec) list: bool,
    pub(in crate::spec) items: Vec<(DeValue<'a>, Range<usize>)>,
}

impl<'a> Written<'a> {
    pub(in crate::spec) fn new(
        key: &'static Key,
        source: &'a Source<'a>,
        value: DeValue<'a>,
        at: Range<usize>,
    ) -> Self {
        let is_nested = |items: &[toml::Spanned<DeValue<'_>>]| items.iter().any(|item| item.get_ref().is_array());
        let list = matches!(&value, DeValue::Array(items) if !key.takes_words || key.axis && is_nested(items));
        let items = match value {
            DeValue::Array(items) if list => items.into_iter().map(|item| (item.span(), item.into_inner())).collect(),
            scalar => vec![(at.clone(), scalar)],
        };
        let items = items.into_iter().map(|(at, item)| (item, at)).collect();
        Self { key, source, at, list, items }
    }

    /// Validates the values, none of which may occur twice. A list of ids is one value where a key takes several nodes.
    pub(in crate::spec) fn values(&self) -> Result<Vec<Value>, SpecError> {
        let Self { key, source, at, items, .. } = self;
        let error = |at: &Range<usize>, complaint| source.error_of(key, at, complaint);
        if items.is_empty() {
            return Err(error(at, Complaint::new("is an empty list").help("give it at least one value")));
        }
        if self.list && key.takes_several_nodes() && items.iter().all(|(item, _)| item.is_integer()) {
            let ids = Value::of_ids(items.iter().map(|(item, _)| item));
            return Ok(vec![ids.map_err(|complaint| error(at, complaint))?]);
        }
        if let Some(parts) = self.parts_of_one_value() {
            let value = Value::read(&DeValue::String(parts.join(",").into()), key);
            return Ok(vec![value.map_err(|complaint| error(at, complaint))?]);
        }
        let mut seen = HashSet::new();
        let read = |(item, at): &(DeValue<'_>, Range<usize>)| {
            // TOML would take `3.10` for a number, and `2024-01-15` for a date.
            let is_bare_word = key.kind.is_verbatim() && !item.is_str() && !item.is_array() && !item.is_table();
            let item = if is_bare_word { &DeValue::String(source.text[at.clone()].into()) } else { item };
            let value = self.value(item).map_err(|complaint| error(at, complaint))?;
            if key.takes_auto && !key.lists_auto && value == Value::Auto && items.len() > 1 {
                let complaint = Complaint::new("lists \"auto\" beside other values");
                return Err(error(at, complaint.help("give it either \"auto\" or numbers")));
            }
            if !seen.insert(value.to_string()) {
                let complaint = Complaint::new(format!("lists {} twice", value.to_toml()));
                return Err(error(at, complaint.help("leave one of them out")));
            }
            Ok(value)
        };
        items.iter().map(read).collect()
    }

    /// Returns the items of a list that are single regions, percentiles or shares of a mix, and so make one value.
    fn parts_of_one_value(&self) -> Option<Vec<&str>> {
        let is_part = |text: &&str| match self.key.kind {
            Kind::Payloads { .. } => text.matches('%').count() == 1 && !text.starts_with("100"),
            Kind::SyncTimes { .. } => SyncTimes::is_meant(text) && !text.contains([',', ';']),
            Kind::Places => !text.contains([',', '+']) && ![AUTO, EVERY_REGION].contains(text),
            _ => false,
        };
        self.items.iter().map(|(item, _)| item.as_str().filter(is_part).filter(|_| self.list)).collect()
    }

    /// Parses one item. A table of round trips stays a path or a text until the config's regions are known.
    fn value(&self, item: &DeValue<'_>) -> Result<Value, Complaint> {
        let Self { key, source, .. } = self;
        let takes_files = matches!(key.kind, Kind::Regions | Kind::SyncTimes { .. });
        let (value, text) = (Value::read(item, key), item.as_str());
        if let Some(text) = text.filter(|_| value.is_err() && key.kind == Kind::Ycsb) {
            let (name, further) = YcsbWorkload::split(text);
            let Some(path) = files::named(name, source).filter(|_| YcsbWorkload::built_in(name).is_none()) else {
                return value;
            };
            let workload = files::read(&path, |file| YcsbWorkload::parse(file, further))?;
            return Ok(Value::Label(workload.to_string()));
        }
        let Some(text) = text.filter(|_| value.is_err() && takes_files) else { return value };
        let (span, name) = if key.kind == Kind::Regions { Span::split(text) } else { (Span::RoundTrip, text) };
        match (files::named(name, source), key.kind) {
            (Some(path), Kind::Regions) => Ok(Value::Folder(format!("{}{}", span.prefix(), path.display()))),
            (Some(path), _) => files::read(&path, fio::sync_times).map(|times| Value::Label(times.to_string())),
            (None, Kind::Regions) if span == Span::OneWay || Matrix::parse(text).is_ok() => {
                Ok(Value::Label(text.into()))
            }
            (None, _) => value,
        }
    }

    /// Refuses a list for a key that is no axis.
    pub(in crate::spec) fn check_length(&self) -> Result<(), SpecError> {
        let complaint = Complaint::new("takes one value, not a list");
        if self.list && !self.key.axis && self.parts_of_one_value().is_none_or(|parts| parts.is_empty()) {
            Err(self.source.error_of(self.key, &self.at, complaint))
        } else {
            Ok(())
        }
    }
}

/// A kind of list that a config may have.
#[derive(Debug)]
pub(in crate::spec) struct List {
    /// The name of the list.
    pub(in crate::spec) name: &'static str,
    /// A single item of the list, as error messages call it.
    pub(in crate::spec) one: &'static str,
    /// The description of the list in the schema.
    pub(in crate::spec) about: &'static str,
    /// Keys of its tables, in the order in which they are written out.
    pub(in crate::spec) keys: &'static [&'static Key],
    /// Keys that every table must have.
    pub(in crate::spec) required: &'static [&'static Key],
    /// Keys that take their default when missing; other missing keys stay unset.
    pub(in crate::spec) assumed: &'static [&'static Key],
}

/// Values of one table, defaults included.
#[derive(Clone, Debug)]
pub(in crate::spec) struct Row {
    list: &'static List,
    /// Parallel to the list's keys; empty for a key that is not set.
    values: Vec<Vec<Value>>,
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        (self.list.name, &self.values) == (other.list.name, &other.values)
    }
}

impl Row {
    /// Returns whether the table only names a case, which so has no faults of its own.
    pub(in crate::spec) fn is_empty_case(&self) -> bool {
        self.entries().map(|(key, _)| key.name).eq(["case"])
    }

    /// Keys that are set, in the order in which they are written out.
    pub(in crate::spec) fn entries(&self) -> impl Iterator<Item = (&'static Key, &[Value])> {
        let all = self.list.keys.iter().copied().zip(self.values.iter().map(Vec::as_slice));
        all.filter(|(_, values)| !values.is_empty())
    }

    pub(in crate::spec) fn get<T: FromValue>(&self, key: &Key) -> Option<T> {
        self.value(key).map(Value::get)
    }

    /// Returns the first value of a key.
    pub(in crate::spec) fn value(&self, key: &Key) -> Option<&Value> {
        self.values(key).first()
    }

    pub(in crate::spec) fn values(&self, key: &Key) -> &[Value] {
        self.entries().find(|(each, _)| each.name == key.name).map_or(&[], |(_, values)| values)
    }

    pub(in crate::spec) fn set(&mut self, key: &Key, values: Vec<Value>) {
        let index = self.list.keys.iter().position(|each| each.name == key.name).expect("a key of this list");
        self.values[index] = values;
    }

    /// Returns the keys that are set, with their values as a config writes them.
    pub(in crate::spec) fn table(&self) -> Map<String, Json> {
        let json = |key: &Key, values: &[Value]| match values {
            [value] => value.to_json(),
            // A list of numbers would read back as several nodes.
            _ if key.takes_several_nodes() => values.iter().map(Value::to_string).collect(),
            _ => values.iter().map(Value::to_json).collect(),
        };
        self.entries().map(|(key, values)| (key.name.to_owned(), json(key, values))).collect()
    }
}

/// A table as the config gives it, with the place of each key for errors.
#[derive(Debug)]
pub(in crate::spec) struct Given<'a> {
    /// Place of the table's header.
    header: Place<'a>,
    /// Places of the keys. That of an override comes after the one that it replaces.
    places: Vec<(&'static Key, Place<'a>)>,
    pub(in crate::spec) row: Row,
}

type Place<'a> = (&'a Source<'a>, Range<usize>);

impl<'a> Given<'a> {
    /// Sets a key to the values that were read from `written`.
    pub(in crate::spec) fn set(&mut self, written: &Written<'a>, values: Vec<Value>) {
        self.places.push((written.key, (written.source, written.at.clone())));
        self.row.set(written.key, values);
    }

    /// Builds an error that points at this key, or at the table's header if the key is missing.
    pub(in crate::spec) fn error(&self, key: &Key, complaint: Complaint) -> SpecError {
        let own = self.places.iter().rfind(|(each, _)| each.name == key.name);
        let (source, at) = own.map_or(&self.header, |(_, place)| place);
        source.error(at, Some(key.full()), complaint)
    }
}

/// Declares the keys of a list's tables, each a `key` or an `axis` with an example instead of a default, and collects them in
/// `KEYS`. Their values are read by name instead of applied.
macro_rules! keys_of_list {
    ($list:literal: $($id:ident = $make:ident($name:expr, $kind:expr, $example:expr, $doc:expr);)+) => {
        $(pub(in crate::spec) static $id: Key = Key { section: $list, doc: $doc, ..$crate::spec::keys::key::$make($name, $kind, $example) };)+
        pub(in crate::spec) static KEYS: &[&Key] = &[$(&$id),+];
    };
}

pub(in crate::spec) use keys_of_list;

impl List {
    /// Parses and validates every table of the list. Returns none if one has a mistake, because they depend on each other.
    pub(in crate::spec) fn read<'a>(
        &'static self,
        source: &'a Source<'a>,
        value: DeValue<'a>,
        at: &Range<usize>,
        mistakes: &mut Mistakes,
    ) -> Vec<Given<'a>> {
        let name = self.name;
        let no_list = |at: &Range<usize>, value: &DeValue<'_>| {
            let complaint = Complaint::new(format!("`{name}` is a list of tables, not {}", described(value)));
            source.error(at, Some(name.into()), complaint.help(format!("begin each of them with `[[{name}]]`")))
        };
        let DeValue::Array(items) = value else {
            return mistakes.keep(|| Err(no_list(at, &value))).unwrap_or_default();
        };
        let read = |item: toml::Spanned<DeValue<'a>>| {
            let at = item.span();
            match item.into_inner() {
                DeValue::Table(table) => self.read_one(source, table, at),
                other => Err(no_list(&at, &other)),
            }
        };
        let tables: Vec<_> = items.into_iter().map(|item| mistakes.keep(|| read(item))).collect();
        tables.into_iter().collect::<Option<_>>().unwrap_or_default()
    }

    fn read_one<'a>(
        &'static self,
        source: &'a Source<'a>,
        table: DeTable<'a>,
        at: Range<usize>,
    ) -> Result<Given<'a>, SpecError> {
        let mut entries: Vec<_> = table.into_iter().collect();
        entries.shared_sort_by_key(|(name, _)| name.span().start);
        let mut row = Row { list: self, values: vec![Vec::new(); self.keys.len()] };
        self.assumed.iter().for_each(|key| row.set(key, Vec::from_iter(key.default_value())));
        let mut given = Given { header: (source, at), places: Vec::new(), row };
        for (name, value) in entries {
            let full = || format!("{}.{}", self.name, brief(name.get_ref()));
            let unknown = || source.error(&name.span(), Some(full()), self.unknown(name.get_ref()));
            let key = self.keys.iter().find(|key| key.name == &**name.get_ref()).ok_or_else(unknown)?;
            let at = value.span();
            let written = Written::new(key, source, value.into_inner(), at);
            written.check_length()?;
            given.set(&written, written.values()?);
        }
        if let Some(key) = self.required.iter().find(|key| given.row.value(key).is_none() && !given.row.is_empty_case())
        {
            let complaint = Complaint::new(format!("{key} is missing: {}", key.doc));
            let example = key.default_value().expect("it is in range").to_toml();
            return Err(given.error(key, complaint.help(format!("for example `{} = {example}`", key.name))));
        }
        Ok(given)
    }

    pub(in crate::spec) fn unknown(&self, name: &str) -> Complaint {
        let complaint = Complaint::new(format!("unknown key `{}.{}`", self.name, brief(name)));
        let names = || self.keys.iter().map(|key| key.name);
        match nearest(name, names()) {
            Some(key) => complaint.help(format!("did you mean `{key}`?")),
            None => complaint.help(format!("{}'s keys are {}", self.one, names().collect::<Vec<_>>().join(", "))),
        }
    }
}
