//! The broker configs that have an effect: Kafka's names, then Quipu's own, which begin with
//! `quipu.`.

use super::definition::Kind::{Boolean, Double, Int, List, Long, Password, Short, String};
use super::definition::{ConfigDef, Valid, def, hours, minutes, same, unset};
use super::ignored_table::KNOWN_CONFIGS;

const COMPRESSION: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
const FOREVER: &str = "9223372036854775807";
const MIB: i64 = 1 << 20;
/// The valid values of `replica.selector.class`: names of Kafka's classes.
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
pub(crate) const RACK_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
const NOT_ALONE: &[(&str, &str)] = &[(
    "replicated",
    "acknowledging what only other brokers' memory holds needs a cluster and a replication factor \
     of at least 2; use synced",
)];

/// Every broker config with an effect. If Kafka has another default, the description says so.
pub const BROKER_CONFIGS: &[ConfigDef] = &[
    // Identity and listeners.
    def("node.id", Int, "1").at_least(0).at_start().doc("The id of this broker in its cluster."),
    def("broker.id", Int, "-1").at_least(-1).at_start().doc("The old name of node.id."),
    def("listeners", List, "PLAINTEXT://127.0.0.1:9092").valid(Valid::NonEmpty).at_start().doc(
        "Where clients are served. Kafka's default is every address; Quipu's is this machine \
         only.",
    ),
    unset("advertised.listeners", List)
        .at_start()
        .doc("The address that clients are told; that of listeners when unset."),
    def("log.dir", List, "./quipu-data")
        .valid(Valid::NonEmpty)
        .at_start()
        .doc("The data directory."),
    unset("log.dirs", List).at_start().doc("The data directory, when log.dir is not used; one."),
    def("cordoned.log.dirs", List, "")
        .doc("The data directory, or *: this broker gets no new replicas (KIP-1066)."),
    unset("process.roles", List)
        .at_start()
        .doc("With only 'controller', this node votes and holds no partitions."),
    unset("controller.listener.names", List)
        .at_start()
        .doc("The listener at which other nodes connect."),
    def("controller.quorum.voters", List, "")
        .at_start()
        .doc("The voters as id@host:port, unless quipu.voters is set."),
    def("controller.quorum.bootstrap.servers", List, "")
        .at_start()
        .doc("The voters as host:port, if no other config names them."),
    unset("quipu.cluster.id", String)
        .at_start()
        .doc("The id that the cluster must have. A new cluster gets a random one without it."),
    // Topics.
    def("num.partitions", Int, "1")
        .at_least(1)
        .doc("Partitions of a topic created without a number."),
    def("default.replication.factor", Int, "1")
        .at_least(1)
        .doc("Replicas of a topic created without a number."),
    def("auto.create.topics.enable", Boolean, "true")
        .doc("Whether a client that asks for a topic creates it."),
    def("delete.topic.enable", Boolean, "true").doc("Whether topics can be deleted."),
    def("min.insync.replicas", Int, "1").at_least(1).doc("Default of the topic config."),
    def("unclean.leader.election.enable", Boolean, "false").doc("Default of the topic config."),
    // Records.
    def("message.max.bytes", Int, "1048588").at_least(0).doc("Default of max.message.bytes."),
    def("compression.type", String, "producer")
        .valid(Valid::OneOf(COMPRESSION))
        .doc("Default of the topic config."),
    def("compression.gzip.level", Int, "-1")
        .valid(Valid::MinusOneOr(1, 9))
        .doc("Default of the topic config."),
    def("compression.zstd.level", Int, "3")
        .valid(Valid::Between(-131_072, 22))
        .doc("Default of the topic config."),
    def("log.message.timestamp.type", String, "CreateTime")
        .valid(Valid::OneOf(&["CreateTime", "LogAppendTime"]))
        .doc("Default of message.timestamp.type."),
    def("log.message.timestamp.before.max.ms", Long, FOREVER)
        .at_least(0)
        .doc("Default of message.timestamp.before.max.ms."),
    def("log.message.timestamp.after.max.ms", Long, "3600000")
        .at_least(0)
        .doc("Default of message.timestamp.after.max.ms."),
    // Segments and retention.
    def("log.segment.bytes", Int, "1073741824").at_least(MIB).doc("Default of segment.bytes."),
    unset("log.roll.ms", Long)
        .at_least(1)
        .from(&[hours("log.roll.hours")])
        .doc("Default of segment.ms."),
    def("log.roll.hours", Int, "168").at_least(1).doc("Default of segment.ms, in hours."),
    unset("log.roll.jitter.ms", Long)
        .at_least(0)
        .from(&[hours("log.roll.jitter.hours")])
        .doc("Default of segment.jitter.ms."),
    def("log.roll.jitter.hours", Int, "0")
        .at_least(0)
        .doc("Default of segment.jitter.ms, in hours."),
    def("log.index.interval.bytes", Int, "4096")
        .at_least(0)
        .doc("Default of index.interval.bytes."),
    def("log.cleanup.policy", List, "delete")
        .valid(Valid::ListOf(&["compact", "delete"]))
        .doc("Default of cleanup.policy."),
    unset("log.retention.ms", Long)
        .at_least(-1)
        .from(&[minutes("log.retention.minutes"), hours("log.retention.hours")])
        .doc("Default of retention.ms."),
    unset("log.retention.minutes", Int)
        .at_least(-1)
        .doc("Default of retention.ms, in minutes; log.retention.ms goes before it."),
    def("log.retention.hours", Int, "168")
        .at_least(-1)
        .doc("Default of retention.ms, in hours; log.retention.ms and .minutes go before it."),
    def("log.retention.bytes", Long, "-1").at_least(-1).doc("Default of retention.bytes."),
    def("log.retention.check.interval.ms", Long, "300000")
        .at_least(1)
        .doc("How often to look for segments whose time is over."),
    def("log.flush.offset.checkpoint.interval.ms", Int, "60000")
        .at_least(1)
        .doc("How often the recovery point is moved forward."),
    def("controller.quorum.election.timeout.ms", Int, "1000").at_least(1).at_start().doc(
        "How long votes are waited for, and a leader when there is none; by chance up to twice as \
         long.",
    ),
    def("controller.quorum.fetch.timeout.ms", Int, "1500").at_least(1).at_start().doc(
        "How long a voter may be without an answer of the quorum's leader before it asks for \
         votes.",
    ),
    def("controller.quorum.request.timeout.ms", Int, "2000")
        .at_least(1)
        .at_start()
        .doc("How long an answer of another voter is waited for before it is asked anew."),
    def("metadata.log.max.record.bytes.between.snapshots", Long, "1048576")
        .at_least(1)
        .at_start()
        .doc(
            "Bytes of metadata records after which the metadata is kept as a snapshot. Kafka's \
             default is 20971520.",
        ),
    // Compaction.
    def("log.cleaner.enable", Boolean, "true").at_start().doc("Whether logs are compacted."),
    def("log.cleaner.backoff.ms", Long, "15000")
        .at_least(0)
        .doc("How often to look for logs to compact."),
    def("log.cleaner.dedupe.buffer.size", Long, "134217728").at_least(0).doc(
        "The memory for the keys of the log that is being compacted, at least 1 KiB. It is taken \
         only as far as it is needed.",
    ),
    def("log.cleaner.io.buffer.size", Int, "524288")
        .at_least(0)
        .doc("How many bytes of a log compaction reads at once."),
    def("log.cleaner.io.max.bytes.per.second", Double, "1.7976931348623157E308")
        .doc("The most bytes that compaction reads and writes in a second."),
    def("quipu.cleaner.replica.timeout.ms", Long, "86400000").at_least(0).doc(
        "How long a replica whose broker is away keeps tombstones and markers. After that, it \
         copies the log anew.",
    ),
    def("log.cleaner.delete.retention.ms", Long, "86400000")
        .at_least(0)
        .doc("Default of delete.retention.ms."),
    def("log.cleaner.min.compaction.lag.ms", Long, "0")
        .at_least(0)
        .doc("Default of min.compaction.lag.ms."),
    def("log.cleaner.max.compaction.lag.ms", Long, FOREVER)
        .at_least(1)
        .doc("Default of max.compaction.lag.ms."),
    def("log.cleaner.min.cleanable.ratio", Double, "0.5")
        .valid(Valid::Fraction)
        .doc("Default of min.cleanable.dirty.ratio."),
    // Producers.
    def("producer.id.expiration.ms", Int, "86400000")
        .at_least(1)
        .doc("How long a partition remembers an idempotent producer that is silent."),
    def("producer.id.expiration.check.interval.ms", Int, "600000")
        .at_least(1)
        .doc("How often to look for producers to forget."),
    // Consumer groups.
    def("group.min.session.timeout.ms", Int, "6000")
        .at_least(1)
        .doc("The shortest session a member may ask for."),
    def("group.max.session.timeout.ms", Int, "1800000")
        .at_least(1)
        .doc("The longest session a member may ask for."),
    def("group.initial.rebalance.delay.ms", Int, "3000")
        .at_least(0)
        .doc("How long an empty group waits for more members before its first generation."),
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
        .doc("How often to look for offsets whose time is over."),
    def("offset.metadata.max.bytes", Int, "4096")
        .at_least(0)
        .doc("The most text that may go with a committed offset."),
    def("offsets.commit.timeout.ms", Int, "5000")
        .at_least(1)
        .doc("How long an offset commit may wait for its replicas."),
    // Transactions.
    def("transaction.max.timeout.ms", Int, "900000")
        .at_least(1)
        .at_start()
        .doc("The longest transaction.timeout.ms a producer may ask for."),
    def("transaction.abort.timed.out.transaction.cleanup.interval.ms", Int, "10000")
        .at_least(1)
        .at_start()
        .doc("How often to look for transactions that have timed out, to abort them."),
    def("transactional.id.expiration.ms", Int, "604800000")
        .at_least(1)
        .at_start()
        .doc("How long a transactional id is kept after its last transaction."),
    def("transaction.remove.expired.transaction.cleanup.interval.ms", Int, "3600000")
        .at_least(1)
        .at_start()
        .doc("How often to look for transactional ids to remove."),
    def("transaction.state.log.num.partitions", Int, "50")
        .at_least(1)
        .at_start()
        .doc("Partitions of __transaction_state."),
    def("transaction.state.log.replication.factor", Short, "3")
        .at_least(1)
        .at_start()
        .doc("Replicas of __transaction_state; never more than there are brokers."),
    def("transaction.state.log.min.isr", Int, "2")
        .at_least(1)
        .at_start()
        .doc("min.insync.replicas of __transaction_state."),
    def("transaction.state.log.segment.bytes", Int, "104857600")
        .at_least(1)
        .at_start()
        .doc("segment.bytes of __transaction_state."),
    // Connections, requests and memory.
    def("socket.request.max.bytes", Int, "104857600")
        .at_least(1)
        .at_start()
        .doc("The largest request."),
    def("connections.max.idle.ms", Long, "600000")
        .at_start()
        .doc("After this silence a connection is closed; negative is never."),
    def("max.connections", Int, "2147483647")
        .at_least(1)
        .at_start()
        .doc("The most connections in all; never more than the file descriptors allow."),
    def("max.connections.per.ip", Int, "1000")
        .at_least(0)
        .at_start()
        .doc("The most connections of one address. Kafka's default is no limit."),
    def("max.connections.per.ip.overrides", String, "")
        .at_start()
        .doc("max.connections.per.ip by address: address:limit,..."),
    def("queued.max.request.bytes", Long, "268435456").at_least(-1).at_start().doc(
        "The most bytes of requests under way, in all; -1 is no limit, as in Kafka by default.",
    ),
    def("fetch.max.bytes", Int, "57671680")
        .at_least(1024)
        .doc("The most bytes in the answer to one fetch."),
    def("max.incremental.fetch.session.cache.slots", Int, "1000")
        .at_least(0)
        .doc("Clients at most that need not name all their partitions in each fetch."),
    def("max.request.partition.size.limit", Int, "2000")
        .at_least(1)
        .doc("The most partitions in one page of DescribeTopicPartitions."),
    // Quipu's own.
    def("quipu.durability", String, "synced")
        .valid(Valid::OneOf(&["synced", "none"]))
        .refuse(NOT_ALONE)
        .at_start()
        .doc(
            "synced: records are acknowledged once they are on disk. none: at once; a crash loses \
             the last ones.",
        ),
    def("quipu.validate.records", String, "full")
        .valid(Valid::OneOf(&["full", "header"]))
        .at_start()
        .doc(
            "full: check every record of a batch, as Kafka. header: trust producers, check header \
             and checksum only.",
        ),
    def("quipu.max.decompressed.bytes", Int, "134217728")
        .at_least(1)
        .at_start()
        .doc("The most bytes that one compressed batch may unpack to."),
    def("quipu.hot.tail.bytes", Long, "16777216")
        .at_least(0)
        .at_start()
        .doc("Memory for the newest records of all partitions, served without reading the disk."),
    def("quipu.disk.reserve.bytes", Long, "67108864").at_least(0).at_start().doc(
        "Below this much free space on the volume, produce requests are refused until there is \
         more.",
    ),
    def("quipu.disk.timeout.ms", Int, "5000")
        .at_least(100)
        .at_start()
        .doc("A disk that hangs or fails for longer is reported, and other brokers take over."),
    def("quipu.connection.max.requests", Int, "128")
        .valid(Valid::Between(1, 65_536))
        .at_start()
        .doc("The most unanswered requests of one connection; beyond it is not read."),
    def("quipu.connection.max.bytes", Int, "16777216").at_least(1).at_start().doc(
        "The most bytes of unanswered requests of one connection; a larger one is taken alone.",
    ),
    def("broker.heartbeat.interval.ms", Int, "200")
        .at_least(1)
        .at_start()
        .doc("How often a broker of a cluster tells the active controller that it lives."),
    def("broker.session.timeout.ms", Int, "1500")
        .at_least(1)
        .at_start()
        .doc("A broker that is silent for longer is fenced: others lead what it led."),
    def("quipu.directory.mark.interval.ms", Int, "600000").at_least(1).at_start().doc(
        "How often a broker of a cluster marks its data directory, so that an older copy of it is \
         known as one.",
    ),
    def("quipu.replica.crash.wait.ms", Int, "0").at_least(0).at_start().doc(
        "How long replicas that have crashed wait for absent ones before one leads; at least one \
         session.",
    ),
    def("quipu.voter.crash.wait.ms", Int, "5000").at_least(0).at_start().doc(
        "How long a voter that has crashed waits for absent voters before it helps to elect a \
         controller.",
    ),
    unset("broker.rack", String)
        .at_start()
        .doc("Where this broker stands; replicas are spread over racks."),
    unset("replica.selector.class", String)
        .valid(Valid::OneOf(&["", LEADER_SELECTOR, RACK_SELECTOR]))
        .at_start()
        .doc(
            "Which replica consumers are told to read from: the leader, or one in sync in their \
             own rack (KIP-392).",
        ),
    def("replica.lag.time.max.ms", Long, "10000").at_least(1).at_start().doc(
        "A follower whose log or disk has not had everything for longer leaves the in-sync \
         replicas.",
    ),
    def("replica.fetch.wait.max.ms", Int, "500")
        .at_least(1)
        .at_start()
        .doc("How long a follower's fetch waits at the leader when there is nothing new."),
    def("replica.fetch.response.max.bytes", Int, "4194304")
        .valid(Valid::Between(1024, 64 << 20))
        .at_start()
        .doc("Record bytes in one answer to a follower; a larger batch goes alone."),
    def("replica.fetch.backoff.ms", Int, "100")
        .at_least(1)
        .at_start()
        .doc("How long a follower waits when its leader does not know it yet."),
    def("replica.high.watermark.checkpoint.interval.ms", Long, "5000")
        .at_least(1)
        .at_start()
        .doc("How often the high watermarks are kept on disk."),
    def("replica.socket.timeout.ms", Int, "3000").at_least(1).at_start().doc(
        "How long a follower waits for its leader's answer before it asks for everything anew.",
    ),
    def("leader.replication.throttled.rate", Long, FOREVER).at_least(0).doc(
        "Bytes a second that leaders here send to throttled replicas that are not in sync \
         (KIP-73).",
    ),
    def("follower.replication.throttled.rate", Long, FOREVER).at_least(0).doc(
        "Bytes a second that throttled replicas here take while they are not in sync (KIP-73).",
    ),
    def("auto.leader.rebalance.enable", Boolean, "true")
        .doc("Whether the active controller puts preferred leaders back by itself."),
    def("leader.imbalance.check.interval.seconds", Long, "300")
        .at_least(1)
        .doc("How often the active controller looks whether leaders are to be put back."),
    def("leader.imbalance.per.broker.percentage", Int, "10").at_least(0).doc(
        "Leaders are put back for a broker when others lead more than so much of what it should \
         lead.",
    ),
    def("quipu.clock.max.offset.ms", Long, "60000").at_least(1000).at_start().doc(
        "How far a wall clock may be from the median of all before the broker deletes nothing by \
         age.",
    ),
    unset("quipu.http.listen", String)
        .at_start()
        .doc("Where /metrics and /health are served, as host:port; nowhere."),
    def("quipu.http.tls", Boolean, "false")
        .at_start()
        .doc("Whether /metrics and /health are served with TLS."),
    def("quipu.metrics.max.series", Int, "200000")
        .at_least(0)
        .at_start()
        .doc("The most series about topics, partitions and groups."),
    unset("quipu.peer.tls", String)
        .valid(Valid::OneOf(&["off", "allow", "prefer", "require"]))
        .at_start()
        .doc(
            "Mutual TLS between nodes; require if the controller or inter-broker listener has \
             SSL, else off.",
        ),
    unset("quipu.ssl.crl.location", String)
        .at_start()
        .doc("A PEM file with lists of revoked certificates."),
    def("quipu.ssl.dynamic.enable", Boolean, "true")
        .at_start()
        .doc("Whether dynamic configs can replace keystores and truststores."),
    unset("quipu.peer.listen", String)
        .at_start()
        .doc("Where other brokers connect; needs a cluster."),
    unset("quipu.peer.advertised", String).at_start().doc(
        "Where other brokers reach one that is not among the voters; the address that it listens \
         at.",
    ),
    unset("quipu.voters", List)
        .at_start()
        .doc("The brokers that elect the controller, as id@host:port; this one alone."),
    // Streams groups and share groups.
    def("group.streams.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("How often a member sends heartbeats."),
    def("group.streams.initial.rebalance.delay.ms", Int, "3000")
        .at_start()
        .doc("How long a new group waits for more members."),
    def("group.streams.max.heartbeat.interval.ms", Int, "15000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.streams.max.session.timeout.ms", Int, "60000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.streams.max.size", Int, "2147483647").at_start().doc("The most members of a group."),
    def("group.streams.max.standby.replicas", Int, "2")
        .at_start()
        .doc("The most that a group may set."),
    def("group.streams.min.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("The least that a group may set."),
    def("group.streams.min.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("The least that a group may set."),
    def("group.streams.num.standby.replicas", Int, "0")
        .at_start()
        .doc("Standby tasks for each task with state."),
    def("group.streams.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("How long a member may be silent."),
    def("group.share.delivery.count.limit", Int, "5")
        .at_start()
        .doc("How often a record is delivered before it is given up."),
    def("group.share.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("How often a member sends heartbeats."),
    def("group.share.max.delivery.count.limit", Int, "10")
        .at_start()
        .doc("The most that a group may set."),
    def("group.share.max.heartbeat.interval.ms", Int, "15000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.share.max.partition.max.record.locks", Int, "4000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.share.max.record.lock.duration.ms", Int, "60000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.share.max.session.timeout.ms", Int, "60000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.share.max.share.sessions", Int, "2000")
        .at_start()
        .doc("The most share sessions of a broker."),
    def("group.share.max.size", Int, "200").at_start().doc("The most members of a group."),
    def("group.share.min.delivery.count.limit", Int, "2")
        .at_start()
        .doc("The least that a group may set."),
    def("group.share.min.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("The least that a group may set."),
    def("group.share.min.partition.max.record.locks", Int, "100")
        .at_start()
        .doc("The least that a group may set."),
    def("group.share.min.record.lock.duration.ms", Int, "15000")
        .at_start()
        .doc("The least that a group may set."),
    def("group.share.min.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("The least that a group may set."),
    def("group.share.partition.max.record.locks", Int, "2000")
        .at_start()
        .doc("The most unfinished records of a group in a partition."),
    def("group.share.record.lock.duration.ms", Int, "30000")
        .at_start()
        .doc("How long a member holds a record."),
    def("group.share.session.timeout.ms", Int, "45000")
        .at_start()
        .doc("How long a member may be silent."),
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
    // Groups with the consumer protocol.
    def("group.consumer.assignors", List, "uniform,range")
        .at_start()
        .doc("Any of uniform and range; the first is the default."),
    def("group.consumer.migration.policy", String, "bidirectional")
        .at_start()
        .doc("Or upgrade, downgrade, disabled."),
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
        .doc("The least that a group may set."),
    def("group.consumer.max.session.timeout.ms", Int, "60000")
        .at_start()
        .doc("The most that a group may set."),
    def("group.consumer.min.heartbeat.interval.ms", Int, "5000")
        .at_start()
        .doc("The least that a group may set."),
    def("group.consumer.max.heartbeat.interval.ms", Int, "15000")
        .at_start()
        .doc("The most that a group may set."),
    // Authorization, quotas and tokens.
    def("authorizer.class.name", String, "")
        .at_start()
        .doc("Kafka's StandardAuthorizer enables ACLs."),
    unset("super.users", String)
        .at_start()
        .hidden()
        .doc("The principals that ACLs do not apply to, as User:a;User:b."),
    def("allow.everyone.if.no.acl.found", Boolean, "false")
        .at_start()
        .hidden()
        .doc("Whether a resource without any ACL is open to all."),
    unset("delegation.token.secret.key", Password)
        .at_start()
        .doc("Enables delegation tokens; the same on all nodes."),
    def("delegation.token.expiry.time.ms", Long, "86400000")
        .at_start()
        .doc("How long a token lasts until it must be renewed."),
    def("delegation.token.max.lifetime.ms", Long, "604800000")
        .at_start()
        .doc("How long a token lasts at most."),
    def("quota.window.num", Int, "11")
        .at_start()
        .doc("A client may use its quota of so many windows at once."),
    def("quota.window.size.seconds", Int, "1").at_start().doc("The length of such a window."),
    def("controller.quota.window.num", Int, "11")
        .at_start()
        .doc("The same for controller_mutation_rate."),
    def("controller.quota.window.size.seconds", Int, "1")
        .at_start()
        .doc("The length of its windows."),
    def("quipu.acl.max.staleness.ms", Long, "60000").at_least(1000).at_start().doc(
        "How long a broker with an authorizer serves others than super users without the \
         controller.",
    ),
    unset("quipu.scram.initial.users", Password)
        .at_start()
        .doc("The first users, as SCRAM-SHA-256=[name=NAME,password=PASSWORD]."),
    // Synonyms without a section of their own.
    def("log.flush.scheduler.interval.ms", Long, FOREVER)
        .at_least(0)
        .ignored()
        .doc("Default of flush.ms. Ignored."),
    unset("log.flush.interval.ms", Long)
        .at_least(0)
        .from(&[same("log.flush.scheduler.interval.ms")])
        .ignored()
        .doc("Default of flush.ms. Ignored."),
];

/// Returns the broker config with this name, whether it has an effect or not.
pub fn broker_def(name: &str) -> Option<&'static ConfigDef> {
    broker_configs().find(|def| def.name == name)
}

/// Returns every broker config, those with an effect first.
pub fn broker_configs() -> impl Iterator<Item = &'static ConfigDef> {
    BROKER_CONFIGS.iter().chain(KNOWN_CONFIGS)
}

#[cfg(test)]
mod tests;
