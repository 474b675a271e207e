//! Parsing of a single value of a key, as a config or the key's default writes it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use quorumbench_node::relays::Topology;
use quorumbench_node::settings::quoting::brief;
use quorumbench_node::settings::units::{self, BadAmount, Unit};
use quorumbench_node::settings::{Keys, Payloads, SyncTimes};
use quorumbench_protocols::PeerSet;
use quorumbench_protocols::names::Choice;
use toml::de::{DeArray, DeValue};

use crate::spec::keys::key::Key;
use crate::spec::keys::value::{AUTO, EXACT, Kind, MAJORITY, MAX_PATH, MAX_WORD, OFF, UNLIMITED, Value, WORD_SIGNS};
use crate::spec::parsing::error::{Complaint, nearest};
use crate::spec::parsing::ycsb::YcsbWorkload;
use crate::spec::settings::regions::{EVERY_REGION, MAX_PLACES, Regions, name_of, typed_name};

impl Key {
    /// Returns the default; `None` for a required key.
    pub fn default_value(&self) -> Option<Value> {
        Some(self.value_of(self.default?))
    }

    /// Returns the default, or the value from which it starts if a run finds it.
    pub fn start_value(&self) -> Option<Value> {
        Some(self.value_of(self.start.or(self.default)?))
    }

    fn value_of(&self, text: &'static str) -> Value {
        let written = if self.kind.is_verbatim() { DeValue::String(text.into()) } else { scalar(text) };
        Value::read(&written, self).expect("the table's defaults are in range")
    }
}

/// The field's words for choices, with their own names.
pub(in crate::spec) const ALIASES: [(&str, &str); 2] = [("isolate", "partition"), ("network-partition", "split")];

impl Value {
    /// Parses a written value of `key`. The complaint continues a sentence that begins with the key.
    pub(in crate::spec) fn read(written: &DeValue<'_>, key: &Key) -> Result<Self, Complaint> {
        if let Some(parsed) = Self::of_notation(written, key) {
            return parsed;
        }
        match written {
            DeValue::String(text) if key.takes_auto && is_word(text, AUTO) => Ok(Self::Auto),
            _ => Self::of_plain(written, key)?.ok_or_else(|| refused(written, key)),
        }
    }

    /// Parses a value that has a notation of its own, such as a mix of sizes; `None` for a plain one.
    fn of_notation(written: &DeValue<'_>, key: &Key) -> Option<Result<Self, Complaint>> {
        Some(match (key.kind, written) {
            (Kind::SyncTimes { .. }, _) => SyncTimes::parse(&percentiles(written)?)
                .map(|times| Self::Label(times.to_string()))
                .map_err(|problem| unfit(written, key, &problem)),
            (Kind::Ycsb, DeValue::String(text)) => ycsb(text, written, key),
            (Kind::Payloads { max }, DeValue::String(text)) if text.contains('%') => Payloads::parse(text, max)
                .map(|mix| Self::of_payloads(&mix))
                .map_err(|problem| unfit(written, key, &problem)),
            (Kind::DurationOrOff { .. }, DeValue::String(text)) if is_word(text, OFF) => Ok(Self::Off),
            (Kind::Relays, _) => relays(written).ok_or_else(|| refused(written, key)),
            (Kind::Word | Kind::WordOrDuration { .. }, DeValue::String(text)) if is_verbatim_word(text) => {
                let plain = Self::of_plain(written, key).ok().flatten().filter(|value| value.to_string() == *text);
                Ok(plain.unwrap_or_else(|| Self::Label(text.to_string())))
            }
            (Kind::Places, _) => places(written).ok_or_else(|| refused(written, key)),
            _ => return None,
        })
    }

    /// Parses a plain value. `None` stands for a refusal that only says what the key expects.
    fn of_plain(written: &DeValue<'_>, key: &Key) -> Result<Option<Self>, Complaint> {
        Ok(match (key.values().plain(), written) {
            (Kind::Choice(choices), DeValue::Boolean(is_on)) => chosen(if *is_on { "on" } else { OFF }, choices),
            (Kind::Choice(choices), DeValue::String(text)) => Some(choice(text, choices, written, key)?),
            (Kind::Label { max }, DeValue::String(text)) => label(text, max),
            (Kind::Label { max }, DeValue::Integer(number)) => label(&number.to_string(), max),
            (Kind::Label { max }, DeValue::Float(number)) => label(number.as_str(), max),
            (Kind::Label { max }, DeValue::Boolean(is_true)) => label(&is_true.to_string(), max),
            (Kind::Quorum { .. }, DeValue::String(text)) if is_word(text, MAJORITY) => Some(Self::Majority),
            (Kind::Limit { .. }, DeValue::String(text)) if is_word(text, UNLIMITED) => Some(Self::Unlimited),
            (Kind::Count { min, max } | Kind::Limit { min, max }, _) => {
                let help = || written.as_str().and_then(written_out);
                Some(whole(written, min..=max).ok_or_else(|| Complaint { help: help(), ..refused(written, key) })?)
            }
            (Kind::Quorum { max }, _) => whole(written, 1..=max),
            (Kind::Target(_) | Kind::Leader, DeValue::Integer(_)) => whole(written, 0..=u64::from(u32::MAX)),
            (Kind::Target(names), _) => target(names, written, key)?,
            // Adding zero turns -0 into 0: they are equal and should look the same.
            (Kind::Number { min, max }, _) => number(written, max)
                .filter(|number| (min..=max).contains(number))
                .map(|number| Self::Number(number + 0.0)),
            (Kind::SizeOrOff { .. } | Kind::Regions, DeValue::String(text)) if is_word(text, OFF) => Some(Self::Off),
            (Kind::Duration { .. }, _) => Some(Self::duration_of_ns(amount(written, units::DURATIONS, key)?)),
            (Kind::Size { .. } | Kind::SizeOrOff { .. }, _) => Some(Self::Size(amount(written, size_units(key), key)?)),
            (Kind::Switch, DeValue::Boolean(on)) => Some(Self::Switch(*on)),
            (Kind::Switch, DeValue::String(text)) => switch(text).map(Self::Switch),
            (Kind::Folder | Kind::Leader, DeValue::String(text)) if is_word(text, AUTO) => Some(Self::Auto),
            (Kind::Leader, DeValue::String(text)) => typed_name(text).map(Self::Label),
            (Kind::Folder, DeValue::String(text)) => folder(text),
            (Kind::Folder, DeValue::Array(words)) if key.takes_words => joined_words(words),
            (Kind::Address, DeValue::String(text)) => text.parse().ok().map(Self::Address),
            (Kind::Keys, DeValue::String(text)) => {
                Some(Self::Keys(Keys::parse(text).map_err(|problem| unfit(written, key, &problem))?))
            }
            (Kind::Regions, DeValue::String(text)) => {
                Some(Self::Regions(Regions::parse(text).map_err(|problem| unfit(written, key, &problem))?))
            }
            _ => None,
        })
    }

    /// Parses the ids of replicas. Several are written `0+2`.
    pub(in crate::spec) fn of_ids<'a>(ids: impl IntoIterator<Item = &'a DeValue<'a>>) -> Result<Self, Complaint> {
        let last = PeerSet::CAPACITY as u64 - 1;
        let mut all = BTreeSet::new();
        for id in ids {
            let unfit = || Complaint::new(format!("takes ids from 0 to {last}, not {}", described(id)));
            let id: u64 = whole(id, 0..=last).ok_or_else(unfit)?.get();
            if !all.insert(id) {
                return Err(Complaint::new(format!("lists {id} twice")).help("leave one of them out"));
            }
        }
        match Vec::from_iter(all)[..] {
            [] => Err(Complaint::new("has an empty list").help("give it at least one id")),
            [id] => Ok(Self::Count(id)),
            ref ids => Ok(Self::Label(ids.iter().map(u64::to_string).collect::<Vec<_>>().join("+"))),
        }
    }

    fn duration_of_ns(ns: u64) -> Self {
        Self::Duration(Duration::from_nanos(ns))
    }
}

/// Parses a single value as TOML, or else takes it as a string.
pub(in crate::spec) fn scalar(text: &str) -> DeValue<'_> {
    DeValue::parse(text).map_or(DeValue::String(Cow::Borrowed(text)), toml::Spanned::into_inner)
}

fn ycsb(text: &str, written: &DeValue<'_>, key: &Key) -> Result<Value, Complaint> {
    let (name, further) = YcsbWorkload::split(text);
    let Some(file) = YcsbWorkload::built_in(name) else {
        return if is_word(text, OFF) { Ok(Value::Off) } else { Err(refused(written, key)) };
    };
    match YcsbWorkload::parse(&file, further) {
        Ok(workload) => Ok(Value::Label(workload.to_string())),
        Err(why) => Err(Complaint::new(format!("cannot be {}: {why}", described(written)))),
    }
}

/// Parses one of the choices, by its name or an alias.
fn choice(text: &str, choices: &'static [Choice], written: &DeValue<'_>, key: &Key) -> Result<Value, Complaint> {
    let own = ALIASES.iter().find(|(alias, _)| is_word(text, alias)).map_or(text, |(_, own)| own);
    chosen(own, choices).ok_or_else(|| {
        let help = match nearest(text, choices.iter().map(|choice| choice.name)) {
            Some(name) => Some(format!("did you mean `{name}`?")),
            None if key.coordinate == "protocol" && !text.is_empty() => {
                Some("a system of your own needs --system with its description".to_owned())
            }
            None => None,
        };
        Complaint { help, ..refused(written, key) }
    })
}

/// Parses the target of a fault that is no single id: a role, a region, or several ids.
fn target(roles: &'static [&'static str], written: &DeValue<'_>, key: &Key) -> Result<Option<Value>, Complaint> {
    Ok(match written {
        DeValue::String(text) => match roles.iter().find(|role| is_word(text, role)) {
            Some(role) => Some(Value::Choice(role)),
            None if !key.takes_several_nodes() => None,
            None if text.split('+').all(|id| whole_text(id).is_some()) => {
                Some(Value::of_ids(&text.split('+').map(scalar).collect::<Vec<_>>())?)
            }
            None => typed_name(text).map(Value::Label),
        },
        DeValue::Array(ids) if key.takes_several_nodes() => {
            Some(Value::of_ids(ids.iter().map(toml::Spanned::get_ref))?)
        }
        _ => None,
    })
}

/// Returns the units of a size. The name decides, so that the keys that programs and descriptions add can be bandwidths too.
fn size_units(key: &Key) -> &'static [Unit] {
    if key.name.ends_with("bandwidth") || key.name == "card" { units::BANDWIDTHS } else { units::SIZES }
}

fn joined_words(words: &DeArray<'_>) -> Option<Value> {
    let text = words.iter().map(|word| word.get_ref().as_str()).collect::<Option<Vec<_>>>()?.join(" ");
    if text.is_empty() || is_word(&text, AUTO) { Some(Value::Auto) } else { folder(&text) }
}

fn refused(written: &DeValue<'_>, key: &Key) -> Complaint {
    Complaint::new(format!("must be {}, not {}", key.expects(), described(written)))
}

fn unfit(written: &DeValue<'_>, key: &Key, problem: &dyn fmt::Display) -> Complaint {
    Complaint::new(format!("cannot be {}: {problem}", described(written))).help(format!("it must be {}", key.expects()))
}

/// Returns percentiles as a text, if they are written as one or as a table.
fn percentiles(written: &DeValue<'_>) -> Option<String> {
    let DeValue::Table(table) = written else {
        return written.as_str().filter(|text| SyncTimes::is_meant(text)).map(str::to_owned);
    };
    let time = |time: &DeValue<'_>| time.as_str().map_or_else(|| described(time), str::to_owned);
    Some(
        table
            .iter()
            .map(|(name, value)| format!("{} {}", name.get_ref(), time(value.get_ref())))
            .collect::<Vec<_>>()
            .join(","),
    )
}

/// Parses the regions of nodes. Several are written `a+a+b`.
fn places(written: &DeValue<'_>) -> Option<Value> {
    let texts: Vec<&str> = match written {
        DeValue::Array(items) => items.iter().map(|item| item.get_ref().as_str()).collect::<Option<_>>()?,
        _ => vec![written.as_str()?],
    };
    let name = |text: &str| typed_name(text).or_else(|| name_of(text));
    let names: Vec<String> = texts.iter().flat_map(|text| text.split([',', '+'])).map(name).collect::<Option<_>>()?;
    match &names[..] {
        [word] if is_word(word, AUTO) => Some(Value::Auto),
        [word] if is_word(word, EVERY_REGION) => Some(Value::Label(EVERY_REGION.into())),
        _ => (1..=MAX_PLACES).contains(&names.len()).then(|| Value::Label(names.join("+"))),
    }
}

fn relays(written: &DeValue<'_>) -> Option<Value> {
    match written {
        DeValue::Boolean(false) => Some(Value::Off),
        DeValue::String(text) if is_word(text, OFF) => Some(Value::Off),
        _ => Topology::parse(written.as_str()?).map(|topology| Value::Label(topology.to_string())),
    }
}

/// Describes a written value in an error message.
pub(in crate::spec) fn described(written: &DeValue<'_>) -> String {
    match written {
        DeValue::String(text) => format!("{:?}", brief(text)),
        DeValue::Integer(integer) => brief(&integer.to_string()),
        DeValue::Float(float) => brief(float.as_str()),
        DeValue::Boolean(boolean) => boolean.to_string(),
        DeValue::Datetime(_) => "a date".into(),
        DeValue::Array(_) => "a list".into(),
        DeValue::Table(_) => "a table".into(),
    }
}

/// Parses a whole number in range, however it is written: `64`, `"64"`, `1e6`.
fn whole(written: &DeValue<'_>, range: RangeInclusive<u64>) -> Option<Value> {
    let count = match written {
        DeValue::Integer(integer) => u64::from_str_radix(integer.as_str(), integer.radix()).ok(),
        DeValue::Float(float) => whole_text(float.as_str()),
        DeValue::String(text) => whole_text(text),
        _ => None,
    };
    count.filter(|count| range.contains(count)).map(Value::Count)
}

fn whole_text(text: &str) -> Option<u64> {
    let digits = plain(text)?;
    let exact = |number: &f64| number.fract() == 0.0 && (0.0..EXACT).contains(number);
    digits.parse().ok().or_else(|| digits.parse().ok().filter(exact).map(|number| number as u64))
}

/// Strips spaces and `_` from the number in a string; `None` for a word.
fn plain(text: &str) -> Option<String> {
    let text = text.trim();
    text.starts_with(|c: char| c.is_ascii_digit()).then(|| text.replace('_', ""))
}

/// Suggests both readings of an ambiguous count such as `4k`.
fn written_out(text: &str) -> Option<String> {
    let (digits, power) = match text.trim().split_at_checked(text.trim().len().checked_sub(1)?)? {
        (digits, "k" | "K") => (digits, 1),
        (digits, "M") => (digits, 2),
        _ => return None,
    };
    let [decimal, binary] = [1000_u64, 1024].map(|base| whole_text(digits)?.checked_mul(base.pow(power)));
    Some(format!("write `{}` or `{}`", decimal?, binary?))
}

fn is_word(text: &str, word: &str) -> bool {
    text.trim().eq_ignore_ascii_case(word)
}

fn switch(text: &str) -> Option<bool> {
    let is_any = |words: [&str; 3]| words.iter().any(|word| is_word(text, word));
    if is_any(["true", "yes", "on"]) { Some(true) } else { is_any(["false", "no", "off"]).then_some(false) }
}

pub(in crate::spec) fn is_verbatim_word(text: &str) -> bool {
    (1..=MAX_WORD).contains(&text.len()) && text.chars().all(|c| c.is_alphanumeric() || WORD_SIGNS.contains(c))
}

fn label(text: &str, max: usize) -> Option<Value> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    ((1..=max).contains(&text.len()) && text.chars().all(fits)).then(|| Value::Label(text.into()))
}

fn folder(text: &str) -> Option<Value> {
    let plain = |c: char| !c.is_control() && c != '"' && c != '\\';
    ((1..=MAX_PATH).contains(&text.len()) && text.chars().all(plain)).then(|| Value::Folder(text.into()))
}

/// Finds the choice of this name, ignoring letter case and hyphens.
fn chosen(text: &str, choices: &[Choice]) -> Option<Value> {
    let folded = |name: &str| name.to_lowercase().replace(['-', '_', ' '], "");
    let typed = folded(text);
    choices.iter().find(|choice| folded(choice.name) == typed).map(|choice| Value::Choice(choice.name))
}

/// Parses a number for a key with this maximum. Shares may be in percent, other numbers in thousands or millions.
fn number(written: &DeValue<'_>, max: f64) -> Option<f64> {
    match written {
        DeValue::Integer(integer) if integer.radix() == 10 => integer.as_str().parse().ok(),
        DeValue::Integer(integer) => u64::from_str_radix(integer.as_str(), integer.radix()).ok().map(|n| n as f64),
        DeValue::Float(float) => float.as_str().parse().ok(),
        DeValue::String(text) => {
            let suffixes: &[_] = if max <= 1.0 { &[("%", "e-2")] } else { &[("k", "e3"), ("K", "e3"), ("M", "e6")] };
            let text = text.trim();
            let scaled = suffixes.iter().find_map(|(suffix, power)| Some((text.strip_suffix(suffix)?, *power)));
            let (digits, power) = scaled.unwrap_or((text, ""));
            // Digits and power are parsed together, so that 1 % is exactly 0.01.
            format!("{}{power}", plain(digits)?).parse().ok()
        }
        _ => None,
    }
}

/// Parses an amount with a unit into base units. Zero needs no unit.
fn amount(written: &DeValue<'_>, units: &[Unit], key: &Key) -> Result<u64, Complaint> {
    let kind = key.kind.plain();
    let found = described(written);
    let refused = || Complaint::new(format!("must be {}, not {found}", key.expects()));
    let amount = match written {
        _ if whole(written, 0..=0).is_some() => 0,
        DeValue::String(text) => units::parse(text, units).map_err(|bad| match bad {
            BadAmount::NoUnit => no_unit(written, units, key),
            BadAmount::UnknownUnit(",") => refused().help("write a fraction with a point, such as 1.5"),
            BadAmount::UnknownUnit(unit) => unknown_unit(text, unit, units),
            BadAmount::TooFine => {
                Complaint::new(format!("cannot be {found}: that is not a whole number of {}", units::names(units)[0]))
            }
            BadAmount::NoNumber | BadAmount::TooLarge => refused(),
        })?,
        DeValue::Integer(_) | DeValue::Float(_) => return Err(no_unit(written, units, key)),
        _ => return Err(refused()),
    };
    let range = match kind {
        Kind::Duration { min, max } => min.as_nanos()..=max.as_nanos(),
        Kind::Size { min, max } | Kind::SizeOrOff { min, max } => min.into()..=max.into(),
        _ => unreachable!("{kind:?} has no unit"),
    };
    if range.contains(&amount.into()) { Ok(amount) } else { Err(refused()) }
}

/// The complaint about an amount without a unit. Only a size can be assumed to be in bytes, and gets an example.
fn no_unit(written: &DeValue<'_>, units: &[Unit], key: &Key) -> Complaint {
    let found = described(written);
    let complaint = Complaint::new(format!("needs a unit, and {found} has none"));
    let default = key.start.or(key.default).unwrap_or_default();
    if let Kind::Duration { .. } = key.kind.plain() {
        return complaint.help(format!(
            "units are {}, as in `{} = \"{default}\"`",
            units::names(units).join(", "),
            key.name
        ));
    }
    let number = Some(found.trim_matches('"')).filter(|number| number.replace('_', "").parse::<f64>().is_ok());
    let bytes = number.and_then(|number| Value::read(&DeValue::String(format!("{number}B").into()), key).ok());
    let example = bytes.map_or_else(|| default.to_owned(), |value| value.to_string());
    complaint.help(format!("for example `{} = \"{example}\"`", key.name))
}

/// The complaint about an unknown or ambiguous unit. The hint lists every reading instead of picking one.
fn unknown_unit(text: &str, unit: &str, units: &[Unit]) -> Complaint {
    let names = units::names(units);
    let initial = |name: &str| name.chars().next().filter(|_| name != "B").map(|c| c.to_ascii_lowercase());
    let may_be: Vec<_> = names.iter().filter(|name| initial(name) == initial(unit)).collect();
    // Matches `k` and `Gb`, but not `Gbps`.
    let is_short = names.contains(&"KiB") && unit.len() <= 2;
    match text.trim().strip_suffix(unit).map(str::trim_end) {
        Some(number) if is_short && !may_be.is_empty() => {
            let forms: Vec<_> = may_be.iter().map(|name| format!("`{}{name}`", brief(number))).collect();
            Complaint::new(format!("has the unit `{}`, which has several meanings", brief(unit)))
                .help(format!("write {}", forms.join(" or ")))
        }
        _ => Complaint::new(format!("has an unknown unit `{}`", brief(unit)))
            .help(format!("units are {}", names.join(", "))),
    }
}
