//! M4: metadata is committed only once a majority has it on disk, up to a record of the leader's
//! own epoch. It then stays committed.

use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_metadata::quorum::conflict::Conflict;
use quipu_metadata::quorum::messages::{Body, QuorumRequest};
use quipu_protocol::ids::LogId;
use quipu_step::interface::{Effect, Note};
use quipu_step::peer::message::PeerMessage;
use quipu_storage::ops::StoreOp;

use crate::batch::Written;
use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_metadata::CommittedMetadata;
use crate::disk::{Loss, SimDisk};
use crate::log_model::LogModel;
use crate::scene::Scene;

/// The claim.
pub struct MetadataCommittedByMajority {
    /// The epoch in which each broker was last seen to lead.
    led: Vec<Option<i32>>,
    /// The directory of each broker, and up to which offset the broker has reported the metadata
    /// log there as flushed. It may truncate what it has not reported.
    said: Vec<([u8; 16], i64)>,
}

impl MetadataCommittedByMajority {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> MetadataCommittedByMajority {
        MetadataCommittedByMajority { led: vec![None; servers], said: vec![([0; 16], 0); servers] }
    }

    /// Returns the log of the leader in a broker's epoch, if it agrees with the broker's `own` below `high`.
    fn log_of_leader<'a>(
        &self,
        scene: &Scene<'_>,
        cluster: &Cluster<'a>,
        own: &LogModel,
        high: i64,
    ) -> Option<&'a LogModel> {
        let epoch = scene.broker.quorum()?.epoch.0;
        let leader = self.led.iter().position(|led| *led == Some(epoch))?;
        let log = cluster.models[leader].logs.get(&LogId::METADATA)?;

        let end = cluster.metadata.end();
        let mut new = own.batches.iter().filter(|batch| batch.base >= end && batch.next <= high);
        new.all(|batch| log.at(batch.base) == Some(batch)).then_some(log)
    }

    /// Returns up to which offset a broker had reported its metadata log as flushed, before this
    /// effect.
    fn said_before(
        &mut self,
        scene: &Scene<'_>,
        metadata: &CommittedMetadata,
        effect: &Effect,
    ) -> i64 {
        let (directory, said) = &mut self.said[scene.server];
        if *directory != metadata.directory(scene.server) {
            (*directory, *said) = (metadata.directory(scene.server), 0);
        }
        let before = *said;
        *said = match effect {
            Effect::Send { message: PeerMessage::Quorum(message), .. } => match &message.body {
                Body::Question(QuorumRequest::Fetch(fetch)) => before.max(fetch.flushed.0),
                Body::Flushed(to) => before.max(to.0),
                _ => before,
            },
            // A leader counts its own disk without sending a message.
            Effect::Note(Note::Committed { log: LogId::METADATA, .. }) => {
                before.max(scene.broker.log(LogId::METADATA).map_or(0, |log| log.flushed().0))
            }
            Effect::Store { op: StoreOp::Truncate { log: LogId::METADATA, to }, .. } => {
                before.min(to.0)
            }
            _ => before,
        };
        before
    }
}

impl Claim for MetadataCommittedByMajority {
    fn id(&self) -> &'static str {
        "M4"
    }

    fn says(&self) -> &'static str {
        "committed metadata is on a majority of disks, and stays committed"
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let metadata = cluster.metadata;
        let said = self.said_before(scene, metadata, effect);
        if scene.damaged || metadata.torn {
            return Ok(());
        }
        let log = cluster.models[scene.server].logs.get(&LogId::METADATA);
        match (effect, log) {
            (Effect::Note(Note::Committed { log: LogId::METADATA, high }), Some(log)) => {
                let leads = scene.broker.quorum().filter(|quorum| quorum.leads);
                let leads = leads.map(|quorum| quorum.epoch.0);

                // A follower may learn of a commit before the leader's disk has it, and before it gets
                // the change of voters by which the leader has counted.
                commits(metadata, log, high.0, leads).or_else(|why| {
                    let of_leader = self.log_of_leader(scene, cluster, log, high.0).ok_or(why)?;
                    commits(metadata, of_leader, high.0, leads)
                })
            }
            (
                Effect::Store { op: StoreOp::Truncate { log: LogId::METADATA, to }, .. },
                Some(log),
            ) => {
                let durable = |b: &Written| {
                    b.next <= said && log.is_durable(LogId::METADATA, b.base, scene.disk)
                };
                let epoch = scene.broker.quorum().map_or(i32::MAX - 1, |quorum| quorum.epoch.0);
                cuts(metadata, log, (to.0, epoch), durable)
            }
            (Effect::Store { op: StoreOp::Restart { log: LogId::METADATA, at, .. }, .. }, _) => {
                begins(metadata, at.0, &durable_snapshots(scene.disk))
            }
            (Effect::Note(Note::QuorumConflict(conflict)), _) => {
                lacks_committed(conflict, metadata.voter_forgot())
            }
            _ => Ok(()),
        }
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        let leads =
            scene.broker.quorum().filter(|quorum| quorum.leads).map(|quorum| quorum.epoch.0);
        let before = std::mem::replace(&mut self.led[scene.server], leads);
        let log = cluster.models[scene.server].logs.get(&LogId::METADATA);
        match (leads, log) {
            (Some(epoch), Some(log))
                if before != leads && !scene.damaged && !cluster.metadata.torn =>
            {
                is_elected(cluster.metadata, log, epoch)
            }
            _ => Ok(()),
        }
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.led[server] = None;
    }
}

/// Checks that a leader has all metadata that its follower knows to be committed, unless a voter's
/// disk has forgotten some.
fn lacks_committed(conflict: &Conflict, voter_forgot: bool) -> Verdict {
    match conflict {
        Conflict::CommittedDiffers { .. } | Conflict::SnapshotTooOld { .. } => {
            if voter_forgot {
                Ok(())
            } else {
                Err(conflict.to_string())
            }
        }
        // Claim M2 checks that an epoch has one leader.
        Conflict::TwoLeaders { .. } => Ok(()),
    }
}

/// Checks that newly committed records have been on the disks of a majority, and that the last
/// record that a leader commits is of its own epoch (Raft 5.4.2).
fn commits(metadata: &CommittedMetadata, log: &LogModel, high: i64, leads: Option<i32>) -> Verdict {
    let end = metadata.end();
    let anew: Vec<&Written> =
        log.batches.iter().filter(|b| b.base >= end && b.next <= high).collect();
    if let Some(few) = anew.iter().find(|batch| !metadata.was_on_majority(batch, log)) {
        return Err(format!("{few:?} is committed, but was never on the disks of a majority"));
    }
    match (anew.last(), leads) {
        (Some(last), Some(epoch)) if last.epoch != epoch => Err(format!(
            "the leader of epoch {epoch} commits up to {last:?}, which is from an earlier epoch"
        )),
        _ => Ok(()),
    }
}

/// Checks that a broker does not truncate committed records that are on its disk and that it has
/// reported as flushed. It may truncate records that were committed in a later epoch than it is in:
/// the leader that it follows may lack them, and whoever committed them does not count on this
/// copy.
fn cuts(
    metadata: &CommittedMetadata,
    log: &LogModel,
    (to, epoch): (i64, i32),
    durable: impl Fn(&Written) -> bool,
) -> Verdict {
    let there = metadata.before(epoch + 1).filter(|b| b.base >= to && log.at(b.base) == Some(*b));
    let gone = there.into_iter().find(|b| metadata.is_safe(b) && durable(b));
    gone.map_or(Ok(()), |b| {
        Err(format!("its metadata log is truncated to {to}, but {b:?} is committed"))
    })
}

/// Returns the end offsets of the metadata snapshots that would survive a power loss.
fn durable_snapshots(disk: &SimDisk) -> Vec<i64> {
    let dirs = disk
        .names_after(Loss::Power, "")
        .into_iter()
        .filter(|name| name.starts_with(CLUSTER_METADATA));
    let names = dirs.flat_map(|dir| disk.names_after(Loss::Power, &dir));
    names
        .filter_map(|name| name.strip_suffix(".checkpoint")?.split('-').next()?.parse().ok())
        .collect()
}

/// Checks that a metadata log is restarted only at an offset below which everything is committed,
/// and only when a snapshot of that is on disk.
fn begins(metadata: &CommittedMetadata, at: i64, snapshots: &[i64]) -> Verdict {
    let end = metadata.snapshots_end();
    if at > end {
        return Err(format!("its metadata log restarts at {at}, but only {end} is committed"));
    }
    if !snapshots.iter().any(|end| *end >= at) {
        return Err(format!(
            "its metadata log restarts at {at}, but the snapshots on disk end at {snapshots:?}"
        ));
    }
    Ok(())
}

/// Checks that an elected leader has all committed records.
fn is_elected(metadata: &CommittedMetadata, log: &LogModel, epoch: i32) -> Verdict {
    let there = metadata.before(epoch).filter(|b| b.base >= log.start);
    let lacks = there.filter(|b| metadata.is_safe(b)).find(|b| log.at(b.base) != Some(*b));
    lacks.map_or(Ok(()), |b| {
        Err(format!(
            "it leads in epoch {epoch}, but has {:?} instead of {b:?}, which is committed",
            log.at(b.base)
        ))
    })
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};

    use super::*;

    fn batch(base: i64, epoch: i32) -> Written {
        Written::one(base, epoch, 5)
    }

    fn log(epochs: &[i32]) -> LogModel {
        LogModel::of(epochs.iter().zip(0..).map(|(epoch, base)| batch(base, *epoch)).collect(), 0)
    }

    /// Returns metadata with three voters. Each batch comes with the number of their disks that
    /// have it.
    fn held(by: &[(Written, usize)]) -> CommittedMetadata {
        let mut metadata = CommittedMetadata::formed(3);
        by.iter().for_each(|(b, count)| (0..*count).for_each(|server| metadata.hold(server, b)));
        metadata
    }

    #[test]
    fn metadata_on_a_minority_of_disks_is_not_committed() {
        let metadata = held(&[(batch(0, 1), 2), (batch(1, 1), 1)]);
        assert!(commits(&metadata, &log(&[1, 1]), 2, Some(1)).is_err());
        assert!(commits(&metadata, &log(&[1, 1]), 1, Some(1)).is_ok());
    }

    #[test]
    fn earlier_epoch_is_not_committed_by_counting() {
        let metadata = held(&[(batch(0, 1), 3), (batch(1, 2), 2)]);
        assert!(
            commits(&metadata, &log(&[1, 2, 4]), 2, Some(4)).is_err(),
            "figure 8 of the Raft paper"
        );
        let metadata = held(&[(batch(0, 1), 3), (batch(1, 2), 2), (batch(2, 4), 2)]);
        assert!(commits(&metadata, &log(&[1, 2, 4]), 3, Some(4)).is_ok(), "with its own it is");
    }

    #[test]
    fn leader_without_committed_metadata_breaks_the_claim() {
        let (epoch, high) = (LeaderEpoch(2), Offset(9));
        let differs = Conflict::CommittedDiffers { epoch, from: Offset(8), high };
        let too_old = Conflict::SnapshotTooOld { epoch, end: Offset(8), high };
        for conflict in [differs, too_old] {
            assert!(lacks_committed(&conflict, false).is_err());
            assert!(lacks_committed(&conflict, true).is_ok(), "the records may be lost");
        }
        let two_leaders = Conflict::TwoLeaders { epoch, leaders: [BrokerId(1), BrokerId(2)] };
        assert!(lacks_committed(&two_leaders, false).is_ok(), "claim M2 covers it");
    }

    #[test]
    fn truncated_committed_metadata_breaks_the_claim() {
        let mut metadata = held(&[(batch(0, 1), 2), (batch(1, 1), 2)]);
        metadata.commit(&log(&[1, 1]), 2, 1);
        assert!(cuts(&metadata, &log(&[1, 1]), (1, 1), |_| true).is_err());
        assert!(
            cuts(&metadata, &log(&[1, 1]), (1, 1), |_| false).is_ok(),
            "it never was on that disk"
        );
        assert!(
            cuts(&metadata, &log(&[1, 2]), (1, 1), |_| true).is_ok(),
            "another batch of the same offset"
        );
        assert!(
            cuts(&metadata, &log(&[1, 1]), (1, 0), |_| true).is_ok(),
            "committed in a later epoch"
        );
        assert!(is_elected(&metadata, &log(&[1]), 2).is_err());
        assert!(is_elected(&metadata, &log(&[1, 1, 2]), 3).is_ok());
        assert!(
            is_elected(&metadata, &log(&[1]), 1).is_ok(),
            "it was committed when that epoch was nobody's yet"
        );
    }

    #[test]
    fn metadata_log_restarts_only_at_a_durable_snapshot() {
        let mut metadata = held(&[(batch(0, 1), 2), (batch(1, 1), 2)]);
        metadata.commit(&log(&[1, 1]), 2, 1);
        assert!(begins(&metadata, 2, &[1]).is_err() && begins(&metadata, 2, &[]).is_err());
        assert!(begins(&metadata, 3, &[3]).is_err());
        assert!(begins(&metadata, 2, &[1, 2]).is_ok() && begins(&metadata, 1, &[2]).is_ok());
        (0..2).for_each(|server| metadata.hold(server, &batch(2, 1)));
        metadata.allege(&log(&[1, 1, 1]), 3, 1);
        assert!(
            begins(&metadata, 3, &[3]).is_ok(),
            "its leader had a damaged disk, and counts on others"
        );
        assert!(begins(&metadata, 4, &[4]).is_err());
    }

    #[test]
    fn disk_without_a_vote_counts_for_no_majority() {
        let mut metadata = CommittedMetadata::formed_among(4, 3);
        metadata.hold(0, &batch(0, 1));
        metadata.hold(3, &batch(0, 1));
        assert!(commits(&metadata, &log(&[1]), 1, Some(1)).is_err(), "one disk of three voters");
        metadata.damaged(3, false);
        assert!(commits(&metadata, &log(&[1]), 1, Some(1)).is_err());
        metadata.damaged(2, false);
        assert!(commits(&metadata, &log(&[1]), 1, Some(1)).is_ok(), "that one may have lied");
    }

    #[test]
    fn metadata_on_damaged_disks_may_be_lost() {
        let mut metadata = held(&[(batch(0, 1), 2)]);
        metadata.commit(&log(&[1]), 1, 1);
        metadata.damaged(0, false);
        assert!(is_elected(&metadata, &log(&[]), 2).is_ok());
    }
}
