//! Fuzzes the messages of SCRAM, PLAIN and OAUTHBEARER: only a client that knows a password gets
//! in, and only as its user.

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use bytes::Bytes;
use quipu_base::sasl::mechanisms::{Mechanism, Realm};
use quipu_base::sasl::{Context, FrameAction, RealmError, Session};
use quipu_base::security::scram::{Credential, Scram};
use quipu_base::security::state::{ScramName, ScramSecret};
use quipu_protocol::record::check::Rules;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeRequest;
use quipu_protocol::wire::{self, Out, RequestHeader, Response};

/// The byte between two messages. UTF-8 does not have it.
pub const SEPARATOR: u8 = 0xff;
/// The bit of the first byte that selects version 1 of the handshake.
pub const WITH_HEADERS: u8 = 4;
/// A message that ends with this gets the right proof for the known user.
pub const PROVE: &[u8] = b",p=!";

/// The only user whose password the client knows. All other names are users with another one.
const USER: &str = "ann";
const PASSWORD: &str = "known";
/// The signed token of that user.
const TOKEN: &str = "signed";

const MECHANISMS: [(Mechanism, i64); 4] = [
    (Mechanism::ALL[0], 0),
    (Mechanism::ALL[1], 0),
    (Mechanism::ALL[2], 0),
    (Mechanism::ALL[3], 0),
];

#[derive(Debug)]
struct OneUser;

impl Realm for OneUser {
    fn mechanisms(&self) -> &[(Mechanism, i64)] {
        &MECHANISMS
    }

    fn verify_password(&self, user: &str, password: &str) -> bool {
        user == USER && password == PASSWORD
    }

    fn verify_bearer(&self, token: &str, _: Timestamp) -> Result<(String, Timestamp), RealmError> {
        if token == TOKEN {
            Ok((USER.into(), Timestamp(i64::MAX)))
        } else {
            Err("its token is unknown".into())
        }
    }

    fn nonce(&self) -> Result<[u8; 24], RealmError> {
        Ok([0; 24])
    }

    fn token_credential(&self, scram: Scram, password: &str) -> Credential {
        scram.credential(password.as_bytes(), b"salt", 4096)
    }
}

/// Runs one input. Its first byte selects the mechanism and the version of the handshake, and the
/// messages follow.
pub fn run(data: &[u8]) {
    let [first, messages @ ..] = data else { return };
    let mechanism = Mechanism::ALL[usize::from(first % 4)];
    let has_headers = first & WITH_HEADERS != 0;

    let mut session = Session::new(Arc::new(OneUser));
    let handshake =
        frame(has_headers.into(), SaslHandshakeRequest { mechanism: mechanism.name().into() });
    assert!(matches!(receive(&mut session, &handshake), FrameAction::Reply(..)));

    // The messages of both sides so far, as a proof signs them.
    let mut exchange = String::new();
    let mut has_secret = false;
    let mut has_failed = false;

    for message in messages.split(|byte| *byte == SEPARATOR).take(4) {
        let message = match (mechanism, message.strip_suffix(PROVE)) {
            (Mechanism::Scram(scram), Some(last)) => {
                has_secret = true;
                with_proof(scram, &exchange, &String::from_utf8_lossy(last))
            }
            _ => Bytes::copy_from_slice(message),
        };

        let text = String::from_utf8_lossy(&message).into_owned();
        has_secret |= mechanism == Mechanism::Plain && text.ends_with(PASSWORD);
        has_secret |= mechanism == Mechanism::Bearer && text.contains(TOKEN);

        let sent = if has_headers {
            frame(2, SaslAuthenticateRequest { auth_bytes: message })
        } else {
            message
        };
        let reply = match receive(&mut session, &sent) {
            FrameAction::Reply(_, Response::SaslAuthenticate(response)) => response.auth_bytes,
            FrameAction::ReplyBare(reply) => reply,
            FrameAction::Fail(why, _) => {
                assert!(
                    !why.contains(char::is_control),
                    "the log would get a control character: {why:?}"
                );
                has_failed = true;
                continue;
            }
            // After a login without headers, a message is a request.
            FrameAction::Pass | FrameAction::Reply(..) => Bytes::new(),
        };
        assert!(!has_failed, "a session has gone on after a failure");

        let without_header = text.splitn(3, ',').last().unwrap_or_default();
        exchange += &format!("{without_header},{},", String::from_utf8_lossy(&reply));

        if let Some(login) = session.login() {
            assert!(has_secret && login.user == USER && !login.has_token, "{login:?} has got in");
        }
    }

    let passes =
        matches!(receive(&mut session, &frame(1, MetadataRequest::default())), FrameAction::Pass);
    assert!(
        !passes || has_secret && !has_failed && session.login().is_some(),
        "a request passes without a login"
    );
}

fn with_proof(scram: Scram, exchange: &str, last: &str) -> Bytes {
    let (proof, _) = scram.prove(PASSWORD.as_bytes(), &format!("{exchange}{last}"));

    format!("{last},p={}", Base64::encode_string(&proof)).into()
}

fn receive(session: &mut Session, frame: &Bytes) -> FrameAction {
    let secrets = &|claimed: &ScramName| {
        let password = if claimed.name == USER { PASSWORD } else { "unknown to the client" };

        (!claimed.is_token)
            .then(|| ScramSecret::User(OneUser.token_credential(claimed.scram, password)))
    };
    let now = Now { mono: Instant(0), wall: Timestamp(0) };

    session.receive(&Context { now, rules: &Rules::default(), secrets }, frame)
}

fn frame(version: i16, request: impl Into<wire::Request>) -> Bytes {
    let request = request.into();
    let header =
        RequestHeader { api_key: request.key(), version, correlation_id: 1, client_id: None };

    let mut out = Out::new();
    wire::encode_request(&mut out, &header, &request).expect("the request fits its version");
    out.take_joined().slice(4..)
}
