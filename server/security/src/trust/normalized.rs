//! Lets webpki check certificates that Java takes and the web's rules forbid.
//!
//! Webpki gets a copy of version 3 without the extensions that it would refuse. When it verifies
//! the signature of that copy, the original bytes are verified instead. No change gives a
//! certificate the right to sign others.

use std::collections::BTreeMap;

use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::{BasicConstraints, CertificatePolicies, ExtendedKeyUsage};
use x509_cert::{Certificate, Version};

/// Policies may be critical, but Java asks for none. A critical `policyConstraints` is still
/// refused.
const DROPPED_OF_ISSUERS: &[ObjectIdentifier] = &[CertificatePolicies::OID];
/// The last certificate may also call itself an authority, or be for any purpose. Its purposes are
/// checked before.
const DROPPED_OF_OWN: &[ObjectIdentifier] =
    &[CertificatePolicies::OID, BasicConstraints::OID, ExtendedKeyUsage::OID];

/// The original signed part of each certificate, by that of its copy.
type Originals = BTreeMap<Vec<u8>, Vec<u8>>;

/// The copies of a certificate and its issuers.
pub(crate) struct NormalizedChain {
    pub(crate) own: CertificateDer<'static>,
    pub(super) issuers: Vec<CertificateDer<'static>>,
    originals: Originals,
}

impl NormalizedChain {
    pub(crate) fn new(own: &[u8], issuers: &[CertificateDer<'_>]) -> NormalizedChain {
        let mut originals = Originals::new();
        let mut copy = |der: &[u8], dropped| {
            CertificateDer::from(
                normalize(der, dropped, &mut originals).unwrap_or_else(|| der.to_vec()),
            )
        };

        // The own certificate comes last. If an issuer's copy were the same, it could otherwise
        // lend its signature.
        let issuers = issuers.iter().map(|issuer| copy(issuer, DROPPED_OF_ISSUERS)).collect();
        let own = copy(own, DROPPED_OF_OWN);

        NormalizedChain { own, issuers, originals }
    }

    /// Returns an algorithm that verifies the originals of this chain.
    pub(super) fn restoring(
        &self,
        inner: &'static dyn SignatureVerificationAlgorithm,
    ) -> Restoring<'_> {
        Restoring { inner, originals: &self.originals }
    }
}

/// Returns the copy of a certificate, or `None` if it cannot be decoded.
fn normalize(
    der: &[u8],
    dropped: &[ObjectIdentifier],
    originals: &mut Originals,
) -> Option<Vec<u8>> {
    let original = Vec::<AnyRef>::from_der(der).ok()?.first()?.to_der().ok()?;
    let mut copy = Certificate::from_der(der).ok()?;
    let signed = &mut copy.tbs_certificate;

    // A certificate of version 1 with extensions is malformed. It keeps its version, and webpki
    // refuses it.
    if signed.extensions.is_none() {
        signed.version = Version::V3;
    }

    let mut extensions = signed.extensions.take().unwrap_or_default();
    extensions.retain(|extension| !dropped.contains(&extension.extn_id));
    signed.extensions = Some(extensions).filter(|all| !all.is_empty());

    originals.insert(signed.to_der().ok()?, original);
    copy.to_der().ok()
}

#[derive(Debug)]
pub(super) struct Restoring<'a> {
    inner: &'static dyn SignatureVerificationAlgorithm,
    originals: &'a Originals,
}

impl SignatureVerificationAlgorithm for Restoring<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.inner.verify_signature(
            key,
            self.originals.get(message).map_or(message, Vec::as_slice),
            signature,
        )
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}
