//! Snapshots of the metadata in a cluster: each broker stores its own and trims its log behind it.
//!
//! A broker that has fallen behind takes the leader's snapshot. A snapshot is on disk before
//! anything relies on it: before the log is trimmed behind it, and before the log of a broker that
//! has fallen behind restarts at its end. So a start finds either the old log, or a snapshot that
//! the log does not reach, and then restarts the log there (`start`). Until the restart is on disk,
//! nothing in that log counts for any majority.

use bytes::Bytes;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::Offset;
use quipu_protocol::record::batch::crc32c;
use quipu_replicas::MetadataStore;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::decided_answers::DEPOSED;
use crate::metadata_log::{MetadataLog, current_voters};

/// A snapshot that other nodes can fetch.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(crate) of: OffsetAndEpoch,
    pub(crate) bytes: Bytes,
    pub(crate) crc: u32,
}

impl Kept {
    pub(crate) fn new(of: OffsetAndEpoch, bytes: Bytes) -> Kept {
        Kept { of, crc: crc32c(&bytes), bytes }
    }
}

/// The snapshots of a broker in a cluster. Nobody fetches those of a standalone broker.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The newest durable snapshot that this broker's log continues from.
    pub(crate) newest: Option<Kept>,
    /// The snapshot that is being written, with its image if another broker made it.
    pub(crate) on_its_way: Option<(Kept, Option<MetadataImage>)>,
    /// A durable snapshot that this broker's log does not continue from yet.
    pub(crate) taken: Option<(Kept, MetadataImage)>,
}

impl Snapshots {
    /// Returns the end of the newest snapshot.
    pub(crate) fn newest(&self) -> Option<OffsetAndEpoch> {
        self.newest.as_ref().map(|kept| kept.of)
    }
}

/// Stores the leader's snapshot, which has arrived completely. Returns false if it cannot be
/// decoded, or another snapshot is being written.
pub(crate) fn keep_fetched_snapshot(
    replicas: &mut dyn MetadataStore,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
    of: OffsetAndEpoch,
    bytes: Vec<u8>,
) -> bool {
    let image = match MetadataImage::decode(&bytes) {
        Ok(image) => image,
        Err(why) => {
            step.warn(format!("the leader's snapshot of the metadata cannot be used: {why}"));
            return false;
        }
    };
    if metadata_log.snapshots.on_its_way.is_some() {
        return false;
    }

    metadata_log.snapshots.on_its_way = Some((Kept::new(of, bytes.into()), Some(image)));
    replicas.prepare_for_snapshot(step);
    true
}

/// Restarts the metadata log at the end of the fetched snapshot, whose image is the committed
/// one from now on.
pub(crate) fn begin_at_snapshot(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    of: OffsetAndEpoch,
) {
    let Some((kept, image)) =
        membership.metadata_log.snapshots.taken.take_if(|(kept, _)| kept.of == of)
    else {
        return;
    };

    let end = replicas.metadata_log().end();
    replicas.begin_at_fetched_snapshot(step, of);
    step.info(format!(
        "the metadata log ended at offset {end}, but its leader has already deleted the records \
         that follow: the log restarts at offset {}, the end of the leader's snapshot",
        of.end
    ));

    membership.metadata_log.snapshots.newest = Some(kept);
    if let Some(quorum) = &mut membership.metadata_log.quorum {
        quorum.set_snapshot(of);
    }

    metadata.replace(image, of);
    current_voters::voters_changed(metadata, membership);

    // It is unknown whether the snapshot contains the decisions that these requests wait for.
    membership.decided_answers.refuse_all(step, DEPOSED);
}

impl Membership {
    /// Stores a snapshot of the committed metadata.
    pub fn store_snapshot(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
    ) {
        if metadata.is_alone() {
            keep_snapshot(metadata, replicas, step)
        } else {
            keep_own_snapshot(metadata, replicas, &mut self.metadata_log, step)
        }
    }
}

/// Stores the metadata image of a standalone broker as a snapshot, and trims the metadata log
/// up to it.
fn keep_snapshot(metadata: &Metadata, replicas: &mut dyn MetadataStore, step: &mut StepContext) {
    let (end, epoch) = metadata.position();

    if end > replicas.metadata_log().start() {
        replicas.store_own_snapshot(
            step,
            OffsetAndEpoch { epoch, end },
            metadata.image().encode().into(),
        );
        replicas.trim_metadata_log(step, end);
    }
}

/// Stores a snapshot of the current image. Once it is durable, the log is trimmed behind it.
pub(crate) fn keep_own_snapshot(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
) {
    let (end, epoch) = metadata.position();
    let nothing_new = metadata_log.snapshots.newest().is_some_and(|newest| end <= newest.end);

    // The disk keeps the snapshot that it received last. Of two that are being written, that
    // could be the older one.
    if end == Offset(0) || nothing_new || metadata_log.snapshots.on_its_way.is_some() {
        return;
    }

    let kept = Kept::new(OffsetAndEpoch { epoch, end }, metadata.image().encode().into());
    replicas.store_own_snapshot(step, kept.of, kept.bytes.clone());
    metadata_log.snapshots.on_its_way = Some((kept, None));
}
