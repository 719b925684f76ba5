//! Claims about histories: what must be true of everything that clients did and saw, checked at the
//! end of a run.

pub mod acknowledged_records_stay;
pub mod altered_configs_stay;
pub mod committed_offsets;
pub mod deleted_keys_stay_deleted;
pub mod idempotent_records_once;
pub mod intact_partitions_are_read;
pub mod list_offsets;
pub mod reads_without_gaps;
pub mod records_in_send_order;
pub mod records_unchanged;
pub mod schema_ids_stay;
pub mod transactions;
pub mod well_behaved_clients;
pub mod wrong_clocks_delete_nothing;

use crate::claims::Verdict;
use crate::history::History;

/// A claim about a history.
pub struct HistoryClaim {
    /// The id that a failure prints, as `H1`.
    pub id: &'static str,
    /// The claim in one sentence.
    pub says: &'static str,
    /// Checks a history.
    pub check: fn(&History) -> Verdict,
}

/// All claims about histories.
pub const ALL: [HistoryClaim; 16] = [
    HistoryClaim {
        id: "H8",
        says: "what is read is what was written",
        check: records_unchanged::check,
    },
    HistoryClaim {
        id: "H1",
        says: "an acknowledged record is never lost",
        check: acknowledged_records_stay::check,
    },
    HistoryClaim {
        id: "H18",
        says: "a partition with an intact replica can be read to its end",
        check: intact_partitions_are_read::check,
    },
    HistoryClaim {
        id: "H2",
        says: "of a transaction, all records are visible or none",
        check: transactions::are_atomic,
    },
    HistoryClaim {
        id: "H3",
        says: "read_committed returns only committed records, and returns each once",
        check: transactions::only_committed_is_read,
    },
    HistoryClaim {
        id: "H6",
        says: "an input is processed in exactly one committed transaction",
        check: transactions::inputs_are_processed_once,
    },
    HistoryClaim {
        id: "H5",
        says: "an idempotent producer's record is written once",
        check: idempotent_records_once::check,
    },
    HistoryClaim {
        id: "H7",
        says: "a producer's records are in the order it sent them",
        check: records_in_send_order::check,
    },
    HistoryClaim {
        id: "H9",
        says: "readers see each partition in order and without a gap",
        check: reads_without_gaps::check,
    },
    HistoryClaim {
        id: "H10",
        says: "ListOffsets agrees with the records that were written before",
        check: list_offsets::check,
    },
    HistoryClaim {
        id: "H13",
        says: "an acknowledged config change stays in effect on every broker",
        check: altered_configs_stay::check,
    },
    HistoryClaim {
        id: "H14",
        says: "a committed offset is the newest one, and skips no record",
        check: committed_offsets::check,
    },
    HistoryClaim {
        id: "H15",
        says: "clients that behave badly do not disturb others",
        check: well_behaved_clients::check,
    },
    HistoryClaim {
        id: "H16",
        says: "a wrong clock deletes no records",
        check: wrong_clocks_delete_nothing::check,
    },
    HistoryClaim {
        id: "H17",
        says: "a deleted key of a compacted topic does not come back",
        check: deleted_keys_stay_deleted::check,
    },
    HistoryClaim {
        id: "H19",
        says: "an answered schema id is never lost, changed or used again, and is found at once",
        check: schema_ids_stay::check,
    },
];

#[cfg(test)]
pub(crate) mod tests {
    use quipu_client::TopicPartition;

    use crate::history::{Fate, FinalLog, Sent};

    /// Returns a record that user 1 sent.
    pub(crate) fn sent(fate: Fate) -> Sent {
        Sent {
            by: (1, 0),
            partition: TopicPartition::new("t", 0),
            idempotent: true,
            acks: -1,
            in_flight: 5,
            repeats: false,
            timestamp: 0,
            at: 0,
            done_at: 1,
            fate,
        }
    }

    /// Returns a log with these records, given by offset and number.
    pub(crate) fn log(start: i64, records: &[(i64, u64)]) -> FinalLog {
        FinalLog {
            start,
            records: records.iter().map(|(offset, number)| (*offset, *number, 0)).collect(),
            ..FinalLog::default()
        }
    }
}
