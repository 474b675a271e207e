//! The name and version of this program, which may be somebody else's.

use std::env;
use std::sync::{LazyLock, OnceLock};

/// The name of the program that this crate builds.
pub const STOCK: &str = "quorumbench";

static NAME_AND_VERSION: OnceLock<(&str, &str)> = OnceLock::new();

/// Names this program. Only the first call counts.
pub fn set(name: &'static str, version: &'static str) {
    let _ = NAME_AND_VERSION.set((name, version));
}

/// Returns the name and version of a program that is built on this crate; `None` for the crate's own.
pub fn guest() -> Option<(&'static str, &'static str)> {
    NAME_AND_VERSION.get().copied().filter(|&(name, _)| name != STOCK)
}

pub fn name() -> &'static str {
    guest().map_or(STOCK, |(name, _)| name)
}

/// Returns the word that starts this program in a line to paste. A guest need not be installed, so it keeps the path that it
/// was started by.
pub fn command() -> &'static str {
    static TYPED: LazyLock<Option<String>> = LazyLock::new(|| env::args_os().next()?.into_string().ok());
    guest().and(TYPED.as_deref()).unwrap_or_else(name)
}

/// Puts this program's name into the commands of a text for users.
pub fn renamed(text: &str) -> String {
    text.replace(&format!("{STOCK} "), &format!("{} ", name()))
}
