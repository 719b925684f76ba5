//! S14: in a partition the sequence numbers of a producer id follow each other modulo 2^31, and its
//! producer epoch never falls.

use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct ProducerSequences {
    /// How long a producer must be silent before it may be forgotten, in milliseconds of the wall
    /// clock. On a disk that is back in an earlier state, its next sequence number then need not
    /// follow its last one.
    silent_ms: i64,
}

impl ProducerSequences {
    /// Returns the claim for brokers that may forget producers that were silent for `silent_ms`.
    pub fn new(silent_ms: i64) -> ProducerSequences {
        ProducerSequences { silent_ms }
    }
}

impl Claim for ProducerSequences {
    fn id(&self) -> &'static str {
        "S14"
    }

    fn says(&self) -> &'static str {
        "a producer's sequence numbers in a partition have no gaps"
    }

    fn told(&mut self, scene: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Store { op: StoreOp::Append { log, .. }, .. } = effect else { return Ok(()) };
        // A follower copies what its leader has accepted (S3). The leader's log may have been
        // truncated below what was committed, and no longer know some producers.
        if !scene.broker.leads(*log) {
            return Ok(());
        }
        let known = before.logs.get(log).filter(|g| !g.has_hole && !g.rewound);
        // With several brokers, a broker whose log was restarted does not know the producers of
        // records that were deleted before. As in Kafka, a producer that is new to it may begin
        // with any sequence number (KIP-360).
        let several = !scene.broker.image().voters().is_empty();
        let from = known
            .filter(|_| several)
            .map_or(0, |g| g.batches.partition_point(|b| b.next <= g.start));
        let old = known.map(|g| &g.batches[from..]).unwrap_or_default();
        let silent_since = scene.now.wall.0 - self.silent_ms;
        let forgotten =
            |b: &&Written| scene.is_damaged(before, *log) && b.max_timestamp < silent_since;
        // Markers, and offsets that a transaction commits, have a producer id but no sequence
        // number.
        let has_sequence = |batch: &Written| batch.producer >= 0 && batch.sequence >= 0;
        for (nth, batch) in
            scene.written.iter().enumerate().filter(|(_, batch)| has_sequence(batch))
        {
            // Markers fence older epochs, too.
            let newest = old
                .iter()
                .chain(&scene.written[..nth])
                .rev()
                .find(|b| b.producer == batch.producer);
            if let Some(newer) =
                newest.filter(|b| b.producer_epoch > batch.producer_epoch && !forgotten(b))
            {
                return Err(format!("{log:?}: {batch:?} has an older epoch than {newer:?}"));
            }
            let earlier = old.iter().chain(&scene.written[..nth]).rev();
            let last = earlier.filter(|b| has_sequence(b)).find(|b| b.producer == batch.producer);
            follows(last.filter(|b| !forgotten(b)), batch)
                .map_err(|why| format!("{log:?}: {why}"))?;
        }
        Ok(())
    }
}

/// Checks that a batch may follow its producer's last one in the log, if there is one.
fn follows(last: Option<&Written>, batch: &Written) -> Verdict {
    // A producer that is new here, or was forgotten with all its records, may begin with any
    // sequence number.
    let Some(last) = last else { return Ok(()) };
    if batch.producer_epoch < last.producer_epoch {
        return Err(format!("{batch:?} has an older epoch than {last:?}"));
    }
    let expected = if batch.producer_epoch > last.producer_epoch {
        0
    } else {
        // A compacted batch has fewer records than sequence numbers, but keeps its offsets.
        ((i64::from(last.sequence) + last.next - last.base) % (1 << 31)) as i32
    };
    if batch.sequence == expected {
        Ok(())
    } else {
        Err(format!("{batch:?} should have sequence {expected}, after {last:?}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(producer_epoch: i16, sequence: i32, count: i32) -> Written {
        Written {
            producer: 5,
            producer_epoch,
            sequence,
            count,
            next: count.into(),
            ..Written::one(0, 0, 0)
        }
    }

    #[test]
    fn wrong_sequence_breaks_the_claim() {
        let last = batch(1, 10, 3);
        assert!(follows(Some(&last), &batch(1, 10, 3)).is_err());
        assert!(follows(Some(&last), &batch(1, 14, 1)).is_err());
        assert!(follows(Some(&last), &batch(0, 13, 1)).is_err());
        assert!(follows(Some(&last), &batch(2, 13, 1)).is_err(), "a new epoch begins at 0");
    }

    #[test]
    fn sequence_may_wrap_around() {
        assert!(follows(Some(&batch(1, 10, 3)), &batch(1, 13, 1)).is_ok());
        assert!(follows(Some(&batch(1, i32::MAX - 1, 3)), &batch(1, 1, 1)).is_ok());
        assert!(follows(Some(&batch(1, 10, 3)), &batch(2, 0, 1)).is_ok());
        assert!(follows(None, &batch(1, 77, 1)).is_ok());
    }
}
