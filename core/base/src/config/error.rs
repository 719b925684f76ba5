//! The reasons why a config or its value is refused, in Kafka's words where clients know them.

use quipu_protocol::quoted::quoted;

use super::definition::Valid;
use super::nearest::UnknownName;

/// The reason why a config cannot be set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A dynamic limit would refuse every connection, also the one that could lift it.
    #[error(
        "max.connections.per.ip=0 would lock all clients out; it needs max.connections.per.ip.overrides"
    )]
    NoConnections,
    /// No broker config or topic config has this name.
    #[error(transparent)]
    Unknown(#[from] UnknownName),
    /// The value is invalid.
    #[error("Invalid value {shown} for configuration {name}: {cause}")]
    InvalidValue {
        /// The config.
        name: &'static str,
        /// The value as it may be shown: truncated, or hidden if it is a secret.
        shown: String,
        /// What is wrong with the value.
        cause: ValueError,
    },
    /// The config cannot be altered while the broker runs.
    #[error("Cannot update these configs dynamically: [{}]; {cause}", quoted(.name))]
    NotDynamic {
        /// The config.
        name: String,
        /// The reason.
        cause: NotDynamic,
    },
    /// An operation other than a deletion has no value for this config.
    #[error("Null value not supported for : {}", quoted(.0))]
    NullValue(String),
    /// Words were appended to, or subtracted from, a config that is not a list.
    #[error("{0} is not a list; set or delete it instead of appending or subtracting")]
    NotAList(&'static str),
    /// Words were appended to, or subtracted from, an unknown config.
    #[error("Unknown config name: {}", quoted(.0))]
    UnknownList(String),
    /// There are too many unknown configs, or this one is too large.
    #[error(
        "{} cannot be stored; at most {max_count} unknown configs are, and this one with at most \
         {max_bytes} bytes",
        quoted(.name)
    )]
    NoRoomForUnknown {
        /// The config.
        name: String,
        /// The limit on the number of unknown configs.
        max_count: usize,
        /// The limit on the size of its value.
        max_bytes: usize,
    },
    /// The compaction lags of a topic contradict each other.
    #[error(
        "min.compaction.lag.ms ({min_ms}) must not be greater than max.compaction.lag.ms ({max_ms})"
    )]
    CompactionLags {
        /// `min.compaction.lag.ms`.
        min_ms: i64,
        /// `max.compaction.lag.ms`.
        max_ms: i64,
    },
    /// A topic would keep more on its disks than in all.
    #[error("local.{total} must not be greater than {total}; lower it, or set it to -2")]
    LocalRetention {
        /// The name of the total limit.
        total: &'static str,
    },
    /// A topic would delete records from its disks that it does not upload.
    #[error(
        "with remote.log.copy.disable=true, nothing leaves the disks before its total retention; \
         set local.retention.ms and local.retention.bytes to -2 with it"
    )]
    LocalRetentionWithoutCopies,
    /// Uploads would wait for longer than the disks keep the records.
    #[error(
        "remote.copy.lag.{unit} must not be greater than local.retention.{unit}; lower it, or set it \
         to -1"
    )]
    CopyLag {
        /// The end of both names.
        unit: &'static str,
    },
    /// A compacted topic would be tiered.
    #[error(
        "remote.storage.enable needs cleanup.policy=delete: compacted topics stay complete on the \
         brokers' disks, and quipu.remote.upload.interval.ms copies them"
    )]
    TieredAndCompacted,
    /// A topic would be tiered without a store.
    #[error(
        "remote.storage.enable needs a store; start the brokers with quipu.remote.storage.url, \
         such as s3://bucket/prefix or file:///path"
    )]
    NoRemoteStorage,
    /// Tiering would be switched off without the consent to lose the remote records.
    #[error(
        "switching remote.storage.enable off deletes the records that are only in the remote \
         storage; set remote.log.delete.on.disable=true with it, or keep them with \
         remote.log.copy.disable=true instead"
    )]
    TieringDisabled,
    /// `cordoned.log.dirs` names a directory that this broker does not have.
    #[error(
        "cordoned.log.dirs names '{}', which is not in log.dirs; set it to {own}, or to * alone",
        quoted(.named)
    )]
    ForeignCordon {
        /// The directory in the config.
        named: String,
        /// The data directory.
        own: String,
    },
    /// No group config has this name.
    #[error("'{}' is no config of groups; they have {}", quoted(.name), .known.join(", "))]
    UnknownGroupConfig {
        /// The name.
        name: String,
        /// The names of all group configs.
        known: Vec<&'static str>,
    },
    /// The value of a group config is invalid.
    #[error("{name} must be {expected}")]
    InvalidGroupValue {
        /// The config.
        name: String,
        /// The values that it may have.
        expected: ExpectedGroupValue,
    },
}

/// The reason why a value does not fit its config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// Kafka accepts the value and Quipu does not, for this reason.
    #[error("Not supported: {0}")]
    Unsupported(&'static str),
    /// The value is not a boolean.
    #[error("Expected value to be either true or false")]
    NotBoolean,
    /// The value is not a number of the config's type.
    #[error("Not a number of type {kind}{}", range("; it", *.valid))]
    NotANumber {
        /// The type, as Kafka names it.
        kind: &'static str,
        /// The valid numbers.
        valid: Valid,
    },
    /// The number is not among these.
    #[error("Value{}", range("", *.0))]
    OutOfRange(Valid),
    /// The value is none of these words.
    #[error("String must be one of: {}", .0.join(", "))]
    NotOneOf(&'static [&'static str]),
    /// The value is empty.
    #[error("String must be non-empty")]
    EmptyString,
    /// The list is empty.
    #[error("The list must not be empty")]
    EmptyList,
    /// The value of this config is not a list of replicas.
    #[error(
        "{0} must be the literal '*' or a list of replicas in the following format: \
         [partitionId]:[brokerId],[partitionId]:[brokerId],..."
    )]
    NotReplicas(&'static str),
    /// The list has a word that is not allowed.
    #[error("'{}' is none of: {}", quoted(.word), .allowed.join(", "))]
    UnknownWord {
        /// The word.
        word: String,
        /// The words that are allowed.
        allowed: &'static [&'static str],
    },
    /// The list has this word twice.
    #[error("'{0}' is listed twice")]
    RepeatedWord(String),
}

/// The reason why a broker config cannot be altered while the broker runs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotDynamic {
    /// The config is read only once.
    #[error("it is read at the start; set it in the file, or with --set")]
    ReadAtStart,
    /// A keystore or a truststore can be altered only for one listener.
    #[error("it needs the prefix listener.name.NAME.")]
    NeedsListener,
    /// Quipu ignores the config.
    #[error("it has no effect in this version of Quipu")]
    NoEffect,
    /// The config is a connection limit of one listener.
    #[error("a listener has no limits of its own")]
    ListenerLimit,
    /// The config belongs to a listener, and not to its keystore or truststore.
    #[error(
        "of a listener, only the keystore and the truststore can change; its other configs are \
         read at the start"
    )]
    OfListener,
    /// The name looks like that of a security config, and is unknown.
    #[error("there is no such security config; check its spelling")]
    UnknownSecurityConfig,
}

/// The values that a group config may have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpectedGroupValue {
    /// A number from the first to the second, both included.
    #[error("from {0} to {1} (see the broker's group.*.min.* and max.*)")]
    Between(i32, i32),
    /// A number that is not below this config of the broker, with this value.
    #[error("greater than or equal to {0}, which is {1}")]
    AtLeast(&'static str, i32),
    /// A number that is not above this config of the broker, with this value.
    #[error("less than or equal to {0}, which is {1}")]
    AtMost(&'static str, i32),
    /// A number that is above this config of the same group, with this value.
    #[error("greater than {0}, which is {1}")]
    Above(String, i32),
    /// One of two words.
    #[error("{0} or {1}")]
    Either(&'static str, &'static str),
    /// One word.
    #[error("{0}")]
    Only(&'static str),
    /// A number of 64 bits that is not negative.
    #[error("a number from 0 on")]
    NotNegative,
    /// A list of different names, with at most so many bytes.
    #[error("different names with commas between them, at most {0} bytes in all")]
    Names(usize),
    /// The name of a dead-letter topic, with this prefix.
    #[error(
        "empty, or a topic name that begins with \"{0}\" (the broker's \
         errors.deadletterqueue.topic.name.prefix) and not with \"__\""
    )]
    DeadLetterTopic(String),
    /// A value of `share.auto.offset.reset`.
    #[error("earliest, latest, or a duration such as by_duration:P1DT12H")]
    OffsetReset,
}

/// Describes the valid numbers after `subject`. Returns an empty text if all numbers are valid.
fn range(subject: &str, valid: Valid) -> String {
    match valid {
        Valid::AtLeast(least) => format!("{subject} must be at least {least}"),
        Valid::Between(from, to) => format!("{subject} must be between {from} and {to}"),
        Valid::MinusOneOr(from, to) => format!("{subject} must be -1 or between {from} and {to}"),
        Valid::Fraction => format!("{subject} must be between 0 and 1"),
        _ => String::new(),
    }
}
