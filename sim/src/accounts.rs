//! The users of simulated listeners with SASL, and their passwords.

use quipu_base::sasl::RealmError;
use quipu_base::sasl::mechanisms::{Mechanism, Realm};
use quipu_base::security::scram::{Credential, Scram};
use quipu_protocol::time::Timestamp;

/// The users.
pub const USERS: [&str; 3] = ["alice", "bob", "carol"];

/// Returns the password that a user always has for PLAIN, and mostly for SCRAM.
pub fn usual_password(user: &str) -> String {
    format!("{user}-usual")
}

/// Returns the password that a user sometimes has for SCRAM, and never for PLAIN.
pub fn other_password(user: &str) -> String {
    format!("{user}-other")
}

/// Returns the salt of a password. A claim recognizes the password of a credential by it.
pub fn salt(password: &str) -> Vec<u8> {
    format!("salt of {password}").into()
}

/// Returns a salted password. Only clients derive it, so a hash can replace PBKDF2, which takes
/// milliseconds.
pub fn salted(scram: Scram, password: &str) -> Vec<u8> {
    scram.hmac(password.as_bytes(), &salt(password))
}

/// The settings of a listener that offers PLAIN and SCRAM.
#[derive(Debug)]
pub struct SimRealm {
    mechanisms: [(Mechanism, i64); 3],
}

impl SimRealm {
    /// Creates a listener with this `connections.max.reauth.ms`.
    pub fn new(reauth_ms: u64) -> SimRealm {
        let offered =
            [Mechanism::Plain, Mechanism::Scram(Scram::Sha256), Mechanism::Scram(Scram::Sha512)];

        SimRealm { mechanisms: offered.map(|it| (it, reauth_ms as i64)) }
    }
}

impl Realm for SimRealm {
    fn mechanisms(&self) -> &[(Mechanism, i64)] {
        &self.mechanisms
    }

    fn verify_password(&self, user: &str, password: &str) -> bool {
        password == usual_password(user)
    }

    fn verify_bearer(&self, _: &str, _: Timestamp) -> Result<(String, Timestamp), RealmError> {
        unreachable!("the listener does not offer OAUTHBEARER")
    }

    fn nonce(&self) -> Result<[u8; 24], RealmError> {
        // No simulated client replays an exchange.
        Ok([0; 24])
    }

    fn token_credential(&self, _: Scram, _: &str) -> Credential {
        unreachable!("no simulated client has a delegation token")
    }
}
