//! DescribeConfigs: the configs of topics, groups, subscriptions to client metrics, this broker and
//! all brokers, and this broker's log levels.
//!
//! Kafka has no request for the history of a group or of the cluster, so those are configs which
//! must be asked for by name.

use quipu_base::config::broker_table::broker_def;
use quipu_base::config::describe::show_default;
use quipu_base::config::describe::{
    describe_group, describe_some_of_broker, describe_some_of_topic,
};
use quipu_base::config::listener_security::split_store_config;
use quipu_base::config::log_levels::LogLevels;
use quipu_base::config::remote::UPLOAD_INTERVAL;
use quipu_base::config::{
    BrokerConfig, ConfigEntry, Kind, Settings, Source, client_metrics, describe_broker,
};
use quipu_base::status::HISTORY;
use quipu_controller::not_known_here;
use quipu_coordinators::group::Groups;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_metadata::cluster::image::Configs;
use quipu_metadata::cluster::records::ConfigOwner;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use quipu_protocol::wire::resource_type::{BROKER_LOGGER, CLIENT_METRICS, GROUP};
use quipu_step::request_context::RequestContext;

use crate::broker::router::Router;
use crate::broker::{loggers, status_configs};

/// The most memory for the configs in one response, in bytes: those of about 15,000 topics. It also
/// bounds the time for which the request holds the broker.
const RESPONSE_BYTES: u64 = 128 << 20;
/// What each resource, and each name of a config in it, counts besides.
const WORK_BYTES: usize = 512;

/// What a response shows of each config besides its value.
#[derive(Clone, Copy)]
struct Details {
    has_synonyms: bool,
    has_documentation: bool,
}

/// Handles DescribeConfigs.
pub(crate) fn handle(context: RequestContext, router: &Router, request: DescribeConfigsRequest) {
    let Router { metadata, .. } = router;
    let details = Details {
        has_synonyms: request.include_synonyms,
        has_documentation: request.include_documentation,
    };

    // With its encoded copy, a response then takes about an eighth of the memory.
    let share = metadata.memory_bytes().map_or(u64::MAX, |bytes| bytes / 16);
    let mut room = share.min(RESPONSE_BYTES) as usize;
    let mut results = Vec::with_capacity(request.resources.len());

    for asked in request.resources {
        if room == 0 {
            results.push(not_described(asked));
            continue;
        }

        let keys = asked.configuration_keys.as_ref().map_or(0, Vec::len);
        let result = describe_resource(router, &context, asked, details);
        let bytes: usize = result.configs.iter().map(memory_bytes).sum();

        room = room.saturating_sub(bytes + (1 + keys) * WORK_BYTES);
        results.push(result);
    }

    context.reply(metadata, DescribeConfigsResponse { throttle_time_ms: 0, results }.into());
}

fn memory_bytes(config: &DescribeConfigsResourceResult) -> usize {
    let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let synonyms =
        config.synonyms.iter().map(|it| size_of_val(it) + it.name.len() + length(&it.value));
    let texts = config.name.len() + length(&config.value) + length(&config.documentation);

    size_of_val(config) + texts + synonyms.sum::<usize>()
}

/// Returns the result for a resource that the response has no room for.
fn not_described(asked: DescribeConfigsResource) -> DescribeConfigsResult {
    DescribeConfigsResult {
        error_code: ErrorCode::POLICY_VIOLATION,
        error_message: Some("The response is full; ask for fewer resources at once.".into()),
        resource_type: asked.resource_type,
        resource_name: asked.resource_name,
        configs: Vec::new(),
    }
}

/// Returns the altered configs that are in no table. Their values may be secrets, as Kafka
/// assumes, except for the locations and types of stores.
fn unknown_configs(
    metadata: &Metadata,
    of: ConfigOwner,
    source: Source,
) -> Vec<DescribeConfigsResourceResult> {
    let unknown =
        metadata.dynamic_configs(of).into_iter().filter(|(name, _)| broker_def(name).is_none());
    let shown = unknown.map(|(name, value)| {
        let def = split_store_config(&name).and_then(|(_, rest)| broker_def(rest));
        let is_sensitive = def.is_none_or(|def| def.kind == Kind::Password);

        DescribeConfigsResourceResult {
            name,
            value: (!is_sensitive).then_some(value),
            read_only: def.is_none(),
            config_source: source.code(),
            is_sensitive,
            config_type: def.map(|def| def.kind.code()).unwrap_or_default(),
            documentation: None,
            ..Default::default()
        }
    });

    shown.collect()
}

fn describe_resource(
    router: &Router,
    context: &RequestContext,
    asked: DescribeConfigsResource,
    show: Details,
) -> DescribeConfigsResult {
    let Router { metadata, coordinators, log_levels, .. } = router;
    let found = match asked.resource_type {
        GROUP => describe_group_configs(metadata, coordinators.groups(), &asked, show),
        BROKER_LOGGER => describe_loggers(metadata, log_levels, &asked.resource_name),
        CLIENT_METRICS => describe_subscription(metadata, &asked.resource_name, show),
        _ => described(router, context, &asked, show),
    };
    let (mut configs, error_code, error_message) = split_result(found);
    configs.retain(|it| wants(&asked, &it.name));
    configs.shrink_to_fit();

    DescribeConfigsResult {
        error_code,
        error_message,
        resource_type: asked.resource_type,
        resource_name: asked.resource_name,
        configs,
    }
}

/// Returns whether a request asks for a config. One without names asks for all.
fn wants(asked: &DescribeConfigsResource, name: &str) -> bool {
    let keys = asked.configuration_keys.as_deref().unwrap_or_default();
    keys.is_empty() || keys.iter().any(|key| key == name)
}

fn described(
    router: &Router,
    context: &RequestContext,
    asked: &DescribeConfigsResource,
    show: Details,
) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
    let Router { metadata, controller, .. } = router;
    let DescribeConfigsResource { resource_type, resource_name: name, configuration_keys } = asked;
    let is_wanted = &|name: &str| wants(asked, name);
    let named = configuration_keys.as_deref().unwrap_or_default();

    let (entries, unknown) =
        match controller.config_owner(metadata, metadata.image(), *resource_type, name)? {
            ConfigOwner::Topic(id) => {
                let topic = metadata.image().topic_by_id(id);
                let mut entries = topic
                    .map(|t| describe_some_of_topic(metadata.config(), &t.configs, is_wanted))
                    .unwrap_or_default();

                if let Some(topic) = topic {
                    metadata.image().show_default_min_isr(&mut entries, topic);
                }
                entries.extend(status_configs::of_topic(metadata.config(), named));
                (entries, Vec::new())
            }
            ConfigOwner::Broker(id) if id == metadata.me() => {
                let mut entries = describe_some_of_broker(metadata.config(), is_wanted);
                metadata.image().show_default_replicas(&mut entries);
                if let Some(ms) = metadata.config().remote.upload_interval_ms {
                    show_default(&mut entries, UPLOAD_INTERVAL, || ms as usize);
                }
                entries.extend(status_configs::entries(router, context, named));

                let mut own =
                    unknown_configs(metadata, ConfigOwner::Broker(id), Source::DynamicBroker);
                let mut defaults =
                    unknown_configs(metadata, ConfigOwner::Cluster, Source::DynamicDefaultBroker);

                // Clients keep one entry for a name, and it must be the one that is in effect.
                defaults.retain(|default| own.iter().all(|entry| entry.name != default.name));
                own.extend(defaults);
                (entries, own)
            }
            ConfigOwner::Broker(_) => return Err(not_known_here(metadata, name)),
            // For the default of all brokers, only the configs that were altered for all of them
            // are shown.
            ConfigOwner::Cluster => {
                let altered = metadata.dynamic_configs(ConfigOwner::Cluster);
                let (config, _) =
                    BrokerConfig::new(Settings::new()).altered(&altered, &Configs::new());
                let mut set = describe_broker(&config);
                set.retain(|entry| altered.contains_key(entry.name));

                for entry in &mut set {
                    entry.synonyms.retain(|(.., source)| *source == Source::DynamicDefaultBroker);
                }

                (set, unknown_configs(metadata, ConfigOwner::Cluster, Source::DynamicDefaultBroker))
            }
        };

    Ok(entries.into_iter().map(|entry| described_config(entry, show)).chain(unknown).collect())
}

fn described_config(entry: ConfigEntry, show: Details) -> DescribeConfigsResourceResult {
    let synonym =
        |(name, value, source): (&'static str, Option<String>, quipu_base::config::Source)| {
            DescribeConfigsSynonym { name: name.to_string(), value, source: source.code() }
        };
    DescribeConfigsResourceResult {
        name: entry.name.to_string(),
        value: entry.value,
        read_only: entry.read_only,
        config_source: entry.source.code(),
        is_sensitive: entry.sensitive,
        synonyms: if show.has_synonyms {
            entry.synonyms.into_iter().map(synonym).collect()
        } else {
            Vec::new()
        },
        config_type: entry.kind.code(),
        documentation: show.has_documentation.then(|| entry.doc.to_string()),
    }
}

fn describe_loggers(
    metadata: &Metadata,
    log_levels: &LogLevels,
    broker: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
    loggers::check_broker(metadata, broker)?;

    let described = log_levels.effective().map(|(logger, level)| DescribeConfigsResourceResult {
        name: logger.into(),
        value: Some(level.into()),
        config_source: Source::Logger.code(),
        documentation: None,
        ..Default::default()
    });
    Ok(described.collect())
}

/// Describes a subscription to client metrics. One that does not exist has the defaults.
fn describe_subscription(
    metadata: &Metadata,
    subscription: &str,
    show: Details,
) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
    if subscription.is_empty() {
        return Err((ErrorCode::INVALID_REQUEST, "A subscription needs a name.".into()));
    }

    let own = metadata.image().client_metrics().get(subscription);
    let described = client_metrics::CONFIGS.into_iter().map(|(name, kind, default, doc)| {
        let set = own.and_then(|own| own.get(name));
        let synonyms = set.map(|value| (name, Some(value.clone()), Source::ClientMetrics));
        let entry = ConfigEntry {
            name,
            value: Some(set.map_or(default, String::as_str).to_owned()),
            source: if set.is_some() { Source::ClientMetrics } else { Source::Default },
            read_only: false,
            sensitive: false,
            synonyms: synonyms.into_iter().collect(),
            kind,
            doc,
        };

        described_config(entry, show)
    });
    Ok(described.collect())
}

fn describe_group_configs(
    metadata: &Metadata,
    groups: &Groups,
    asked: &DescribeConfigsResource,
    show: Details,
) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
    let id = &asked.resource_name;
    let own = metadata.image().group_configs().get(id);
    let entries = describe_group(metadata.config(), own).into_iter();
    let mut all: Vec<_> = entries.map(|entry| described_config(entry, show)).collect();

    if asked.configuration_keys.iter().flatten().any(|name| name == HISTORY) {
        let events = groups
            .history(id)
            .map_err(|code| (code, "Only the coordinator has the history.".into()))?;
        all.push(DescribeConfigsResourceResult {
            name: HISTORY.into(),
            value: Some(events.iter().map(|(at, event)| format!("{} {event}\n", at.0)).collect()),
            read_only: true,
            config_source: Source::Default.code(),
            config_type: Kind::String.code(),
            documentation: None,
            ..Default::default()
        });
    }

    Ok(all)
}
