//! Rules for the repository itself: its style, layers, manual, packages and promises.

mod ci;
mod dependencies;
#[cfg(feature = "fuzzing")]
mod fuzzed;
mod layers;
mod links;
mod manual;
mod packages;
mod stored;
mod tidy;
mod tutorial;
