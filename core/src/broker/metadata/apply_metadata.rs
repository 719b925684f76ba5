//! The effects of committed records on this broker: logs are created and removed, configs and rules
//! are applied.

use crate::broker::controller::{balancer, reported_settings};
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::coordinators::{shard_loading, transactions};
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::lifecycle::{cluster_id, startup};
use crate::broker::metadata::deleted_topics::remove_topic;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata::{active_brokers, change_descriptions, configs};
use crate::broker::metadata_log::current_voters;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::{roles, stray_logs};
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::image::MetadataImage;
use crate::cluster::producer_ids;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::topic_names::{SHARE_STATE, SHARE_STATE_CONFIGS};
use crate::ids::{BrokerId, LogId, Offset, TopicId};
use crate::security::state::SecurityRecord;

/// Applies all differences after a snapshot has replaced the committed image, in the order in
/// which the records would have. `before` is the previous image.
pub(crate) fn apply_snapshot(parts: &mut Parts, step: &mut StepContext, before: &MetadataImage) {
    let Parts { metadata, lifecycle, .. } = parts;

    if let Some(cluster) = metadata.image().cluster_id().map(str::to_owned) {
        cluster_id::learn_cluster_id(metadata, lifecycle, step, cluster);
    }

    metadata.feature_level_changed(step);
    metadata.addresses_stale = true;
    metadata.topic_changes.all_changed();

    let was_registered = before
        .brokers()
        .get(&metadata.me())
        .is_some_and(|r| is_this_run(metadata, lifecycle, metadata.me(), r.incarnation));

    // If another run of this broker is registered, an earlier registration arrived late, and
    // this run registers again.
    if was_registered && !metadata.image().brokers().contains_key(&metadata.me()) {
        lifecycle.was_unregistered(step);
    }

    if !parts.logs.is_ready() {
        return start_once_unfenced(parts, step);
    }

    let image = parts.metadata.image();
    parts.logs.forgotten.missed_history(image.next_producer_id());

    let gone = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
    let mut gone: Vec<(bool, TopicId)> =
        gone.map(|topic| (StateTopic::named(&topic.name).is_none(), topic.id)).collect();

    // Groups forget the offsets that they committed in a deleted topic. Groups whose own log is
    // deleted go first.
    gone.sort_unstable();
    gone.into_iter().for_each(|(_, id)| {
        remove_topic(parts, step, id, before.topic_by_id(id).map(|topic| topic.name.clone()))
    });
    let Parts { metadata, controller, logs, waiting, replication, coordinators, .. } = parts;

    configs::reconfigure(metadata, controller, logs, replication, step);

    active_brokers::brokers_changed(metadata, logs, waiting, step);
    shard_loading::count_replaced_shards(metadata, coordinators, before);
    if let Some((old, new)) = before.topic(SHARE_STATE).zip(metadata.image().topic(SHARE_STATE))
        && old.id == new.id
        && (old.configs != new.configs || old.partitions.len() != new.partitions.len())
    {
        let id = new.id;
        shard_loading::share_state_topic_changed(parts, step, id);
    }

    parts.remote.begin(&parts.metadata, step.now.mono);

    settle_all_partitions(parts, step);
}

fn settle_all_partitions(parts: &mut Parts, step: &mut StepContext) {
    let all = parts.metadata.image().partitions();
    let all: Vec<LogId> =
        all.map(|(topic, partition, _)| LogId { topic: topic.id, partition }).collect();

    all.into_iter().for_each(|log| roles::settle_partition(parts, step, log));
}

pub(crate) fn metadata_committed(parts: &mut Parts, step: &mut StepContext, high: Offset) {
    while let Some(records) = commit_next(parts, step, high) {
        records.iter().for_each(|record| apply_committed(parts, step, record));
    }

    let metadata = parts.logs.partitions.get(&LogId::METADATA);
    if metadata.is_some_and(|metadata| metadata.log.end() <= high) {
        parts.logs.lanes.metadata_applied();
    }
}

/// Commits the next decision and notes it in the history. A broker that is starting reads old
/// decisions, whose times it does not know.
fn commit_next(
    parts: &mut Parts,
    step: &mut StepContext,
    high: Offset,
) -> Option<Vec<MetadataRecord>> {
    let images = &mut parts.metadata.images;
    let records = images.next_committed(high)?;
    if parts.logs.is_ready() {
        for (kind, text) in change_descriptions::describe(images.image(), records) {
            step.note_event(kind, Some(images.position().0), text);
        }
    }

    images.commit(high)
}

fn partition_count(metadata: &Metadata, topic: TopicId) -> usize {
    metadata.image().topic_by_id(topic).map_or(0, |t| t.partitions.len())
}

/// Returns whether this run of this broker is meant.
fn is_this_run(metadata: &Metadata, lifecycle: &Lifecycle, broker: BrokerId, run: u64) -> bool {
    broker == metadata.me() && run == lifecycle.run().0
}

/// Handles the effects that a record also has before this broker is ready.
fn apply_early(
    metadata: &mut Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
    record: &MetadataRecord,
) {
    cluster_id::learn_cluster_from(metadata, lifecycle, step, record);
    metadata.learn_endpoints(record);
    match record {
        MetadataRecord::FeatureLevelRaised { .. } => metadata.feature_level_changed(step),
        MetadataRecord::QuorumFormed { .. } => {
            current_voters::voters_changed(metadata, metadata_log, lifecycle)
        }
        MetadataRecord::LeaseGranted { broker, incarnation, since }
            if is_this_run(metadata, lifecycle, *broker, *incarnation) =>
        {
            metadata.acl_lease = metadata.acl_lease.max(Some(*since));
        }
        MetadataRecord::Security(SecurityRecord::QuotaSet(..)) => metadata.rules_stale = true,
        MetadataRecord::TopicCreated { name, .. } => {
            metadata.topic_changes.changed(Some(name.clone()))
        }
        MetadataRecord::TopicDeleted { id } => match metadata.images.deleted_name(*id) {
            Some(name) => metadata.topic_changes.changed(Some(name)),
            None => metadata.topic_changes.all_changed(),
        },
        MetadataRecord::PartitionsAdded { .. } | MetadataRecord::GroupConfigured { .. } => {
            metadata.topic_changes.changed(None)
        }
        MetadataRecord::Security(SecurityRecord::AclCreated(_) | SecurityRecord::AclDeleted(_)) => {
            metadata.topic_changes.all_changed()
        }
        // This broker is alive, and sends a heartbeat at once.
        MetadataRecord::BrokerFenced { broker, incarnation }
            if is_this_run(metadata, lifecycle, *broker, *incarnation) =>
        {
            lifecycle.beat_at(step.now.mono);
        }
        _ => {}
    }

    if matches!(record, MetadataRecord::BrokerUnregistered { broker, incarnation } if is_this_run(metadata, lifecycle, *broker, *incarnation))
    {
        lifecycle.was_unregistered(step);
    }
}

/// Applies a committed record on this broker.
fn apply_committed(parts: &mut Parts, step: &mut StepContext, record: &MetadataRecord) {
    apply_early(&mut parts.metadata, &mut parts.metadata_log, &mut parts.lifecycle, step, record);
    balancer::reports::observe(&parts.metadata, &mut parts.controller, step.now.mono, record);
    if matches!(
        record,
        MetadataRecord::SettingsReported(..) | MetadataRecord::BrokerUnregistered { .. }
    ) {
        settings_changed(parts, step);
    }
    if !parts.logs.is_ready() {
        stray_logs::note_deletion(&mut parts.metadata, &parts.logs, record);

        return start_once_unfenced(parts, step);
    }

    apply_when_ready(parts, step, record);
    parts.remote.applied(&parts.metadata, step.now.mono, record);
}

fn apply_when_ready(parts: &mut Parts, step: &mut StepContext, record: &MetadataRecord) {
    match record {
        MetadataRecord::ProducerIdsGranted { broker, incarnation, first, end }
            if is_this_run(&parts.metadata, &parts.lifecycle, *broker, *incarnation) =>
        {
            transactions::producer_ids_granted(parts, step, *first, *end);
        }

        MetadataRecord::BrokerStarted { .. }
        | MetadataRecord::QuorumFormed { .. }
        | MetadataRecord::LeaderElected { .. }
        | MetadataRecord::FeatureLevelRaised { .. }
        | MetadataRecord::ProducerIdsGranted { .. } => {}
        MetadataRecord::VoterRemoved { .. }
        | MetadataRecord::VoterAllowed { .. }
        | MetadataRecord::DirectoryMarked { .. } => {}
        MetadataRecord::SettingsReported(..)
        | MetadataRecord::LeaderDoubted(_)
        | MetadataRecord::Security(_)
        | MetadataRecord::LeaseGranted { .. }
        | MetadataRecord::GroupConfigured { .. }
        | MetadataRecord::ClientMetricsConfigured { .. } => {}
        MetadataRecord::CompactionWatermarkRaised { .. } | MetadataRecord::Balancer(_) => {}
        MetadataRecord::LeaderEpochsRaised(_) => settle_all_partitions(parts, step),
        MetadataRecord::Remote(_)
        | MetadataRecord::RemoteStore { .. }
        | MetadataRecord::Regrown(_) => {}
        MetadataRecord::TopicCreated { id, name, replicas: r, .. } => {
            begin_topic(parts, step, *id, name, r.len())
        }
        MetadataRecord::PartitionsAdded { id, .. } => {
            if is_share_state(&parts.metadata, *id) {
                shard_loading::share_state_topic_changed(parts, step, *id);
            }
            settle_partitions(parts, step, *id, 0..partition_count(&parts.metadata, *id));
        }
        MetadataRecord::PartitionChanged { topic, partition, .. } => {
            roles::settle_partition(parts, step, LogId { topic: *topic, partition: *partition });
        }
        MetadataRecord::TopicDeleted { id } => {
            remove_topic(parts, step, *id, parts.metadata.images.deleted_name(*id))
        }
        MetadataRecord::ConfigSet { of: ConfigOwner::Topic(id), name, .. } => {
            topic_configured(parts, step, *id, name)
        }
        MetadataRecord::ConfigSet { .. } => configs::reconfigure(
            &mut parts.metadata,
            &mut parts.controller,
            &mut parts.logs,
            &mut parts.replication,
            step,
        ),
        MetadataRecord::ProducerIdsAllocated { next } => producer_ids_allocated(parts, step, *next),
        MetadataRecord::BrokerRegistered { broker, .. }
        | MetadataRecord::BrokerFenced { broker, .. }
        | MetadataRecord::BrokerUnfenced { broker, .. }
        | MetadataRecord::BrokerStopping { broker, .. }
        | MetadataRecord::BrokerUnregistered { broker, .. } => active_brokers::broker_changed(
            &mut parts.metadata,
            &mut parts.logs,
            &mut parts.waiting,
            step,
            *broker,
        ),
    }
}

/// Applies the defaults for topics, after the settings of a broker have come or gone.
fn settings_changed(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, controller, logs, replication, .. } = parts;

    if metadata.lacks_defaults {
        metadata.count_reported_defaults();
    }

    metadata.adopt_copy_settings();
    reported_settings::defaults_changed(metadata, controller, logs, step);
    if logs.is_ready() && metadata.effective_settings().0 != *metadata.config().settings() {
        configs::reconfigure(metadata, controller, logs, replication, step);
    }
}

fn topic_configured(parts: &mut Parts, step: &mut StepContext, id: TopicId, config: &str) {
    configs::reconfigure_topic(&mut parts.metadata, &mut parts.logs, &mut parts.replication, id);

    if parts.remote.is_in_use() {
        parts.logs.logs_of(id).into_iter().for_each(|log| parts.remote.touch(log));
    }

    let marks_state = SHARE_STATE_CONFIGS.iter().any(|(name, _)| *name == config);
    if marks_state && is_share_state(&parts.metadata, id) {
        shard_loading::share_state_topic_changed(parts, step, id);
    }
}

fn is_share_state(metadata: &Metadata, id: TopicId) -> bool {
    metadata.image().topic(SHARE_STATE).is_some_and(|topic| topic.id == id)
}

fn producer_ids_allocated(parts: &mut Parts, step: &mut StepContext, next: i64) {
    transactions::producer_ids_granted(parts, step, next - producer_ids::BLOCK, next);
}

fn begin_topic(
    parts: &mut Parts,
    step: &mut StepContext,
    id: TopicId,
    name: &str,
    partitions: usize,
) {
    step.audit().topic_created(name);
    configs::reconfigure_topic(&mut parts.metadata, &mut parts.logs, &mut parts.replication, id);
    if let Some(topic) = StateTopic::named(name) {
        shard_loading::count_shards(&parts.metadata, &mut parts.coordinators, topic);
    }
    settle_partitions(parts, step, id, 0..partitions);
}

/// Applies the whole image when this broker is unfenced for the first time, and answers clients
/// from then on (Kafka: `BrokerServer.startup` awaits `initialUnfenceFuture`). Before that, it
/// has no cluster to tell clients about, and some clients permanently forget the brokers that a
/// response does not name.
fn start_once_unfenced(parts: &mut Parts, step: &mut StepContext) {
    if matches!(parts.logs.phase, Phase::Starting { .. })
        && parts.lifecycle.takes_part(&parts.metadata)
    {
        startup::started(parts, step);
    }
}

fn settle_partitions(
    parts: &mut Parts,
    step: &mut StepContext,
    topic: TopicId,
    range: std::ops::Range<usize>,
) {
    for index in range {
        roles::settle_partition(parts, step, LogId { topic, partition: index as i32 });
    }
}
