//! The protocols of this program: those of the built-in families, and those that a [`Program`](crate::Program) adds.
//!
//! Every layer may import this folder, because released functions such as `Spec::parse` take no registry as an argument.

use std::sync::OnceLock;

mod card;

pub(crate) use card::{Card, Checker, OwnSetting, Role};

use crate::families::FAMILIES;

static CARDS: OnceLock<Vec<&'static Card>> = OnceLock::new();

/// Returns the cards of all protocols. From the first call on, none can be added.
pub(crate) fn cards() -> &'static [&'static Card] {
    CARDS.get_or_init(|| built_in().collect())
}

/// Returns the cards of the built-in families.
pub(crate) fn built_in() -> impl Iterator<Item = &'static Card> {
    FAMILIES.iter().flat_map(|family| family.protocols).copied()
}

/// Adds the cards of a program. Returns `false` if the registry is in use already.
pub(crate) fn add(cards: &[&'static Card]) -> bool {
    cards.is_empty() || CARDS.set(built_in().chain(cards.iter().copied()).collect()).is_ok()
}
