//! S7: nothing is committed while the ISR is smaller than `min.insync.replicas` (KIP-966).

use quipu_protocol::ids::LogId;
use quipu_step::interface::{Effect, Note};

use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// The claim.
pub struct MinInsyncReplicas;

impl Claim for MinInsyncReplicas {
    fn id(&self) -> &'static str {
        "S7"
    }

    fn says(&self) -> &'static str {
        "nothing is committed with fewer in-sync replicas than min.insync.replicas"
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let Effect::Note(Note::Committed { log, high }) = effect else { return Ok(()) };
        // A broker that became leader in this very step reports the high watermark that it learned
        // as a follower.
        if *log == LogId::METADATA
            || !scene.broker.leads(*log)
            || cluster.partitions.has_news(scene)
        {
            return Ok(());
        }
        let image = scene.broker.image();
        let (Some(topic), Some(state)) = (image.topic_by_id(log.topic), image.partition(*log))
        else {
            return Ok(());
        };
        let asked = topic.configs.get("min.insync.replicas").and_then(|value| value.parse().ok());
        let needed = asked.unwrap_or(1).min(state.replicas.len());
        enough(state.isr.len(), needed).map_err(|why| {
            format!("{}-{}: {high} is committed, but {why}", topic.name, log.partition)
        })
    }
}

fn enough(in_sync: usize, needed: usize) -> Verdict {
    if in_sync < needed {
        Err(format!("only {in_sync} replicas are in sync, and {needed} are required"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::enough;

    #[test]
    fn commit_below_min_insync_replicas_breaks_the_claim() {
        assert!(enough(1, 2).is_err());
        assert!(enough(2, 2).is_ok() && enough(3, 2).is_ok());
    }
}
