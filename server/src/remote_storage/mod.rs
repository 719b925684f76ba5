//! The remote storage of a broker or a restore: an S3 bucket or a directory, through `object_store`.

mod directory;
pub(crate) mod error;
mod http_client;
mod location;
mod s3;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore as _, ObjectStoreExt, PutMode, PutPayload};
use quipu_core::config::Settings;
use quipu_core::config::remote::REMOTE_URL;
use quipu_core::storage::remote::store::{ObjectRange, ObjectStore, RemoteError, RemoteResult};
use quipu_disk::platform;
use quipu_net::RemoteStorage;
use tokio::runtime::Runtime;

use self::directory::Listing;
use self::error::{ENDPOINT, StoreError, explain};
use self::location::Location;

const TIMEOUT: &str = "quipu.remote.request.timeout.ms";
/// A transfer may take as long as at this rate, besides the time limit of a request.
const SLOWEST_BYTES_A_SECOND: u64 = 256 << 10;
const DELETES_AT_ONCE: usize = 16;
/// How much nicer the threads of a broker's store are than its others. They still get a tenth of a
/// busy processor.
const NICENESS: i32 = 10;

/// The objects under a URL.
#[derive(Debug)]
pub(crate) struct Bucket {
    store: Arc<dyn object_store::ObjectStore>,
    location: Location,
    /// It is never dropped: a request that hangs must not keep the process from ending.
    runtime: &'static Runtime,
    timeout: Duration,
    usage: Use,
}

/// What a store is opened for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use {
    /// A broker tries failed requests again itself, and reports them meanwhile. Its live traffic goes
    /// before the work of the store.
    Broker,
    /// The first request of a restore, which reports a wrong endpoint at once.
    Probe,
    /// A restore. Hours of work may depend on a request, so it is tried until its time limit.
    Restore,
}

impl Bucket {
    /// Returns the store that the settings name, if any. It sends no request.
    pub(crate) fn open(settings: &Settings, usage: Use) -> Result<Option<Bucket>, StoreError> {
        let Some(url) = settings.get(REMOTE_URL) else { return Ok(None) };
        let location = Location::parse(url)?;
        let timeout_ms = settings.get(TIMEOUT).and_then(|ms| ms.trim().parse().ok());
        let timeout = Duration::from_millis(timeout_ms.unwrap_or(30_000));

        let store: Arc<dyn object_store::ObjectStore> = match &location {
            Location::Directory { .. } => {
                Arc::new(LocalFileSystem::new().with_fsync(true).with_automatic_cleanup(true))
            }
            Location::S3 { bucket, .. } => Arc::new(s3::open(settings, bucket, usage, timeout)?),
        };

        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(2).enable_all().thread_name("quipu-remote");
        if usage == Use::Broker {
            builder.on_thread_start(|| platform::lower_thread_priority(NICENESS));
        }
        let runtime = Box::leak(Box::new(builder.build().map_err(StoreError::Threads)?));

        Ok(Some(Bucket { store, location, runtime, timeout, usage }))
    }

    fn path(&self, key: &str) -> Path {
        self.location.prefix().parts().chain(Path::from(key).parts()).collect()
    }

    /// Runs a request that transfers so many bytes, within its time limit.
    async fn within<T>(
        &self,
        key: &str,
        bytes: u64,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> RemoteResult<T> {
        let limit = self.timeout + Duration::from_millis(bytes * 1000 / SLOWEST_BYTES_A_SECOND);

        match tokio::time::timeout(limit, request).await {
            Ok(result) => result.map_err(|error| explain(key, &error)),
            Err(_) => Err(RemoteError::Unavailable(format!(
                "the store has not answered within {} s ({TIMEOUT})",
                limit.as_secs()
            ))),
        }
    }

    async fn read(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes> {
        let path = self.path(key);

        match range {
            Some(range) => {
                let bytes = range.end - range.start;
                self.within(key, bytes, self.store.get_range(&path, range)).await
            }
            None => {
                let found = self.within(key, 0, self.store.get(&path)).await?;
                self.within(key, found.meta.size, found.bytes()).await
            }
        }
    }

    /// Each piece gets its own memory, so that it can be freed without the others.
    async fn read_pieces(
        &self,
        key: &str,
        range: Range<u64>,
        sizes: &[usize],
    ) -> object_store::Result<Vec<Bytes>> {
        let options = GetOptions { range: Some(range.into()), ..GetOptions::default() };
        let mut body = self.store.get_opts(&self.path(key), options).await?.into_stream();
        let mut chunk = Bytes::new();
        let mut pieces = Vec::new();

        for size in sizes {
            let mut piece = Vec::with_capacity(*size);

            while piece.len() < *size {
                if chunk.is_empty() {
                    let Some(next) = body.try_next().await? else { break };
                    chunk = next;
                }
                piece.extend_from_slice(&chunk.split_to(chunk.len().min(size - piece.len())));
            }
            pieces.push(piece.into());
        }
        Ok(pieces)
    }

    async fn list_bucket(
        &self,
        directory: &str,
        after: Option<&str>,
        most: usize,
    ) -> object_store::Result<Vec<String>> {
        let directory = self.path(directory);
        let objects = match after {
            Some(after) => self.store.list_with_offset(Some(&directory), &self.path(after)),
            None => self.store.list(Some(&directory)),
        };

        let prefix = self.location.prefix().as_ref();
        let relative =
            |path: &Path| path.as_ref()[prefix.len()..].trim_start_matches('/').to_owned();
        objects.take(most).map_ok(|object| relative(&object.location)).try_collect().await
    }
}

impl ObjectStore for Bucket {
    fn put(&self, key: &str, parts: &[Bytes]) -> RemoteResult<()> {
        let payload: PutPayload = parts.iter().cloned().collect();
        let bytes = payload.content_length() as u64;

        self.runtime.block_on(self.within(key, bytes, self.store.put(&self.path(key), payload)))?;
        Ok(())
    }

    fn put_if_absent(&self, key: &str, bytes: Bytes) -> RemoteResult<bool> {
        let put = async {
            match self.store.put_opts(&self.path(key), bytes.into(), PutMode::Create.into()).await {
                Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
                result => result.map(|_| true),
            }
        };

        self.runtime.block_on(self.within(key, 0, put))
    }

    fn get(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes> {
        self.runtime.block_on(self.read(key, range))
    }

    fn get_pieces(&self, key: &str, position: u64, sizes: &[usize]) -> RemoteResult<Vec<Bytes>> {
        let mut end = position;
        let range_of = |size: &usize| {
            end += *size as u64;
            end - *size as u64..end
        };
        let ranges: Vec<Range<u64>> = sizes.iter().map(range_of).collect();

        // The stream of a file comes in chunks of a few KiB.
        let path = self.path(key);
        let read = async {
            match self.location {
                Location::Directory { .. } => self.store.get_ranges(&path, &ranges).await,
                Location::S3 { .. } => self.read_pieces(key, position..end, sizes).await,
            }
        };
        self.runtime.block_on(self.within(key, end - position, read))
    }

    fn get_all(&self, wanted: &[ObjectRange]) -> Vec<RemoteResult<Bytes>> {
        let reads = wanted.iter().map(|(key, range)| self.read(key, range.clone()));
        self.runtime.block_on(join_all(reads))
    }

    fn list(&self, directory: &str, after: Option<&str>, most: usize) -> RemoteResult<Vec<String>> {
        match &self.location {
            Location::Directory { root, .. } => {
                Listing { root, tidies: self.usage == Use::Broker }.list(directory, after, most)
            }
            Location::S3 { .. } => {
                let page = self.list_bucket(directory, after, most);

                match self.runtime.block_on(self.within(directory, 0, page)) {
                    Err(RemoteError::Missing(_)) => Err(RemoteError::Unavailable(format!(
                        "the server cannot list the bucket; {ENDPOINT} must name an S3 server, \
                         without the bucket"
                    ))),
                    result => result,
                }
            }
        }
    }

    fn delete(&self, keys: &[String]) -> RemoteResult<()> {
        let delete = async |key: &String| match self
            .within(key, 0, self.store.delete(&self.path(key)))
            .await
        {
            Err(RemoteError::Missing(_)) => Ok(()),
            result => result,
        };

        let deletes = stream::iter(keys).map(&delete).buffered(DELETES_AT_ONCE);
        self.runtime.block_on(deletes.try_collect())
    }
}

impl RemoteStorage for Bucket {
    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        self.runtime.spawn_blocking(work);
    }
}
