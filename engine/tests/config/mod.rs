//! Configs: their parsing, their errors and their schemas.

mod bundled;
mod guesses;
mod ignored;
mod inputs;
mod parsing;
mod schema;
mod spec_errors;
mod tables;
mod timeouts;
