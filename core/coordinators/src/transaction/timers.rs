//! What time does to transactional ids: transactions time out, unused ids expire, and loaded ids
//! are resumed.

use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use quipu_protocol::quoted::quoted;
use quipu_protocol::time::{Instant, Timestamp};

use super::context::ShardContext;
use super::records::{Id, removed};
use super::shard::Alarm;
use super::state::{EndedBy, Status, Transaction, Verdict};

/// How many ids are resumed at once after loading.
const IDS_PER_LOOK: usize = 100;

impl ShardContext<'_> {
    /// Does what the state of an id requires next: sends markers, or sets the timer that ends the
    /// transaction or removes the id.
    pub(crate) fn follow_up(&mut self, id: &Id, known: &Transaction) {
        let (due, interval_ms) = match known.status {
            Status::Prepared(_) => return self.begin_markers(id, known),
            Status::Ongoing => {
                let started = known.started.unwrap_or(known.updated);
                (self.after(started, i64::from(known.timeout_ms)), self.config.abort_interval_ms)
            }
            Status::Empty | Status::Complete(_) => (
                self.after(known.updated, self.config.id_expiration_ms),
                self.config.expiry_interval_ms,
            ),
        };

        self.alarms.set(Alarm::Id(id.clone()), next_multiple(due, interval_ms));
    }

    /// Handles the timer of an id.
    pub(crate) fn on_alarm(&mut self, id: &Id) {
        let Some(known) = self.transactions.get(id) else { return };
        match known.status {
            Status::Ongoing => {
                self.out.decision.warnings.push(format!(
                    "transactional id \"{}\": the transaction of {} has timed out, and is aborted. \
                     Its transaction.timeout.ms is {}",
                    quoted(id),
                    known.producer,
                    known.timeout_ms
                ));

                // The new epoch fences the writes of this transaction. As in Kafka, its producer
                // learns that epoch when it aborts or initializes again, and continues.
                self.end(id, Verdict::Abort, EndedBy::ProducerWithBump, None);
            }
            Status::Prepared(_) => self.retry_markers(id),
            Status::Empty | Status::Complete(_) => self.expire(id, known),
        }
    }

    fn expire(&mut self, id: &Id, known: &Transaction) {
        let idle_ms = self.now.wall.0.saturating_sub(known.updated.0);
        if self.config.clock_is_trusted && idle_ms >= self.config.id_expiration_ms {
            self.out.decision.records.push((self.shard, removed(id)));
        } else {
            let again = self.now.mono.after_ms(self.config.expiry_interval_ms.max(1));
            self.alarms.set(Alarm::Id(id.clone()), again);
        }
    }

    /// Returns when `ms` milliseconds have passed since a stored time. At most all of them are
    /// left, whatever the wall clock says.
    fn after(&self, since: Timestamp, ms: i64) -> Instant {
        let passed =
            if self.config.clock_is_trusted { self.now.wall.0.saturating_sub(since.0) } else { 0 };
        let left = ms.saturating_sub(passed).clamp(0, ms.max(0));
        self.now.mono.after_ms(left) + Duration::from_micros(1)
    }
}

/// Returns the first multiple of an interval that is not before a moment.
fn next_multiple(at: Instant, interval_ms: i64) -> Instant {
    let interval = (interval_ms.max(1) as u64).saturating_mul(1000);
    Instant(at.0.div_ceil(interval).saturating_mul(interval))
}

/// Resumes the next ids after loading, and sets the timer to continue. Returns the last one. The
/// markers of each transaction that was ending are sent again.
pub(crate) fn resume(context: &mut ShardContext<'_>, after: Option<Id>) -> Option<Id> {
    let transactions = context.transactions;
    let from = after.as_deref().map_or(Unbounded, Excluded);
    let mut last = None;

    for (id, known) in transactions.range::<str, _>((from, Unbounded)).take(IDS_PER_LOOK) {
        // An id that was used since the shard is loaded has its timer or its markers already.
        if !context.alarms.is_set(&Alarm::Id(id.clone())) && !context.endings.contains_key(id) {
            context.follow_up(id, known);
        }
        last = Some(id.clone());
    }

    if last.is_some() {
        context.alarms.set(Alarm::Resume, context.now.mono + Duration::from_micros(1));
    }
    last
}
