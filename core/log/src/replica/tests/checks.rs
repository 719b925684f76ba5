//! The claims that must hold in the simulated cluster at all times. They have the same names as in
//! the simulator.

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;

use super::node::{DiskLog, ReplicaRole};
use super::world::World;
use crate::replica::messages::Incarnation;

impl World {
    /// S13: an epoch has one leader, in one run. S4: the leader has all committed records.
    pub(super) fn elected(&mut self, id: i32, log: LogId, epoch: LeaderEpoch, run: Incarnation) {
        self.seen.elections += 1;
        self.tell(format!("{id} leads {log:?} in epoch {epoch}"));
        let before = self.ghost(log).leaders.insert(epoch.0, (id, run));
        assert_eq!(before, None, "two leaders of {log:?} in epoch {epoch}\n{}", self.told());
        let start = self.replica(id, log).log.start();
        let deleted = self.ghosts[&log].deleted;
        if self.controller.image.partitions[&log].epoch == epoch {
            assert!(
                start >= deleted,
                "{id}, elected, begins {log:?} at {start}, deleted up to {deleted}\n{}",
                self.told()
            );
            self.check_holds(log, &self.replica(id, log).kept, &format!("{id}, elected,"));
        }
    }

    fn ghost(&mut self, log: LogId) -> &mut super::history::Ghost {
        self.ghosts.get_mut(&log).expect("there is one")
    }

    /// S3: an offset holds the same record in an epoch on every replica.
    pub(super) fn wrote(&mut self, log: LogId, batch: &Batch) {
        let kept = DiskLog { start: batch.header().base_offset, batches: vec![batch.clone()] };
        let (epoch, value) = kept.said(kept.start);
        let before = self.ghost(log).written.insert((kept.start, epoch), value.clone());
        assert!(
            before.is_none_or(|before| before == value),
            "two records of {log:?} at {} in epoch {epoch}\n{}",
            kept.start,
            self.told()
        );
    }

    /// S1: records below a high watermark are the same on every replica, for ever. S5: all in-sync
    /// replicas have flushed them.
    pub(super) fn check_committed(&mut self, id: i32, log: LogId) {
        let replica = self.replica(id, log);
        let start = replica.log.start();
        let high = replica.log.high_watermark();
        let there: Vec<(i32, Bytes)> =
            (start.0..high.0).map(|at| replica.kept.said(Offset(at))).collect();
        let known = &self.ghosts[&log].committed;
        let leads = matches!(replica.role, ReplicaRole::Leads(_));
        assert!(
            start.0 <= known.len() as i64,
            "{id} has {log:?} from {start} on, nobody committed so far"
        );
        let both = there.len().min(known.len() - start.0 as usize);
        assert_eq!(
            there[..both],
            known[start.0 as usize..][..both],
            "{id} commits other records of {log:?}\n{}",
            self.told()
        );
        if there.len() > both {
            assert!(
                leads,
                "{id} follows, and commits more of {log:?} than its leader\n{}",
                self.told()
            );
            self.ghost(log).committed.extend(there.into_iter().skip(both));
            self.check_in_sync(log);
        }
    }

    /// Checks a low watermark of a leader: no in-sync replica has a record below it on disk.
    pub(super) fn deleted(&mut self, log: LogId, low: Offset) {
        let ghost = self.ghost(log);
        if low > ghost.deleted {
            ghost.deleted = low;
            self.seen.deletions += 1;
            self.check_in_sync(log);
        }
    }

    /// S4, S5: every replica in the committed ISR could be elected, even after a power loss.
    pub(super) fn check_in_sync(&self, log: LogId) {
        let deleted = self.ghosts[&log].deleted;
        for member in &self.controller.image.partitions[&log].isr {
            let disk = &self.nodes[member.0 as usize - 1].disk[&log];
            let start = disk.start;
            assert!(
                start >= deleted,
                "{member}, in sync, has {log:?} from {start} on, deleted up to {deleted}\n{}",
                self.told()
            );
            self.check_holds(log, disk, &format!("{member}, in sync,"));
        }
    }

    fn check_holds(&self, log: LogId, kept: &DiskLog, who: &str) {
        let known = &self.ghosts[&log].committed;
        let end = kept.end().0.min(known.len() as i64);
        assert!(
            end == known.len() as i64,
            "{who} ends {log:?} at {end} of {}\n{}",
            known.len(),
            self.told()
        );
        for at in kept.start.0..end {
            let here = kept.said(Offset(at));
            let there = &known[at as usize];
            assert_eq!(
                here,
                *there,
                "{who} has another record of {log:?} at {at}\n{}",
                self.told()
            );
        }
    }

    /// S10: acknowledged records are committed, and flushed on at least min.insync.replicas
    /// brokers.
    pub(super) fn acknowledge(&mut self, id: i32, log: LogId) {
        let min_isr = self.min_isr;
        let process = self.node(id).process.as_mut().expect("it runs");
        let replica = process.replicas.get_mut(&log).expect("it is kept here");
        let ReplicaRole::Leads(_) = &replica.role else { return };
        let done: Vec<Offset> =
            replica.waiting.extract_if(.., |end| *end <= replica.log.high_watermark()).collect();
        for end in done {
            let at = end + -1;
            let Some((_, value)) = self.ghosts[&log].committed.get(at.0 as usize).cloned() else {
                panic!("{id} acknowledges {at} of {log:?}\n{}", self.told())
            };
            let has =
                |kept: &DiskLog| kept.start > at || kept.end() > at && kept.said(at).1 == value;
            let disks = self.nodes.iter().filter(|node| has(&node.disk[&log])).count();
            assert!(
                disks >= min_isr,
                "{at} of {log:?} is acknowledged on {disks} disks\n{}",
                self.told()
            );
            self.seen.acked += 1;
            self.ghost(log).acked.insert(at, value);
        }
    }

    /// Checks that all replicas are equal after all faults have ended, and have every acknowledged
    /// record.
    pub(super) fn check_converged(&self) {
        for (log, ghost) in &self.ghosts {
            let leader =
                self.leader(*log).unwrap_or_else(|| panic!("{log:?} is not led\n{}", self.told()));
            let end = self.replica(leader, *log).log.end();
            for id in 1..=self.nodes.len() as i32 {
                let here = &self.replica(id, *log).log;
                let marks = (here.end(), here.flushed(), here.high_watermark());
                assert_eq!(
                    marks,
                    (end, end, end),
                    "{id} is not where {leader} is\n{}",
                    self.told()
                );
                self.check_holds(*log, &self.replica(id, *log).kept, &id.to_string());
            }
            let isr = self.controller.image.partitions[log].isr.len();
            assert_eq!(isr, self.nodes.len(), "not all are in sync with {log:?}\n{}", self.told());
            for (at, value) in &ghost.acked {
                assert_eq!(ghost.committed[at.0 as usize].1, *value, "{at} of {log:?} is lost");
            }
        }
    }
}
