//! Tests of the hosts' loop. [`driver`] runs it on a test clock, so that a busy machine changes no figure.

mod driver;
mod epidemics;
mod swim;

use crate::spec::{Point, Spec};

const MS: u64 = 1_000_000;
const SEED: u64 = 1;

/// Returns the only point of a config.
fn parse(text: &str) -> Point {
    let spec = Spec::parse(&format!("name = 'x'\n{text}"), "x", &[]).unwrap_or_else(|error| panic!("{error}"));
    spec.points().remove(0)
}
