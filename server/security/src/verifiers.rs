//! The checks of the other side's certificate, in the form that rustls calls during a handshake.

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::trust::Trust;
use crate::trust::normalized::NormalizedChain;
use crate::trust::signatures::ALGORITHMS;
use crate::x509_fields::{self, Role};

type Signed = Result<HandshakeSignatureValid, Error>;

#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) trust: Trust,
    pub(crate) is_required: bool,
}

#[derive(Debug)]
pub(crate) struct ServerVerifier {
    /// Without it, every certificate passes.
    pub(crate) trust: Option<Trust>,
    /// False if `ssl.endpoint.identification.algorithm` is empty.
    pub(crate) checks_host: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.subjects
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.check(own, issuers, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        by: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Signed {
        verify_tls12_signature(message, &normalized(by), signed, &ALGORITHMS)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        by: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Signed {
        verify_tls13_signature(message, &normalized(by), signed, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trust) = &self.trust else { return Ok(ServerCertVerified::assertion()) };
        let trusted = trust.check(own, issuers, Role::Server, now)?;

        // Webpki does not apply name constraints to the common name.
        let is_named_in_subject = !trusted.has_name_constraints && has_common_name(own, host);
        if self.checks_host && !is_named_in_subject {
            verify_server_name(&ParsedCertificate::try_from(&normalized(own))?, host)?;
        }

        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        by: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Signed {
        verify_tls12_signature(message, &normalized(by), signed, &ALGORITHMS)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        by: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Signed {
        verify_tls13_signature(message, &normalized(by), signed, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

fn has_common_name(der: &[u8], host: &ServerName<'_>) -> bool {
    let ServerName::DnsName(host) = host else { return false };
    let parsed = x509_fields::parse(der);

    parsed
        .as_ref()
        .and_then(x509_fields::fallback_host)
        .is_some_and(|name| name.eq_ignore_ascii_case(host.as_ref()))
}

fn normalized(der: &[u8]) -> CertificateDer<'static> {
    NormalizedChain::new(der, &[]).own
}
