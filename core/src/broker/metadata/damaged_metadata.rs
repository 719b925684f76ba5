//! A metadata log that a start cannot use. A member of a cluster sets it aside and copies the
//! metadata from the other voters, so that it keeps its directory and the records in it.
//!
//! The broker keeps its vote as well, but what was committed with that vote is no longer on its
//! disk. Until it has caught up, it therefore votes only for a log that is at least as long as
//! those of all other voters. The file `last-crash` carries that across restarts.

use crate::broker::Broker;
use crate::broker::metadata::snapshots::Snapshots;
use crate::broker::step_context::StepContext;
use crate::cluster::controller::Controller;
use crate::ids::LogId;
use crate::storage::ops::StoreOp;

impl Broker {
    /// Replaces the metadata log by an empty one, or ends the start if no other voter can have the
    /// metadata.
    pub(crate) fn metadata_unusable(&mut self, step: &mut StepContext, why: String) {
        if !self.can_copy_metadata() {
            return self.die(step, why);
        }

        step.warn(format!(
            "{}. The metadata is copied again from the other voters, and what is left of the log \
             is kept in a directory whose name ends with .aside. Check the disk of this broker",
            cause(&why)
        ));

        self.logs.reports.metadata_lost();
        self.logs.lanes.forget(LogId::METADATA);
        self.logs.lanes.store(step, StoreOp::SetAside { log: LogId::METADATA });

        self.cluster.controller = Controller::default();
        self.cluster.snapshots = Snapshots::default();
        self.make_metadata_log(step);
    }

    fn can_copy_metadata(&self) -> bool {
        let cluster = &self.cluster;
        let has_other_voters = cluster.config.voters.keys().any(|voter| *voter != cluster.me);
        let has_been_member = !cluster.member.runs.is_empty();

        has_other_voters
            && has_been_member
            && !cluster.options.recover_quorum
            && !cluster.options.new_cluster
    }
}

/// Returns the first sentence of a message. The others are a remedy for a broker that has to stop.
fn cause(why: &str) -> &str {
    why.split_once(". ").map_or(why, |(first, _)| first)
}
