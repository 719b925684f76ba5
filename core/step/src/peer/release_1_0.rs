//! The handshake with release 1.0.0, which answers and expects English text in place of typed
//! refusals. Delete this file and its calls once a rolling upgrade cannot start from 1.0.0.
//!
//! A broker that gets [`Reception::Text`] for a hello in its newest version sends the hello again
//! in [`PROTOCOL`], whatever the text says.

use std::collections::BTreeMap;

use quipu_protocol::ids::BrokerId;

use crate::peer::handshake::{Hello, LONGEST_TEXT, Reception, version_of};
use crate::peer::probe;
use crate::peer::refusal::Refusal;

/// The newest protocol version of 1.0.0.
pub const PROTOCOL: u16 = 15;
/// The version in which 1.0.0 sends its probes. Such a hello ends before the runs.
const PROBES: u16 = 2;

/// The words before the id in the answer to [`probe::FOR_ID`]. A colon follows the id.
const HERE_IS: &str = "looks for broker -1 at this address, but here is broker ";
/// The words before the list of `id@address` in the answer to [`probe::FOR_VOTERS`].
const VOTERS_ARE: &str = "the voters are";
/// The words with which a release before 1.0.0 refuses a hello in [`PROTOCOL`].
const TOO_NEW: &str = "the other broker speaks version 15 ";

/// Decodes a hello as [`Hello::read`] does, and also a probe of 1.0.0.
///
/// # Errors
/// The bytes are not a hello, or it has an unsupported version.
pub fn read_hello(bytes: &[u8]) -> Result<Hello, Refusal> {
    let with_empty_runs = [bytes, &[0]].concat();
    let old_probe = postcard::from_bytes::<Hello>(&with_empty_runs).ok().filter(|hello| {
        hello.protocol == PROBES && [probe::FOR_ID, probe::FOR_VOTERS].contains(&hello.to)
    });

    old_probe.map_or_else(|| Hello::read(bytes), Ok)
}

/// Returns an answer in the form that the sender of `hello` reads.
pub fn readable_for(hello: &[u8], answer: Reception) -> Reception {
    if !matches!(version_of(hello), Ok(PROBES | PROTOCOL)) {
        return answer;
    }

    match answer {
        Reception::Welcome(_) | Reception::Text(_) => answer,
        Reception::Refused(why) => Reception::text(&why.to_string()),
        Reception::Id(id) => Reception::Text(format!("{HERE_IS}{id}:")),
        Reception::Voters(voters) => Reception::Text(write_voters(&voters)),
    }
}

/// Returns the typed form of a text that names an id, the voters, or a release before 1.0.0. Any
/// other answer is returned as it is.
pub fn typed(answer: Reception) -> Reception {
    let Reception::Text(text) = &answer else { return answer };
    if text.starts_with(TOO_NEW) {
        return Reception::Refused(Refusal::SkippedRelease);
    }

    let id = read_id(text).map(Reception::Id);
    id.or_else(|| read_voters(text).map(Reception::Voters)).unwrap_or(answer)
}

fn read_id(text: &str) -> Option<BrokerId> {
    let (_, rest) = text.split_once(HERE_IS)?;
    rest.split_once(':')?.0.parse().ok().filter(|id| *id >= 0).map(BrokerId)
}

/// Lists only whole voters, because the reader truncates a longer text.
fn write_voters(voters: &BTreeMap<BrokerId, String>) -> String {
    let mut text = VOTERS_ARE.to_owned();
    for voter in voters.iter().map(|(id, address)| format!(" {id}@{address}")) {
        if text.len() + voter.len() <= LONGEST_TEXT {
            text += &voter;
        }
    }
    text
}

fn read_voters(text: &str) -> Option<BTreeMap<BrokerId, String>> {
    let voter = |word: &str| {
        let (id, address) = word.split_once('@')?;
        Some((BrokerId(id.parse().ok()?), address.to_owned()))
    };
    text.strip_prefix(VOTERS_ARE)?.split_whitespace().map(voter).collect()
}
