//! Faults of one of a broker's disks, and the operator who repairs them. Checks claim L9.

use std::collections::BTreeSet;

use quipu_protocol::ids::{LogDirId, LogId};

use super::event::Event;
use super::event_queue::Moment;
use super::{Phase, World};
use crate::claims::of_runs::MOVES_END;
use crate::coverage::sometimes;
use crate::disk::Trouble;
use crate::plan::fault::VolumeFault;

/// The longest time until an operator restarts a broker with an offline directory.
const REPAIRED_IN: Moment = 8_000_000;

/// One in so many offline directories gets no such restart.
const NEGLECTED_EVERY: u64 = 4;

/// The restarts after which an operator gives up on a damaged directory.
const PATIENT_REPAIRS: u32 = 5;

/// The time in which all moves must end, once all faults are healed and the clients are done.
const MOVES_END_IN: Moment = 120_000_000;

impl World {
    /// Starts the fault of a volume.
    pub(super) fn strike_volume(
        &mut self,
        index: usize,
        id: usize,
        volume: u32,
        how: VolumeFault,
        ms: u64,
    ) {
        if volume == 0 {
            return self.replace_first_volume(id, ms);
        }

        // Most operators do not give up a disk that has the only copy of some records.
        let is_kept =
            how == VolumeFault::Replaced && !ms.is_multiple_of(8) && self.has_only_copy(id, volume);
        let how = if is_kept { VolumeFault::Unmounted } else { how };

        let server = &mut self.servers[id];
        if !server.is_up() || server.has_offline_dir() || volume >= server.volumes.listed {
            return;
        }

        // The restarts after earlier faults have helped, and are no reason to give up this disk.
        server.volumes.repairs = 0;

        match how {
            VolumeFault::Fails => server.disk.set_trouble(Some((volume, Trouble::Failed))),
            VolumeFault::Full => server.disk.set_trouble(Some((volume, Trouble::Full))),
            VolumeFault::Hangs => server.volumes.hung = Some(volume),
            VolumeFault::Unmounted => {
                server.volumes.unmounted = Some(volume);
                return self.kill(id, ms.is_multiple_of(2), ms);
            }
            VolumeFault::Replaced => return self.replace_volume(id, volume, ms),
        }
        self.end_fault_in(index, ms);
    }

    /// Returns whether a volume has a log without another in-sync replica.
    fn has_only_copy(&self, id: usize, volume: u32) -> bool {
        let Some(broker) = self.servers[id].broker() else { return false };
        let is_alone = |log: LogId| {
            broker
                .image()
                .partition(log)
                .is_some_and(|state| state.isr.iter().all(|replica| *replica == broker.me().id))
        };

        broker
            .logs()
            .map(|(log, ..)| log.id())
            .any(|log| broker.placement(log).dir.0 == volume && is_alone(log))
    }

    /// Ends the trouble of a broker's volumes. Its next start has all of them.
    pub(super) fn relieve_volumes(&mut self, id: usize) {
        let server = &mut self.servers[id];

        server.disk.set_trouble(None);
        server.volumes.hung = None;
        server.volumes.unmounted = None;
        server.volumes.leaves_out_last = false;
    }

    /// Empties a volume, and restarts its broker with the flag that says so.
    fn replace_volume(&mut self, id: usize, volume: u32, down_ms: u64) {
        self.kill(id, true, down_ms);
        self.relieve_volumes(id);

        let disk = self.servers[id].disk.clone();
        let before = disk.paths();
        self.watch.replace_disk();
        self.watch.destroy(id, |disk| disk.wipe_volume(volume));
        let after = disk.paths();

        let lost = before.keys().filter(|path| !after.contains_key(*path));
        for dir in BTreeSet::from_iter(lost.filter_map(|path| Some(path.split_once('/')?.0))) {
            self.lose_log(id, dir);
        }

        let volumes = &mut self.servers[id].volumes;
        volumes.replaced.extend(volumes.ids.get(volume as usize).cloned());
        volumes.ids.clear();
        volumes.with_vital_damage.remove(&volume);
    }

    /// Does the same with the volume that has the metadata. The other ones keep their logs.
    fn replace_first_volume(&mut self, id: usize, down_ms: u64) {
        let Some(dir) = self.servers[id].volumes.ids.first().cloned() else { return };

        self.kill(id, true, down_ms);
        self.relieve_volumes(id);
        self.servers[id].volumes.replaced.push(dir);
        self.lose_identity(id, |disk| disk.wipe_volume(0));
    }

    /// Plans the restart of a broker that runs with an offline directory.
    pub(super) fn plan_repair(&mut self, id: usize) {
        let server = &mut self.servers[id];
        if !server.has_offline_dir()
            || server.volumes.repair_for.replace(server.life) == Some(server.life)
        {
            return;
        }

        sometimes("disks: a broker runs with an offline directory");
        let repair = Event::Repair { server: id, life: server.life };
        let wait = self.rng.below(REPAIRED_IN);

        // Some directories stay offline for the rest of the load.
        if self.phase != Phase::Load || !wait.is_multiple_of(NEGLECTED_EVERY) {
            self.queue.plan_in(wait, repair);
        }
    }

    /// Restarts a broker that still runs with an offline directory. If damage keeps that offline, the
    /// operator gives it up.
    pub(super) fn repair(&mut self, id: usize) {
        if !self.servers[id].has_offline_dir() {
            return;
        }
        self.relieve_volumes(id);

        let volumes = &mut self.servers[id].volumes;
        volumes.repairs += 1;
        if volumes.repairs > PATIENT_REPAIRS && self.has_vital_damage[id] {
            volumes.repairs = 0;
            self.give_up_offline_dir(id);
        } else {
            self.kill(id, true, 200);
        }
    }

    /// Replaces the disk of an offline directory.
    fn give_up_offline_dir(&mut self, id: usize) {
        let server = &self.servers[id];
        let is_offline = |volume: &u32| {
            server.broker().is_some_and(|broker| !broker.is_online(LogDirId(*volume)))
        };

        match (1..server.disk.volumes()).find(is_offline) {
            Some(volume) => self.replace_volume(id, volume, 200),
            None => self.kill(id, true, 200),
        }
    }

    /// Returns whether no broker has a log that is to move.
    pub(super) fn have_moves_ended(&mut self) -> bool {
        let moving = self.servers.brokers().find_map(|broker| {
            let mut logs = broker.logs().map(|(log, ..)| log.id());
            let log = logs.find(|log| broker.placement(*log).target.is_some())?;
            Some(format!("{log:?} still moves on broker {}", broker.me().id))
        });
        let Some(story) = moving else { return true };

        if self.queue.now() > self.since.max(self.last_start) + MOVES_END_IN {
            self.watch.check(MOVES_END, Err(story));
        }
        false
    }
}
