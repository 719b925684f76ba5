//! The contents and the passwords of a keystore, in any format.

use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The contents of a keystore or a truststore.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) keys: Vec<PrivateKeyDer<'static>>,
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// The certificates that Java trusts: trusted entries and the certificate of each key, but not the issuers of those.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}

/// The passwords of a store.
#[derive(Clone, Copy)]
pub(super) struct Passwords<'a> {
    /// The name of the setting with the store's password.
    pub(super) setting: &'a str,
    pub(super) store: Option<&'a str>,
    /// `None` if the keys are not needed.
    pub(super) key: Option<&'a str>,
}
