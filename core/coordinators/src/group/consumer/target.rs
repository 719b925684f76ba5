//! Keeps the target of a consumer group up to date with its members and their topics.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::group_protocols::Protocol;
use quipu_protocol::ids::TopicId;

use super::assignors;
use super::assignors::Subscribed;
use super::records::{GroupRecord, Kind, Partitions};
use super::regex::RegexScan;
use super::state::{ConsumerGroup, ConsumerMember};
use crate::coordinator::GroupTopics;
use crate::group::config::GroupConfig;
use crate::group::context::ShardContext;
use crate::group::streams::assignor;
use crate::group::streams::layout::Layout;

/// Between two computations, a group pauses for a millisecond for each member beyond these, up to
/// its `assignment.interval.ms`.
const FEW_MEMBERS: usize = 20;

/// The id and the number of partitions of each topic, by name.
type Sizes = BTreeMap<String, (TopicId, i32)>;

impl ConsumerGroup {
    /// Notes why the target must be computed again.
    pub(super) fn outdate(&mut self, context: &mut ShardContext<'_>, cause: &str) {
        self.target.is_outdated = true;
        self.target.version = None;
        context.rebalance_begins(&self.id, cause);
    }

    /// Looks for changed topics on behalf of a member, and computes the target if that is due.
    pub(super) fn refresh(
        &mut self,
        context: &mut ShardContext<'_>,
        member: &str,
        topics: &dyn GroupTopics,
    ) {
        let ConsumerGroup { members, target, kind, .. } = self;
        if let Kind::Streams(topology) = kind
            && target.streams.version.replace(topics.version()) != Some(topics.version())
        {
            target.streams.layout = Layout::new(topology, topics);
        }

        if let Some(pattern) = &members[member].metadata.regex {
            if !target.scans.contains_key(pattern) {
                target.scans.extend(RegexScan::new(pattern).map(|scan| (pattern.clone(), scan)));
            }
            if target.scans.get_mut(pattern).is_some_and(|scan| scan.advance(topics)) {
                target.version = None;
            }
        }

        let is_current = target.version == Some(topics.version());
        if !is_current && context.now.mono >= target.not_before {
            self.compute_target(context, topics);
        }
    }

    fn compute_target(&mut self, context: &mut ShardContext<'_>, topics: &dyn GroupTopics) {
        let (sizes, next) = self.compute(&self.id, context.config, topics);
        let longest_ms =
            context.config.consumer.number(&self.id, self.protocol(), "assignment.interval.ms");
        let moves = next.iter().any(|(id, own)| own != self.target_of(id));

        if moves && !self.target.is_outdated {
            self.outdate(context, &what_changed(&self.target.topics, &sizes));
        }

        if self.target.is_outdated {
            let epoch = self.epoch.map(|epoch| epoch.checked_add(1).unwrap_or(1));
            self.store(context, GroupRecord::Epoch(epoch));
        }

        let ConsumerGroup { members, target, .. } = self;
        let patterns: BTreeSet<&String> =
            members.values().flat_map(|member| &member.metadata.regex).collect();
        target.scans.retain(|pattern, _| patterns.contains(pattern));
        target.topics = sizes;
        target.partitions = next;
        target.version = Some(topics.version());
        target.is_outdated = false;

        let pause_ms = members.len().saturating_sub(FEW_MEMBERS).min(longest_ms as usize);
        target.not_before = context.now.mono.after_ms(pause_ms as i64);
    }

    /// Returns the assignor that most members ask for.
    pub(super) fn assignor<'a>(&self, config: &'a GroupConfig) -> &'a str {
        let votes = |name: &&String| {
            self.members.values().filter(|m| m.metadata.assignor.as_ref() == Some(name)).count()
        };
        config.consumer.assignors.iter().rev().max_by_key(votes).map_or("uniform", String::as_str)
    }

    /// Returns a member's topics. Until its regular expression is resolved, it keeps those that it
    /// has.
    fn subscription<'a>(
        &'a self,
        member: &'a ConsumerMember,
        topics: &'a dyn GroupTopics,
    ) -> BTreeSet<&'a str> {
        let mut all: BTreeSet<&str> = member.metadata.topics.iter().map(String::as_str).collect();
        match member
            .metadata
            .regex
            .as_ref()
            .map(|pattern| self.target.scans.get(pattern)?.topics.as_ref())
        {
            Some(Some(matched)) => all.extend(matched.iter().map(String::as_str)),
            Some(None) => {
                all.extend(member.assignment.assigned.iter().filter_map(|(id, _)| topics.name(*id)))
            }
            None => {}
        }

        all
    }

    fn compute(
        &self,
        group: &str,
        config: &GroupConfig,
        topics: &dyn GroupTopics,
    ) -> (Sizes, BTreeMap<String, Partitions>) {
        // A static member keeps its place under a new id.
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_key(|(_, member)| &member.metadata.instance);

        let mut readers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (at, (_, member)) in members.iter().enumerate() {
            self.subscription(member, topics)
                .into_iter()
                .for_each(|name| readers.entry(name).or_default().push(at));
        }

        let sizes: Sizes = readers
            .keys()
            .filter_map(|name| {
                Some((name.to_string(), (topics.id(name)?, topics.partitions(name)?)))
            })
            .collect();

        let existing = readers.into_iter().filter_map(|(name, members)| {
            sizes.get(name).map(|&(id, partitions)| Subscribed { id, partitions, members })
        });
        let mut subscribed: Vec<Subscribed> = existing.collect();
        let before: Vec<&Partitions> = members.iter().map(|(id, _)| self.target_of(id)).collect();
        let is_near = |at: usize, partition| {
            members[at]
                .1
                .metadata
                .rack
                .as_ref()
                .is_none_or(|rack| topics.is_in_rack(partition, rack))
        };

        let assigned = match self.assignor(config) {
            _ if self.kind == Kind::Share => assignors::shared(&subscribed, members.len()),
            _ if self.topology().is_some() => {
                let processes: Vec<&str> =
                    members.iter().map(|(_, m)| m.metadata.process_id()).collect();
                let standbys =
                    config.consumer.number(group, Protocol::Streams, "num.standby.replicas");
                assignor::assign(
                    &self.target.streams.layout.tasks,
                    &processes,
                    &before,
                    standbys as usize,
                )
            }
            "range" => assignors::range(&subscribed, members.len()),
            _ => assignors::uniform(&mut subscribed, &before, &is_near),
        };

        (sizes, members.iter().map(|(id, _)| id.to_string()).zip(assigned).collect())
    }
}

/// Names no topic: those who may read a group's history may not be allowed to see it.
fn what_changed(before: &Sizes, now: &Sizes) -> String {
    let count = |sizes: &Sizes| sizes.values().map(|(_, count)| i64::from(*count)).sum::<i64>();
    match before.is_empty() {
        true => format!("the coordinator found {} partitions to assign", count(now)),
        false if before == now => "its configs or its internal topics changed".into(),
        false => format!("its topics changed from {} to {} partitions", count(before), count(now)),
    }
}
