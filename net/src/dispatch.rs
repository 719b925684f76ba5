//! Carries out the machine's effects after its lock is released.
//!
//! A lane sends a few responses itself, because waking a thread takes longer than a write. It
//! leaves many to the network threads, because their writes would delay its next round.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quipu_base::caller::Caller;
use quipu_protocol::ids::{ConnId, LoadId, LogRange, LookupId};
use quipu_protocol::wire::Response;
use quipu_step::interface::{Effect, Input, Note};
use quipu_step::share::dead_letters::DeadLetterOrder;
use quipu_storage::compaction::progress::CleanerOrder;
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

use crate::any_reader::TimestampLookup;
use crate::connection::close_reason::CloseReason;
use crate::connection::response_writer::{self, INLINE_BYTES};
use crate::connection::state::Connection;
use crate::driver::Driver;
use crate::phase::Phase;

/// A lane sends the responses of so many connections itself. Waking another thread would take longer.
const INLINE_CONNECTIONS: usize = 2;

/// One task sends the responses of so many connections, so that they share a wake-up.
const CONNECTIONS_A_TASK: usize = 8;

/// Logs a line of the machine at a level, with a field for each thing that it is about.
macro_rules! log_line {
    ($level:ident, $line:expr) => {
        log_line!($level, $line, module_path!())
    };
    ($level:ident, $line:expr, $target:expr) => {{
        let subject = $line.subject();

        tracing::$level!(
            target: $target,
            topic = subject.and_then(|subject| subject.topic.as_deref()),
            topic_id = subject.and_then(|subject| subject.topic_id).map(tracing::field::display),
            partition = subject.and_then(|subject| subject.partition),
            broker = subject.and_then(|subject| subject.broker).map(|broker| broker.0),
            epoch = subject.and_then(|subject| subject.epoch).map(|epoch| epoch.0),
            "{}",
            $line
        )
    }};
}

impl Driver {
    /// Carries out all effects. `own` is the connection whose reader task calls this.
    pub(crate) fn dispatch(
        self: &Arc<Driver>,
        own: Option<&Arc<Connection>>,
        effects: &mut Vec<Effect>,
    ) {
        let mut touched = Vec::new();
        for effect in effects.drain(..) {
            match effect {
                Effect::Reply { to, response } => touched.extend(self.complete(own, to, response)),
                Effect::Close { conn, reason } => self.close(conn, reason),
                Effect::Load { load, range } => self.load(load, range),
                Effect::Read { load, range } => self.read_for_shares(load, range),
                Effect::BuildDeadLetters { load, order } => self.build_dead_letters(load, *order),
                Effect::Look { lookup, log, what, below } => {
                    self.look(lookup, TimestampLookup { log, what, below })
                }
                Effect::RemoteLook { lookup, search } => self.look_remote(lookup, *search),
                Effect::Remote { job, order } => self.run_remote(job, *order),
                Effect::Sweep(order) => self.sweep(*order),
                Effect::SaveEnds(order) => self.save_ends(*order),
                Effect::Clean(order) => self.clean(order),
                Effect::Note(note) => self.note(note),
                Effect::Stopped => self.phases.reach(Phase::Stopped),
                Effect::Store { .. }
                | Effect::StoreCopy { .. }
                | Effect::Placed { .. }
                | Effect::Rules(_)
                | Effect::Quotas(..)
                | Effect::ListenerStores(_)
                | Effect::AccessKeys(_)
                | Effect::LogLevels(_)
                | Effect::Cluster(_)
                | Effect::Identity { .. }
                | Effect::OldestProtocol(_)
                | Effect::Peers(_)
                | Effect::Voters(_)
                | Effect::Send { .. } => {
                    unreachable!("these are taken over under the lock")
                }
            }
        }

        // With one lane there are no processors to spare, and the wake-ups would only cost time.
        if own.is_none() && touched.len() > INLINE_CONNECTIONS && self.has_several_lanes() {
            return self.hand_over(touched);
        }

        for conn in touched {
            let is_own = own.is_some_and(|own| own.id == conn.id);
            response_writer::flush_noted(&conn, if is_own { usize::MAX } else { INLINE_BYTES });
        }
    }

    /// Lets the network threads send the responses of these connections, while the calling lane goes
    /// on with its next round.
    fn hand_over(&self, touched: Vec<Arc<Connection>>) {
        for some in touched.chunks(CONNECTIONS_A_TASK).map(<[_]>::to_vec) {
            self.shell.spawner.spawn(async move {
                some.iter().for_each(|conn| response_writer::flush_noted(conn, INLINE_BYTES));
            });
        }
    }

    /// Puts a response into its slot. Returns the connection if the caller must flush it, which is
    /// not so if another thread has noted that already.
    fn complete(
        &self,
        own: Option<&Arc<Connection>>,
        to: Caller,
        response: Response,
    ) -> Option<Arc<Connection>> {
        let conn = match own {
            Some(own) if own.id == to.conn => Arc::clone(own),
            // A connection that has ended needs no response.
            _ => self.conn(to.conn)?,
        };
        let must_flush = conn.complete(to.seq, response) && !conn.noted.swap(true, Relaxed);
        must_flush.then_some(conn)
    }

    fn close(&self, conn: ConnId, reason: String) {
        if let Some(conn) = self.conn(conn) {
            conn.end(&CloseReason::Ordered(reason).into());
        }
    }

    fn load(self: &Arc<Driver>, load: LoadId, range: LogRange) {
        let driver = Arc::clone(self);
        self.shell.spawner.spawn_blocking(move || {
            let result = driver.shell.reader.batches(range);
            driver.drive([Input::Loaded { load, result }]);
        });
    }

    fn read_for_shares(self: &Arc<Driver>, load: LoadId, range: LogRange) {
        self.read_either_tier(Some(range), move |read| Input::Read { load, result: read(range) });
    }

    fn build_dead_letters(self: &Arc<Driver>, load: LoadId, order: DeadLetterOrder) {
        self.read_either_tier(order.range(), move |read| Input::DeadLettersBuilt {
            load,
            result: order.build(read),
        });
    }

    /// Makes an input on a thread that may block. `make` gets a function that reads the range: from
    /// disk, unless it has been downloaded.
    fn read_either_tier(
        self: &Arc<Driver>,
        range: Option<LogRange>,
        make: impl FnOnce(&dyn Fn(LogRange) -> Result<Chunks, ReadError>) -> Input + Send + 'static,
    ) {
        let driver = Arc::clone(self);

        self.shell.spawner.spawn(async move {
            let shell = Arc::clone(&driver.shell);
            let downloaded = match range {
                Some(range) => shell.downloads.read(range).await,
                None => None,
            };

            shell.spawner.spawn_blocking(move || {
                let from_disk = |range| driver.shell.reader.stretch(range).map(|it| it.chunks);
                let input = make(&|range| downloaded.clone().unwrap_or_else(|| from_disk(range)));
                driver.drive([input]);
            });
        });
    }

    fn look(self: &Arc<Driver>, lookup: LookupId, search: TimestampLookup) {
        let driver = Arc::clone(self);
        self.shell.spawner.spawn_blocking(move || {
            let result = driver.shell.reader.look(&search);
            driver.drive([Input::Looked { lookup, result }]);
        });
    }

    /// Lets the cleaner do a step on a thread of its own. The machine orders the next one after it
    /// has the result.
    fn clean(self: &Arc<Driver>, order: CleanerOrder) {
        let driver = Arc::clone(self);
        self.shell.spawner.spawn_blocking(move || {
            let result = driver.shell.cleaner.lock().expect("no panic under this lock").run(order);
            driver.drive([Input::Cleaned { result }]);
        });
    }

    fn note(&self, note: Note) {
        match note {
            Note::Ready => self.phases.reach(Phase::Ready),
            Note::Warn(what) | Note::LeaderLacksCommitted(what) => log_line!(warn, what),
            Note::Info(what) | Note::ClusterChanged(what) => log_line!(info, what),
            Note::Audit(what) => log_line!(info, what, crate::log_filter::AUDIT_TARGET),
            Note::Committed { log, high } => {
                tracing::trace!(
                    topic_id = %log.topic,
                    partition = log.partition,
                    high_watermark = high.0,
                    "{log:?}: high watermark {high}"
                )
            }
            Note::DiskDead(why) => {
                tracing::error!("the broker acknowledges nothing more: {why}");
                self.phases.reach(Phase::Dead);
            }
            Note::QuorumConflict(conflict) => {
                tracing::error!("the broker acknowledges nothing more: {conflict}");
                self.phases.reach(Phase::Dead);
            }
            Note::Refused(_) => self.phases.reach(Phase::Refused),
        }
    }
}
