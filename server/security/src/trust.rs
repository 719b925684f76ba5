//! Decides whether a certificate is trusted: it is in the truststore itself, or an authority in
//! there has issued it.

pub(crate) mod normalized;
pub(crate) mod revocation;
pub(crate) mod signatures;

use std::sync::Arc;

use tokio_rustls::rustls::pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime,
};
use tokio_rustls::rustls::{CertificateError, DistinguishedName, OtherError};
use webpki::{EndEntityCert, KeyUsage};

use crate::error::SecurityError;
use crate::keystore;
use crate::settings::SecuritySettings;
use crate::x509_fields::{self, Role};
use normalized::NormalizedChain;
use revocation::Revocations;

/// The trusted certificates.
#[derive(Debug, Default)]
pub(crate) struct Trust {
    pinned: Vec<CertificateDer<'static>>,
    /// Those of them that may sign others.
    authorities: Vec<TrustAnchor<'static>>,
    /// The names by which a client chooses its certificate.
    pub(crate) subjects: Vec<DistinguishedName>,
    revocations: Revocations,
}

/// A certificate that is trusted.
pub(crate) struct Trusted {
    /// Whether one of its issuers may only sign certain names.
    pub(crate) has_name_constraints: bool,
}

impl Trust {
    /// Loads the trust for certificates of one role. Without a truststore, the system's authorities
    /// vouch for servers.
    pub(crate) fn load(settings: &SecuritySettings, role: Role) -> Result<Trust, SecurityError> {
        let certificates = match keystore::truststore(settings)? {
            Some(contents) => contents.trusted,
            None if role == Role::Server => rustls_native_certs::load_native_certs().certs,
            None => Vec::new(),
        };

        let mut trust = Trust { revocations: Revocations::load(settings)?, ..Trust::default() };
        for der in certificates {
            let Some(parsed) = x509_fields::parse(&der) else {
                tracing::warn!(
                    target: "quipu::security::trust",
                    listener = settings.listener(),
                    "a certificate of the truststore cannot be read, and is not trusted"
                );
                continue;
            };

            if x509_fields::is_authority(&parsed) && !trust.revocations.contains(&parsed) {
                trust
                    .authorities
                    .extend(webpki::anchor_from_trusted_cert(&der).map(|anchor| anchor.to_owned()));
            }
            trust.subjects.push(parsed.subject().as_raw().to_vec().into());
            trust.pinned.push(der.clone());
        }

        if trust.pinned.is_empty() {
            return Err(SecurityError::NoAuthority);
        }
        Ok(trust)
    }

    /// Checks the certificate of the other side, except for its host name.
    pub(crate) fn check(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<Trusted, CertificateError> {
        let parsed = x509_fields::parse(own).ok_or(CertificateError::BadEncoding)?;
        let seconds = now.as_secs() as i64;

        if seconds > parsed.validity().not_after.timestamp() {
            Err(CertificateError::Expired)
        } else if seconds < parsed.validity().not_before.timestamp() {
            Err(CertificateError::NotValidYet)
        } else if self.revocations.contains(&parsed) {
            Err(CertificateError::Revoked)
        } else if !x509_fields::suits(&parsed, role) {
            Err(CertificateError::InvalidPurpose)
        } else if self.pinned.contains(own) {
            Ok(Trusted { has_name_constraints: false })
        } else {
            self.check_path(&NormalizedChain::new(own, issuers), role, now)
                .map_err(certificate_error)
        }
    }

    fn check_path(
        &self,
        chain: &NormalizedChain,
        role: Role,
        now: UnixTime,
    ) -> Result<Trusted, webpki::Error> {
        let restoring: Vec<_> =
            signatures::ALGORITHMS.all.iter().map(|inner| chain.restoring(*inner)).collect();
        let algorithms: Vec<_> =
            restoring.iter().map(|one| one as &dyn SignatureVerificationAlgorithm).collect();
        let usage =
            if role == Role::Server { KeyUsage::server_auth() } else { KeyUsage::client_auth() };

        let check_issuers = |path: &webpki::VerifiedPath<'_>| {
            path.intermediate_certificates().try_for_each(|issuer| self.check_issuer(&issuer.der()))
        };
        let own = EndEntityCert::try_from(&chain.own)?;
        let path = own.verify_for_usage(
            &algorithms,
            &self.authorities,
            &chain.issuers,
            now,
            usage,
            None,
            Some(&check_issuers),
        )?;

        let is_free = |der: &[u8]| {
            x509_fields::parse(der).is_some_and(|one| matches!(one.name_constraints(), Ok(None)))
        };
        let are_issuers_free =
            path.intermediate_certificates().all(|issuer| is_free(&issuer.der()));
        Ok(Trusted {
            has_name_constraints: path.anchor().name_constraints.is_some() || !are_issuers_free,
        })
    }

    fn check_issuer(&self, der: &[u8]) -> Result<(), webpki::Error> {
        match x509_fields::parse(der) {
            Some(issuer) if self.revocations.contains(&issuer) => Err(webpki::Error::CertRevoked),
            Some(issuer) if x509_fields::is_authority(&issuer) => Ok(()),
            Some(_) => Err(webpki::Error::EndEntityUsedAsCa),
            None => Err(webpki::Error::BadDer),
        }
    }
}

fn certificate_error(error: webpki::Error) -> CertificateError {
    match error {
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::CertRevoked => CertificateError::Revoked,
        webpki::Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    }
}
