//! The signatures that are verified: those of ring, and ECDSA with P-521 or SHA-512, which ring
//! lacks.

use std::sync::LazyLock;

use p256::ecdsa::Error;
use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::digest::{self, SHA256, SHA384, SHA512};
use tokio_rustls::rustls::SignatureScheme;
use tokio_rustls::rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::alg_id::{
    ECDSA_P256, ECDSA_P384, ECDSA_P521, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512,
};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm,
};

type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

/// TLS 1.3 takes only the first of a scheme's algorithms, and TLS 1.2 any.
static WITH_SHA512: Algorithms = &[
    &Ecdsa { curve: Curve::P521, id: ECDSA_SHA512, hash: &SHA512 },
    &Ecdsa { curve: Curve::P384, id: ECDSA_SHA512, hash: &SHA512 },
    &Ecdsa { curve: Curve::P256, id: ECDSA_SHA512, hash: &SHA512 },
];
static WITH_SHORTER_HASHES: Algorithms = &[
    &Ecdsa { curve: Curve::P521, id: ECDSA_SHA384, hash: &SHA384 },
    &Ecdsa { curve: Curve::P521, id: ECDSA_SHA256, hash: &SHA256 },
];

/// The algorithms for certificates and for handshakes.
pub(crate) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let of_ring = ring_provider().signature_verification_algorithms;

    let mut mapping = of_ring.mapping.to_vec();
    for (_, algorithms) in &mut mapping {
        let id = algorithms[0].signature_alg_id();
        let more = WITH_SHORTER_HASHES.iter().filter(|other| other.signature_alg_id() == id);
        *algorithms = algorithms.iter().chain(more).copied().collect::<Vec<_>>().leak();
    }
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, WITH_SHA512));

    let all = [of_ring.all, WITH_SHA512, WITH_SHORTER_HASHES].concat();
    WebPkiSupportedAlgorithms { all: all.leak(), mapping: mapping.leak() }
});

#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but is far smaller than AWS-LC"
)]
pub(crate) fn ring_provider() -> CryptoProvider {
    crypto::ring::default_provider()
}

#[derive(Debug)]
struct Ecdsa {
    curve: Curve,
    id: AlgorithmIdentifier,
    hash: &'static digest::Algorithm,
}

#[derive(Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

impl Curve {
    fn verify(&self, key: &[u8], hash: &[u8], signature: &[u8]) -> Result<(), Error> {
        match self {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p256::ecdsa::Signature::from_der(signature)?),
            Curve::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash, &p384::ecdsa::Signature::from_der(signature)?),
            // The crate wants 33 bytes at least, and a leading zero does not change the number.
            Curve::P521 => p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(
                &[&[0], hash].concat(),
                &p521::ecdsa::Signature::from_der(signature)?,
            ),
        }
    }
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.curve
            .verify(key, digest::digest(self.hash, message).as_ref(), signature)
            .map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.curve {
            Curve::P256 => ECDSA_P256,
            Curve::P384 => ECDSA_P384,
            Curve::P521 => ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}
