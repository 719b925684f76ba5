//! Snapshots of the metadata in a cluster: each broker stores its own and trims its log behind it.
//!
//! A broker that has fallen behind takes the leader's snapshot. A snapshot is on disk before
//! anything relies on it: before the log is trimmed behind it, and before the log of a broker that
//! has fallen behind restarts at its end. So a start finds either the old log, or a snapshot that
//! the log does not reach, and then restarts the log there (`start`). Until the restart is on disk,
//! nothing in that log counts for any majority.

use bytes::Bytes;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::membership::forwarding::DEPOSED;
use crate::broker::metadata::metadata_log::say;
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::lane::Waiting;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::Part;
use crate::cluster::image::MetadataImage;
use crate::ids::{LogId, Offset};
use crate::quorum::ServingPiece;
use crate::quorum::messages::{Body, Message, Piece, QuorumAnswer};
use crate::record::batch::crc32c;
use crate::replica::divergence::OffsetAndEpoch;
use crate::storage::lanes::LaneLayout;
use crate::storage::ops::StoreOp;
use crate::wire::error::ErrorCode;

/// The sizes in bytes of the smallest and the largest piece of a snapshot in one answer.
const PIECES: (u64, u64) = (256, 1 << 20);
/// A piece is this fraction of the bytes appended between two snapshots. With Kafka's default, that
/// gives the largest piece.
const PIECES_BETWEEN: u64 = 20;

/// A snapshot that other nodes can fetch.
#[derive(Debug)]
struct Kept {
    of: OffsetAndEpoch,
    bytes: Bytes,
    crc: u32,
}

impl Kept {
    fn new(of: OffsetAndEpoch, bytes: Bytes) -> Kept {
        Kept { of, crc: crc32c(&bytes), bytes }
    }
}

/// The snapshots of a broker in a cluster. Nobody fetches those of a standalone broker.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The newest durable snapshot that this broker's log continues from.
    newest: Option<Kept>,
    /// The snapshot that is being written, with its image if another broker made it.
    on_its_way: Option<(Kept, Option<MetadataImage>)>,
    /// A durable snapshot that this broker's log does not continue from yet.
    taken: Option<(Kept, MetadataImage)>,
    /// The image that was replaced by a snapshot's, until everything that depends on it is updated.
    pub(crate) replaced: Option<MetadataImage>,
}

impl Snapshots {
    /// Sets the snapshot that a start has found.
    pub(crate) fn found(&mut self, of: OffsetAndEpoch, bytes: Bytes) {
        self.newest = Some(Kept::new(of, bytes));
    }

    /// Returns the end of the newest snapshot.
    pub(crate) fn newest(&self) -> Option<OffsetAndEpoch> {
        self.newest.as_ref().map(|kept| kept.of)
    }
}

impl Cluster {
    /// Answers another node's request for a piece of the newest snapshot.
    pub(crate) fn serve_piece(&mut self, step: &mut StepContext, serving: ServingPiece) {
        let Some(newest) = &self.snapshots.newest else { return };
        let whole = newest.bytes.len() as u64;
        let answer = if newest.of == serving.of && serving.from < whole {
            let most = (self.config.snapshot_bytes / PIECES_BETWEEN).clamp(PIECES.0, PIECES.1);
            let range =
                serving.from as usize..serving.from.saturating_add(most).min(whole) as usize;
            let of = newest.of;
            let from = serving.from;
            let crc = newest.crc;
            let bytes = newest.bytes[range].to_vec();
            QuorumAnswer::Piece(Piece { of, from, whole, crc, bytes })
        } else {
            QuorumAnswer::Snapshot(newest.of)
        };
        let correlation = serving.correlation;
        let epoch = serving.epoch;
        let body = Body::Answer(answer);
        say(step, serving.to, Message { correlation, epoch, body });
    }

    /// Stores a snapshot of the current image. Once it is durable, the log is trimmed behind it.
    pub(crate) fn keep_own_snapshot(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let (end, epoch) = self.controller.position();
        let nothing_new = self.snapshots.newest().is_some_and(|newest| end <= newest.end);
        // The disk keeps the snapshot that it received last. Of two that are being written, that
        // could be the older one.
        if end == Offset(0) || nothing_new || self.snapshots.on_its_way.is_some() {
            return;
        }
        let kept = Kept::new(OffsetAndEpoch { epoch, end }, self.image().encode().into());
        self.store_snapshot(logs, step, kept, None);
        logs.tasks.snapshot_made();
    }

    fn store_snapshot(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        kept: Kept,
        image: Option<MetadataImage>,
    ) {
        let is_fetched = image.is_some();
        self.snapshots.on_its_way = Some((kept, image));

        // The restart at a fetched snapshot advances the metadata's recovery point, which must not
        // pass the partitions'.
        if is_fetched && logs.lanes.layout != LaneLayout::Single {
            logs.move_recovery_point(step, Waiting::BeforeSnapshot);
        } else {
            self.write_snapshot(logs, step);
        }
    }

    /// Sends the snapshot that is on its way to the disk.
    pub(crate) fn write_snapshot(&self, logs: &mut Logs, step: &mut StepContext) {
        let Some((Kept { of, bytes, .. }, _)) = &self.snapshots.on_its_way else { return };

        let op = StoreOp::Snapshot {
            log: LogId::METADATA,
            at: of.end,
            epoch: of.epoch,
            bytes: bytes.clone(),
        };
        logs.lanes.store_and_wait(step, op, Waiting::Snapshot);
    }
}

impl Logs {
    /// Trims the log up to the end of the snapshot before the newest. A node that is no further
    /// behind than the newest needs no snapshot.
    fn trim_metadata(&mut self, step: &mut StepContext, to: Offset) {
        let log =
            &mut self.partitions.get_mut(&LogId::METADATA).expect("the metadata log is open").log;
        // Only whole segments are deleted.
        log.roll_next();
        if log.raise_start(to) {
            log.trim_tail(&mut self.tails);
            self.lanes.store(step, StoreOp::Trim { log: LogId::METADATA, start: to });
        }
    }
}

impl Broker {
    /// Handles the end of a snapshot write. `done` is true if the snapshot is on disk.
    pub(crate) fn snapshot_stored(&mut self, step: &mut StepContext, done: bool) {
        let Some((kept, image)) = self.cluster.snapshots.on_its_way.take() else { return };
        let of = kept.of;
        if let Some(image) = image {
            if !done {
                // The metadata stands still, as when appends to its log fail.
                let why = "the leader's snapshot cannot be stored";
                self.logs.access_failed(&self.cluster, step, LogId::METADATA, Access::Write, why);
            }

            self.cluster.snapshots.taken = Some((kept, image)).filter(|_| done);
            self.drive_quorum(step, |quorum, now, log, out| {
                quorum.snapshot_kept(now, of, done, log, out)
            });
            // The quorum has not taken the snapshot if a leader with more metadata came first.
            self.cluster.snapshots.taken = None;
            return;
        }
        if !done || matches!(self.logs.phase, Phase::Stopping | Phase::Dead(_)) {
            return;
        }
        if let Some(quorum) = &mut self.cluster.quorum {
            quorum.set_snapshot(of);
        }
        if let Some(before) = self.cluster.snapshots.newest.replace(kept) {
            self.logs.trim_metadata(step, before.of.end);
        }
    }

    /// Stores the leader's snapshot, which has arrived completely, if it can be decoded.
    pub(crate) fn keep_fetched_snapshot(
        &mut self,
        step: &mut StepContext,
        of: OffsetAndEpoch,
        bytes: Vec<u8>,
    ) {
        let image = MetadataImage::decode(&bytes);
        let busy = self.cluster.snapshots.on_its_way.is_some();
        match image {
            Ok(image) if !busy => self.cluster.store_snapshot(
                &mut self.logs,
                step,
                Kept::new(of, bytes.into()),
                Some(image),
            ),
            other => {
                if let Err(why) = other {
                    step.warn(format!(
                        "the leader's snapshot of the metadata cannot be used: {why}"
                    ));
                }
                self.drive_quorum(step, |quorum, now, log, out| {
                    quorum.snapshot_kept(now, of, false, log, out)
                });
            }
        }
    }

    /// Restarts the metadata log at the end of the fetched snapshot, whose image is the committed
    /// one from now on.
    pub(crate) fn begin_at_snapshot(&mut self, step: &mut StepContext, of: OffsetAndEpoch) {
        let Some((kept, image)) = self.cluster.snapshots.taken.take_if(|(kept, _)| kept.of == of)
        else {
            return;
        };
        let Logs { partitions, tails, .. } = &mut self.logs;
        let metadata = partitions.get_mut(&LogId::METADATA).expect("the quorum looks at it");
        let end = metadata.log.end();
        let undecided: Vec<Part> = metadata.waiters.drain().collect();
        metadata.log.restart(of.end, Some(of.epoch), tails);
        metadata.heard = (of.end, Offset(0));
        let cuts = metadata.log.truncations();
        let op = StoreOp::Restart { log: LogId::METADATA, at: of.end, epoch: Some(of.epoch) };
        self.logs.lanes.append(step, op, of.end, cuts);
        step.info(format!(
            "the metadata log ended at offset {end}, but its leader has already deleted the \
             records that follow: the log restarts at offset {}, the end of the leader's snapshot",
            of.end
        ));
        self.cluster.snapshots.newest = Some(kept);
        if let Some(quorum) = &mut self.cluster.quorum {
            quorum.set_snapshot(of);
        }
        let before = self.cluster.controller.replace(image, (of.end, of.epoch));
        self.cluster.snapshots.replaced.get_or_insert(before);
        self.cluster.voters_changed();
        self.logs.tasks.snapshot_made();
        self.logs.moved.insert(LogId::METADATA);
        // It is unknown whether the snapshot contains the decisions that these requests wait for.
        for part in undecided {
            self.waiting.part_failed(
                &mut self.logs,
                step,
                part,
                ErrorCode::NOT_CONTROLLER,
                DEPOSED,
            );
        }
    }
}
