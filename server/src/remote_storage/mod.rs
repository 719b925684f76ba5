//! The remote storage of a broker or a restore: an S3 bucket or a directory, through `object_store`.

mod credentials_file;
mod directory;
pub(crate) mod error;
mod http_client;
mod location;
mod s3;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore as _, ObjectStoreExt, PutMode, PutPayload};
use quipu_base::config::Settings;
use quipu_base::config::remote::{AccessKeys, REMOTE_URL};
use quipu_disk::platform;
use quipu_net::RemoteStorage;
use quipu_storage::remote::store::{ObjectRange, ObjectStore, RemoteError, RemoteResult};
use tokio::runtime::Runtime;

use self::directory::Listing;
use self::error::{ENDPOINT, StoreError, asks_for_checksum, explain};
use self::location::Location;
use self::s3::S3Client;
use crate::free_memory;

const TIMEOUT: &str = "quipu.remote.request.timeout.ms";
/// A transfer may take as long as at this rate, besides the time limit of a request.
const SLOWEST_BYTES_A_SECOND: u64 = 256 << 10;
const DELETES_AT_ONCE: usize = 16;
/// How much nicer the threads of a broker's store are than its others. They still get a tenth of a
/// busy processor.
const NICENESS: i32 = 10;
/// How long a thread waits for its next job. The allocator keeps a thread's freed buffers until the
/// thread is busy again or ends, and occasional jobs would keep a dozen threads alive.
const IDLE_TIME: Duration = Duration::from_millis(100);

/// The objects under a URL.
#[derive(Debug)]
pub(crate) struct Bucket {
    client: Client,
    location: Location,
    /// It is never dropped: a request that hangs must not keep the process from ending.
    runtime: &'static Runtime,
    timeout: Duration,
    usage: Use,
}

#[derive(Debug)]
enum Client {
    Directory(Arc<LocalFileSystem>),
    S3(Box<S3Client>),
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

impl Use {
    /// Returns how often a request may exceed its time limit.
    fn attempts(self) -> usize {
        match self {
            Use::Broker => 1,
            Use::Probe => 2,
            Use::Restore => 5,
        }
    }
}

impl Bucket {
    /// Returns the store that the settings name, if any. It sends no request.
    pub(crate) fn open(settings: &Settings, usage: Use) -> Result<Option<Bucket>, StoreError> {
        let Some(url) = settings.get(REMOTE_URL) else { return Ok(None) };
        let location = Location::parse(url)?;
        let timeout_ms = settings.get(TIMEOUT).and_then(|ms| ms.trim().parse().ok());
        let timeout = Duration::from_millis(timeout_ms.unwrap_or(30_000));

        let client = match &location {
            Location::Directory { .. } => Client::Directory(
                LocalFileSystem::new().with_fsync(true).with_automatic_cleanup(true).into(),
            ),
            Location::S3 { bucket, .. } => {
                Client::S3(S3Client::open(settings, bucket, usage, timeout)?.into())
            }
        };

        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(2).enable_all().thread_name("quipu-remote");
        builder.thread_keep_alive(IDLE_TIME).on_thread_park(free_memory::release);
        if usage == Use::Broker {
            builder.on_thread_start(|| platform::lower_thread_priority(NICENESS));
        }
        let runtime = Box::leak(Box::new(builder.build().map_err(StoreError::Threads)?));

        Ok(Some(Bucket { client, location, runtime, timeout, usage }))
    }

    fn path(&self, key: &str) -> Path {
        self.location.prefix().parts().chain(Path::from(key).parts()).collect()
    }

    fn store(&self) -> Arc<dyn object_store::ObjectStore> {
        match &self.client {
            Client::Directory(files) => files.clone(),
            Client::S3(client) => client.current(),
        }
    }

    /// Runs a request that transfers so many bytes. A restore repeats one that exceeds its time limit.
    async fn within<T>(
        &self,
        key: &str,
        bytes: u64,
        request: impl AsyncFn() -> object_store::Result<T>,
    ) -> RemoteResult<T> {
        let limit = self.timeout + Duration::from_millis(bytes * 1000 / SLOWEST_BYTES_A_SECOND);
        let name_key = |error| match error {
            RemoteError::Unavailable(why) if self.usage == Use::Restore => {
                RemoteError::Unavailable(format!("{key}: {why}"))
            }
            other => other,
        };

        for _ in 0..self.usage.attempts() {
            if let Ok(result) = tokio::time::timeout(limit, request()).await {
                return result.map_err(|error| name_key(explain(key, &error)));
            }
        }

        let why = format!("the store has not answered within {} s ({TIMEOUT})", limit.as_secs());
        Err(name_key(RemoteError::Unavailable(why)))
    }

    async fn read(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes> {
        let path = self.path(key);

        if let Some(range) = range {
            let get = async || self.store().get_range(&path, range.clone()).await;
            return self.within(key, range.end - range.start, get).await.map(in_own_memory);
        }

        // Only the answer tells how long its body may take.
        let found = self.within(key, 0, async || self.store().get(&path).await).await?;
        let size = found.meta.size;
        let first = Cell::new(Some(found));
        let body = async || match first.take() {
            Some(found) => found.bytes().await,
            None => self.store().get(&path).await?.bytes().await,
        };
        self.within(key, size, body).await
    }

    async fn write(
        &self,
        key: &str,
        payload: &PutPayload,
        mode: PutMode,
    ) -> object_store::Result<()> {
        let path = self.path(key);
        let put = async || {
            self.store().put_opts(&path, payload.clone(), mode.clone().into()).await.map(drop)
        };

        match (put().await, &self.client) {
            (Err(error), Client::S3(client)) if asks_for_checksum(&error) => {
                client.send_checksums();
                put().await
            }
            (result, _) => result,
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
        let mut body = self.store().get_opts(&self.path(key), options).await?.into_stream();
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
            Some(after) => self.store().list_with_offset(Some(&directory), &self.path(after)),
            None => self.store().list(Some(&directory)),
        };

        let prefix = self.location.prefix().as_ref();
        let relative =
            |path: &Path| path.as_ref()[prefix.len()..].trim_start_matches('/').to_owned();
        objects.take(most).map_ok(|object| relative(&object.location)).try_collect().await
    }
}

/// Copies a short body, which may be a slice of a connection's much larger buffer. The cache of
/// downloads counts only the slice.
fn in_own_memory(body: Bytes) -> Bytes {
    if body.len() <= quipu_http::client::BUFFER_BYTES {
        Bytes::copy_from_slice(&body)
    } else {
        body
    }
}

impl ObjectStore for Bucket {
    fn put(&self, key: &str, parts: &[Bytes]) -> RemoteResult<()> {
        let payload: PutPayload = parts.iter().cloned().collect();
        let bytes = payload.content_length() as u64;
        let put = async || self.write(key, &payload, PutMode::Overwrite).await;

        self.runtime.block_on(self.within(key, bytes, put))
    }

    fn put_if_absent(&self, key: &str, bytes: Bytes) -> RemoteResult<bool> {
        let payload = PutPayload::from(bytes);
        let put = async || match self.write(key, &payload, PutMode::Create).await {
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            result => result.map(|()| true),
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
        let read = async || match self.location {
            Location::Directory { .. } => self.store().get_ranges(&path, &ranges).await,
            Location::S3 { .. } => self.read_pieces(key, position..end, sizes).await,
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
                let page = async || self.list_bucket(directory, after, most).await;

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
            .within(key, 0, async || self.store().delete(&self.path(key)).await)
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

    fn set_keys(&self, keys: Option<AccessKeys>) {
        if let Client::S3(client) = &self.client {
            client.set_keys(keys);
        }
    }
}
