//! Whether this broker may serve a partition, or must answer NOT_LEADER_OR_FOLLOWER or a storage
//! error.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::ErrorCode;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::lost_contact::LostContact;
use crate::replica::Replica;
use crate::waiting::completion::WaitingRequests;

/// Why a leader in doubt refuses a request.
pub const IN_DOUBT: &str = "this broker reaches neither a controller nor all in-sync \
                                   followers, so another broker may lead the partition";

impl Replicas {
    /// Returns the partition for a request that reads or writes it, or why this broker cannot serve
    /// it.
    pub fn usable(&self, metadata: &Metadata, log: LogId) -> Result<&Replica, ApiError> {
        if let Some(why) = metadata.failure() {
            return Err((ErrorCode::KAFKA_STORAGE_ERROR, why.to_owned()));
        }
        let Some(partition) = self.partitions.get(&log) else {
            return Err(match metadata.image().partition(log) {
                Some(state) => elsewhere(state),
                None => {
                    let why = "this broker has no replica of that topic or partition";
                    (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why.into())
                }
            });
        };

        if let Some(why) = partition.condition.why_offline() {
            return Err((
                ErrorCode::KAFKA_STORAGE_ERROR,
                format!("the partition is offline: {why}"),
            ));
        }

        if matches!(partition.role, Role::Leads(_)) {
            return Ok(partition);
        }

        Err(match metadata.image().partition(log) {
            Some(state) => elsewhere(state),
            None => (ErrorCode::NOT_LEADER_OR_FOLLOWER, "another broker leads it".into()),
        })
    }

    /// Returns the partition for a request that only its current leader may serve.
    pub fn surely_led(&self, metadata: &Metadata, log: LogId) -> Result<&Replica, ApiError> {
        let partition = self.usable(metadata, log)?;

        match self.is_in_doubt(partition) {
            true => Err((ErrorCode::NOT_LEADER_OR_FOLLOWER, IN_DOUBT.into())),
            false => Ok(partition),
        }
    }

    /// Notes that no controller answers this broker, and which followers still fetch from it.
    ///
    /// If those are others than before, refuses the requests that wait at partitions in doubt, since
    /// nothing can be committed there, and returns these partitions.
    pub(crate) fn lose_contact(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        patience: Duration,
    ) -> Option<Vec<LogId>> {
        let followers = self.replication.serving.followers(step.now.mono, patience);
        let present: BTreeSet<_> = followers.chain([metadata.me()]).collect();
        if self.lost_contact.as_ref().is_some_and(|before| before.present == present) {
            return None;
        }

        let lost = self.lost_contact.insert(LostContact { present, has_doubts: false });
        let in_doubt = self.partitions.values().filter(|replica| lost.doubts(replica));
        let in_doubt: Vec<LogId> = in_doubt.map(|replica| replica.log.id()).collect();
        lost.has_doubts = !in_doubt.is_empty();

        for log in &in_doubt {
            let Some(replica) = self.partitions.get_mut(log) else { continue };
            let waiting = WaitingRequests::take(replica, step.now.mono, &mut self.gaps);
            waiting.refuse(metadata, self, step, ErrorCode::NOT_LEADER_OR_FOLLOWER, IN_DOUBT);
        }

        Some(in_doubt)
    }

    /// Notes that a controller answers. Returns whether none did before.
    pub(crate) fn regain_contact(&mut self) -> bool {
        self.lost_contact.take().is_some()
    }

    /// Returns whether no controller answers this broker.
    pub fn has_lost_contact(&self) -> bool {
        self.lost_contact.is_some()
    }

    /// Returns whether other brokers may have better metadata than this one. If all followers still
    /// fetch, the quorum has fenced nobody, and is down for them too.
    #[inline]
    pub fn is_cut_off(&self) -> bool {
        self.lost_contact.as_ref().is_some_and(|lost| lost.has_doubts || lost.present.len() == 1)
    }

    /// Returns whether this broker may have been replaced as the leader of a partition.
    #[inline]
    pub fn is_in_doubt(&self, partition: &Replica) -> bool {
        self.lost_contact.as_ref().is_some_and(|lost| lost.doubts(partition))
    }

    /// Returns whether a replica may miss new records for long: a leader in doubt, or a follower
    /// that is out of sync or cannot know whether it is.
    pub(crate) fn may_be_stale(&self, metadata: &Metadata, partition: &Replica) -> bool {
        let Role::Follows(_) = partition.role else { return self.is_in_doubt(partition) };
        let state = metadata.image().partition(partition.log.id());

        self.lost_contact.is_some() || state.is_none_or(|it| !it.isr.contains(&metadata.me()))
    }

    /// Returns the partition for a consumer, which may also read committed records from a follower
    /// (KIP-392).
    pub(crate) fn readable(&self, metadata: &Metadata, log: LogId) -> Result<&Replica, ApiError> {
        let followed = self.partitions.get(&log).filter(|p| matches!(p.role, Role::Follows(_)));
        match followed.filter(|partition| !partition.is_offline() && metadata.is_ready()) {
            Some(partition) => Ok(partition),
            None => self.usable(metadata, log),
        }
    }
}

fn elsewhere(state: &PartitionState) -> ApiError {
    let who = state.leader.map_or("nobody".to_string(), |leader| format!("broker {leader}"));
    (ErrorCode::NOT_LEADER_OR_FOLLOWER, format!("the partition is led by {who}"))
}

/// Returns a partition that this broker leads in the epoch that a client knows. A follower also
/// tells the client that its epoch is wrong, as in Kafka.
pub(crate) fn led_in_epoch<'a>(
    metadata: &Metadata,
    replicas: &'a Replicas,
    log: LogId,
    known: i32,
) -> Result<&'a Replica, ErrorCode> {
    replicas.readable(metadata, log).map_err(|(code, _)| code)?.check_epoch(known)?;

    replicas.usable(metadata, log).map_err(|(code, _)| code)
}
