//! The SASL mechanisms of a listener, with the users of PLAIN and the keys of OAUTHBEARER.

use std::collections::BTreeMap;
use std::sync::Mutex;

use quipu_base::config::value_validation::words;
use quipu_base::sasl::RealmError;
use quipu_base::sasl::mechanisms::{Mechanism, Realm};
use quipu_base::security::scram::{Credential, ITERATIONS, Scram};
use quipu_protocol::time::Timestamp;
use ring::hmac;

use crate::error::SecurityError;
use crate::jaas;
use crate::jwt::Validator;
use crate::random::random;
use crate::settings::SecuritySettings;

/// The most credentials of delegation tokens that are kept: one for each mechanism and each token
/// that can exist.
const MAX_TOKENS: usize = 20_000;

/// The realm of one listener.
#[derive(Debug)]
pub(crate) struct ListenerRealm {
    mechanisms: Vec<(Mechanism, i64)>,
    /// Passwords are compared by their hashes under this key, which all have one length.
    key: hmac::Key,
    hashes: BTreeMap<String, hmac::Tag>,
    validator: Option<Validator>,
    /// By their salt. Deriving one takes milliseconds, which a stranger must not cause with each
    /// login.
    tokens: Mutex<BTreeMap<(Scram, Vec<u8>), Credential>>,
}

impl ListenerRealm {
    pub(crate) fn read(settings: &SecuritySettings) -> Result<ListenerRealm, SecurityError> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &random()?);
        let mut realm = ListenerRealm {
            mechanisms: Vec::new(),
            key,
            hashes: BTreeMap::new(),
            validator: None,
            tokens: Mutex::default(),
        };

        for name in words(settings.get("sasl.enabled.mechanisms").unwrap_or("GSSAPI")) {
            let mechanism = Mechanism::parse(name)
                .map_err(|why| SecurityError::EnabledMechanism { reason: why.to_string() })?;
            let settings = settings.of_mechanism(name);
            settings.refuse_plugins()?;
            realm
                .mechanisms
                .push((mechanism, settings.number("connections.max.reauth.ms", 0)?.into()));

            match mechanism {
                Mechanism::Plain => realm.read_users(&settings)?,
                Mechanism::Bearer => realm.validator = Some(Validator::read(&settings)?),
                Mechanism::Scram(_) => {}
            }
        }

        Ok(realm)
    }

    fn read_users(&mut self, settings: &SecuritySettings) -> Result<(), SecurityError> {
        for (name, password) in jaas::of_listener(settings, Mechanism::Plain)? {
            let Some(user) = name.strip_prefix("user_") else { continue };
            if password.is_empty() {
                return Err(SecurityError::EmptyPassword { user: user.to_string() });
            }
            self.hashes.insert(user.to_string(), hmac::sign(&self.key, password.as_bytes()));
        }

        if self.hashes.is_empty() {
            return Err(SecurityError::NoPlainUsers);
        }
        Ok(())
    }
}

impl Realm for ListenerRealm {
    fn mechanisms(&self) -> &[(Mechanism, i64)] {
        &self.mechanisms
    }

    fn verify_password(&self, user: &str, password: &str) -> bool {
        // An unknown user takes the same work.
        let hash = self.hashes.get(user);
        hmac::verify(&self.key, password.as_bytes(), hash.map_or(&[0; 32], hmac::Tag::as_ref))
            .is_ok()
            & hash.is_some()
    }

    fn verify_bearer(
        &self,
        token: &str,
        now: Timestamp,
    ) -> Result<(String, Timestamp), RealmError> {
        let validator = self.validator.as_ref().ok_or("OAUTHBEARER is not enabled")?;
        validator.verify(token, now).map_err(|why| format!("its token {why}").into())
    }

    fn nonce(&self) -> Result<[u8; 24], RealmError> {
        Ok(random()?)
    }

    fn token_credential(&self, scram: Scram, password: &str) -> Credential {
        let salt = scram.hmac(password.as_bytes(), b"salt")[..24].to_vec();
        let iterations = *ITERATIONS.start();
        let mut tokens = self.tokens.lock().expect("no panic under this lock");

        if tokens.len() > MAX_TOKENS {
            tokens.clear();
        }

        let derive =
            || scram.credential(&scram.salted(password, &salt, iterations), &salt, iterations);
        tokens.entry((scram, salt.clone())).or_insert_with(derive).clone()
    }
}
