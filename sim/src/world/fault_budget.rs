//! The fault budget: which logs a fault has damaged, and which records may therefore be lost. In a
//! cluster, damage excuses a replica. Its partition is excused only if no intact replica is left
//! ([`crate::intact_replicas`]).

use std::ops::Range;

use quipu_base::topic_names::{CLUSTER_METADATA, TRANSACTION_STATE};
use quipu_client::TopicPartition;
use quipu_protocol::ids::LogId;

use super::World;
use super::log_directory::log_of;
use super::shards::shard_of;
use crate::batch;
use crate::disk::{SYNCED_ENDS, SimDisk};
use crate::log_model::LogModel;
use crate::plan::fault::{Fault, FaultPlan};
use crate::rng::Rng;

/// The number of bytes at the start of a batch, from its offset to its checksum, by which a
/// recovery point recognises it.
const KNOWN_BY_BYTES: u64 = 21;

/// The endings of the files that a broker rebuilds, or can do without. Damage to them excuses
/// nothing.
const REBUILT: [&str; 18] = [
    ".index",
    ".timeindex",
    ".txnindex",
    ".torn",
    ".holed",
    ".damaged",
    ".diverged",
    ".stray",
    "leader-epoch-checkpoint",
    "offset-checkpoint",
    "last-crash",
    "clock-step",
    "journal-run",
    "losses",
    "origin",
    "scrub-position",
    "unreadable-records",
    SYNCED_ENDS,
];

impl World {
    /// Flips a bit on a broker's disk.
    pub(super) fn flip(&mut self, server: usize, draw: u64) {
        let mut rng = Rng::new(draw);
        let Some((path, from, to)) = self.place_to_flip(server, &mut rng) else { return };
        self.flip_within(server, &path, from..to, &mut rng);
    }

    /// Flips a bit in a committed batch of a partition that a broker leads, if another replica is
    /// in sync.
    pub(super) fn flip_record(&mut self, server: usize, draw: u64, is_recent: bool) {
        let mut rng = Rng::new(draw);
        let mut batches = self.batches_to_read(server, is_recent);

        if !batches.is_empty() {
            let (path, bytes) = batches.swap_remove(rng.below(batches.len() as u64) as usize);
            self.flip_within(server, &path, bytes, &mut rng);
        }
    }

    /// Returns the files and positions of the batches that consumers can read from a broker, and
    /// from another one.
    pub(super) fn batches_to_read(
        &self,
        server: usize,
        are_recent: bool,
    ) -> Vec<(String, Range<u64>)> {
        let Some(broker) = self.servers[server].broker() else { return Vec::new() };
        let disk = &self.servers[server].disk;
        let mut batches = Vec::new();

        for path in
            disk.paths().keys().filter(|path| path.ends_with(".log") && !path.starts_with("__"))
        {
            let id = path
                .split_once('/')
                .and_then(|(dir, _)| log_of(dir))
                .filter(|id| broker.leads(*id));
            let is_shared =
                |id: &LogId| broker.image().partition(*id).is_some_and(|state| state.isr.len() > 1);
            let Some(log) = id.filter(is_shared).and_then(|id| broker.log(id)) else { continue };

            let model = self.watch.models[server].logs.get(&log.id()).filter(|_| are_recent);
            let from = log.start().0.max(model.map_or(0, |model| model.vouched));

            let mut position = 0;
            for batch in batch::read_all(&disk.contents(path).unwrap_or_default()) {
                if batch.base >= from && batch.next <= log.high_watermark().0 {
                    batches.push((path.clone(), position..position + batch.size));
                }
                position += batch.size;
            }
        }
        batches
    }

    fn flip_within(&mut self, server: usize, path: &str, bytes: Range<u64>, rng: &mut Rng) {
        let at = bytes.start + rng.below(bytes.end - bytes.start);
        let bit = rng.below(8) as u8;

        let now = self.queue.now();
        self.watch.trace.say(now, || format!("bit {bit} of byte {at} of {path} is another one"));
        self.damage_file(server, path, at);
        self.watch.destroy(server, |disk| disk.flip(path, at, bit));
    }

    /// Draws a file and a range in it. If the broker is down, this is mostly data that its start
    /// checks: in the last batch of a log that the recovery point guarantees, the bytes by which it
    /// is recognised.
    fn place_to_flip(&self, server: usize, rng: &mut Rng) -> Option<(String, u64, u64)> {
        let paths = self.servers[server].disk.paths();
        if !self.servers[server].is_up() && rng.percent(75) {
            let known: Vec<(&String, u64)> = paths
                .keys()
                .filter_map(|path| Some((path, self.last_vouched(server, path)?)))
                .collect();
            if !known.is_empty() {
                let (path, at) = known[rng.below(known.len() as u64) as usize];
                return Some((path.clone(), at, at + KNOWN_BY_BYTES));
            }
        }
        let logs_only = rng.percent(50);
        let wanted = |path: &str, len: u64| len > 0 && (!logs_only || path.ends_with(".log"));
        let files: Vec<(&String, u64)> = paths
            .iter()
            .map(|(path, len)| (path, *len))
            .filter(|(path, len)| wanted(path, *len))
            .collect();
        let (path, len) = *files.get(rng.below(files.len().max(1) as u64) as usize)?;
        // Often the range is near the end of the file, where the data that the recovery point
        // guarantees ends.
        let from = if rng.percent(40) { len.saturating_sub(300) } else { 0 };
        Some((path.clone(), from, len))
    }

    /// Returns the position in a file of the last batch that the recovery point guarantees.
    fn last_vouched(&self, server: usize, path: &str) -> Option<u64> {
        let (dir, _) = path.split_once('/').filter(|(_, file)| file.ends_with(".log"))?;
        let vouched = self.model_of(server, dir)?.vouched;
        let bytes = self.servers[server].disk.contents(path)?;
        let mut end = 0;
        let last = batch::read_all(&bytes).into_iter().find(|batch| {
            end += batch.size;
            batch.next == vouched
        });
        last.map(|last| end - last.size)
    }

    fn model_of(&self, server: usize, dir: &str) -> Option<&LogModel> {
        self.watch.models[server].logs.get(&log_of(dir)?)
    }

    /// Records the writes that a disk has lost or misdirected since the last check.
    pub(super) fn look_for_betrayal(&mut self, server: usize) {
        for (volume, path, at) in self.servers[server].disk.betrayed_on_volumes() {
            let now = self.queue.now();
            self.watch
                .trace
                .say(now, || format!("byte {at} on of {path} is not what it should be"));
            self.damage_file(server, &path, at);

            if volume > 0 && is_vital(&path) {
                self.servers[server].volumes.with_vital_damage.insert(volume);
            }
        }
    }

    /// Saves an image of a disk's durable contents. Everything committed so far is in it, so only
    /// later records may be lost.
    pub(super) fn keep_image(&mut self, server: usize) {
        let disk = &self.servers[server].disk;
        disk.keep_image();
        self.images[server] = self.committed(server);
    }

    /// Restores the saved image of a broker's disk, or empties the disk.
    pub(super) fn roll_back(&mut self, server: usize, wiped: bool, down_ms: u64) {
        let kept = if wiped { Vec::new() } else { std::mem::take(&mut self.images[server]) };

        // A rescan would truncate a damaged log. A broker that is down may need its journal, and so
        // does one with an offline directory, which is switched off.
        let keeps_partitions = self.plan.bucket.as_ref().is_some_and(|it| it.keeps_partitions)
            && self.servers[server].is_up()
            && !self.servers[server].has_offline_dir()
            && !self.watch.damaged[server];

        if !wiped {
            self.watch.damage(server);
            self.damage_all_logs(server);
            self.damage_metadata();
        }

        if self.servers.len() == 1 {
            for (topic, partition) in self.plan.partitions() {
                let of = TopicPartition::new(topic, partition);
                let from = kept
                    .iter()
                    .find(|(kept, _)| *kept == of)
                    .map_or(0, |(_, committed)| *committed);
                self.history.excuse_from(of, from);
            }
            self.damage_metadata();
        }

        if self.servers[server].is_up() {
            self.end_server(server, wiped || !keeps_partitions, down_ms);
        }
        if wiped {
            self.wipe(server);
        } else if keeps_partitions {
            self.watch.destroy(server, |disk| disk.roll_back_log(CLUSTER_METADATA));
            self.servers[server].rescans = true;
        } else {
            self.watch.destroy(server, SimDisk::roll_back);

            // The image has an older recovery point. The next start tells which.
            self.watch.models[server].logs.values_mut().for_each(|log| log.vouched = 0);
        }
    }

    fn committed(&self, server: usize) -> Vec<(TopicPartition, i64)> {
        let Some(broker) = self.servers[server].broker() else { return Vec::new() };
        let all = broker.logs().map(|(log, topic, _)| {
            (
                TopicPartition::new(topic, log.id().partition),
                log.flushed().0.min(log.high_watermark().0),
            )
        });
        all.collect()
    }

    /// Records that a byte of a file is wrong, or will be after a power loss.
    fn damage_file(&mut self, server: usize, path: &str, at: u64) {
        match path.split_once('/').and_then(|(dir, _)| log_of(dir)) {
            Some(log) if log != LogId::METADATA => self.watch.damage_within(server, log),
            _ => self.watch.damage(server),
        }
        if is_rebuilt(path) {
            return;
        }
        self.has_vital_damage[server] |= is_vital(path);

        match path.split_once('/') {
            Some((dir, _)) if dir.starts_with(CLUSTER_METADATA) => self.damage_metadata(),
            Some((dir, _)) => self.damage_log(server, dir),
            // The journal, the recovery point and the identity of the directory concern all of its
            // logs.
            None => self.damage_all_logs(server),
        }
        if self.servers.len() == 1 {
            self.excuse(server, path, at);
        }
    }

    fn damage_log(&mut self, server: usize, dir: &str) {
        let Some((log, partition)) = log_of(dir).zip(partition_of(dir)) else { return };

        if self.servers.len() == 1 {
            self.watch.impair(&partition.topic, log);
            self.history.impaired.insert(partition);
        } else if log != LogId::METADATA {
            self.watch.damage_log(server, log);
        }
    }

    /// Records that the log in a directory is gone with its volume.
    pub(super) fn lose_log(&mut self, server: usize, dir: &str) {
        let Some((log, partition)) = log_of(dir).zip(partition_of(dir)) else { return };

        self.watch.damage_within(server, log);
        self.damage_log(server, dir);
        if self.servers.len() == 1 {
            self.history.excuse_until(partition, self.queue.now());
        }
    }

    fn damage_all_logs(&mut self, server: usize) {
        for path in self.servers[server].disk.paths().keys() {
            if let Some((dir, _)) = path.split_once('/') {
                self.damage_log(server, dir);
            }
        }
    }

    /// Records that a broker may have forgotten metadata. Whether a cluster has is seen when it
    /// commits again.
    fn damage_metadata(&mut self) {
        if self.servers.len() == 1 {
            self.watch.impair(CLUSTER_METADATA, LogId::METADATA);
            self.history.lost_metadata = true;
        }
    }

    /// Excuses the partitions of a cluster that have lost their last intact replica.
    pub(super) fn excuse_what_is_lost(&mut self) {
        self.history.lost_metadata |= self.watch.metadata.torn;

        for (partition, lost_from) in self.watch.impaired() {
            match lost_from {
                Some(from) => self.history.excuse_from(partition, from),
                None => drop(self.history.impaired.insert(partition)),
            }
        }

        self.excuse_lost_markers();
        self.excuse_lost_coordinators();
    }

    fn excuse_lost_markers(&mut self) {
        for (partition, markers) in &self.watch.markers {
            let Some(lost_from) = self.history.excused.get(partition) else { continue };
            let unmarked = markers.range(..lost_from).filter(|(_, marker)| *marker >= lost_from);

            self.history.unmarked.extend(unmarked.map(|(offset, _)| (partition.clone(), *offset)));
        }
    }

    fn excuse_lost_coordinators(&mut self) {
        let state =
            self.servers.newest().and_then(|broker| broker.image().topic(TRANSACTION_STATE));
        let Some(shards) = state.map(|topic| topic.partitions.len()) else { return };

        // Any damage impairs a single broker's log, but only some costs it records.
        let is_lost = |id: &&String| {
            let shard = TopicPartition::new(TRANSACTION_STATE, shard_of(id, shards));

            self.history.excused.contains_key(&shard)
                || self.history.several && self.history.impaired.contains(&shard)
        };
        let ids = self.history.transactions.iter().map(|transaction| &transaction.id);

        self.history.lost_coordinators.extend(ids.filter(is_lost).cloned());
    }

    /// Excuses the loss of a single broker's records at and beyond a damaged byte of a log, if it
    /// is above the recovery point. Below the recovery point no record may be lost, though records
    /// may become unreadable.
    fn excuse(&mut self, server: usize, path: &str, at: u64) {
        if path.starts_with("append-journal") {
            return self.excuse_journal(server);
        }
        let Some((dir, file)) = path.split_once('/') else { return };
        let Some(partition) = partition_of(dir).filter(|_| file.ends_with(".log")) else { return };
        // The position and the offset at which the batches before the damage end. Nothing can be
        // read from a damaged batch.
        let mut end = 0;
        let mut from = file.trim_end_matches(".log").parse().unwrap_or(0);
        let bytes = self.servers[server].disk.contents(path).unwrap_or_default();
        let hit = batch::read_all(&bytes).into_iter().find(|batch| {
            end += batch.size;
            from = if end > at { batch.base } else { batch.next };
            end > at
        });
        let first = self.first_damage.entry(path.to_owned()).or_insert(from);
        *first = from.min(*first);

        let vouched = self.vouched(server, dir);
        if hit.is_none_or(|hit| hit.next > vouched) {
            self.history.excuse_from(partition, from);
        }
    }

    /// Excuses the records above the recovery point: the damaged journal may have had their only
    /// durable copy.
    fn excuse_journal(&mut self, server: usize) {
        for path in self.servers[server].disk.paths().keys() {
            let Some((dir, _)) = path.split_once('/') else { continue };
            if let Some(partition) = partition_of(dir) {
                self.history.excuse_from(partition, self.vouched(server, dir));
            }
        }
    }

    /// Returns the offset up to which the recovery point guarantees the log in a directory. A disk
    /// that loses writes may have lost the recovery point, and a rescan does without it.
    fn vouched(&self, server: usize, dir: &str) -> i64 {
        let now_ms = self.queue.now() / 1000;
        let betrays =
            |f: &FaultPlan| matches!(f.what, Fault::BetrayWrite { .. }) && f.at_ms <= now_ms;
        if self.plan.faults.iter().any(betrays) || self.servers[server].rescans {
            return 0;
        }
        self.model_of(server, dir).map_or(0, |log| log.vouched)
    }
}

fn is_rebuilt(path: &str) -> bool {
    REBUILT.iter().any(|ending| path.ends_with(ending))
}

/// Returns whether a start needs a file. A damaged partition only goes offline, and a damaged
/// journal is set aside.
fn is_vital(path: &str) -> bool {
    let is_of_all_logs = !path.contains('/') && !path.starts_with("append-journal");

    !is_rebuilt(path) && (is_of_all_logs || path.starts_with(CLUSTER_METADATA))
}

/// Returns the partition whose log is in a directory.
fn partition_of(dir: &str) -> Option<TopicPartition> {
    let (topic, index) = dir.get(..dir.len().saturating_sub(23))?.rsplit_once('-')?;
    Some(TopicPartition::new(topic, index.parse().ok()?))
}
