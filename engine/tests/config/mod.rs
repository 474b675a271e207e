//! Configs: their parsing, their errors and their schemas.

mod inputs;
mod parsing;
mod schema;
mod spec_errors;
mod timeouts;
