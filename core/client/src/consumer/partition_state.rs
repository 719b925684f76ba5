//! The state of one partition that the consumer reads.

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::{Instant, Timestamp};

use crate::interface::{Failure, Start};
use crate::requests::RequestId;
use crate::settings::Reset;

/// The timestamp in ListOffsets for the end of the log.
pub(crate) const LATEST: i64 = -1;
/// The timestamp in ListOffsets for the beginning of the log.
pub(crate) const EARLIEST: i64 = -2;

/// A partition that the consumer reads.
#[derive(Debug)]
pub(crate) struct Spot {
    pub(crate) position: Position,
    /// The request in flight for this partition, and its broker.
    pub(crate) busy: Option<(RequestId, BrokerId)>,
    pub(crate) retry_at: Instant,
    pub(crate) attempts: u32,
    /// The position and the end of the log as last reported to the user.
    pub(crate) reported: Option<(Offset, Option<Offset>)>,
    /// The follower to read from, and until when. After that time the leader is asked again for the
    /// best replica.
    pub(crate) nearer: Option<(BrokerId, Instant)>,
}

/// The position in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// The position must be looked up first.
    Sought {
        /// The position to look up.
        start: Start,
        /// The previous position, if it did not exist and was reset.
        instead_of: Option<Offset>,
        /// Whether a lookup by time has found no record, so that the end of the log is looked up.
        nothing_later: bool,
    },
    /// The next offset to read.
    At(Offset),
    /// The partition cannot be read.
    Lost,
}

impl Spot {
    /// Returns a partition to be read from `start`.
    pub(crate) fn new(start: Start) -> Spot {
        let position = match start {
            Start::Offset(offset) => Position::At(offset),
            other => Position::Sought { start: other, instead_of: None, nothing_later: false },
        };
        Spot {
            position,
            busy: None,
            retry_at: Instant::default(),
            attempts: 0,
            reported: None,
            nearer: None,
        }
    }

    /// Returns the broker to fetch from: the follower named by the leader, or else the leader.
    pub(crate) fn read_from(&self, leader: BrokerId, now: Instant) -> BrokerId {
        self.nearer.filter(|(_, until)| now < *until).map_or(leader, |(broker, _)| broker)
    }

    /// Returns the timestamp for ListOffsets if the position must be looked up.
    pub(crate) fn list_offsets_timestamp(&self) -> Option<i64> {
        match self.position {
            Position::Sought { nothing_later: true, .. } => Some(LATEST),
            Position::Sought { start, .. } => match start {
                Start::Beginning => Some(EARLIEST),
                Start::End => Some(LATEST),
                Start::Time(Timestamp(at)) => Some(at.max(0)),
                Start::Offset(_) => None,
            },
            Position::At(_) | Position::Lost => None,
        }
    }

    /// Resets a position that does not exist, as the policy says. Fails if the policy is
    /// [`Reset::Fail`].
    pub(crate) fn reset(&mut self, policy: Reset, offset: Offset) -> Result<(), Failure> {
        let start = match policy {
            Reset::Earliest => Start::Beginning,
            Reset::Latest => Start::End,
            Reset::Fail => {
                self.position = Position::Lost;
                return Err(Failure::new(
                    quipu_protocol::wire::ErrorCode::OFFSET_OUT_OF_RANGE,
                    format!(
                        "offset {offset} does not exist (any more), and auto.offset.reset is none"
                    ),
                ));
            }
        };

        self.position = Position::Sought { start, instead_of: Some(offset), nothing_later: false };
        Ok(())
    }
}
