//! Checks the tokens of OAUTHBEARER (RFC 7519; KIP-768). No setting accepts a token without a public key's signature.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use quipu_core::config::value::words;
use quipu_core::time::Timestamp;
use serde_json::Value;

use super::jwks::KeySet;
use super::jwt_signatures;
use super::settings::SecuritySettings;

const NO_JWT: &str = "is not a signed JWT";
const UNKNOWN_KEY: &str = "is not signed by a key of sasl.oauthbearer.jwks.endpoint.url";
const WRONG_ISSUER: &str = "is not from sasl.oauthbearer.expected.issuer";
const WRONG_AUDIENCE: &str = "is not for sasl.oauthbearer.expected.audience";

/// The keys, and what the claims must be.
#[derive(Debug)]
pub(super) struct Validator {
    keys: KeySet,
    validation: Validation,
    /// The claim that names the user.
    subject: String,
    skew_ms: i64,
}

impl Validator {
    pub(super) fn read(settings: &SecuritySettings) -> Result<Validator, String> {
        jwt_signatures::install();

        let keys = KeySet::start(settings)?;
        let mut validation = Validation::default();

        // Times are checked here, by the broker's clock.
        validation.validate_exp = false;
        validation.required_spec_claims.clear();

        if let Some(issuer) = expected(settings, "issuer")? {
            validation.set_issuer(&[issuer]);
            validation.required_spec_claims.insert("iss".into());
        }
        match expected(settings, "audience")? {
            Some(audiences) => {
                validation.set_audience(&words(audiences).collect::<Vec<_>>());
                validation.required_spec_claims.insert("aud".into());
            }
            None => validation.validate_aud = false,
        }

        Ok(Validator {
            keys,
            validation,
            subject: settings.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").into(),
            skew_ms: i64::from(settings.number("sasl.oauthbearer.clock.skew.seconds", 30)?) * 1000,
        })
    }

    /// Returns the user and the end of the login. The error continues "its token", and quotes nothing of it.
    pub(super) fn verify(&self, token: &str, now: Timestamp) -> Result<(String, Timestamp), &'static str> {
        let claims = self.signed_claims(token)?;
        let time = |claim: &Value| claim.as_f64().map(|seconds| (seconds * 1000.0) as i64);

        let expires = time(&claims["exp"]).ok_or("has no expiry")?.saturating_add(self.skew_ms);
        if expires <= now.0 {
            return Err("has expired");
        }
        if claims.get("nbf").is_some_and(|from| time(from).is_none_or(|from| from > now.0 + self.skew_ms)) {
            return Err("is not valid yet");
        }

        // The crate also takes a list of issuers.
        if self.validation.iss.is_some() && !claims["iss"].is_string() {
            return Err(WRONG_ISSUER);
        }

        let user = claims[&self.subject].as_str().filter(|user| !user.trim().is_empty());
        Ok((user.ok_or("lacks the claim of sasl.oauthbearer.sub.claim.name")?.into(), Timestamp(expires)))
    }

    /// Returns the claims of a token with a valid signature, issuer and audience.
    fn signed_claims(&self, token: &str) -> Result<Value, &'static str> {
        let token = token.trim_end_matches('=');
        let header = decode_header(token).ok().filter(|header| header.crit.is_none()).ok_or(NO_JWT)?;

        let mut validation = self.validation.clone();
        validation.algorithms = vec![header.alg];

        for key in self.keys.find(&header) {
            return match decode(token, &key, &validation).map_err(|error| error.into_kind()) {
                Ok(decoded) => Ok(decoded.claims),
                Err(ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm) => continue,
                Err(ErrorKind::InvalidIssuer) => Err(WRONG_ISSUER),
                Err(ErrorKind::MissingRequiredClaim(claim)) if claim == "iss" => Err(WRONG_ISSUER),
                Err(ErrorKind::InvalidAudience | ErrorKind::MissingRequiredClaim(_)) => Err(WRONG_AUDIENCE),
                Err(_) => Err(NO_JWT),
            };
        }
        Err(UNKNOWN_KEY)
    }
}

/// Returns the expected issuer or audiences, or `None` if any are allowed.
fn expected<'a>(settings: &'a SecuritySettings, claim: &str) -> Result<Option<&'a str>, String> {
    let expected = format!("sasl.oauthbearer.expected.{claim}");
    let allow = format!("sasl.oauthbearer.allow.unverified.{claim}");

    match settings.get(&expected) {
        None if !settings.is_true(&allow) => Err(format!("set {expected}, or {allow}=true to accept any")),
        given => Ok(given),
    }
}
