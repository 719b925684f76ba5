//! Whether this broker may serve a partition, or must answer NOT_LEADER_OR_FOLLOWER or a storage
//! error.

use crate::broker::lifecycle::phase::Phase;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::replica_type::Replica;
use crate::cluster::partition::PartitionState;
use crate::ids::LogId;
use crate::replica::Role;
use crate::wire::ErrorCode;

/// Why a leader in doubt refuses a request.
pub(crate) const IN_DOUBT: &str = "this broker reaches neither a controller nor all in-sync \
                                   followers, so another broker may lead the partition";

impl Logs {
    /// Returns the partition for a request that reads or writes it, or why this broker cannot serve
    /// it.
    pub(crate) fn usable(
        &self,
        metadata: &Metadata,
        log: LogId,
    ) -> Result<&Replica, (ErrorCode, String)> {
        if let Phase::Dead(why) = &self.phase {
            return Err((ErrorCode::KAFKA_STORAGE_ERROR, why.clone()));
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

        if let Some(why) = &partition.offline {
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
    pub(crate) fn surely_led(
        &self,
        metadata: &Metadata,
        log: LogId,
    ) -> Result<&Replica, (ErrorCode, String)> {
        let partition = self.usable(metadata, log)?;

        match self.is_in_doubt(partition) {
            true => Err((ErrorCode::NOT_LEADER_OR_FOLLOWER, IN_DOUBT.into())),
            false => Ok(partition),
        }
    }

    /// Returns whether this broker may have been replaced as the leader of a partition.
    #[inline]
    pub(crate) fn is_in_doubt(&self, partition: &Replica) -> bool {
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
    pub(crate) fn readable(
        &self,
        metadata: &Metadata,
        log: LogId,
    ) -> Result<&Replica, (ErrorCode, String)> {
        let followed = self.partitions.get(&log).filter(|p| matches!(p.role, Role::Follows(_)));
        match followed.filter(|partition| partition.offline.is_none() && self.is_ready()) {
            Some(partition) => Ok(partition),
            None => self.usable(metadata, log),
        }
    }
}

fn elsewhere(state: &PartitionState) -> (ErrorCode, String) {
    let who = state.leader.map_or("nobody".to_string(), |leader| format!("broker {leader}"));
    (ErrorCode::NOT_LEADER_OR_FOLLOWER, format!("the partition is led by {who}"))
}
