//! The configs of groups whose coordinator assigns: `group.consumer.*`, `group.share.*` and
//! `group.streams.*`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::error::{ConfigError, ExpectedGroupValue};
use super::group_table::{
    DEAD_LETTER_COPIES, DEAD_LETTER_TOPIC, GroupDef, OffsetReset, group_defs,
};
use super::settings::Settings;
use super::value_validation::words;

/// The protocol of such a group. Its number is its index in [`Protocol::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocol {
    /// Each partition has one member (KIP-848).
    #[default]
    Consumer = 0,
    /// Members share partitions (KIP-932).
    Share = 1,
    /// Members run the tasks of a topology (KIP-1071).
    Streams = 2,
}

impl Protocol {
    /// All protocols, in the order of their numbers.
    pub const ALL: [Protocol; 3] = [Protocol::Consumer, Protocol::Share, Protocol::Streams];

    /// Returns the type of the group, as ListGroups and the configs name it.
    pub fn name(self) -> &'static str {
        ["consumer", "share", "streams"][self as usize]
    }
}

/// The protocols that groups may use, in upper or lower case.
const PROTOCOLS: &str = "group.coordinator.rebalance.protocols";

/// Returns an error for an unknown protocol: a misspelt one would be switched off.
pub(super) fn check_protocols(settings: &Settings) -> Option<String> {
    let listed = settings.text(PROTOCOLS).to_lowercase();
    let is_known = |word| word == "classic" || Protocol::ALL.iter().any(|it| it.name() == word);
    let unknown = words(&listed).find(|word| !is_known(*word))?;

    Some(format!("{PROTOCOLS} has {unknown:?}; list classic, consumer, share or streams"))
}

/// The values that are set for each group, by name.
pub type GroupOverrides = BTreeMap<String, BTreeMap<String, String>>;

/// The typed values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    /// The configs that one group can set.
    pub defs: Arc<BTreeMap<&'static str, GroupDef>>,
    /// Whether `group.coordinator.rebalance.protocols` lists each protocol. Share groups are always
    /// on, as in Kafka.
    pub is_enabled: [bool; 3],
    /// `group.consumer.max.size`, and the same for the other protocols.
    pub max_size: [usize; 3],
    /// `group.consumer.assignors`, the default first.
    pub assignors: Vec<String>,
    /// Whether `group.consumer.migration.policy` lets a classic group with members become a
    /// consumer group.
    pub upgrades: bool,
    /// Whether it allows the way back.
    pub downgrades: bool,
    /// Whether `group.streams.topology.description.plugin.class` is set.
    pub keeps_topology_descriptions: bool,
    /// From the metadata.
    pub overrides: Arc<GroupOverrides>,
}

/// The times of one group.
#[derive(Clone, Copy, Debug)]
pub struct GroupTimes {
    /// How long a member may be silent.
    pub session_ms: i32,
    /// How often it sends heartbeats.
    pub heartbeat_ms: i32,
}

impl ConsumerConfig {
    /// Reads the configs. Assignors that are Java classes of others are left out.
    pub fn new(s: &Settings) -> ConsumerConfig {
        let short = |name: &str| {
            name.trim_start_matches("org.apache.kafka.coordinator.group.assignor.")
                .trim_end_matches("Assignor")
                .to_lowercase()
        };

        let assignors = s.text("group.consumer.assignors");
        let policy = s.text("group.consumer.migration.policy").to_lowercase();
        let enabled = s.text(PROTOCOLS).to_lowercase();

        ConsumerConfig {
            defs: Arc::new(group_defs(s)),
            is_enabled: Protocol::ALL
                .map(|of| of == Protocol::Share || words(&enabled).any(|word| word == of.name())),
            max_size: Protocol::ALL.map(|of| {
                s.number::<i32>(&format!("group.{}.max.size", of.name())).max(1) as usize
            }),
            assignors: words(&assignors)
                .map(short)
                .filter(|name| name == "uniform" || name == "range")
                .collect(),
            upgrades: policy == "bidirectional" || policy == "upgrade",
            downgrades: policy == "bidirectional" || policy == "downgrade",
            keeps_topology_descriptions: s
                .optional("group.streams.topology.description.plugin.class")
                .is_some_and(|class| !class.is_empty()),
            overrides: Arc::default(),
        }
    }

    /// Returns the value of a config for a group that has set `own`.
    pub fn text<'a>(&'a self, own: Option<&'a BTreeMap<String, String>>, name: &str) -> &'a str {
        own.and_then(|own| own.get(name)).unwrap_or(&self.defs[name].default)
    }

    /// Returns a config of a group, whose name follows that of the protocol.
    pub fn number(&self, group: &str, protocol: Protocol, name: &str) -> i32 {
        self.text(self.overrides.get(group), &[protocol.name(), name].join("."))
            .parse()
            .unwrap_or(1)
    }

    /// Returns the times of a group. At least two heartbeats fit into a session.
    pub fn times_of(&self, group: &str, protocol: Protocol) -> GroupTimes {
        let [session_ms, heartbeat_ms] = ["session.timeout.ms", "heartbeat.interval.ms"]
            .map(|name| self.number(group, protocol, name));
        GroupTimes { session_ms, heartbeat_ms: heartbeat_ms.min(session_ms / 2).max(1) }
    }

    /// Returns the rules of a share group that has set `own`.
    pub fn share_rules(&self, own: Option<&BTreeMap<String, String>>) -> ShareRules {
        let number = |name| self.text(own, name).parse::<i32>().unwrap_or(1);
        ShareRules {
            lock_ms: number("share.record.lock.duration.ms"),
            delivery_limit: number("share.delivery.count.limit").try_into().unwrap_or(i16::MAX),
            most_locks: number("share.partition.max.record.locks").min(MAX_LOCKS).into(),
            reset: OffsetReset::parse(self.text(own, "share.auto.offset.reset"))
                .unwrap_or(OffsetReset::Latest),
            reads_committed: self.text(own, "share.isolation.level") == "read_committed",
            renews: self.text(own, "share.renew.acknowledge.enable") == "true",
            has_dead_letters: !self.text(own, DEAD_LETTER_TOPIC).is_empty(),
            copies_dead_letters: self.text(own, DEAD_LETTER_COPIES) == "true",
        }
    }

    /// Checks a config of a group, and returns its value in the shortest form.
    pub fn check(&self, name: &str, value: &str) -> Result<String, ConfigError> {
        let Some(def) = self.defs.get(name) else {
            let known = self.defs.keys().copied().collect();
            return Err(ConfigError::UnknownGroupConfig { name: name.to_owned(), known });
        };
        def.check(name, value.trim())
            .map_err(|expected| ConfigError::InvalidGroupValue { name: name.to_owned(), expected })
    }

    /// Checks that a group's own heartbeat interval is shorter than its session timeout.
    pub fn check_times(
        &self,
        own: &BTreeMap<String, String>,
        protocol: Protocol,
    ) -> Result<(), ConfigError> {
        let session = format!("{}.session.timeout.ms", protocol.name());
        let heartbeat = format!("{}.heartbeat.interval.ms", protocol.name());
        let session_ms: i32 = self.text(Some(own), &session).parse().unwrap_or(i32::MAX);

        match own.get(&heartbeat).and_then(|value| value.parse().ok()) {
            Some(heartbeat_ms) if heartbeat_ms >= session_ms => {
                Err(ConfigError::InvalidGroupValue {
                    name: session,
                    expected: ExpectedGroupValue::Above(heartbeat, heartbeat_ms),
                })
            }
            _ => Ok(()),
        }
    }
}

/// With so many unfinished records, the state of a share group in a partition still fits into one
/// record.
const MAX_LOCKS: i32 = 10_000;

/// How leaders deliver records to a share group.
#[derive(Clone, Copy, Debug)]
pub struct ShareRules {
    /// How long a member holds a record.
    pub lock_ms: i32,
    /// How often a record is delivered.
    pub delivery_limit: i16,
    /// The most unfinished records in a partition.
    pub most_locks: i64,
    /// Where the group begins.
    pub reset: OffsetReset,
    /// Whether it skips aborted transactions, and waits for open ones.
    pub reads_committed: bool,
    /// Whether members may renew their locks.
    pub renews: bool,
    /// Whether the group has a dead-letter topic.
    pub has_dead_letters: bool,
    /// Whether its dead letters have the key and the value of their record.
    pub copies_dead_letters: bool,
}

/// The configs of a broker for all share groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    /// `group.share.max.share.sessions`.
    pub max_sessions: usize,
    /// `errors.deadletterqueue.auto.create.topics.enable`.
    pub creates_dead_letter_topics: bool,
    /// The partitions of `__share_group_state`.
    pub partitions: i32,
    /// Their replicas.
    pub replication_factor: i16,
    /// Their `min.insync.replicas`.
    pub min_isr: i32,
    /// Their `segment.bytes`.
    pub segment_bytes: i32,
}

impl ShareConfig {
    /// Reads the configs.
    pub fn new(s: &Settings) -> ShareConfig {
        let of_topic =
            |name| s.number::<i32>(&format!("share.coordinator.state.topic.{name}")).max(1);
        ShareConfig {
            max_sessions: s.number::<i32>("group.share.max.share.sessions").max(1) as usize,
            creates_dead_letter_topics: s.flag("errors.deadletterqueue.auto.create.topics.enable"),
            partitions: of_topic("num.partitions"),
            replication_factor: of_topic("replication.factor") as i16,
            min_isr: of_topic("min.isr"),
            segment_bytes: of_topic("segment.bytes"),
        }
    }
}

#[test]
fn protocols_are_read_in_any_case() {
    let mut settings = Settings::new();
    settings.set(PROTOCOLS, "CLASSIC, Consumer").unwrap();
    assert_eq!(check_protocols(&settings), None);
    assert_eq!(ConsumerConfig::new(&settings).is_enabled, [true, true, false]);

    settings.set(PROTOCOLS, "classic,consumr").unwrap();
    assert!(check_protocols(&settings).is_some_and(|why| why.contains("consumr")));
}
