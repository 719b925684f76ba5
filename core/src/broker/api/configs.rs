//! DescribeConfigs, IncrementalAlterConfigs and AlterConfigs: configs of topics, of this broker,
//! and of all brokers.

use crate::broker::api::repeated_names::{keep_first, repeated};
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::MAX_PARTITIONS;
use crate::cluster::elections::{elect_leaderless, settle_eligible};
use crate::cluster::image::{Configs, MetadataImage};
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::topic_names;
use crate::cluster::view::ControllerView;
use crate::config::broker_table::broker_def;
use crate::config::listener_security::split_store_config;
use crate::config::{
    AlterOp, BrokerConfig, ConfigEntry, Kind, Settings, Source, Unalterable, alter_broker,
    alter_topic, describe_broker, describe_topic, validate_overrides,
};
use crate::group::Groups;
use crate::ids::BrokerId;
use crate::quoted::quoted;
use crate::wire::error::ErrorCode;
use crate::wire::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse,
};
use crate::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use crate::wire::messages::incremental_alter_configs as incremental;
use crate::wire::resource_type::{BROKER, GROUP, TOPIC};

/// The config for how many replicas must be in sync.
const MIN_ISR: &str = "min.insync.replicas";

/// A resource that has configs: its type and its name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Resource(i8, String);

/// The result of altering one resource.
type Outcome = (Resource, ErrorCode, Option<String>);

/// One alteration: the config name, the operation, and its value.
type Alteration = (String, AlterOp, Option<String>);

impl Cluster {
    /// Returns the altered configs that are in no table. Their values may be secrets, as Kafka
    /// assumes, except for the locations and types of stores.
    fn unknown_configs(
        &self,
        of: ConfigOwner,
        source: Source,
    ) -> Vec<DescribeConfigsResourceResult> {
        let unknown =
            self.dynamic_configs(of).into_iter().filter(|(name, _)| broker_def(name).is_none());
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

    /// Returns the owner of a resource's configs. Describing uses the committed image; altering
    /// uses the draft, since a new active controller may not know yet what is committed.
    fn owner(&self, image: &MetadataImage, kind: i8, name: &str) -> Result<ConfigOwner, ApiError> {
        match kind {
            TOPIC => image.topic(name).map(|t| ConfigOwner::Topic(t.id)).ok_or_else(|| {
                match topic_names::refuse(name) {
                    Some(why) => (ErrorCode::INVALID_TOPIC_EXCEPTION, why),
                    None => (
                        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                        format!("There is no topic '{}'.", quoted(name)),
                    ),
                }
            }),
            BROKER if name.is_empty() => Ok(ConfigOwner::Cluster),
            BROKER if name.parse() == Ok(self.me.0) => Ok(ConfigOwner::Broker(self.me)),
            // The active controller also decides for other brokers.
            BROKER if self.active.is_some() && self.other_broker(name).is_some() => {
                Ok(ConfigOwner::Broker(self.other_broker(name).unwrap_or(self.me)))
            }
            BROKER => Err(self.not_known_here(name)),
            other => {
                let what = match other {
                    8 => "log levels",
                    16 => "configs of client metrics",
                    _ => {
                        return Err((
                            ErrorCode::INVALID_REQUEST,
                            format!("Unknown resource type {other}"),
                        ));
                    }
                };
                Err((ErrorCode::INVALID_REQUEST, format!("This version of Quipu has no {what}.")))
            }
        }
    }

    fn not_known_here(&self, broker: &str) -> ApiError {
        let why = format!(
            "Unexpected broker id, expected {} or empty string, but received {}",
            self.me,
            quoted(broker)
        );
        (ErrorCode::INVALID_REQUEST, why)
    }

    fn other_broker(&self, name: &str) -> Option<BrokerId> {
        let id = BrokerId(name.parse().ok()?);
        self.controller.draft().brokers().contains_key(&id).then_some(id)
    }

    /// Adds what follows for partitions from altered configs (KIP-966). With a lower
    /// `min.insync.replicas`, leaders commit without the eligible leader replicas, so those must
    /// not be elected any more. Where unclean elections are now allowed, a leaderless partition may
    /// get a leader.
    fn with_what_follows(&self, mut records: Vec<MetadataRecord>) -> Vec<MetadataRecord> {
        let of_leaders = |record: &MetadataRecord| matches!(record, MetadataRecord::ConfigSet { name, .. } if matters_to_leaders(name));
        if self.is_alone() || !records.iter().any(of_leaders) {
            return records;
        }
        let mut after = self.controller.draft().clone();
        records.iter().for_each(|record| after.apply(record));
        let common = after.broker_configs(ConfigOwner::Cluster).cloned().unwrap_or_default();
        let config = self.config.altered(&common, &Configs::new()).0;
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
    fn decide_resources(
        &self,
        mut asked: Vec<(Resource, Result<Vec<Alteration>, ApiError>)>,
        replace: bool,
    ) -> (Vec<Outcome>, Vec<MetadataRecord>) {
        let twice = repeated(asked.iter().map(|(resource, _)| resource.clone()));
        keep_first(&mut asked, |(resource, _)| resource.clone());
        let mut records = Vec::new();
        let decided = asked.into_iter().map(|(resource, alterations)| {
            let decided = if twice.contains(&resource) {
                Err((ErrorCode::INVALID_REQUEST, "Each resource must appear at most once.".into()))
            } else {
                self.decide_alterations(&resource, alterations, replace)
            };
            match decided {
                Ok(more) => {
                    records.extend(more);
                    (resource, ErrorCode::NONE, None)
                }
                Err((code, why)) => (resource, code, Some(why)),
            }
        });
        (decided.collect(), records)
    }

    /// Decides the alterations of one resource: all of them or none.
    fn decide_alterations(
        &self,
        Resource(kind, name): &Resource,
        alterations: Result<Vec<Alteration>, ApiError>,
        replace: bool,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        if (*kind, name.as_str()) == (TOPIC, "") {
            return Err((
                ErrorCode::INVALID_REQUEST,
                "Default topic resources are not allowed.".into(),
            ));
        }
        if *kind == GROUP {
            return self.alter_group_configs(name, alterations?, replace);
        }
        let owner = self.owner(self.controller.draft(), *kind, name)?;
        let alterations = alterations?;
        let invalid = |why: String| (ErrorCode::INVALID_CONFIG, why);
        if let Some(twice) = repeated(alterations.iter().map(|(name, ..)| name)).first() {
            return Err((
                ErrorCode::INVALID_REQUEST,
                format!("The config '{}' is named twice.", quoted(twice)),
            ));
        }
        let before = self.configs_of(owner);
        let mut after = if replace { Configs::new() } else { before.clone() };
        for alteration in &alterations {
            self.alter(owner, &mut after, alteration)?;
            self.check_store_config(owner, &alteration.0, alteration.1)?;
        }
        match owner {
            ConfigOwner::Topic(_) => {
                validate_overrides(&self.config, &after).map_err(|why| invalid(why.to_string()))?
            }
            // The active controller uses this value to decide who may lead, so leaders must not
            // commit by another one (KIP-966).
            ConfigOwner::Broker(_) if !self.is_alone() && after.contains_key(MIN_ISR) => {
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
        &self,
        owner: ConfigOwner,
        configs: &mut Configs,
        (name, op, value): &Alteration,
    ) -> Result<(), ApiError> {
        let value = value.as_deref();
        let altered = match owner {
            ConfigOwner::Topic(_) => alter_topic(&self.config, configs, name, *op, value),
            _ => alter_broker(&self.config, configs, name, *op, value),
        };
        altered.map_err(|refused| match refused {
            Unalterable::Request(why) => (ErrorCode::INVALID_REQUEST, why.to_string()),
            Unalterable::Config(why) => (ErrorCode::INVALID_CONFIG, why.to_string()),
        })
    }

    /// Returns the configs that are set for a resource, including decisions that are not committed
    /// yet.
    fn configs_of(&self, owner: ConfigOwner) -> Configs {
        let draft = self.controller.draft();
        match owner {
            ConfigOwner::Topic(id) => {
                draft.topic_by_id(id).map(|t| t.configs.clone()).unwrap_or_default()
            }
            other => draft.dynamic_configs(other),
        }
    }

    /// Handles DescribeConfigs.
    pub(crate) fn describe_configs(
        &mut self,
        parts: (&Logs, &Groups),
        step: &mut StepContext,
        to: Caller,
        request: DescribeConfigsRequest,
    ) {
        let show = (request.include_synonyms, request.include_documentation);
        let results =
            request.resources.into_iter().map(|r| self.describe_resource(parts, r, show)).collect();
        step.reply(to, DescribeConfigsResponse { throttle_time_ms: 0, results }.into());
    }

    fn describe_resource(
        &self,
        (logs, groups): (&Logs, &Groups),
        asked: DescribeConfigsResource,
        show: (bool, bool),
    ) -> DescribeConfigsResult {
        let described = match asked.resource_type {
            GROUP => self.describe_group_configs(groups, &asked),
            kind => self.described(logs, kind, &asked.resource_name, show),
        };
        let (error_code, error_message, configs) = match described {
            Ok(configs) => (ErrorCode::NONE, None, configs),
            Err((code, why)) => (code, Some(why), Vec::new()),
        };
        let wanted = |config: &DescribeConfigsResourceResult| match &asked.configuration_keys {
            Some(keys) if !keys.is_empty() => keys.contains(&config.name),
            _ => true,
        };
        DescribeConfigsResult {
            error_code,
            error_message,
            resource_type: asked.resource_type,
            resource_name: asked.resource_name,
            configs: configs.into_iter().filter(wanted).collect(),
        }
    }

    fn described(
        &self,
        logs: &Logs,
        kind: i8,
        name: &str,
        show: (bool, bool),
    ) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
        let (entries, unknown) = match self.owner(self.image(), kind, name)? {
            ConfigOwner::Topic(id) => {
                let topic = self.image().topic_by_id(id);
                (
                    topic.map(|t| describe_topic(&self.config, &t.configs)).unwrap_or_default(),
                    Vec::new(),
                )
            }
            ConfigOwner::Broker(id) if id == self.me => {
                let mut entries = describe_broker(&self.config);
                entries.extend(self.status_entries(logs));
                let own = self.unknown_configs(ConfigOwner::Broker(id), Source::DynamicBroker);
                (
                    entries,
                    [own, self.unknown_configs(ConfigOwner::Cluster, Source::DynamicDefaultBroker)]
                        .concat(),
                )
            }
            ConfigOwner::Broker(_) => return Err(self.not_known_here(name)),
            // For the default of all brokers, only the configs that were altered for all of them
            // are shown.
            ConfigOwner::Cluster => {
                let altered = self.dynamic_configs(ConfigOwner::Cluster);
                let (config, _) =
                    BrokerConfig::new(Settings::new()).altered(&altered, &Configs::new());
                let mut set = describe_broker(&config);
                set.retain(|entry| altered.contains_key(entry.name));
                for entry in &mut set {
                    entry.synonyms.retain(|(.., source)| *source == Source::DynamicDefaultBroker);
                }
                (set, self.unknown_configs(ConfigOwner::Cluster, Source::DynamicDefaultBroker))
            }
        };
        Ok(entries.into_iter().map(|entry| described_config(entry, show)).chain(unknown).collect())
    }

    /// Handles IncrementalAlterConfigs (KIP-339).
    pub(crate) fn incremental_alter_configs(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: incremental::IncrementalAlterConfigsRequest,
    ) {
        let resources = request.resources.into_iter().map(|r| {
            let asked = r
                .configs
                .into_iter()
                .map(|c| Ok((c.name, operation(c.config_operation)?, c.value)));
            (Resource(r.resource_type, r.resource_name), asked.collect())
        });
        let (decided, records) = self.decide_resources(resources.collect(), false);
        let responses = decided
            .into_iter()
            .map(|(Resource(resource_type, resource_name), error_code, error_message)| {
                incremental::AlterConfigsResourceResponse {
                    error_code,
                    error_message,
                    resource_type,
                    resource_name,
                }
            })
            .collect();
        let response =
            incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() };
        let records =
            if request.validate_only { Vec::new() } else { self.with_what_follows(records) };
        self.decide_and_answer(logs, step, records.clone(), to, response.into());
        self.extend_after_cordon(logs, step, &records);
    }

    /// Handles AlterConfigs: configs that are not named return to their defaults.
    pub(crate) fn alter_configs(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: AlterConfigsRequest,
    ) {
        let resources = request.resources.into_iter().map(|r| {
            let asked = r.configs.into_iter().map(|c| Ok((c.name, AlterOp::Set, c.value)));
            (Resource(r.resource_type, r.resource_name), asked.collect())
        });
        let (decided, records) = self.decide_resources(resources.collect(), true);
        let responses = decided
            .into_iter()
            .map(|(Resource(resource_type, resource_name), error_code, error_message)| {
                AlterConfigsResourceResponse {
                    error_code,
                    error_message,
                    resource_type,
                    resource_name,
                }
            })
            .collect();
        let response = AlterConfigsResponse { responses, ..Default::default() };
        let records =
            if request.validate_only { Vec::new() } else { self.with_what_follows(records) };
        self.decide_and_answer(logs, step, records.clone(), to, response.into());
        self.extend_after_cordon(logs, step, &records);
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

fn operation(code: i8) -> Result<AlterOp, ApiError> {
    AlterOp::from_code(code).ok_or_else(|| {
        (ErrorCode::INVALID_REQUEST, format!("There is no config operation {code}."))
    })
}

fn described_config(
    entry: ConfigEntry,
    (synonyms, documentation): (bool, bool),
) -> DescribeConfigsResourceResult {
    let synonym = |(name, value, source): (&'static str, Option<String>, crate::config::Source)| {
        DescribeConfigsSynonym { name: name.to_string(), value, source: source.code() }
    };
    DescribeConfigsResourceResult {
        name: entry.name.to_string(),
        value: entry.value,
        read_only: entry.read_only,
        config_source: entry.source.code(),
        is_sensitive: entry.sensitive,
        synonyms: if synonyms {
            entry.synonyms.into_iter().map(synonym).collect()
        } else {
            Vec::new()
        },
        config_type: entry.kind.code(),
        documentation: documentation.then(|| entry.doc.to_string()),
    }
}
