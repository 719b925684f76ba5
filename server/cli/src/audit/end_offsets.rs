//! Finds where the partitions of a topic end. An audit often follows a fault, so this waits for
//! elections.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::offsets::{END, offsets_at};
use quipu_admin::topics;
use quipu_admin::transactions::{self, TransactionFilter};
use tokio::time::{self, Instant, sleep};

/// The pause before the next attempt.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// How long an attempt may take. A leader that hangs never answers, and is replaced meanwhile.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the end offset of each partition. Attempts are repeated until the timeout. The last one
/// may take as long as any request, so that a slow cluster is served and a failure has its cause.
pub(super) async fn wait_for(
    admin: &Connection,
    topic: &str,
    timeout: Duration,
) -> Result<BTreeMap<i32, i64>, AdminError> {
    let deadline = Instant::now() + timeout;

    while Instant::now() < deadline {
        match time::timeout(ATTEMPT_TIMEOUT, request(admin, topic)).await {
            Ok(Err(error)) if is_retriable(&error) => sleep(RETRY_BACKOFF).await,
            Ok(result) => return result,
            Err(_elapsed) => {}
        }
    }

    request(admin, topic).await
}

/// Waits until the transactions that are decided now have all their markers, if they can be listed.
pub(super) async fn wait_for_markers(admin: &Connection, timeout: Duration) {
    let deadline = Instant::now() + timeout;
    let states = vec!["PrepareCommit".to_owned(), "PrepareAbort".to_owned()];
    let mut filter = TransactionFilter { states, ..TransactionFilter::default() };

    while Instant::now() < deadline
        && let Ok(decided) = transactions::list(admin, filter.clone()).await
        && !decided.values.is_empty()
    {
        filter.producer_ids = decided.values.iter().map(|(_, it)| it.producer_id).collect();
        sleep(RETRY_BACKOFF).await;
    }
}

async fn request(admin: &Connection, topic: &str) -> Result<BTreeMap<i32, i64>, AdminError> {
    let topic = topics::find(admin, topic).await?;
    let partitions: Vec<i32> = topic.partitions.iter().map(|it| it.partition_index).collect();

    offsets_at(admin, &topic, &partitions, END).await
}

fn is_retriable(error: &AdminError) -> bool {
    match error {
        AdminError::NoLeader { .. } => true,
        AdminError::Metadata(cause)
        | AdminError::Topic { cause, .. }
        | AdminError::Offsets { cause, .. } => cause.code.retriable(),
        _ => false,
    }
}
