//! The life of a share partition at its leader: it is claimed, serves fetches, is stored, and is
//! dropped.

use quipu_base::config::group_protocols::ShareRules;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_step::share::snapshot::{ShareStateRequest, Snapshot, Verdict};

use crate::Coordinators;
use crate::peer_requests::broker_requests::ShareRequester;
use crate::runtime::node::Node;
use crate::share::in_flight::InFlight;
use crate::share_partitions::{Alarm, Archiver, Key, SharePartition, Shares, acquire};

/// How long a share partition is kept after its last fetch.
const IDLE_MS: i64 = 60_000;

/// The most timers to look at in one wake.
const ALARMS_PER_WAKE: usize = 256;

impl Shares {
    /// Handles the share coordinator's answer to a claim or a write.
    pub(crate) fn share_stored(
        &mut self,
        node: &mut Node,
        key: &Key,
        number: u64,
        verdict: Verdict,
    ) {
        let Some((partition, replica)) = self.partitions.get_mut(key).zip(node.replicas.get(key.0))
        else {
            return;
        };
        let Some((_, version)) = partition.asked.take_if(|(asked, _)| *asked == number) else {
            return;
        };

        self.touched.insert(key.clone());
        match verdict {
            Verdict::Claimed(snapshot) => claimed(partition, &snapshot, replica.log.end()),
            Verdict::ClaimedArchiving(sent) => claimed(partition, &sent.into(), replica.log.end()),
            Verdict::Stored => {
                (partition.stored, partition.pause.0) = (version, 0);
                let done: Vec<_> =
                    partition.unstored.extract_if(.., |_, needed| *needed <= version).collect();
                done.into_iter().for_each(|(request, _)| {
                    self.storage_ended(node, request, key.0, ErrorCode::NONE)
                });
            }
            Verdict::Fenced => self.drop_share(node, key),
            Verdict::Unavailable | Verdict::Partitions(_) => {
                partition.failed(node.step.now.mono);
                self.alarms.set(Alarm::Partition(key.clone()), partition.pause.1);
            }
        }
    }

    /// Gives records to the waiting fetches, oldest first, until one gets none.
    fn feed_fetches(&mut self, node: &mut Node, key: &Key, rules: &ShareRules) {
        let mut after = 0;
        while let Some(partition) = self.partitions.get(key)
            && let Some((records, &number)) =
                partition.records.as_ref().zip(partition.hungry.range(after..).next())
            && acquire::next_range(records, &node.replicas[key.0].log, rules).is_some()
        {
            self.acquire(node, number, Some(key.0));
            if self.requests.get(&number).is_some_and(|request| request.wants.is_some()) {
                break;
            }
            after = number + 1;
        }
    }

    /// Forgets a share partition with its locks. Waiting fetches claim it again, or learn why they
    /// cannot.
    fn drop_share(&mut self, node: &mut Node, key: &Key) {
        let Some(partition) = self.partitions.remove(key) else { return };
        self.alarms.cancel(&Alarm::Partition(key.clone()));
        self.pieces.retain(|(of, _)| of != key);
        self.reads.retain(|_, (of, _)| of != key);
        self.lookups.retain(|_, (of, _)| of != key);
        if partition.archiver == Archiver::Queued {
            self.dead_letters.queue.retain(|of| of != key);
        }

        for number in partition.unstored.into_keys() {
            self.storage_ended(node, number, key.0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        partition.hungry.into_iter().for_each(|number| self.acquire(node, number, Some(key.0)));
    }
}

fn claimed(partition: &mut SharePartition, snapshot: &Snapshot, log_end: Offset) {
    partition.state_epoch = snapshot.state_epoch;
    partition.pause.0 = 0;
    partition.records = Some(InFlight::new(&snapshot.progress, log_end.0));
}

impl Coordinators {
    /// Returns the state epoch in which this broker serves a share group from a partition. Locks
    /// last as long. For checkers.
    pub fn share_epoch(&self, group: &str, log: LogId) -> Option<i32> {
        self.shares.partitions.get(&(log, group.into())).map(|partition| partition.state_epoch)
    }

    /// Does all that is due for a share partition.
    pub(crate) fn settle_share(&mut self, node: &mut Node, key: &Key) {
        let Some(partition) =
            self.shares.partitions.get_mut(key).filter(|_| node.metadata.is_ready())
        else {
            return;
        };

        let led = node
            .replicas
            .usable(node.metadata, key.0)
            .ok()
            .filter(|replica| replica.epoch == partition.leader_epoch);
        let Some(replica) = led else {
            return self.shares.drop_share(node, key);
        };

        let rules = node.metadata.share_rules(&key.1);
        let now = node.step.now.mono;
        if let Some(records) = &mut partition.records {
            records.unlock(&rules, |_, until| until <= now);
            if let Some((count, first)) = records.given_up.take() {
                let group = quoted(&key.1);
                let topic = &replica.topic;
                let index = key.0.partition;
                let limit = rules.delivery_limit;
                node.step.audit().gave_up(format!(
                    "group '{group}' gave up {count} records of {topic}-{index}, the first at offset \
                     {first}, after {limit} deliveries (share.delivery.count.limit)"
                ));
            }

            if !records.has_begun() && partition.pause.1 <= now {
                self.shares.find_share_start(node, key, &rules);
            }
        }

        self.shares.queue_dead_letters(now, key, &rules);
        self.shares.feed_fetches(node, key, &rules);
        self.order_dead_letters(node);
        self.store_share(node, key);

        // If a fetch has only skipped batches so far, it goes on once that is stored.
        self.shares.touched.remove(key);
    }

    /// Handles the timers that are due.
    pub(crate) fn wake_shares(&mut self, node: &mut Node) {
        let mut budget = ALARMS_PER_WAKE;
        while let Some(alarm) = self.shares.alarms.pop(node.step.now.mono, &mut budget) {
            match alarm {
                Alarm::Partition(key) => self.shares.touched.extend([key]),
                Alarm::Request(number) => self.shares.time_out(node, number),
                Alarm::Offsets(number) => self.continue_offsets(node, number),
                Alarm::Reminders(shard) => self.remind_leaders(node, shard, None),
                Alarm::MoreReminders(shard, after) => {
                    self.remind_leaders(node, shard, Some(&after))
                }
                Alarm::Refusal(number) => self.shares.send_refusal(node, number),
            }
        }
    }

    /// Asks the share coordinator the next question, one at a time, and sets the timer.
    fn store_share(&mut self, node: &mut Node, key: &Key) {
        let number = self.shares.next_number();
        let now = node.step.now.mono;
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
            && !partition.records.as_ref().is_some_and(InFlight::is_archiving)
        {
            return self.shares.drop_share(node, key);
        }

        let retry = if let Archiver::Paused(until) = partition.archiver { until } else { now };
        let pauses = [partition.pause.1, retry, idle].into_iter().filter(|at| now < *at);
        let next = pauses.chain(timeout).min();
        self.shares
            .alarms
            .set(Alarm::Partition(key.clone()), next.unwrap_or(now.after_ms(IDLE_MS)));
        let question = match &partition.records {
            _ if partition.asked.is_some() || now < partition.pause.1 => return,
            None => ShareStateRequest::Claim(key.0, leader_epoch),
            Some(_) if version == partition.stored => return,
            Some(records) => ShareStateRequest::write(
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
        let asker = ShareRequester::Leader(key.0, key.1.clone(), number);
        if !self.ask_share_coordinator(node, &key.1, question, asker) {
            self.shares.share_stored(node, key, number, Verdict::Unavailable);
        }
    }
}
