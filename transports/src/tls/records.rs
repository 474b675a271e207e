//! The record layer of TLS 1.3 (RFC 8446, section 5), which encrypts and decrypts in place.
//!
//! rustls hands over its keys for this, as it does to the kernel's TLS. Its own record layer copies each byte five times on its
//! way, which takes as long as the cipher, and makes TCP dearer than QUIC.

use std::io;

use bytes::{BufMut, Bytes, BytesMut};
use quorumbench_protocols::Payload;
use ring::aead::{AES_128_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use rustls::{ConnectionTrafficSecrets, ExtractedSecrets};

use super::handshake::KeySchedule;

/// The most plaintext in a record (section 5.1).
pub(super) const MAX_PLAINTEXT_BYTES: usize = 16 << 10;
/// The longest record: its header, the plaintext with its type, and the tag.
pub(super) const MAX_RECORD_BYTES: usize = HEADER_BYTES + MAX_PLAINTEXT_BYTES + 1 + MAX_TAG_LEN;
const HEADER_BYTES: usize = 5;
/// Content types (appendix B.1).
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
/// The message `KeyUpdate`, which requests none in return (section 4.6.3).
const KEY_UPDATE: [u8; 5] = [24, 0, 0, 1, 0];
/// Records that one key of AES-GCM may encrypt (section 5.5).
const MAX_RECORDS_PER_KEY: u64 = 1 << 24;

/// The keys of an open session.
pub(super) struct RecordLayer {
    sending: Key,
    receiving: Key,
    schedule: KeySchedule,
}

impl RecordLayer {
    pub(super) fn new(secrets: ExtractedSecrets, schedule: KeySchedule) -> io::Result<Self> {
        Ok(Self { sending: Key::new(secrets.tx)?, receiving: Key::new(secrets.rx)?, schedule })
    }

    /// Returns the record with this plaintext, cut from an empty `chunk` that has room for it.
    pub(super) fn seal(&mut self, plaintext: &[&[u8]], chunk: &mut BytesMut) -> Bytes {
        self.sending.seal(APPLICATION_DATA, plaintext, chunk)
    }

    /// Changes the key for sending if it is used up, and returns the record that tells the peer.
    pub(super) fn update_key(&mut self) -> io::Result<Option<Bytes>> {
        if self.sending.sequence + 1 < MAX_RECORDS_PER_KEY {
            return Ok(None);
        }
        let record = self.sending.seal(HANDSHAKE, &[&KEY_UPDATE], &mut BytesMut::new());
        self.sending = Key::new(self.schedule.next_sending()?)?;
        Ok(Some(record))
    }

    /// Appends the plaintext of one whole record to `chunk`, which has room for the record.
    ///
    /// # Errors
    /// If the record is not the next one of the peer. The chunk may then hold some of its bytes.
    pub(super) fn open(&mut self, record: &Payload, chunk: &mut BytesMut) -> io::Result<()> {
        let len = record.len().checked_sub(HEADER_BYTES).ok_or(io::ErrorKind::InvalidData)?;
        let start = chunk.len();
        let mut header = [0; HEADER_BYTES];
        let mut unfilled = &mut header[..];
        for piece in record.pieces() {
            let (of_header, rest) = piece.split_at(unfilled.len().min(piece.len()));
            unfilled.put_slice(of_header);
            chunk.extend_from_slice(rest);
        }
        if header != header_of(len) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let nonce = self.receiving.next_nonce();
        let opened = self.receiving.cipher.open_in_place(nonce, Aad::from(header), &mut chunk[start..]);
        // No peer pads its records, so the last byte is the content type.
        match opened.map_err(|_| io::ErrorKind::InvalidData)?.split_last() {
            Some((&APPLICATION_DATA, plaintext)) => {
                let end = start + plaintext.len();
                chunk.truncate(end);
            }
            Some((&HANDSHAKE, message)) if message == KEY_UPDATE => {
                chunk.truncate(start);
                self.receiving = Key::new(self.schedule.next_receiving()?)?;
            }
            _ => return Err(io::ErrorKind::InvalidData.into()),
        }
        Ok(())
    }
}

/// The key of one direction.
struct Key {
    cipher: LessSafeKey,
    iv: [u8; NONCE_LEN],
    /// The number of the next record.
    sequence: u64,
}

impl Key {
    fn new((sequence, secrets): (u64, ConnectionTrafficSecrets)) -> io::Result<Self> {
        let (algorithm, key, iv) = match &secrets {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (&AES_128_GCM, key, iv),
            ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => (&CHACHA20_POLY1305, key, iv),
            _ => return Err(io::ErrorKind::Unsupported.into()),
        };
        let key = UnboundKey::new(algorithm, key.as_ref()).expect("rustls derives a key of the cipher's length");
        let iv = iv.as_ref().try_into().expect("an IV is as long as a nonce");
        Ok(Self { cipher: LessSafeKey::new(key), iv, sequence })
    }

    fn seal(&mut self, content_type: u8, plaintext: &[&[u8]], chunk: &mut BytesMut) -> Bytes {
        let header = header_of(plaintext.iter().map(|run| run.len()).sum::<usize>() + 1 + MAX_TAG_LEN);
        chunk.extend_from_slice(&header);
        plaintext.iter().for_each(|run| chunk.extend_from_slice(run));
        chunk.put_u8(content_type);
        let nonce = self.next_nonce();
        let tag = self.cipher.seal_in_place_separate_tag(nonce, Aad::from(header), &mut chunk[HEADER_BYTES..]);
        chunk.extend_from_slice(tag.expect("a record is far below the cipher's limit").as_ref());
        chunk.split().freeze()
    }

    /// Returns the IV, with the record's number added to its end by XOR (section 5.3).
    fn next_nonce(&mut self) -> Nonce {
        let mut nonce = self.iv;
        nonce[NONCE_LEN - 8..].iter_mut().zip(self.sequence.to_be_bytes()).for_each(|(byte, number)| *byte ^= number);
        self.sequence += 1;
        Nonce::assume_unique_for_key(nonce)
    }
}

/// Returns the header of an encrypted record with so many further bytes (section 5.2).
fn header_of(len: usize) -> [u8; HEADER_BYTES] {
    let [high, low] = (len as u16).to_be_bytes();
    [APPLICATION_DATA, 3, 3, high, low]
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use quorumbench_protocols::NodeId;
    use rustls::{CipherSuite, ServerConnection};

    use super::super::config::Configs;
    use super::super::handshake::Handshake;
    use super::*;
    use crate::quic::{Authority, Cipher};

    /// Returns our end of a session, and an ordinary server of rustls as the other.
    fn session(cipher: Cipher) -> (RecordLayer, ServerConnection) {
        let authority = Authority::new(1).expect("an authority");
        let configs = |id| Configs::new(&authority.admit(NodeId(id)).expect("credentials"), cipher).expect("valid");
        let mut ours = Handshake::connect(&configs(1), NodeId(0)).expect("a client");
        let mut theirs = ServerConnection::new(configs(0).server).expect("a server");
        while theirs.is_handshaking() {
            let response = ours.respond(&sent(&mut theirs)).expect("a valid handshake");
            receive(&mut theirs, &response);
        }
        let (secrets, schedule) = ours.finish(NodeId(0)).expect("node 0");
        (RecordLayer::new(secrets, schedule).expect("a known cipher"), theirs)
    }

    #[test]
    fn a_session_has_the_configured_cipher() {
        let negotiated = |cipher| session(cipher).1.negotiated_cipher_suite().map(|suite| suite.suite());
        assert_eq!(negotiated(Cipher::Aes128Gcm), Some(CipherSuite::TLS13_AES_128_GCM_SHA256));
        assert_eq!(negotiated(Cipher::ChaCha20), Some(CipherSuite::TLS13_CHACHA20_POLY1305_SHA256));
    }

    fn sent(server: &mut ServerConnection) -> Payload {
        let mut bytes = Vec::new();
        while server.wants_write() {
            server.write_tls(&mut bytes).expect("a vector grows");
        }
        Bytes::from(bytes).into()
    }

    fn receive(server: &mut ServerConnection, mut bytes: &[u8]) -> Vec<u8> {
        while !bytes.is_empty() {
            server.read_tls(&mut bytes).expect("it has room");
        }
        let mut plaintext = vec![0; server.process_new_packets().expect("valid records").plaintext_bytes_to_read()];
        server.reader().read_exact(&mut plaintext).expect("it is there");
        plaintext
    }

    #[test]
    fn rustls_reads_our_records_and_we_read_its_across_a_key_update() {
        for &cipher in Cipher::ALL {
            let (mut ours, mut theirs) = session(cipher);
            let chunk = &mut BytesMut::new();
            assert_eq!(receive(&mut theirs, &ours.seal(&[b"one", b"two"], chunk)), b"onetwo");
            assert!(ours.update_key().expect("a key").is_none());
            receive(&mut theirs, &ours.sending.seal(HANDSHAKE, &[&KEY_UPDATE], chunk));
            ours.sending = Key::new(ours.schedule.next_sending().expect("a secret")).expect("a key");
            assert_eq!(receive(&mut theirs, &ours.seal(&[b"three"], chunk)), b"three");

            theirs.writer().write_all(b"four").expect("taken");
            let record = sent(&mut theirs);
            let pieces = [record.slice(0, 3), record.slice(3, record.len() - 3)];
            let record = pieces.iter().flat_map(Payload::pieces).cloned().collect();
            ours.open(&record, chunk).expect("valid");
            assert_eq!(&chunk[..], b"four");
            assert!(ours.open(&record, chunk).is_err(), "a replay has the wrong number");
        }
    }

    #[test]
    fn a_key_that_is_used_up_is_replaced_at_both_ends() {
        let authority = Authority::new(1).expect("an authority");
        let configs = |id| Configs::new(&authority.admit(NodeId(id)).expect("credentials"), Cipher::default());
        let mut client = Handshake::connect(&configs(1).expect("valid"), NodeId(0)).expect("a client");
        let mut server = Handshake::accept(&configs(0).expect("valid")).expect("a server");
        let mut flight = Vec::new();
        while !server.is_finished() {
            flight = client.respond(&Bytes::from(flight).into()).expect("valid");
            flight = server.respond(&Bytes::from(flight).into()).expect("valid");
        }
        let [mut client, mut server] = [(client, 0), (server, 1)].map(|(handshake, peer)| {
            let (secrets, schedule) = handshake.finish(NodeId(peer)).expect("the right peer");
            RecordLayer::new(secrets, schedule).expect("a known cipher")
        });

        (client.sending.sequence, server.receiving.sequence) = (MAX_RECORDS_PER_KEY - 1, MAX_RECORDS_PER_KEY - 1);
        let chunk = &mut BytesMut::new();
        let update = client.update_key().expect("a key").expect("the old one is used up");
        for record in [update, client.seal(&[b"after"], chunk)] {
            server.open(&record.into(), chunk).expect("valid");
        }
        assert_eq!((&chunk[..], client.sending.sequence), (&b"after"[..], 1));
    }
}
