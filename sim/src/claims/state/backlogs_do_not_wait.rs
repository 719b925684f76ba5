//! S42: a fetch does not wait while its partition has `min_bytes` for it, whatever its other limits
//! are, and wherever the records lie.

use std::collections::BTreeSet;

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire;
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::compaction::progress::CleanerOrder;

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim. It judges the first partition of a fetch, unless that was compacted or damaged.
#[derive(Default)]
pub struct BacklogsDoNotWait {
    /// The fetch that has arrived in this step, until it is answered.
    asked: Option<Asked>,
    compacted: BTreeSet<LogId>,
    has_judged: bool,
}

struct Asked {
    to: Caller,
    log: LogId,
    from: i64,
    min_bytes: u64,
}

impl Claim for BacklogsDoNotWait {
    fn id(&self) -> &'static str {
        "S42"
    }

    fn says(&self) -> &'static str {
        "a fetch does not wait while enough bytes are there"
    }

    fn has_applied(&self) -> bool {
        self.has_judged
    }

    fn asking(&mut self, _: usize, broker: &Broker, input: &Input) {
        let Input::Request { to, request: Request::Api(wire::Request::Fetch(fetch)), .. } = input
        else {
            return;
        };
        let Some(topic) = fetch.topics.first() else { return };
        let Some((known, partition)) =
            broker.image().topic(&topic.topic).zip(topic.partitions.first())
        else {
            return;
        };

        if broker.is_ready() && fetch.min_bytes > 1 && fetch.isolation_level == 0 {
            self.has_judged = true;
            self.asked = Some(Asked {
                to: *to,
                log: LogId { topic: known.id, partition: partition.partition },
                from: partition.fetch_offset,
                min_bytes: fetch.min_bytes as u64,
            });
        }
    }

    fn told(&mut self, _: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        match effect {
            Effect::Reply { to, .. } => drop(self.asked.take_if(|asked| asked.to == *to)),
            Effect::Close { conn, .. } => drop(self.asked.take_if(|asked| asked.to.conn == *conn)),
            Effect::Clean(CleanerOrder::Begin(order)) => drop(self.compacted.insert(order.log)),
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        let Some(Asked { to, log, from, min_bytes }) = self.asked.take() else { return Ok(()) };
        let Some((state, modelled)) = scene.broker.log(log).zip(model.logs.get(&log)) else {
            return Ok(());
        };
        if self.compacted.contains(&log) || scene.is_damaged(model, log) {
            return Ok(());
        }

        let below = state.high_watermark().min(state.flushed()).0;
        match backlog_bytes(&modelled.batches, from, below) {
            bytes if bytes >= min_bytes => Err(format!(
                "{to:?} waits for {min_bytes} bytes, and {log:?} has {bytes} from offset {from} on"
            )),
            _ => Ok(()),
        }
    }
}

/// Returns the bytes between two offsets. Markers are left out: consumers get less of them.
fn backlog_bytes(batches: &[Written], from: i64, below: i64) -> u64 {
    let counts = |batch: &&Written| batch.next > from && batch.next <= below && !batch.is_marker;

    batches.iter().filter(counts).map(|batch| batch.size).sum()
}

#[test]
fn backlog_has_the_committed_batches_from_the_offset_on() {
    let batch = |base| Written { base, next: base + 2, size: 100, ..Written::default() };
    let batches = [0, 2, 4].map(batch);

    assert_eq!(backlog_bytes(&batches, 1, 6), 300);
    assert_eq!(backlog_bytes(&batches, 2, 4), 100);
}
