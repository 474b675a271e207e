//! Conditions on other keys, under which a key has an effect. Elsewhere its values make no points, and it keeps its default.

use crate::spec::keys::key::Key;

/// A condition of one or two rules, of which at least one must hold.
#[derive(Clone, Copy, Debug)]
pub struct Condition {
    rule: Rule,
    alternative: Option<Rule>,
    /// A wider condition that must hold too.
    pub(in crate::spec) outer: Option<&'static Self>,
}

/// A condition on the value of another key.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// The other key, in an earlier row.
    pub key: &'static Key,
    pub(in crate::spec) allows: Allows,
}

/// Values that satisfy a rule.
#[derive(Clone, Copy, Debug)]
pub enum Allows {
    /// Some of the names of a choice.
    Names(fn(&str) -> bool),
    /// A single name of a choice.
    Name(&'static str),
    /// Any value but the default, which stands for none.
    AboveDefault,
    /// Any number, but not `unlimited`.
    Numbers,
    /// Any share but zero.
    AboveZero,
    /// A position of a switch.
    Switch(bool),
    /// The value `auto`.
    Auto,
}

/// Creates the condition that `key` has one of these values.
pub const fn when(key: &'static Key, allows: Allows) -> Condition {
    Condition { rule: Rule { key, allows }, alternative: None, outer: None }
}

impl Condition {
    #[must_use]
    pub const fn or(self, key: &'static Key, allows: Allows) -> Self {
        assert!(self.alternative.is_none(), "a condition has at most two rules");
        Self { alternative: Some(Rule { key, allows }), ..self }
    }

    #[must_use]
    pub const fn within(self, outer: &'static Self) -> Self {
        Self { outer: Some(outer), ..self }
    }

    pub fn rules(self) -> impl Iterator<Item = Rule> {
        std::iter::once(self.rule).chain(self.alternative)
    }
}
