//! The options of a log directory.

/// The largest number of batches in one write, whatever the options say. A batch has two parts, and
/// one system call takes at most 1024 parts.
pub(crate) const MAX_BATCHES: usize = 500;

/// The options of a log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreOptions {
    /// Whether a round is reported as done only after it was synced. Otherwise written records
    /// count as stored although a power loss may remove them, and only truncations, recovery points
    /// and the metadata log are synced.
    pub synced: bool,
    /// The number of lanes that write partitions.
    pub lanes: u32,
    /// `index.interval.bytes` for logs that are found without a recovery point.
    pub index_interval_bytes: u32,
    /// The largest number of segment files that are kept open. Files in use by the current round
    /// and by current reads come on top.
    pub max_open_files: usize,
    /// The largest number of batches in one write to a log. Further batches are written separately
    /// in the same round.
    pub batches_at_once: usize,
    /// Memory for the indexes of segments that are read but not written, in bytes.
    pub index_cache_bytes: usize,
    /// The bytes that the append journal takes for each segment, on average, before the segments
    /// are synced. With 0, it takes all that it has room for, but no round with fewer segments than
    /// `journal_from_segments`.
    pub ahead_bytes: u64,
    /// The most bytes of appends in the journals of all lanes. There are none if this is 0 or
    /// without `synced`.
    pub journal_bytes: u64,
    /// The number of segments from which on a round uses the journal, if `ahead_bytes` is 0.
    pub journal_from_segments: usize,
    /// The number of appended bytes after which segments are synced in advance, without `synced`.
    pub early_bytes: usize,
    /// Whether to start without a usable recovery point. Every log is then read completely (see
    /// `Store::open`).
    pub rescan: bool,
    /// Whether the operator says that the directory is a copy (`--restored`).
    pub restored: bool,
    /// The partitions, as `--salvage` names them, whose logs are read completely and truncated at
    /// their first damage.
    pub salvage: Vec<String>,
    /// The ids of the log directories that are gone for good, as `--replaced-log-dir` names them.
    pub replaced_dirs: Vec<String>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        StoreOptions {
            synced: true,
            lanes: 1,
            index_interval_bytes: 4096,
            max_open_files: 1024,
            batches_at_once: MAX_BATCHES,
            index_cache_bytes: 32 << 20,
            ahead_bytes: 256 << 10,
            journal_bytes: 128 << 20,
            journal_from_segments: 3,
            early_bytes: 4 << 20,
            rescan: false,
            restored: false,
            salvage: Vec::new(),
            replaced_dirs: Vec::new(),
        }
    }
}
