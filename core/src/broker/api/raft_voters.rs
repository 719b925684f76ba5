//! AddRaftVoter and RemoveRaftVoter: an operator gives a broker a vote in the metadata quorum, or
//! removes it (KIP-853).
//!
//! `quipu.voters` gives a removed voter no vote until it is added again, so its id may stay in the
//! lists for a while.

use std::collections::BTreeMap;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::api_error::ApiError;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registration::DirectoryId;
use crate::ids::BrokerId;
use crate::quoted::quoted;
use crate::wire::Request as Api;
use crate::wire::error::ErrorCode;
use crate::wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use crate::wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

/// The directory id in a request that means any directory of the broker.
const ANY_DIRECTORY: DirectoryId = [0; 16];

impl Cluster {
    fn check_cluster(&self, named: Option<&str>) -> Result<(), ApiError> {
        if self.is_alone() {
            let why = "This broker is a cluster by itself: it has no voters.";
            return Err((ErrorCode::INVALID_REQUEST, why.into()));
        }
        let ours = self.controller.draft().cluster_id().unwrap_or_default();
        match named.filter(|named| *named != ours) {
            Some(other) => {
                let why = format!("This is the cluster {ours}, not {}.", quoted(other));
                Err((ErrorCode::INCONSISTENT_CLUSTER_ID, why))
            }
            None => Ok(()),
        }
    }

    fn add_voter(
        &self,
        broker: BrokerId,
        directory: DirectoryId,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let image = self.controller.draft();
        let registered = image.brokers().get(&broker).filter(|r| r.is_active());
        let Some(now) =
            registered.and_then(|r| r.directory).filter(|now| is_meant(directory, *now))
        else {
            let why = format!(
                "Broker {broker} does not run with that directory: start it first, without a vote."
            );
            return Err((ErrorCode::INVALID_REQUEST, why));
        };
        if image.voters().get(&broker) == Some(&now) {
            return Err((
                ErrorCode::DUPLICATE_VOTER,
                format!("Broker {broker} has a vote already."),
            ));
        }
        if image.voters().contains_key(&broker) {
            let why = format!(
                "The vote of broker {broker} belongs to another directory: remove that voter first."
            );
            return Err((ErrorCode::DUPLICATE_VOTER, why));
        }
        self.check_voters_may_change()?;
        if !self.has_all_metadata(broker, now) {
            let why = format!(
                "Broker {broker} has not caught up with the metadata yet. Try again in a moment."
            );
            return Err((ErrorCode::REQUEST_TIMED_OUT, why));
        }
        let mut voters = image.voters().clone();
        voters.insert(broker, now);
        let allowed =
            image.is_removed_voter(broker).then_some(MetadataRecord::VoterAllowed { broker });
        Ok(allowed.into_iter().chain([self.voters_are(voters)]).collect())
    }

    fn remove_voter(
        &self,
        broker: BrokerId,
        directory: DirectoryId,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let image = self.controller.draft();
        let mut voters = image.voters().clone();
        if voters.remove(&broker).filter(|now| is_meant(directory, *now)).is_none() {
            let ids: Vec<String> = image.voters().keys().map(ToString::to_string).collect();
            let why = format!(
                "Broker {broker} has no vote with that directory. The voters are {}.",
                ids.join(", ")
            );
            return Err((ErrorCode::VOTER_NOT_FOUND, why));
        }
        if voters.is_empty() {
            let why =
                format!("Broker {broker} is the only voter. Give another broker a vote first.");
            return Err((ErrorCode::INVALID_REQUEST, why));
        }
        if image.level() < FeatureLevel::RUNS {
            let (_, silent) = self.supported_by_all();
            let who = silent.map_or("a broker".to_string(), |id| format!("broker {id}"));
            let why = format!(
                "Removing a voter needs feature level {}, which {who} does not support, or the \
                 broker is down: upgrade it, or unregister it.",
                FeatureLevel::RUNS
            );
            return Err((ErrorCode::UNSUPPORTED_VERSION, why));
        }
        self.check_voters_may_change()?;
        Ok(vec![MetadataRecord::VoterRemoved { broker }, self.voters_are(voters)])
    }

    /// Allows only one voter change at a time: any majority before it and any majority after it
    /// have a voter in common.
    fn check_voters_may_change(&self) -> Result<(), ApiError> {
        if self.voters_may_change() {
            return Ok(());
        }
        let why = "Another change of the voters is in progress, or the active controller is new. \
                   Try again in a moment.";
        Err((ErrorCode::REQUEST_TIMED_OUT, why.into()))
    }

    fn voters_are(&self, voters: BTreeMap<BrokerId, DirectoryId>) -> MetadataRecord {
        let cluster_id = self.controller.draft().cluster_id().unwrap_or_default().to_owned();
        MetadataRecord::QuorumFormed { cluster_id, voters }
    }

    /// Handles AddRaftVoter and RemoveRaftVoter.
    pub(crate) fn change_voters(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: &Api,
    ) {
        match request {
            Api::AddRaftVoter(request) => self.add_raft_voter(logs, step, to, request),
            Api::RemoveRaftVoter(request) => self.remove_raft_voter(logs, step, to, request),
            _ => {}
        }
    }

    /// Handles AddRaftVoter.
    fn add_raft_voter(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: &AddRaftVoterRequest,
    ) {
        let broker = BrokerId(request.voter_id);
        let checked = self.check_cluster(request.cluster_id.as_deref());
        let decided = checked.and_then(|()| self.add_voter(broker, request.voter_directory_id));
        let (records, error_code, error_message) = told(decided);
        let response = AddRaftVoterResponse { error_code, error_message, ..Default::default() };
        self.decide_and_answer(logs, step, records, to, response.into());
    }

    /// Handles RemoveRaftVoter.
    fn remove_raft_voter(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        to: Caller,
        request: &RemoveRaftVoterRequest,
    ) {
        let broker = BrokerId(request.voter_id);
        let checked = self.check_cluster(request.cluster_id.as_deref());
        let decided = checked.and_then(|()| self.remove_voter(broker, request.voter_directory_id));
        let (records, error_code, error_message) = told(decided);
        let response = RemoveRaftVoterResponse { error_code, error_message, ..Default::default() };
        self.decide_and_answer(logs, step, records, to, response.into());
    }
}

impl Broker {
    /// Resigns as the active controller once the removal of this broker's vote is committed: it
    /// counts for no majority.
    pub(crate) fn resign_without_vote(&mut self, step: &mut StepContext) {
        let image = self.cluster.image();
        let has_none = !image.voters().is_empty() && !image.voters().contains_key(&self.cluster.me);
        let leads = self.cluster.quorum.as_ref().is_some_and(|quorum| quorum.is_leader());
        if leads && has_none && self.cluster.controller.draft().voters() == image.voters() {
            step.info(
                "this broker is no voter any more: another broker becomes the active controller",
            );
            self.drive_quorum(step, |quorum, now, _, out| quorum.resign(now, out));
        }
    }
}

fn is_meant(asked: DirectoryId, now: DirectoryId) -> bool {
    asked == ANY_DIRECTORY || asked == now
}

fn told(
    decided: Result<Vec<MetadataRecord>, ApiError>,
) -> (Vec<MetadataRecord>, ErrorCode, Option<String>) {
    match decided {
        Ok(records) => (records, ErrorCode::NONE, None),
        Err((code, why)) => (Vec::new(), code, Some(why)),
    }
}
