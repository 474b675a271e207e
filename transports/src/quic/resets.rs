//! State of a node's endpoint that survives a restart.

use std::sync::Arc;
use std::time::Duration;

use quinn_proto::{EndpointConfig, HashedConnectionIdGenerator};
use ring::hmac;

use super::options::MAX_MTU;

/// Creates the endpoint of the node with this `secret`. It accepts connections if it `is_dialled`.
///
/// A killed node closes no connections, and knows none of them after its restart. It answers their packets with a
/// stateless reset (RFC 9000, section 10.3), made with the same key as before, so its peers dial again at once.
/// Otherwise they would wait for [`QuicOptions::idle_timeout`](super::QuicOptions::idle_timeout).
///
/// quinn resets only connection ids that this endpoint could have issued, so their key must survive a restart too. It
/// is a separate key, because ids are public and their hash is weak.
pub(super) fn endpoint(secret: &[u8], is_dialled: bool) -> EndpointConfig {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, secret);
    let [resets, ids] = [&b"resets"[..], b"connection ids"].map(|what| hmac::sign(&secret, what));
    let mut config = EndpointConfig::new(Arc::new(hmac::Key::new(hmac::HMAC_SHA256, resets.as_ref())));
    let ids = u64::from_le_bytes(*ids.as_ref().first_chunk().expect("SHA-256 has more"));
    config
        .cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)))
        .max_udp_payload_size(MAX_MTU)
        .expect("as UDP allows it");
    if is_dialled {
        config.min_reset_interval(BETWEEN_RESETS);
    }
    config
}

/// All peers need a reset at the same time. That amplifies nothing: a reset is shorter than the packet that it answers,
/// whose id only this run's nodes know. Endpoints that accept no connections are excluded, because there quinn also
/// answers strangers' first packets.
const BETWEEN_RESETS: Duration = Duration::from_millis(1);
