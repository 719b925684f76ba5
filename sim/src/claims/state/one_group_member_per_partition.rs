//! S19: within a generation of a consumer group each partition is assigned to one member, and no
//! two members share a `group.instance.id`.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Caller;
use quipu_base::topic_names::{CLUSTER_METADATA, GROUP_OFFSETS};
use quipu_coordinators::group::GroupView;
use quipu_core::broker::Broker;
use quipu_protocol::record::Records;
use quipu_protocol::wire::{self, Response};
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::ops::{Recovered, StoreOp};

use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// Groups are checked in one of so many steps, and in each step that writes.
const EVERY: u64 = 32;

/// The owner of each partition.
type Owners = BTreeMap<(String, i32), String>;

/// The claim.
pub struct OneGroupMemberPerPartition {
    brokers: Vec<Told>,
    wrote: bool,
    steps: u64,
    /// True if a disk was damaged, and other brokers may have a copy of what it lost: a group may
    /// then start anew on any broker.
    excused: bool,
}

/// The assignments that one broker has sent to members of its groups.
#[derive(Clone, Default)]
struct Told {
    /// SyncGroup requests in flight: the group, the generation, and the member.
    asking: BTreeMap<Caller, (String, i32, String)>,
    /// The owner of each partition, as members were told, by group and generation. What earlier
    /// runs of the process have told counts too, because it is durable.
    owners: BTreeMap<(String, i32), Owners>,
}

impl OneGroupMemberPerPartition {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> OneGroupMemberPerPartition {
        OneGroupMemberPerPartition {
            brokers: vec![Told::default(); servers],
            wrote: false,
            steps: 0,
            excused: false,
        }
    }
}

impl Claim for OneGroupMemberPerPartition {
    fn id(&self) -> &'static str {
        "S19"
    }

    fn says(&self) -> &'static str {
        "a partition has one owner per generation of a group"
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        let Input::Request { to, request: Request::Api(wire::Request::SyncGroup(sync)), .. } =
            input
        else {
            return;
        };
        // A static member keeps its partitions under a new member id.
        let name = sync.group_instance_id.as_ref().unwrap_or(&sync.member_id).clone();
        self.brokers[server].asking.insert(*to, (sync.group_id.clone(), sync.generation_id, name));
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        if let Effect::Store { op: StoreOp::Append { log, batches, .. }, .. } = effect {
            self.wrote = true;
            let of = scene.broker.image().topic_by_id(log.topic);
            if of.is_some_and(|topic| topic.name == GROUP_OFFSETS) {
                let records =
                    batches.iter().filter_map(|b| Records::read_all(b, 1 << 20).ok()).flatten();
                let forgotten =
                    records.filter(|r| r.value.is_none()).filter_map(|r| group_of(&r.key?));
                forgotten.for_each(|group| self.brokers[scene.server].forget(&group));
            }
        }
        let Effect::Reply { to, response: Response::SyncGroup(sync) } = effect else {
            return Ok(());
        };
        let told = &mut self.brokers[scene.server];
        match told.asking.remove(to) {
            Some(of) if sync.error_code.is_none() && !self.excused => {
                told.tell(of, &partitions(&sync.assignment))
            }
            _ => Ok(()),
        }
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        self.steps += 1;
        if !std::mem::take(&mut self.wrote) && !self.steps.is_multiple_of(EVERY) {
            return Ok(());
        }
        scene.broker.groups().iter().filter(|group| !group.is_shared).try_for_each(apart)
    }

    fn started(
        &mut self,
        server: usize,
        before: &BrokerModel,
        _: &SimDisk,
        _: &Recovered,
        damaged: bool,
    ) -> Verdict {
        // After damage, the broker may find less than what was durable in earlier runs.
        if damaged || !before.damaged.is_empty() {
            self.brokers[server] = Told::default();
        }
        Ok(())
    }

    fn impaired(&mut self, topic: &str) {
        self.excused |=
            self.brokers.len() > 1 && [GROUP_OFFSETS, CLUSTER_METADATA].contains(&topic);
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.brokers[server].asking.clear();
    }
}

impl Told {
    /// Forgets a group of which nothing is left: it starts anew with its first generation.
    /// Responses to its members that still wait for the disk belong to the old group.
    fn forget(&mut self, group: &str) {
        self.owners.retain(|(other, _), _| other != group);
        self.asking.retain(|_, (other, ..)| other != group);
    }

    fn tell(
        &mut self,
        (group, generation, name): (String, i32, String),
        has: &[(String, i32)],
    ) -> Verdict {
        let owners = self.owners.entry((group.clone(), generation)).or_default();
        for partition in has {
            let before = owners.insert(partition.clone(), name.clone());
            if let Some(other) = before.filter(|other| *other != name) {
                return Err(format!(
                    "{group} generation {generation}: {partition:?} was assigned to {other} and \
                     is assigned to {name}"
                ));
            }
        }
        Ok(())
    }
}

/// Checks that no two members of a group share a partition or a `group.instance.id`.
fn apart(group: &GroupView) -> Verdict {
    let mut owners = Owners::new();
    let mut instances = BTreeSet::new();
    for member in &group.members {
        if let Some(instance) = member.instance.as_ref().filter(|i| !instances.insert(*i)) {
            return Err(format!("{}: two members are {instance}: {:?}", group.id, group.members));
        }
        for partition in partitions(&member.assignment)
            .into_iter()
            .flat_map(|one| exclusive(one, &member.process))
        {
            if let Some(other) = owners.insert(partition.clone(), member.id.clone()) {
                return Err(format!(
                    "{} generation {}: {partition:?} belongs to {other} and to {}",
                    group.id, group.generation, member.id
                ));
            }
        }
    }
    Ok(())
}

/// Returns what only one member may have with a partition. A task has one active copy, and one copy
/// in each process.
fn exclusive((name, index): (String, i32), process: &str) -> Vec<(String, i32)> {
    match name.strip_prefix("standby ") {
        _ if process.is_empty() => vec![(name, index)],
        Some(task) => vec![(format!("{task} in {process}"), index)],
        None => vec![(format!("{name} in {process}"), index), (name, index)],
    }
}

/// Returns the group that a record key names, by Kafka's `GroupMetadataKey`: version 2, then the
/// name.
fn group_of(key: &[u8]) -> Option<String> {
    let name = key.strip_prefix(&[0, 2])?.get(2..)?;
    Some(String::from_utf8_lossy(name).into_owned())
}

/// Returns the partitions of an assignment, by Kafka's documentation: a version, then topics with
/// their partitions.
pub(super) fn partitions(bytes: &[u8]) -> Vec<(String, i32)> {
    let mut rest = bytes.get(2..).unwrap_or_default();
    let mut take = |len: usize| {
        let (head, tail) = rest.split_at_checked(len)?;
        rest = tail;
        Some(head)
    };
    let number = |bytes: &[u8]| bytes.iter().fold(0_i64, |sum, b| sum << 8 | i64::from(*b));
    let mut all = Vec::new();
    let topics = take(4).map_or(0, number);
    for _ in 0..topics {
        let Some(topic) = take(2).map(number).and_then(|len| take(len as usize)) else { break };
        let topic = String::from_utf8_lossy(topic).into_owned();
        let count = take(4).map_or(0, number);
        all.extend((0..count).map_while(|_| take(4)).map(|p| (topic.clone(), number(p) as i32)));
    }
    all
}

#[cfg(test)]
mod tests {
    use quipu_coordinators::group::MemberView;
    use quipu_protocol::ids::ConnId;

    use super::*;

    /// Returns a member that owns some partitions of topic `t`.
    fn member(id: &str, instance: Option<&str>, has: &[i32]) -> MemberView {
        let mut bytes = vec![0, 0, 0, 0, 0, 1, 0, 1, b't'];
        bytes.extend((has.len() as i32).to_be_bytes());
        has.iter().for_each(|p| bytes.extend(p.to_be_bytes()));
        bytes.extend([0xff; 4]);
        let instance = instance.map(str::to_string);
        MemberView {
            id: id.into(),
            instance,
            assignment: bytes.into(),
            epoch: None,
            process: String::new(),
        }
    }

    fn group(members: Vec<MemberView>) -> GroupView {
        GroupView {
            id: "g".into(),
            state: "Stable",
            is_shared: false,
            generation: 3,
            members,
            offsets: Vec::new(),
        }
    }

    fn tell(told: &mut Told, generation: i32, name: &str, has: &[i32]) -> Verdict {
        let has: Vec<_> = has.iter().map(|p| ("t".to_string(), *p)).collect();
        told.tell(("g".into(), generation, name.into()), &has)
    }

    #[test]
    fn two_owners_of_a_partition_break_the_claim() {
        assert!(apart(&group(vec![member("a", None, &[0, 1]), member("b", None, &[1])])).is_err());
        assert!(
            apart(&group(vec![member("a", Some("i"), &[0]), member("b", Some("i"), &[1])]))
                .is_err()
        );
        let mut told = Told::default();
        assert!(tell(&mut told, 3, "a", &[0]).is_ok());
        assert!(tell(&mut told, 3, "b", &[1, 0]).is_err(), "in one generation");
    }

    #[test]
    fn next_generation_may_assign_partitions_differently() {
        assert!(apart(&group(vec![member("a", None, &[0, 2]), member("b", None, &[1])])).is_ok());
        let mut told = Told::default();
        assert!(tell(&mut told, 3, "a", &[0, 1]).is_ok());
        assert!(tell(&mut told, 3, "a", &[0, 1]).is_ok());
        assert!(tell(&mut told, 4, "b", &[0]).is_ok());
        let to = |seq| Caller { conn: ConnId(1), seq };
        told.asking.insert(to(1), ("g".into(), 3, "a".into()));
        told.asking.insert(to(2), ("h".into(), 3, "a".into()));
        told.forget(&group_of(b"\0\x02\0\x01g").unwrap());
        assert_eq!(
            told.asking.keys().copied().collect::<Vec<_>>(),
            [to(2)],
            "what waits is of its life before"
        );
        assert!(tell(&mut told, 3, "b", &[0]).is_ok(), "a group that was forgotten begins anew");
        assert!(group_of(b"\0\x01\0\x01g\0\x01t\0\0\0\0").is_none(), "an offset, not a group");
        assert!(partitions(&[]).is_empty());
    }
}
