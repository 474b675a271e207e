//! Fuzz targets, one module for each. The crates' tests also run this code, without a fuzzer.

pub mod databases;
pub mod described;
pub mod frames;
pub mod framing;
pub mod inputs;
pub mod quic;
#[path = "../../transports/tests/support/relay.rs"]
mod relay;
pub mod replies;
pub mod wal;

/// Installs the families, whose keys and protocols the inputs name. A target calls this before its first input.
pub fn init() {
    quorumbench_cli::install_families(Vec::new());
}
