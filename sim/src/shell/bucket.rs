//! The simulated bucket as a node's remote storage. A task takes the place of a thread of the store.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quipu_net::RemoteStorage;
use quipu_storage::remote::store::{ObjectStore, RemoteResult};
use tokio::time::sleep;

use super::stage::Stage;
use crate::bucket::SimBucket;

/// One node's access to the bucket of the run.
pub(super) struct NodeBucket {
    pub(super) stage: Arc<Stage>,
    pub(super) bucket: SimBucket,
}

impl NodeBucket {
    fn now(&self) -> &SimBucket {
        self.bucket.at(self.stage.now())
    }
}

impl RemoteStorage for NodeBucket {
    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        let delay = Duration::from_micros(self.bucket.delay());

        drop(tokio::spawn(async move {
            sleep(delay).await;
            work();
        }));
    }
}

impl ObjectStore for NodeBucket {
    fn put(&self, key: &str, parts: &[Bytes]) -> RemoteResult<()> {
        self.now().put(key, parts)
    }

    fn put_if_absent(&self, key: &str, bytes: Bytes) -> RemoteResult<bool> {
        self.now().put_if_absent(key, bytes)
    }

    fn get(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes> {
        self.now().get(key, range)
    }

    fn list(&self, directory: &str, after: Option<&str>, most: usize) -> RemoteResult<Vec<String>> {
        self.now().list(directory, after, most)
    }

    fn delete(&self, keys: &[String]) -> RemoteResult<()> {
        self.now().delete(keys)
    }
}

impl fmt::Debug for NodeBucket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the simulated bucket")
    }
}
