//! Asking a member of a cluster for its voters, for `quipu.join`.
//!
//! As in [`id_probe`], the request is a hello for a node that cannot exist, and the answer is its
//! refusal. So the format of the handshake stays as it is, and an earlier release only refuses.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;

use crate::peer::handshake::{Hello, LONGEST_REFUSAL, READS};
use crate::peer::id_probe;

const ANY_MEMBER: BrokerId = BrokerId(-2);
const PREFIX: &str = "the voters are";

/// Returns the hello that asks for the voters.
pub fn request(from: BrokerId) -> Hello {
    id_probe::unopened(from).hello_in(*READS.start(), ANY_MEMBER)
}

/// Returns whether a hello asks for the voters.
pub fn is_request(hello: &Hello) -> bool {
    hello.to == ANY_MEMBER
}

/// Returns the refusal that names the voters, and any broker that has the id of the one that asks.
/// If not all fit, the others are in the metadata.
pub fn answer(voters: &BTreeMap<BrokerId, String>) -> String {
    let mut answer = PREFIX.to_owned();
    for voter in voters.iter().map(|(id, address)| format!(" {id}@{address}")) {
        if answer.len() + voter.len() <= LONGEST_REFUSAL {
            answer += &voter;
        }
    }
    answer
}

/// Returns the voters in the refusal of a [`request`].
pub fn answered(refusal: &str) -> Option<BTreeMap<BrokerId, String>> {
    let voter = |word: &str| {
        let (id, address) = word.split_once('@')?;
        Some((BrokerId(id.parse().ok()?), address.to_owned()))
    };
    refusal.strip_prefix(PREFIX)?.split_whitespace().map(voter).collect()
}

#[test]
fn answer_has_only_whole_voters() {
    let voters: BTreeMap<BrokerId, String> =
        (1..=5).map(|id| (BrokerId(id), format!("{}:9093", "h".repeat(250)))).collect();

    let read = answered(&answer(&voters)).unwrap();
    assert!(read.into_iter().eq(voters.into_iter().take(3)));
    assert_eq!(answered("broker 4 looks for broker -2 at this address"), None);
}
