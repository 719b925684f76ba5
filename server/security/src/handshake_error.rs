//! The errors of TLS handshakes and SASL logins.

use std::io;
use std::sync::Arc;

use quipu_credentials::mapping_rules::MappingError;
use quipu_credentials::subject::UnreadableCertificate;

use crate::error::SecurityError;

/// The reason why the SASL login of a client has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoginError {
    #[error("sasl.oauthbearer.token.endpoint.url: {cause}")]
    TokenFile { cause: io::Error },
    #[error("the broker's challenge is not valid")]
    InvalidChallenge,
    #[error("the broker has not proved that it knows the user")]
    InvalidSignature,
    #[error("{cause}; is security.protocol right?")]
    Connection { cause: io::Error },
    #[error("sasl.mechanism is wrong: the listener offers the mechanisms {mechanisms:?}")]
    UnsupportedMechanism { mechanisms: Vec<String> },
    #[error("{message}")]
    Refused { message: String },
    #[error("{reason}")]
    Wire { reason: String },
    #[error(transparent)]
    Security(#[from] SecurityError),
}

/// The reason why a connection cannot be secured.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("the TLS handshake failed: {cause}")]
    Tls { cause: io::Error },
    #[error("{host}: {cause}")]
    InvalidHost { host: String, cause: tokio_rustls::rustls::pki_types::InvalidDnsNameError },
    #[error("the SASL login failed: {cause}")]
    Login { cause: LoginError },
    #[error("this listener needs TLS: correct the client's security.protocol")]
    ClientWithoutTls,
    #[error("its certificate has no subject")]
    MissingSubject,
    #[error("its certificate is not a node's; if it is, add User:{user} to super.users")]
    NotANode { user: String },
    #[error("it does not use TLS: give it quipu.peer.tls=require too")]
    NodeWithoutTls,
    /// The other side has left before its first byte.
    #[error("it closed the connection")]
    Closed,
    #[error(transparent)]
    Certificate(#[from] UnreadableCertificate),
    #[error(transparent)]
    Mapping(#[from] MappingError),
    /// The stores of the dynamic configs cannot be loaded.
    #[error(transparent)]
    Stores(#[from] Arc<SecurityError>),
}
