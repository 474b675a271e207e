//! The commands that were slow, had an error or failed, with those errors. Times count from the start of the window.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The setbacks of one client, or of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setbacks {
    pub commands: Vec<AffectedCommands>,
    /// The errors of each kind. Those of one kind differ only in their keys, ids and addresses.
    pub errors: BTreeMap<String, ErrorKind>,
}

/// Commands that were due in the same millisecond, and ended alike in the same millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AffectedCommands {
    pub due_ns: u64,
    pub ended_ns: u64,
    pub count: u32,
    pub outcome: CommandOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CommandOutcome {
    /// Succeeded without an error.
    Slow,
    /// Succeeded after an error.
    Retried,
    /// Turned away by a leader that sheds load.
    Shed,
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorKind {
    /// The text of the first such error.
    pub text: String,
    pub attempts: Vec<FailedAttempts>,
}

/// Attempts that failed in the same millisecond, of commands that were due in the same millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAttempts {
    pub due_ns: u64,
    pub at_ns: u64,
    pub count: u32,
    /// True if the commands have failed with them.
    pub is_final: bool,
}

impl Setbacks {
    pub fn add(&mut self, new: AffectedCommands) {
        /// Entries to look at: reads and writes of two milliseconds end in turn.
        const RECENT: usize = 4;
        let key = |it: &AffectedCommands| (it.due_ns / MS, it.ended_ns / MS, it.outcome);
        match self.commands.iter_mut().rev().take(RECENT).find(|old| key(old) == key(&new)) {
            Some(old) if old.wait_ns() >= new.wait_ns() => old.count += new.count,
            Some(old) => *old = AffectedCommands { count: old.count + new.count, ..new },
            None => self.commands.push(new),
        }
    }

    pub fn add_error(&mut self, text: &str, new: FailedAttempts) {
        let kind = self.errors.entry(kind_of(text));
        let attempts = &mut kind.or_insert_with(|| ErrorKind { text: text.into(), attempts: Vec::new() }).attempts;
        let key = |it: &FailedAttempts| (it.due_ns / MS, it.at_ns / MS, it.is_final);
        match attempts.last_mut().filter(|old| key(old) == key(&new)) {
            Some(old) => old.count += new.count,
            None => attempts.push(new),
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.commands.extend(&other.commands);
        for (kind, theirs) in &other.errors {
            let mine = self.errors.entry(kind.clone());
            mine.and_modify(|mine| mine.attempts.extend(&theirs.attempts)).or_insert_with(|| theirs.clone());
        }
    }

    /// Lists the time and the number of all failed attempts. A command that got no response has one.
    pub fn failed_attempts(&self) -> impl Iterator<Item = (u64, u64)> {
        let retried = self.errors.values().flat_map(|kind| &kind.attempts).filter(|it| !it.is_final);
        retried.map(|it| (it.at_ns, it.count.into())).chain(self.ended_as(CommandOutcome::Failed))
    }

    /// Lists the end and the number of the commands with an outcome.
    pub fn ended_as(&self, outcome: CommandOutcome) -> impl Iterator<Item = (u64, u64)> {
        self.commands.iter().filter(move |it| it.outcome == outcome).map(|it| (it.ended_ns, it.count.into()))
    }
}

impl AffectedCommands {
    pub const fn wait_ns(&self) -> u64 {
        self.ended_ns.saturating_sub(self.due_ns)
    }
}

/// Returns the text of an error without its long numbers and ids. Codes such as 503 and 57P01 stay.
fn kind_of(text: &str) -> String {
    const MAX_CODE_BYTES: usize = 5;
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-.:_".contains(c));
    words.filter(|word| word.len() <= MAX_CODE_BYTES || !word.contains(|c: char| c.is_ascii_digit())).collect()
}

const MS: u64 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_of_one_kind_if_only_their_ids_differ() {
        let mut setbacks = Setbacks::default();
        for text in
            ["503 for quorumbench-9f3a-17 at 10.0.0.1:80", "503 for quorumbench-9f3a-5 at 10.0.0.2:80", "500 for"]
        {
            setbacks.add_error(text, FailedAttempts { due_ns: 0, at_ns: 0, count: 1, is_final: false });
        }
        let kinds: Vec<_> = setbacks.errors.values().map(|kind| (&kind.text[..7], kind.attempts[0].count)).collect();
        assert_eq!(kinds, [("500 for", 1), ("503 for", 2)]);
    }
}
