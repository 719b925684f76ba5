//! The handles through which other parts of the broker reach the replicas. Only the router has
//! [`Replicas`] itself. A handle reads all that the router can, but changes only what it lists.

use std::ops::{Deref, Range};
use std::time::Duration;

use bytes::Bytes;
use quipu_log::log::{Appended, OutOfSequence};
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::isr::NotChanged;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::{ServingRecords, WriteId};
use quipu_protocol::ids::{BrokerId, LogId, LogRange, LookupId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;
use quipu_step::interface::Produce;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{RecoveredLog, StateFile};

use crate::Replicas;
use crate::disks::failing_logs::Access;
use crate::produce::produce_appends::Refusals;
use crate::tiered::time_search::Wanted;
use crate::waiting::delayed_answers::CommitWait;

/// Declares a trait whose methods are those of [`Replicas`] with the same names.
macro_rules! handle {
    ($(#[$doc:meta])* trait $handle:ident {
        $(fn $name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*
    }) => {
        $(#[$doc])*
        pub trait $handle {
            /// Returns the replicas, to read them.
            fn replicas(&self) -> &Replicas;

            $(
                #[doc = concat!("Calls `Replicas::", stringify!($name), "`.")]
                fn $name(&mut self, $($argument: $type),*) $(-> $result)?;
            )*
        }

        impl $handle for Replicas {
            fn replicas(&self) -> &Replicas {
                self
            }

            $(fn $name(&mut self, $($argument: $type),*) $(-> $result)? {
                Replicas::$name(self, $($argument),*)
            })*
        }

        impl Deref for dyn $handle + '_ {
            type Target = Replicas;

            fn deref(&self) -> &Replicas {
                self.replicas()
            }
        }
    };
}

handle! {
    /// What the coordinators may do with the replicas: append, replay and search, and report the reads
    /// that fail.
    trait CoordinatorLogs {
        fn access_failed(
            metadata: &Metadata, step: &mut StepContext, log: LogId, access: Access, why: &str
        ) -> Duration;
        fn answer_once_committed(metadata: &Metadata, step: &mut StepContext, waiting: CommitWait);
        fn append(
            metadata: &Metadata, step: &mut StepContext, log: LogId, batch: Batch
        ) -> Appended;
        fn append_records(
            context: RequestContext, metadata: &Metadata, request: Produce, refused: &Refusals
        );
        fn cancel_replay(log: LogId);
        fn log_damaged(step: &mut StepContext, log: LogId, why: &str);
        fn read_failed(metadata: &Metadata, step: &mut StepContext, log: LogId, why: &str);
        fn replay(metadata: &Metadata, step: &mut StepContext, log: LogId, offsets: Range<Offset>);
        fn search_by_time(metadata: &Metadata, step: &mut StepContext, wanted: Wanted) -> LookupId;
        fn shard_loaded(log: LogId);
    }
}

handle! {
    /// What membership may do with them: keep the metadata log and the files of the quorum, and tell
    /// the replicas of the controller and of a shutdown.
    trait MetadataStore {
        fn access_failed(
            metadata: &Metadata, step: &mut StepContext, log: LogId, access: Access, why: &str
        ) -> Duration;
        fn append_fetched_metadata(
            metadata: &Metadata, step: &mut StepContext, batch: &Batch
        ) -> Result<(), OutOfSequence>;
        fn begin_at_fetched_snapshot(step: &mut StepContext, at: OffsetAndEpoch);
        fn close(step: &mut StepContext, clean: bool);
        fn commit_metadata(high_watermark: Offset);
        fn create_metadata_log(step: &mut StepContext);
        fn follow_as(run: Incarnation);
        fn isr_refused(
            metadata: &Metadata, step: &mut StepContext, refused: &[(LogId, i32, NotChanged)]
        );
        fn keep_diverged_metadata(step: &mut StepContext, from: Offset) -> bool;
        fn lose_contact(
            metadata: &Metadata, step: &mut StepContext, patience: Duration
        ) -> Option<Vec<LogId>>;
        fn metadata_replayed(metadata: &Metadata);
        fn open_metadata_log(metadata: &Metadata, step: &mut StepContext, found: &RecoveredLog);
        fn prepare_for_snapshot(step: &mut StepContext);
        fn prepare_to_stop(metadata: &Metadata, step: &mut StepContext);
        fn propose_again();
        fn read_metadata_for(step: &mut StepContext, range: LogRange, serving: ServingRecords);
        fn refuse_all_writes(metadata: &Metadata, step: &mut StepContext, why: &str);
        fn regain_contact() -> bool;
        fn repeat_reports(metadata: &Metadata, now: Instant);
        fn replay(metadata: &Metadata, step: &mut StepContext, log: LogId, offsets: Range<Offset>);
        fn restart_metadata_log(step: &mut StepContext, at: OffsetAndEpoch);
        fn roll_metadata_log();
        fn set_metadata_log_aside(step: &mut StepContext);
        fn store_directory_id(step: &mut StepContext, directory_id: DirectoryId);
        fn store_election(step: &mut StepContext, write: WriteId, state: Bytes);
        fn store_flag(step: &mut StepContext, file: StateFile, is_set: bool);
        fn store_own_snapshot(step: &mut StepContext, of: OffsetAndEpoch, bytes: Bytes);
        fn store_snapshot(step: &mut StepContext, of: OffsetAndEpoch, bytes: Bytes);
        fn take_fetch_timeouts() -> Vec<BrokerId>;
        fn take_found_metadata_log() -> Option<RecoveredLog>;
        fn trim_metadata_log(step: &mut StepContext, to: Offset);
        fn truncate_metadata_log(step: &mut StepContext, to: Offset);
        fn undo_metadata_appends(step: &mut StepContext, why: &str) -> Offset;
        fn usage_asked(metadata: &Metadata, step: &mut StepContext, asked_at: Instant);
    }
}

handle! {
    /// What the copies in a bucket may do with them: free what is uploaded, and report damage.
    trait CopiedLogs {
        fn delete_if_copied(
            metadata: &Metadata, step: &mut StepContext, log: LogId
        ) -> Option<Offset>;
        fn log_damaged(step: &mut StepContext, log: LogId, why: &str);
        fn remove_deleted(step: &mut StepContext, log: LogId);
        fn scrub_now(now: Instant, log: LogId, offsets: Range<Offset>);
        fn touch(log: LogId);
        fn trim(step: &mut StepContext, log: LogId, to: Offset);
    }
}
