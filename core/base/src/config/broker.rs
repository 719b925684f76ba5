//! The broker's configs as typed values, for the machine and the shell.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::Codec;

use super::cleaner::CleanerConfig;
use super::cluster::ClusterConfig;
use super::group_protocols::{ConsumerConfig, ShareConfig, check_protocols};
use super::peers::{self, Peers, peer_address, voter};
use super::remote::RemoteConfig;
use super::security::SecurityConfig;
use super::settings::Settings;
use super::topic::{TopicConfig, Validation};
use super::topic_defaults::DEFAULT_FACTOR;
use super::transactions::TransactionSettings;
use super::value_validation::words;
use crate::config::disks::DiskConfig;

/// The config with the time at which the cluster last began on a backup.
pub const RESTORED_AT: &str = "quipu.restored.at.ms";

/// When a record counts as stored, and can be acknowledged (`quipu.durability`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// After its bytes are synced to disk.
    Synced,
    /// After it is appended in memory. If the process or the machine crashes, the last records are
    /// lost.
    None,
}

/// All configs of a broker. Cloning it is cheap. When a config is altered, a new one is created.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerConfig {
    settings: Arc<Settings>,
    topics: Arc<TopicConfig>,
    /// `node.id`, or `broker.id` if only that is set.
    pub node_id: BrokerId,
    /// `num.partitions`.
    pub num_partitions: i32,
    /// `default.replication.factor`, if it is set. Otherwise it follows from the number of brokers.
    pub default_replication_factor: Option<i16>,
    /// `auto.create.topics.enable`.
    pub auto_create_topics: bool,
    /// `delete.topic.enable`.
    pub delete_topics: bool,
    /// `log.retention.check.interval.ms`.
    pub retention_check_interval_ms: i64,
    /// `log.flush.offset.checkpoint.interval.ms`: how often the recovery point moves.
    pub checkpoint_interval_ms: i64,
    /// `producer.id.expiration.ms`.
    pub producer_expiration_ms: i64,
    /// `quipu.producer.ids.from.zero`.
    pub counts_producer_ids_from_zero: bool,
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub snapshot_bytes: u64,
    /// `producer.id.expiration.check.interval.ms`.
    pub producer_expiration_check_ms: i64,
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: i32,
    /// `max.incremental.fetch.session.cache.slots`.
    pub fetch_session_slots: usize,
    /// `max.request.partition.size.limit`.
    pub partitions_per_page: i32,
    /// The timeouts of the metadata quorum.
    pub quorum: QuorumConfig,
    /// The voters of the metadata quorum, with their peer addresses (`quipu.voters`). Empty if this
    /// broker is a cluster by itself. A broker that is not a voter takes part in everything except
    /// elections.
    pub voters: BTreeMap<BrokerId, String>,
    /// The address at which other brokers reach this one, as `host:port`: its address among the
    /// voters, otherwise `quipu.peer.advertised`, otherwise `quipu.peer.listen`. `None` if the
    /// broker is a cluster by itself.
    pub peer_address: Option<String>,
    /// The configs for its part in a cluster.
    pub cluster: ClusterConfig,
    /// The configs of consumer groups and their offsets.
    pub groups: GroupSettings,
    /// The configs of transactions.
    pub transactions: TransactionSettings,
    /// The configs of ACLs, quotas and delegation tokens.
    pub security: SecurityConfig,
    /// The configs of log compaction.
    pub cleaner: CleanerConfig,
    /// The configs of the remote storage.
    pub remote: RemoteConfig,
    /// The limits for connections and memory, which the shell enforces.
    pub limits: Limits,
    /// `quipu.durability`.
    pub durability: Durability,
    /// `quipu.validate.records`.
    pub validation: Validation,
    /// `quipu.metrics.max.series`.
    pub metrics_series: usize,
    /// `quipu.hot.tail.bytes`.
    pub hot_tail_bytes: u64,
    /// `quipu.disk.reserve.bytes`: if less disk space is free, produce requests are refused.
    pub disk_reserve_bytes: u64,
    /// `quipu.disk.timeout.ms`: how long the disk may hang or fail before other brokers take over.
    pub disk_timeout: Duration,
    /// The configs of the log directories.
    pub disks: DiskConfig,
    /// `quipu.scrub.interval.ms`; 0 for never.
    pub scrub_interval_ms: i64,
    /// `quipu.scrub.bytes.per.second`.
    pub scrub_bytes_per_second: u64,
    /// `quipu.cleanup.paused`.
    pub is_cleanup_paused: bool,
    /// [`RESTORED_AT`]; 0 for never.
    pub restored_at_ms: i64,
}

/// The timeouts of the metadata quorum, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumConfig {
    /// `controller.quorum.election.timeout.ms`.
    pub election_timeout_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`.
    pub fetch_timeout_ms: u64,
    /// `controller.quorum.request.timeout.ms`.
    pub request_timeout_ms: u64,
}

/// The limits and timeouts of consumer groups (`group.*`, `offsets.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSettings {
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay_ms: i32,
    /// `group.consumer.*`.
    pub consumer: ConsumerConfig,
    /// Share sessions, and the topic with the state of share groups.
    pub share: ShareConfig,
    /// `group.max.size`.
    pub max_size: i32,
    /// `offsets.topic.num.partitions`.
    pub offsets_partitions: i32,
    /// `offsets.topic.replication.factor`, before it is limited to the number of brokers.
    pub offsets_replication_factor: i16,
    /// `offsets.topic.segment.bytes`.
    pub offsets_segment_bytes: i32,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_ms: i64,
    /// `offset.metadata.max.bytes`.
    pub offset_metadata_max_bytes: i32,
    /// `offsets.commit.timeout.ms`.
    pub offsets_commit_timeout_ms: i32,
    /// `offsets.topic.compression.codec`.
    pub offsets_codec: Codec,
}

/// The limits for connections (`socket.*`, `max.connections*`, `queued.*`, `quipu.connection.*`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `socket.request.max.bytes`: the size of the largest frame.
    pub request_bytes: u32,
    /// `queued.max.request.bytes`: the total size of the requests in progress; `None` for no limit.
    pub queued_bytes: Option<u64>,
    /// `max.connections`.
    pub connections: u32,
    /// `max.connections.per.ip`.
    pub connections_per_ip: u32,
    /// `max.connections.per.ip.overrides`: addresses and their limits.
    pub connections_per_ip_overrides: Vec<(String, u32)>,
    /// `connections.max.idle.ms`; `None` for no limit.
    pub idle_ms: Option<u64>,
    /// `quipu.connection.max.requests`: the number of unanswered requests of one connection.
    pub requests_per_connection: u32,
    /// `quipu.connection.max.bytes`: the total size of the unanswered requests of one connection. A
    /// larger request is accepted if it is the only one.
    pub bytes_per_connection: u32,
    /// `quipu.max.decompressed.bytes`: the largest decompressed size of a batch.
    pub decompressed_bytes: u32,
    /// `telemetry.max.bytes`: the largest push of a client's metrics.
    pub telemetry_bytes: u32,
}

impl Durability {
    fn of(text: &str) -> Durability {
        if text == "none" { Durability::None } else { Durability::Synced }
    }
}

impl Default for BrokerConfig {
    fn default() -> BrokerConfig {
        BrokerConfig::new(Settings::new())
    }
}

impl BrokerConfig {
    /// Creates the typed configs. Each setting is already valid by itself; [`BrokerConfig::check`]
    /// checks them together.
    pub fn new(settings: Settings) -> BrokerConfig {
        let s = &settings;
        let voters: BTreeMap<BrokerId, String> =
            words(s.get("quipu.voters").unwrap_or_default()).filter_map(voter).collect();
        BrokerConfig {
            peer_address: peer_address(s, BrokerId(node_id(s)), &voters),
            topics: Arc::new(TopicConfig::of_broker(s)),
            node_id: BrokerId(node_id(s)),
            num_partitions: s.number("num.partitions"),
            default_replication_factor: s
                .get(DEFAULT_FACTOR)
                .map(|_| s.number::<i64>(DEFAULT_FACTOR).min(i64::from(i16::MAX)) as i16),
            auto_create_topics: s.flag("auto.create.topics.enable"),
            delete_topics: s.flag("delete.topic.enable"),
            retention_check_interval_ms: s.number("log.retention.check.interval.ms"),
            checkpoint_interval_ms: s.number("log.flush.offset.checkpoint.interval.ms"),
            producer_expiration_ms: s.number("producer.id.expiration.ms"),
            counts_producer_ids_from_zero: s.flag("quipu.producer.ids.from.zero"),
            snapshot_bytes: s.number("metadata.log.max.record.bytes.between.snapshots"),
            producer_expiration_check_ms: s.number("producer.id.expiration.check.interval.ms"),
            fetch_max_bytes: s.number("fetch.max.bytes"),
            fetch_session_slots: s.number("max.incremental.fetch.session.cache.slots"),
            partitions_per_page: s.number("max.request.partition.size.limit"),
            quorum: QuorumConfig::new(s),
            voters,
            cluster: ClusterConfig::new(s),
            groups: GroupSettings::new(s),
            transactions: TransactionSettings::new(s),
            security: SecurityConfig::new(s),
            cleaner: CleanerConfig::new(s),
            remote: RemoteConfig::new(s),
            limits: Limits::new(s),
            durability: Durability::of(&s.text("quipu.durability")),
            validation: Validation::of(&s.text("quipu.validate.records")),
            metrics_series: s.number("quipu.metrics.max.series"),
            hot_tail_bytes: s.number("quipu.hot.tail.bytes"),
            disk_reserve_bytes: s.number("quipu.disk.reserve.bytes"),
            disk_timeout: Duration::from_millis(s.number("quipu.disk.timeout.ms")),
            disks: DiskConfig::new(s),
            scrub_interval_ms: s.number("quipu.scrub.interval.ms"),
            scrub_bytes_per_second: s.number("quipu.scrub.bytes.per.second"),
            is_cleanup_paused: s.flag("quipu.cleanup.paused"),
            restored_at_ms: s.number(RESTORED_AT),
            settings: Arc::new(settings),
        }
    }

    /// Returns the contradictions between the settings, one sentence each.
    pub fn check(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        let g = &self.groups;
        if g.min_session_timeout_ms > g.max_session_timeout_ms {
            wrong.push(format!(
                "group.min.session.timeout.ms ({}) must not be greater than \
                 group.max.session.timeout.ms ({})",
                g.min_session_timeout_ms, g.max_session_timeout_ms
            ));
        }

        if self
            .settings
            .text("max.connections.per.ip.overrides")
            .split(',')
            .any(|o| !o.trim().is_empty() && over(o).is_none())
        {
            wrong.push(
                "max.connections.per.ip.overrides must be a list of address:limit".to_string(),
            );
        }

        wrong.extend(check_protocols(&self.settings));
        wrong.extend(self.cluster.check());
        wrong.extend(self.remote.check());
        wrong.extend(peers::check(Peers {
            settings: &self.settings,
            node: self.node_id,
            voters: &self.voters,
        }));

        wrong.extend(self.topics.check().err().map(|error| error.to_string()));
        wrong
    }

    /// Returns the configs after dynamic configs were altered, and the reasons why some of these
    /// were ignored.
    pub fn altered(
        &self,
        cluster: &super::TopicOverrides,
        broker: &super::TopicOverrides,
    ) -> (BrokerConfig, Vec<String>) {
        let mut settings = (*self.settings).clone();
        let wrong = settings.set_dynamic(cluster, broker);
        (BrokerConfig::new(settings), wrong)
    }

    /// Returns true if this broker is a cluster by itself, which no other broker can join:
    /// `quipu.voters` is empty. Other brokers can join a broker that is the only voter.
    pub fn is_alone(&self) -> bool {
        self.voters.is_empty()
    }

    /// Returns true if this broker is one of the voters. Otherwise it takes part without a vote
    /// (Kafka: `process.roles=broker`).
    pub fn is_voter(&self) -> bool {
        self.voters.contains_key(&self.node_id)
    }

    /// Returns the settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the configs of a topic without overrides.
    pub fn topic_defaults(&self) -> &TopicConfig {
        &self.topics
    }
}

impl QuorumConfig {
    fn new(s: &Settings) -> QuorumConfig {
        QuorumConfig {
            election_timeout_ms: s.number("controller.quorum.election.timeout.ms"),
            fetch_timeout_ms: s.number("controller.quorum.fetch.timeout.ms"),
            request_timeout_ms: s.number("controller.quorum.request.timeout.ms"),
        }
    }
}

impl GroupSettings {
    fn new(s: &Settings) -> GroupSettings {
        GroupSettings {
            min_session_timeout_ms: s.number("group.min.session.timeout.ms"),
            max_session_timeout_ms: s.number("group.max.session.timeout.ms"),
            initial_rebalance_delay_ms: s.number("group.initial.rebalance.delay.ms"),
            consumer: ConsumerConfig::new(s),
            share: ShareConfig::new(s),
            max_size: s.number("group.max.size"),
            offsets_partitions: s.number("offsets.topic.num.partitions"),
            offsets_replication_factor: s.number("offsets.topic.replication.factor"),
            offsets_segment_bytes: s.number("offsets.topic.segment.bytes"),
            offsets_retention_ms: s
                .number::<i64>("offsets.retention.minutes")
                .saturating_mul(60_000),
            offsets_retention_check_ms: s.number("offsets.retention.check.interval.ms"),
            offset_metadata_max_bytes: s.number("offset.metadata.max.bytes"),
            offsets_commit_timeout_ms: s.number("offsets.commit.timeout.ms"),
            offsets_codec: Codec::from_id(s.number("offsets.topic.compression.codec"))
                .unwrap_or(Codec::None),
        }
    }
}

impl Limits {
    fn new(s: &Settings) -> Limits {
        Limits {
            request_bytes: s.number("socket.request.max.bytes"),
            queued_bytes: u64::try_from(s.number::<i64>("queued.max.request.bytes")).ok(),
            connections: s.number("max.connections"),
            connections_per_ip: s.number("max.connections.per.ip"),
            connections_per_ip_overrides: words(&s.text("max.connections.per.ip.overrides"))
                .filter_map(over)
                .collect(),
            idle_ms: u64::try_from(s.number::<i64>("connections.max.idle.ms")).ok(),
            requests_per_connection: s.number("quipu.connection.max.requests"),
            bytes_per_connection: s.number("quipu.connection.max.bytes"),
            decompressed_bytes: s.number("quipu.max.decompressed.bytes"),
            telemetry_bytes: s.number("telemetry.max.bytes"),
        }
    }
}

/// Returns `node.id`, or the value of its old name `broker.id`.
pub(super) fn node_id(s: &Settings) -> i32 {
    let old = s.number::<i32>("broker.id");
    if s.get("node.id").is_none() && old >= 0 { old } else { s.number("node.id") }
}

/// Parses `address:limit`. The address may contain colons.
fn over(word: &str) -> Option<(String, u32)> {
    let (address, limit) = word.trim().rsplit_once(':')?;
    Some((address.trim().to_string(), limit.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::{BrokerConfig, Durability};
    use crate::config::Settings;

    #[test]
    fn the_defaults_are_kafkas() {
        let config = BrokerConfig::default();
        assert_eq!((config.num_partitions, config.default_replication_factor), (1, None));
        assert_eq!(config.groups.offsets_partitions, 50);
        assert_eq!(config.groups.offsets_retention_ms, 604_800_000);
        assert_eq!(config.limits.connections_per_ip, 2_147_483_647);
        assert_eq!(config.limits.idle_ms, Some(600_000));
        assert_eq!(config.durability, Durability::Synced);
        assert!(config.check().is_empty());
    }

    #[test]
    fn the_old_name_of_the_node_id_counts_when_the_new_one_is_not_set() {
        let mut settings = Settings::new();
        settings.set("broker.id", "7").unwrap();
        assert_eq!(BrokerConfig::new(settings.clone()).node_id.0, 7);
        settings.set("node.id", "8").unwrap();
        assert_eq!(BrokerConfig::new(settings).node_id.0, 8);
        assert_eq!(BrokerConfig::default().node_id.0, 1);
    }

    #[test]
    fn settings_that_contradict_each_other_are_told() {
        let mut settings = Settings::new();
        settings.set("group.min.session.timeout.ms", "7000").unwrap();
        settings.set("group.max.session.timeout.ms", "6000").unwrap();
        settings.set("max.connections.per.ip.overrides", "10.0.0.1:5,here").unwrap();
        let told = BrokerConfig::new(settings).check();
        assert_eq!(told.len(), 2, "{told:?}");
    }

    #[test]
    fn overrides_by_address_may_be_ipv6() {
        let mut settings = Settings::new();
        settings.set("max.connections.per.ip.overrides", "10.0.0.1:5, ::1:7").unwrap();
        let limits = BrokerConfig::new(settings).limits;
        assert_eq!(
            limits.connections_per_ip_overrides,
            [("10.0.0.1".to_string(), 5), ("::1".to_string(), 7)]
        );
    }

    #[test]
    fn acknowledging_from_memory_of_others_is_refused_with_the_reason() {
        let told = Settings::new().set("quipu.durability", "replicated").unwrap_err().to_string();
        assert!(told.contains("replication factor of at least 2"), "{told}");
    }
}
