//! The evaluation of conditions: whether a key has an effect, and the values that would give it one.

use crate::spec::keys::PROTOCOL;
use crate::spec::keys::condition::{Allows, Rule, when};
use crate::spec::keys::conditions::{WITH_COMMANDS, WITH_LOAD};
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{Kind, Value};
use crate::spec::settings::point::Point;
use crate::spec::settings::protocol::ProtocolName;

impl Key {
    /// Returns the conditions under which the key has an effect, the widest first. Each needs one rule that holds.
    pub(in crate::spec) fn clauses(&self) -> impl Iterator<Item = Vec<Rule>> {
        let mut all: Vec<_> = std::iter::successors(self.condition, |inner| inner.outer.copied()).collect();
        all.extend(self.needs_commands.then_some(if self.is_of_streams { WITH_LOAD } else { WITH_COMMANDS }));
        all.extend(self.is_own.then(|| when(&PROTOCOL, Allows::Name(self.section))));
        all.into_iter().rev().map(|condition| condition.rules().collect())
    }

    /// Returns whether the key has an effect at this point, whose earlier keys are set.
    pub(in crate::spec) fn applies_to(&self, point: &Point) -> bool {
        self.clauses().all(|any| any.iter().any(|rule| rule.holds(point)))
    }

    /// Returns whether the widest condition that this point breaks depends on the key `other`.
    pub(in crate::spec) fn is_hindered_by(&self, other: &Self, point: &Point) -> bool {
        let broken = self.clauses().find(|any| !any.iter().any(|rule| rule.holds(point)));
        broken.is_some_and(|rules| rules.iter().any(|rule| rule.key.coordinate == other.coordinate))
    }

    /// Returns whether the key's innermost condition depends on the protocol, directly or through other keys.
    pub fn asks_the_protocol(&self) -> bool {
        let decides = |rule: Rule| rule.key.coordinate == PROTOCOL.coordinate || rule.key.asks_the_protocol();
        self.condition.is_some_and(|condition| condition.rules().any(decides))
    }
}

impl Rule {
    fn holds(self, point: &Point) -> bool {
        // A rule on a key that is no axis holds at all points or at none, and was checked when the config was read.
        !self.key.axis || point.coordinate(self.key).is_some_and(|value| self.allows(value))
    }

    pub fn allows(self, value: &Value) -> bool {
        match (self.allows, value) {
            (Allows::Names(allows), Value::Choice(name)) => allows(name),
            (Allows::Name(allowed), Value::Choice(name)) => allowed == *name,
            (Allows::Names(_) | Allows::Name(_), _) => false,
            (Allows::AboveZero, value) => ![Value::Number(0.0), Value::Auto].contains(value),
            (Allows::Switch(is_on), value) => *value == Value::Switch(is_on),
            (Allows::Auto, value) => *value == Value::Auto,
            (Allows::Numbers, value) => *value != Value::Unlimited,
            (Allows::AboveDefault, value) => Some(value) != self.key.default_value().as_ref(),
        }
    }

    /// Describes the allowed values, to complete "set it to ...".
    pub fn allowed(self) -> String {
        match self.key.values() {
            Kind::Switch => self.allows(&Value::Switch(true)).to_string(),
            Kind::Regions => "round-trip times".into(),
            Kind::Choice(choices) => {
                // Protocols from elsewhere differ between builds, and are suggested only for their own keys.
                let is_guest = |name| ProtocolName::named(name).is_some_and(ProtocolName::is_guest);
                let choices =
                    choices.iter().filter(|choice| matches!(self.allows, Allows::Name(_)) || !is_guest(choice.name));
                let choices = choices.map(|choice| Value::Choice(choice.name));
                listed(&choices.filter(|value| self.allows(value)).collect::<Vec<_>>())
            }
            _ if matches!(self.allows, Allows::AboveZero) => "more than 0".into(),
            _ if matches!(self.allows, Allows::Auto) => Value::Auto.to_toml(),
            _ if matches!(self.allows, Allows::Numbers) => "a number".into(),
            _ => format!("more than {}", listed(self.key.default_value().as_slice())),
        }
    }
}

/// Formats the values as in a config, joined by "or".
pub(in crate::spec) fn listed(values: &[Value]) -> String {
    values.iter().map(Value::to_toml).collect::<Vec<_>>().join(" or ")
}
