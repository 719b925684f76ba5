//! Ends broker processes, by a stop, a kill or a power loss, and starts them again.

use quipu_core::broker::Broker;
use quipu_protocol::ids::BrokerId;

use super::address::Place;
use super::decommissioned_brokers::Return;
use super::event::Event;
use super::server::crash_in_load::CrashInLoad;
use super::server::{Around, Server, Started};
use super::{Phase, World};
use crate::committed_partitions::place;
use crate::disk::SimDisk;
use crate::history::restarts::{DiskChange, Restart};
use crate::log_model;

/// How often a damaged disk may fail its broker before the broker is given up.
const MAX_DEATHS: u32 = 10;

/// The configs that protect data, and that plans give to single brokers.
const DIFFERING_CONFIGS: [&str; 3] =
    ["min.insync.replicas", "log.retention.ms", "log.retention.bytes"];

impl World {
    /// Ends a broker's process if its machine has crashed, its disk has failed, or it has stopped
    /// in order. Fires a fault that its last steps have triggered.
    pub(super) fn after(&mut self, id: usize) {
        if self.phase == Phase::Load && !self.watch.triggers.is_empty() {
            self.armed.fire(id, &self.watch.triggers, &mut self.plan, &mut self.queue);
        }
        self.watch.triggers.clear();

        let server = &self.servers[id];
        if server.disk.is_down() || server.crash_in_load == CrashInLoad::Due {
            let (power, down_ms) = self.crashes[id].take().unwrap_or((true, 100));
            self.end_server(id, power, down_ms);
        } else if server.has_stopped() {
            let down_ms = self.crashes[id].take().map_or(100, |(_, down_ms)| down_ms);
            self.end_server(id, false, down_ms);
        } else if server.broker().is_some_and(Broker::is_dead) {
            // Nobody empties a disk because it is full.
            if self.crashes[id].is_none() && !server.disk.is_full() {
                self.deaths[id] += 1;
            }
            if self.has_vital_damage[id] && self.deaths[id] > MAX_DEATHS {
                return self.give_up(id);
            }
            let down_ms = self.crashes[id].take().map_or(500, |(_, down_ms)| down_ms);
            // A disk that has failed is not trusted until it was checked, so the machine is
            // switched off.
            self.end_server(id, true, down_ms);
        } else if let Some(why) = self.servers[id].not_registered.take() {
            self.drop_refused_configs(id, &why);
        } else {
            self.plan_repair(id);
        }
    }

    /// Restarts a broker that may not join, without the configs that its refusal names.
    fn drop_refused_configs(&mut self, id: usize, why: &str) {
        let is_named = |name: &str| DIFFERING_CONFIGS.contains(&name) && why.contains(name);
        let own = self.servers[id].configs.extract_if(.., |(name, _)| is_named(name));

        if own.count() > 0 {
            self.kill(id, false, 100);
        }
    }

    /// Stops a broker in order, and starts it again.
    pub(super) fn stop(&mut self, id: usize, down_ms: u64) {
        if self.servers[id].is_up() {
            self.crashes[id] = Some((false, down_ms));
            self.with_server(id, |server, around| server.stop(around));
        }
    }

    /// Carries out an operator's restart, while the load lasts.
    pub(super) fn restart(&mut self, restart: Restart) {
        if self.phase != Phase::Load {
            return;
        }

        let id = place(BrokerId(restart.broker));
        if let Some(change) = restart.change {
            self.servers[id].volumes.leaves_out_last = change == DiskChange::Remove;
        }
        self.stop(id, restart.down_ms);
    }

    /// Upgrades the brokers whose turn has not come during the load.
    pub(super) fn finish_upgrade(&mut self) {
        for id in 0..self.servers.len() {
            if self.queue.now() < self.servers[id].upgraded_at_ms * 1000 {
                self.servers[id].upgraded_at_ms = 0;
                self.stop(id, 100);
            }
        }
    }

    pub(super) fn end_server(&mut self, id: usize, power: bool, down_ms: u64) {
        // A disk that has failed is not trusted until it was checked.
        let power = power || self.servers[id].has_offline_dir();

        let place = Place::Server(id);
        for link in self.network.links_of(place) {
            if power {
                self.network.reset(&mut self.queue, link, (false, false));
            } else {
                self.network.close(&mut self.queue, link, place);
            }
        }
        let server = &mut self.servers[id];
        if !power {
            server.finish_round();
        }
        server.end(&mut self.watch);
        if power {
            self.lose_power(id);
        } else {
            server.disk.restart();
        }
        let now = self.queue.now();
        self.watch.trace.say(now, || {
            format!(
                "broker {} is down{}",
                id + 1,
                if power { ": its machine lost power" } else { "" }
            )
        });
        let after = self.servers[id].life;
        self.queue.plan_in(down_ms * 1000, Event::ServerStarts { server: id, after });
    }

    fn lose_power(&mut self, id: usize) {
        let server = &self.servers[id];

        self.lost_power = true;

        if !server.is_synced {
            self.watch.destroy(id, SimDisk::lose_power);
            self.has_less(id);
        } else if self.struck.contains_key("lost write") || self.history.misdirects {
            // Such writes show only now.
            self.watch.destroy(id, SimDisk::lose_power);
        } else {
            self.watch.lose_power(&server.disk);
        }
    }

    pub(super) fn start_server(&mut self, id: usize) {
        self.last_start = self.queue.now();
        self.starts += 1;
        self.look_for_betrayal(id);
        let mut around =
            Around { queue: &mut self.queue, network: &mut self.network, watch: &mut self.watch };
        let started = self.servers[id].start(&mut around);
        let now = self.queue.now();
        match started {
            Started::Up => {
                self.watch.trace.say(now, || format!("broker {} is up", id + 1));
                // A broker that finds its metadata damaged ends at once.
                self.after(id);
            }
            Started::Crashed => {
                self.watch.trace.say(now, || format!("broker {} crashed in its recovery", id + 1));
                self.after(id);
            }
            Started::Refused(why) => {
                self.watch.trace.say(now, || format!("broker {} refused to start: {why}", id + 1));
                self.refused(id, &why);
            }
        }
    }

    /// Handles a broker that refuses to start. This is allowed if a fault has damaged its metadata
    /// or a file that all logs depend on, if a disk operation failed during the start, if a new
    /// directory cannot be created, or for a wrong `--salvage`, which the operator then drops.
    fn refused(&mut self, id: usize, why: &str) {
        self.look_for_betrayal(id);
        let salvage = &mut self.servers[id].flags.salvage;
        let drops_flag = salvage
            .extract_if(.., |name| why.starts_with("--salvage") && why.contains(&**name))
            .count()
            > 0;
        let Server { disk, volumes, .. } = &self.servers[id];
        let is_unknown = |volume| volumes.is_new(volume) || self.watch.damaged_anywhere[id];
        let lacks_new_dir = disk.troubled_volume().is_some_and(is_unknown);
        let failing = self.crashes[id].take().is_some() || drops_flag || lacks_new_dir;

        if failing || disk.is_full() || disk.has_failed_reads() || disk.refuses_opens() {
            self.servers[id].disk.restart();
            let after = self.servers[id].life;
            self.queue.plan_in(500_000, Event::ServerStarts { server: id, after });
        } else if self.has_vital_damage[id] {
            self.give_up(id);
        } else {
            self.watch.breaks("P3", "a broker starts again after any crash", why.to_string());
        }
    }

    /// Gives up a broker whose disk is damaged. A single broker ends the run. In a cluster, the
    /// broker gets an empty disk and joins as a new one.
    fn give_up(&mut self, id: usize) {
        if self.servers.len() == 1 {
            self.history.lost_metadata = true;
            self.phase = Phase::Over;
            return;
        }
        let now = self.queue.now();
        self.watch.trace.say(now, || format!("somebody empties the disk of broker {}", id + 1));
        self.deaths[id] = 0;
        if self.servers[id].is_up() {
            self.end_server(id, true, 500);
        } else {
            let after = self.servers[id].life;
            self.queue.plan_in(500_000, Event::ServerStarts { server: id, after });
        }
        self.wipe(id);
    }

    /// Empties a broker's disk.
    pub(super) fn wipe(&mut self, id: usize) {
        self.servers[id].volumes.with_vital_damage.clear();
        self.lose_identity(id, SimDisk::wipe);
    }

    /// Lets a fault destroy a broker's first directory, and what else it likes.
    pub(super) fn lose_identity(&mut self, id: usize, fault: impl FnOnce(&SimDisk)) {
        self.watch.destroy(id, fault);
        self.has_vital_damage[id] = !self.servers[id].volumes.with_vital_damage.is_empty();
        self.servers[id].volumes.ids.clear();
        self.servers[id].wipes += u8::from(self.servers.len() > 1);

        // A log on another volume keeps its bad bytes. One that is only short catches up.
        let disk = &self.servers[id].disk;
        let files = disk.paths();
        let mut damaged = self.watch.damaged_logs(id);
        damaged.retain(|log| !log_model::segments(disk, &files, *log).is_empty());
        damaged.retain(|log| !self.watch.is_log_shortened(id, *log));

        self.watch.wiped(id);
        damaged.into_iter().for_each(|log| self.watch.damage_log(id, log));
    }

    /// Starts the decommissioned broker again whenever it has been unregistered.
    pub(super) fn bring_back_decommissioned_broker(&mut self) {
        let Some(broker) = self.history.decommissioned.map(BrokerId) else { return };
        let Some(image) = self.servers.active_controller().map(|it| it.image()) else { return };
        let server = place(broker);

        match self.decommissioned.look(broker, image, &self.plan) {
            None => {}
            Some(Return::Restart) => self.kill(server, false, 100),
            Some(Return::Join(joining)) => {
                self.kill(server, true, 100);
                self.servers[server].disk.wipe();
                self.watch.check_last_copies();
                self.wipe(server);

                let configs = &mut self.servers[server].configs;
                configs.retain(|(name, _)| joining.iter().all(|(other, _)| name != other));
                configs.extend(joining.map(|(name, value)| (name.to_owned(), value)));
            }
        }
    }
}
