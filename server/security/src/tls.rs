//! Both ends of TLS with rustls, which has only TLS 1.2 and 1.3, and only suites with forward
//! secrecy and AEAD.

use std::future::Future;
use std::sync::Arc;

use quipu_base::config::value_validation::words;
use quipu_credentials::subject::{Subject, UnreadableCertificate};
use quipu_transport::security::HandshakeFailure;
use quipu_transport::security::{Handshake, Socket};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::{ClientConfig, CommonState, Error, ServerConfig, SupportedCipherSuite};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::buffered_socket::BufferedSocket;
use crate::error::SecurityError;
use crate::handshake_error::HandshakeError;
use crate::handshake_error::LoginError;
use crate::own_certificate::Identity;
use crate::settings::SecuritySettings;
use crate::trust::Trust;
use crate::trust::signatures::ring_provider;
use crate::verifiers::{ClientVerifier, ServerVerifier};
use crate::x509_fields::Role;

/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;

/// A secured socket, and the subject of the other side's certificate.
pub(crate) type Secured = (Box<dyn Socket>, Option<Subject>);

/// Whether a client must show a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Returns the cryptography that `ssl.enabled.protocols` and `ssl.cipher.suites` allow.
pub(crate) fn provider(settings: &SecuritySettings) -> Result<Arc<CryptoProvider>, SecurityError> {
    let allows =
        |name, word: &str| settings.get(name).is_none_or(|list| words(list).any(|one| one == word));
    let mut provider = ring_provider();
    provider.cipher_suites.retain(|suite| {
        let version =
            if matches!(suite, SupportedCipherSuite::Tls13(_)) { "TLSv1.3" } else { "TLSv1.2" };
        let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
        allows("ssl.enabled.protocols", version) && allows("ssl.cipher.suites", &name)
    });
    if provider.cipher_suites.is_empty() {
        return Err(SecurityError::NoCipherSuite);
    }

    Ok(Arc::new(provider))
}

fn unusable(error: Error) -> SecurityError {
    SecurityError::CipherSuites { cause: error }
}

pub(crate) fn server(
    settings: &SecuritySettings,
    own: &Identity,
    auth: ClientAuth,
) -> Result<ServerConfig, SecurityError> {
    let builder = ServerConfig::builder_with_provider(provider(settings)?);
    let builder = builder.with_safe_default_protocol_versions().map_err(unusable)?;

    let builder = if auth == ClientAuth::None {
        builder.with_no_client_auth()
    } else {
        let trust = Trust::load(settings, Role::Client)?;
        let is_required = auth == ClientAuth::Required;
        builder.with_client_cert_verifier(Arc::new(ClientVerifier { trust, is_required }))
    };

    // A resumed session would outlive its certificate.
    let mut config = builder.with_cert_resolver(own.resolver());
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

pub(crate) fn client(settings: &SecuritySettings) -> Result<ClientConfig, SecurityError> {
    let verifier = ServerVerifier {
        trust: Some(Trust::load(settings, Role::Server)?),
        checks_host: settings.given("ssl.endpoint.identification.algorithm") != Some(""),
    };

    client_with(settings, verifier, Identity::load(settings, Role::Client)?)
}

pub(crate) fn client_with(
    settings: &SecuritySettings,
    verifier: ServerVerifier,
    own: Option<Identity>,
) -> Result<ClientConfig, SecurityError> {
    let builder = ClientConfig::builder_with_provider(provider(settings)?);
    let builder = builder.with_safe_default_protocol_versions().map_err(unusable)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));

    Ok(match own {
        Some(own) => builder.with_client_cert_resolver(own.resolver()),
        None => builder.with_no_client_auth(),
    })
}

/// Returns a handshake in the form that the shell takes.
pub(crate) fn handshake<'a, T>(
    steps: impl Future<Output = Result<T, HandshakeError>> + Send + 'a,
) -> Handshake<'a, T> {
    Box::pin(async {
        steps.await.map_err(|error| match error {
            HandshakeError::Closed => HandshakeFailure::Left,
            HandshakeError::Login {
                cause: LoginError::Refused { .. } | LoginError::UnsupportedMechanism { .. },
            } => HandshakeFailure::LoginRefused(error.into()),
            error => HandshakeFailure::Rejected(error.into()),
        })
    })
}

/// Waits for the first byte of a connection. Returns the socket, and whether a TLS handshake
/// begins.
pub(crate) async fn sniff(
    socket: Box<dyn Socket>,
) -> Result<(Box<dyn Socket>, bool), HandshakeError> {
    let mut socket = BufferedSocket::new(socket);
    let first = socket.peek().await.ok_or(HandshakeError::Closed)?;

    Ok((Box::new(socket), first == HANDSHAKE))
}

pub(crate) async fn accept(
    config: Arc<ServerConfig>,
    socket: Box<dyn Socket>,
) -> Result<Secured, HandshakeError> {
    let stream = TlsAcceptor::from(config)
        .accept(socket)
        .await
        .map_err(|cause| HandshakeError::Tls { cause })?;
    let subject = subject(stream.get_ref().1)?;
    Ok((Box::new(stream), subject))
}

pub(crate) async fn connect(
    config: Arc<ClientConfig>,
    host: &str,
    socket: Box<dyn Socket>,
) -> Result<Secured, HandshakeError> {
    let name = ServerName::try_from(host.to_string())
        .map_err(|cause| HandshakeError::InvalidHost { host: host.to_string(), cause })?;
    let stream = TlsConnector::from(config).connect(name, BufferedSocket::new(socket)).await;
    let stream = stream.map_err(|cause| HandshakeError::Tls { cause })?;
    let subject = subject(stream.get_ref().1)?;
    Ok((Box::new(stream), subject))
}

fn subject(connection: &CommonState) -> Result<Option<Subject>, UnreadableCertificate> {
    connection.peer_certificates().and_then(<[_]>::first).map(|own| Subject::of(own)).transpose()
}
