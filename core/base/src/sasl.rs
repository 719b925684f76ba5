//! The SASL session of a connection (Kafka: `SaslServerAuthenticator`). It sees each frame first,
//! and lets none pass until the client has authenticated.
//!
//! ```text
//! Anonymous ──SaslHandshake──► Chosen ──one or two messages──► Authenticated
//! Authenticated ──SaslHandshake──► Chosen (KIP-368)
//! anything else ──► Failed
//! ```

mod error;
pub mod mechanisms;

use std::sync::Arc;

use bytes::Bytes;

use self::error::LoginError;
pub use self::error::RealmError;
use quipu_protocol::quoted::quoted;
use quipu_protocol::record::check::Rules;
use quipu_protocol::time::{Instant, Now};
use quipu_protocol::wire::messages::api_versions::ApiVersionsResponse;
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateResponse;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeResponse;
use quipu_protocol::wire::{self, ApiKey, ErrorCode, Response, Unreadable, api_versions};

use self::mechanisms::{Challenge, Login, Mechanism, Progress, Realm, Secrets, Verifier};
use crate::request::{OpenRequest, answer_versions};
use crate::security::state::ScramName;

/// The size of the largest frame of a login. A signed token with many groups has some KiB.
pub const FRAME_BYTES: usize = 64 << 10;
/// The most ApiVersions requests before the handshake. A client needs a second one if its version
/// is too new.
const MAX_VERSION_REQUESTS: u8 = 4;
/// The time between two lookups of a session's SCRAM user. Each takes the lock of the broker.
const LOOKUP_MS: i64 = 1_000;

/// What a session needs of its broker.
pub struct Context<'a> {
    /// The time.
    pub now: Now,
    /// For ApiVersions.
    pub rules: &'a Rules,
    /// The SCRAM users and the delegation tokens.
    pub secrets: Secrets<'a>,
}

/// The session of one connection. A listener clones an unused one for each.
#[derive(Clone, Debug)]
pub struct Session {
    realm: Arc<dyn Realm>,
    state: State,
    login: Option<Login>,
    /// The SCRAM user of the last login, and when it is looked up again.
    scram_user: Option<(ScramName, Instant)>,
    software: String,
}

#[derive(Clone, Debug)]
enum State {
    Anonymous { version_requests: u8 },
    Chosen(Chosen),
    Authenticated { until: Option<Instant> },
    Failed,
}

#[derive(Clone, Debug)]
struct Chosen {
    mechanism: Mechanism,
    lifetime_ms: i64,
    /// Whether messages come without Kafka's header, after version 0 of the handshake.
    is_bare: bool,
    open: Option<Box<Challenge>>,
}

/// What the connection does with a frame.
#[derive(Debug)]
pub enum FrameAction {
    /// Handle it as a request of the user.
    Pass,
    /// Send this response.
    Reply(OpenRequest, Response),
    /// Send this frame, which has no header.
    ReplyBare(Bytes),
    /// Log the reason, wait, send the response if there is one, and close the connection.
    Fail(String, Option<(OpenRequest, Response)>),
}

impl Session {
    /// Returns the session of a client that has sent nothing yet.
    pub fn new(realm: Arc<dyn Realm>) -> Session {
        Session {
            realm,
            state: State::Anonymous { version_requests: 0 },
            login: None,
            scram_user: None,
            software: String::new(),
        }
    }

    /// Returns the login, once the client has authenticated.
    pub fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    /// Returns the name and version of the client's software, if it has sent them before its login.
    pub fn software(&self) -> &str {
        &self.software
    }

    /// Handles the next frame.
    pub fn receive(&mut self, context: &Context<'_>, frame: &Bytes) -> FrameAction {
        let key = frame.first_chunk().and_then(|key| ApiKey::from_number(i16::from_be_bytes(*key)));
        let is_sasl = matches!(key, Some(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate));

        // The session has failed unless a step sets another state.
        let why = match std::mem::replace(&mut self.state, State::Failed) {
            State::Authenticated { .. } if !is_sasl && self.is_user_deleted(context) => {
                "its SCRAM user has been deleted"
            }
            State::Authenticated { until }
                if !is_sasl && until.is_none_or(|until| context.now.mono <= until) =>
            {
                self.state = State::Authenticated { until };
                return FrameAction::Pass;
            }
            State::Authenticated { .. } if !is_sasl => {
                "its token or connections.max.reauth.ms has expired, and it did not log in again"
            }
            State::Chosen(chosen) if chosen.is_bare => {
                return self.exchange(context, chosen, frame).map_or_else(
                    |why| FrameAction::Fail(why.to_string(), None),
                    |r| FrameAction::ReplyBare(r.auth_bytes),
                );
            }
            state
                if (is_sasl || key == Some(ApiKey::ApiVersions)) && frame.len() <= FRAME_BYTES =>
            {
                return self.answer(context, state, frame);
            }
            _ => {
                "it has not authenticated; this listener needs SASL: correct the client's \
                 security.protocol"
            }
        };

        FrameAction::Fail(why.into(), None)
    }

    fn is_user_deleted(&mut self, context: &Context<'_>) -> bool {
        match &mut self.scram_user {
            Some((name, due)) if *due <= context.now.mono => {
                *due = context.now.mono.after_ms(LOOKUP_MS);
                (context.secrets)(name).is_none()
            }
            _ => false,
        }
    }

    fn answer(&mut self, context: &Context<'_>, state: State, frame: &Bytes) -> FrameAction {
        use wire::Request::{ApiVersions, SaslAuthenticate, SaslHandshake};

        let decoded = wire::decode_request(frame)
            .map(|(header, request)| (OpenRequest::new(&header, &request, 0), request));

        match (state, decoded) {
            (
                State::Anonymous { version_requests: seen @ ..MAX_VERSION_REQUESTS },
                Ok((ask, ApiVersions(r))),
            ) => {
                let (response, software) = answer_versions(&ask, &r, context.rules);
                self.software = software;
                self.state = State::Anonymous { version_requests: seen + 1 };
                FrameAction::Reply(ask, response)
            }
            (
                State::Anonymous { version_requests: seen @ ..MAX_VERSION_REQUESTS },
                Err(Unreadable::ApiVersions { correlation_id, .. }),
            ) => {
                let ask = OpenRequest::of_unsupported_version(correlation_id, 0);
                self.software.clear();
                self.state = State::Anonymous { version_requests: seen + 1 };
                FrameAction::Reply(ask, api_versions::unsupported().into())
            }
            (
                State::Anonymous { .. } | State::Authenticated { .. },
                Ok((ask, SaslHandshake(r))),
            ) => self.handshake(ask, &r.mechanism),
            (State::Chosen(chosen), Ok((ask, SaslAuthenticate(r)))) => {
                let mechanism = chosen.mechanism;
                match self.exchange(context, chosen, &r.auth_bytes) {
                    Ok(response) => FrameAction::Reply(ask, response.into()),
                    Err(why) => FrameAction::Fail(why.to_string(), Some((ask, denied(mechanism)))),
                }
            }
            (State::Chosen(_), Ok((ask, ApiVersions(_)))) => {
                let response = ApiVersionsResponse {
                    error_code: ErrorCode::ILLEGAL_SASL_STATE,
                    ..Default::default()
                };
                let why = "it sent ApiVersions after SaslHandshake, instead of SaslAuthenticate";
                FrameAction::Fail(why.into(), Some((ask, response.into())))
            }
            _ => FrameAction::Fail(
                "it sent a request of its login out of turn, or one that cannot be read".into(),
                None,
            ),
        }
    }

    fn handshake(&mut self, ask: OpenRequest, name: &str) -> FrameAction {
        let offered = self.realm.mechanisms();
        let mechanisms: Vec<String> =
            offered.iter().map(|(mechanism, _)| mechanism.name().into()).collect();
        let Some(&(mechanism, lifetime_ms)) =
            offered.iter().find(|(mechanism, _)| mechanism.name() == name)
        else {
            let why = format!(
                "it chose the SASL mechanism '{}'; set its sasl.mechanism to {}",
                quoted(name),
                mechanisms.join(" or ")
            );

            let response = SaslHandshakeResponse {
                error_code: ErrorCode::UNSUPPORTED_SASL_MECHANISM,
                mechanisms,
            };
            return FrameAction::Fail(why, Some((ask, response.into())));
        };

        self.state = State::Chosen(Chosen {
            mechanism,
            lifetime_ms,
            is_bare: ask.version == 0 && self.login.is_none(),
            open: None,
        });

        FrameAction::Reply(
            ask,
            SaslHandshakeResponse { error_code: ErrorCode::NONE, mechanisms }.into(),
        )
    }

    fn exchange(
        &mut self,
        context: &Context<'_>,
        chosen: Chosen,
        message: &[u8],
    ) -> Result<SaslAuthenticateResponse, LoginError> {
        let verifier =
            Verifier { realm: &*self.realm, secrets: context.secrets, now: context.now.wall };
        let (reply, progress) =
            verifier.check(chosen.mechanism, chosen.open.as_deref(), message)?;
        let mut response = SaslAuthenticateResponse {
            error_message: None,
            auth_bytes: reply.into(),
            ..Default::default()
        };

        self.state = match progress {
            Progress::Challenged(open) => State::Chosen(Chosen { open: Some(open), ..chosen }),
            Progress::Done(new) => {
                let user = chosen.open.map(|open| open.claimed).filter(|name| !name.is_token);
                self.scram_user = user.map(|name| (name, context.now.mono.after_ms(LOOKUP_MS)));

                let left_ms = new.expires.map(|at| at.0.saturating_sub(context.now.wall.0).max(1));
                let first = self.login.get_or_insert_with(|| new.clone());
                if (&first.user, first.has_token) != (&new.user, new.has_token) {
                    return Err(LoginError::ChangedUser(new.user));
                }

                let lasts_ms =
                    left_ms.into_iter().chain([chosen.lifetime_ms]).filter(|ms| *ms > 0).min();
                response.session_lifetime_ms = lasts_ms.unwrap_or(0);
                State::Authenticated { until: lasts_ms.map(|ms| context.now.mono.after_ms(ms)) }
            }
        };

        Ok(response)
    }
}

/// Returns what a client is told, whatever was wrong. Clients look for Kafka's words.
fn denied(mechanism: Mechanism) -> Response {
    let why = match mechanism {
        Mechanism::Plain => "Authentication failed: Invalid username or password".into(),
        Mechanism::Bearer => r#"{"status":"invalid_token"}"#.into(),
        scram => format!(
            "Authentication failed during authentication due to invalid credentials with SASL \
             mechanism {}",
            scram.name()
        ),
    };

    SaslAuthenticateResponse {
        error_code: ErrorCode::SASL_AUTHENTICATION_FAILED,
        error_message: Some(why),
        ..Default::default()
    }
    .into()
}

#[cfg(test)]
mod tests;
