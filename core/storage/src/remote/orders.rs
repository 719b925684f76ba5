//! The work that the machine orders in the remote storage, and its results.

use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset};

use crate::remote::check::{self, Check};
use crate::remote::keys::{ManifestId, Owner};
use crate::remote::manifest::Manifest;
use crate::remote::owner::Claim;
use crate::remote::shared;
use crate::remote::sign_of_life::{Attempt, Watched, try_take_over};
use crate::remote::store::{ObjectStore, RemoteResult};
use crate::remote::upload::{LocalLogs, Upload, Uploaded, first_intact};

/// A piece of work.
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
    /// Stores records as an object of their own.
    Upload(Upload),
    /// Stores records of several partitions as one object. They have one attempt.
    UploadShared {
        /// The records, ordered by partition.
        uploads: Vec<Upload>,
        /// The size at which the object ends, and the other uploads are left out.
        max_bytes: usize,
    },
    /// Reads objects, and checks their bytes.
    Check(Vec<Check>),
    /// Looks for the end of the damage at the start of these offsets of a local log.
    FindIntact(LogId, Range<Offset>),
    /// Checks the claim, and looks for the newest manifest.
    Look,
    /// Stores the metadata. A look has checked the claim.
    PutManifest(ManifestId, Bytes),
    /// Begins the next generation of the prefix with this token, if the owner's sign of life is stale.
    TakeOver(u64, Option<Watched>),
}

/// What a piece of work has achieved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteOutcome {
    /// The results of the first uploads, or of all. An error is one of the local log.
    Uploaded(Vec<RemoteResult<Uploaded>>),
    /// The result of each check.
    Checked(Vec<RemoteResult<()>>),
    /// The first offset that is not damaged.
    Intact(Offset),
    /// The newest manifest of the cluster's generation.
    Looked(Option<ManifestId>),
    /// How far a take-over has come.
    TakeOver(Attempt),
    /// The manifest is stored and verified.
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

        Ok(match &self.work {
            RemoteWork::Upload(upload) => {
                self.claim.check(store)?;

                RemoteOutcome::Uploaded(vec![match upload.draft(local) {
                    Ok(draft) => Ok(draft.put(store, owner)?),
                    Err(unreadable) => Err(unreadable),
                }])
            }
            RemoteWork::UploadShared { uploads, max_bytes } => {
                self.claim.check(store)?;
                RemoteOutcome::Uploaded(upload_shared(store, local, owner, uploads, *max_bytes)?)
            }
            RemoteWork::Check(checks) => {
                self.claim.check(store)?;
                RemoteOutcome::Checked(check::run(store, checks))
            }
            RemoteWork::FindIntact(log, offsets) => {
                RemoteOutcome::Intact(first_intact(local, *log, offsets)?)
            }
            RemoteWork::Look => RemoteOutcome::Looked(self.claim.check(store)?),
            RemoteWork::PutManifest(id, object) => {
                Manifest::put(store, &owner.manifest_key(*id), object)?;
                RemoteOutcome::Done
            }
            RemoteWork::TakeOver(token, watched) => {
                RemoteOutcome::TakeOver(match self.claim.rival(store)? {
                    (owner, made_by) if made_by == Some(*token) => Attempt::TookOver(owner),
                    (owner, _) => try_take_over(store, owner, *watched, *token)?,
                })
            }
        })
    }
}

fn upload_shared(
    store: &dyn ObjectStore,
    local: &dyn LocalLogs,
    owner: Owner,
    uploads: &[Upload],
    max_bytes: usize,
) -> RemoteResult<Vec<RemoteResult<Uploaded>>> {
    let mut drafts = Vec::new();
    let mut results = Vec::new();
    let mut bytes = 0;

    for upload in uploads {
        results.push(upload.draft(local).map(|draft| {
            bytes += draft.bytes();
            drafts.push(draft);
        }));

        if bytes >= max_bytes {
            break;
        }
    }

    let mut stored = shared::put(store, owner, 0, drafts)?.into_iter();
    let mut next = |()| stored.next().expect("a segment for each draft");
    Ok(results.into_iter().map(|result| result.map(&mut next)).collect())
}
