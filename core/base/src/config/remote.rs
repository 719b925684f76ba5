//! The configs of tiered storage and of the copies for a restore.

use quipu_protocol::time::Timestamp;

use crate::config::error::ConfigError;
use crate::config::settings::Settings;

/// The name of the config with the store's URL.
pub const REMOTE_URL: &str = "quipu.remote.storage.url";
/// The name of the config that switches the copies on.
pub const UPLOAD_INTERVAL: &str = "quipu.remote.upload.interval.ms";
/// The name of the config that says how long deleted records stay in the store.
pub const DELETE_DELAY: &str = "quipu.remote.delete.delay.ms";
/// The configs that have one value for the whole cluster.
pub const OF_THE_CLUSTER: [&str; 2] = [UPLOAD_INTERVAL, DELETE_DELAY];
/// The configs with the access key and its secret.
pub const ACCESS_KEYS: [&str; 2] =
    ["quipu.remote.s3.access.key.id", "quipu.remote.s3.secret.access.key"];
/// The config of all brokers that carries an operator's commands for the store. It is never stored.
pub const COMMAND: &str = "quipu.remote.command";
/// The command that makes the cluster the owner of its store.
pub const TAKE_OVER: &str = "take-over";
/// The command that lets sweeps delete what take-overs have left out.
pub const GIVE_UP: &str = "give-up";

/// What health says while a take-over is under way. The command line waits as long.
pub const TAKING_OVER: &str =
    "this cluster takes its remote storage over once the owner's sign of life is stale";
/// What health says while a take-over fails.
pub const NOT_TAKEN_OVER: &str = "the remote storage cannot be taken over";

/// The longest and the shortest time between two manifests of an idle cluster, in milliseconds.
const LONGEST_RENEWAL_MS: i64 = 30_000;
const SHORTEST_RENEWAL_MS: i64 = 1_000;

/// The delete delay unless it is set, in milliseconds.
pub const DEFAULT_DELETE_DELAY_MS: i64 = 24 * 3_600_000;

/// How far the clocks of brokers may differ for a restore, in milliseconds.
pub const CLOCK_ERROR_MS: i64 = 15 * 60_000;
/// Twice the longest transaction that Kafka allows by default, in milliseconds.
const TRANSACTIONS_MS: i64 = 30 * 60_000;

/// The value of a local retention that stands for the total one.
const AS_TOTAL: i64 = -2;

/// A broker's configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteConfig {
    /// Whether `quipu.remote.storage.url` is set.
    pub has_store: bool,
    /// Whether any broker of the cluster sets it.
    pub cluster_has_store: bool,
    /// `quipu.remote.upload.interval.ms`, if it is set. A broker replaces it by the cluster's.
    pub upload_interval_ms: Option<i64>,
    /// `quipu.remote.object.bytes`.
    pub object_bytes: usize,
    /// `quipu.remote.read.memory.bytes`.
    pub read_memory_bytes: usize,
    /// `remote.log.manager.task.interval.ms`.
    pub task_interval_ms: i64,
    /// `remote.log.manager.copier.thread.pool.size`.
    pub uploads_at_once: usize,
    /// `remote.log.manager.copy.max.bytes.per.second`.
    pub copy_bytes_per_second: u64,
    /// `remote.log.reader.threads`.
    pub downloads_at_once: usize,
    /// `remote.fetch.max.wait.ms`.
    pub fetch_wait_ms: u64,
    /// `remote.list.offsets.request.timeout.ms`.
    pub lookup_timeout_ms: u64,
}

/// The access key of a store, and its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKeys {
    /// `quipu.remote.s3.access.key.id`.
    pub id: String,
    /// `quipu.remote.s3.secret.access.key`.
    pub secret: String,
}

/// A topic's configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicTiering {
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// `remote.log.copy.disable`.
    pub is_copy_disabled: bool,
    /// `remote.log.delete.on.disable`.
    pub deletes_on_disable: bool,
    /// `local.retention.ms`: -1 for no limit, -2 for `retention.ms`.
    pub local_ms: i64,
    /// `local.retention.bytes`, in the same way.
    pub local_bytes: i64,
    /// `remote.copy.lag.ms`; -1 for the local retention.
    pub lag_ms: i64,
    /// `remote.copy.lag.bytes`; -1 for the local retention.
    pub lag_bytes: i64,
}

/// Returns the age below which records are not compacted. A restore may end before the record that
/// has replaced another one.
pub fn compaction_lag_ms(interval_ms: i64) -> i64 {
    interval_ms.saturating_mul(2)
}

/// Returns the time from which a restore that ends at `end` checks transactions. Those that began
/// earlier count as whole.
pub fn checked_since(end: Timestamp, interval_ms: i64) -> Timestamp {
    Timestamp(end.0.saturating_sub(interval_ms.saturating_mul(3)).saturating_sub(TRANSACTIONS_MS))
}

/// Returns the age of the restore point from which copies count as late.
pub fn late_after_ms(interval_ms: i64) -> i64 {
    interval_ms.saturating_mul(2).saturating_add(10_000)
}

impl AccessKeys {
    /// Returns the keys in the settings, if they have both.
    pub fn of(settings: &Settings) -> Option<AccessKeys> {
        let [id, secret] =
            ACCESS_KEYS.map(|name| settings.optional(name).map(|it| it.trim().to_owned()));

        Some(AccessKeys { id: id?, secret: secret? })
    }
}

impl std::fmt::Debug for AccessKeys {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("AccessKeys").field("id", &self.id).finish_non_exhaustive()
    }
}

impl RemoteConfig {
    /// Reads the configs of one broker.
    pub fn new(settings: &Settings) -> RemoteConfig {
        let has_interval = settings.optional(UPLOAD_INTERVAL).is_some();

        RemoteConfig {
            has_store: settings.optional(REMOTE_URL).is_some(),
            cluster_has_store: settings.optional(REMOTE_URL).is_some(),
            upload_interval_ms: has_interval
                .then(|| settings.number(UPLOAD_INTERVAL))
                .filter(|ms| *ms > 0),
            object_bytes: settings.number("quipu.remote.object.bytes"),
            read_memory_bytes: settings.number("quipu.remote.read.memory.bytes"),
            task_interval_ms: settings.number("remote.log.manager.task.interval.ms"),
            uploads_at_once: settings.number("remote.log.manager.copier.thread.pool.size"),
            copy_bytes_per_second: settings.number("remote.log.manager.copy.max.bytes.per.second"),
            downloads_at_once: settings.number("remote.log.reader.threads"),
            fetch_wait_ms: settings.number("remote.fetch.max.wait.ms"),
            lookup_timeout_ms: settings.number("remote.list.offsets.request.timeout.ms"),
        }
    }

    /// Returns how often new records and the manifest are uploaded. A record waits for both, and
    /// the last third of the interval is for the transfers.
    pub fn copy_period_ms(&self) -> Option<i64> {
        self.upload_interval_ms.map(|interval| interval / 3)
    }

    /// Returns the longest time between two manifests. Each is the owner's sign of life.
    pub fn renewal_ms(&self) -> i64 {
        self.period_ms().min(self.task_interval_ms).clamp(SHORTEST_RENEWAL_MS, LONGEST_RENEWAL_MS)
    }

    /// Returns how often changes are stored in a manifest, and small uploads are collected.
    pub fn period_ms(&self) -> i64 {
        self.copy_period_ms().unwrap_or(self.task_interval_ms)
    }

    /// Returns the size below which an upload shares its object with others. Without an interval, uploads
    /// are whole segments, of which only unusually small ones do.
    pub fn small_bytes(&self) -> usize {
        self.object_bytes / if self.upload_interval_ms.is_some() { 32 } else { 128 }
    }

    /// Returns the time after which compaction keeps linked commit markers, so that a restore can tell
    /// a missing one from one that was not uploaded.
    pub fn links_kept_after(&self, now: Timestamp) -> Timestamp {
        let now = Timestamp(now.0.saturating_sub(CLOCK_ERROR_MS));

        self.upload_interval_ms.map_or(Timestamp(i64::MAX), |ms| checked_since(now, ms))
    }

    pub(super) fn check(&self) -> Option<String> {
        (self.upload_interval_ms.is_some() && !self.has_store)
            .then(|| format!("{UPLOAD_INTERVAL} needs {REMOTE_URL}, such as s3://bucket/prefix"))
    }
}

impl TopicTiering {
    /// Kafka's defaults.
    pub(super) const OFF: TopicTiering = TopicTiering {
        is_enabled: false,
        is_copy_disabled: false,
        deletes_on_disable: false,
        local_ms: AS_TOTAL,
        local_bytes: AS_TOTAL,
        lag_ms: 0,
        lag_bytes: -1,
    };

    /// Returns the local limit on the age, given the total one.
    pub fn local_age_ms(&self, total: Option<i64>) -> Option<i64> {
        if self.local_ms == AS_TOTAL { total } else { Some(self.local_ms).filter(|ms| *ms >= 0) }
    }

    /// Returns the local limit on the size, given the total one.
    pub fn local_size(&self, total: Option<u64>) -> Option<u64> {
        if self.local_bytes == AS_TOTAL { total } else { u64::try_from(self.local_bytes).ok() }
    }

    /// Checks the local limits against the total ones (Kafka: `LogConfig.validate`).
    pub(super) fn check(&self, ms: Option<i64>, bytes: Option<u64>) -> Result<(), ConfigError> {
        let is_longer = ms.is_some_and(|all| self.local_age_ms(ms).is_none_or(|it| it > all));
        let is_larger = bytes.is_some_and(|all| self.local_size(bytes).is_none_or(|it| it > all));

        let keeps_less = self.local_age_ms(ms) != ms || self.local_size(bytes) != bytes;

        match (is_longer, is_larger) {
            (true, _) => Err(ConfigError::LocalRetention { total: "retention.ms" }),
            (_, true) => Err(ConfigError::LocalRetention { total: "retention.bytes" }),
            _ if keeps_less && self.is_copy_disabled => {
                Err(ConfigError::LocalRetentionWithoutCopies)
            }
            _ => self.check_lags(ms, bytes),
        }
    }

    fn check_lags(&self, ms: Option<i64>, bytes: Option<u64>) -> Result<(), ConfigError> {
        let lag_bytes = u64::try_from(self.lag_bytes).unwrap_or(0);

        if self.local_age_ms(ms).is_some_and(|local| self.lag_ms > local) {
            return Err(ConfigError::CopyLag { unit: "ms" });
        }
        if self.local_size(bytes).is_some_and(|local| lag_bytes > local) {
            return Err(ConfigError::CopyLag { unit: "bytes" });
        }
        Ok(())
    }
}

#[test]
fn uploads_may_not_lag_beyond_the_local_retention() {
    let lagging = TopicTiering { lag_ms: 20, lag_bytes: 30, ..TopicTiering::OFF };

    assert_eq!(lagging.check(None, None), Ok(()));
    assert_eq!(lagging.check(Some(20), Some(30)), Ok(()));
    assert_eq!(lagging.check(Some(19), None), Err(ConfigError::CopyLag { unit: "ms" }));
    assert_eq!(
        TopicTiering { local_bytes: 29, ..lagging }.check(None, None),
        Err(ConfigError::CopyLag { unit: "bytes" })
    );
}
