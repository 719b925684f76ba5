//! What a broker is doing in the remote storage.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::broker::interface::Effect;
use crate::broker::remote::problems::Problems;
use crate::broker::remote::strays::Strays;
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::RemoteProposal;
use crate::ids::{LeaderEpoch, LoadId, LogId, Offset};
use crate::storage::remote::keys::ManifestId;
use crate::storage::remote::orders::{RemoteOrder, RemoteWork};
use crate::storage::remote::owner::Claim;
use crate::storage::remote::survey::Finding;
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
    pub(super) scan: Scan,
    pub(super) proposals: Proposals,
    pub(super) uploads: Uploads,
    pub(super) upkeep: Upkeep,
    /// The orders under way.
    pub(super) jobs: BTreeMap<LoadId, Job>,
    next_job: u64,
    pub(crate) problems: Problems,
    pub(crate) counts: RemoteCounts,
}

/// A partition that is led here.
#[derive(Debug, Default)]
pub(super) struct LedLog {
    /// The offset up to which the upload interval wants it copied.
    pub(super) copy_to: Offset,
    /// The start offset that DeleteRecords has asked for.
    pub(super) delete_to: Offset,
    pub(super) is_queued: bool,
    /// Set during a survey, too.
    pub(super) is_uploading: bool,
    /// What the last survey has found, and the leader epoch in which it began.
    pub(super) surveyed: Option<(LeaderEpoch, Finding)>,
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
    /// All other changes, one at a time for each partition.
    pub(super) others: BTreeMap<LogId, RemoteProposal>,
    pub(super) unsent: Vec<RemoteProposal>,
    /// When they are sent again.
    pub(super) retry_at: Option<Instant>,
    /// The number of a manifest that is ahead of the metadata, until the controller is told.
    pub(super) manifest_ahead: Option<Offset>,
}

/// The uploads of all partitions.
#[derive(Debug, Default)]
pub(super) struct Uploads {
    /// The partitions that wait for their turn.
    pub(super) queue: VecDeque<LogId>,
    /// The number of the next attempt, once the first has been drawn.
    pub(super) attempt: Option<u32>,
    /// The number of failures since the last success.
    pub(super) failures: u32,
    /// Whether an upload is among them. A store that can be listed may still refuse objects.
    pub(super) has_failed_upload: bool,
    /// Until when none begins, after a failure or because of the quota.
    pub(super) paused_until: Option<Instant>,
}

/// The manifests and the sweep, on the broker that does them.
#[derive(Debug, Default)]
pub(super) struct Upkeep {
    /// When the next manifest is due.
    pub(super) manifest_at: Instant,
    /// The newest manifests that this run has stored, the oldest first.
    pub(super) manifests: VecDeque<ManifestId>,
    /// When the next sweep begins.
    pub(super) sweep_at: Instant,
    /// The last key that the sweep under way has listed, and the number of its pages.
    pub(super) listed: Option<(String, i64)>,
    /// The keys to delete, each with the number of the first manifest by which it is garbage.
    pub(super) garbage: VecDeque<(Offset, String)>,
    pub(super) strays: Strays,
}

/// An order under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    Upload(Upload, Instant),
    Survey(LogId, LeaderEpoch),
    Manifest(ManifestId),
    List,
    Delete,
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

impl LedLog {
    /// Returns what a survey has found in this epoch.
    pub(super) fn finding(&self, epoch: LeaderEpoch) -> Option<&Finding> {
        self.surveyed.as_ref().filter(|(of, _)| *of == epoch).map(|(_, finding)| finding)
    }

    /// Returns whether a survey in this epoch has found nothing left to repair.
    pub(super) fn is_sound(&self, epoch: LeaderEpoch) -> bool {
        matches!(self.finding(epoch), Some(Finding::Nothing { .. }))
    }
}

impl Remote {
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

    /// Returns whether this broker has a store, or has seen a remote log.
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
