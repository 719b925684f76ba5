//! Ends broker processes, by a stop, a kill or a power loss, and starts them again.

use quipu_core::broker::Broker;
use quipu_core::ids::BrokerId;

use super::address::Place;
use super::decommissioned_brokers::Return;
use super::event::Event;
use super::server::crash_in_load::CrashInLoad;
use super::server::{Around, Started};
use super::{Phase, World};
use crate::committed_partitions::place;
use crate::disk::SimDisk;

/// How often a damaged disk may fail its broker before the broker is given up.
const MAX_DEATHS: u32 = 10;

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
        } else if std::mem::take(&mut self.servers[id].must_inherit) {
            self.drop_own_min_in_sync(id);
        } else {
            self.plan_repair(id);
        }
    }

    /// Restarts a broker that may not join, without the config that its refusal names.
    fn drop_own_min_in_sync(&mut self, id: usize) {
        let own =
            self.servers[id].configs.extract_if(.., |(name, _)| name == "min.insync.replicas");

        if own.count() > 0 {
            self.kill(id, false, 100);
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
            server.disk.lose_power();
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
    /// or a file that all logs depend on, if a disk operation failed during the start, or for a
    /// wrong `--salvage`, which the operator then drops.
    fn refused(&mut self, id: usize, why: &str) {
        self.look_for_betrayal(id);
        let salvage = &mut self.servers[id].flags.salvage;
        let drops_flag = salvage
            .extract_if(.., |name| why.starts_with("--salvage") && why.contains(&**name))
            .count()
            > 0;
        let failing = self.crashes[id].take().is_some() || drops_flag;
        let disk = &self.servers[id].disk;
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
        self.watch.destroy(id, SimDisk::wipe);
        self.has_vital_damage[id] = false;
        self.servers[id].wipes += u8::from(self.servers.len() > 1);
        self.watch.wiped(id);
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
