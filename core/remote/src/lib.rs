//! Tiered storage, and the copies for a restore (Kafka: `RemoteLogManager`).
//!
//! In `copying`, the leader of a partition uploads its records and proposes each change of its
//! remote log. One broker, the keeper, stores the manifests and orders a [`sweep`]. Sweeps, the
//! uploads of the [`ends`] of deleted logs, and a [`restore`] run beside the machine.

#![forbid(unsafe_code)]

mod copying;
pub mod ends;
mod inventory;
pub mod restore;
pub mod sweep;

pub use copying::status::restore_point_age_ms;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::store_state::{StoreChange, Stored};
use quipu_protocol::ids::{LeaderEpoch, LoadId, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_replicas::FoundAtStart;
use quipu_step::interface::Effect;
use quipu_step::peer::message::ToController;
use quipu_step::step_context::StepContext;
use quipu_step::sweep_order::Cleared;
use quipu_storage::remote::check::Check;
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::orders::{RemoteOrder, RemoteWork};
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::segment::SharedId;
use quipu_storage::remote::sign_of_life::OwnerWatch;
use quipu_storage::remote::upload::Upload;

use crate::copying::copy_progress::CopyProgress;
use crate::copying::deleted_logs::DeletedLogs;
use crate::copying::problems::Problems;

/// The state of a broker's work in the remote storage. None of it outlasts the process.
#[derive(Debug, Default)]
pub struct Remote {
    /// The partitions that are led here, and have or need a remote log.
    led: BTreeMap<LogId, LedLog>,
    /// Whether anything is to be done before the step ends.
    has_work: bool,
    /// The partitions to look at then.
    touched: BTreeSet<LogId>,
    /// When the timers were started.
    began: Instant,
    /// The end of the metadata log at the start, if this run has begun on the directory with which
    /// the broker was registered, and not on a copy.
    original_until: Option<Offset>,
    scan: Scan,
    proposals: Proposals,
    uploads: Uploads,
    /// The checks that wait for their turn, each of one partition.
    checks: VecDeque<Vec<Check>>,
    progress: CopyProgress,
    manifests: Manifests,
    sweeps: Sweeps,
    deleted: DeletedLogs,
    /// When the next manifest, sweep or look at the deleted logs is due.
    upkeep_at: Option<Instant>,
    /// The orders under way.
    jobs: BTreeMap<LoadId, Job>,
    next_job: u64,
    problems: Problems,
    counts: RemoteCounts,
    /// The messages that the active controller must get.
    to_controller: VecDeque<ToController>,
}

/// A partition that is led here.
#[derive(Debug, Default)]
struct LedLog {
    /// The leader epoch in which it was last looked at.
    epoch: Option<LeaderEpoch>,
    /// The offset up to which the upload interval wants it copied.
    copy_to: Offset,
    /// The start offset that DeleteRecords has asked for.
    delete_to: Offset,
    is_queued: bool,
    is_uploading: bool,
    /// The offset at which the last upload could not read the local log.
    unreadable_at: Option<Offset>,
    /// Whether compaction may have removed tombstones that its copy lacks.
    is_compacted_ahead: bool,
    /// How far it was compacted when the last rewrite of its copy began.
    rewritten_for: Offset,
    checked: Checked,
    /// The scrub interval in which it was last looked at, and where the reading of its copy goes on.
    scrub_turn: Option<i64>,
    scrub_from: Option<Offset>,
}

/// The check of a partition's objects, before its disk gives up their records.
#[derive(Debug, Default)]
struct Checked {
    is_under_way: bool,
    /// The offset below which the objects were intact, and when the last result came.
    to: Offset,
    at: Instant,
    /// The segment at that offset, if it is missing or damaged.
    failed: Option<Lack>,
}

/// The periodic look at all partitions.
#[derive(Debug, Default)]
struct Scan {
    /// When it goes on. `None` while the broker has nothing to do with a remote storage.
    next: Option<Instant>,
    /// The last partition of the scan under way.
    cursor: Option<LogId>,
    /// Whether that scan copies all new records.
    copies_all: bool,
    /// When the next such scan begins.
    copy_at: Instant,
}

/// The proposals that are neither committed nor outdated.
#[derive(Debug, Default)]
struct Proposals {
    /// New start offsets. They do not depend on other changes.
    starts: BTreeMap<LogId, RemoteProposal>,
    /// All other changes of leaders, one at a time for each partition.
    others: BTreeMap<LogId, RemoteProposal>,
    /// The changes of a sweep that were sent, and those that wait for them.
    replacing: Vec<RemoteProposal>,
    replacements: VecDeque<RemoteProposal>,
    /// The changes of the store's state, one of each kind.
    of_store: Vec<StoreChange>,
    unsent: Vec<RemoteProposal>,
    unsent_of_store: Vec<StoreChange>,
    /// When they are sent again.
    retry_at: Option<Instant>,
}

/// The uploads of all partitions.
#[derive(Debug, Default)]
struct Uploads {
    /// The partitions that wait for their turn.
    queue: VecDeque<LogId>,
    /// Whether the first of them has found no room.
    has_backlog: bool,
    /// Those that wait for the next shared object.
    small: VecDeque<LogId>,
    /// Those that wait for the next manifest.
    unknown: BTreeSet<LogId>,
    /// The number of the last attempt, once the first has been drawn.
    attempt: Option<u32>,
    /// The number of failures since the last success.
    failures: u32,
    /// Until when none begins, after a failure or because of the quota.
    paused_until: Option<Instant>,
}

/// The manifests, as far as this broker has to do with them.
#[derive(Debug, Default)]
struct Manifests {
    stage: Stage,
    /// When its last attempt began, and when that ended.
    attempt: Option<std::ops::Range<Instant>>,
    has_failed: bool,
    /// The generation in which this run has last looked at the store, and its newest manifest then.
    looked: Option<(u32, Option<ManifestId>)>,
    /// The end of the last record that a manifest should have, and of the last that it needs soon.
    changed_to: Offset,
    urgent_to: Offset,
    /// Since when a manifest has been due, and none was stored.
    due_since: Option<Instant>,
    /// Whether this run has begun after a crash, and its cluster has stored no manifest since. It may
    /// then run on a snapshot, beside its original.
    may_be_clone: bool,
    /// Whether the wait for such an original has been logged.
    has_logged_wait: bool,
    /// The token of the take-over under way, and the signs of life that it has seen.
    watch: (u64, OwnerWatch),
}

/// How far a manifest or a take-over has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    /// An order is under way.
    Working,
    /// The announcement of a manifest is proposed.
    Announcing {
        /// The number of the one before.
        after: Option<Offset>,
        fences: bool,
    },
    /// The result is proposed.
    Reporting,
}

/// The sweeps, on the keeper.
#[derive(Debug, Default)]
struct Sweeps {
    is_running: bool,
    /// Whether the newest manifest has the results of all earlier sweeps, and fences the rest.
    is_fenced: bool,
    /// When the next one lists the store, repacks, and erases deleted records.
    list_at: Instant,
    repack_at: Instant,
    erase_at: Instant,
    /// [`quipu_step::sweep_order::Findings::examined`] of the last one.
    examined: BTreeMap<SharedId, bool>,
    /// The manifest by which the last one went.
    manifest: Option<ManifestId>,
    cleared: Cleared,
}

/// An order under way.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Job {
    Upload(UploadJob),
    /// The search for the end of the damage at which this upload has failed.
    FindIntact(Upload),
    Check(Vec<Vec<Check>>),
    /// A look at the store in this generation, perhaps for a manifest.
    Look {
        generation: u32,
        is_for_manifest: bool,
    },
    Manifest {
        stored: Stored,
        fences: bool,
    },
    /// A take-over with this token.
    TakeOver(u64),
}

/// The upload of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UploadJob {
    uploads: Vec<Upload>,
    is_shared: bool,
    /// The memory that it may take.
    max_bytes: usize,
    began: Instant,
}

/// What a broker has done in the remote storage since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RemoteCounts {
    /// Finished uploads of records.
    pub copies: u64,
    /// The bytes of those that have succeeded.
    pub copy_bytes: u64,
    /// Those that have failed.
    pub copy_errors: u64,
    /// Finished downloads for consumers.
    pub fetches: u64,
    /// The bytes of those that have succeeded.
    pub fetch_bytes: u64,
    /// Those that have failed.
    pub fetch_errors: u64,
    /// Finished orders to delete objects.
    pub deletes: u64,
    /// Those that have failed.
    pub delete_errors: u64,
}

impl Remote {
    /// Notes the directory on which this run begins. `registered_until` is the end of its metadata log,
    /// if the broker was registered with it.
    pub fn note_directory(&mut self, found: &FoundAtStart, registered_until: Option<Offset>) {
        self.original_until = registered_until.filter(|_| !found.is_copy());
        self.manifests.may_be_clone = found.has_crashed();
    }

    /// Looks at a partition before the step ends.
    pub fn touch(&mut self, log: LogId) {
        self.touched.insert(log);
        self.has_work = true;
    }

    /// Notes that DeleteRecords has asked for a start offset of a tiered or copied partition.
    pub fn delete_below(&mut self, log: LogId, offset: Offset) {
        let led = self.led.entry(log).or_default();
        led.delete_to = led.delete_to.max(offset);
        self.touch(log);
    }

    /// Returns whether the cluster has a store, or has had one.
    pub fn is_in_use(&self) -> bool {
        self.scan.next.is_some()
    }

    fn order(&mut self, step: &mut StepContext, claim: Claim, job: Job, work: RemoteWork) {
        self.next_job += 1;

        let id = LoadId(self.next_job);
        self.jobs.insert(id, job);
        step.emit(Effect::Remote { job: id, order: Box::new(RemoteOrder { claim, work }) });
    }
}
