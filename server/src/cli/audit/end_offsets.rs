//! Finds where the partitions of a topic end. An audit often follows a fault, so this waits for
//! elections.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::offsets::{END, offsets_at};
use quipu_admin::topics;
use tokio::time::{Instant, sleep};

/// The pause before the next attempt.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Returns the end offset of each partition. Retriable errors are retried until the timeout.
pub(super) async fn wait_for(
    admin: &Connection,
    topic: &str,
    timeout: Duration,
) -> Result<BTreeMap<i32, i64>, AdminError> {
    let deadline = Instant::now() + timeout;

    loop {
        match request(admin, topic).await {
            Err(error) if is_retriable(&error) && Instant::now() < deadline => {
                sleep(RETRY_BACKOFF).await;
            }
            result => return result,
        }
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
