//! The revoked certificates of `quipu.ssl.crl.location`.
//!
//! A certificate is revoked if any list names it. The operator supplies the lists, so their
//! signatures are not checked.

use std::collections::{BTreeMap, BTreeSet};

use quipu_credentials::keystore::pem;
use x509_parser::certificate::X509Certificate;
use x509_parser::num_bigint::BigUint;

use crate::error::{RevocationError, SecurityError};
use crate::keystore::read_file;
use crate::settings::SecuritySettings;

pub(crate) const REVOKED: &str = "quipu.ssl.crl.location";

/// The revoked serial numbers, by issuer. Names are compared as text, since a list may encode its
/// issuer differently.
#[derive(Debug, Default)]
pub(super) struct Revocations(BTreeMap<String, BTreeSet<BigUint>>);

impl Revocations {
    pub(super) fn load(settings: &SecuritySettings) -> Result<Revocations, SecurityError> {
        match settings.get(REVOKED) {
            Some(path) => Revocations::read(path)
                .map_err(|cause| SecurityError::Revocations { path: path.to_string(), cause }),
            None => Ok(Revocations::default()),
        }
    }

    pub(super) fn contains(&self, certificate: &X509Certificate) -> bool {
        self.0
            .get(&certificate.issuer().to_string())
            .is_some_and(|serials| serials.contains(&certificate.serial))
    }

    fn read(path: &str) -> Result<Revocations, RevocationError> {
        let bytes = read_file(path)?;
        let lists = match str::from_utf8(&bytes) {
            Ok(text) => pem::blocks(text)?.into_iter().flat_map(|(_, der)| der).collect(),
            Err(_) => bytes,
        };

        let mut revocations = Revocations::default();
        let mut rest = lists.as_slice();
        while !rest.is_empty() {
            let (after, list) =
                x509_parser::parse_x509_crl(rest).map_err(|_| RevocationError::Malformed)?;
            rest = after;

            let serials = revocations.0.entry(list.issuer().to_string()).or_default();
            for entry in list.iter_revoked_certificates() {
                if entry.extensions().iter().any(|extension| extension.critical) {
                    return Err(RevocationError::Indirect);
                }
                serials.insert(entry.serial().clone());
            }
        }

        Ok(revocations)
    }
}
