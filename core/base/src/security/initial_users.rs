//! Reads `quipu.scram.initial.users`, which has the form of `kafka-storage --add-scram`. No error
//! quotes it.

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding};

use crate::security::scram::{self, CredentialError, ITERATIONS, Scram};

const KEYS: [&str; 5] = ["name", "password", "salt", "saltedpassword", "iterations"];

/// The reason why the list of users is invalid. It holds no part of the list, which has passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InitialUsersError {
    /// The list does not have the required form.
    #[error("write SCRAM-SHA-256=[name=NAME,password=PASSWORD], and ; between several")]
    Syntax,
    /// The value of this key is not Base64.
    #[error("{0} is not Base64")]
    NotBase64(&'static str),
    /// The name, the salt or the number of iterations is invalid.
    #[error(transparent)]
    Credential(#[from] CredentialError),
}

/// A user whom a cluster begins with.
pub struct InitialUser {
    /// The name.
    pub name: String,
    /// The mechanism.
    pub scram: Scram,
    /// The salt.
    pub salt: Vec<u8>,
    /// The number of iterations.
    pub iterations: i32,
    /// The salted password.
    pub salted: Vec<u8>,
}

impl InitialUser {
    /// Returns the entry in a form without the password.
    pub fn entry(&self) -> String {
        let InitialUser { name, scram, iterations, .. } = self;
        let [salt, salted] = [&self.salt, &self.salted].map(|bytes| Base64::encode_string(bytes));
        format!(
            "{}=[name={name},iterations={iterations},salt={salt},saltedpassword={salted}]",
            scram.name()
        )
    }
}

/// Returns the users. Salts that are not given are derived from `entropy`.
pub fn parse(list: &str, entropy: &[u8]) -> Result<Vec<InitialUser>, InitialUsersError> {
    let entries = list
        .trim()
        .trim_end_matches(';')
        .strip_suffix(']')
        .ok_or(InitialUsersError::Syntax)?
        .split("];");
    entries.map(|entry| user(entry.trim_start(), entropy)).collect()
}

fn user(entry: &str, entropy: &[u8]) -> Result<InitialUser, InitialUsersError> {
    let (mechanism, options) = entry.split_once("=[").ok_or(InitialUsersError::Syntax)?;
    let scram = Scram::named(mechanism).ok_or(InitialUsersError::Syntax)?;
    let mut values = BTreeMap::new();

    for option in options.split(',') {
        let (key, value) = option
            .trim_start()
            .split_once('=')
            .filter(|(key, _)| KEYS.contains(key))
            .ok_or(InitialUsersError::Syntax)?;

        let value =
            value.strip_prefix('"').and_then(|value| value.strip_suffix('"')).unwrap_or(value);
        if value.is_empty() || values.insert(key, value).is_some() {
            return Err(InitialUsersError::Syntax);
        }
    }

    let bytes = |key| {
        values
            .get(key)
            .map(|text| Base64::decode_vec(text).map_err(|_| InitialUsersError::NotBase64(key)))
    };

    let name = values.get("name").ok_or(InitialUsersError::Syntax)?.to_string();
    let iterations =
        values.get("iterations").map_or(*ITERATIONS.start(), |text| text.parse().unwrap_or(0));
    let salt = bytes("salt")
        .transpose()?
        .unwrap_or_else(|| scram.hmac(entropy, name.as_bytes())[..24].to_vec());

    scram::check(&name, &salt, iterations)?;
    let salted = match (values.get("password"), bytes("saltedpassword")) {
        (Some(password), None) => scram.salted(password, &salt, iterations),
        (None, Some(salted)) if values.contains_key("salt") => salted?,
        _ => return Err(InitialUsersError::Syntax),
    };

    Ok(InitialUser { name, scram, salt, iterations, salted })
}

#[test]
fn entries_survive_without_their_password_and_errors_show_none() {
    let users = parse(
        "SCRAM-SHA-256=[name=a,password=\"se;cret\"]; SCRAM-SHA-256=[name=b,password=x]",
        b"1",
    )
    .unwrap();

    assert_eq!(users[0].salted, Scram::Sha256.salted("se;cret", &users[0].salt, 4096));
    assert_ne!(users[0].salt, users[1].salt);
    assert_eq!(parse(&users[0].entry(), b"2").unwrap()[0].entry(), users[0].entry());

    for wrong in [
        "password=secret",
        "name=a,password=x,secret",
        "name=a,password=secret,iterations=1",
        "name=a",
    ] {
        assert!(
            parse(&format!("SCRAM-SHA-512=[{wrong}]"), b"")
                .is_err_and(|why| !format!("{why} {why:?}").contains("secret"))
        );
    }
}
