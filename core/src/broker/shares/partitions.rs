//! The life of a share partition at its leader: it is claimed, serves fetches, is stored, and is
//! dropped.

use crate::broker::Broker;
use crate::broker::membership::pending_requests::ShareAsker;
use crate::broker::shares::acquire::next_range;
use crate::broker::shares::state::{Alarm, Key};
use crate::broker::step_context::StepContext;
use crate::config::consumer_groups::ShareRules;
use crate::ids::LogId;
use crate::quoted::quoted;
use crate::share::coordinator::{Question, Verdict};
use crate::share::in_flight::InFlight;
use crate::share::snapshot::Snapshot;
use crate::wire::ErrorCode;

/// How long a share partition is kept after its last fetch.
const IDLE_MS: i64 = 60_000;
/// The most timers to look at in one wake.
const ALARMS_PER_WAKE: usize = 256;

impl Broker {
    /// Handles the timers that are due.
    pub(crate) fn wake_shares(&mut self, step: &mut StepContext) {
        let mut budget = ALARMS_PER_WAKE;
        while let Some(alarm) = self.shares.alarms.pop(step.now.mono, &mut budget) {
            match alarm {
                Alarm::Partition(key) => self.shares.touched.extend([key]),
                Alarm::Request(number) => self.shares.time_out(&self.cluster, step, number),
                Alarm::Offsets(number) => self.continue_offsets(step, number),
            }
        }
    }

    /// Does all that is due for a share partition.
    pub(crate) fn settle_share(&mut self, step: &mut StepContext, key: &Key) {
        let Some(partition) = self.shares.partitions.get_mut(key).filter(|_| self.logs.is_ready())
        else {
            return;
        };
        let led = self
            .logs
            .usable(&self.cluster, key.0)
            .ok()
            .filter(|replica| replica.epoch == partition.leader_epoch);
        let Some(replica) = led else { return self.drop_share(step, key) };
        let rules = self.cluster.share_rules(&key.1);
        let now = step.now.mono;
        if let Some(records) = &mut partition.records {
            records.unlock(&rules, |_, until| until <= now);
            if let Some((count, first)) = records.given_up.take() {
                let group = quoted(&key.1);
                let topic = &replica.topic;
                let index = key.0.partition;
                let limit = rules.delivery_limit;
                self.audit_log.gave_up(
                    step,
                    format!(
                        "group '{group}' gave up {count} records of {topic}-{index}, the first at \
                         offset {first}, after {limit} deliveries (share.delivery.count.limit)"
                    ),
                );
            }
            if !records.has_begun() && partition.pause.1 <= now {
                self.find_share_start(step, key, &rules);
            }
        }
        self.feed_fetches(step, key, &rules);
        self.store_share(step, key);
        // If a fetch has only skipped batches so far, it goes on once that is stored.
        self.shares.touched.remove(key);
    }

    /// Gives records to the waiting fetches, oldest first, until one gets none.
    fn feed_fetches(&mut self, step: &mut StepContext, key: &Key, rules: &ShareRules) {
        let mut after = 0;
        while let Some(partition) = self.shares.partitions.get(key)
            && let Some((records, &number)) =
                partition.records.as_ref().zip(partition.hungry.range(after..).next())
            && next_range(records, &self.logs.partitions[&key.0].log, rules).is_some()
        {
            self.acquire(step, number, Some(key.0));
            if self.shares.requests.get(&number).is_some_and(|request| request.wants.is_some()) {
                break;
            }
            after = number + 1;
        }
    }

    /// Asks the share coordinator the next question, one at a time, and sets the timer.
    fn store_share(&mut self, step: &mut StepContext, key: &Key) {
        let number = self.shares.next_number();
        let now = step.now.mono;
        let partition = self.shares.partitions.get_mut(key).expect("it is led here");
        let leader_epoch = partition.leader_epoch.0;
        let state_epoch = partition.state_epoch;
        let (version, timeout) =
            partition.records.as_ref().map_or((0, None), |r| (r.version, r.next_timeout()));
        let idle = partition.used.after_ms(IDLE_MS);
        if idle <= now
            && timeout.is_none()
            && partition.hungry.is_empty()
            && partition.unstored.is_empty()
        {
            return self.drop_share(step, key);
        }
        let next =
            [partition.pause.1, idle].into_iter().filter(|at| now < *at).chain(timeout).min();
        self.shares
            .alarms
            .set(Alarm::Partition(key.clone()), next.unwrap_or(now.after_ms(IDLE_MS)));
        let question = match &partition.records {
            _ if partition.asked.is_some() || now < partition.pause.1 => return,
            None => Question::Claim(key.0, leader_epoch),
            Some(_) if version == partition.stored => return,
            Some(records) => Question::Write(
                key.0,
                Snapshot {
                    version: version as i32,
                    state_epoch,
                    leader_epoch,
                    progress: records.progress(),
                },
            ),
        };
        partition.asked = Some((number, version));
        if !self.ask_share_coordinator(
            step,
            &key.1,
            question,
            ShareAsker::Leader(key.0, key.1.clone(), number),
        ) {
            self.share_stored(step, key, number, Verdict::Unavailable);
        }
    }

    /// Handles the share coordinator's answer to a claim or a write.
    pub(crate) fn share_stored(
        &mut self,
        step: &mut StepContext,
        key: &Key,
        number: u64,
        verdict: Verdict,
    ) {
        let Some((partition, replica)) =
            self.shares.partitions.get_mut(key).zip(self.logs.partitions.get(&key.0))
        else {
            return;
        };
        let Some((_, version)) = partition.asked.take_if(|(asked, _)| *asked == number) else {
            return;
        };
        self.shares.touched.insert(key.clone());
        match verdict {
            Verdict::Claimed(Snapshot { state_epoch, progress, .. }) => {
                (partition.state_epoch, partition.pause.0) = (state_epoch, 0);
                partition.records = Some(InFlight::new(&progress, replica.log.end().0));
            }
            Verdict::Stored => {
                (partition.stored, partition.pause.0) = (version, 0);
                let done: Vec<_> =
                    partition.unstored.extract_if(.., |_, needed| *needed <= version).collect();
                done.into_iter().for_each(|(request, _)| {
                    self.shares.storage_ended(
                        &self.cluster,
                        step,
                        (request, key.0),
                        ErrorCode::NONE,
                    )
                });
            }
            Verdict::Fenced => self.drop_share(step, key),
            Verdict::Unavailable | Verdict::Partitions(_) => {
                partition.failed(step.now.mono);
                self.shares.alarms.set(Alarm::Partition(key.clone()), partition.pause.1);
            }
        }
    }

    /// Forgets a share partition with its locks. Waiting fetches claim it again, or learn why they
    /// cannot.
    fn drop_share(&mut self, step: &mut StepContext, key: &Key) {
        let Some(partition) = self.shares.partitions.remove(key) else { return };
        self.shares.alarms.cancel(&Alarm::Partition(key.clone()));
        self.shares.pieces.retain(|(of, _)| of != key);
        self.shares.reads.retain(|_, (of, _)| of != key);
        self.shares.lookups.retain(|_, (of, _)| of != key);
        for number in partition.unstored.into_keys() {
            self.shares.storage_ended(
                &self.cluster,
                step,
                (number, key.0),
                ErrorCode::NOT_LEADER_OR_FOLLOWER,
            );
        }
        partition.hungry.into_iter().for_each(|number| self.acquire(step, number, Some(key.0)));
    }

    /// Returns the state epoch in which this broker serves a share group from a partition. Locks
    /// last as long. For checkers.
    pub fn share_epoch(&self, group: &str, log: LogId) -> Option<i32> {
        self.shares.partitions.get(&(log, group.into())).map(|partition| partition.state_epoch)
    }
}
