//! The broker's side of PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628). Errors are
//! for the log.

use std::fmt::Debug;

use base64ct::{Base64, Encoding};
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::Timestamp;

use crate::sasl::error::{LoginError, RealmError};
use crate::security::scram::{Credential, Scram};
use crate::security::state::{ScramName, ScramSecret};

/// A SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// A password.
    Plain,
    /// A proof of a password or of a delegation token.
    Scram(Scram),
    /// A signed token.
    Bearer,
}

impl Mechanism {
    /// All mechanisms.
    pub const ALL: [Mechanism; 4] =
        [Self::Plain, Self::Scram(Scram::Sha256), Self::Scram(Scram::Sha512), Self::Bearer];

    /// Returns its name in the protocol.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(scram) => scram.name(),
            Self::Bearer => "OAUTHBEARER",
        }
    }

    /// Returns the mechanism with this name.
    pub fn parse(name: &str) -> Result<Mechanism, UnsupportedMechanism> {
        Self::ALL
            .into_iter()
            .find(|known| known.name() == name)
            .ok_or_else(|| UnsupportedMechanism(name.to_owned()))
    }
}

/// The error for the name of a mechanism that Quipu does not have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} is not supported; use {}", shown(.0), Mechanism::ALL.map(Mechanism::name).join(", "))]
pub struct UnsupportedMechanism(String);

fn shown(mechanism: &str) -> String {
    match mechanism {
        "GSSAPI" => "GSSAPI (Kerberos), Kafka's default,".into(),
        other => quoted(other),
    }
}

/// What a listener knows about its users, beside the metadata.
pub trait Realm: Debug + Send + Sync {
    /// Returns its mechanisms, each with its `connections.max.reauth.ms`; 0 for no limit.
    fn mechanisms(&self) -> &[(Mechanism, i64)];
    /// Returns whether this is the user's password. The time must not depend on how much of it is
    /// right.
    fn verify_password(&self, user: &str, password: &str) -> bool;
    /// Returns the user of a signed token, and when it expires.
    fn verify_bearer(&self, token: &str, now: Timestamp)
    -> Result<(String, Timestamp), RealmError>;
    /// Returns bytes that nobody can guess.
    fn nonce(&self) -> Result<[u8; 24], RealmError>;
    /// Returns the credential of a delegation token, always the same one.
    fn token_credential(&self, scram: Scram, password: &str) -> Credential;
}

/// Looks up a user or a token in the metadata.
pub type Secrets<'a> = &'a dyn Fn(&ScramName) -> Option<ScramSecret>;

/// A successful login.
#[derive(Clone, Debug)]
pub struct Login {
    /// The user.
    pub user: String,
    /// Whether a delegation token was used.
    pub has_token: bool,
    pub(super) expires: Option<Timestamp>,
}

/// A SCRAM exchange that waits for the client's proof.
#[derive(Clone, Debug)]
pub(super) struct Challenge {
    pub(super) claimed: ScramName,
    /// What the client's last message must begin with: its header once more.
    binding: String,
    nonce: String,
    /// The first messages of both sides.
    messages: String,
}

/// The result of a message that is right so far.
pub(super) enum Progress {
    Challenged(Box<Challenge>),
    Done(Login),
}

/// What a message is checked against.
pub(super) struct Verifier<'a> {
    pub(super) realm: &'a dyn Realm,
    pub(super) secrets: Secrets<'a>,
    pub(super) now: Timestamp,
}

impl Verifier<'_> {
    /// Checks the next message of a client, and returns the reply.
    pub(super) fn check(
        &self,
        mechanism: Mechanism,
        open: Option<&Challenge>,
        message: &[u8],
    ) -> Result<(String, Progress), LoginError> {
        let message = str::from_utf8(message).map_err(|_| LoginError::Malformed)?;
        let login = match (mechanism, open) {
            (Mechanism::Scram(scram), None) => return self.challenge(scram, message),
            (Mechanism::Scram(_), Some(open)) => return self.proof(open, message),
            (Mechanism::Plain, _) => self.plain(message)?,
            (Mechanism::Bearer, _) => self.bearer(message)?,
        };

        Ok((String::new(), Progress::Done(login)))
    }

    fn plain(&self, message: &str) -> Result<Login, LoginError> {
        let [acts_as, user, password] = message.splitn(4, '\0').collect::<Vec<_>>()[..] else {
            return Err(LoginError::Malformed);
        };
        if !self.realm.verify_password(user, password) {
            return Err(LoginError::UserOrPassword(user.to_owned()));
        }

        check_same(acts_as, user).map(|()| Login {
            user: user.into(),
            has_token: false,
            expires: None,
        })
    }

    fn bearer(&self, message: &str) -> Result<Login, LoginError> {
        let (acts_as, pairs) = header(message).ok_or(LoginError::Malformed)?;
        let value =
            pairs.split('\x01').find_map(|pair| pair.strip_prefix("auth=")?.split_once(' '));
        let (_, token) = value
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
            .ok_or(LoginError::Malformed)?;
        let (user, expires) = self.realm.verify_bearer(token.trim(), self.now)?;

        check_same(&acts_as, &user).map(|()| Login {
            user,
            has_token: false,
            expires: Some(expires),
        })
    }

    fn challenge(&self, scram: Scram, message: &str) -> Result<(String, Progress), LoginError> {
        let (acts_as, bare) = header(message).ok_or(LoginError::Malformed)?;
        let mut fields = bare.split(',');
        let mut field = |key| {
            fields.next().and_then(|field| field.strip_prefix(key)).ok_or(LoginError::Malformed)
        };
        let name = unescape(field("n=")?);
        let theirs = field("r=")?;

        check_same(&acts_as, &name)?;
        let claimed = ScramName {
            name,
            is_token: fields.any(|field| field.eq_ignore_ascii_case("tokenauth=true")),
            scram,
        };

        let (Credential { salt, iterations, .. }, _) = self.credential(&claimed)?;
        let nonce = format!("{theirs}{}", Base64::encode_string(&self.realm.nonce()?));
        let reply = format!("r={nonce},s={},i={iterations}", Base64::encode_string(&salt));
        let binding = format!(
            "c={},r=",
            Base64::encode_string(&message.as_bytes()[..message.len() - bare.len()])
        );
        let open = Challenge { claimed, binding, nonce, messages: format!("{bare},{reply}") };

        Ok((reply, Progress::Challenged(open.into())))
    }

    fn proof(&self, open: &Challenge, message: &str) -> Result<(String, Progress), LoginError> {
        let (signed, proof) = message.rsplit_once(",p=").ok_or(LoginError::Malformed)?;
        let nonce = signed
            .strip_prefix(&open.binding)
            .and_then(|rest| rest.split(',').next())
            .ok_or(LoginError::Malformed)?;

        // librdkafka before 2.6.1 puts its own nonce in front once more.
        if !nonce.ends_with(&open.nonce) {
            return Err(LoginError::ForeignProof);
        }

        // The user may have been deleted since the challenge.
        let (credential, login) = self.credential(&open.claimed)?;
        let proof = Base64::decode_vec(proof).map_err(|_| LoginError::Malformed)?;
        let signature =
            open.claimed.scram.verify(&credential, &format!("{},{signed}", open.messages), &proof);
        let signature =
            signature.ok_or_else(|| LoginError::WrongPassword(open.claimed.name.clone()))?;

        Ok((format!("v={}", Base64::encode_string(&signature)), Progress::Done(login)))
    }

    fn credential(&self, claimed: &ScramName) -> Result<(Credential, Login), LoginError> {
        let ScramName { name, scram, is_token } = claimed;
        match (self.secrets)(claimed) {
            Some(ScramSecret::User(credential)) => {
                Ok((credential, Login { user: name.clone(), has_token: false, expires: None }))
            }
            Some(ScramSecret::Token(token, password)) if token.expires >= self.now => {
                let login =
                    Login { user: token.owner, has_token: true, expires: Some(token.expires) };
                Ok((self.realm.token_credential(*scram, &password), login))
            }
            _ if *is_token => Err(LoginError::UnknownToken(name.clone())),
            _ => Err(LoginError::NoCredential { user: name.clone(), scram: *scram }),
        }
    }
}

/// Splits the GS2 header off. Returns whom the client wants to act as, and the rest.
fn header(message: &str) -> Option<(String, &str)> {
    let (acts_as, rest) =
        message.strip_prefix("n,").or(message.strip_prefix("y,"))?.split_once(',')?;
    Some((unescape(if acts_as.is_empty() { "" } else { acts_as.strip_prefix("a=")? }), rest))
}

fn unescape(name: &str) -> String {
    name.replace("=2C", ",").replace("=3D", "=")
}

fn check_same(acts_as: &str, user: &str) -> Result<(), LoginError> {
    match acts_as.is_empty() || acts_as == user {
        true => Ok(()),
        false => Err(LoginError::Impersonation(user.to_owned())),
    }
}
