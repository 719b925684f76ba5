//! S21: an offset commit is accepted only from a member of the current generation, or without a
//! generation while the group is empty.

use std::collections::BTreeMap;

use quipu_base::caller::Caller;
use quipu_coordinators::group::GroupView;
use quipu_core::broker::Broker;
use quipu_protocol::wire::messages::offset_commit::OffsetCommitRequest;
use quipu_protocol::wire::{self, ErrorCode, Response};
use quipu_step::interface::{Effect, Input, Request};

use crate::claims::state::one_group_member_per_partition::partitions;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct OffsetCommitNeedsGeneration {
    /// By broker: offset commits in flight that must be refused, and why.
    refused: Vec<BTreeMap<Caller, String>>,
}

impl OffsetCommitNeedsGeneration {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> OffsetCommitNeedsGeneration {
        OffsetCommitNeedsGeneration { refused: vec![BTreeMap::new(); servers] }
    }
}

impl Claim for OffsetCommitNeedsGeneration {
    fn id(&self) -> &'static str {
        "S21"
    }

    fn says(&self) -> &'static str {
        "only current members of a group commit offsets"
    }

    fn asking(&mut self, server: usize, broker: &Broker, input: &Input) {
        let Input::Request {
            to, request: Request::Api(wire::Request::OffsetCommit(commit)), ..
        } = input
        else {
            return;
        };
        // A broker that is not ready yet decides later about the requests that it gets.
        if broker.is_ready()
            && let Err(why) = may_commit(&broker.groups(), commit)
            && !holds_all(broker, commit)
        {
            self.refused[server].insert(*to, why);
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response } = effect else { return Ok(()) };
        let Some(why) = self.refused[scene.server].remove(to) else { return Ok(()) };
        let Response::OffsetCommit(commit) = response else { return Ok(()) };
        let taken = commit
            .topics
            .iter()
            .flat_map(|t| &t.partitions)
            .any(|p| p.error_code == ErrorCode::NONE);
        if taken { Err(format!("an offset commit was accepted, but {why}")) } else { Ok(()) }
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.refused[server].clear();
    }
}

/// Returns whether a member of a consumer group commits with an older epoch, but only for
/// partitions that it holds. In simulated streams groups, a subtopology has the name of its source
/// topic.
fn holds_all(broker: &Broker, commit: &OffsetCommitRequest) -> bool {
    let mut members =
        broker.groups().into_iter().filter(|g| g.id == commit.group_id).flat_map(|g| g.members);
    let Some(member) = members
        .find(|m| m.id == commit.member_id && m.epoch > Some(commit.generation_id_or_member_epoch))
    else {
        return false;
    };
    let holds = |name, index| {
        broker.image().topic(name).is_some_and(|t| {
            [t.id.to_string(), t.name.clone()]
                .into_iter()
                .any(|name| partitions(&member.assignment).contains(&(name, index)))
        })
    };
    commit.topics.iter().all(|t| t.partitions.iter().all(|p| holds(&t.name, p.partition_index)))
}

fn may_commit(groups: &[GroupView], commit: &OffsetCommitRequest) -> Verdict {
    let generation = commit.generation_id_or_member_epoch;
    let who = format!("{} in generation {generation} of {}", commit.member_id, commit.group_id);
    let Some(group) = groups.iter().find(|g| g.id == commit.group_id) else {
        return if generation < 0 { Ok(()) } else { Err(format!("{who}: there is no such group")) };
    };
    if generation < 0 && group.state == "Empty" {
        return Ok(());
    }
    let member = group.members.iter().find(|m| m.id == commit.member_id);
    match member {
        Some(member) if generation == member.epoch.unwrap_or(group.generation) => Ok(()),
        Some(_) => Err(format!("{who}: it is generation {}", group.generation)),
        None => Err(format!("{who}: it is not among {:?}", group.members)),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_coordinators::group::MemberView;

    use super::*;

    fn group(state: &'static str, members: &[&str]) -> Vec<GroupView> {
        let member = |id: &&str| MemberView {
            id: id.to_string(),
            instance: None,
            assignment: Bytes::new(),
            epoch: None,
            process: String::new(),
        };
        let members = members.iter().map(member).collect();
        vec![GroupView {
            id: "g".into(),
            state,
            is_shared: false,
            generation: 3,
            members,
            offsets: Vec::new(),
        }]
    }

    fn commit(group: &str, member: &str, generation: i32) -> OffsetCommitRequest {
        OffsetCommitRequest {
            group_id: group.into(),
            member_id: member.into(),
            generation_id_or_member_epoch: generation,
            ..Default::default()
        }
    }

    #[test]
    fn commit_of_an_old_generation_breaks_the_claim() {
        assert!(may_commit(&group("Stable", &["a"]), &commit("g", "a", 2)).is_err());
        assert!(may_commit(&group("Stable", &["a"]), &commit("g", "b", 3)).is_err());
        assert!(may_commit(&group("Stable", &["a"]), &commit("g", "", -1)).is_err());
        assert!(may_commit(&[], &commit("g", "a", 3)).is_err());
    }

    #[test]
    fn member_and_administrator_may_commit() {
        assert!(may_commit(&group("Stable", &["a"]), &commit("g", "a", 3)).is_ok());
        assert!(may_commit(&group("Empty", &[]), &commit("g", "", -1)).is_ok());
        assert!(may_commit(&[], &commit("g", "", -1)).is_ok());
    }
}
