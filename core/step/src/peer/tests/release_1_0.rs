//! The probes and the texts that release 1.0.0 sends, and the texts that it parses.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;

use crate::peer::handshake::Reception;
use crate::peer::probe;
use crate::peer::refusal::Refusal;
use crate::peer::release_1_0::{read_hello, readable_for, typed};

/// Returns a hello of version 2 from broker 1. `to` is the encoded recipient.
fn version_2_hello(to: u8) -> Vec<u8> {
    [&[2, 0, 2][..], &[0; 16], &[0, to, 0]].concat()
}

fn text(text: &str) -> Reception {
    Reception::Text(text.to_owned())
}

#[test]
fn only_probes_are_read_in_version_2() {
    let recipient = |to| read_hello(&version_2_hello(to)).map(|hello| hello.to);

    assert_eq!(recipient(1), Ok(probe::FOR_ID));
    assert_eq!(recipient(3), Ok(probe::FOR_VOTERS));
    assert_eq!(recipient(4), Err(Refusal::SkippedRelease));
}

#[test]
fn probes_are_answered_in_the_words_that_it_parses() {
    let id = readable_for(&version_2_hello(1), Reception::Id(BrokerId(7)));
    assert_eq!(id, text("looks for broker -1 at this address, but here is broker 7:"));

    let voters = [(BrokerId(1), "a:1".to_owned()), (BrokerId(2), "[::1]:2".to_owned())];
    let voters = readable_for(&version_2_hello(3), Reception::Voters(voters.into()));
    assert_eq!(voters, text("the voters are 1@a:1 2@[::1]:2"));
}

#[test]
fn text_has_only_whole_voters() {
    let voters: BTreeMap<BrokerId, String> =
        (1..=5).map(|id| (BrokerId(id), format!("{}:9093", "h".repeat(250)))).collect();

    let answer = readable_for(&version_2_hello(3), Reception::Voters(voters.clone()));
    assert_eq!(typed(answer), Reception::Voters(voters.into_iter().take(3).collect()));
}

#[test]
fn refusal_is_text_only_for_version_15() {
    let why = Refusal::DuplicateId(BrokerId(1));
    let refused = Reception::Refused(why.clone());

    assert_eq!(readable_for(&[15], refused.clone()), text(&why.to_string()));
    assert_eq!(readable_for(&[16], refused.clone()), refused);
    assert_eq!(readable_for(&[17], refused.clone()), refused);
}

#[test]
fn its_answers_to_probes_are_understood() {
    let id = "broker 1 looks for broker -1 at this address, but here is broker 0: compare the \
              addresses in quipu.voters with each broker's node.id and quipu.peer.listen";
    assert_eq!(typed(text(id)), Reception::Id(BrokerId(0)));

    let voters = Reception::Voters([(BrokerId(1), "a:1".to_owned())].into());
    assert_eq!(typed(text("the voters are 1@a:1")), voters);

    for other_recipient in ["-2", "3"] {
        let refusal = text(&id.replace("-1", other_recipient));
        assert_eq!(typed(refusal.clone()), refusal);
    }
}

#[test]
fn release_that_refuses_version_15_is_too_old() {
    let of_0_3_0 = "the other broker speaks version 15 of the brokers' protocol, this one reads 2 \
                    to 14: upgrade the older one first";
    assert_eq!(typed(text(of_0_3_0)), Reception::Refused(Refusal::SkippedRelease));
}
