//! Tiered storage, and the copies for a restore (Kafka: `RemoteLogManager`).
//!
//! In `copying`, the leader of a partition uploads its records and proposes each change of its
//! remote log. One broker, the keeper, stores the manifests and orders a [`sweep`]. Sweeps and a
//! [`restore`] run beside the machine.

#![forbid(unsafe_code)]

mod copying;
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
use quipu_step::interface::Effect;
use quipu_step::peer::message::ToController;
use quipu_step::step_context::StepContext;
use quipu_storage::remote::check::Check;
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::orders::{RemoteOrder, RemoteWork};
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::segment::SharedId;
use quipu_storage::remote::upload::Upload;

use crate::copying::copy_progress::CopyProgress;
use crate::copying::problems::Problems;

/// The state of a broker's work in the remote storage. None of it outlasts the process.
#[derive(Debug, Default)]
pub struct Remote {
    /// The partitions that are led here, and have or need a remote log.
    pub(crate) led: BTreeMap<LogId, LedLog>,
    /// Whether anything is to be done before the step ends.
    pub(crate) has_work: bool,
    /// The partitions to look at then.
    pub(crate) touched: BTreeSet<LogId>,
    /// When the timers were started.
    pub(crate) began: Instant,
    /// The end of the metadata log at the start, if this run has begun on the directory with which
    /// the broker was registered, and not on a copy.
    pub(crate) original_until: Option<Offset>,
    pub(crate) scan: Scan,
    pub(crate) proposals: Proposals,
    pub(crate) uploads: Uploads,
    /// The checks that wait for their turn, each of one partition.
    pub(crate) checks: VecDeque<Vec<Check>>,
    pub(crate) progress: CopyProgress,
    pub(crate) manifests: Manifests,
    pub(crate) sweeps: Sweeps,
    /// When the next manifest or sweep is due.
    pub(crate) upkeep_at: Option<Instant>,
    /// The orders under way.
    pub(crate) jobs: BTreeMap<LoadId, Job>,
    next_job: u64,
    pub(crate) problems: Problems,
    pub(crate) counts: RemoteCounts,
    /// The messages that the active controller must get.
    pub(crate) to_controller: VecDeque<ToController>,
}

/// A partition that is led here.
#[derive(Debug, Default)]
pub(crate) struct LedLog {
    /// The leader epoch in which it was last looked at.
    pub(crate) epoch: Option<LeaderEpoch>,
    /// The offset up to which the upload interval wants it copied.
    pub(crate) copy_to: Offset,
    /// The start offset that DeleteRecords has asked for.
    pub(crate) delete_to: Offset,
    pub(crate) is_queued: bool,
    pub(crate) is_uploading: bool,
    /// The offset at which the last upload could not read the local log.
    pub(crate) unreadable_at: Option<Offset>,
    /// Whether compaction may have removed tombstones that its copy lacks.
    pub(crate) is_compacted_ahead: bool,
    /// How far it was compacted when the last rewrite of its copy began.
    pub(crate) rewritten_for: Offset,
    pub(crate) checked: Checked,
    /// The scrub interval in which it was last looked at, and where the reading of its copy goes on.
    pub(crate) scrub_turn: Option<i64>,
    pub(crate) scrub_from: Option<Offset>,
}

/// The check of a partition's objects, before its disk gives up their records.
#[derive(Debug, Default)]
pub(crate) struct Checked {
    pub(crate) is_under_way: bool,
    /// The offset below which the objects were intact, and when the last result came.
    pub(crate) to: Offset,
    pub(crate) at: Instant,
    /// The segment at that offset, if it is missing or damaged.
    pub(crate) failed: Option<Lack>,
}

/// The periodic look at all partitions.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    /// When it goes on. `None` while the broker has nothing to do with a remote storage.
    pub(crate) next: Option<Instant>,
    /// The last partition of the scan under way.
    pub(crate) cursor: Option<LogId>,
    /// Whether that scan copies all new records.
    pub(crate) copies_all: bool,
    /// When the next such scan begins.
    pub(crate) copy_at: Instant,
}

/// The proposals that are neither committed nor outdated.
#[derive(Debug, Default)]
pub(crate) struct Proposals {
    /// New start offsets. They do not depend on other changes.
    pub(crate) starts: BTreeMap<LogId, RemoteProposal>,
    /// All other changes of leaders, one at a time for each partition.
    pub(crate) others: BTreeMap<LogId, RemoteProposal>,
    /// The changes of a sweep that were sent, and those that wait for them.
    pub(crate) replacing: Vec<RemoteProposal>,
    pub(crate) replacements: VecDeque<RemoteProposal>,
    /// The changes of the store's state, one of each kind.
    pub(crate) of_store: Vec<StoreChange>,
    pub(crate) unsent: Vec<RemoteProposal>,
    pub(crate) unsent_of_store: Vec<StoreChange>,
    /// When they are sent again.
    pub(crate) retry_at: Option<Instant>,
}

/// The uploads of all partitions.
#[derive(Debug, Default)]
pub(crate) struct Uploads {
    /// The partitions that wait for their turn.
    pub(crate) queue: VecDeque<LogId>,
    /// Whether the first of them has found no room.
    pub(crate) has_backlog: bool,
    /// Those that wait for the next shared object.
    pub(crate) small: VecDeque<LogId>,
    /// Those that wait for the next manifest.
    pub(crate) unknown: BTreeSet<LogId>,
    /// The number of the last attempt, once the first has been drawn.
    pub(crate) attempt: Option<u32>,
    /// The number of failures since the last success.
    pub(crate) failures: u32,
    /// Until when none begins, after a failure or because of the quota.
    pub(crate) paused_until: Option<Instant>,
}

/// The manifests, as far as this broker has to do with them.
#[derive(Debug, Default)]
pub(crate) struct Manifests {
    pub(crate) stage: Stage,
    /// When its last attempt began, and when that ended.
    pub(crate) attempt: Option<std::ops::Range<Instant>>,
    pub(crate) has_failed: bool,
    /// Whether this run has begun on a copy of its data directory.
    pub(crate) began_on_copy: bool,
    /// The generation in which this run has last looked at the store, and its newest manifest then.
    pub(crate) looked: Option<(u32, Option<ManifestId>)>,
    /// The end of the last record that a manifest should have, and of the last that it needs soon.
    pub(crate) changed_to: Offset,
    pub(crate) urgent_to: Offset,
    /// Since when a manifest has been due, and none was stored.
    pub(crate) due_since: Option<Instant>,
}

/// How far a manifest or a take-over has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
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
pub(crate) struct Sweeps {
    pub(crate) is_running: bool,
    /// Whether the newest manifest has the results of all earlier sweeps, and fences the rest.
    pub(crate) is_fenced: bool,
    /// When the next one lists the store, repacks, and erases deleted records.
    pub(crate) list_at: Instant,
    pub(crate) repack_at: Instant,
    pub(crate) erase_at: Instant,
    /// [`quipu_step::sweep_order::Findings::examined`] of the last one.
    pub(crate) examined: BTreeMap<SharedId, bool>,
}

/// An order under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Job {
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
pub(crate) struct UploadJob {
    pub(crate) uploads: Vec<Upload>,
    pub(crate) is_shared: bool,
    /// The memory that it may take.
    pub(crate) max_bytes: usize,
    pub(crate) began: Instant,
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
    pub fn note_directory(&mut self, is_copy: bool, registered_until: Option<Offset>) {
        self.manifests.began_on_copy = is_copy;
        self.original_until = registered_until.filter(|_| !is_copy);
    }

    /// Looks at a partition before the step ends.
    pub fn touch(&mut self, log: LogId) {
        self.touched.insert(log);
        self.has_work = true;
    }

    /// Notes that DeleteRecords has asked for a start offset of a tiered partition.
    pub fn delete_below(&mut self, log: LogId, offset: Offset) {
        let led = self.led.entry(log).or_default();
        led.delete_to = led.delete_to.max(offset);
        self.touch(log);
    }

    /// Returns whether the cluster has a store, or has had one.
    pub fn is_in_use(&self) -> bool {
        self.scan.next.is_some()
    }

    pub(crate) fn order(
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
