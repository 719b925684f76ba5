//! The broker configs of the group coordinator and the share coordinator.

use crate::config::definition::Kind::{Boolean, Class, Int, List, Long, Short, String};
use crate::config::definition::Valid;
use crate::config::definition::{ConfigDef, def, unset};

/// Classic groups and committed offsets.
pub(super) const CLASSIC: &[ConfigDef] = &[
    def("group.min.session.timeout.ms", Int, "6000")
        .at_least(0)
        .doc("The shortest session a member may ask for."),
    def("group.max.session.timeout.ms", Int, "1800000")
        .at_least(1)
        .doc("The longest session a member may ask for."),
    def("group.initial.rebalance.delay.ms", Int, "3000")
        .at_least(0)
        .doc("How long an empty group waits for more members before its first generation."),
    def("group.coordinator.rebalance.protocols", List, "classic,consumer,streams")
        .at_start()
        .doc("The protocols that groups may use. Classic groups and share groups are always on."),
    def("group.max.size", Int, "2147483647").at_least(1).doc("The most members of one group."),
    def("offsets.topic.num.partitions", Int, "50")
        .at_least(1)
        .at_start()
        .doc("Partitions of __consumer_offsets."),
    def("offsets.topic.replication.factor", Short, "3")
        .at_least(1)
        .at_start()
        .doc("Replicas of __consumer_offsets; never more than there are brokers."),
    def("offsets.topic.segment.bytes", Int, "104857600")
        .at_least(1)
        .at_start()
        .doc("segment.bytes of __consumer_offsets."),
    def("offsets.retention.minutes", Int, "10080")
        .at_least(1)
        .doc("How long committed offsets outlive their group's last member."),
    def("offsets.retention.check.interval.ms", Long, "600000")
        .at_least(1)
        .doc("How often a coordinator looks for expired offsets."),
    def("offset.metadata.max.bytes", Int, "4096")
        .at_least(0)
        .doc("The most text that may go with a committed offset."),
    def("offsets.topic.compression.codec", Int, "0").valid(Valid::Between(0, 4)).at_start().doc(
        "Compresses __consumer_offsets, so that groups may be larger: 1 is gzip, 2 snappy, 3 lz4, \
         4 zstd.",
    ),
    def("offsets.commit.timeout.ms", Int, "5000")
        .at_least(1)
        .doc("How long an offset commit may wait for its replicas."),
];

/// Streams groups (KIP-1071).
pub(super) const STREAMS: &[ConfigDef] = &[
    def("group.streams.assignment.interval.ms", Int, "1000")
        .at_least(0)
        .doc("The least time between two assignments of a group."),
    def("group.streams.min.assignment.interval.ms", Int, "0")
        .at_start()
        .doc("The lowest streams.assignment.interval.ms that a group may set."),
    def("group.streams.max.assignment.interval.ms", Int, "15000")
        .at_start()
        .doc("The highest streams.assignment.interval.ms that a group may set."),
    def("group.streams.acceptable.recovery.lag", Long, "10000")
        .at_least(0)
        .at_start()
        .hidden()
        .doc("The lag at which members take the state of a task for restored."),
    def("group.streams.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("How often a member sends heartbeats."),
    def("group.streams.initial.rebalance.delay.ms", Int, "3000")
        .at_start()
        .doc("How long a new group waits for more members."),
    def("group.streams.max.heartbeat.interval.ms", Int, "15000")
        .at_start()
        .doc("The highest streams.heartbeat.interval.ms that a group may set."),
    def("group.streams.max.session.timeout.ms", Int, "60000")
        .at_start()
        .doc("The highest streams.session.timeout.ms that a group may set."),
    def("group.streams.max.size", Int, "2147483647").at_start().doc("The most members of a group."),
    def("group.streams.max.standby.replicas", Int, "2")
        .at_start()
        .doc("The highest streams.num.standby.replicas that a group may set."),
    def("group.streams.min.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("The lowest streams.heartbeat.interval.ms that a group may set."),
    def("group.streams.min.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("The lowest streams.session.timeout.ms that a group may set."),
    def("group.streams.num.standby.replicas", Int, "0")
        .at_start()
        .doc("Standby tasks for each task with state."),
    def("group.streams.rack.aware.assignment.tags", List, "")
        .at_start()
        .doc("The client tags that members are told to set."),
    def("group.streams.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("How long a member may be silent."),
    def("group.streams.task.offset.interval.ms", Int, "60000")
        .at_least(1)
        .at_start()
        .hidden()
        .doc("How often members report the offsets of their tasks."),
    unset("group.streams.topology.description.plugin.class", Class)
        .at_start()
        .doc("With any value, coordinators keep descriptions of topologies in memory."),
];

/// Share groups and their coordinator (KIP-932).
pub(super) const SHARE: &[ConfigDef] = &[
    def("group.share.assignment.interval.ms", Int, "1000")
        .at_least(0)
        .doc("The least time between two assignments of a group."),
    def("group.share.min.assignment.interval.ms", Int, "0")
        .at_start()
        .doc("The lowest share.assignment.interval.ms that a group may set."),
    def("group.share.max.assignment.interval.ms", Int, "15000")
        .at_start()
        .doc("The highest share.assignment.interval.ms that a group may set."),
    def("group.share.delivery.count.limit", Int, "5")
        .at_start()
        .doc("How often a record is delivered before it is given up."),
    def("group.share.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("How often a member sends heartbeats."),
    def("group.share.max.delivery.count.limit", Int, "10")
        .at_start()
        .doc("The highest share.delivery.count.limit that a group may set."),
    def("group.share.max.heartbeat.interval.ms", Int, "15000")
        .at_start()
        .doc("The highest share.heartbeat.interval.ms that a group may set."),
    def("group.share.max.partition.max.record.locks", Int, "4000")
        .at_start()
        .doc("The highest share.partition.max.record.locks that a group may set."),
    def("group.share.max.record.lock.duration.ms", Int, "60000")
        .at_start()
        .doc("The highest share.record.lock.duration.ms that a group may set."),
    def("group.share.max.session.timeout.ms", Int, "60000")
        .at_start()
        .doc("The highest share.session.timeout.ms that a group may set."),
    def("group.share.max.share.sessions", Int, "2000")
        .at_start()
        .doc("The most share sessions of a broker."),
    def("group.share.max.size", Int, "200").at_start().doc("The most members of a group."),
    def("group.share.min.delivery.count.limit", Int, "2")
        .at_start()
        .doc("The lowest share.delivery.count.limit that a group may set."),
    def("group.share.min.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("The lowest share.heartbeat.interval.ms that a group may set."),
    def("group.share.min.partition.max.record.locks", Int, "100")
        .at_start()
        .doc("The lowest share.partition.max.record.locks that a group may set."),
    def("group.share.min.record.lock.duration.ms", Int, "15000")
        .at_start()
        .doc("The lowest share.record.lock.duration.ms that a group may set."),
    def("group.share.min.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("The lowest share.session.timeout.ms that a group may set."),
    def("group.share.partition.max.record.locks", Int, "2000")
        .at_start()
        .doc("The most unfinished records of a group in a partition."),
    def("group.share.record.lock.duration.ms", Int, "30000")
        .at_start()
        .doc("How long a member holds a record."),
    def("group.share.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("How long a member may be silent."),
    def("errors.deadletterqueue.auto.create.topics.enable", Boolean, "false")
        .doc("Whether a missing dead-letter topic is created when its first record is due."),
    def("errors.deadletterqueue.topic.name.prefix", String, "dlq.")
        .doc("How the names of dead-letter topics must begin; empty allows all."),
    def("share.coordinator.state.topic.min.isr", Short, "2")
        .at_start()
        .doc("min.insync.replicas of __share_group_state."),
    def("share.coordinator.state.topic.num.partitions", Int, "50")
        .at_start()
        .doc("Partitions of __share_group_state."),
    def("share.coordinator.state.topic.replication.factor", Short, "3")
        .at_start()
        .doc("Replicas of __share_group_state."),
    def("share.coordinator.state.topic.segment.bytes", Int, "104857600")
        .at_start()
        .doc("segment.bytes of __share_group_state."),
];

/// Groups with the consumer protocol (KIP-848).
pub(super) const CONSUMER: &[ConfigDef] = &[
    def("group.consumer.assignment.interval.ms", Int, "1000")
        .at_least(0)
        .doc("The least time between two assignments of a group."),
    def("group.consumer.min.assignment.interval.ms", Int, "0")
        .at_start()
        .doc("The lowest consumer.assignment.interval.ms that a group may set."),
    def("group.consumer.max.assignment.interval.ms", Int, "15000")
        .at_start()
        .doc("The highest consumer.assignment.interval.ms that a group may set."),
    def("group.consumer.assignors", List, "uniform,range")
        .at_start()
        .doc("Any of uniform and range; the first is the default."),
    def("group.consumer.migration.policy", String, "bidirectional").at_start().doc(
        "Whether groups may change between the classic and the consumer protocol: \
             bidirectional, upgrade, downgrade or disabled.",
    ),
    def("group.consumer.max.size", Int, "2147483647")
        .at_start()
        .doc("The most members of a group."),
    def("group.consumer.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("How long a member may be silent."),
    def("group.consumer.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("How often a member sends heartbeats."),
    def("group.consumer.min.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("The lowest consumer.session.timeout.ms that a group may set."),
    def("group.consumer.max.session.timeout.ms", Int, "60000")
        .at_start()
        .doc("The highest consumer.session.timeout.ms that a group may set."),
    def("group.consumer.min.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("The lowest consumer.heartbeat.interval.ms that a group may set."),
    def("group.consumer.max.heartbeat.interval.ms", Int, "15000")
        .at_start()
        .doc("The highest consumer.heartbeat.interval.ms that a group may set."),
];
