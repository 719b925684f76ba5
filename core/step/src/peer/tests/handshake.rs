//! Which hello messages are accepted, which are refused and with which message; and the wait before
//! a broker connects again.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_protocol::ids::BrokerId;

use crate::peer::backoff::Backoff;
use crate::peer::handshake::{
    Hello, MAX_HANDSHAKE_BYTES, Me, Reception, recent_enough, validate_hello, validate_welcome,
};
use crate::peer::message::Channel;
use crate::peer::probe;
use crate::peer::refusal::Refusal;
use crate::peer::stream_prefix::FRONT;

pub(super) fn me(id: i32, cluster: Option<&str>) -> Me {
    let incarnation = 70 + id as u64;
    let id = BrokerId(id);
    Me {
        cluster: cluster.map(str::to_owned),
        id,
        directory: [id.0 as u8; 16],
        incarnation,
        address: None,
        runs: vec![7],
    }
}

/// Returns how broker 2 of cluster A, which knows brokers 1 and 3, answers a hello.
fn verdict(hello: &Hello) -> Result<(), String> {
    validate_hello(hello, &me(2, Some("A")), &BTreeSet::from([BrokerId(1), BrokerId(3)]))
        .map_err(|why| why.to_string())
}

fn refused(hello: &Hello, words: &[&str]) {
    let why = verdict(hello).expect_err("it must not be let in");
    for word in words {
        assert!(why.contains(word), "{word:?} is not in: {why}");
    }
}

#[test]
fn broker_of_same_or_no_cluster_is_accepted() {
    assert_eq!(verdict(&me(1, Some("A")).hello(BrokerId(2))), Ok(()));
    assert_eq!(verdict(&me(3, None).hello(BrokerId(2))), Ok(()));
    let newborn =
        validate_hello(&me(1, Some("A")).hello(BrokerId(2)), &me(2, None), &[BrokerId(1)].into());
    assert_eq!(newborn, Ok(()));
}

#[test]
fn refusals_name_cause_and_setting() {
    let good = me(1, Some("A")).hello(BrokerId(2));
    refused(
        &Hello { cluster: Some("B".into()), ..good.clone() },
        &["\"A\"", "\"B\"", "empty data directory"],
    );
    refused(&Hello { to: BrokerId(3), ..good.clone() }, &["looks for broker 3", "quipu.voters"]);
    refused(
        &Hello { from: BrokerId(9), ..good.clone() },
        &["no broker 9", "[1, 3]", "quipu.voters"],
    );
    for address in [None, Some("nowhere"), Some(":9192"), Some("a b:1"), Some("a:0")] {
        let stranger =
            Hello { from: BrokerId(9), address: address.map(str::to_owned), ..good.clone() };
        refused(&stranger, &["no broker 9", "not told where to answer", "quipu.peer.advertised"]);
    }
    let far = Some(format!("{}:9192", "a".repeat(300)));
    refused(&Hello { from: BrokerId(9), address: far, ..good.clone() }, &["no broker 9"]);
    refused(&Hello { from: BrokerId(2), ..good.clone() }, &["two brokers", "node.id=2"]);
    refused(&Hello { from: BrokerId(2), incarnation: 72, ..good }, &["connected to itself"]);
}

#[test]
fn unknown_broker_is_accepted_with_an_address() {
    let newcomer = Me { address: Some("d:9192".into()), ..me(9, None) };
    assert_eq!(verdict(&newcomer.hello(BrokerId(2))), Ok(()));
    let stranger = Me { cluster: Some("B".into()), ..newcomer };
    refused(
        &stranger.hello(BrokerId(2)),
        &["broker 9 belongs to cluster \"B\"", "empty data directory"],
    );
}

#[test]
fn later_release_learns_the_versions_that_are_read() {
    // Only the version is read of this hello.
    let why = Hello::read(&[99, 0, 2, 7, 7]).unwrap_err();
    let answer = Reception::read(body(&Reception::refused(why).to_bytes()));

    let versions = Refusal::UnsupportedVersion { version: 99, oldest: 15, newest: 16 };
    assert_eq!(answer, Ok(Reception::Refused(versions)));
}

#[test]
fn earlier_release_is_told_in_text_what_to_install() {
    for version in [2, 3, 14] {
        let answer = Reception::refused(Hello::read(&[version, 0, 2, 7, 7]).unwrap_err());

        let Reception::Text(why) = answer else { panic!("it cannot read {answer:?}") };
        assert!(why.contains("install 1.0.0 on every broker") && why.contains("level 14"), "{why}");
    }
}

#[test]
fn a_broker_that_cannot_read_the_metadata_is_refused() {
    assert_eq!(recent_enough(BrokerId(1), 15, 15), Ok(()));
    let why = recent_enough(BrokerId(1), 15, 16).unwrap_err().to_string();
    assert!(why.contains("start broker 1 with the release that the others run"), "{why}");
}

#[test]
fn caller_checks_the_answering_broker() {
    let dialer = me(1, Some("A"));
    assert_eq!(validate_welcome(&me(2, Some("A")).welcome(), &dialer, BrokerId(2)), Ok(()));
    assert_eq!(validate_welcome(&me(2, None).welcome(), &dialer, BrokerId(2)), Ok(()));
    let other = validate_welcome(&me(2, Some("B")).welcome(), &dialer, BrokerId(2))
        .unwrap_err()
        .to_string();
    assert!(other.contains("\"B\""), "{other}");
    let wrong = validate_welcome(&me(3, Some("A")).welcome(), &dialer, BrokerId(2))
        .unwrap_err()
        .to_string();
    assert!(wrong.contains("broker 3 answers where broker 2 should"), "{wrong}");
}

/// Returns the bytes after the front and the length, which must be right.
pub(super) fn body(bytes: &[u8]) -> &[u8] {
    let body = bytes.strip_prefix(&FRONT).expect("the front");
    let (length, body) = body.split_first_chunk::<4>().expect("a length");
    assert_eq!(u32::from_be_bytes(*length) as usize, body.len());
    body
}

#[test]
fn greetings_survive_encoding() {
    let hello = me(1, Some("A")).hello(BrokerId(2));
    let bytes = hello.to_bytes();
    assert_eq!(Hello::read(body(&bytes)), Ok(hello));
    assert!(Hello::read(&[body(&bytes), &[0]].concat()).is_err());
    assert!((0..body(&bytes).len()).all(|end| Hello::read(&body(&bytes)[..end]).is_err()));
    for reception in [Reception::Welcome(me(2, None).welcome()), Reception::text("no")] {
        assert_eq!(Reception::read(body(&reception.to_bytes())), Ok(reception));
    }
}

#[test]
fn answers_are_short_enough_to_be_read() {
    let many = || (1..5000).map(|id| BrokerId(i32::MAX - id));
    let stranger = me(1, None).hello(BrokerId(2));
    let unknown = validate_hello(&stranger, &me(2, None), &many().collect()).unwrap_err();

    for answer in [
        Reception::text(&"\u{10ffff}".repeat(5000)),
        Reception::refused(unknown),
        probe::voters(many().map(|id| (id, format!("{}:9093", "h".repeat(250)))).collect()),
        probe::voters(many().map(|id| (id, "h:1".to_owned())).collect()),
    ] {
        let length = body(&answer.to_bytes()).len();
        assert!((500..=MAX_HANDSHAKE_BYTES).contains(&length), "{length}");
    }
}

#[test]
fn answers_cannot_write_over_a_terminal() {
    let read = |answer: Reception| Reception::read(body(&answer.to_bytes()));
    let nasty = || "a\x1b[2Jb\n".to_owned();

    assert_eq!(read(Reception::Text(nasty())), Ok(Reception::Text("a [2Jb ".into())));
    assert_eq!(read(Reception::Voters([(BrokerId(1), nasty())].into())), Err(Refusal::Malformed));

    let id = BrokerId(1);
    let clusters = Refusal::OtherCluster {
        sender: id,
        sender_cluster: nasty(),
        recipient: id,
        recipient_cluster: nasty(),
    };
    for why in [clusters, Refusal::RunsElsewhere { from: id, address: nasty() }] {
        assert!(!why.to_string().contains(char::is_control), "{why:?}");
    }
}

#[test]
fn waits_grow_to_a_bound_and_differ_between_brokers() {
    let backoff = Backoff::default();
    let pause = |seed, to, failed| backoff.pause(seed, BrokerId(to), failed);
    for failed in 1..70 {
        let whole = (backoff.first * (1 << (failed - 1).min(10))).min(backoff.longest);
        for to in 0..20 {
            let wait = pause(5, to, failed);
            assert!(whole / 2 <= wait && wait <= whole, "{failed} failed: {wait:?}");
        }
    }
    let waits: BTreeSet<Duration> = (0..50).map(|to| pause(5, to, 9)).collect();
    assert!(waits.len() > 40, "they spread: {waits:?}");
    assert_ne!(pause(5, 1, 9), pause(6, 1, 9), "two dialers of one broker do not come together");
}

#[test]
fn greeting_names_the_stream_for_records() {
    let records = Hello { channel: Channel::Records, ..me(1, Some("A")).hello(BrokerId(2)) };
    assert_eq!(Hello::read(body(&records.to_bytes())), Ok(records));
}
