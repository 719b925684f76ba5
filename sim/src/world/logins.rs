//! The client's side of SASL, between a client and the network. It logs in before the first request
//! of a connection, and again before the session expires (KIP-368). Requests wait meanwhile.
//!
//! The fault model: a login has a wrong password or another user's name, is left out, or is
//! overtaken by a request. The broker then closes the connection. The next login uses PLAIN without
//! a mistake, and so do all after the load.

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use quipu_base::sasl::mechanisms::Mechanism;
use quipu_base::security::scram::Scram;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeRequest;
use quipu_protocol::wire::{self, ApiKey, Out, Request, RequestHeader, Response};

use super::event_queue::Moment;
use crate::accounts::{self, USERS};
use crate::plan::LoginPlan;
use crate::rng::Rng;

/// The correlation id of all requests of a login. The client's own are never negative.
const CORRELATION_ID: i32 = -1;
/// The version of SaslHandshake and SaslAuthenticate: the first with headers and with the lifetime
/// of a session.
const VERSION: i16 = 1;
/// The part of a session's lifetime after which the client logs in again, in percent, as Kafka's
/// does.
const RENEWAL_PERCENT: u64 = 85;

/// The logins of one client.
pub(crate) struct Logins {
    plan: LoginPlan,
    connections: BTreeMap<ConnId, Connection>,
    /// Whether the newest login has not succeeded, or not yet.
    is_unsure: bool,
    rng: Rng,
}

/// The time of a request.
#[derive(Clone, Copy)]
pub(crate) struct LoginTime {
    pub(crate) now: Moment,
    /// Whether the load still runs.
    pub(crate) is_loading: bool,
}

#[derive(Default)]
struct Connection {
    /// The moment from which a request needs a new login; 0 before the first one.
    login_due_at: Moment,
    /// Whether any login has succeeded.
    has_logged_in: bool,
    attempt: Option<Attempt>,
    /// The requests that wait for the attempt.
    waiting: Vec<Bytes>,
}

/// A login that is under way.
struct Attempt {
    mechanism: Mechanism,
    user: String,
    password: String,
    began_at: Moment,
    /// The request whose response is next.
    asked: ApiKey,
}

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    OtherPassword,
    OtherUser,
    NoLogin,
    EarlyRequest,
}

impl Logins {
    pub(crate) fn new(plan: LoginPlan) -> Logins {
        Logins { rng: Rng::new(plan.seed), plan, connections: BTreeMap::new(), is_unsure: false }
    }

    /// Returns whether a response belongs to a login.
    pub(crate) fn expects(frame: &Bytes) -> bool {
        wire::response_correlation_id(frame) == Some(CORRELATION_ID)
    }

    /// Takes a request of the client, and returns the frames to send now.
    pub(crate) fn request(&mut self, time: LoginTime, conn: ConnId, frame: Bytes) -> Vec<Bytes> {
        let connection = self.connections.entry(conn).or_default();
        let is_negotiation = frame.starts_with(&(ApiKey::ApiVersions as i16).to_be_bytes());

        if connection.attempt.is_some() {
            connection.waiting.push(frame);
            Vec::new()
        } else if is_negotiation || time.now < connection.login_due_at {
            vec![frame]
        } else {
            self.begin(time, conn, frame)
        }
    }

    fn begin(&mut self, time: LoginTime, conn: ConnId, frame: Bytes) -> Vec<Bytes> {
        let is_careful = std::mem::replace(&mut self.is_unsure, true) || !time.is_loading;
        let mistake = if is_careful { None } else { self.draw_mistake() };
        let mechanism = match Mechanism::parse(&self.plan.mechanism) {
            Ok(planned) if !is_careful => planned,
            _ => Mechanism::Plain,
        };
        let user = match mistake {
            Some(Mistake::OtherUser) => self.rng.pick(&USERS).to_owned(),
            _ => self.plan.user.clone(),
        };
        let password = match mistake {
            Some(Mistake::OtherPassword) => accounts::other_password(&user),
            _ => accounts::usual_password(&user),
        };

        let connection = self.connections.entry(conn).or_default();
        if mistake == Some(Mistake::NoLogin) {
            connection.login_due_at = Moment::MAX;
            return vec![frame];
        }

        let began_at = time.now;
        let handshake = encode(&SaslHandshakeRequest { mechanism: mechanism.name().into() }.into());
        connection.attempt =
            Some(Attempt { mechanism, user, password, began_at, asked: ApiKey::SaslHandshake });
        if mistake == Some(Mistake::EarlyRequest) {
            return vec![handshake, frame];
        }

        connection.waiting.push(frame);
        vec![handshake]
    }

    fn draw_mistake(&mut self) -> Option<Mistake> {
        let all =
            [Mistake::OtherPassword, Mistake::OtherUser, Mistake::NoLogin, Mistake::EarlyRequest];

        self.rng.percent(self.plan.mistakes_percent).then(|| self.rng.pick(&all))
    }

    /// Takes a response that belongs to a login, and returns the frames to send now.
    pub(crate) fn response(&mut self, conn: ConnId, frame: &Bytes) -> Vec<Bytes> {
        let connection =
            self.connections.get_mut(&conn).expect("the connection has sent a request");
        let attempt = connection.attempt.as_mut().expect("a login is under way");
        let asked = std::mem::replace(&mut attempt.asked, ApiKey::SaslAuthenticate);
        let (_, response) =
            wire::decode_response(asked, VERSION, frame).expect("a response can be read");

        let message = match response {
            Response::SaslAuthenticate(refusal) if !refusal.error_code.is_none() => {
                return Vec::new();
            }
            Response::SaslAuthenticate(challenge) if challenge.auth_bytes.starts_with(b"r=") => {
                attempt.proof(&String::from_utf8_lossy(&challenge.auth_bytes))
            }
            Response::SaslAuthenticate(success) => {
                connection.login_due_at = match success.session_lifetime_ms as u64 {
                    0 => Moment::MAX,
                    lifetime_ms => attempt.began_at + lifetime_ms * 1_000 * RENEWAL_PERCENT / 100,
                };
                connection.attempt = None;
                connection.has_logged_in = true;
                self.is_unsure = false;
                return std::mem::take(&mut connection.waiting);
            }
            _ => attempt.first_message(),
        };
        vec![encode(&SaslAuthenticateRequest { auth_bytes: message.into() }.into())]
    }

    /// Returns whether any login has succeeded on a connection.
    #[cfg(madsim)]
    pub(crate) fn has_logged_in(&self, conn: ConnId) -> bool {
        self.connections.get(&conn).is_some_and(|connection| connection.has_logged_in)
    }

    /// Forgets an earlier connection with this id.
    pub(crate) fn forget(&mut self, conn: ConnId) {
        self.connections.remove(&conn);
    }
}

impl Attempt {
    fn first_message(&self) -> String {
        match self.mechanism {
            Mechanism::Scram(_) => format!("n,,{}", self.name_and_nonce()),
            _ => format!("\0{}\0{}", self.user, self.password),
        }
    }

    /// The nonce is the password, so that claims know which one the client uses.
    fn name_and_nonce(&self) -> String {
        format!("n={},r={}", self.user, self.password)
    }

    fn proof(&self, challenge: &str) -> String {
        let scram = Scram::named(self.mechanism.name()).expect("only SCRAM has a challenge");
        let (nonce, _) = challenge.split_once(',').expect("a challenge begins with the nonce");
        let signed = format!("c=biws,{nonce}");

        let messages = format!("{},{challenge},{signed}", self.name_and_nonce());
        let (proof, _) = scram.prove(&accounts::salted(scram, &self.password), &messages);
        format!("{signed},p={}", Base64::encode_string(&proof))
    }
}

/// Returns a request of a login as a frame without its length.
pub(crate) fn encode(request: &Request) -> Bytes {
    let header = RequestHeader {
        api_key: request.key(),
        version: VERSION,
        correlation_id: CORRELATION_ID,
        client_id: None,
    };
    let mut out = Out::new();

    wire::encode_request(&mut out, &header, request).expect("a request of a login can be written");
    out.take_joined().slice(4..)
}
