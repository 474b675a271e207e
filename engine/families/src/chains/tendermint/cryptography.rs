//! The signatures and hashes of validators. Keys follow from the replicas' ids, so they cost what real ones do, and are no
//! secret.

use quorumbench_protocols::tendermint::{BlockId, Cryptography};
use quorumbench_protocols::{NodeId, Payload, Settings};
use ring::digest::{Context, SHA256};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};

use super::super::keys::Signatures;

/// The keys that one validator knows. They are derived from the replicas' ids, so they are not secret.
#[derive(Debug)]
pub struct Keys {
    /// The own pair, and the public key of each replica; `None` without signatures.
    ed25519: Option<(Ed25519KeyPair, Vec<Vec<u8>>)>,
}

impl Cryptography for Keys {
    fn new(id: NodeId, replicas: usize, settings: &Settings) -> Self {
        let pair = |id: usize| Ed25519KeyPair::from_seed_unchecked(&[id as u8; 32]).expect("a seed of 32 bytes");
        let all = || (0..replicas).map(|id| pair(id).public_key().as_ref().to_vec()).collect();
        let signs = settings.text("signatures") == Ok(Signatures::Ed25519.name());
        Self { ed25519: signs.then(|| (pair(id.0 as usize), all())) }
    }

    fn digest(&self, block: &Payload) -> BlockId {
        let mut id = [1; 32];
        if self.ed25519.is_some() {
            let mut context = Context::new(&SHA256);
            block.pieces().iter().for_each(|piece| context.update(piece));
            id.copy_from_slice(context.finish().as_ref());
        } else {
            let checksum = block.pieces().iter().fold(0, |checksum, piece| crc32c::crc32c_append(checksum, piece));
            id[..4].copy_from_slice(&checksum.to_le_bytes());
        }
        id
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.ed25519.as_ref().map_or([0; 64], |(own, _)| own.sign(message).as_ref().try_into().expect("64 bytes"))
    }

    fn verify(&self, signer: NodeId, message: &[u8], signature: &[u8; 64]) -> bool {
        self.ed25519.as_ref().is_none_or(|(_, all)| {
            UnparsedPublicKey::new(&ED25519, &all[signer.0 as usize]).verify(message, signature).is_ok()
        })
    }
}
