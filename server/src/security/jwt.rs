//! Checks the tokens of OAUTHBEARER (RFC 7519; KIP-768). No setting accepts a token without a
//! public key's signature.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use quipu_core::config::value::words;
use quipu_core::time::Timestamp;
use serde_json::Value;

use super::jwks::KeySet;
use super::jwt_signatures;
use super::settings::SecuritySettings;

const NO_JWT: &str = "is not a JWT with a signature by RSA, ES256, ES384 or EdDSA";
const UNKNOWN_KEY: &str = "is not signed by a key of sasl.oauthbearer.jwks.endpoint.url";

/// The keys, and what the claims must be.
#[derive(Debug)]
pub(super) struct Validator {
    keys: KeySet,
    issuer: Option<String>,
    audiences: Option<String>,
    /// The claim that names the user.
    subject: String,
    skew_ms: i64,
}

impl Validator {
    pub(super) fn read(settings: &SecuritySettings) -> Result<Validator, String> {
        jwt_signatures::install();

        Ok(Validator {
            keys: KeySet::start(settings)?,
            issuer: expected(settings, "issuer")?.map(Into::into),
            audiences: expected(settings, "audience")?.map(Into::into),
            subject: settings.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").into(),
            skew_ms: i64::from(settings.number("sasl.oauthbearer.clock.skew.seconds", 30)?) * 1000,
        })
    }

    /// Returns the user and the end of the login. The error continues "its token", and quotes
    /// nothing of it.
    pub(super) fn verify(
        &self,
        token: &str,
        now: Timestamp,
    ) -> Result<(String, Timestamp), &'static str> {
        let claims = self.signed_claims(token)?;
        let time = |claim: &Value| claim.as_f64().map(|seconds| (seconds * 1000.0) as i64);

        let expires = time(&claims["exp"]).ok_or("has no expiry")?.saturating_add(self.skew_ms);
        if expires <= now.0 {
            return Err("has expired");
        }
        if claims
            .get("nbf")
            .is_some_and(|from| time(from).is_none_or(|from| from > now.0 + self.skew_ms))
        {
            return Err("is not valid yet");
        }

        if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            return Err("is not from sasl.oauthbearer.expected.issuer");
        }

        let audiences =
            claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
        let is_named = |expected: &str| audiences.iter().any(|audience| audience == expected);
        if self.audiences.as_ref().is_some_and(|expected| !words(expected).any(is_named)) {
            return Err("is not for sasl.oauthbearer.expected.audience");
        }

        let user = claims[&self.subject].as_str().filter(|user| !user.trim().is_empty());
        Ok((
            user.ok_or("lacks the claim of sasl.oauthbearer.sub.claim.name")?.into(),
            Timestamp(expires),
        ))
    }

    /// Returns the claims of a token with a valid signature.
    fn signed_claims(&self, token: &str) -> Result<Value, &'static str> {
        let token = token.trim_end_matches('=');
        let header =
            decode_header(token).ok().filter(|header| header.crit.is_none()).ok_or(NO_JWT)?;

        // The crate would use the system's clock, and take a list of issuers.
        let mut only_signature = Validation::new(header.alg);
        only_signature.required_spec_claims.clear();
        only_signature.validate_exp = false;
        only_signature.validate_aud = false;

        for key in self.keys.find(&header) {
            match decode(token, &key, &only_signature).map_err(|error| error.into_kind()) {
                Ok(decoded) => return Ok(decoded.claims),
                Err(ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm) => {}
                Err(_) => return Err(NO_JWT),
            }
        }
        Err(UNKNOWN_KEY)
    }
}

/// Returns the expected issuer or audiences, or `None` if any are allowed.
fn expected<'a>(settings: &'a SecuritySettings, claim: &str) -> Result<Option<&'a str>, String> {
    let expected = format!("sasl.oauthbearer.expected.{claim}");
    let allow = format!("sasl.oauthbearer.allow.unverified.{claim}");

    match settings.get(&expected) {
        None if !settings.is_true(&allow) => {
            Err(format!("set {expected}, or {allow}=true to accept any"))
        }
        given => Ok(given),
    }
}
