//! The intact replicas of each partition, and the committed records that they hold. A partition is
//! excused only once a committed record has no such replica left.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::LogId;

/// What the replicas of all partitions hold.
#[derive(Debug, Default)]
pub struct IntactReplicas {
    by_log: BTreeMap<LogId, Holdings>,
    exposed_from: Exposed,
}

/// For some partitions, the first committed offset that no intact replica has held at some time.
type Exposed = BTreeMap<LogId, i64>;

/// What the replicas of one partition hold. Brokers are given by their index.
#[derive(Debug, Default)]
struct Holdings {
    /// The offset below which all records are committed.
    committed: i64,
    /// For each broker, the offset below which it holds all committed records, since it was in sync
    /// up to there.
    held: BTreeMap<usize, i64>,
    /// The brokers whose logs were damaged, and were not copied again since.
    damaged: BTreeSet<usize>,
    /// The brokers that have begun to copy their logs anew in this run, and have had no damage
    /// since.
    copying: BTreeSet<usize>,
    /// The brokers whose only damage is a lost end, which catching up repairs.
    shortened: BTreeSet<usize>,
}

impl Holdings {
    fn check(&self, log: LogId, exposed_from: &mut Exposed) {
        let intact = self.held.iter().filter(|(server, _)| !self.damaged.contains(server));
        let best = intact.map(|(_, held)| *held).max().unwrap_or(0);

        if best < self.committed {
            exposed_from
                .entry(log)
                .and_modify(|before| *before = best.min(*before))
                .or_insert(best);
        }
    }

    fn check_if_damaged(&self, log: LogId, exposed_from: &mut Exposed) {
        if !self.damaged.is_empty() {
            self.check(log, exposed_from);
        }
    }
}

impl IntactReplicas {
    /// Records that a leader with these in-sync replicas has committed the records below `high`.
    pub fn committed(&mut self, log: LogId, high: i64, in_sync: impl Iterator<Item = usize>) {
        let holdings = self.by_log.entry(log).or_default();
        holdings.committed = holdings.committed.max(high);

        for server in in_sync {
            let held = holdings.held.entry(server).or_default();
            *held = high.max(*held);

            if high == holdings.committed && holdings.shortened.remove(&server) {
                holdings.damaged.remove(&server);
            }
        }
        holdings.check_if_damaged(log, &mut self.exposed_from);
    }

    /// Records that a leader has added a replica to the ISR.
    pub fn joined(&mut self, log: LogId, server: usize) {
        let holdings = self.by_log.entry(log).or_default();

        holdings.held.insert(server, holdings.committed);
        if holdings.copying.remove(&server) {
            holdings.damaged.remove(&server);
        }
    }

    /// Records that a broker begins to copy a log anew, or gives that up. A copy is complete before
    /// it joins the ISR.
    pub fn set_copying(&mut self, log: LogId, server: usize, is_copying: bool) {
        let holdings = self.by_log.entry(log).or_default();

        if is_copying {
            holdings.copying.insert(server);
        } else {
            holdings.copying.remove(&server);
        }
    }

    /// Records that a broker's process has ended. Its next start brings back the old logs of
    /// unfinished copies.
    pub fn ended(&mut self, server: usize) {
        for holdings in self.by_log.values_mut() {
            holdings.copying.remove(&server);
        }
    }

    /// Records that a replica's log is damaged.
    pub fn damaged(&mut self, log: LogId, server: usize) {
        let holdings = self.by_log.entry(log).or_default();

        holdings.damaged.insert(server);
        holdings.copying.remove(&server);
        holdings.shortened.remove(&server);
        holdings.check(log, &mut self.exposed_from);
    }

    /// Records that a replica's log has lost its end. It counts as damaged until a leader commits
    /// with it in sync.
    pub fn shortened(&mut self, log: LogId, server: usize) {
        let was_intact = !self.is_damaged(log, server);

        self.damaged(log, server);
        self.by_log.entry(log).or_default().shortened.extend(was_intact.then_some(server));
    }

    /// Records that a start has left damage in a log, as it does with zeros below the recovery
    /// point. Only a copy repairs that.
    pub fn damage_remains(&mut self, log: LogId, server: usize) {
        if let Some(holdings) = self.by_log.get_mut(&log) {
            holdings.shortened.remove(&server);
        }
    }

    /// Records that a broker has removed a log, to copy it again or because the partition has
    /// moved.
    pub fn removed(&mut self, log: LogId, server: usize) {
        let Some(holdings) = self.by_log.get_mut(&log) else { return };

        holdings.held.remove(&server);
        holdings.damaged.remove(&server);
        holdings.check_if_damaged(log, &mut self.exposed_from);
    }

    /// Records that a replica is no longer assigned. No election can choose its log, even if its
    /// broker has yet to remove it.
    pub fn unassigned(&mut self, log: LogId, server: usize) {
        let Some(holdings) = self.by_log.get_mut(&log) else { return };

        holdings.held.remove(&server);
        holdings.check_if_damaged(log, &mut self.exposed_from);
    }

    /// Records that a disk has lost any part of its logs, and that the cluster is told so.
    pub fn emptied(&mut self, server: usize) {
        for (log, holdings) in &mut self.by_log {
            holdings.damaged.remove(&server);

            if holdings.held.remove(&server).is_some() {
                holdings.check(*log, &mut self.exposed_from);
            }
        }
    }

    /// Returns the offset below which a broker holds all committed records of a partition.
    pub(crate) fn held(&self, log: LogId, server: usize) -> i64 {
        self.by_log.get(&log).and_then(|holdings| holdings.held.get(&server)).copied().unwrap_or(0)
    }

    /// Returns whether a replica's log is damaged.
    pub fn is_damaged(&self, log: LogId, server: usize) -> bool {
        self.by_log.get(&log).is_some_and(|holdings| holdings.damaged.contains(&server))
    }

    /// Returns whether a replica's only damage is a lost end.
    pub(crate) fn is_shortened(&self, log: LogId, server: usize) -> bool {
        self.by_log.get(&log).is_some_and(|holdings| holdings.shortened.contains(&server))
    }

    /// Returns the logs for which [`Self::is_damaged`] holds.
    pub(crate) fn damaged_on(&self, server: usize) -> impl Iterator<Item = LogId> + '_ {
        self.by_log.keys().copied().filter(move |log| self.is_damaged(*log, server))
    }

    /// Returns the first committed offset of a partition that was left without an intact replica.
    pub fn exposed_from(&self, log: LogId) -> Option<i64> {
        self.exposed_from.get(&log).copied()
    }

    /// Returns the partitions in which a committed record was left without an intact replica.
    pub fn exposed(&self) -> impl Iterator<Item = LogId> + '_ {
        self.exposed_from.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;

    use super::*;

    const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
    const OTHER: LogId = LogId { partition: 1, ..LOG };

    /// Returns two partitions with ten records on brokers 0 and 1.
    fn replicated() -> IntactReplicas {
        let mut replicas = IntactReplicas::default();
        replicas.committed(LOG, 10, [0, 1].into_iter());
        replicas.committed(OTHER, 10, [0, 1].into_iter());
        replicas
    }

    #[test]
    fn one_intact_replica_excuses_nothing() {
        let mut replicas = replicated();
        replicas.damaged(LOG, 0);
        replicas.damaged(OTHER, 1);
        replicas.committed(LOG, 20, [0, 1].into_iter());

        assert_eq!(replicas.exposed().count(), 0);
    }

    #[test]
    fn only_records_beyond_the_intact_replicas_are_exposed() {
        let mut replicas = replicated();
        replicas.damaged(LOG, 0);
        replicas.committed(LOG, 20, [0].into_iter());

        assert_eq!((replicas.exposed_from(LOG), replicas.exposed_from(OTHER)), (Some(10), None));
    }

    #[test]
    fn catching_up_repairs_only_a_lost_end() {
        let mut replicas = replicated();
        [0, 1].into_iter().for_each(|server| replicas.shortened(LOG, server));
        replicas.damage_remains(LOG, 1);
        replicas.committed(LOG, 20, [0, 1].into_iter());

        assert_eq!([0, 1].map(|server| replicas.is_damaged(LOG, server)), [false, true]);
    }

    #[test]
    fn repaired_replica_counts_once_it_is_in_sync() {
        let after_second_loss = |has_joined: bool| {
            let mut replicas = replicated();
            replicas.damaged(LOG, 0);
            replicas.removed(LOG, 0);
            if has_joined {
                replicas.joined(LOG, 0);
            }
            replicas.emptied(1);
            replicas.exposed_from(LOG)
        };

        assert_eq!([after_second_loss(true), after_second_loss(false)], [None, Some(0)]);
    }
}
