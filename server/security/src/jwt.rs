//! Checks the tokens of OAUTHBEARER (RFC 7519; KIP-768). No setting accepts a token without a
//! public key's signature.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use quipu_base::config::value_validation::words;
use quipu_protocol::time::Timestamp;
use serde_json::Value;

use crate::error::SecurityError;
use crate::jwks::KeySet;
use crate::jwt_signatures;
use crate::settings::SecuritySettings;

/// The keys, and what the claims must be.
#[derive(Debug)]
pub(crate) struct Validator {
    keys: KeySet,
    issuer: Option<String>,
    audiences: Option<String>,
    /// The claim that names the user.
    subject: String,
    skew_ms: i64,
}

impl Validator {
    pub(crate) fn read(settings: &SecuritySettings) -> Result<Validator, SecurityError> {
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
    pub(crate) fn verify(
        &self,
        token: &str,
        now: Timestamp,
    ) -> Result<(String, Timestamp), TokenError> {
        let claims = self.signed_claims(token)?;
        let time = |claim: &Value| claim.as_f64().map(|seconds| (seconds * 1000.0) as i64);

        let expires =
            time(&claims["exp"]).ok_or(TokenError::WithoutExpiry)?.saturating_add(self.skew_ms);
        if expires <= now.0 {
            return Err(TokenError::Expired);
        }

        if claims
            .get("nbf")
            .is_some_and(|from| time(from).is_none_or(|from| from > now.0 + self.skew_ms))
        {
            return Err(TokenError::NotYetValid);
        }

        if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            return Err(TokenError::WrongIssuer);
        }

        let audiences =
            claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
        let is_named = |expected: &str| audiences.iter().any(|audience| audience == expected);
        if self.audiences.as_ref().is_some_and(|expected| !words(expected).any(is_named)) {
            return Err(TokenError::WrongAudience);
        }

        let user = claims[&self.subject].as_str().filter(|user| !user.trim().is_empty());
        Ok((user.ok_or(TokenError::WithoutSubject)?.into(), Timestamp(expires)))
    }

    /// Returns the claims of a token with a valid signature.
    fn signed_claims(&self, token: &str) -> Result<Value, TokenError> {
        let token = token.trim_end_matches('=');
        let header = decode_header(token)
            .ok()
            .filter(|header| header.crit.is_none())
            .ok_or(TokenError::NotAJwt)?;

        // The crate would use the system's clock, and take a list of issuers.
        let mut only_signature = Validation::new(header.alg);
        only_signature.required_spec_claims.clear();
        only_signature.validate_exp = false;
        only_signature.validate_aud = false;

        for key in self.keys.find(&header) {
            match decode(token, &key, &only_signature).map_err(|error| error.into_kind()) {
                Ok(decoded) => return Ok(decoded.claims),
                Err(ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm) => {}
                Err(_) => return Err(TokenError::NotAJwt),
            }
        }
        Err(TokenError::UnknownKey)
    }
}

/// Returns the expected issuer or audiences, or `None` if any are allowed.
fn expected<'a>(
    settings: &'a SecuritySettings,
    claim: &str,
) -> Result<Option<&'a str>, SecurityError> {
    let expected = format!("sasl.oauthbearer.expected.{claim}");
    let allow = format!("sasl.oauthbearer.allow.unverified.{claim}");

    match settings.get(&expected) {
        None if !settings.is_true(&allow) => {
            Err(SecurityError::UnverifiedClaim { expected, allow })
        }
        given => Ok(given),
    }
}

/// The reason why a token is refused. The message continues "its token".
#[derive(Debug, thiserror::Error)]
pub(crate) enum TokenError {
    #[error("has no expiry")]
    WithoutExpiry,
    #[error("has expired")]
    Expired,
    #[error("is not valid yet")]
    NotYetValid,
    #[error("is not from sasl.oauthbearer.expected.issuer")]
    WrongIssuer,
    #[error("is not for sasl.oauthbearer.expected.audience")]
    WrongAudience,
    #[error("lacks the claim of sasl.oauthbearer.sub.claim.name")]
    WithoutSubject,
    #[error("is not a JWT with a signature by RSA, ES256, ES384 or EdDSA")]
    NotAJwt,
    #[error("is not signed by a key of sasl.oauthbearer.jwks.endpoint.url")]
    UnknownKey,
}
