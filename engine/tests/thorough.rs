//! The tests that need an optimised build:
//! `cargo test --release -p quorumbench --features thorough --test thorough -- --include-ignored`.

mod computed;
mod gossip_agreement;
mod protocol_costs;
#[cfg(feature = "browser")]
mod report_browser;
mod support;
