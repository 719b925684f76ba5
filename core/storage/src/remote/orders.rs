//! The work that the machine orders in the remote storage, and its results.

use crate::remote::keys::ManifestId;
use crate::remote::manifest::Manifest;
use crate::remote::owner::Claim;
use crate::remote::store::{ObjectStore, RemoteResult};
use crate::remote::upload::{LocalLogs, Upload, Uploaded, put_verified};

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
    /// Stores the metadata.
    PutManifest(ManifestId, Manifest),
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
            RemoteWork::PutManifest(id, manifest) => {
                put_verified(store, &owner.manifest_key(*id), &[manifest.encode()])?;
                Ok(RemoteOutcome::Done)
            }
            RemoteWork::List { after, most } => {
                store.list(&owner.directory(), after.as_deref(), *most).map(RemoteOutcome::Listed)
            }
            RemoteWork::Delete(keys) => store.delete(keys).map(|()| RemoteOutcome::Done),
        }
    }
}
