//! The keys of `[chain]`. Their values reach the protocols as settings.

use std::time::Duration;

use quorumbench_config::spec::keys::PROTOCOL;
use quorumbench_config::spec::keys::condition::Allows::{Name, Names};
use quorumbench_config::spec::keys::key::{Draft, Key, SECOND, axis, count, duration, table};
use quorumbench_config::spec::{Kind, Point, Value};
use quorumbench_protocols::Setting;

pub(super) const TENDERMINT: &str = "tendermint";
pub(super) const NAKAMOTO: &str = "nakamoto";

quorumbench_protocols::names! {
    /// The cryptography of Tendermint.
    Signatures {
        Ed25519 = "ed25519": "proposals and votes are signed with Ed25519, and blocks are named by SHA-256",
        None = "none": "nothing is signed, and blocks are named by a checksum",
    }
}

table! {
    Key::of_family;
    "chain" {
        /// the stake or mining power of replica 0; each other replica has 1
        WEIGHT = axis("weight", count(1, 1000), "1").given().when(&PROTOCOL, Names(is_chain)).applied_by(set_weight);
        /// the cryptography of proposals and votes; it costs no time in a simulation
        SIGNATURES = axis("signatures", Kind::Choice(Signatures::CHOICES), "ed25519")
            .when(&PROTOCOL, Name(TENDERMINT)).applied_by(|to, value| set(to, TENDERMINT, "signatures", value.to_setting()));
        /// the mean time between two blocks of all miners together
        INTERVAL = axis("interval", duration(Duration::from_micros(100), SECOND), "100ms").known_as("block_interval")
            .when(&PROTOCOL, Name(NAKAMOTO)).applied_by(|to, value| set(to, NAKAMOTO, "interval", value.to_setting()));
        /// the blocks after which a batch is acknowledged, counting its own
        CONFIRMATIONS = axis("confirmations", count(1, 1000), "6")
            .when(&PROTOCOL, Name(NAKAMOTO)).applied_by(|to, value| set(to, NAKAMOTO, "confirmations", value.to_setting()));
    }
}

/// Returns the share of the whole weight that replica 0 has.
pub(super) fn first_share(point: &Point) -> f64 {
    let weight = point.get::<u64>(&WEIGHT) as f64;
    weight / (weight + (point.cluster.replicas - 1) as f64)
}

fn is_chain(protocol: &str) -> bool {
    [TENDERMINT, NAKAMOTO].contains(&protocol)
}

/// Passes on the weight, and the keys of `[cluster]` that a miner reads.
fn set_weight(to: &mut Draft, value: &Value) {
    set(to, TENDERMINT, "weight", value.to_setting());
    set(to, NAKAMOTO, "weight", value.to_setting());
    set(to, NAKAMOTO, "liar", Setting::Text(to.point.byzantine().name().into()));
    set(to, NAKAMOTO, "kept-bytes", Setting::Count(to.point.cluster.snapshot_bytes));
}

fn set(to: &mut Draft, protocol: &str, name: &str, value: Setting) {
    if to.point.cluster.protocol.name() == protocol {
        to.point.settings = std::mem::take(&mut to.point.settings).with(name, value);
    }
}
