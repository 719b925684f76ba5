//! All replicas of a partition but one lose its last committed records, so that their logs look
//! complete or torn.
//!
//! All brokers are killed, and the intact one returns last. Only the segments lose anything: if two
//! disks also forget how far they were synced, no broker can tell that from a cluster that has lost
//! one broker for good.

use quipu_protocol::ids::LogId;

use super::World;
use super::log_directory::log_of;
use crate::batch;
use crate::committed_partitions::place;
use crate::disk::{SYNCED_ENDS, SimDisk};
use crate::rng::Rng;

/// The longest time until the other brokers start again, in milliseconds.
const DOWN_MS: u64 = 1_000;

/// The last committed record of a partition.
pub(super) struct CommittedTail {
    log: LogId,
    offset: i64,
    /// The brokers that hold it.
    in_sync: Vec<usize>,
}

impl World {
    /// Returns the partitions whose last committed record is above its leader's recovery point, and
    /// on three replicas.
    pub(super) fn committed_tails(&self) -> Vec<CommittedTail> {
        let mut tails = Vec::new();
        if self.servers.iter().any(|server| !server.is_up()) {
            return tails;
        }

        for (server, model) in self.servers.iter().zip(&self.watch.models) {
            let Some(broker) = server.broker() else { return Vec::new() };

            for (log, ..) in broker.logs().filter(|(log, ..)| broker.leads(log.id())) {
                let Some(state) = broker.image().partition(log.id()) else { continue };
                let offset = log.high_watermark().0 - 1;
                let is_recent =
                    model.logs.get(&log.id()).is_some_and(|model| offset >= model.vouched);

                if is_recent && state.isr.len() >= 3 {
                    let in_sync = state.isr.iter().copied().map(place).collect();
                    tails.push(CommittedTail { log: log.id(), offset, in_sync });
                }
            }
        }
        tails
    }

    /// Injects the fault. There must be a committed tail.
    pub(super) fn lose_tails(&mut self, draw: u64, late_ms: u64) {
        let mut rng = Rng::new(draw);
        let mut tails = self.committed_tails();
        let tail = tails.swap_remove(rng.below(tails.len() as u64) as usize);
        let intact = tail.in_sync[rng.below(tail.in_sync.len() as u64) as usize];

        self.kill(intact, false, late_ms);
        for server in (0..self.servers.len()).filter(|server| *server != intact) {
            self.kill(server, false, 1 + rng.below(DOWN_MS));
            self.lose_tail(server, &tail, &mut rng);
        }
    }

    fn lose_tail(&mut self, server: usize, tail: &CommittedTail, rng: &mut Rng) {
        let disk = &self.servers[server].disk;
        let Some((path, position, size)) = find_batch(disk, tail) else { return };
        let from = position + if rng.percent(70) { 0 } else { rng.below(size) };

        disk.write_back(SYNCED_ENDS);
        self.watch.destroy(server, |disk| disk.lose_from(&path, from, rng.percent(50)));

        let now = self.queue.now();
        self.watch
            .trace
            .say(now, || format!("broker {} loses byte {from} on of {path}", server + 1));
        self.watch.shorten_log(server, tail.log);
    }
}

/// Returns the file, the position and the size of the batch with the record.
fn find_batch(disk: &SimDisk, tail: &CommittedTail) -> Option<(String, u64, u64)> {
    let is_segment = |path: &String| {
        path.split_once('/')
            .is_some_and(|(dir, file)| log_of(dir) == Some(tail.log) && file.ends_with(".log"))
    };

    for path in disk.paths().into_keys().filter(is_segment) {
        let mut position = 0;

        for batch in batch::read_all(&disk.held(&path)?) {
            if (batch.base..batch.next).contains(&tail.offset) {
                return Some((path, position, batch.size));
            }
            position += batch.size;
        }
    }
    None
}
