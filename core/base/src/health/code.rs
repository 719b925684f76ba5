//! The codes of all problems and notes. Their names are stable: scripts, metrics and alerts use them.

/// How urgent a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// Clients fail, or records are lost or in danger.
    Critical,
    /// The cluster has less redundancy than it should, or a task makes no progress.
    Warning,
    /// It is worth knowing, and the cluster is healthy.
    Note,
}

impl Severity {
    /// Returns the word for programs.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

macro_rules! codes {
    ($($(#[doc = $doc:literal])* $code:ident: $name:literal, $severity:ident, $remedy:literal;)*) => {
        /// The kind of a finding. Causes come before the effects that they may have.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Code {
            $($(#[doc = $doc])* $code,)*
        }

        impl Code {
            /// All codes.
            pub const ALL: &[Code] = &[$(Code::$code,)*];

            /// Returns the name for programs.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Code::$code => $name,)*
                }
            }

            /// Returns what it means, in a sentence.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Code::$code => concat!($($doc),*).trim_start(),)*
                }
            }

            /// Returns how urgent it is.
            pub fn severity(self) -> Severity {
                match self {
                    $(Code::$code => Severity::$severity,)*
                }
            }

            /// Returns what to do. The text of a finding says it for the case at hand.
            pub fn remedy(self) -> &'static str {
                match self {
                    $(Code::$code => $remedy,)*
                }
            }
        }
    };
}

codes! {
    /// The metadata quorum has no leader.
    QuorumUnknown: "quorum_unknown", Critical,
        "Start a majority of the voters, and let them reach each other.";
    /// A disk needs longer than `quipu.disk.timeout.ms`.
    DiskStalled: "disk_stalled", Critical,
        "Check the volume.";
    /// A log directory has failed or is missing.
    LogDirOffline: "log_dir_offline", Critical,
        "Repair or mount its disk and restart the broker, or declare it replaced.";
    /// A disk is below `quipu.disk.reserve.bytes`.
    DiskFull: "disk_full", Critical,
        "Free some space, delete topics or shorten their retention.";
    /// No controller answers a broker.
    BrokerCutOff: "broker_cut_off", Critical,
        "Check the network between the broker and the voters.";
    /// A broker is down or fenced.
    BrokerMissing: "broker_missing", Warning,
        "Start it, or decommission it if it is gone for good.";
    /// A broker does not answer at its advertised address.
    BrokerUnreachable: "broker_unreachable", Warning,
        "Start it, or correct advertised.listeners.";
    /// Two running brokers do not reach each other.
    LinkDown: "link_down", Critical,
        "Check the network between the two, and their peer addresses.";
    /// Reads or writes of a log keep failing.
    LogFailing: "log_failing", Critical,
        "Check the disk, its free space and the limit on open files.";
    /// A log has damaged records.
    LogDamaged: "log_damaged", Critical,
        "Let its other replicas run, so that it is copied again. Without any, restore or \
         salvage it.";
    /// Acknowledged records are lost, or may be, and no operator has acknowledged that.
    RecordsLost: "records_lost", Critical,
        "Repeat the lost writes, and run `quipu cluster acknowledge-losses`.";
    /// A replica has committed records that its leader lacks.
    LeaderLacksRecords: "leader_lacks_records", Critical,
        "Save the directory of that replica before anything else.";
    /// Logs that may be the only copy are set aside.
    LogsSetAside: "logs_set_aside", Critical,
        "Read them with `quipu log print`, and then remove them with `quipu log remove`.";
    /// A voter does not fetch the metadata.
    VoterSilent: "voter_silent", Warning,
        "Start it, or remove its vote.";
    /// A voter does not catch up.
    VoterLags: "voter_lags", Warning,
        "Check its disk and its network.";
    /// Brokers have different `--voters`.
    VoterListsDiffer: "voter_lists_differ", Warning,
        "Give all brokers the same list.";
    /// A broker in `--voters` has no vote.
    VoterWithoutVote: "voter_without_vote", Warning,
        "Start it, or remove it from the list.";
    /// A voter is in no `--voters`.
    VoterNotListed: "voter_not_listed", Warning,
        "Add it to the list, or remove its vote.";
    /// A clock differs from the others.
    ClockWrong: "clock_wrong", Warning,
        "Set the clocks of all machines, for example with NTP.";
    /// The topic of group offsets needs more brokers.
    TooFewBrokers: "too_few_brokers", Critical,
        "Start or uncordon brokers, or lower offsets.topic.replication.factor.";
    /// The bucket fails, or lacks objects.
    RemoteStorage: "remote_storage", Warning,
        "Check the bucket and its credentials.";
    /// The cluster does not write to its bucket, since another one may own it.
    RemoteReadOnly: "remote_read_only", Warning,
        "If no other cluster uses the bucket, run `quipu bucket take-over`.";
    /// The copies in the bucket are older than the upload interval allows.
    RestorePointOld: "restore_point_old", Warning,
        "Check the bucket, the rate of uploads and open transactions.";
    /// The compaction of a log fails.
    CompactionStalled: "compaction_stalled", Warning,
        "Remove the cause that the log of the broker names, which mostly is a lack of space.";
    /// Records of a share group wait for its dead-letter topic.
    DeadLettersBlocked: "dead_letters_blocked", Warning,
        "Create or repair that topic.";
    /// A reassignment copies nothing.
    MoveStalled: "move_stalled", Warning,
        "Repair the broker that it waits for, or cancel it.";
    /// Replicas cannot leave a broker or disk that is gone or drained.
    HealingBlocked: "healing_blocked", Warning,
        "Add a broker, or free some space.";
    /// A broker answers with an error for a topic.
    TopicError: "topic_error", Warning,
        "Read the error, and the log of the broker.";
    /// A partition has no leader.
    NoLeader: "no_leader", Critical,
        "Start its brokers.";
    /// A partition has fewer in-sync replicas than `min.insync.replicas`.
    UnderMinIsr: "under_min_isr", Critical,
        "Start its brokers, or give it more replicas.";
    /// A replica is out of sync.
    UnderReplicated: "under_replicated", Warning,
        "Start its broker, or wait until it has caught up.";
    /// After a restore or a recovery, a transaction is open that no coordinator knows.
    TransactionHangs: "transaction_hangs", Critical,
        "Read its records, and end it with `quipu txn abort` or `quipu txn commit`.";
    /// After a restore or a recovery, a group has committed an offset of records that the partition lacks.
    OffsetBeyondLog: "offset_beyond_log", Critical,
        "Move it back with `quipu group reset-offsets`.";
    /// After a restore or a recovery, transactions or groups could not be compared with the partitions.
    RecoveryUnchecked: "recovery_unchecked", Warning,
        "Run `quipu cluster health` again.";
    /// Not all voters keep up.
    QuorumMargin: "quorum_margin", Note,
        "Stop no further voter.";
    /// A broker keeps records that the cluster lacks, and that may have been acknowledged.
    RecordsDiverged: "records_diverged", Note,
        "Read them with `quipu log print`, and then remove them with `quipu log remove`.";
    /// A broker keeps uncommitted records that it has truncated after a change of the leader.
    TailsKept: "tails_kept", Note,
        "Nothing: they expire. `quipu log print` reads them until then.";
    /// A broker keeps logs that have moved away, because their new replicas are not confirmed.
    LogsUnassigned: "logs_unassigned", Note,
        "Bring all replicas of these partitions in sync, and finish any upgrade.";
    /// Truncated or replaced records are set aside.
    RecordsSetAside: "records_set_aside", Note,
        "Remove them with `quipu log remove` once they are not needed.";
    /// The bucket has objects that a take-over has left out.
    RemoteLeftOut: "remote_left_out", Note,
        "Restore what you need of them, and then run `quipu bucket give-up`.";
    /// The bucket may lack records that were deleted.
    UndoIncomplete: "undo_incomplete", Note,
        "If the deletion was a mistake, check what `quipu undelete` or `quipu restore` brings back.";
    /// Not all replicas are read within `quipu.scrub.interval.ms`.
    ScrubBehind: "scrub_behind", Note,
        "Raise quipu.scrub.bytes.per.second.";
    /// Brokers differ in a setting of the cluster.
    SettingsDiffer: "settings_differ", Note,
        "Give all brokers the same setting.";
    /// Retention and compaction are paused.
    CleanupPaused: "cleanup_paused", Note,
        "Check the configs of all topics, and delete the config quipu.cleanup.paused.";
    /// A broker is in maintenance.
    InMaintenance: "in_maintenance", Note,
        "End it with `quipu cluster maintenance ID --end`.";
    /// A broker is being decommissioned.
    Decommissioning: "decommissioning", Note,
        "Complete it with `quipu cluster decommission ID`.";
    /// Replicas are being copied.
    Reassigning: "reassigning", Note,
        "Follow it with `quipu cluster reassign --list`.";
    /// A preferred leader is in sync, and does not lead.
    NotPreferredLeader: "not_preferred_leader", Note,
        "Run `quipu cluster elect`.";
    /// The user may not make a check, so the health of the cluster is unknown.
    NotAuthorized: "not_authorized", Note,
        "Give the user the ACL that the note names.";
    /// A broker of a newer release reports a problem.
    Unknown: "unknown", Warning,
        "Use the command line of that release.";
}

impl Code {
    /// Returns whether only a tool can find this, since it compares brokers or is about itself.
    pub fn needs_a_tool(self) -> bool {
        matches!(
            self,
            Code::BrokerUnreachable
                | Code::VoterListsDiffer
                | Code::TopicError
                | Code::TransactionHangs
                | Code::OffsetBeyondLog
                | Code::RecoveryUnchecked
                | Code::NotAuthorized
                | Code::Unknown
        )
    }
}
