//! The arithmetic of SCRAM (RFC 5802), and the credential that a broker stores in place of a
//! password.

use std::fmt;
use std::ops::RangeInclusive;

use hmac::digest::KeyInit;
use hmac::{Hmac, Mac};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256, Sha512};
use subtle::ConstantTimeEq;

/// The numbers of iterations that Kafka accepts. The lowest is the default.
pub const ITERATIONS: RangeInclusive<i32> = 4096..=16384;
/// The most bytes of a user's name, and of a salt.
const MAX_BYTES: usize = 500;

/// A variant of SCRAM, with its number in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scram {
    /// SCRAM-SHA-256.
    Sha256 = 1,
    /// SCRAM-SHA-512.
    Sha512 = 2,
}

/// What a broker knows of a password. It is not enough to log in with.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// The salt.
    pub salt: Vec<u8>,
    /// The number of iterations.
    pub iterations: i32,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential").finish_non_exhaustive()
    }
}

impl Scram {
    /// Both variants.
    pub const ALL: [Scram; 2] = [Scram::Sha256, Scram::Sha512];

    /// Returns the name of the SASL mechanism.
    pub fn name(self) -> &'static str {
        match self {
            Scram::Sha256 => "SCRAM-SHA-256",
            Scram::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the variant with this name.
    pub fn named(name: &str) -> Option<Scram> {
        Scram::ALL.into_iter().find(|scram| scram.name() == name)
    }

    /// Returns the variant with this number.
    pub fn from_code(code: i8) -> Option<Scram> {
        Scram::ALL.into_iter().find(|scram| *scram as i8 == code)
    }

    /// Returns the hash of these bytes.
    pub fn hash(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Scram::Sha256 => Sha256::digest(bytes).to_vec(),
            Scram::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    /// Returns the HMAC of a message.
    pub fn hmac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        fn sign<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
            let mac = <M as Mac>::new_from_slice(key).expect("HMAC takes keys of any length");
            mac.chain_update(message).finalize().into_bytes().to_vec()
        }

        match self {
            Scram::Sha256 => sign::<Hmac<Sha256>>(key, message),
            Scram::Sha512 => sign::<Hmac<Sha512>>(key, message),
        }
    }

    /// Returns the salted password. This takes milliseconds.
    pub fn salted(self, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
        let password = password.as_bytes();
        let rounds = iterations.unsigned_abs();
        match self {
            Scram::Sha256 => {
                pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, rounds).to_vec()
            }
            Scram::Sha512 => {
                pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, rounds).to_vec()
            }
        }
    }

    /// Returns the credential of a salted password.
    pub fn credential(self, salted: &[u8], salt: &[u8], iterations: i32) -> Credential {
        let stored_key = self.hash(&self.hmac(salted, b"Client Key"));
        Credential {
            salt: salt.to_vec(),
            iterations,
            stored_key,
            server_key: self.hmac(salted, b"Server Key"),
        }
    }

    /// Returns a client's proof for the messages of an exchange, and the signature that the server
    /// must answer with.
    pub fn prove(self, salted: &[u8], messages: &str) -> (Vec<u8>, Vec<u8>) {
        let client_key = self.hmac(salted, b"Client Key");
        let proof = xor(&client_key, &self.hmac(&self.hash(&client_key), messages.as_bytes()));
        (proof, self.hmac(&self.hmac(salted, b"Server Key"), messages.as_bytes()))
    }

    /// Checks a client's proof in constant time. Returns the server's signature if it is right.
    pub fn verify(self, credential: &Credential, messages: &str, proof: &[u8]) -> Option<Vec<u8>> {
        let Credential { stored_key, server_key, .. } = credential;
        let client_key = xor(proof, &self.hmac(stored_key, messages.as_bytes()));
        let is_right =
            bool::from(self.hash(&client_key).ct_eq(stored_key)) && proof.len() == stored_key.len();
        is_right.then(|| self.hmac(server_key, messages.as_bytes()))
    }
}

/// The reason why a SCRAM credential cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The number of iterations is not in [`ITERATIONS`].
    #[error("iterations must be from {} to {}", ITERATIONS.start(), ITERATIONS.end())]
    Iterations,
    /// The name or the salt is empty or too long.
    #[error("a user's name and salt must each have 1 to {MAX_BYTES} bytes")]
    NameOrSaltSize,
}

/// Checks what is stored about a user, apart from the password.
pub fn check(user: &str, salt: &[u8], iterations: i32) -> Result<(), CredentialError> {
    if !ITERATIONS.contains(&iterations) {
        return Err(CredentialError::Iterations);
    }
    match [user.len(), salt.len()].iter().all(|bytes| (1..=MAX_BYTES).contains(bytes)) {
        true => Ok(()),
        false => Err(CredentialError::NameOrSaltSize),
    }
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}
