//! What a broker is doing in the remote storage.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::broker::interface::Effect;
use crate::broker::remote::copy_progress::CopyProgress;
use crate::broker::remote::problems::Problems;
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::RemoteProposal;
use crate::cluster::remote::lacks::Lack;
use crate::cluster::remote::store_state::{StoreChange, Stored};
use crate::ids::{LeaderEpoch, LoadId, LogId, Offset};
use crate::storage::remote::check::Check;
use crate::storage::remote::keys::ManifestId;
use crate::storage::remote::orders::{RemoteOrder, RemoteWork};
use crate::storage::remote::owner::Claim;
use crate::storage::remote::segment::SharedId;
use crate::storage::remote::upload::Upload;
use crate::time::Instant;

/// The state of a broker's work in the remote storage. None of it outlasts the process.
#[derive(Debug, Default)]
pub(crate) struct Remote {
    /// The partitions that are led here, and have or need a remote log.
    pub(super) led: BTreeMap<LogId, LedLog>,
    /// Whether anything is to be done before the step ends.
    pub(crate) has_work: bool,
    /// The partitions to look at then.
    pub(super) touched: BTreeSet<LogId>,
    /// When the timers were started.
    pub(super) began: Instant,
    /// The end of the metadata log at the start, if this run has begun on the directory with which
    /// the broker was registered, and not on a copy.
    pub(super) original_until: Option<Offset>,
    pub(super) scan: Scan,
    pub(super) proposals: Proposals,
    pub(super) uploads: Uploads,
    /// The checks that wait for their turn, each of one partition.
    pub(super) checks: VecDeque<Vec<Check>>,
    pub(super) progress: CopyProgress,
    pub(super) manifests: Manifests,
    pub(super) sweeps: Sweeps,
    /// When the next manifest or sweep is due.
    pub(super) upkeep_at: Option<Instant>,
    /// The orders under way.
    pub(super) jobs: BTreeMap<LoadId, Job>,
    next_job: u64,
    pub(crate) problems: Problems,
    pub(crate) counts: RemoteCounts,
}

/// A partition that is led here.
#[derive(Debug, Default)]
pub(super) struct LedLog {
    /// The leader epoch in which it was last looked at.
    pub(super) epoch: Option<LeaderEpoch>,
    /// The offset up to which the upload interval wants it copied.
    pub(super) copy_to: Offset,
    /// The start offset that DeleteRecords has asked for.
    pub(super) delete_to: Offset,
    pub(super) is_queued: bool,
    pub(super) is_uploading: bool,
    /// The offset at which the last upload could not read the local log.
    pub(super) unreadable_at: Option<Offset>,
    /// Whether compaction may have removed tombstones that its copy lacks.
    pub(super) is_compacted_ahead: bool,
    /// How far it was compacted when the last rewrite of its copy began.
    pub(super) rewritten_for: Offset,
    pub(super) checked: Checked,
    /// The scrub interval in which it was last looked at, and where the reading of its copy goes on.
    pub(super) scrub_turn: Option<i64>,
    pub(super) scrub_from: Option<Offset>,
}

/// The check of a partition's objects, before its disk gives up their records.
#[derive(Debug, Default)]
pub(super) struct Checked {
    pub(super) is_under_way: bool,
    /// The offset below which the objects were intact, and when the last result came.
    pub(super) to: Offset,
    pub(super) at: Instant,
    /// The segment at that offset, if it is missing or damaged.
    pub(super) failed: Option<Lack>,
}

/// The periodic look at all partitions.
#[derive(Debug, Default)]
pub(super) struct Scan {
    /// When it goes on. `None` while the broker has nothing to do with a remote storage.
    pub(super) next: Option<Instant>,
    /// The last partition of the scan under way.
    pub(super) cursor: Option<LogId>,
    /// Whether that scan copies all new records.
    pub(super) copies_all: bool,
    /// When the next such scan begins.
    pub(super) copy_at: Instant,
}

/// The proposals that are neither committed nor outdated.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    /// New start offsets. They do not depend on other changes.
    pub(super) starts: BTreeMap<LogId, RemoteProposal>,
    /// All other changes of leaders, one at a time for each partition.
    pub(super) others: BTreeMap<LogId, RemoteProposal>,
    /// The changes of a sweep that were sent, and those that wait for them.
    pub(super) replacing: Vec<RemoteProposal>,
    pub(super) replacements: VecDeque<RemoteProposal>,
    /// The changes of the store's state, one of each kind.
    pub(super) of_store: Vec<StoreChange>,
    pub(super) unsent: Vec<RemoteProposal>,
    pub(super) unsent_of_store: Vec<StoreChange>,
    /// When they are sent again.
    pub(super) retry_at: Option<Instant>,
}

/// The uploads of all partitions.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// The partitions that wait for their turn.
    pub(super) queue: VecDeque<LogId>,
    /// Whether the first of them has found no room.
    pub(super) has_backlog: bool,
    /// Those that wait for the next shared object.
    pub(super) small: VecDeque<LogId>,
    /// Those that wait for the next manifest.
    pub(super) unknown: BTreeSet<LogId>,
    /// The number of the last attempt, once the first has been drawn.
    pub(super) attempt: Option<u32>,
    /// The number of failures since the last success.
    pub(super) failures: u32,
    /// Until when none begins, after a failure or because of the quota.
    pub(super) paused_until: Option<Instant>,
}

/// The manifests, as far as this broker has to do with them.
#[derive(Debug, Default)]
pub(super) struct Manifests {
    pub(super) stage: Stage,
    /// When its last attempt began, and when that ended.
    pub(super) attempt: Option<std::ops::Range<Instant>>,
    pub(super) has_failed: bool,
    /// Whether this run has begun on a copy of its data directory.
    pub(super) began_on_copy: bool,
    /// The generation in which this run has last looked at the store, and its newest manifest then.
    pub(super) looked: Option<(u32, Option<ManifestId>)>,
    /// The end of the last record that a manifest should have, and of the last that it needs soon.
    pub(super) changed_to: Offset,
    pub(super) urgent_to: Offset,
    /// Since when a manifest has been due, and none was stored.
    pub(super) due_since: Option<Instant>,
}

/// How far a manifest or a take-over has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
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
pub(super) struct Sweeps {
    pub(super) is_running: bool,
    /// Whether the newest manifest has the results of all earlier sweeps, and fences the rest.
    pub(super) is_fenced: bool,
    /// When the next one lists the store, repacks, and erases deleted records.
    pub(super) list_at: Instant,
    pub(super) repack_at: Instant,
    pub(super) erase_at: Instant,
    /// [`crate::sweep::order::Findings::examined`] of the last one.
    pub(super) examined: BTreeMap<SharedId, bool>,
}

/// An order under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Job {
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
pub(super) struct UploadJob {
    pub(super) uploads: Vec<Upload>,
    pub(super) is_shared: bool,
    /// The memory that it may take.
    pub(super) max_bytes: usize,
    pub(super) began: Instant,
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
    pub(crate) fn note_directory(&mut self, is_copy: bool, registered_until: Option<Offset>) {
        self.manifests.began_on_copy = is_copy;
        self.original_until = registered_until.filter(|_| !is_copy);
    }

    /// Looks at a partition before the step ends.
    pub(crate) fn touch(&mut self, log: LogId) {
        self.touched.insert(log);
        self.has_work = true;
    }

    /// Notes that DeleteRecords has asked for a start offset of a tiered partition.
    pub(crate) fn delete_below(&mut self, log: LogId, offset: Offset) {
        let led = self.led.entry(log).or_default();
        led.delete_to = led.delete_to.max(offset);
        self.touch(log);
    }

    /// Returns whether the cluster has a store, or has had one.
    pub(crate) fn is_in_use(&self) -> bool {
        self.scan.next.is_some()
    }

    pub(super) fn order(
        &mut self,
        step: &mut StepContext,
        claim: Claim,
        job: Job,
        work: RemoteWork,
    ) {
        self.next_job += 1;

        let id = LoadId(self.next_job);
        self.jobs.insert(id, job);
        step.emit(Effect::Remote { job: id, order: Box::new(RemoteOrder { claim, work }) });
    }
}
