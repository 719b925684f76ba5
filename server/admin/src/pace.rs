//! Spreads the requests about everything in a cluster over time.
//!
//! A broker handles one request at a time. One about all partitions of a large cluster would hold
//! up its producers for tens of milliseconds, and so would many small ones in a row.

use std::time::Duration;

use tokio::time::sleep;

/// The most partitions in one request.
pub const PARTITIONS_AT_ONCE: usize = 100;
/// The most topics in one request.
pub const TOPICS_AT_ONCE: usize = 25;
/// The most groups in one request.
pub const GROUPS_AT_ONCE: usize = 12;

const PAUSE: Duration = Duration::from_millis(10);

/// A series of requests.
#[derive(Debug, Default)]
pub struct Pace {
    has_begun: bool,
}

impl Pace {
    /// Waits until the next request may be sent. The first one does not wait.
    pub async fn next_request(&mut self) {
        if std::mem::replace(&mut self.has_begun, true) {
            sleep(PAUSE).await;
        }
    }
}
