//! The unfinished records of a share group in one partition, and their locks (Kafka:
//! `SharePartition`).
//!
//! ```text
//! free ──fetch──► reserved ──state stored──► held ──accept──► finished ◄──dead letter──┐
//!   ▲                                        │  │                                      │
//!   └──── release, timeout, end of session ──┘  └──reject, delivery limit──► archiving ┘
//! ```
//!
//! Without a dead-letter topic, a record that is given up is finished at once.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_base::config::group_protocols::ShareRules;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::share_fetch::AcknowledgementBatch;
use quipu_step::share::snapshot::{Progress, Reason, Span};

use super::sessions::SessionId;

/// The types of acknowledgements besides gap (0) and accept (1), which finish a record.
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lock {
    Free,
    /// For the response to the request with this number.
    Reserved(u64),
    /// By a session, until then.
    Held(SessionId, Instant),
    /// Until their dead letters are written. They are given up since this version.
    Archiving(Reason, u64),
}

/// Consecutive records in the same state.
#[derive(Clone, Copy, Debug)]
struct Run {
    below: i64,
    deliveries: i16,
    lock: Lock,
}

impl Run {
    fn span(&self, from: i64) -> Span {
        let archiving = match self.lock {
            Lock::Archiving(reason, _) => Some(reason),
            Lock::Free | Lock::Reserved(_) | Lock::Held(..) => None,
        };

        Span { from, below: self.below, deliveries: self.deliveries, archiving }
    }
}

/// The records in flight.
#[derive(Debug)]
pub(crate) struct InFlight {
    /// By first offset. Offsets below `end` that are in no run are finished.
    runs: BTreeMap<i64, Run>,
    /// The number of offsets in all runs.
    open: i64,
    end: i64,
    /// Rises with each change that must be stored.
    pub version: u64,
    /// The number of records that have reached the delivery limit, and the offset of one, until
    /// that is logged.
    pub given_up: Option<(i64, i64)>,
}

impl InFlight {
    /// Continues from stored progress, without locks. A log that has lost records uses their
    /// offsets again from `log_end` on.
    pub(crate) fn new(progress: &Progress, log_end: i64) -> InFlight {
        let run_of = |span: &Span| {
            let lock = span.archiving.map_or(Lock::Free, |reason| Lock::Archiving(reason, 0));
            (span.from, Run { below: span.below, deliveries: span.deliveries, lock })
        };

        let runs = progress.open.iter().map(run_of).collect();
        let open = progress.end - progress.finished();
        let mut all = InFlight {
            runs,
            open,
            end: progress.end.min(log_end),
            version: (log_end < progress.end).into(),
            given_up: None,
        };

        all.change(log_end..i64::MAX, |_, _| false);
        all
    }

    /// Returns what is stored.
    pub(crate) fn progress(&self) -> Progress {
        let mut open = Vec::new();
        self.runs.iter().for_each(|(from, run)| push_joined(&mut open, *from, run));
        Progress { open, end: self.end }
    }

    /// Returns whether the group has a place in the partition. [`InFlight::skip`] from -1 on gives
    /// it one.
    pub(crate) fn has_begun(&self) -> bool {
        self.end >= 0
    }

    /// Returns the first offset that may be acquired, once the log has it.
    pub(crate) fn next_offset(&self, rules: &ShareRules) -> Option<i64> {
        let free = self.runs.iter().find(|(_, run)| run.lock == Lock::Free).map(|(from, _)| *from);
        free.or((self.has_begun() && self.open < rules.most_locks).then_some(self.end))
    }

    /// Returns the first free record that has failed more than once, and has used half of its
    /// deliveries.
    pub(crate) fn first_suspect(&self, rules: &ShareRules) -> Option<i64> {
        self.first_free_after(suspect_after(rules)).map(|(from, _)| from)
    }

    /// Reserves the first suspect and records behind it, of a batch with these offsets. Each
    /// further failure halves their number, and a record comes alone for its last delivery (Kafka:
    /// `SharePartition.acquireSubsetBatchRecords`). Returns how many are reserved.
    pub(crate) fn reserve_suspects(
        &mut self,
        request: u64,
        batch: Range<i64>,
        most: i64,
        rules: &ShareRules,
    ) -> i64 {
        let Some((from, deliveries)) = self.first_free_after(suspect_after(rules)) else {
            return 0;
        };
        let last_chance = self.first_free_after((rules.delivery_limit - 1).max(2));
        let below = last_chance.map_or(batch.end, |(at, _)| at.clamp(from + 1, batch.end));

        let halvings = (deliveries - suspect_after(rules) + 1).min(62);
        let share = ((batch.end - batch.start) >> halvings).max(1);
        self.reserve(request, from..below, share.min(most), rules)
    }

    /// Returns the first free record with at least so many deliveries, and their number.
    fn first_free_after(&self, deliveries: i16) -> Option<(i64, i16)> {
        let mut free = self.runs.iter().filter(|(_, run)| run.lock == Lock::Free);

        free.find(|(_, run)| run.deliveries >= deliveries)
            .map(|(from, run)| (*from, run.deliveries))
    }

    /// Returns whether records wait for their dead letters.
    pub(crate) fn is_archiving(&self) -> bool {
        self.runs.values().any(|run| matches!(run.lock, Lock::Archiving(..)))
    }

    /// Returns the records that the version `stored` has given up, in order. A record that is given
    /// up only here may still be delivered by the next leader, so it must not get a dead letter yet.
    pub(crate) fn due_dead_letters(&self, stored: u64) -> impl Iterator<Item = Span> {
        self.runs
            .iter()
            .filter(
                move |(_, run)| matches!(run.lock, Lock::Archiving(_, since) if since <= stored),
            )
            .map(|(from, run)| run.span(*from))
    }

    /// Finishes the records at these offsets that have waited for their dead letters.
    pub(crate) fn archived(&mut self, offsets: Range<i64>) {
        self.change(offsets, |_, run| !matches!(run.lock, Lock::Archiving(..)));
    }

    /// Returns when the first lock ends.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.runs
            .values()
            .filter_map(|run| if let Lock::Held(_, until) = run.lock { Some(until) } else { None })
            .min()
    }

    /// Finishes offsets that have nothing to deliver. A member that holds some of them may still
    /// acknowledge them.
    pub(crate) fn skip(&mut self, offsets: Range<i64>) {
        if offsets.contains(&self.end) {
            self.end = offsets.end;
            self.version += 1;
        }
        self.change(offsets, |_, run| run.lock != Lock::Free);
    }

    /// Reserves at most `most` of these offsets for a request, and returns how many.
    pub(crate) fn reserve(
        &mut self,
        request: u64,
        offsets: Range<i64>,
        most: i64,
        rules: &ShareRules,
    ) -> i64 {
        let more = (offsets.end - self.end).min(rules.most_locks - self.open).min(most);
        if offsets.contains(&self.end) && more > 0 {
            self.runs
                .insert(self.end, Run { below: self.end + more, deliveries: 0, lock: Lock::Free });
            self.end += more;
            self.open += more;
        }

        self.split(offsets.start);
        let mut at = offsets.start;
        let mut taken = 0;

        while taken < most
            && let Some((&from, run)) =
                self.runs.range(at..offsets.end).find(|(_, run)| run.lock == Lock::Free)
        {
            at = run.below.min(offsets.end).min(from.saturating_add(most - taken));
            self.change(from..at, |_, run| {
                run.lock = Lock::Reserved(request);
                run.deliveries = run.deliveries.saturating_add(1);
                true
            });

            taken = taken + at - from;
            self.version += 1;
        }

        taken
    }

    /// Locks what is reserved for a request, and returns it.
    pub(crate) fn deliver(&mut self, request: u64, to: SessionId, until: Instant) -> Vec<Span> {
        let mut spans = Vec::new();
        for (from, run) in
            self.runs.iter_mut().filter(|(_, run)| run.lock == Lock::Reserved(request))
        {
            run.lock = Lock::Held(to, until);
            push_joined(&mut spans, *from, run);
        }

        spans
    }

    /// Frees what is reserved for a request. It does not count as delivered.
    pub(crate) fn take_back(&mut self, request: u64) {
        for run in self.runs.values_mut().filter(|run| run.lock == Lock::Reserved(request)) {
            run.lock = Lock::Free;
            run.deliveries -= 1;
            self.version += 1;
        }
    }

    /// Releases the records whose lock `has_ended`.
    pub(crate) fn unlock(
        &mut self,
        rules: &ShareRules,
        has_ended: impl Fn(SessionId, Instant) -> bool,
    ) {
        self.release(0..i64::MAX, rules, has_ended);
    }

    fn release(
        &mut self,
        offsets: Range<i64>,
        rules: &ShareRules,
        has_ended: impl Fn(SessionId, Instant) -> bool,
    ) {
        let mut given_up = self.given_up;
        let next_version = self.version + 1;

        self.change(offsets, |from, run| {
            if !matches!(run.lock, Lock::Held(by, until) if has_ended(by, until)) {
                return true;
            }

            run.lock = Lock::Free;
            if run.deliveries < rules.delivery_limit {
                return true;
            }

            given_up.get_or_insert((0, from)).0 += run.below - from;
            run.lock = Lock::Archiving(Reason::DeliveryLimit, next_version);
            rules.has_dead_letters
        });

        if given_up != self.given_up {
            self.given_up = given_up;
            self.version = self.version.max(next_version);
        }
    }

    /// Applies all acknowledgements of a session, or none.
    pub(crate) fn acknowledge(
        &mut self,
        by: SessionId,
        batches: &[AcknowledgementBatch],
        now: Instant,
        rules: &ShareRules,
    ) -> Result<(), ErrorCode> {
        if !batches.iter().all(|batch| self.holds(by, batch.first_offset..batch.last_offset + 1)) {
            return Err(ErrorCode::INVALID_RECORD_STATE);
        }

        for AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types } in batches
        {
            let mut from = *first_offset;
            for same in types.chunk_by(|a, b| a == b) {
                let below =
                    if types.len() == 1 { last_offset + 1 } else { from + same.len() as i64 };
                match same[0] {
                    RELEASE => self.release(from..below, rules, |_, _| true),
                    REJECT => {
                        let next_version = self.version + 1;
                        self.change(from..below, |_, run| {
                            run.lock = Lock::Archiving(Reason::Rejected, next_version);
                            rules.has_dead_letters
                        });
                    }
                    RENEW => self.change(from..below, |_, run| {
                        run.lock = Lock::Held(by, now.after_ms(rules.lock_ms.into()));
                        true
                    }),
                    _ => self.change(from..below, |_, _| false),
                }

                from = below;
            }
        }

        // A renewal changes nothing that is stored, but only the write shows that no other leader
        // has taken over.
        self.version += 1;
        Ok(())
    }

    fn holds(&self, by: SessionId, mut offsets: Range<i64>) -> bool {
        while !offsets.is_empty() {
            match self.runs.range(..=offsets.start).next_back() {
                Some((_, Run { below, lock: Lock::Held(holder, _), .. }))
                    if *holder == by && *below > offsets.start =>
                {
                    offsets.start = *below
                }
                _ => return false,
            }
        }

        true
    }

    /// Changes the runs at these offsets, and finishes those for which `stays` returns false.
    fn change(&mut self, offsets: Range<i64>, mut stays: impl FnMut(i64, &mut Run) -> bool) {
        if offsets.is_empty() {
            return;
        }

        self.split(offsets.start);
        self.split(offsets.end);
        for (from, run) in self.runs.extract_if(offsets, |from, run| !stays(*from, run)) {
            self.open -= run.below - from;
            self.version += 1;
        }
    }

    fn split(&mut self, at: i64) {
        if let Some((_, run)) =
            self.runs.range_mut(..at).next_back().filter(|(_, run)| at < run.below)
        {
            let rest = std::mem::replace(run, Run { below: at, ..*run });
            self.runs.insert(at, rest);
        }
    }
}

/// Returns whether acknowledgements are in order and of known types, as [`InFlight::acknowledge`]
/// needs them.
pub(crate) fn are_valid(batches: &[AcknowledgementBatch], may_renew: bool) -> bool {
    let is_valid = |AcknowledgementBatch {
                        first_offset: first,
                        last_offset: last,
                        acknowledge_types: types,
                    }: &_| {
        *first >= 0
            && (*first..i64::MAX).contains(last)
            && [1, last - first + 1].contains(&(types.len() as i64))
            && types.iter().all(|kind| (0..RENEW).contains(kind) || *kind == RENEW && may_renew)
    };

    batches.iter().all(is_valid)
        && batches.windows(2).all(|two| two[0].last_offset < two[1].first_offset)
}

/// Returns after how many deliveries a record is suspected of making its members fail.
fn suspect_after(rules: &ShareRules) -> i16 {
    (rules.delivery_limit - rules.delivery_limit / 2).max(2)
}

fn push_joined(spans: &mut Vec<Span>, from: i64, run: &Run) {
    let span = run.span(from);
    let continues = |last: &Span| {
        last.below == from && last.deliveries == span.deliveries && last.archiving == span.archiving
    };

    match spans.last_mut() {
        Some(last) if continues(last) => last.below = span.below,
        _ => spans.push(span),
    }
}
