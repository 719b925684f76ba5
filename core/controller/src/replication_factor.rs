//! The replication factor of automatically created topics, and more replicas for internal topics,
//! restored ones and those with the default factor after the cluster has grown.

use std::collections::BTreeMap;

use quipu_base::config::cordon::CORDONED_LOG_DIRS;
use quipu_base::config::topic_defaults::{DEFAULT_FACTOR, REPLICAS};
use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::default_replicas::BY_CLUSTER_SIZE;
use quipu_metadata::cluster::leader_selection::Target;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;
use quipu_step::cordon_checks;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, NodeView};

/// The config with the replication factor of `__consumer_offsets`.
pub const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";

pub(crate) const SHARES_FACTOR: &str = "share.coordinator.state.topic.replication.factor";

pub(crate) const TRANSACTIONS_FACTOR: &str = "transaction.state.log.replication.factor";

impl ActiveController {
    /// Ends the wait of new internal topics for voters that have not registered, once it is due.
    pub fn end_wait_for_voters(&mut self, now: Instant) {
        if let Some(active) = &mut self.active {
            active.awaits_voters_until.take_if(|until| *until <= now);
        }
    }
}

/// Returns the replication factor of a topic that is created automatically. A configured factor
/// is kept: until enough brokers are registered, the topic is not created, and clients ask
/// again. A factor that nobody has configured is lowered to the size of the cluster, so that
/// small clusters work without configuration.
pub(crate) fn factor_on_first_use(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
    config: &'static str,
    factor: i16,
) -> Result<i16, ApiError> {
    let image = metadata.draft();
    let nodes = image.brokers();
    let is_broker = |id: &BrokerId| {
        !image.is_cordoned(*id) && nodes.get(id).is_none_or(|node| !node.is_controller_only())
    };
    let registered =
        nodes.keys().copied().filter(is_broker).count().clamp(1, i16::MAX as usize) as i16;
    if metadata.is_alone() {
        // No other broker can join a standalone one.
        return Ok(factor.min(1));
    }
    let voters = node.quorum.map_or(0, |q| q.voters().nodes().filter(is_broker).count()) as i16;
    // A voter that does not register is down, or was unregistered. Topics get its replicas
    // later if it comes.
    let awaits_voters =
        controller.active.as_ref().is_none_or(|active| active.awaits_voters_until.is_some());
    let expected = if awaits_voters { voters.max(registered) } else { registered };

    let is_configured =
        config == DEFAULT_FACTOR || metadata.config().settings().get(config).is_some();
    let wanted = match factor {
        BY_CLUSTER_SIZE => expected.min(REPLICAS as i16),
        _ if is_configured => factor,
        _ => factor.min(expected),
    };
    if wanted <= registered {
        return Ok(if factor == BY_CLUSTER_SIZE { factor } else { wanted });
    }

    let remedy = match nodes.keys().any(|id| image.is_cordoned(*id)) {
        true => " and not cordoned: start more brokers, or remove cordoned.log.dirs",
        false => ": start the other brokers",
    };
    let why = format!("{config} is {wanted}, but only {registered} brokers are registered{remedy}");
    Err((ErrorCode::LEADER_NOT_AVAILABLE, why))
}

/// Follows a change of a cordon in these decided records: a single broker counts its directories
/// again, and internal topics may get more replicas.
pub(crate) fn extend_after_cordon(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    records: &[MetadataRecord],
) {
    let is_cordon = |record: &MetadataRecord| matches!(record, MetadataRecord::ConfigSet { name, .. } if name == CORDONED_LOG_DIRS);
    if !records.iter().any(is_cordon) {
        return;
    }

    if metadata.is_alone() {
        decide(metadata, controller, step, cordon_checks::own_reports(metadata));
    } else if controller.is_active() {
        extend_topics(metadata, controller, step);
    }
}

/// Adds replicas to the topics that want more when a new broker makes that possible, as after the
/// first broker of a cluster has created them alone.
pub(crate) fn extend_topics(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let config = controller.view(metadata).config;
    let mut extends_later = false;
    for (topic, name, factor) in [
        (topic_names::GROUP_OFFSETS, OFFSETS_FACTOR, config.groups.offsets_replication_factor),
        (
            topic_names::TRANSACTION_STATE,
            TRANSACTIONS_FACTOR,
            config.transactions.replication_factor,
        ),
        (topic_names::SHARE_STATE, SHARES_FACTOR, config.groups.share.replication_factor),
    ] {
        let (records, waits) =
            more_replicas(metadata, controller, topic, usize::try_from(factor).unwrap_or(1));
        extends_later |= waits;

        if !records.is_empty() {
            step.info(Subject::topic(topic).line(format!(
                "{topic}: {} partitions get new replicas, up to {factor} each ({name})",
                records.len()
            )));
            decide(metadata, controller, step, records);
        }
    }

    extends_later |= extend_to_wanted_factors(metadata, controller, step);
    if let Some(active) = &mut controller.active {
        active.extends_later = extends_later;
    }
}

/// Gives topics the replication factors that the metadata notes for them. Returns whether some have to wait.
fn extend_to_wanted_factors(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) -> bool {
    let mut records = Vec::new();
    let mut waits = false;

    for (id, factor) in &metadata.draft().safeguards().regrowth.factors {
        let Some(topic) = metadata.draft().topic_by_id(*id) else { continue };
        if records.len() >= metadata.bounds().extensions_at_once {
            waits = true;
            break;
        }

        let (more, some_wait) = more_replicas(metadata, controller, &topic.name, *factor);
        let is_reached = topic.partitions.iter().all(|it| it.target_replicas().len() >= *factor);
        waits |= some_wait || !more.is_empty();
        records.extend(more);
        records.extend(is_reached.then_some(MetadataRecord::Regrown(Some(*id))));
    }

    decide(metadata, controller, step, records);
    waits
}

/// Returns the changes that give a topic's partitions more replicas, and whether some have to
/// wait for a leader, or for a reassignment that is in progress.
fn more_replicas(
    metadata: &Metadata,
    controller: &ActiveController,
    topic: &str,
    factor: usize,
) -> (Vec<MetadataRecord>, bool) {
    let view = controller.view(metadata);
    let Some(topic) = view.image.topic(topic) else { return (Vec::new(), false) };
    let brokers =
        view.image.brokers().iter().filter(|(_, r)| r.is_active() && !r.is_controller_only());
    let open = brokers.filter(|(id, _)| !view.image.is_cordoned(**id));
    let mut load: BTreeMap<BrokerId, usize> = open.map(|(id, _)| (*id, 0)).collect();

    for id in topic.partitions.iter().flat_map(|state| &state.replicas) {
        load.entry(*id).and_modify(|count| *count += 1);
    }

    let mut records = Vec::new();
    let mut waits = false;
    for (partition, state) in topic.partitions.iter().enumerate() {
        let cordoned = state.replicas.iter().filter(|id| view.image.is_cordoned(**id)).count();
        let wanted = factor.min(load.len() + cordoned);
        if state.replicas.len() >= wanted {
            continue;
        }
        if state.leader.is_none()
            || state.is_reassigning()
            || records.len() >= metadata.bounds().extensions_at_once
        {
            waits = true;
            continue;
        }

        let target = with_more(state, wanted, &mut load);
        records.extend(view.change((topic, partition as i32, state), target, None));
    }

    (records, waits)
}

/// Returns a partition's replicas, with more of them on the brokers that have the fewest.
fn with_more(
    state: &PartitionState,
    wanted: usize,
    load: &mut BTreeMap<BrokerId, usize>,
) -> Target {
    let mut target = Target::of(state);
    while target.replicas.len() < wanted {
        let others = load.iter().filter(|(id, _)| !target.replicas.contains(id));
        let Some(next) = others.min_by_key(|(id, count)| (**count, **id)).map(|(id, _)| *id) else {
            break;
        };
        load.entry(next).and_modify(|count| *count += 1);
        target.replicas.push(next);
        target.adding.push(next);
    }

    target
}
