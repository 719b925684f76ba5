//! The resources that all parts of a running node share: limits, counters, clock, and reads from
//! disk.

use std::sync::{Arc, Mutex};

use quipu_transport::rt::{Clock, Spawner};

use crate::admission::Admission;
use crate::any_cleaner::AnyCleaner;
use crate::any_reader::AnyReader;
use crate::budget::Budget;
use crate::client_warnings::ClientWarnings;
use crate::damaged_logs::DamagedLogs;
use crate::limits::Limits;
use crate::remote::downloads::Downloads;
use crate::remote::storage::RemoteStorage;
use crate::shared_meter::SharedMeter;
use crate::stats::Stats;

/// One in so many of the bytes for records read from disk is for read-ahead.
const AHEAD_PART: usize = 4;

/// The shared resources of one node.
pub(crate) struct Shell {
    pub(crate) limits: Limits,
    pub(crate) stats: Stats,
    pub(crate) clock: Clock,
    pub(crate) spawner: Spawner,
    pub(crate) admission: Arc<Admission>,
    /// The budget for requests read and not yet answered.
    pub(crate) queued: Budget,
    /// The budget for memory to decompress batches while they are checked.
    pub(crate) unpacking: Arc<Budget>,
    /// The memory of large requests without records, and of their responses.
    pub(crate) large: Arc<Budget>,
    /// The budget for records read from disk for responses not yet sent.
    pub(crate) answers: Arc<Budget>,
    /// The budget for read-ahead. It is separate, so that no fetch waits for read-ahead.
    pub(crate) ahead: Arc<Budget>,
    pub(crate) reader: Arc<dyn AnyReader>,
    pub(crate) downloads: Arc<Downloads>,
    /// The cleaner of the log directory. It does one step at a time.
    pub(crate) cleaner: Mutex<Box<dyn AnyCleaner>>,
    pub(crate) warnings: ClientWarnings,
    pub(crate) quotas: SharedMeter,
    pub(crate) damage: DamagedLogs,
}

impl Shell {
    /// Must be called within the runtime that the node is to run in.
    pub(crate) fn new(
        limits: Limits,
        reader: Arc<dyn AnyReader>,
        cleaner: Box<dyn AnyCleaner>,
        remote: Option<Arc<dyn RemoteStorage>>,
        download_bytes: usize,
    ) -> Shell {
        let ahead_bytes = limits.answer_bytes / AHEAD_PART;
        Shell {
            stats: Stats::default(),
            clock: Clock::start(),
            spawner: Spawner::current(),
            admission: Arc::new(Admission::new(&limits)),
            queued: Budget::new(limits.queued_bytes),
            unpacking: Arc::new(Budget::new(limits.unpacking_bytes)),
            answers: Arc::new(Budget::new(limits.answer_bytes - ahead_bytes)),
            large: Arc::new(Budget::new(limits.answer_bytes)),
            ahead: Arc::new(Budget::new(ahead_bytes)),
            reader,
            downloads: Arc::new(Downloads::new(remote, download_bytes, Clock::start())),
            cleaner: Mutex::new(cleaner),
            warnings: ClientWarnings::default(),
            damage: DamagedLogs::default(),
            quotas: SharedMeter::default(),
            limits,
        }
    }
}
