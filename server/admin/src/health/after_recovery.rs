//! Compares the coordinators with the partitions after a restore or a recovery of the quorum, since
//! their logs may be from different times.
//!
//! This asks for all producers and all groups. So it is done only for a day, and while retention and
//! compaction are paused.

use std::borrow::Cow;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quipu_base::health::code::Code;
use quipu_base::health::finding::{Finding, finding, partitions};
use quipu_base::health::problem::Problem;
use quipu_client::TopicPartition;
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::broker_reports::BrokerReport;
use crate::cluster_view::ClusterView;
use crate::connection::Connection;
use crate::error::AdminError;
use crate::hanging_transactions::{self, OpenTransaction};
use crate::truncated_offsets::{self, TruncatedOffset};

/// How long after a restore the logs are compared.
const COMPARED_FOR: Duration = Duration::from_hours(24);

/// What is compared, and the ACLs that the user needs for that.
struct Check {
    of: &'static str,
    needs: &'static str,
}

const TRANSACTIONS: Check =
    Check { of: "transactions", needs: "Read on all topics and Describe on all transactional ids" };
const OFFSETS: Check = Check { of: "offsets of groups", needs: "Describe on all groups" };

/// Returns a finding for each transaction that hangs, and each committed offset of lost records.
pub(super) async fn mismatches(
    cluster: &Connection,
    view: &ClusterView,
    metadata: &MetadataResponse,
) -> Vec<Finding> {
    let is_due = view.reports.values().any(|report| may_mismatch(report, SystemTime::now()));

    // Without its leader a partition cannot be compared, and health has a problem anyway.
    let is_served = |leader: i32| leader >= 0 && !view.silent.contains_key(&leader);
    if !is_due || !partitions(metadata).all(|(_, part)| is_served(part.leader_id)) {
        return Vec::new();
    }

    let transactions = match hanging_transactions::find(cluster, metadata).await {
        Ok(found) => {
            let omission = found.omission.map(|error| unchecked(&TRANSACTIONS, &error));
            found.transactions.iter().map(hangs).chain(omission).collect()
        }
        Err(error) => vec![unchecked(&TRANSACTIONS, &error)],
    };
    let offsets = match truncated_offsets::find(cluster, metadata).await {
        Ok(found) => found.iter().map(skips_records).collect(),
        Err(error) => vec![unchecked(&OFFSETS, &error)],
    };

    [transactions, offsets].concat()
}

fn may_mismatch(report: &BrokerReport, now: SystemTime) -> bool {
    let restored_at = report.restored_at_ms.map(|ms| Duration::from_millis(ms.unsigned_abs()));
    let since_epoch = now.duration_since(UNIX_EPOCH).unwrap_or_default();

    restored_at.is_some_and(|at| since_epoch < at + COMPARED_FOR)
        || report.status.as_ref().is_some_and(|it| it.problems.contains(&Problem::CleanupPaused))
}

fn hangs(open: &OpenTransaction) -> Finding {
    let TopicPartition { topic, partition } = &open.partition;
    let start = open.producer.current_txn_start_offset;
    let flags = format!("--topic {topic} --partition {partition} --start-offset {start}");
    let text = format!(
        "{topic}-{partition}: consumers with read_committed stop at offset {start}, because no \
         coordinator knows the transaction there. Read its records. End it with `quipu txn commit \
         {flags}` if its producer has committed it, and otherwise with `quipu txn abort {flags}`"
    );

    about(&open.partition, Code::TransactionHangs, text)
}

fn skips_records(offset: &TruncatedOffset) -> Finding {
    let TruncatedOffset { group, committed, resume_at, .. } = offset;
    let TopicPartition { topic, partition } = &offset.partition;
    // The command is pasted into a shell, and a group may have any name.
    let group = shlex::try_quote(group).unwrap_or(Cow::Borrowed("GROUP"));
    let text = format!(
        "{topic}-{partition} has lost its records from offset {resume_at} on, so group {group} \
         would skip new ones up to its offset {committed}. Stop the group, and run `quipu group \
         reset-offsets {group} --topic {topic} --partition {partition} --to {resume_at}`"
    );

    about(&offset.partition, Code::OffsetBeyondLog, text)
}

fn about(of: &TopicPartition, code: Code, text: String) -> Finding {
    let partitions = vec![(of.topic.to_string(), of.partition)];

    Finding { partitions, ..finding(code, Vec::new(), text) }
}

fn unchecked(check: &Check, error: &AdminError) -> Finding {
    let Check { of, needs } = check;

    if error.is_denial() {
        let text = format!(
            "not authorized to check the {of} after the restore: this user needs ACLs for {needs}"
        );
        return finding(Code::NotAuthorized, Vec::new(), text);
    }

    let text = format!("the {of} are not checked after the recovery: {error}");
    finding(Code::RecoveryUnchecked, Vec::new(), text)
}

#[test]
fn logs_are_compared_for_a_day_after_a_restore() {
    let restored = BrokerReport { restored_at_ms: Some(1_000), ..BrokerReport::default() };
    let after = |hours| UNIX_EPOCH + Duration::from_hours(hours);

    assert!(may_mismatch(&restored, after(23)));
    assert!(!may_mismatch(&restored, after(25)));
    assert!(!may_mismatch(&BrokerReport::default(), after(1)));
}
