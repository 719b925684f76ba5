//! Decisions about altered configs of topics, groups and brokers, and what follows from them for
//! partitions.

use quipu_base::config::group_protocols::Protocol;
use quipu_base::config::group_table::DEAD_LETTER_TOPIC;
use quipu_base::config::listener_security::split_store_config;
use quipu_base::config::topic_defaults::MIN_ISR;
use quipu_base::config::{
    AlterOp, Unalterable, alter_broker, alter_topic, validate_overrides, validate_tiering_change,
};
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_metadata::cluster::elect_leaders::{elect_leaderless, settle_eligible};
use quipu_metadata::cluster::image::Configs;
use quipu_metadata::cluster::records::{ConfigOwner, MetadataRecord};
use quipu_metadata::cluster::view::ControllerView;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::resource_type::{CLIENT_METRICS, GROUP, TOPIC};
use quipu_step::authorization::check::denial;
use quipu_step::config_requests::{AlteredResource, Outcome};
use quipu_step::repeated_names;
use quipu_step::request_context::RequestContext;

use crate::config_limits::Added;
use crate::{ActiveController, activation, config_limits, config_subscriptions};

/// One alteration: the config name, the operation, and its value.
type Alteration<'a> = (&'a str, AlterOp, Option<&'a str>);

/// The longest id of a group with configs, in bytes.
const MAX_ID_BYTES: usize = 1_000;

/// The configs of a resource that a request alters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AlterScope {
    /// Those that it names.
    NamedConfigs,
    /// All of them: those that it does not name return to their defaults.
    AllConfigs,
}

/// Adds what follows for partitions from altered configs (KIP-966). With a lower
/// `min.insync.replicas`, leaders commit without the eligible leader replicas, so those must
/// not be elected any more. Where unclean elections are now allowed, a leaderless partition may
/// get a leader.
pub(crate) fn with_what_follows(
    metadata: &Metadata,
    mut records: Vec<MetadataRecord>,
) -> Vec<MetadataRecord> {
    let of_leaders = |record: &MetadataRecord| matches!(record, MetadataRecord::ConfigSet { name, .. } if matters_to_leaders(name));
    if !records.iter().any(of_leaders) {
        return records;
    }

    let mut after = metadata.draft().clone();
    records.iter().for_each(|record| after.apply(record));
    let config = activation::common_config(metadata, &after);
    let settled = settle_eligible(&ControllerView { image: &after, config: &config });

    settled.iter().for_each(|record| after.apply(record));
    records.extend(settled);
    records.extend(elect_leaderless(
        &ControllerView { image: &after, config: &config },
        MAX_PARTITIONS,
    ));
    records
}

/// Decides the alterations of each resource separately. A resource that is named twice is
/// refused (Kafka: `ControllerApis`).
pub(crate) fn decide_resources(
    context: &mut RequestContext,
    metadata: &Metadata,
    controller: &ActiveController,
    mut asked: Vec<AlteredResource>,
    scope: AlterScope,
) -> (Vec<Outcome>, Vec<MetadataRecord>) {
    let twice = repeated_names::repeated(asked.iter().map(|it| (it.kind, it.name)));
    repeated_names::keep_first(&mut asked, |it| (it.kind, it.name));
    let mut records = Vec::new();
    let mut added = Added::default();
    let too_many = config_limits::check_request(asked.iter().map(|it| it.kind)).err();

    let outcomes = asked.iter().map(|resource| {
        let decided = if let Some(refusal) = &too_many {
            Err(refusal.clone())
        } else if twice.contains(&(resource.kind, resource.name)) {
            Err((ErrorCode::INVALID_REQUEST, "Each resource must appear at most once.".into()))
        } else {
            check_dead_letter_access(context, metadata, resource)
                .and_then(|()| decide_alterations(metadata, controller, resource, scope))
                .and_then(|more| added.count(metadata.draft(), &more).map(|()| more))
        };

        (resource.kind, resource.name.to_owned(), decided.map(|more| records.extend(more)))
    });

    (outcomes.collect(), records)
}

/// Returns the alterations of a resource, unless one has an unknown operation.
fn alterations_of<'a>(resource: &AlteredResource<'a>) -> Result<Vec<Alteration<'a>>, ApiError> {
    let unknown =
        |code| (ErrorCode::INVALID_REQUEST, format!("There is no config operation {code}."));

    resource.configs.iter().map(|it| Ok((it.name, it.op.map_err(unknown)?, it.value))).collect()
}

/// Brokers write dead letters without an ACL, so whoever names their topic needs one.
fn check_dead_letter_access(
    context: &mut RequestContext,
    metadata: &Metadata,
    resource: &AlteredResource,
) -> Result<(), ApiError> {
    let alterations = alterations_of(resource).unwrap_or_default();
    let access = metadata.access(context.client);
    let named = alterations.iter().filter(|(name, op, _)| {
        resource.kind == GROUP && *name == DEAD_LETTER_TOPIC && *op == AlterOp::Set
    });
    let mut topics = named.filter_map(|(.., value)| *value).map(str::trim);

    let is_denied = |topic: &&str| {
        !topic.is_empty() && !access.allows(Operation::Write, ResourceType::Topic, topic)
    };
    let Some(topic) = topics.find(is_denied) else { return Ok(()) };

    let what = denial(Operation::Write, ResourceType::Topic, topic);
    context.step.audit().denied(&format!("{what}: {DEAD_LETTER_TOPIC}"), context.client);
    let why = "Authorization failed: this needs an ACL that allows Write on the dead-letter topic.";
    Err((ErrorCode::TOPIC_AUTHORIZATION_FAILED, why.into()))
}

/// Decides the alterations of one resource: all of them or none.
fn decide_alterations(
    metadata: &Metadata,
    controller: &ActiveController,
    resource: &AlteredResource,
    scope: AlterScope,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let &AlteredResource { kind, name, .. } = resource;
    let alterations = alterations_of(resource);

    if (kind, name) == (TOPIC, "") {
        return Err((
            ErrorCode::INVALID_REQUEST,
            "Default topic resources are not allowed.".into(),
        ));
    }

    if kind == GROUP {
        return alter_group_configs(metadata, name, alterations?, scope);
    }

    if kind == CLIENT_METRICS {
        let current = metadata.draft().client_metrics().get(name);
        let kept =
            current.filter(|_| scope == AlterScope::NamedConfigs).cloned().unwrap_or_default();
        return Ok(vec![config_subscriptions::alter(name, kept, &alterations?)?]);
    }

    let owner = controller.config_owner(metadata, metadata.draft(), kind, name)?;
    let alterations = alterations?;
    let invalid = |why: String| (ErrorCode::INVALID_CONFIG, why);

    if let Some(twice) = repeated_names::repeated(alterations.iter().map(|(name, ..)| name)).first()
    {
        return Err((
            ErrorCode::INVALID_REQUEST,
            format!("The config '{}' is named twice.", quoted(twice)),
        ));
    }

    let before = configs_of(metadata, owner);
    let mut after = if scope == AlterScope::AllConfigs { Configs::new() } else { before.clone() };
    for alteration in &alterations {
        alter(metadata, owner, &mut after, alteration)?;
        check_store_config(owner, alteration.0, alteration.1)?;
    }

    match owner {
        ConfigOwner::Topic(_) => validate_overrides(metadata.config(), &after)
            .and_then(|()| validate_tiering_change(metadata.config(), &before, &after))
            .map_err(|why| invalid(why.to_string()))?,
        // The active controller uses this value to decide who may lead, so leaders must not
        // commit by another one (KIP-966).
        ConfigOwner::Broker(_) if !metadata.is_alone() && after.contains_key(MIN_ISR) => {
            return Err(invalid(format!(
                "{MIN_ISR} cannot be altered for one broker of a cluster; alter it for all of \
                 them, or for a topic"
            )));
        }
        ConfigOwner::Broker(_) | ConfigOwner::Cluster => {}
    }

    Ok(difference(owner, &before, &after))
}

fn alter(
    metadata: &Metadata,
    owner: ConfigOwner,
    configs: &mut Configs,
    alteration: &Alteration,
) -> Result<(), ApiError> {
    let &(name, op, value) = alteration;
    let altered = match owner {
        ConfigOwner::Topic(_) => alter_topic(metadata.config(), configs, name, op, value),
        _ => alter_broker(metadata.config(), configs, name, op, value),
    };

    altered.map_err(|refused| match refused {
        Unalterable::Request(why) => (ErrorCode::INVALID_REQUEST, why.to_string()),
        Unalterable::Config(why) => (ErrorCode::INVALID_CONFIG, why.to_string()),
    })
}

/// Returns the configs that are set for a resource, including decisions that are not committed
/// yet.
fn configs_of(metadata: &Metadata, owner: ConfigOwner) -> Configs {
    let draft = metadata.draft();
    match owner {
        ConfigOwner::Topic(id) => {
            draft.topic_by_id(id).map(|t| t.configs.clone()).unwrap_or_default()
        }
        other => draft.dynamic_configs(other),
    }
}

fn matters_to_leaders(config: &str) -> bool {
    matches!(config, MIN_ISR | "unclean.leader.election.enable")
}

fn difference(of: ConfigOwner, before: &Configs, after: &Configs) -> Vec<MetadataRecord> {
    let set = after.iter().filter(|(name, value)| before.get(*name) != Some(value));
    let set = set.map(|(name, value)| MetadataRecord::ConfigSet {
        of,
        name: name.clone(),
        value: Some(value.clone()),
    });

    let unset = before.keys().filter(|name| !after.contains_key(*name));
    let unset = unset.map(|name| MetadataRecord::ConfigSet { of, name: name.clone(), value: None });
    set.chain(unset).collect()
}

fn alter_group_configs(
    metadata: &Metadata,
    group: &str,
    alterations: Vec<Alteration>,
    scope: AlterScope,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let all = metadata.draft().group_configs();
    if !(1..=MAX_ID_BYTES).contains(&group.len()) {
        let why = format!("A group with configs needs an id of 1 to {MAX_ID_BYTES} bytes.");
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    let mut configs: Configs =
        all.get(group).filter(|_| scope == AlterScope::NamedConfigs).cloned().unwrap_or_default();
    for (name, op, value) in alterations {
        match (op, value) {
            (AlterOp::Delete, _) => configs.remove(name),
            (AlterOp::Set, Some(value)) => {
                let value = metadata
                    .config()
                    .groups
                    .consumer
                    .check(name, value)
                    .map_err(|why| (ErrorCode::INVALID_CONFIG, why.to_string()))?;
                if name == DEAD_LETTER_TOPIC
                    && !value.is_empty()
                    && let Some(why) = topic_names::refuse(&value)
                {
                    return Err((ErrorCode::INVALID_CONFIG, why));
                }
                configs.insert(name.into(), value)
            }
            _ => {
                return Err((
                    ErrorCode::INVALID_CONFIG,
                    "A group's config can only be set or deleted.".into(),
                ));
            }
        };
    }

    let rules = &metadata.config().groups.consumer;
    for protocol in Protocol::ALL {
        // What an earlier release has stored must not block other changes.
        let was_valid = all.get(group).is_none_or(|old| rules.check_times(old, protocol).is_ok());

        if was_valid && let Err(why) = rules.check_times(&configs, protocol) {
            return Err((ErrorCode::INVALID_CONFIG, why.to_string()));
        }
    }

    Ok(vec![MetadataRecord::GroupConfigured { group: group.into(), configs }])
}

/// Refuses to set a config of a store for all brokers, which none would check and use.
fn check_store_config(owner: ConfigOwner, name: &str, op: AlterOp) -> Result<(), ApiError> {
    if owner != ConfigOwner::Cluster || op == AlterOp::Delete || split_store_config(name).is_none()
    {
        return Ok(());
    }

    let why = format!(
        "Cannot update these configs dynamically: [{}]; a store belongs to one broker: name its id",
        quoted(name)
    );
    Err((ErrorCode::INVALID_REQUEST, why))
}
