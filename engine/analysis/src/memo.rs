//! Values that are computed from a point's lines once, because each table and chart asks for them again.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

/// A value for each metric, by its name.
pub(super) struct Memo<T>(RefCell<BTreeMap<&'static str, T>>);

impl<T> Default for Memo<T> {
    fn default() -> Self {
        Self(RefCell::default())
    }
}

impl<T> fmt::Debug for Memo<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.borrow().keys()).finish()
    }
}

impl<T: Clone> Memo<T> {
    pub(super) fn get(&self, metric: &'static str, compute: impl FnOnce() -> T) -> T {
        self.0.borrow_mut().entry(metric).or_insert_with(compute).clone()
    }
}
