//! The bytes of the handshake, pinned. Brokers of other releases read and write them.

use quipu_protocol::ids::BrokerId;

use super::handshake::{body, me};
use crate::peer::handshake::{Hello, Me, Reception};
use crate::peer::message::Channel;
use crate::peer::probe;
use crate::peer::refusal::Refusal;

const ONE: BrokerId = BrokerId(1);
const TWO: BrokerId = BrokerId(2);

fn hex(bytes: &[u8]) -> String {
    body(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn check(answer: Reception, pinned: &str) {
    assert_eq!(hex(&answer.to_bytes()), pinned, "{answer:?}");
    assert_eq!(Reception::read(body(&answer.to_bytes())), Ok(answer));
}

#[test]
fn hellos_of_versions_15_and_16_differ_only_in_the_version() {
    let sender = Me { address: Some("a:1".into()), ..me(1, Some("A")) };
    let fields = "010141020101010101010101010101010101010147040103613a310107";

    for (protocol, version) in [(15, "0f"), (16, "10")] {
        for (channel, mark) in [(Channel::Control, ""), (Channel::Records, "01")] {
            let hello = Hello { protocol, channel, ..sender.hello(TWO) };
            assert_eq!(hex(&hello.to_bytes()), [version, fields, mark].concat());
            assert_eq!(Hello::read(body(&hello.to_bytes())), Ok(hello));
        }
    }
}

#[test]
fn answers_of_version_15_are_unchanged() {
    let without_runs = Me { runs: Vec::new(), ..me(2, Some("A")) };
    let welcome = "00010141040202020202020202020202020202020248";

    check(Reception::Welcome(without_runs.welcome()), welcome);
    check(Reception::Welcome(me(2, Some("A")).welcome()), &format!("{welcome}0107"));
    check(Reception::Text("no".into()), "01026e6f");
}

#[test]
fn probes_are_unchanged() {
    let sender = "1000020000000000000000000000000000000000";
    assert_eq!(hex(&probe::request(ONE, probe::FOR_ID).to_bytes()), format!("{sender}010000"));
    assert_eq!(hex(&probe::request(ONE, probe::FOR_VOTERS).to_bytes()), format!("{sender}030000"));

    check(Reception::Id(TWO), "0304");
    check(probe::voters([(ONE, "a:1".to_owned())].into()), "04010203613a31");
}

#[test]
fn refusals_are_unchanged() {
    let clusters = Refusal::OtherCluster {
        sender: ONE,
        sender_cluster: "A".into(),
        recipient: TWO,
        recipient_cluster: "B".into(),
    };

    for (why, pinned) in [
        (Refusal::UnsupportedVersion { version: 17, oldest: 15, newest: 16 }, "0200110f10"),
        (Refusal::SkippedRelease, "0201"),
        (Refusal::ReleaseTooOld { broker: ONE, oldest: 16 }, "02020210"),
        (Refusal::Malformed, "0203"),
        (clusters, "0204020141040142"),
        (Refusal::WrongRecipient { from: ONE, wanted: BrokerId(3), id: TWO }, "0205020604"),
        (Refusal::WrongResponder { from: ONE, wanted: TWO }, "02060204"),
        (Refusal::SelfConnection(ONE), "020702"),
        (Refusal::DuplicateId(ONE), "020802"),
        (Refusal::UnknownBroker { from: ONE, id: TWO, known: vec![BrokerId(3)] }, "020902040106"),
        (Refusal::RunsElsewhere { from: ONE, address: "a:1".into() }, "020a0203613a31"),
        (Refusal::TooManyGuests { from: ONE, id: TWO, limit: 9 }, "020b020409"),
        (Refusal::Starting(TWO), "020c04"),
    ] {
        check(Reception::Refused(why), pinned);
    }
}

#[test]
fn later_release_can_add_reasons_and_fields() {
    for new_reason in [13, 14, 99] {
        let answer = Reception::read(&[2, new_reason, 7, 7, 7]);
        assert_eq!(answer, Ok(Reception::Refused(Refusal::Unknown)));
    }

    let new_field = Reception::read(&[2, 8, 2, 7, 7, 7]);
    assert_eq!(new_field, Ok(Reception::Refused(Refusal::DuplicateId(ONE))));
}
