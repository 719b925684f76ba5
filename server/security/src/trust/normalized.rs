//! Lets webpki check certificates that Java takes and the web's rules forbid.
//!
//! Webpki gets a copy of version 3 without the extensions that it would refuse. When it verifies
//! the signature of that copy, the original bytes are verified instead. No change gives a
//! certificate the right to sign others.

use std::collections::BTreeMap;

use pkcs8::der::asn1::{AnyRef, ObjectIdentifier};
use pkcs8::der::{Decode, Encode, Tag, TagNumber, Tagged};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};

const POLICIES: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.32");
const BASIC_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.19");
const PURPOSES: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37");

/// The tags of two optional fields in the signed part of a certificate.
const VERSION: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber::N0 };
const EXTENSIONS: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber::N3 };
const VERSION_3: &[u8] = b"\x02\x01\x02";

/// Policies may be critical, but Java asks for none. A critical `policyConstraints` is still
/// refused.
const DROPPED_OF_ISSUERS: &[ObjectIdentifier] = &[POLICIES];
/// The last certificate may also call itself an authority, or be for any purpose. Its purposes are
/// checked before.
const DROPPED_OF_OWN: &[ObjectIdentifier] = &[POLICIES, BASIC_CONSTRAINTS, PURPOSES];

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

/// Returns the copy of a certificate, or `None` if it cannot be decoded. All other fields keep their
/// bytes.
fn normalize(
    der: &[u8],
    dropped: &[ObjectIdentifier],
    originals: &mut Originals,
) -> Option<Vec<u8>> {
    let [original, algorithm, signature] = <[AnyRef; 3]>::from_der(der).ok()?;
    let mut fields: Vec<AnyRef> = original.decode_as().ok()?;
    let mut extensions: Vec<Vec<AnyRef>> = Vec::new();

    // A certificate of version 1 with extensions is malformed. It keeps its version, and webpki
    // refuses it.
    if let Some(field) = fields.pop_if(|field| field.tag() == EXTENSIONS) {
        extensions = Vec::from_der(field.value()).ok()?;
    } else {
        fields.retain(|field| field.tag() != VERSION);
        fields.insert(0, AnyRef::new(VERSION, VERSION_3).ok()?);
    }

    // An extension begins with its identifier.
    extensions.retain(|extension| !dropped.iter().any(|id| extension.starts_with(&[id.into()])));
    let kept = extensions.to_der().ok()?;
    if !extensions.is_empty() {
        fields.push(AnyRef::new(EXTENSIONS, &kept).ok()?);
    }

    let signed = fields.to_der().ok()?;
    let copy = [AnyRef::from_der(&signed).ok()?, algorithm, signature].to_der().ok()?;
    originals.insert(signed, original.to_der().ok()?);
    Some(copy)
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
