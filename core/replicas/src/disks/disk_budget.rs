//! The budget of a disk: how much of its free space each kind of write must leave.
//!
//! The less a write can wait, the less it leaves. The last quarter of the reserve is for the
//! metadata and for deletions, which are how space is freed.

use quipu_base::topic_names;
use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;

use crate::Replicas;

/// More bytes than can be on their way to a disk. With so much to spare, they are not counted.
const FAR_BYTES: u64 = 1 << 30;

/// A kind of write, the first to be refused first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A replica that a reassignment adds. It must not take the space that producers need.
    Move,
    /// A replica that is out of sync.
    CatchUp,
    /// A leader or an in-sync follower. Producers are refused from the reserve on, so this is for
    /// the records that are under way by then.
    InSync,
    /// A replica of a coordinator's log. Consumers must be able to go on.
    Coordinator,
}

impl Writer {
    /// Returns the bytes that such a write leaves free.
    fn leaves_bytes(self, reserve_bytes: u64) -> u64 {
        match self {
            Writer::Move => reserve_bytes.saturating_mul(2),
            Writer::CatchUp => reserve_bytes,
            Writer::InSync => reserve_bytes / 2,
            Writer::Coordinator => reserve_bytes / 4,
        }
    }

    /// Returns the kind of the writes with which this broker follows a log.
    pub(crate) fn following(metadata: &Metadata, log: LogId) -> Writer {
        let image = metadata.image();
        let me = metadata.me();
        let topic = image.topic_by_id(log.topic);

        match image.partition(log) {
            Some(state) if state.adding.contains(&me) && !state.isr.contains(&me) => Writer::Move,
            _ if topic.is_some_and(|it| topic_names::stores_state(&it.name, &it.configs)) => {
                Writer::Coordinator
            }
            Some(state) if state.isr.contains(&me) => Writer::InSync,
            _ => Writer::CatchUp,
        }
    }
}

impl Replicas {
    /// Returns whether the disk of a log has room for so many bytes of a kind of write, besides
    /// those that are not written yet.
    #[inline]
    pub fn has_room(
        &self,
        metadata: &Metadata,
        log: LogId,
        writer: impl FnOnce() -> Writer,
        bytes: usize,
    ) -> bool {
        let free = self.dir_of(log).free;
        let reserve_bytes = metadata.config().disk_reserve_bytes;
        if free.saturating_sub(FAR_BYTES) >= Writer::Move.leaves_bytes(reserve_bytes) {
            return true;
        }

        let unwritten = self.lanes.queued_bytes().all + bytes;
        free.saturating_sub(unwritten as u64) >= writer().leaves_bytes(reserve_bytes)
    }
}
