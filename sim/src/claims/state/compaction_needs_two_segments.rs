//! S29: compaction needs room for two segments at most, however large the log is.

use quipu_step::interface::Effect;
use quipu_storage::compaction::progress::CleanerOrder;
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct CompactionNeedsTwoSegments {
    /// By broker: `segment.bytes` of the log that it compacts.
    segment_bytes: Vec<u64>,
}

impl CompactionNeedsTwoSegments {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> CompactionNeedsTwoSegments {
        CompactionNeedsTwoSegments { segment_bytes: vec![0; servers] }
    }
}

impl Claim for CompactionNeedsTwoSegments {
    fn id(&self) -> &'static str {
        "S29"
    }

    fn says(&self) -> &'static str {
        "compaction needs room for two segments at most"
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        match effect {
            Effect::Clean(CleanerOrder::Begin(order)) => {
                self.segment_bytes[scene.server] = order.segment_bytes;
                Ok(())
            }
            // The cleaner has completed a file, and so takes the most.
            Effect::Store { op: StoreOp::Replace { log, .. }, .. } => {
                let paths = scene.disk.paths_of(*log);
                let files: Vec<(&str, u64)> =
                    paths.iter().map(|(path, bytes)| (path.as_str(), *bytes)).collect();
                fits(&files, self.segment_bytes[scene.server])
                    .map_err(|why| format!("{log:?}: {why}"))
            }
            _ => Ok(()),
        }
    }
}

/// Checks the files of a log, with their sizes. A segment is larger than `segment_bytes` if one
/// batch is.
fn fits(files: &[(&str, u64)], segment_bytes: u64) -> Verdict {
    let sizes = |suffix: &'static str| {
        files.iter().filter(move |file| file.0.ends_with(suffix)).map(|file| file.1)
    };
    let largest = sizes(".log").fold(segment_bytes, u64::max);
    let extra: u64 = sizes(".cleaned").sum();

    if extra > 2 * largest {
        return Err(format!(
            "the cleaner's files have {extra} bytes, and a segment has {largest} at most"
        ));
    }
    Ok(())
}

#[test]
fn copy_of_three_segments_breaks_the_claim() {
    let files = [("0.log", 90), ("0.1.cleaned", 90), ("5.3.cleaned", 90), ("9.5.cleaned", 90)];
    assert!(fits(&files, 100).is_err());
    assert!(fits(&files[..3], 100).is_ok());
    assert!(fits(&[("0.log", 300), ("0.1.cleaned", 300)], 100).is_ok(), "one large batch");
}
