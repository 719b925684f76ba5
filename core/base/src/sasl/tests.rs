//! What a client can reach with and without a password.

use base64ct::{Base64, Encoding};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use quipu_protocol::wire::messages::sasl_handshake::SaslHandshakeRequest;
use quipu_protocol::wire::{Out, RequestHeader};

use super::*;
use crate::security::scram::{Credential, Scram};
use crate::security::state::{ScramName, ScramSecret};

const PLAIN: &str = "PLAIN";
const SCRAM: Scram = Scram::Sha256;

/// Each user's password is the name in upper case. A signed token is its expiry. The byte makes the
/// nonce.
#[derive(Debug)]
struct Shouted(u8);

impl Realm for Shouted {
    fn mechanisms(&self) -> &[(Mechanism, i64)] {
        &[(Mechanism::Plain, 2_500), (Mechanism::Scram(SCRAM), 0), (Mechanism::Bearer, 0)]
    }

    fn verify_password(&self, user: &str, password: &str) -> bool {
        !user.is_empty() && user.to_uppercase() == password
    }

    fn verify_bearer(&self, token: &str, _: Timestamp) -> Result<(String, Timestamp), RealmError> {
        Ok(("ann".into(), Timestamp(token.parse().map_err(|_| "no number")?)))
    }

    fn nonce(&self) -> Result<[u8; 24], RealmError> {
        Ok([self.0; 24])
    }

    fn token_credential(&self, scram: Scram, password: &str) -> Credential {
        scram.credential(password.as_bytes(), b"abc", 4096)
    }
}

fn frame(version: i16, request: impl Into<wire::Request>) -> Bytes {
    let request = request.into();
    let mut out = Out::new();
    let header =
        RequestHeader { api_key: request.key(), version, correlation_id: 1, client_id: None };
    wire::encode_request(&mut out, &header, &request).unwrap();
    out.take_joined().slice(4..)
}

fn choose(version: i16, mechanism: &str) -> Bytes {
    frame(version, SaslHandshakeRequest { mechanism: mechanism.into() })
}

fn send(message: &str) -> Bytes {
    frame(2, SaslAuthenticateRequest { auth_bytes: message.to_owned().into() })
}

/// Returns a letter for each step. Frames arrive a second apart, and a session lasts 2.5 s. The
/// SCRAM users are deleted after 10 s.
fn steps(frames: &[&Bytes]) -> String {
    steps_with(Shouted(0), frames)
}

fn steps_with(realm: Shouted, frames: &[&Bytes]) -> String {
    let mut session = Session::new(Arc::new(realm));
    let rules = &Rules::default();
    let is_deleted = std::cell::Cell::new(false);
    let secrets = &|claimed: &ScramName| {
        (!claimed.is_token && !is_deleted.get()).then(|| {
            ScramSecret::User(Shouted(0).token_credential(SCRAM, &claimed.name.to_uppercase()))
        })
    };
    let context = |at: i64| {
        is_deleted.set(at >= 10);
        let now = Now { mono: Instant(0).after_ms(at * 1000), wall: Timestamp(at * 1000) };
        Context { now, rules, secrets }
    };
    let step = |(at, frame): (i64, &&Bytes)| match session.receive(&context(at), frame) {
        FrameAction::Pass => 'p',
        FrameAction::Reply(..) => 'r',
        FrameAction::ReplyBare(_) => 'e',
        FrameAction::Fail(why, _) => {
            assert!(!why.contains("ANN"), "the log would show a password: {why}");
            'F'
        }
    };
    (0..).zip(frames).map(step).collect()
}

#[test]
fn session_lasts_until_it_expires_and_keeps_its_user() {
    let plain = choose(1, PLAIN);
    let ann = send("\0ann\0ANN");
    let ask = frame(1, MetadataRequest::default());
    assert_eq!(steps(&[&plain, &ann, &ask, &ask, &ask]), "rrppF");
    assert_eq!(steps(&[&plain, &ann, &ask, &ask, &plain, &ann, &ask]), "rrpprrp");
    assert_eq!(steps(&[&plain, &ann, &plain, &send("\0bob\0BOB"), &ask]), "rrrFF");
    assert_eq!(steps(&[&plain, &ann, &plain, &ask]), "rrrF");
    assert_eq!(steps(&[&choose(0, PLAIN), &"ann\0ann\0ANN".into(), &ask]), "rep");
    assert_eq!(
        steps(&[&plain, &send("\0ann\0ANNE"), &plain, &ann]),
        "rFFF",
        "one guess for each connection"
    );
    assert_eq!(steps(&[&frame(0, ApiVersionsRequest::default()); 5]), "rrrrF");
}

#[test]
fn no_order_of_frames_lets_any_api_pass_without_a_password() {
    let mut frames = vec![
        choose(0, PLAIN),
        choose(1, PLAIN),
        choose(1, "GSSAPI"),
        Bytes::new(),
        "\0ann\0".into(),
    ];
    frames.extend(["", "\0\0", "\0ann\0ANN\0", "bob\0ann\0ANN", "ann\0ANN"].map(send));
    frames.push(frame(0, ApiVersionsRequest::default()));
    frames.extend([choose(1, SCRAM.name()), send("n,,n=ann,r=x"), proof("BOB", "x")]);
    let count = frames.len();
    for order in 0..count.pow(3) {
        let [a, b, c] = [1, count, count * count].map(|digit| &frames[order / digit % count]);
        for key in ApiKey::ALL {
            let last = Bytes::from([&(*key as i16).to_be_bytes()[..], &[0; 20]].concat());
            let steps = steps(&[a, b, c, &last]);
            assert!(!steps.contains(['p', 'e']), "{steps} for {a:?} {b:?} {c:?} {key}");
        }
    }
}

/// Returns the last message of ann after `n,,n=ann,r=x`, to a broker whose nonce is zeros.
fn proof(password: &str, own_nonce: &str) -> Bytes {
    let theirs = "A".repeat(32);
    let last = format!("c=biws,r={own_nonce}{theirs}");
    let (proof, _) =
        SCRAM.prove(password.as_bytes(), &format!("n=ann,r=x,r=x{theirs},s=YWJj,i=4096,{last}"));
    send(&format!("{last},p={}", Base64::encode_string(&proof)))
}

#[test]
fn scram_proof_counts_only_in_its_own_exchange() {
    let scram = choose(1, SCRAM.name());
    let first = send("n,,n=ann,r=x");
    let ask = frame(1, MetadataRequest::default());
    let recorded = [&scram, &first, &proof("ANN", "x"), &ask];
    assert_eq!((&*steps(&recorded), &*steps_with(Shouted(1), &recorded)), ("rrrp", "rrFF"));
    assert_eq!(
        steps(&[&scram, &first, &proof("ANN", "xx"), &ask]),
        "rrrp",
        "as old librdkafka sends it"
    );
    for wrong in [proof("ANN", "y"), proof("BOB", "x"), first.clone(), ask.clone()] {
        assert_eq!(steps(&[&scram, &first, &wrong, &ask]), "rrFF");
    }
    for wrong in
        ["n,a=bob,n=ann,r=x", "n,,n=ann,r=x,tokenauth=true", "p=tls,,n=ann,r=x", "n,,m=1,n=ann,r=x"]
    {
        assert_eq!(steps(&[&scram, &send(wrong)]), "rF");
    }
}

#[test]
fn session_ends_with_its_scram_user() {
    let login = [choose(1, SCRAM.name()), send("n,,n=ann,r=x"), proof("ANN", "x")];
    let ask = frame(1, MetadataRequest::default());

    assert_eq!(steps(&Vec::from_iter(login.iter().chain([&ask; 8]))), "rrrpppppppF");
}

#[test]
fn session_ends_with_its_signed_token() {
    let bearer = choose(1, "OAUTHBEARER");
    let ask = frame(1, MetadataRequest::default());
    assert_eq!(steps(&[&bearer, &send("n,,\x01auth=Bearer 2500\x01\x01"), &ask, &ask]), "rrpF");
    assert_eq!(steps(&[&bearer, &send("n,a=bob,\x01auth=Bearer 2500\x01\x01"), &ask]), "rFF");
}

#[test]
fn software_named_before_the_login_is_kept() {
    let mut session = Session::new(Arc::new(Shouted(0)));
    let now = Now { mono: Instant(0), wall: Timestamp(0) };
    let context = Context { now, rules: &Rules::default(), secrets: &|_| None };
    let versions = ApiVersionsRequest {
        client_software_name: "librdkafka".into(),
        client_software_version: "2.12.1".into(),
        ..Default::default()
    };

    for frame in [frame(3, versions), choose(1, PLAIN), send("\0ann\0ANN")] {
        session.receive(&context, &frame);
    }

    assert!(session.login().is_some());
    assert_eq!(session.software(), "librdkafka 2.12.1");
}
