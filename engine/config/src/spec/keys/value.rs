//! Values of keys: their kinds, their text, and their conversion to the types of fields.

use std::any::type_name;
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorumbench_node::relays::Topology;
use quorumbench_node::settings::units::{duration_text, limit_text, size_text};
use quorumbench_node::settings::{Keys, Payloads, SyncTimes};
use quorumbench_protocols::Setting;
use quorumbench_protocols::names::Choice;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

use crate::spec::settings::regions::{MAX_PLACES, Regions};

/// Type and range of a key's values. Its text completes "must be ...".
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// A word that can be part of a folder's name.
    Label {
        /// Most characters.
        max: usize,
    },
    /// A name from a fixed set.
    Choice(&'static [Choice]),
    /// A whole number in an inclusive range.
    Count {
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
    /// A number in an inclusive range.
    Number {
        /// The minimum.
        min: f64,
        /// The maximum.
        max: f64,
    },
    /// A duration in an inclusive range, with a unit.
    Duration {
        /// The minimum.
        min: Duration,
        /// The maximum.
        max: Duration,
    },
    /// A size in an inclusive range, with a unit.
    Size {
        /// The least, in bytes.
        min: u64,
        /// The most, in bytes.
        max: u64,
    },
    /// Size of a quorum: a whole number from 1 to the maximum, or `majority`.
    Quorum {
        /// The maximum.
        max: u64,
    },
    /// An upper limit: a whole number in an inclusive range, or `unlimited`.
    Limit {
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
    /// A size in an inclusive range, or `off`.
    SizeOrOff {
        /// The least, in bytes.
        min: u64,
        /// The most, in bytes.
        max: u64,
    },
    /// A duration, or `off`.
    DurationOrOff { min: Duration, max: Duration },
    /// An IP address.
    Address,
    /// A distribution of keys.
    Keys,
    /// Regions and the round-trip times between them, or `off`.
    Regions,
    /// `true` or `false`.
    Switch,
    /// A folder, or `auto`.
    Folder,
    /// A name from a fixed set, or a replica's id.
    Target(&'static [&'static str]),
    /// A replica's id, the name of a region, or `auto`.
    Leader,
    /// A duration, percentiles of one, or a file of fio with them.
    SyncTimes {
        /// The maximum of a single duration.
        max: Duration,
    },
    /// A size, or a mix of sizes.
    Payloads {
        /// The most, in bytes.
        max: u64,
    },
    /// `auto`, or regions in an order, whose list is one value.
    Places,
    /// `off`, or a workload of YCSB by its name or file.
    Ycsb,
    /// `off`, or a topology of relays.
    Relays,
    /// Any word, which stays as it is written.
    Word,
    /// Likewise, but the shortest form of a duration counts as that duration.
    WordOrDuration {
        /// The maximum of a duration.
        max: Duration,
    },
}

impl Kind {
    /// Returns the kind of a single amount or name among the values, such as a size for [`Self::Payloads`].
    #[must_use]
    pub const fn plain(self) -> Self {
        match self {
            Self::SyncTimes { max } | Self::WordOrDuration { max } => Self::Duration { min: Duration::ZERO, max },
            Self::DurationOrOff { min, max } => Self::Duration { min, max },
            Self::Payloads { max } => Self::Size { min: 0, max },
            Self::Word => Self::Label { max: MAX_WORD },
            _ => self,
        }
    }

    /// Returns whether a value keeps its spelling.
    pub(in crate::spec) const fn is_verbatim(self) -> bool {
        matches!(self, Self::Word | Self::WordOrDuration { .. })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sizes = |min, max| format!("from {} to {}", size_text(min), size_text(max));
        match *self {
            Self::Label { max } => write!(f, "1 to {max} letters, digits, `-`, `_` or `.`"),
            Self::Choice(choices) => {
                let names: Vec<_> = choices.iter().map(|choice| choice.name).collect();
                write!(f, "one of {}", names.join(", "))
            }
            Self::Count { min, max } => write!(f, "a whole number from {min} to {max}"),
            Self::Number { min, max } => write!(f, "a number from {min} to {max}"),
            Self::Duration { min, max } => {
                write!(f, "a duration from {} to {}", duration_text(min), limit_text(max))
            }
            Self::Size { min, max } => write!(f, "a size {}", sizes(min, max)),
            Self::Quorum { max } => write!(f, "`majority` or a whole number from 1 to {max}"),
            Self::Limit { min, max } => write!(f, "`unlimited` or a whole number from {min} to {max}"),
            Self::DurationOrOff { .. } => write!(f, "`off` or {}", self.plain()),
            Self::SizeOrOff { min, max } => write!(f, "`off` or a size {}", sizes(min, max)),
            Self::Address => write!(f, "an IP address such as 127.0.0.1"),
            Self::Keys => write!(
                f,
                "`uniform:KEYS`, `zipf:KEYS:EXPONENT`, `latest:KEYS:EXPONENT`, `hotspot:KEYS:HOT_KEYS:HOT_COMMANDS` or \
                 `scrambled:KEYS`"
            ),
            Self::Regions => {
                write!(f, "`off`, round-trip times such as `a-b 68ms, a-c 145ms, b-c 205ms`, or a file with a table")
            }
            Self::Switch => write!(f, "`true` or `false`"),
            Self::Folder => {
                write!(f, "`auto` or a path, of at most {MAX_PATH} bytes and without quotes or backslashes")
            }
            Self::Target(names) => write!(f, "one of {} or a replica's id", names.join(", ")),
            Self::Leader => write!(f, "`auto`, a replica's id or the name of a region"),
            Self::SyncTimes { .. } => {
                write!(f, "{}, percentiles such as `p50 1ms, p99 8ms`, or a file of fio's output", self.plain())
            }
            Self::Payloads { .. } => write!(f, "{}, or a mix such as `99% 200B + 1% 1MB`", self.plain()),
            Self::Places => write!(f, "`auto` or up to {MAX_PLACES} regions, as a list or as `a+a+b`"),
            Self::Ycsb => write!(
                f,
                "`off`, `workloada` to `workloadd`, `workloadf` or a file's path; properties such as \
                 `recordcount=100000` may follow"
            ),
            Self::Relays => write!(
                f,
                "`off`, `tree:F`, `chain`, `thrifty`, `rotating:F` or `regions`, with a fan-out F from 1 to {}",
                Topology::MAX_FAN_OUT
            ),
            Self::Word | Self::WordOrDuration { .. } => {
                write!(f, "a word of 1 to {MAX_WORD} letters, digits and `{WORD_SIGNS}`")
            }
        }
    }
}

/// A valid value of a key. Equal values compare equal however they were written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// A [`Kind::Label`], the region's name of a [`Kind::Leader`], a fault's [`Kind::Target`] of several nodes, the
    /// percentiles of a disk's syncs, the regions of nodes, a mix of payloads, a workload of YCSB, or a topology
    /// of relays.
    Label(String),
    /// A name from a [`Kind::Choice`] or [`Kind::Target`].
    Choice(#[serde(deserialize_with = "interned")] ChoiceName),
    /// A number from a [`Kind::Count`], [`Kind::Quorum`] or [`Kind::Limit`], or the replica's id of a [`Kind::Target`] or
    /// [`Kind::Leader`].
    Count(u64),
    /// A [`Kind::Limit`] of `unlimited`.
    Unlimited,
    /// A [`Kind::Quorum`] of `majority`.
    Majority,
    /// A [`Kind::Number`].
    Number(f64),
    /// A [`Kind::Duration`].
    Duration(Duration),
    /// A [`Kind::Size`] or [`Kind::SizeOrOff`], in bytes.
    Size(u64),
    /// `off`, for a [`Kind::SizeOrOff`], [`Kind::DurationOrOff`] or [`Kind::Regions`].
    Off,
    /// A [`Kind::Address`].
    Address(IpAddr),
    /// A [`Kind::Keys`].
    Keys(Keys),
    /// A [`Kind::Regions`].
    Regions(Regions),
    /// A [`Kind::Switch`].
    Switch(bool),
    /// A [`Kind::Folder`].
    Folder(String),
    /// `auto`, for a [`Kind::Folder`], a [`Kind::Leader`] or `load.rate`.
    Auto,
}

/// Serde would borrow a plain `&str` from its input, which does not live that long.
type ChoiceName = &'static str;

/// Reads the name of a choice that another process has sent. Each name is allocated once.
fn interned<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ChoiceName, D::Error> {
    static NAMES: Mutex<BTreeSet<ChoiceName>> = Mutex::new(BTreeSet::new());
    let name = String::deserialize(deserializer)?;
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let name = names.get(name.as_str()).copied().unwrap_or_else(|| name.leak());
    names.insert(name);
    Ok(name)
}

/// Writes the text that a config has between the quotes.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Label(text) => f.write_str(text),
            Self::Choice(name) => f.write_str(name),
            Self::Count(count) => write!(f, "{count}"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Duration(duration) => f.write_str(&duration_text(*duration)),
            Self::Size(bytes) => f.write_str(&size_text(*bytes)),
            Self::Majority => f.write_str(MAJORITY),
            Self::Unlimited => f.write_str(UNLIMITED),
            Self::Off => f.write_str(OFF),
            Self::Address(address) => write!(f, "{address}"),
            Self::Keys(keys) => write!(f, "{keys}"),
            Self::Regions(regions) => write!(f, "{regions}"),
            Self::Switch(on) => write!(f, "{on}"),
            Self::Folder(path) => f.write_str(path),
            Self::Auto => f.write_str(AUTO),
        }
    }
}

impl Value {
    /// Converts to JSON: numbers stay numbers, without a decimal point if whole; everything else becomes text.
    pub fn to_json(&self) -> Json {
        match *self {
            Self::Count(count) => count.into(),
            Self::Number(number) if number.fract() == 0.0 && number.abs() < EXACT => (number as i64).into(),
            Self::Number(number) => number.into(),
            Self::Switch(on) => on.into(),
            _ => self.to_string().into(),
        }
    }

    /// Converts to TOML.
    pub fn to_toml(&self) -> String {
        match self {
            Self::Count(_) | Self::Number(_) | Self::Switch(_) => self.to_string(),
            _ => toml::Value::from(self.to_string()).to_string(),
        }
    }

    pub(in crate::spec) fn of_payloads(mix: &Payloads) -> Self {
        if mix.is_constant() { Self::Size(mix.largest() as u64) } else { Self::Label(mix.to_string()) }
    }

    /// Converts the value of a protocol's own key.
    pub fn to_setting(&self) -> Setting {
        match *self {
            Self::Switch(is_on) => Setting::Switch(is_on),
            Self::Count(count) | Self::Size(count) => Setting::Count(count),
            Self::Number(number) => Setting::Number(number),
            Self::Duration(duration) => Setting::Duration(duration),
            _ => Setting::Text(self.to_string()),
        }
    }

    /// Converts to the type of a field. Panics on a value of another kind, which is a bug in the table of keys.
    pub fn get<T: FromValue>(&self) -> T {
        T::from_value(self).unwrap_or_else(|| unreachable!("{self:?} is no {}", type_name::<T>()))
    }

    pub(in crate::spec) fn count(&self) -> usize {
        self.get()
    }

    pub(in crate::spec) fn duration(&self) -> Duration {
        self.get()
    }
}

/// The type of a field that a key sets.
pub trait FromValue: Sized {
    /// Returns `None` for a value of another kind.
    fn from_value(value: &Value) -> Option<Self>;
}

/// Implements [`FromValue`] for each type, from the values that match its pattern.
#[macro_export]
macro_rules! from_value {
    ($($type:ty: $pattern:pat => $field:expr;)+) => {$(
        impl $crate::spec::keys::value::FromValue for $type {
            fn from_value(value: &$crate::spec::Value) -> Option<Self> {
                if let $pattern = value { Some($field) } else { None }
            }
        }
    )+};
}
pub use from_value;

from_value! {
    bool: Value::Switch(on) => *on;
    u16: Value::Count(count) => *count as Self;
    u32: Value::Count(count) => *count as Self;
    u64: Value::Count(number) | Value::Size(number) => *number;
    usize: Value::Count(number) | Value::Size(number) => *number as Self;
    f64: Value::Number(number) => *number;
    Duration: Value::Duration(duration) => *duration;
    String: Value::Label(text) => text.clone();
    PathBuf: Value::Folder(path) => path.into();
    IpAddr: Value::Address(address) => *address;
    Keys: Value::Keys(keys) => *keys;
    Topology: Value::Label(text) => Self::parse(text)?;
    Regions: Value::Regions(regions) => regions.clone();
}

impl FromValue for Payloads {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Label(text) => Self::parse(text, u64::MAX).ok(),
            _ => usize::from_value(value).map(Self::constant),
        }
    }
}

impl FromValue for SyncTimes {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Label(text) => Self::parse(text).ok(),
            _ => Duration::from_value(value).map(Self::constant),
        }
    }
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Off | Value::Auto | Value::Majority | Value::Unlimited => Some(None),
            _ => T::from_value(value).map(Some),
        }
    }
}

/// The value that makes a [`Kind::Quorum`] follow the number of replicas.
pub(in crate::spec) const MAJORITY: &str = "majority";

/// The value that removes a [`Kind::Limit`].
pub(in crate::spec) const UNLIMITED: &str = "unlimited";

/// The value that leaves a [`Kind::Folder`] or [`Kind::Leader`] to the program.
pub const AUTO: &str = "auto";

/// The most bytes of a [`Kind::Word`], and its characters besides letters and digits.
pub(in crate::spec) const MAX_WORD: usize = 128;
pub(in crate::spec) const WORD_SIGNS: &str = "-_.+:/@";

/// Longest path, in bytes.
pub(in crate::spec) const MAX_PATH: usize = 1024;

/// The value that switches off a [`Kind::SizeOrOff`], [`Kind::DurationOrOff`] or [`Kind::Regions`].
pub(in crate::spec) const OFF: &str = "off";

/// Whole numbers below this are exact as `f64`, and for JSON parsers that use it.
pub(in crate::spec) const EXACT: f64 = 9_007_199_254_740_992.0;
