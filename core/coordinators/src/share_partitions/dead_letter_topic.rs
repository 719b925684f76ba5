//! The dead-letter topic of a share group: where its letters go, and how its leader appends them.

use std::sync::Arc;

use quipu_base::config::Validation;
use quipu_base::config::group_table::DEAD_LETTER_TOPIC;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::record::Batch;
use quipu_protocol::record::check::{CheckContext, check};
use quipu_protocol::record::compress::CEILING_BYTES;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_replicas::{CoordinatorLogs, Refusals};
use quipu_step::interface::{Produce, ProduceTopic};
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;

use crate::Coordinators;

/// How long a batch may wait for the replicas, in milliseconds. Its sender waits a little longer.
const TIMEOUT_MS: i32 = 2_500;

/// Why dead letters cannot be sent to a topic now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unusable {
    #[error(
        "it does not exist; create it with errors.deadletterqueue.group.enable=true, or set the \
         broker config errors.deadletterqueue.auto.create.topics.enable"
    )]
    Missing,
    #[error("it does not allow that; set its errors.deadletterqueue.group.enable to true")]
    NotEnabled,
    #[error("its name does not begin with errors.deadletterqueue.topic.name.prefix any more")]
    WrongPrefix,
    #[error("its partition {0} has no leader")]
    NoLeader(i32),
}

/// Returns the name of a group's dead-letter topic, which is empty if it has none.
pub(crate) fn name_of<'a>(metadata: &'a Metadata, group: &str) -> &'a str {
    let own = metadata.image().group_configs().get(group);
    metadata.config().groups.consumer.text(own, DEAD_LETTER_TOPIC)
}

/// Returns the partition that gets the dead letters of a source partition, as in Kafka.
pub(crate) fn target(metadata: &Metadata, name: &str, source: LogId) -> Result<LogId, Unusable> {
    if metadata.config().groups.consumer.check(DEAD_LETTER_TOPIC, name).is_err() {
        return Err(Unusable::WrongPrefix);
    }

    let topic = metadata.image().topic(name).ok_or(Unusable::Missing)?;
    if !metadata.topic_config(topic.id).takes_dead_letters {
        return Err(Unusable::NotEnabled);
    }

    let partition = source.partition % topic.partitions.len() as i32;
    let target = LogId { topic: topic.id, partition };

    leader(metadata, target).map(|_| target)
}

/// Returns the leader of a partition of a dead-letter topic.
pub(crate) fn leader(metadata: &Metadata, target: LogId) -> Result<BrokerId, Unusable> {
    let state = metadata.image().partition(target).ok_or(Unusable::Missing)?;
    state.leader.ok_or(Unusable::NoLeader(target.partition))
}

impl Coordinators {
    /// Appends the dead letters that a broker has sent, which may be this one. It is answered like a
    /// produce request with acks=all.
    pub fn append_dead_letters(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        asker: ReceivedRequest,
        log: LogId,
        batches: &[Batch],
    ) {
        let is_new = self.accepts_request(metadata, asker.to, &asker.id);
        let [batch] = batches else { return };
        if !is_new {
            return;
        }

        // No connection holds these records back for a slow disk.
        let mut refused = Refusals::new();
        let name = metadata.image().topic_by_id(log.topic).map(|topic| topic.name.clone());
        let name = name.unwrap_or_default();
        if replicas.backpressure(metadata).is_some() {
            let why = "the disk of its leader is behind".to_string();
            refused.insert((name.clone(), log.partition), (ErrorCode::REQUEST_TIMED_OUT, why));
        }

        // A broker has built the batch with the topic's codec, so its records need no check.
        let rules = metadata.topic_config(log.topic).rules(Validation::Header);
        let context = CheckContext {
            now: step.now.wall,
            max_decompressed_bytes: CEILING_BYTES,
            zstd_allowed: true,
        };
        let checked = check(batch.to_bytes(), &rules, &context);

        let topic = ProduceTopic { name, id: None, partitions: vec![(log.partition, checked)] };
        let produce = Produce {
            transactional_id: None,
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            frame_bytes: batch.size(),
            topics: vec![topic],
        };

        let to = self.reply_to_broker(step, asker);
        let version_flags = VersionFlags::default();
        let context = RequestContext { step, to, client: &Arc::default(), version_flags };
        replicas.append_records(context, metadata, produce, &refused);
    }
}
