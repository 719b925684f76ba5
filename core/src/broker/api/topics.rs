//! CreateTopics, DeleteTopics, CreatePartitions, and automatic topic creation.

use crate::broker::api::repeated_names::{keep_first, repeated};
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::state_topics::StateTopic;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::membership::active_controller::TOPICS_AT_ONCE;
use crate::broker::metadata::replication_factor::DEFAULT_FACTOR;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::Additions;
use crate::cluster::image::Configs;
use crate::cluster::partition_memory::PartitionMemory;
use crate::cluster::records::MetadataRecord;
use crate::cluster::topic_names;
use crate::cluster::topics::NewTopic;
use crate::config::{describe_topic, validate_overrides};
use crate::ids::TopicId;
use crate::peer::message::{ToController, TopicShape};
use crate::quoted::quoted;
use crate::wire::error::ErrorCode;
use crate::wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use crate::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfigs, CreatableTopicResult, CreateTopicsRequest,
    CreateTopicsResponse,
};
use crate::wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};

impl Cluster {
    fn decide_topic<'a>(
        &mut self,
        asked: &CreatableTopic,
        additions: &'a mut Additions,
    ) -> Result<&'a MetadataRecord, ApiError> {
        let mut configs = Configs::new();
        for config in &asked.configs {
            let Some(value) = &config.value else {
                return Err((
                    ErrorCode::INVALID_CONFIG,
                    format!("Null value not supported for topic configs: {}", config.name),
                ));
            };
            configs.insert(config.name.clone(), value.clone());
        }
        validate_overrides(&self.config, &configs)
            .map_err(|why| (ErrorCode::INVALID_CONFIG, why.to_string()))?;
        // Defaults apply in every version, as in Kafka: KIP-464 begins with version 4, but clients
        // of version 3 use them too.
        let defaults = asked.assignments.is_empty();
        let or_default = |given, default| if given == -1 && defaults { default } else { given };
        let topic = NewTopic {
            name: asked.name.clone(),
            partitions: or_default(asked.num_partitions, self.config.num_partitions),
            replication_factor: or_default(
                i32::from(asked.replication_factor),
                i32::from(self.default_factor()),
            ) as i16,
            assignments: asked
                .assignments
                .iter()
                .map(|a| (a.partition_index, a.broker_ids.clone()))
                .collect(),
            configs,
        };
        self.decide_new(topic, additions)
    }

    /// Decides a new topic on top of all earlier decisions, including those of the same request.
    pub(crate) fn decide_new<'a>(
        &mut self,
        topic: NewTopic,
        additions: &'a mut Additions,
    ) -> Result<&'a MetadataRecord, ApiError> {
        let id = self.draw_topic_id();
        additions.create(self.controller.draft(), topic, id)
    }

    /// Returns an unused topic id: 128 bits drawn from this run's seed, and none of Kafka's
    /// reserved ids.
    fn draw_topic_id(&mut self) -> TopicId {
        loop {
            let bits = (u128::from(self.draw()) << 64) | u128::from(self.draw());
            let id = TopicId(bits.to_be_bytes());
            let reserved =
                id.is_zero() || id == TopicId::METADATA || id.to_string().starts_with('-');
            if !reserved && self.controller.draft().topic_by_id(id).is_none() {
                return id;
            }
        }
    }

    fn default_factor(&self) -> i16 {
        self.config.default_replication_factor
    }

    fn created(
        &self,
        name: &str,
        decided: Result<&MetadataRecord, ApiError>,
        validate_only: bool,
    ) -> CreatableTopicResult {
        let name = name.to_string();
        match decided {
            Err((error_code, why)) => CreatableTopicResult {
                name,
                error_code,
                error_message: Some(why),
                configs: Some(Vec::new()),
                ..Default::default()
            },
            Ok(MetadataRecord::TopicCreated { id, replicas, configs, .. }) => {
                CreatableTopicResult {
                    name,
                    topic_id: if validate_only { TopicId::ZERO } else { *id },
                    error_message: None,
                    num_partitions: replicas.len() as i32,
                    replication_factor: replicas.first().map_or(-1, |r| r.len() as i16),
                    configs: Some(self.created_configs(configs)),
                    ..Default::default()
                }
            }
            Ok(other) => panic!("a topic was decided as {other:?}"),
        }
    }

    fn created_configs(&self, configs: &Configs) -> Vec<CreatableTopicConfigs> {
        let entries = describe_topic(&self.config, configs).into_iter();
        entries
            .map(|entry| CreatableTopicConfigs {
                name: entry.name.to_string(),
                value: entry.value,
                read_only: entry.read_only,
                config_source: entry.source.code(),
                is_sensitive: entry.sensitive,
            })
            .collect()
    }

    /// Returns the shape that this broker's configs give a topic on first use.
    pub(crate) fn topic_shape(&self) -> TopicShape {
        TopicShape { partitions: self.config.num_partitions, factor: self.default_factor() }
    }

    /// Decides the automatic creation of a topic that a client asked about. Returns the error code
    /// that the client gets meanwhile.
    pub(crate) fn auto_create(
        &mut self,
        name: &str,
        shape: TopicShape,
        additions: &mut Additions,
    ) -> ErrorCode {
        if let Some(topic) = StateTopic::named(name) {
            return self
                .need_state_topic(topic, additions)
                .map_or_else(|(code, _)| code, |()| ErrorCode::LEADER_NOT_AVAILABLE);
        }
        if self.controller.draft().topic(name).is_some() {
            return ErrorCode::LEADER_NOT_AVAILABLE;
        }
        if self.wants_from_controller(name) {
            return ErrorCode::LEADER_NOT_AVAILABLE;
        }
        let factor = self.factor_on_first_use(DEFAULT_FACTOR, shape.factor);
        let decided = factor.and_then(|replication_factor| {
            let topic = NewTopic {
                name: name.to_string(),
                partitions: shape.partitions,
                replication_factor,
                assignments: Vec::new(),
                configs: Configs::new(),
            };
            self.decide_new(topic, additions)
        });
        match decided {
            // A topic that exceeds the limit of one request is created by the next one: clients
            // retry.
            Ok(_) | Err((ErrorCode::POLICY_VIOLATION, _)) => ErrorCode::LEADER_NOT_AVAILABLE,
            Err((code, _)) => code,
        }
    }

    /// Notes a topic that the active controller should create, if that is another broker. Returns
    /// whether it is.
    pub(crate) fn wants_from_controller(&mut self, name: &str) -> bool {
        let elsewhere = !self.is_alone() && self.active.is_none();
        if elsewhere {
            self.topics_wanted.insert(name.to_string());
        }
        elsewhere
    }

    fn decide_deletion(&self, asked: &DeleteTopicState) -> Result<(String, TopicId), ApiError> {
        if !self.config.delete_topics {
            return Err((
                ErrorCode::TOPIC_DELETION_DISABLED,
                "Topic deletion is disabled (delete.topic.enable).".into(),
            ));
        }
        let image = self.controller.draft();
        let topic = match (&asked.name, asked.topic_id.is_zero()) {
            (Some(name), true) => image.topic(name).ok_or_else(|| {
                (
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    format!("There is no topic '{}'.", quoted(name)),
                )
            }),
            (None, false) => image.topic_by_id(asked.topic_id).ok_or_else(|| {
                (
                    ErrorCode::UNKNOWN_TOPIC_ID,
                    format!("There is no topic with id {}.", asked.topic_id),
                )
            }),
            _ => Err((
                ErrorCode::INVALID_REQUEST,
                "Either the name or the id of a topic is needed, not both.".into(),
            )),
        }?;
        Ok((topic.name.clone(), topic.id))
    }

    fn decide_growth(
        &self,
        asked: &CreatePartitionsTopic,
        additions: &mut Additions,
    ) -> Result<(), ApiError> {
        let unknown = || {
            (
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                format!("There is no topic '{}'.", quoted(&asked.name)),
            )
        };
        let topic = self.controller.draft().topic(&asked.name).ok_or_else(unknown)?;
        if topic_names::is_internal(&asked.name) {
            // The partition of a group depends on the number of partitions.
            let why = format!(
                "The number of partitions of {} cannot change while it stores groups.",
                asked.name
            );
            return Err((ErrorCode::INVALID_PARTITIONS, why));
        }
        let given: Option<Vec<Vec<i32>>> = asked
            .assignments
            .as_ref()
            .map(|list| list.iter().map(|a| a.broker_ids.clone()).collect());
        additions.grow(self.controller.draft(), topic, asked.count, given.as_deref()).map(|_| ())
    }

    /// Returns no additions yet, to which a request of a client may add what fits into the memory.
    pub(crate) fn additions(&self, logs: &Logs) -> Additions {
        let replicas = (!self.is_controller_only(self.me)).then_some(logs.partitions.len());

        Additions::within(
            self.memory_bytes.map(|limit_bytes| PartitionMemory { limit_bytes, replicas }),
        )
    }

    /// Handles CreateTopics.
    pub(crate) fn create_topics(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        mut request: CreateTopicsRequest,
    ) {
        let twice = repeated(request.topics.iter().map(|t| t.name.clone()));
        keep_first(&mut request.topics, |t| t.name.clone());
        let mut additions = self.additions(logs);
        let mut response = CreateTopicsResponse::default();
        for topic in &request.topics {
            let decided = if twice.contains(&topic.name) {
                Err(named_twice())
            } else {
                self.decide_topic(topic, &mut additions)
            };
            response.topics.push(self.created(&topic.name, decided, request.validate_only));
        }
        let records = if request.validate_only { Vec::new() } else { additions.into_records() };
        self.decide_and_answer(logs, step, records, to, response.into());
    }

    /// Asks the active controller to create the topics that were noted.
    pub(crate) fn ask_for_topics(&mut self, step: &mut StepContext) {
        if !self.topics_wanted.is_empty() {
            let wanted = std::mem::take(&mut self.topics_wanted);
            // Clients ask again for the topics beyond the limit.
            let names = wanted.into_iter().take(TOPICS_AT_ONCE).collect();
            let message = match self.known_controller() {
                Some(id) if self.is_controller_only(id) => {
                    ToController::ShapedTopics(names, self.topic_shape())
                }
                _ => ToController::Topics(names),
            };
            self.tell_controller(step, message);
        }
    }

    /// Handles DeleteTopics.
    pub(crate) fn delete_topics(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: DeleteTopicsRequest,
    ) {
        let found: Vec<_> =
            request.topics.iter().map(|asked| self.decide_deletion(asked)).collect();
        let twice = repeated(found.iter().flatten().map(|(_, id)| *id));
        let mut records = Vec::new();
        let mut response = DeleteTopicsResponse::default();
        for (asked, found) in request.topics.into_iter().zip(found) {
            response.responses.push(
                match found
                    .and_then(|f| if twice.contains(&f.1) { Err(named_twice()) } else { Ok(f) })
                {
                    Ok((name, topic_id)) => {
                        records.push(MetadataRecord::TopicDeleted { id: topic_id });
                        DeletableTopicResult { name: Some(name), topic_id, ..Default::default() }
                    }
                    Err((error_code, why)) => DeletableTopicResult {
                        name: asked.name,
                        topic_id: asked.topic_id,
                        error_code,
                        error_message: Some(why),
                    },
                },
            );
        }
        self.decide_and_answer(logs, step, records, to, response.into());
    }

    /// Handles CreatePartitions.
    pub(crate) fn create_partitions(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        mut request: CreatePartitionsRequest,
    ) {
        let twice = repeated(request.topics.iter().map(|t| t.name.clone()));
        keep_first(&mut request.topics, |t| t.name.clone());
        let mut additions = self.additions(logs);
        let mut response = CreatePartitionsResponse::default();
        for asked in request.topics {
            let decided = if twice.contains(&asked.name) {
                Err(named_twice())
            } else {
                self.decide_growth(&asked, &mut additions)
            };
            let (error_code, error_message) = match decided {
                Ok(()) => (ErrorCode::NONE, None),
                Err((code, why)) => (code, Some(why)),
            };
            response.results.push(CreatePartitionsTopicResult {
                name: asked.name,
                error_code,
                error_message,
            });
        }
        let records = if request.validate_only { Vec::new() } else { additions.into_records() };
        self.decide_and_answer(logs, step, records, to, response.into());
    }
}

fn named_twice() -> ApiError {
    (ErrorCode::INVALID_REQUEST, "Duplicate topic name.".into())
}
