//! Lists to which the families of a program add.
//!
//! Shared code imports no family. Where it needs their keys, rules or metrics, it declares an [`Installed`] list, which the
//! program fills once, before it reads a config.

use std::ops::Deref;
use std::sync::OnceLock;

/// What the families of this program contribute to one place, in their order. It is empty in a process that installs none.
#[derive(Debug)]
pub struct Installed<T>(OnceLock<Vec<T>>);

impl<T> Installed<T> {
    pub const fn empty() -> Self {
        Self(OnceLock::new())
    }

    /// # Panics
    /// If the list has been read or filled already.
    pub fn fill(&self, items: impl Iterator<Item = T>) {
        assert!(self.0.set(items.collect()).is_ok(), "families are installed once, before anything reads them");
    }
}

impl<T> Deref for Installed<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        self.0.get_or_init(Vec::new)
    }
}
