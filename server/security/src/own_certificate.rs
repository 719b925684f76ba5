//! Chooses the own key from a keystore, and finds its certificate and the issuers of that.

use std::sync::Arc;

use pkcs8::{DecodePrivateKey, EncodePrivateKey};
use quipu_credentials::subject::Subject;
use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_parser::certificate::{Validity, X509Certificate};

use crate::error::{KeyError, SecurityError};
use crate::keystore::{self, KEYSTORE};
use crate::settings::SecuritySettings;
use crate::x509_fields::{self, Role, is_issued_by};

/// A key with its certificates.
#[derive(Debug)]
pub(crate) struct Identity {
    key: Arc<CertifiedKey>,
    pub(crate) validity: Validity,
    /// Whether the certificate is allowed for the role that it was loaded for.
    pub(crate) suits_role: bool,
}

impl Identity {
    /// Loads the keystore, if there is one. Of several keys, the first with a valid certificate for
    /// the role is taken.
    pub(crate) fn load(
        settings: &SecuritySettings,
        role: Role,
    ) -> Result<Option<Identity>, SecurityError> {
        let Some(contents) = keystore::keystore(settings)? else { return Ok(None) };

        let candidates =
            contents.keys.iter().map(|key| Identity::of_key(key, &contents.certificates, role));
        let best = candidates.rev().max_by_key(|candidate| {
            candidate
                .as_ref()
                .ok()
                .map(|identity| (identity.suits_role, identity.validity.is_valid()))
        });

        best.unwrap_or(Err(KeyError::Missing)).map(Some).map_err(|why| {
            match settings.get(KEYSTORE) {
                Some(path) => SecurityError::Key { path: path.to_string(), cause: why },
                None => SecurityError::InlineKey { cause: why },
            }
        })
    }

    /// Loads the keystore, and fails if there is none.
    pub(crate) fn required(
        settings: &SecuritySettings,
        role: Role,
    ) -> Result<Identity, SecurityError> {
        Identity::load(settings, role)?.ok_or(SecurityError::MissingKeystore)
    }

    /// Returns the error for a new certificate that is not valid now.
    pub(crate) fn not_valid(&self) -> SecurityError {
        let Validity { not_before, not_after } = self.validity;
        SecurityError::SuccessorNotValid { not_before, not_after }
    }

    pub(crate) fn subject(&self) -> Result<Subject, SecurityError> {
        Ok(Subject::of(self.certificate())?)
    }

    pub(crate) fn certificate(&self) -> &CertificateDer<'static> {
        &self.key.cert[0]
    }

    pub(crate) fn issuers(&self) -> &[CertificateDer<'static>] {
        &self.key.cert[1..]
    }

    /// Returns the identity for rustls. Its `with_single_cert` refuses certificates of version 1.
    pub(crate) fn resolver(&self) -> Arc<SingleCertAndKey> {
        Arc::new(Arc::clone(&self.key).into())
    }

    fn of_key(
        key: &PrivateKeyDer,
        all: &[CertificateDer],
        role: Role,
    ) -> Result<Identity, KeyError> {
        let key = any_supported_type(key)
            .ok()
            .or_else(|| any_supported_type(&with_public_key(key)?).ok());
        let key = key.ok_or(KeyError::UnsupportedType)?;
        let public_key = key.public_key().ok_or(KeyError::UnsupportedType)?;

        // A renewed certificate may stand beside the old one.
        let mut others: Vec<X509Certificate> =
            all.iter().filter_map(|der| x509_fields::parse(der)).collect();
        others.sort_by_cached_key(|other| !other.validity().is_valid());

        let at = others.iter().position(|other| other.public_key().raw == public_key.as_ref());
        let mut chain = vec![others.remove(at.ok_or(KeyError::WithoutCertificate)?)];

        while let Some(last) = chain.last().filter(|last| !is_issued_by(last, last))
            && let Some(at) = others.iter().position(|other| is_issued_by(last, other))
        {
            chain.push(others.remove(at));
        }

        let encoded = chain.iter().map(|link| link.as_raw().to_vec().into()).collect();
        Ok(Identity {
            key: Arc::new(CertifiedKey::new(encoded, key)),
            validity: chain[0].validity().clone(),
            suits_role: x509_fields::suits(&chain[0], role),
        })
    }
}

/// Adds the public key to an EC key. Java leaves it out, and ring needs it.
fn with_public_key(key: &PrivateKeyDer) -> Option<PrivateKeyDer<'static>> {
    let der = key.secret_der();

    // For SEC1, a key of the shorter curve would also pass as one of the longer.
    let complete = match p256::SecretKey::from_pkcs8_der(der)
        .ok()
        .or_else(|| p256::SecretKey::from_sec1_der(der).ok())
    {
        Some(key) => key.to_pkcs8_der(),
        None => p384::SecretKey::from_pkcs8_der(der)
            .ok()
            .or_else(|| p384::SecretKey::from_sec1_der(der).ok())?
            .to_pkcs8_der(),
    };

    Some(PrivateKeyDer::Pkcs8(complete.ok()?.as_bytes().to_vec().into()))
}
