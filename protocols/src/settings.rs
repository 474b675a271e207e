//! The values of a protocol's own keys in a config.

use std::fmt;
use std::time::Duration;

/// The values of a protocol's own keys at one point of an experiment. See [`Protocol::configure`](crate::Protocol::configure).
///
/// ```
/// use quorumbench_protocols::{Setting, Settings};
///
/// let settings = Settings::default().with("fan-out", Setting::Count(4));
/// assert_eq!(settings.count("fan-out"), Ok(4));
/// assert!(settings.switch("fan-out").is_err());
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Settings {
    values: Vec<(String, Setting)>,
}

/// The value of one key.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Setting {
    /// `true` or `false`.
    Switch(bool),
    /// A whole number, or a size in bytes.
    Count(u64),
    /// A number that may have a fraction.
    Number(f64),
    /// A length of time.
    Duration(Duration),
    /// A word.
    Text(String),
}

crate::names! {
    /// The time at which a leader tells its followers of a commit, in a protocol that lists
    /// [`Feature::CommitNotice`](crate::Feature::CommitNotice).
    #[non_exhaustive]
    CommitNotice {
        Piggyback = "piggyback": "with the next slot or heartbeat",
        Immediate = "immediate": "at once, in a message of its own if no slot is being sent",
    }
}

// Names of the settings that several protocols share. A protocol's own keys have no dot.
const COMMIT_NOTICE: &str = "cluster.commit_notice";
const ON_DISCONNECT: &str = "cluster.on_disconnect";
const TRAILING_SLOTS: &str = "cluster.trailing_slots";
const FOLLOWER_READS: &str = "reads.followers";

impl Settings {
    /// Sets the value of a key.
    #[must_use]
    pub fn with(mut self, name: &str, value: Setting) -> Self {
        self.values.retain(|(each, _)| each != name);
        self.values.push((name.to_owned(), value));
        self
    }

    /// Sets the time at which followers hear of a commit.
    #[must_use]
    pub fn with_commit_notice(self, notice: CommitNotice) -> Self {
        self.with(COMMIT_NOTICE, Setting::Text(notice.name().into()))
    }

    /// Returns the time at which followers hear of a commit; `None` leaves it to the protocol.
    pub fn commit_notice(&self) -> Option<CommitNotice> {
        CommitNotice::named(self.text(COMMIT_NOTICE).ok()?)
    }

    /// Sets whether a follower starts an election as soon as its leader's connection closes.
    #[must_use]
    pub fn with_election_on_disconnect(self, elects: bool) -> Self {
        self.with(ON_DISCONNECT, Setting::Switch(elects))
    }

    /// Returns whether a follower starts an election as soon as its leader's connection closes, in a protocol that lists
    /// [`Feature::OnDisconnect`](crate::Feature::OnDisconnect); `None` leaves it to the protocol.
    pub fn elects_on_disconnect(&self) -> Option<bool> {
        self.switch(ON_DISCONNECT).ok()
    }

    /// Sets the slots that the log keeps behind a snapshot. Without this it keeps a [window](crate::Config::window) of them.
    #[must_use]
    pub fn with_trailing_slots(self, slots: u64) -> Self {
        self.with(TRAILING_SLOTS, Setting::Count(slots))
    }

    pub(crate) fn trailing_slots(&self) -> Option<u64> {
        self.count(TRAILING_SLOTS).ok()
    }

    /// Sets whether followers of ZAB serve linearizable reads. Without this they do, whatever their [`Config`](crate::Config) says.
    #[must_use]
    pub fn with_follower_reads(self, serves: bool) -> Self {
        self.with(FOLLOWER_READS, Setting::Switch(serves))
    }

    pub(crate) fn follower_reads(&self) -> Option<bool> {
        self.switch(FOLLOWER_READS).ok()
    }

    /// Returns the value of a key whose default is `true` or `false`.
    pub fn switch(&self, name: &str) -> Result<bool, SettingError> {
        let Setting::Switch(is_on) = self.get(name)? else { return Err(mistyped(name, "a switch", "false")) };
        Ok(*is_on)
    }

    /// Returns the value of a key whose default is a whole number, or a size such as `64KiB` in bytes.
    pub fn count(&self, name: &str) -> Result<u64, SettingError> {
        let Setting::Count(count) = self.get(name)? else { return Err(mistyped(name, "a count", "4")) };
        Ok(*count)
    }

    /// Returns the value of a key whose default has a decimal point.
    pub fn number(&self, name: &str) -> Result<f64, SettingError> {
        let Setting::Number(number) = self.get(name)? else { return Err(mistyped(name, "a number", "0.5")) };
        Ok(*number)
    }

    /// Returns the value of a key whose default is a duration such as `10ms`.
    pub fn duration(&self, name: &str) -> Result<Duration, SettingError> {
        let Setting::Duration(duration) = self.get(name)? else { return Err(mistyped(name, "a duration", "10ms")) };
        Ok(*duration)
    }

    /// Returns the value of a key whose default is a word.
    pub fn text(&self, name: &str) -> Result<&str, SettingError> {
        let Setting::Text(text) = self.get(name)? else { return Err(mistyped(name, "a word", "eager")) };
        Ok(text)
    }

    fn get(&self, name: &str) -> Result<&Setting, SettingError> {
        let found = self.values.iter().find(|(each, _)| each == name).map(|(_, value)| value);
        found
            .ok_or_else(|| SettingError::new(name, "is read by the protocol, but not declared with `Program::setting`"))
    }
}

fn mistyped(name: &str, kind: &str, example: &str) -> SettingError {
    SettingError::new(name, format!("is read as {kind}, so its default must be one, such as \"{example}\""))
}

/// A value that the protocol cannot work with.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingError {
    /// The key's name, without its table.
    pub name: String,
    /// The rest of a sentence that begins with the key, such as "must be at least 1".
    pub reason: String,
}

impl SettingError {
    /// Refuses the value of the key `name`. The reason continues a sentence that begins with the key.
    pub fn new(name: &str, reason: impl Into<String>) -> Self {
        Self { name: name.to_owned(), reason: reason.into() }
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", self.name, self.reason)
    }
}

impl std::error::Error for SettingError {}
