//! The description of protocols from elsewhere in a manifest.

use serde_json::{Value as Json, json};

use crate::spec::{Point, ProtocolName};
use crate::text::program;

/// Adds the protocols from elsewhere that these points run to a manifest.
pub(super) fn add_guests(manifest: &mut Json, points: &[Point]) {
    for protocol in points.iter().map(|point| point.cluster.protocol).filter(|protocol| protocol.is_guest()) {
        manifest["protocols"][protocol.name()] = described_guest(protocol);
    }
}

/// Describes a protocol from elsewhere, so that a build without it can report the run.
fn described_guest(protocol: ProtocolName) -> Json {
    let card = protocol.card();
    let of_program = program::guest().map(|(name, version)| format!("{name} {version}"));
    json!({
        "purpose": card.purpose,
        "version": card.version.map(str::to_owned).or(of_program),
        "differences": card.differences,
        "features": card.features.iter().map(|feature| feature.name()).collect::<Vec<_>>(),
    })
}
