//! The client's side of SCRAM (RFC 5802 and 7677), without channel binding.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use parking_lot::Mutex;
use ring::{digest, hmac, pbkdf2};

use crate::adapter::secret::random_number;
use crate::described::quoting::malformed;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mechanism {
    Sha1,
    Sha256,
}

/// The state of a login: send [`first_message`](Self::first_message), [`respond`](Self::respond) to the challenge, and
/// [`verify`](Self::verify) the server's last message.
pub(super) struct Scram {
    mechanism: Mechanism,
    password: String,
    nonce: String,
    /// The first message without its header.
    first_bare: String,
    /// The server's key, and the text that it must sign; `None` before the challenge.
    expected: Option<(hmac::Key, String)>,
}

impl Mechanism {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Sha1 => "SCRAM-SHA-1",
            Self::Sha256 => "SCRAM-SHA-256",
        }
    }

    fn algorithms(self) -> (hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Self::Sha1 => (hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, pbkdf2::PBKDF2_HMAC_SHA1),
            Self::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        }
    }
}

impl Scram {
    pub(super) fn new(mechanism: Mechanism, user: &str, password: &str) -> io::Result<Self> {
        Ok(Self::with_nonce(mechanism, user, password, format!("{:032x}", random_number()?)))
    }

    pub(super) fn first_message(&self) -> String {
        format!("n,,{}", self.first_bare)
    }

    pub(super) fn respond(&mut self, challenge: &[u8]) -> io::Result<String> {
        let invalid = || malformed("an invalid challenge of SCRAM", challenge);
        let text = str::from_utf8(challenge).map_err(|_| invalid())?;
        let field = |name| text.split(',').find_map(|field| field.strip_prefix(name)).ok_or_else(invalid);
        let (nonce, salt) = (field("r=")?, BASE64.decode(field("s=")?).map_err(|_| invalid())?);
        let iterations: NonZeroU32 = field("i=")?.parse().map_err(|_| invalid())?;
        if !nonce.starts_with(&self.nonce) || iterations.get() > MAX_ITERATIONS {
            return Err(invalid());
        }
        let (algorithm, _) = self.mechanism.algorithms();
        let salted = hmac::Key::new(algorithm, &self.salted_password(salt, iterations));
        let client_key = hmac::sign(&salted, b"Client Key");
        let stored_key = digest::digest(algorithm.digest_algorithm(), client_key.as_ref());
        let without_proof = format!("c=biws,r={nonce}");
        let signed = format!("{},{text},{without_proof}", self.first_bare);
        let signature = hmac::sign(&hmac::Key::new(algorithm, stored_key.as_ref()), signed.as_bytes());
        let proof: Vec<u8> = client_key.as_ref().iter().zip(signature.as_ref()).map(|(key, mask)| key ^ mask).collect();
        self.expected = Some((hmac::Key::new(algorithm, hmac::sign(&salted, b"Server Key").as_ref()), signed));
        Ok(format!("{without_proof},p={}", BASE64.encode(proof)))
    }

    /// Fails unless the server has proved that it knows the password.
    pub(super) fn verify(&self, message: &[u8]) -> io::Result<()> {
        let field = message.split(|&byte| byte == b',').find_map(|field| field.strip_prefix(b"v="));
        match (&self.expected, field.and_then(|field| BASE64.decode(field).ok())) {
            (Some((key, signed)), Some(signature)) if hmac::verify(key, signed.as_bytes(), &signature).is_ok() => {
                Ok(())
            }
            _ => Err(malformed("no proof that it knows the password", message)),
        }
    }

    fn with_nonce(mechanism: Mechanism, user: &str, password: &str, nonce: String) -> Self {
        // PostgreSQL uses a password that SASLprep refuses as it is.
        let password = stringprep::saslprep(password).map_or_else(|_| password.into(), Into::into);
        let first_bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        Self { mechanism, password, nonce, first_bare, expected: None }
    }

    /// Derives the key once for each salt. That takes milliseconds, which would count as downtime for each new connection.
    fn salted_password(&self, salt: Vec<u8>, iterations: NonZeroU32) -> Vec<u8> {
        type Inputs = (Mechanism, String, Vec<u8>, NonZeroU32);
        static KNOWN: Mutex<BTreeMap<Inputs, Vec<u8>>> = Mutex::new(BTreeMap::new());
        let mut known = KNOWN.lock();
        if known.len() > MAX_KNOWN_SALTS {
            known.clear();
        }
        let derive = |(mechanism, password, salt, iterations): &Inputs| {
            let (hmac, algorithm) = mechanism.algorithms();
            let mut key = vec![0; hmac.digest_algorithm().output_len()];
            pbkdf2::derive(algorithm, *iterations, salt, password.as_bytes(), &mut key);
            key
        };
        known.entry((self.mechanism, self.password.clone(), salt, iterations)).or_insert_with_key(derive).clone()
    }
}

/// Servers ask for 4,096 to 15,000 by default. A hostile one could otherwise keep a client busy for an hour.
const MAX_ITERATIONS: u32 = 1_000_000;
const MAX_KNOWN_SALTS: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
    const CHALLENGE: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

    fn scram() -> Scram {
        Scram::with_nonce(Mechanism::Sha256, "user", "pencil", NONCE.into())
    }

    #[test]
    fn the_example_of_rfc_7677_has_its_proof_and_only_its_signature() {
        let mut scram = scram();
        let response = scram.respond(CHALLENGE.as_bytes()).expect("a valid challenge");
        assert!(response.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="), "{response}");
        assert!(scram.verify(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=").is_ok());
        assert!(scram.verify(b"v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=").is_err());
    }

    #[test]
    fn a_challenge_with_another_nonce_or_endless_iterations_is_refused() {
        for (old, new) in [("r=rO", "r=xO"), ("i=4096", "i=4000000000"), ("i=4096", "i=0"), ("s=W", "s=!")] {
            assert!(scram().respond(CHALLENGE.replace(old, new).as_bytes()).is_err(), "{new}");
        }
    }
}
