//! A member of a consumer group. It reads its assigned partitions, commits what it has processed,
//! and leaves and joins again.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::{
    ClientSettings, Command, ConsumerSettings, Event, Fetched, MemberSettings, Outcome, Reset,
    Strategy, TopicPartition,
};
use quipu_protocol::ids::Offset;
use serde::{Deserialize, Serialize};

use super::{Env, Workload, assigned_consumer, be_patient};
use crate::history::{Commit, Fate, Sighting};

/// The plan of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberPlan {
    /// Its group.
    pub group: String,
    /// The topics that the group reads.
    pub topics: Vec<String>,
    /// Its `group.instance.id`, if it is a static member.
    pub instance: Option<String>,
    /// The session timeout in milliseconds.
    pub session_ms: i32,
    /// How long the broker may wait for records, in milliseconds.
    #[serde(default = "half_a_second")]
    pub wait_ms: i32,
    /// Its rack; empty for none.
    #[serde(default)]
    pub rack: String,
    /// The approximate time between commits, in milliseconds.
    pub commit_ms: u64,
    /// The percentage of commits after which it leaves the group, to join again later.
    pub leaves_percent: u64,
}

/// The default for older plans, which lack this field.
fn half_a_second() -> i32 {
    500
}

/// A member of a consumer group.
pub struct GroupMember {
    plan: MemberPlan,
    /// Its partitions, each with the offset processed so far and the last known end.
    has: BTreeMap<TopicPartition, (Option<i64>, i64)>,
    assigned_at: u64,
    /// The partitions whose first position in this generation is known.
    placed: BTreeSet<TopicPartition>,
    joined: bool,
    run: u64,
    commits: u64,
    /// The commits in progress, each with its indexes in the history.
    pending: BTreeMap<u64, Vec<usize>>,
    unsaved: bool,
}

impl GroupMember {
    /// Creates a member that follows the plan.
    pub fn new(plan: MemberPlan) -> GroupMember {
        GroupMember {
            plan,
            has: BTreeMap::new(),
            assigned_at: 0,
            placed: BTreeSet::new(),
            joined: false,
            run: 0,
            commits: 0,
            pending: BTreeMap::new(),
            unsaved: false,
        }
    }

    fn join(&mut self, env: &mut Env<'_>) {
        self.joined = true;
        self.has.clear();
        // The group uses the strategy that most members prefer.
        let mut strategies = vec![Strategy::Range, Strategy::RoundRobin];
        strategies.rotate_left(env.user % 2);
        env.commands.push(Command::Join(MemberSettings {
            instance: self.plan.instance.clone(),
            session_timeout_ms: self.plan.session_ms,
            heartbeat_ms: i64::from(self.plan.session_ms / 5),
            rebalance_timeout_ms: self.plan.session_ms * 2,
            auto_commit_ms: None,
            strategies,
            ..MemberSettings::new(&self.plan.group, self.plan.topics.clone())
        }));
    }

    /// Records a commit of everything processed in the history. The client may also send such a
    /// commit by itself.
    fn offer(&mut self, env: &mut Env<'_>) -> Vec<usize> {
        let processed =
            self.has.iter().filter_map(|(of, (done, _))| done.map(|offset| (of.clone(), offset)));
        let mut places = Vec::new();
        for (partition, offset) in processed {
            places.push(env.history.commits.len());
            env.history.commits.push(Commit {
                group: self.plan.group.clone(),
                by: (env.user, env.life),
                partition,
                offset,
                at: env.now,
                done_at: u64::MAX,
                fate: Fate::Open,
            });
        }
        places
    }

    fn commit(&mut self, env: &mut Env<'_>) {
        self.commits += 1;
        let places = self.offer(env);
        self.unsaved = false;
        if !places.is_empty() {
            let (tag, group, has) = (self.commits, &self.plan.group, &self.has);
            env.say(|| format!("commit {tag} in {group}: {has:?}"));
            self.pending.insert(self.commits, places);
            env.commands.push(Command::Commit { tag: self.commits });
        }
    }

    fn committed(
        &mut self,
        env: &mut Env<'_>,
        tag: u64,
        outcome: &Outcome<Vec<(TopicPartition, Offset)>>,
    ) {
        let places = self.pending.remove(&tag).unwrap_or_default();
        let mut done = if let Outcome::Done(list) = outcome { list.clone() } else { Vec::new() };
        for place in &places {
            let commit = &mut env.history.commits[*place];
            commit.done_at = env.now;
            let mine =
                |(p, o): &(TopicPartition, Offset)| (p, o.0) == (&commit.partition, commit.offset);
            commit.fate = match outcome {
                Outcome::Done(_) if done.extract_if(.., |d| mine(d)).next().is_some() => {
                    Fate::Done(None)
                }
                Outcome::Done(_) | Outcome::Unknown(_) => Fate::Unknown,
                Outcome::Failed(_) => Fate::Failed,
            };
        }
        // The commit also covers what was processed before the client sent it.
        let at = places.first().map_or(env.now, |place| env.history.commits[*place].at);
        for (partition, offset) in done {
            let (group, by) = (self.plan.group.clone(), (env.user, env.life));
            let (offset, done_at, fate) = (offset.0, env.now, Fate::Done(None));
            env.history.commits.push(Commit { group, by, partition, offset, at, done_at, fate });
        }
        match outcome {
            Outcome::Done(list) => {
                env.say(|| format!("commit {tag} is done, {} partitions", list.len()))
            }
            Outcome::Failed(why) | Outcome::Unknown(why) => {
                self.unsaved = true;
                env.say(|| format!("commit {tag} in {}: {why}", self.plan.group));
            }
        }
    }

    /// Records the committed offset of a partition, which is its first position in this generation;
    /// -1: none.
    fn sight(&mut self, env: &mut Env<'_>, partition: &TopicPartition, offset: i64) {
        if self.placed.insert(partition.clone()) {
            let (group, asked_at, at) = (self.plan.group.clone(), self.assigned_at, env.now);
            let partition = partition.clone();
            env.history.sightings.push(Sighting { group, partition, offset, asked_at, at });
        }
    }

    fn positioned(
        &mut self,
        env: &mut Env<'_>,
        partition: &TopicPartition,
        instead_of: Option<i64>,
    ) {
        if let Some(has) = self.has.get_mut(partition) {
            *has = (None, i64::MAX);
            self.run += 1;
            self.sight(env, partition, instead_of.unwrap_or(-1));
        }
    }

    fn read(
        &mut self,
        env: &mut Env<'_>,
        partition: TopicPartition,
        records: &[Fetched],
        (next, end): (Offset, Option<Offset>),
    ) {
        if !self.has.contains_key(&partition) {
            return;
        }
        let begins = records.first().map_or(next.0, |r| r.record.offset.0);
        self.sight(env, &partition, begins);
        self.has.insert(partition.clone(), (Some(next.0), end.map_or(i64::MAX, |end| end.0)));
        self.unsaved |= !records.is_empty();
        let of = (Some(self.plan.group.clone()), self.run);
        assigned_consumer::note(env, of, partition.clone(), records, (next, end));
        env.commands.push(Command::Processed { partition, next });
        if !records.is_empty() {
            env.commands.push(Command::Poll);
        }
    }

    fn assigned(&mut self, env: &mut Env<'_>, generation: i32, partitions: Vec<TopicPartition>) {
        env.say(|| {
            let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
            format!("generation {generation} of {} assigns it {}", self.plan.group, names.join(" "))
        });
        self.assigned_at = env.now;
        self.run += 1;
        self.placed.clear();
        let before = std::mem::take(&mut self.has);
        // The member continues with the partitions that it keeps. The client gives it a new
        // position for the others.
        self.has = partitions
            .into_iter()
            .map(|of| {
                let kept = before.get(&of).copied().unwrap_or((None, i64::MAX));
                (of, kept)
            })
            .collect();
    }
}

impl Workload for GroupMember {
    fn kind(&self) -> &'static str {
        "group member"
    }

    fn settings(&mut self, settings: &mut ClientSettings) {
        settings.unknown_topic_timeout_ms = 60_000;
        be_patient(settings, self.plan.wait_ms);
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.commands.push(Command::Consumer(ConsumerSettings {
            reset: Reset::Earliest,
            max_wait_ms: self.plan.wait_ms,
            rack: self.plan.rack.clone(),
            ..ConsumerSettings::default()
        }));
        self.join(env);
        env.tick_about_ms(self.plan.commit_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !self.joined {
            self.join(env);
        } else if self.pending.is_empty() {
            self.commit(env);
            if env.loading && env.rng.percent(self.plan.leaves_percent) {
                // The client commits everything processed by then before it leaves.
                self.offer(env);
                env.commands.push(Command::Leave);
            }
        }
        env.commands.push(Command::Poll);
        env.tick_about_ms(self.plan.commit_ms);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        match event {
            Event::Assigned(a) => {
                env.history.joined(&self.plan.group, a.member, a.generation);
                self.assigned(env, a.generation, a.partitions);
            }
            Event::Positioned { partition, instead_of, .. } => {
                let instead_of = instead_of.map(|o| o.0);
                self.positioned(env, &partition, instead_of);
            }
            Event::Records { partition, records, next, end } => {
                self.read(env, partition, &records, (next, end));
            }
            Event::Revoked { partitions, .. } => {
                // The client commits this before it gives the partitions back.
                self.offer(env);
                self.has.retain(|of, _| !partitions.contains(of));
            }
            Event::Committed { tag: Some(tag), outcome } => self.committed(env, tag, &outcome),
            Event::Left => {
                self.offer(env);
                self.has.clear();
                self.joined = false;
            }
            // A broker was away for too long, and the client has given up the partition. A member
            // that joins again gets it back.
            Event::Unreadable { partition, failure } => {
                env.say(|| {
                    format!("{partition} cannot be read: {failure}; it leaves and joins again")
                });
                self.offer(env);
                env.commands.push(Command::Leave);
            }
            Event::Expelled(why) => {
                env.say(|| format!("removed from {}: {why}", self.plan.group));
                self.has.clear();
                self.joined = false;
            }
            _ => {}
        }
    }

    fn ended(&mut self) {
        self.has.clear();
        self.pending.clear();
        (self.joined, self.unsaved) = (false, false);
    }

    fn is_at_rest(&self) -> bool {
        let caught_up = self.has.values().all(|(done, end)| done.is_some_and(|done| done >= *end));
        self.joined && self.run > 0 && caught_up && !self.unsaved && self.pending.is_empty()
    }

    fn waits_for(&self) -> String {
        format!(
            "its group {}: joined {}, partitions (processed, end) {:?}, {} commits under way",
            self.plan.group,
            self.joined,
            self.has,
            self.pending.len()
        )
    }
}
