//! Decides what a broker's response means for a batch.

use quipu_protocol::wire::ErrorCode;

use crate::settings::Acks;

/// What to do with a batch after its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The batch is in the log.
    Written,
    /// The batch has been in the log for so long that the broker no longer knows its offset.
    WrittenBefore,
    /// The batch must be sent again.
    Again {
        /// Whether it may already be in the log.
        unknown: bool,
        /// Whether the partition may have another leader.
        elsewhere: bool,
    },
    /// The sequence number of the batch is not the next one.
    OutOfOrder,
    /// The batch is too large, but can be split.
    TooLarge,
    /// The batch was refused and is not in the log.
    Refused,
    /// It is unknown whether the batch is in the log, and a retry is useless.
    Lost,
}

impl Verdict {
    /// Decides by the error code of a produce response (Kafka: `Sender.completeBatch`, and
    /// `ReplicaManager` for the state after each error). `placed` says whether the response
    /// contains an offset.
    pub(crate) fn of(code: ErrorCode, acks: Acks, placed: bool) -> Verdict {
        match code {
            ErrorCode::NONE => Verdict::Written,
            ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Verdict::WrittenBefore,
            // A leader also returns this error if it lost its leadership after the append.
            ErrorCode::NOT_LEADER_OR_FOLLOWER => {
                Verdict::Again { unknown: acks == Acks::All || placed, elsewhere: true }
            }
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::LEADER_NOT_AVAILABLE
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::UNKNOWN_LEADER_EPOCH
            | ErrorCode::UNKNOWN_TOPIC_ID => Verdict::Again { unknown: false, elsewhere: true },
            ErrorCode::KAFKA_STORAGE_ERROR => Verdict::Again { unknown: true, elsewhere: true },
            ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::THROTTLING_QUOTA_EXCEEDED
            | ErrorCode::CORRUPT_MESSAGE => Verdict::Again { unknown: false, elsewhere: false },
            ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::REQUEST_TIMED_OUT
            | ErrorCode::NETWORK_EXCEPTION => Verdict::Again { unknown: true, elsewhere: true },
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            | ErrorCode::UNKNOWN_PRODUCER_ID
            | ErrorCode::INVALID_PRODUCER_EPOCH => Verdict::OutOfOrder,
            ErrorCode::MESSAGE_TOO_LARGE => Verdict::TooLarge,
            ErrorCode::UNKNOWN_SERVER_ERROR => Verdict::Lost,
            other if other.retriable() => Verdict::Again { unknown: true, elsewhere: true },
            _ => Verdict::Refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_change_after_the_append_leaves_the_outcome_unknown() {
        let again = |unknown| Verdict::Again { unknown, elsewhere: true };
        assert_eq!(Verdict::of(ErrorCode::NOT_LEADER_OR_FOLLOWER, Acks::All, false), again(true));
        assert_eq!(Verdict::of(ErrorCode::NOT_LEADER_OR_FOLLOWER, Acks::Leader, true), again(true));
        assert_eq!(
            Verdict::of(ErrorCode::NOT_LEADER_OR_FOLLOWER, Acks::Leader, false),
            again(false)
        );
    }

    #[test]
    fn not_enough_replicas_is_certain_only_before_the_append() {
        let before = Verdict::of(ErrorCode::NOT_ENOUGH_REPLICAS, Acks::All, false);
        let after = Verdict::of(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND, Acks::All, true);
        assert!(matches!(before, Verdict::Again { unknown: false, .. }));
        assert!(matches!(after, Verdict::Again { unknown: true, .. }));
    }
}
