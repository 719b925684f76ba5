//! The order for a sweep, and its result.

use std::collections::BTreeMap;

use quipu_base::config::remote::RemoteConfig;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::RemoteChange;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::segment::SharedId;
use quipu_storage::remote::store::RemoteError;

/// The periods in the shortest window whose shared objects are merged. Each class has windows that are
/// so many times longer.
pub const WINDOW_PERIODS: i64 = 16;

/// The order for a sweep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SweepOrder {
    /// The cluster, with its newest manifest.
    pub claim: Claim,
    /// Whether it lists the store. Otherwise it only repacks.
    pub lists: bool,
    /// Whether it rewrites the objects that have deleted records beside others.
    pub erases: bool,
    /// The configs of the store.
    pub config: RemoteConfig,
    /// How long deleted records stay, in milliseconds.
    pub delay_ms: i64,
    /// The time now.
    pub now: Timestamp,
    /// Whether that time agrees with the other brokers.
    pub trusts_clock: bool,
    /// The keys in one page of the listing.
    pub page_keys: usize,
    /// The end of the broker's metadata, for the ids of new objects.
    pub seen: Offset,
    /// A random number for the same.
    pub attempt: u32,
    /// [`Findings::examined`] of the sweep before.
    pub examined: BTreeMap<SharedId, bool>,
    /// The manifests that are known to have no secrets.
    pub cleared: Cleared,
}

/// How far the manifests are known to have no secrets. Those of 1.0.0 may have some.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cleared {
    /// None is.
    #[default]
    None,
    /// This one and all earlier ones.
    UpTo(ManifestId),
    /// All, and no broker stores any that has.
    All,
}

/// What a sweep has done, until it ended or failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// The changes that put its new segments in the place of others.
    pub replacements: Vec<(LogId, RemoteChange)>,
    /// Whether it has tried to store any object.
    pub has_written: bool,
    /// Whether it has left work to the next one.
    pub has_more: bool,
    /// Whether it needs a newer manifest: its own is unreadable, or is not the newest.
    pub needs_manifest: bool,
    /// What the listing has shown.
    pub findings: Option<Findings>,
    /// The number of objects that it has tried to delete.
    pub deleted: usize,
    /// Why it has ended early.
    pub error: Option<RemoteError>,
    /// The number of ids that it has drawn for new objects.
    pub attempts: u64,
    /// How far it has cleared the manifests.
    pub cleared: Cleared,
    /// The number of manifests that it has replaced because of their secrets.
    pub replaced_manifests: usize,
}

/// The result of comparing a store with its manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The end of the manifest's metadata.
    pub position: Offset,
    /// The requests that the listing has taken.
    pub pages: usize,
    /// The records that the store lacks.
    pub lacks: BTreeMap<LogId, Vec<Lack>>,
    /// The damaged objects that may have the only copy of some of them.
    pub damaged_sources: Vec<(LogId, RemoteError)>,
    /// The number of objects that stay until an operator gives them up.
    pub left_out: usize,
    /// The newest manifest among those.
    pub left_out_manifest: Option<ManifestId>,
    /// The shared objects of older generations whose tables were read, and whether they are left out.
    pub examined: BTreeMap<SharedId, bool>,
}
