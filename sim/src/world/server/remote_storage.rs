//! The work of a broker in the bucket: its orders, and the reads that its disk cannot serve.

use std::cell::RefCell;
use std::sync::Arc;

use quipu_base::caller::Caller;
use quipu_core::exchange::downloads::{Download, RemoteRange};
use quipu_core::exchange::records;
use quipu_protocol::ids::{ConnId, LogRange};
use quipu_protocol::wire;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_remote::{ends, sweep};
use quipu_replicas::Location;
use quipu_step::interface::{Input, Request};
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

use super::{Around, Server};
use crate::world::event::{Event, Read, RemoteEvent, ServerEvent};
use crate::world::event_queue::{EventQueue, Moment};

/// How often a read asks the cache: for the index, for the block, and for the result.
const DOWNLOADS_A_READ: usize = 3;
/// The connection of the requests that the world makes itself. Their responses are dropped.
const NO_CONNECTION: ConnId = ConnId(u64::MAX);

/// Reads from the tier that has the records.
pub(super) struct EitherTier<'a> {
    server: &'a Server,
    now: Moment,
    /// The reports of downloads for the broker.
    reports: RefCell<Vec<Input>>,
    /// The downloads in advance.
    ahead: RefCell<Vec<Download>>,
}

impl EitherTier<'_> {
    pub(super) fn new(server: &Server, now: Moment) -> EitherTier<'_> {
        EitherTier { server, now, reports: RefCell::default(), ahead: RefCell::default() }
    }

    /// Reads a range. The read has waited for the downloads that it needs itself.
    pub(super) fn read(&self, range: LogRange) -> Result<Chunks, ReadError> {
        let process = self.server.process.as_ref().expect("only a process reads");
        let location = process.broker.locate(range.log, range.from);
        if location == Location::Local {
            return process.reader.of(range.log, |reader| reader.read(range));
        }

        let most_downloads = process.broker.remote_config().downloads_at_once;
        let asked = [RemoteRange { range, location, most_downloads }];
        let now = self.server.clock.at(self.now).mono;
        let mut cache = process.downloads.borrow_mut();

        for _ in 0..DOWNLOADS_A_READ {
            let (mut arrived, due) = cache.ask(now, &asked, &());
            let mut due = due.into_iter();
            let arrived = arrived.pop().flatten();
            let needed = arrived.is_none().then(|| due.next()).flatten();
            self.ahead.borrow_mut().extend(due);

            if let Some(arrived) = arrived {
                let (result, finished) = arrived.take(&range);
                finished.into_iter().for_each(|block| cache.finished(now, block));
                return result;
            }

            let Some(needed) = needed else { break };
            let downloaded = needed.run(self.server.bucket.at(self.now));
            self.reports.borrow_mut().extend(cache.arrived(now, downloaded).1);
        }
        Err(ReadError::Remote("the download takes longer".into()))
    }

    /// Starts the downloads in advance, and returns the reports for the broker.
    pub(super) fn end(self, queue: &mut EventQueue<Event>) -> Vec<Input> {
        for download in self.ahead.into_inner() {
            self.server.plan_remote(queue, RemoteEvent::Downloads(download.into()));
        }
        self.reports.into_inner()
    }
}

impl Server {
    /// Plans the next stage of work in the bucket.
    pub(super) fn plan_remote(&self, queue: &mut EventQueue<Event>, event: RemoteEvent) {
        self.plan(queue, self.bucket.delay(), ServerEvent::Remote(event));
    }

    /// Passes the request of an operator to the broker.
    pub(in crate::world) fn submit(&mut self, around: &mut Around<'_>, request: wire::Request) {
        let to = Caller { conn: NO_CONNECTION, seq: self.turn };
        let version_flags = VersionFlags::default();

        self.step(
            around,
            [Input::Request {
                to,
                from: Arc::default(),
                version_flags,
                request: Request::Api(request),
            }],
        );
    }

    /// Returns how much longer a read takes because it needs the bucket, in microseconds.
    pub(super) fn download_delay(&mut self, read: &Read) -> u64 {
        let Some(process) = &mut self.process else { return 0 };
        let is_remote =
            |range: &LogRange| process.broker.locate(range.log, range.from) != Location::Local;

        let downloads = match read {
            Read::Share(_, range) => is_remote(range),
            Read::Answer(conn) => {
                let answer = process.sessions.get_mut(conn).and_then(|it| it.replies.front());
                answer.is_some_and(|it| records::ranges(it).any(is_remote))
            }
            Read::Load(..) | Read::DeadLetters(..) | Read::Look(..) => false,
        };
        if downloads { self.bucket.delay() } else { 0 }
    }

    pub(super) fn remote(&mut self, around: &mut Around<'_>, event: RemoteEvent) {
        let Some(process) = &self.process else { return };
        let bucket = self.bucket.at(around.queue.now());

        match event {
            RemoteEvent::Runs(job, order) => {
                let result = Box::new(order.run(bucket, &process.reader));
                self.plan_remote(around.queue, RemoteEvent::Ends(job, result));
            }
            RemoteEvent::Sweeps(order) => {
                let swept = sweep::run(bucket, &order);

                around.watch.swept(&process.broker);
                self.plan_remote(around.queue, RemoteEvent::Swept(swept.into()));
            }
            RemoteEvent::Swept(swept) => self.step(around, [Input::Swept(swept)]),
            RemoteEvent::Saves(order) => {
                let saved = ends::save(bucket, &process.reader, &order);
                self.plan_remote(around.queue, RemoteEvent::Saved(saved.into()));
            }
            RemoteEvent::Saved(saved) => self.step(around, [Input::EndsSaved(saved)]),
            RemoteEvent::Downloads(download) => {
                let now = self.clock.at(around.queue.now()).mono;
                let (_, reports) =
                    process.downloads.borrow_mut().arrived(now, download.run(bucket));
                self.step(around, reports);
            }
            RemoteEvent::Ends(job, result) => {
                self.step(around, [Input::RemoteDone { job, result: *result }])
            }
            RemoteEvent::Searches(lookup, search) => {
                let result = search.run(bucket).map_err(|why| ReadError::Remote(why.to_string()));
                self.step(around, [Input::Looked { lookup, result }]);
            }
        }
    }
}
