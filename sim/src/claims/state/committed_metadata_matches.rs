//! M1: the committed part of the metadata log is the same on all brokers, byte for byte.

use quipu_protocol::ids::LogId;
use quipu_step::interface::{Effect, Note};

use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_metadata::CommittedMetadata;
use crate::log_model::LogModel;
use crate::scene::Scene;

/// The claim.
pub struct CommittedMetadataMatches;

impl Claim for CommittedMetadataMatches {
    fn id(&self) -> &'static str {
        "M1"
    }

    fn says(&self) -> &'static str {
        "committed metadata is the same on all brokers"
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let Effect::Note(Note::Committed { log: LogId::METADATA, high }) = effect else {
            return Ok(());
        };
        // A damaged disk need not hold what the broker once wrote to it.
        if scene.damaged || cluster.metadata.torn {
            return Ok(());
        }
        let log = cluster.models[scene.server]
            .logs
            .get(&LogId::METADATA)
            .ok_or("it has no metadata log")?;
        same(cluster.metadata, log, high.0)
    }
}

fn same(metadata: &CommittedMetadata, log: &LogModel, high: i64) -> Verdict {
    let Some(at) = metadata.parts_ways(log, high) else { return Ok(()) };
    let (committed, here) = (metadata.batches[at], log.at(metadata.batches[at].base));
    if !metadata.may_lose(&committed) {
        return Err(format!("{here:?} is committed here, but {committed:?} was committed first"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Written;

    fn batch(base: i64, epoch: i32, hash: u64) -> Written {
        Written::one(base, epoch, hash)
    }

    fn metadata(by: usize) -> CommittedMetadata {
        let mut metadata = CommittedMetadata::formed(3);
        let all = [batch(0, 1, 10), batch(1, 1, 11)];
        all.iter().for_each(|b| (0..by).for_each(|server| metadata.hold(server, b)));
        metadata.commit(&LogModel::of(all.to_vec(), 2), 2, 1);
        metadata
    }

    #[test]
    fn different_committed_metadata_breaks_the_claim() {
        let other = LogModel::of(vec![batch(0, 1, 10), batch(1, 2, 12)], 2);
        assert!(same(&metadata(2), &other, 2).is_err());
        let epoch_alone = LogModel::of(vec![batch(0, 1, 10), batch(1, 2, 11)], 2);
        assert!(same(&metadata(2), &epoch_alone, 2).is_err());
    }

    #[test]
    fn uncommitted_metadata_may_differ() {
        let longer = LogModel::of(vec![batch(0, 1, 10), batch(1, 1, 11), batch(2, 3, 13)], 3);
        assert!(same(&metadata(2), &longer, 3).is_ok());
        let tail = LogModel::of(vec![batch(0, 1, 10), batch(1, 2, 12)], 1);
        assert!(same(&metadata(2), &tail, 1).is_ok());
        let other = LogModel::of(vec![batch(0, 1, 10), batch(1, 2, 12)], 2);
        let mut one_copy = metadata(1);

        assert!(same(&metadata(0), &other, 2).is_ok(), "no copy is intact");
        assert!(same(&one_copy, &other, 2).is_err());

        one_copy.has_silent_copy = true;
        assert!(same(&one_copy, &other, 2).is_ok());
    }
}
