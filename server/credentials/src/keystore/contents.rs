//! The contents and the passwords of a keystore, in any format.

use rustls_pki_types::{CertificateDer, PrivateKeyDer};

/// The most iterations with which Java derives a key from a password.
pub const MAX_ITERATIONS: u32 = 5_000_000;

/// The contents of a keystore or a truststore.
#[derive(Default)]
pub struct Contents {
    /// The private keys.
    pub keys: Vec<PrivateKeyDer<'static>>,
    /// All certificates.
    pub certificates: Vec<CertificateDer<'static>>,
    /// The certificates that Java trusts: trusted entries and the certificate of each key, but not
    /// the issuers of those.
    pub trusted: Vec<CertificateDer<'static>>,
}

/// The passwords of a store.
#[derive(Clone, Copy)]
pub struct Passwords<'a> {
    /// The name of the setting with the store's password.
    pub setting: &'a str,
    /// The password of the whole store.
    pub store: Option<&'a str>,
    /// The password of the keys. `None` if the keys are not needed.
    pub key: Option<&'a str>,
    /// The most iterations for deriving a key from either. A damaged file could otherwise ask for
    /// hours.
    pub max_iterations: u32,
}
