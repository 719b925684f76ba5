//! The objects of a tiered partition are read before its disk gives up their records. Those of a
//! copy are read once in a scrub interval, since nobody else reads them before a restore.

use std::ops::Range;

use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::mix::mix;
use quipu_protocol::time::Now;
use quipu_step::step_context::StepContext;
use quipu_storage::remote::check::Check;
use quipu_storage::remote::orders::RemoteWork;
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::segment::RemoteSegment;
use quipu_storage::remote::store::RemoteResult;

use crate::copying::problems::Work;
use crate::{Job, Remote};

/// The most orders at once. Together they may take the memory of one full object.
const ORDERS_AT_ONCE: usize = 4;
/// The most segments of one partition in an order, and of all.
const SEGMENTS_OF_A_LOG: usize = 64;
const SEGMENTS_AN_ORDER: usize = 4_096;

impl Remote {
    /// Returns how far the objects for some offsets are known to be intact, and has the next ones read.
    /// What was uploaded or read within a task interval counts as intact.
    pub(crate) fn check(
        &mut self,
        metadata: &Metadata,
        now: Now,
        log: LogId,
        offsets: Range<Offset>,
    ) -> Offset {
        let catalog = metadata.image().remote();
        let config = &metadata.config().remote;
        let Some((led, remote)) = self.led.get_mut(&log).zip(catalog.log(log)) else {
            return offsets.start;
        };

        let checked = &mut led.checked;
        if checked.is_under_way {
            return offsets.start;
        }
        let is_fresh = now.mono <= checked.at.after_ms(config.task_interval_ms);
        let mut intact_to = if is_fresh { offsets.start.max(checked.to) } else { offsets.start };

        let is_new = |segment: &RemoteSegment| {
            (0..=config.task_interval_ms)
                .contains(&now.wall.0.saturating_sub(segment.uploaded_at.0))
        };
        let failed = checked.failed.as_ref().and_then(|lack| lack.segment);
        let mut rest = within(remote, intact_to..offsets.end).peekable();
        while let Some(new) = rest.next_if(|it| is_new(it) && Some(it.id) != failed) {
            intact_to = new.end;
        }

        let Some(first) = rest.peek() else { return offsets.end };
        if !is_fresh || Some(first.id) != failed {
            let mut bytes = 0;
            let next = rest.take(SEGMENTS_OF_A_LOG).take_while(|segment| {
                let has_room = bytes < config.object_bytes / ORDERS_AT_ONCE;
                bytes += segment.bytes as usize;
                has_room
            });

            let offsets = intact_to..offsets.end;
            let objects = next.filter_map(|segment| catalog.object(log, segment));
            self.checks.push_back(
                objects.map(|object| Check { object, offsets: offsets.clone() }).collect(),
            );
            checked.is_under_way = true;
            checked.to = intact_to;
        }
        intact_to
    }

    /// Goes on reading a copy, if that is due. Each partition has its own moment in the interval.
    pub(crate) fn scrub_copy(
        &mut self,
        metadata: &Metadata,
        now: Now,
        log: LogId,
        copy: &RemoteLog,
    ) {
        let interval_ms = metadata.config().scrub_interval_ms;
        let Some(led) = self.led.get_mut(&log).filter(|_| interval_ms > 0) else { return };

        let seed = u128::from_le_bytes(log.topic.0) as u64 ^ log.partition as u64;
        let turn = now.wall.0.saturating_add((mix(seed) % interval_ms as u64) as i64) / interval_ms;
        if led.scrub_turn.replace(turn).is_some_and(|last| last != turn) && led.scrub_from.is_none()
        {
            led.scrub_from = Some(copy.start);
        }

        let Some(from) = led.scrub_from else { return };
        let to = self.check(metadata, now, log, from.max(copy.start)..copy.end);
        self.led.entry(log).or_default().scrub_from = (to < copy.end).then_some(to);
    }

    /// Orders the checks that wait. Those of one scan share their requests.
    pub(crate) fn begin_checks(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        claim: Claim,
    ) {
        let most_bytes = metadata.config().remote.object_bytes / ORDERS_AT_ONCE;
        let under_way = self.jobs.values().filter(|job| matches!(job, Job::Check(_))).count();

        for _ in under_way..ORDERS_AT_ONCE {
            let mut of_logs = Vec::new();
            let mut segments = 0;
            let mut bytes = 0;

            while segments < SEGMENTS_AN_ORDER
                && bytes < most_bytes.max(1)
                && let Some(checks) = self.checks.pop_front()
            {
                segments += checks.len();
                bytes += checks.iter().map(|it| it.object.segment.bytes as usize).sum::<usize>();
                of_logs.push(checks);
            }
            if of_logs.is_empty() {
                return;
            }

            let work = RemoteWork::Check(of_logs.concat());
            self.order(step, claim, Job::Check(of_logs), work);
        }
    }

    /// Handles the results of an order, which has one for each check unless it has failed.
    pub(crate) fn checks_ended(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        of_logs: &[Vec<Check>],
        results: RemoteResult<Vec<RemoteResult<()>>>,
    ) {
        let count = of_logs.iter().map(Vec::len).sum();
        let results = results.unwrap_or_else(|error| vec![Err(error); count]);
        let mut rest = &results[..];

        match results.iter().filter_map(|it| it.as_ref().err()).find(|it| !it.is_of_object()) {
            Some(error) => self.problems.failed(step, Work::Checks, error),
            None => self.problems.succeeded(step, Work::Checks),
        }

        for checks in of_logs {
            let own;
            (own, rest) = rest.split_at(checks.len());
            self.log_checked(metadata, step, checks, own);
        }
    }

    fn log_checked(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        checks: &[Check],
        results: &[RemoteResult<()>],
    ) {
        let Some(log) = checks.first().map(|first| first.object.log) else { return };
        let Some(checked) = self.led.get_mut(&log).map(|led| &mut led.checked) else { return };
        let is_wanted = std::mem::take(&mut checked.is_under_way);
        let Some(remote) = metadata.image().remote().log(log).filter(|_| is_wanted) else { return };

        for (check, result) in checks.iter().zip(results) {
            let segment = check.object.segment;
            let is_of_store = result.as_ref().is_err_and(|error| !error.is_of_object());

            // The next scan tries again.
            if is_of_store {
                return;
            }

            checked.at = step.now.mono;
            checked.failed = result.is_err().then(|| Lack::of(remote, &segment));
            if result.is_err() {
                break;
            }
            checked.to = checked.to.max(segment.end.min(check.offsets.end));
        }
        self.touch(log);
    }
}

fn within(remote: &RemoteLog, offsets: Range<Offset>) -> impl Iterator<Item = RemoteSegment> + '_ {
    let has_some = move |it: &RemoteSegment| it.id.base.max(offsets.start) < offsets.end;

    remote.segments.after(offsets.start).take_while(has_some)
}
