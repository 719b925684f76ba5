//! Members of both protocols come and go at random, while coordinators fail over and their log is
//! compacted. No two members ever use one partition, and in the end all partitions are used.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quipu_protocol::wire::consumer_protocol::{
    decode_assignment, decode_subscription, encode_assignment, encode_subscription,
};
use quipu_protocol::wire::messages::consumer_protocol as cp;
use quipu_protocol::wire::messages::join_group::{JoinGroupRequest, JoinGroupResponse};
use quipu_protocol::wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use quipu_protocol::wire::{ErrorCode, Response};

use super::consumers::full;
use super::{World, join, protocol, sync, topic_id};
use crate::group::consumer::records::Partitions;

/// A consumer. A classic one is cooperative: it keeps its partitions while it joins.
#[derive(Debug, Default)]
struct Consumer {
    is_classic: bool,
    id: String,
    epoch: i32,
    owned: Partitions,
    /// What it keeps at its next step.
    assigned: Partitions,
    waits: Option<u64>,
}

impl Consumer {
    fn step(&mut self, w: &mut World, is_lost: bool) {
        let has_revoked =
            std::mem::replace(&mut self.owned, self.assigned.clone()) != self.assigned;
        match self.waits {
            Some(number) if w.waits(number) => {}
            Some(number) => self.answered(w, w.answer(number).clone()),
            None if !self.is_classic => self.consume(w, is_lost),
            None => match w.beat("g", &self.id, self.epoch) {
                ErrorCode::NONE if !has_revoked => {}
                code => self.rejoin(w, code),
            },
        }
        self.owned.extend(&self.assigned);
    }

    fn consume(&mut self, w: &mut World, is_lost: bool) {
        let answer = w.consume(full(&self.id, self.epoch, &self.owned));
        assert!(matches!(answer.error_code.0, 0 | 14), "{answer:?}");
        if let Some(all) = answer.assignment.filter(|_| !is_lost) {
            (self.epoch, self.assigned) = (
                answer.member_epoch,
                of_t(all.topic_partitions.into_iter().flat_map(|t| t.partitions)),
            );
        }
    }

    fn answered(&mut self, w: &mut World, response: Response) {
        match response {
            Response::JoinGroup(r) if r.error_code.is_none() => {
                (self.id, self.epoch) = (r.member_id.clone(), r.generation_id);
                self.waits = Some(w.ask(SyncGroupRequest {
                    assignments: lead(&r),
                    ..sync("g", &self.id, self.epoch, &[])
                }));
            }
            Response::SyncGroup(r) if r.error_code.is_none() => {
                let topics = decode_assignment(&r.assignment).unwrap().1.assigned_partitions;
                (self.waits, self.assigned) =
                    (None, of_t(topics.into_iter().flat_map(|t| t.partitions)));
            }
            Response::JoinGroup(r) => self.rejoin(w, r.error_code),
            Response::SyncGroup(r) => self.rejoin(w, r.error_code),
            other => panic!("{other:?}"),
        }
    }

    fn rejoin(&mut self, w: &mut World, code: ErrorCode) {
        if code == ErrorCode::UNKNOWN_MEMBER_ID {
            assert!(self.owned.is_empty(), "{self:?} was removed");
            self.id.clear();
        }
        let owned = cp::SubscriptionTopicPartition {
            topic: "t".into(),
            partitions: self.owned.iter().map(|p| p.1).collect(),
        };
        let subscription = cp::ConsumerProtocolSubscription {
            topics: vec!["t".into()],
            owned_partitions: vec![owned],
            ..Default::default()
        };
        let protocols = vec![protocol("range", encode_subscription(1, &subscription).unwrap())];
        self.waits = Some(w.ask_in(3, JoinGroupRequest { protocols, ..join("g", &self.id) }));
    }
}

fn of_t(indexes: impl Iterator<Item = i32>) -> Partitions {
    indexes.map(|index| (topic_id("t"), index)).collect()
}

/// Deals the partitions out, except those that another member still has.
fn lead(joined: &JoinGroupResponse) -> Vec<SyncGroupRequestAssignment> {
    let owned: Vec<_> = joined
        .members
        .iter()
        .map(|m| decode_subscription(&m.metadata).unwrap().1.owned_partitions.remove(0).partitions)
        .collect();
    let shares = joined.members.iter().enumerate().map(|(at, member)| {
        let is_free = |index: &i32| owned[at].contains(index) || !owned.concat().contains(index);
        let partitions = (0..4).skip(at).step_by(owned.len()).filter(is_free).collect();
        let assigned_partitions =
            vec![cp::AssignmentTopicPartition { topic: "t".into(), partitions }];
        let assignment = encode_assignment(
            0,
            &cp::ConsumerProtocolAssignment { assigned_partitions, user_data: None },
        )
        .unwrap();
        SyncGroupRequestAssignment { member_id: member.member_id.clone(), assignment }
    });
    shares.collect()
}

/// Keeps the last record of each key among the first `count`.
fn compact(w: &mut World, count: usize) {
    let last: BTreeMap<_, _> = w
        .log
        .iter()
        .take(count)
        .enumerate()
        .map(|(at, (_, record, _))| (record.key.clone(), at))
        .collect();
    let mut places = 0..;
    w.log.retain(|(_, record, _)| {
        places.next().is_some_and(|at| at >= count || last[&record.key] == at)
    });
}

/// Returns the number of partitions in use.
fn check(all: &[Consumer]) -> usize {
    let mut used = Partitions::new();
    assert!(all.iter().flat_map(|consumer| &consumer.owned).all(|p| used.insert(*p)), "{all:?}");
    used.len()
}

proptest! {
    #[test]
    fn mixed_group_never_shares_a_partition(deeds in prop::collection::vec((0..20_u8, 0..3_usize), 0..200)) {
        let mut w = World::quick();
        let mut all: [Consumer; 3] = std::array::from_fn(|_| Consumer { is_classic: true, ..Consumer::default() });
        for (number, (deed, at)) in deeds.into_iter().enumerate() {
            match deed {
                0..3 if all[at].waits.is_none() => {
                    w.leave("g", &all[at].id, None);
                    all[at] = Consumer { is_classic: deed > 0, id: format!("m{number}"), ..Consumer::default() };
                }
                3 => {
                    compact(&mut w, number / (at + 1));
                    w.fail_over();
                }
                _ => all[at].step(&mut w, deed == 4),
            }
            check(&all);
        }
        for at in (0..3).cycle().take(600) {
            w.pass(200);
            all[at].step(&mut w, false);
            check(&all);
        }
        let group = w.groups.view().remove(0);
        assert_eq!((check(&all), group.state, group.members.len()), (4, "Stable", 3));
        assert_eq!(group.members.iter().all(|m| m.epoch.is_none()), all.iter().all(|consumer| consumer.is_classic));
    }
}

#[test]
fn any_beginning_of_an_upgrade_keeps_the_owner() {
    for kept in 0..9 {
        let mut w = World::quick();
        let mut classic = Consumer { is_classic: true, ..Consumer::default() };
        (0..3).for_each(|_| classic.step(&mut w, false));
        let before = w.log.len();
        let mut new = Consumer { id: "new".into(), ..Consumer::default() };
        new.step(&mut w, true);
        w.log.truncate(before + kept);
        w.fail_over();
        new.step(&mut w, false);
        assert_eq!((check(&[classic, new]), w.groups.view()[0].members.len()), (4, 2));
    }
}
