//! Claims about state: what must be true of every broker after every step.
//!
//! Claims about one broker's files and steps skip a log in which a bit was flipped. They skip the
//! whole broker after lost writes, after its disk was emptied or replaced by an older copy, and
//! after damage to its metadata or to a file that all logs share. Even then, it may never serve
//! wrong records. It may refuse to start only after a fault in its metadata, or in a file that all
//! logs need.

pub mod acknowledged_is_durable;
pub mod acks_1_losses_are_reported;
pub mod acls_decide;
pub mod answers_keep_time;
pub mod backlogs_do_not_wait;
pub mod clean_checkpoint_is_last;
pub mod committed_metadata_matches;
pub mod committed_records_stay;
pub mod compaction_needs_two_segments;
pub mod controller_needs_majority;
pub mod dead_letters_arrive;
pub mod deletions_reach_the_isr;
pub mod expired_records_are_gone;
pub mod failed_disk_acknowledges_nothing;
pub mod fetch_max_wait;
pub mod fetches_begin_at_their_offset;
pub mod high_watermark_never_falls;
pub mod isr_among_replicas;
pub mod isr_has_committed;
pub mod keys_have_newest_values;
pub(crate) mod last_copies_stay;
pub mod last_stable_offset;
pub mod latest_offset_is_committed;
pub mod leaders_have_committed;
pub mod log_offsets_in_order;
pub mod logs_stay_on_their_disk;
pub mod losses_have_a_cause;
pub mod losses_stay_reported;
pub mod markers_follow_decisions;
pub mod metadata_committed_by_majority;
pub mod metadata_image_matches_log;
pub mod min_insync_replicas;
pub mod new_topics_get_copies;
pub mod no_endless_repetition;
pub mod no_false_losses;
pub mod no_false_sequence_gaps;
pub mod offset_commit_needs_generation;
pub mod offsets_are_dense;
pub mod one_controller_per_epoch;
pub mod one_group_member_per_partition;
pub mod one_response_per_request;
pub mod one_vote_per_epoch;
pub mod partitions_are_released;
pub mod producer_sequences;
pub mod producer_state_matches_log;
pub mod protections_stay;
pub mod quorum_epoch_never_falls;
pub mod reads_below_high_watermark;
pub mod recovery_is_idempotent;
pub mod replicas_match;
pub mod reserve_is_kept;
pub mod retention_and_delete_records;
pub mod share_deliveries;
