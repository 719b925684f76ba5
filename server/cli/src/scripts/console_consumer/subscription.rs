//! The partitions that the console consumer reads. It may start before its broker and its topics,
//! so it keeps looking.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_admin::connection::Connection;
use quipu_admin::topics::check;
use quipu_client::{Command, Event, MemberSettings, Start, Target, TopicPartition};
use quipu_protocol::wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use quipu_transport::client::{Events, Kafka};
use tokio::sync::mpsc;

use crate::error::CommandError;
use crate::reading::Reading;
use crate::scripts::pattern::{Pattern, matching, name_of};

/// The time between two metadata requests, while there is no partition to read and afterwards.
const WAITING_PAUSE: Duration = Duration::from_millis(200);
const READING_PAUSE: Duration = Duration::from_secs(5);

type Partitions = BTreeSet<TopicPartition>;

/// The topics that the flags name.
pub(super) enum Wanted {
    Topic { name: String, partition: Option<i32>, create: bool },
    Matching { pattern: Pattern, exclude_internal: bool },
}

/// The partitions being read, alone or in a group.
pub(super) struct Subscription {
    /// All wanted partitions, at the start and after each change.
    pub(super) changes: mpsc::Receiver<Result<Partitions, CommandError>>,
    kafka: Kafka,
    member: Option<MemberSettings>,
    /// Without a group: where to start in a new partition, and where to continue in the others.
    start: Start,
    positions: BTreeMap<TopicPartition, Start>,
}

impl Subscription {
    pub(super) fn open(
        cluster: Connection,
        wanted: Wanted,
        member: Option<MemberSettings>,
        start: Start,
    ) -> Subscription {
        let (send, changes) = mpsc::channel(1);
        let kafka = cluster.kafka.clone();
        tokio::spawn(wanted.watch(cluster, send));
        Subscription { changes, kafka, member, start, positions: BTreeMap::new() }
    }

    /// Reads these partitions from now on.
    pub(super) async fn follow(
        &mut self,
        partitions: Partitions,
        reading: &mut Reading,
        events: &mut Events,
    ) {
        if partitions.is_empty() {
            eprintln!("warning: there is no such topic or partition yet; waiting for it");
        }

        if let Some(member) = &mut self.member {
            reading.leave(events).await;
            member.topics = partitions.iter().map(|of| of.topic.to_string()).collect();
            member.topics.dedup();
            if !member.topics.is_empty() {
                self.kafka.tell(Command::Join(member.clone())).await;
            }
        } else {
            let position =
                |of: &TopicPartition| (of.clone(), *self.positions.get(of).unwrap_or(&self.start));
            self.positions = partitions.iter().map(position).collect();
            reading.assign(partitions.into_iter());
            self.kafka.tell(Command::Assign(self.positions.clone().into_iter().collect())).await;

            // All records of a partition that appears later were written after the consumer's
            // start.
            if self.start == Start::End {
                self.start = Start::Beginning;
            }
        }

        self.kafka.tell(Command::Poll).await;
    }

    /// Notes the position that an event reports, and returns the event without the records that
    /// were seen before.
    pub(super) async fn track(&mut self, mut event: Event) -> Event {
        match &mut event {
            // Kafka's consumer commits its position even if it has read nothing.
            Event::Positioned { partition, offset, .. } if self.member.is_some() => {
                self.kafka
                    .tell(Command::Processed { partition: partition.clone(), next: *offset })
                    .await;
            }
            Event::Positioned { partition, offset, instead_of } => {
                if let Some(position) = self.positions.get_mut(partition)
                    && (instead_of.is_some() || !matches!(position, Start::Offset(_)))
                {
                    *position = Start::Offset(*offset);
                }
            }
            Event::Records { partition, records, next, .. } => {
                if let Some(Start::Offset(position)) = self.positions.get_mut(partition) {
                    // Records that were under way during a new assignment are fetched a second
                    // time.
                    if records.extract_if(.., |fetched| fetched.record.offset < *position).count()
                        > 0
                    {
                        self.kafka.tell(Command::Poll).await;
                    }
                    *position = (*next).max(*position);
                }
            }
            _ => {}
        }

        event
    }
}

impl Wanted {
    async fn watch(
        self,
        cluster: Connection,
        changes: mpsc::Sender<Result<Partitions, CommandError>>,
    ) {
        let mut known: Option<Partitions> = None;
        loop {
            // A failed request is repeated. The client reports unreachable brokers as events.
            if let Ok(topics) = self.topics(&cluster).await {
                let found = self.partitions(&topics);
                if found.is_err() || found.as_ref().ok() != known.as_ref() {
                    known = found.as_ref().ok().cloned();
                    if changes.send(found).await.is_err() {
                        return;
                    }
                }
            }

            let is_waiting = known.as_ref().is_none_or(BTreeSet::is_empty);
            tokio::time::sleep(if is_waiting { WAITING_PAUSE } else { READING_PAUSE }).await;
        }
    }

    async fn topics(
        &self,
        cluster: &Connection,
    ) -> Result<Vec<MetadataResponseTopic>, CommandError> {
        match self {
            Wanted::Matching { pattern, exclude_internal } => {
                matching(cluster, Some(pattern), *exclude_internal).await
            }
            Wanted::Topic { name, create, .. } => {
                let topics = Some(vec![MetadataRequestTopic {
                    name: Some(name.clone()),
                    ..Default::default()
                }]);
                let request = MetadataRequest {
                    topics,
                    allow_auto_topic_creation: *create,
                    ..Default::default()
                };

                Ok(cluster.send::<MetadataResponse>(Target::Any, request).await?.topics)
            }
        }
    }

    fn partitions(&self, topics: &[MetadataResponseTopic]) -> Result<Partitions, CommandError> {
        let mut all = Partitions::new();
        for topic in topics {
            if !topic.error_code.retriable() {
                check(name_of(topic), topic.error_code, None)?;
            }

            all.extend(
                topic
                    .partitions
                    .iter()
                    .map(|p| TopicPartition::new(name_of(topic), p.partition_index)),
            );
        }

        if let Wanted::Topic { partition: Some(only), .. } = self {
            all.retain(|of| of.partition == *only);
        }
        Ok(all)
    }
}
