//! A log of a restored directory, which takes batches with their offsets.

use std::ops::Range;

use quipu_base::config::TopicConfig;
use quipu_log::log::Log;
use quipu_log::log::roll_and_retention::RollParams;
use quipu_log::log::tail::TailSpace;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, ProducerId};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::time::Timestamp;
use quipu_storage::ops::{RecoveredLog, StoreOp};

use crate::restore::error::RestoreError;
use crate::restore::target;
use crate::restore::target::Target;

/// How long a producer without batches is remembered, in milliseconds, as by default.
const PRODUCER_KEPT_MS: i64 = 86_400_000;
/// The most offsets of one batch without records.
const MOST_SKIPPED: i64 = 1 << 30;

/// A log that is being written.
pub(super) struct LogWriter {
    log: Log,
    /// The offsets to restore.
    pub(super) offsets: Range<Offset>,
    pub(super) has_begun: bool,
    roll: RollParams,
    space: TailSpace,
    /// The operations that have not run yet.
    ops: Vec<StoreOp>,
}

impl LogWriter {
    /// Begins a log, or continues the one that an interrupted restore has left.
    pub(super) fn new(
        name: &str,
        config: &TopicConfig,
        log: LogId,
        offsets: Range<Offset>,
        found: Option<&RecoveredLog>,
    ) -> LogWriter {
        let create =
            found.is_none().then(|| target::create(log, name, config.index_interval_bytes));

        LogWriter {
            log: found.map_or_else(|| Log::empty(log), Log::recovered),
            offsets,
            has_begun: found.is_some_and(|found| found.end > Offset(0)),
            roll: RollParams { bytes: config.segment_bytes.into(), age_ms: config.segment_ms },
            space: TailSpace::new(usize::MAX),
            ops: create.into_iter().collect(),
        }
    }

    pub(super) fn id(&self) -> LogId {
        self.log.id()
    }

    pub(super) fn end(&self) -> Offset {
        self.log.end()
    }

    /// Returns the producer and the first offset of each open transaction.
    pub(super) fn open_transactions(&self) -> Vec<(ProducerId, Offset)> {
        let open = self.log.producers().transactions().open();
        open.map(|(producer, began)| (producer, began.first_offset)).collect()
    }

    /// Appends a batch at its own offset, unless the log has that already.
    pub(super) fn copy(&mut self, batch: &Batch, at: Timestamp) {
        let mut batch = batch.clone();
        let base = batch.header().base_offset;
        self.begin_at(base);
        batch.stamp(base, batch.header().leader_epoch.max(self.last_epoch()));

        // A gap of compaction is copied as it is. Any other would count as damage.
        if !batch.header().follows(self.log.end(), self.last_epoch()) {
            self.skip_to(base, at);
        }
        self.append(&batch, at);
    }

    /// Fills the log up to an offset with batches without records.
    pub(super) fn skip_to(&mut self, offset: Offset, at: Timestamp) {
        self.begin_at(offset);

        while self.log.end() < offset {
            let to = offset.min(self.log.end() + MOST_SKIPPED);
            self.append(&Batch::filler(self.log.end(), to, self.last_epoch()), at);
        }
    }

    /// Appends a marker that ends the open transaction of a producer, and returns it.
    pub(super) fn end_transaction(
        &mut self,
        producer_id: ProducerId,
        outcome: Outcome,
        at: Timestamp,
    ) -> Batch {
        let producer_epoch = self.log.producers().newest_epoch(producer_id).unwrap_or(0);
        let marker =
            Marker { producer_id, producer_epoch, coordinator_epoch: 0, outcome, ends: None };

        self.append_own(self.log.marker(marker, at), at)
    }

    /// Appends a batch at the end of the log, and returns it.
    pub(super) fn append_own(&mut self, mut batch: Batch, at: Timestamp) -> Batch {
        batch.stamp(self.log.end(), self.last_epoch());
        self.append(&batch, at);
        batch
    }

    /// Writes what was appended from a segment that was uploaded at this time.
    pub(super) fn flush(
        &mut self,
        target: &mut dyn Target,
        at: Timestamp,
    ) -> Result<(), RestoreError> {
        target.run(std::mem::take(&mut self.ops))?;

        let end = self.log.end();
        self.log.flushed_to(end);
        self.log.raise_high(end);
        self.log.clear_tail(&mut self.space);
        self.log.expire_producers(Timestamp(at.0.saturating_sub(PRODUCER_KEPT_MS)));
        Ok(())
    }

    /// Writes the rest, with the producers and the start offset.
    pub(super) fn close(
        mut self,
        target: &mut dyn Target,
        start: Offset,
    ) -> Result<(), RestoreError> {
        let log = self.log.id();
        let table = self.log.producers().clone();

        self.ops.push(StoreOp::Producers { log, at: self.log.end(), table });
        self.ops.extend((self.log.start() < start).then_some(StoreOp::Trim { log, start }));
        target.run(self.ops)
    }

    /// Starts the log at its first offset, or at the batch that contains it.
    fn begin_at(&mut self, first_batch: Offset) {
        let at = self.offsets.start.min(first_batch);

        if !std::mem::replace(&mut self.has_begun, true) && at > Offset(0) {
            self.log.restart(at, None, &mut self.space);
            self.ops.push(StoreOp::Restart { log: self.log.id(), at, epoch: None });
        }
    }

    /// A batch that does not follow the log is one that it has already.
    fn append(&mut self, batch: &Batch, at: Timestamp) {
        let Ok(appended) = self.log.follow(batch, self.roll, at, &mut self.space) else { return };

        match self.ops.last_mut() {
            Some(StoreOp::Append { batches, .. }) if !appended.roll => batches.push(batch.clone()),
            _ => {
                let log = self.log.id();
                let roll = appended.roll;
                self.ops.push(StoreOp::Append { log, batches: vec![batch.clone()], roll });
            }
        }
    }

    fn last_epoch(&self) -> LeaderEpoch {
        self.log.epochs().last().map_or(LeaderEpoch(0), |last| last.epoch)
    }
}
