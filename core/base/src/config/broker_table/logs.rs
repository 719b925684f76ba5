//! The broker configs of logs: the defaults of topics, retention and compaction.

use crate::config::broker::RESTORED_AT;
use crate::config::definition::Kind::{Boolean, Double, Int, List, Long, String};
use crate::config::definition::{ConfigDef, FOREVER, Valid, def, hours, minutes, same, unset};

const COMPRESSION: &[&str] = &["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"];
const MIB: i64 = 1 << 20;

/// The defaults of topics: partitions, records, segments and retention.
pub(super) const TOPICS: &[ConfigDef] = &[
    // Topics.
    def("num.partitions", Int, "1")
        .at_least(1)
        .doc("Partitions of a topic created without a number."),
    def("default.replication.factor", Int, "1").at_least(1).doc(
        "Replicas of a topic created without a number. If not set: one on each broker, up to 3.",
    ),
    def("auto.create.topics.enable", Boolean, "true")
        .doc("Whether a client that asks for a topic creates it."),
    def("delete.topic.enable", Boolean, "true").doc("Whether topics can be deleted."),
    def("min.insync.replicas", Int, "1")
        .at_least(1)
        .doc("Default of the topic config. If not set: 2 from three replicas on."),
    def("max.decompressed.message.bytes", Int, "2147483639")
        .valid(Valid::Between(1, 2_147_483_639))
        .doc("Default of the topic config."),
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
        .doc("How often a broker looks for expired segments."),
    def("quipu.cleanup.paused", Boolean, "false").doc(
        "Whether retention and compaction leave all topics of users alone. A recovery or a \
         restore may set this.",
    ),
    def(RESTORED_AT, Long, "0").at_least(0).doc(
        "When the cluster last began on a backup. The controller sets it, and a schema registry \
         then skips ids.",
    ),
    def("quipu.scrub.interval.ms", Long, "604800000")
        .at_least(0)
        .at_start()
        .doc("How often every replica is read to find damage; 0 is never."),
    def("quipu.scrub.bytes.per.second", Long, "8388608")
        .at_least(1)
        .doc("The most bytes that the scrubber reads in a second."),
    def("log.flush.offset.checkpoint.interval.ms", Int, "60000")
        .at_least(1)
        .doc("How often the recovery point is moved forward."),
];

/// The log cleaner.
pub(super) const COMPACTION: &[ConfigDef] = &[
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
        "How long compaction keeps tombstones for a replica that is away. Then that replica \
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
];

/// The synonyms of `flush.ms`, which has no effect.
pub(super) const FLUSH: &[ConfigDef] = &[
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
