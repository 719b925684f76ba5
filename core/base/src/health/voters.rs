//! Finds the voters of the metadata quorum that do not keep up with its leader.

use quipu_protocol::wire::messages::describe_quorum::ReplicaState;

use crate::health::code::Code;
use crate::health::finding::{Finding, finding};
use crate::health::observations::QuorumView;
use crate::text::counted;

/// A voter that has not fetched for this long, or has not caught up with the leader for this long,
/// is a problem. Followers of Quipu and of Kafka fetch at least every half second to a second.
const PATIENCE_MS: i64 = 10_000;

/// Returns whether a voter leads the metadata quorum, or keeps up with its leader.
pub fn keeps_up(quorum: &QuorumView, voter: &ReplicaState) -> bool {
    voter.replica_id == quorum.state.leader_id || of_voter(quorum, voter).is_none()
}

pub(super) fn of_quorum(quorum: &QuorumView) -> Vec<Finding> {
    let leader = quorum.state.leader_id;
    let epoch = quorum.state.leader_epoch;
    let voters = &quorum.state.current_voters;
    let others = voters.iter().filter(|v| v.replica_id != leader);
    let mut findings: Vec<Finding> = others.filter_map(|v| of_voter(quorum, v)).collect();
    let well = voters.len() - findings.len();

    if well < voters.len() {
        let needed = voters.len() / 2 + 1;
        let text = format!(
            "metadata quorum led by {leader} in epoch {epoch}: {well} of {} voters keep up, \
             {needed} are needed",
            voters.len()
        );
        findings.push(finding(Code::QuorumMargin, Vec::new(), text));
    }

    findings
}

/// Returns the problem of a voter that is not the leader, if it has one.
fn of_voter(quorum: &QuorumView, voter: &ReplicaState) -> Option<Finding> {
    let id = voter.replica_id;
    let leader = quorum.state.leader_id;
    let Some(lag) = quorum.lag(voter) else {
        let text = format!(
            "voter {id} has fetched nothing since {leader} leads the metadata quorum: it is down, \
             cannot reach {leader}, or lost its data directory"
        );
        return Some(finding(Code::VoterSilent, vec![id], text));
    };

    let long_ago = |at: i64| quorum.age_ms(at).filter(|ms| *ms > PATIENCE_MS);
    if let Some(ms) = long_ago(voter.last_fetch_timestamp) {
        let text = format!(
            "voter {id} has not fetched from {leader} for {} s: it is down or cut off; it lacks \
             {} of metadata",
            ms / 1000,
            counted(lag, "record")
        );
        return Some(finding(Code::VoterSilent, vec![id], text));
    }

    // The oldest version of the protocol has no timestamps.
    let has_timestamps = quorum.age_ms(voter.last_fetch_timestamp).is_some();
    let never = has_timestamps && voter.last_caught_up_timestamp < 0;
    let since = long_ago(voter.last_caught_up_timestamp).map(|ms| format!(" for {} s", ms / 1000));
    if lag == 0 || (since.is_none() && !never) {
        return None;
    }

    let since = since.unwrap_or_else(|| " since it is back".into());
    let text = format!(
        "voter {id} has not caught up with {leader}{since}: it lacks {} of metadata",
        counted(lag, "record")
    );
    Some(finding(Code::VoterLags, vec![id], text))
}
