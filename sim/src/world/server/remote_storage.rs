//! The work of a broker in the bucket: its orders, and the reads that its disk cannot serve.

use std::cell::RefCell;

use quipu_core::broker::Location;
use quipu_core::broker::interface::Input;
use quipu_core::exchange::records;
use quipu_core::ids::{LoadId, LogRange, LookupId};
use quipu_core::storage::error::ReadError;
use quipu_core::storage::reader::Chunks;
use quipu_core::storage::remote::orders::RemoteOrder;
use quipu_core::storage::remote::read::RemoteLookup;

use super::{Around, Server};
use crate::world::event::{Event, Read, RemoteEvent, ServerEvent};
use crate::world::event_queue::{EventQueue, Moment};

/// Reads from the tier that has the records.
pub(super) struct EitherTier<'a> {
    server: &'a Server,
    now: Moment,
    /// The reports of downloads for the broker.
    downloads: RefCell<Vec<Input>>,
}

impl EitherTier<'_> {
    pub(super) fn new(server: &Server, now: Moment) -> EitherTier<'_> {
        EitherTier { server, now, downloads: RefCell::default() }
    }

    pub(super) fn read(&self, range: LogRange) -> Result<Chunks, ReadError> {
        let process = self.server.process.as_ref().expect("only a process reads");

        let object = match process.broker.locate(range.log, range.from) {
            Location::Local => return process.reader.of(range.log, |reader| reader.read(range)),
            Location::Unavailable(why) => return Err(ReadError::Remote(why.to_owned())),
            Location::Remote { object, .. } => Box::new(object),
        };
        let chunks = object.read(self.server.bucket.at(self.now), &range);

        let result = chunks.clone().map(|chunks| chunks.bytes.iter().map(|it| it.len()).sum());
        self.downloads.borrow_mut().push(Input::Downloaded { object, position: 0, result });
        chunks.map_err(|why| ReadError::Remote(why.to_string()))
    }

    pub(super) fn into_reports(self) -> Vec<Input> {
        self.downloads.into_inner()
    }
}

impl Server {
    pub(super) fn plan_order(
        &self,
        queue: &mut EventQueue<Event>,
        job: LoadId,
        order: Box<RemoteOrder>,
    ) {
        self.plan(queue, self.bucket.delay(), ServerEvent::Remote(RemoteEvent::Runs(job, order)));
    }

    pub(super) fn plan_search(
        &self,
        queue: &mut EventQueue<Event>,
        lookup: LookupId,
        search: Box<RemoteLookup>,
    ) {
        let event = ServerEvent::Remote(RemoteEvent::Searches(lookup, search));
        self.plan(queue, self.bucket.delay(), event);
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
                let ends = ServerEvent::Remote(RemoteEvent::Ends(job, result));
                self.plan(around.queue, bucket.delay(), ends);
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
