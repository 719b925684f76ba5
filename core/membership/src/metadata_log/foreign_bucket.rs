//! The refusal of an empty broker to begin or to join another cluster than that of its bucket. Its
//! volume may not be mounted, and the mount would hide all that it has acknowledged.

use quipu_metadata::Metadata;
use quipu_protocol::ids::Offset;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::failure;
use crate::metadata_log::errors::StartRefusal;
use crate::metadata_log::start_options::{FoundBucket, StartOptions};

impl Membership {
    /// Returns whether the bucket allows this broker in the cluster of its metadata, or in a new one
    /// if it has none. Otherwise it has refused to run.
    pub fn fits_bucket(&mut self, metadata: &mut Metadata, step: &mut StepContext) -> bool {
        let StartOptions { bucket, new_cluster, .. } = self.metadata_log.options;
        let own = metadata.draft().remote().owner.map(|owner| owner.id);

        let refusal = match bucket {
            _ if new_cluster => return true,
            FoundBucket::OwnedBy(id) if own != Some(id) => StartRefusal::BucketOfAnotherCluster,
            FoundBucket::Unknown if metadata.log_end() == Offset(0) => StartRefusal::BucketUnknown,
            _ => return true,
        };

        failure::refuse(metadata, self, step, &refusal);
        false
    }
}
