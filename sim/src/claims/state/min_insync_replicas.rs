//! S7: nothing is committed while the ISR is smaller than `min.insync.replicas` (KIP-966). If
//! nobody sets that, it is 2 from three replicas on. Replicas that are being added do not count.

use quipu_base::config::topic_defaults::MIN_ISR;
use quipu_metadata::cluster::features::FeatureLevel;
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
        let asked = topic.configs.get(MIN_ISR).and_then(|value| value.parse().ok());
        let is_set_on_brokers = image.safeguards().settings.is_set(MIN_ISR)
            || scene.broker.settings().get(MIN_ISR).is_some();

        let needed = if image.level() <= FeatureLevel::OLDEST {
            asked.unwrap_or(1).min(state.replicas.len())
        } else {
            let replicas = state.original_replicas().len();
            let default = if replicas >= 3 && !is_set_on_brokers { 2 } else { 1 };

            asked.unwrap_or(default).min(replicas)
        };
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
