//! The work that the machine orders in the remote storage, and its results.

use bytes::Bytes;

use crate::remote::keys::ManifestId;
use crate::remote::owner::Claim;
use crate::remote::salvage;
use crate::remote::segment::SegmentName;
use crate::remote::store::{ObjectStore, RemoteResult};
use crate::remote::survey::{Finding, Survey};
use crate::remote::upload::{BLOCK_BYTES, LocalLogs, Upload, Uploaded, put_verified};

/// A piece of work. Each begins with a check that the prefix belongs to this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteOrder {
    /// The cluster.
    pub claim: Claim,
    /// What to do.
    pub work: RemoteWork,
}

/// The kinds of work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteWork {
    /// Stores records.
    Upload(Upload),
    /// Compares the newest segments of a partition in the metadata with the objects.
    Survey(Survey),
    /// Stores records that come from one of these objects, or a gap if there are none.
    Salvage(Upload, Vec<SegmentName>),
    /// Stores the metadata.
    PutManifest(ManifestId, Bytes),
    /// Lists the cluster's objects.
    List {
        /// The last key of the page before.
        after: Option<String>,
        /// The most keys.
        most: usize,
    },
    /// Deletes the objects with these keys.
    Delete(Vec<String>),
}

/// What a piece of work has achieved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteOutcome {
    /// The records are stored and verified.
    Uploaded(Uploaded),
    /// What a survey has found.
    Surveyed(Finding),
    /// The keys, in order.
    Listed(Vec<String>),
    /// The manifest is stored and verified, or the objects are deleted.
    Done,
}

impl RemoteOrder {
    /// Does the work. This blocks.
    ///
    /// # Errors
    /// See [`RemoteError`](crate::remote::store::RemoteError). A part of the work may be done.
    pub fn run(
        &self,
        store: &dyn ObjectStore,
        local: &dyn LocalLogs,
    ) -> RemoteResult<RemoteOutcome> {
        let owner = self.claim.owner;
        self.claim.check(store)?;

        match &self.work {
            RemoteWork::Upload(upload) => {
                upload.run(owner, store, local).map(RemoteOutcome::Uploaded)
            }
            RemoteWork::Survey(survey) => survey.run(owner, store).map(RemoteOutcome::Surveyed),
            RemoteWork::Salvage(upload, sources) => {
                salvage::run(upload, sources, owner, store).map(RemoteOutcome::Uploaded)
            }
            RemoteWork::PutManifest(id, object) => {
                let parts: Vec<_> =
                    object.chunks(BLOCK_BYTES).map(|part| object.slice_ref(part)).collect();

                put_verified(store, &owner.manifest_key(*id), &parts)?;
                Ok(RemoteOutcome::Done)
            }
            RemoteWork::List { after, most } => {
                store.list(&owner.directory(), after.as_deref(), *most).map(RemoteOutcome::Listed)
            }
            RemoteWork::Delete(keys) => store.delete(keys).map(|()| RemoteOutcome::Done),
        }
    }
}
