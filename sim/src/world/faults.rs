//! Injects the faults of a plan into a world, and ends them.

use super::address::Place;
use super::disk_speed::DiskSpeed;
use super::event::Event;
use super::event_queue::Moment;
use super::server::cleaner::CleanerDelays;
use super::server::crash_in_load::CrashInLoad;
use super::{Phase, World};
use crate::disk::SilentFault;
use crate::plan::fault::Fault;
use crate::plan::mistake::Mistake;

/// How often in a load a fault that has to wait is tried.
const ATTEMPTS: u64 = 100;

impl World {
    /// Returns whether the cluster should have acknowledged a record by now, and has not.
    fn is_first_record_overdue(&self) -> bool {
        let is_due = self.plan.first_record_due_ms.is_some_and(|ms| self.queue.now() >= ms * 1000);

        is_due && self.history.acknowledged() == 0
    }

    /// Starts a fault of the plan.
    pub(super) fn strike(&mut self, index: usize) {
        let fault = self.plan.faults[index].what.clone();
        if let Fault::Triggered { on, .. } = fault {
            return self.armed.arm(on, index);
        }

        // Operators go on: a restart may be what lifts the limits that refuse every record.
        let is_operation = matches!(fault, Fault::Mistake(_) | Fault::Stop { .. });
        if self.is_first_record_overdue() && !is_operation {
            return;
        }

        if self.must_wait(&fault) {
            return self
                .queue
                .plan_in((self.plan.load_ms * 1000 / ATTEMPTS).max(1), Event::Fault(index));
        }

        let now = self.queue.now();
        self.watch.trace.say(now, || format!("fault: {fault:?}"));
        if self.has_target(&fault) {
            *self.struck.entry(fault.name()).or_insert(0) += 1;
            self.strikes.push((now, index));
            self.watch.struck(fault.name());
        }

        self.strike_server(index, &fault);
        self.strike_peers(index, &fault);
        match fault {
            Fault::Cut { user, server, up, down, ms } => {
                let user = Place::User(user);
                let server = Place::Server(server);

                if up {
                    self.network.set_cut(&mut self.queue, user, server, true);
                }
                if down {
                    self.network.set_cut(&mut self.queue, server, user, true);
                }
                self.end_fault_in(index, ms);
            }
            Fault::Reset { user, server, tells } => {
                for link in self.network.links_between(Place::User(user), Place::Server(server)) {
                    self.network.reset(&mut self.queue, link, tells);
                }
            }
            Fault::Storm { weather, ms } => {
                self.network.set_weather(weather);
                self.end_fault_in(index, ms);
            }
            Fault::KillUser { user, down_ms } => {
                self.with_user(user, |user, outside| user.end(outside));
                self.end_fault_in(index, down_ms);
            }
            Fault::Mistake(mistake) => self.err(index, &mistake),
            _ => {}
        }
    }

    /// Returns whether a fault finds the process or the connection that it is aimed at. Only then
    /// does it count as struck.
    fn has_target(&self, fault: &Fault) -> bool {
        let is_linked = |from, to| !self.network.links_between(from, Place::Server(to)).is_empty();

        match *fault {
            Fault::AllDown { .. } => self.servers.brokers().next().is_some(),
            Fault::StrikeLeader { .. } => self.quorum_leader().is_some(),
            Fault::KillUser { user, .. } => self.users[user].is_up(),
            Fault::Cut { user, server, .. } | Fault::Reset { user, server, .. } => {
                is_linked(Place::User(user), server)
            }
            Fault::ResetPeers { one, other, .. } => {
                is_linked(Place::Server(one), other) || is_linked(Place::Server(other), one)
            }
            Fault::Part { ref ways, .. } => !ways.is_empty(),
            Fault::Kill { server, .. }
            | Fault::PowerLoss { server, .. }
            | Fault::Stop { server, .. }
            | Fault::Pause { server, .. }
            | Fault::Stall { server, .. }
            | Fault::SlowDisk { server, .. } => self.servers[server].is_up(),
            _ => true,
        }
    }

    /// Returns whether a fault has to wait, such as damage for a recent record.
    fn must_wait(&self, fault: &Fault) -> bool {
        match *fault {
            Fault::LoseTails { .. } => self.committed_tails().is_empty(),
            Fault::FlipRecord { server, all_down_ms: Some(_), .. } => {
                self.batches_to_read(server, true).is_empty()
            }
            Fault::Mistake(ref mistake) => self.is_too_early_for(mistake),
            _ => false,
        }
    }

    fn strike_server(&mut self, index: usize, fault: &Fault) {
        match *fault {
            Fault::Kill { server, down_ms } => self.kill(server, false, down_ms),
            Fault::PowerLoss { server, down_ms } => self.kill(server, true, down_ms),
            Fault::CrashWriting { server, operations, power, down_ms } => {
                self.crashes[server] = Some((power, down_ms));
                self.servers[server].disk.crash_after(operations);
            }
            Fault::CrashRecovering { server, operations, in_load, power, down_ms } => {
                self.kill(server, power, down_ms);
                self.crashes[server] = Some((power, down_ms));

                if in_load {
                    self.servers[server].crash_in_load = CrashInLoad::Planned;
                } else {
                    self.servers[server].disk.crash_after(operations);
                }
            }
            Fault::CrashCheckpointing { server, operations, syncs, power, down_ms } => {
                self.crashes[server] = Some((power, down_ms));
                self.servers[server].crash_in_checkpoint = Some((operations, syncs));
            }
            Fault::Flip { server, draw } => self.flip(server, draw),
            Fault::FlipRecord { server, draw, all_down_ms } => {
                self.flip_record(server, draw, all_down_ms.is_some());
                if let Some(down_ms) = all_down_ms {
                    self.strike_peers(index, &Fault::AllDown { power: true, down_ms });
                }
            }
            Fault::LoseTails { draw, late_ms } => self.lose_tails(draw, late_ms),
            Fault::BetrayWrite { server, operations, elsewhere } => {
                let how = if elsewhere { SilentFault::Misdirected } else { SilentFault::Lost };
                self.history.misdirects |= elsewhere;
                self.servers[server].disk.betray_after(operations, how);
            }
            Fault::RollBack { server, ms, .. } => {
                self.keep_image(server);
                self.end_fault_in(index, ms);
            }
            Fault::Wipe { server, down_ms } => self.roll_back(server, true, down_ms),
            Fault::Volume { server, volume, how, ms } => {
                self.strike_volume(index, server, volume, how, ms)
            }
            Fault::Jump { server, by_ms } => self.servers[server].clock.off_ms += by_ms,
            _ => self.hamper_server(index, fault),
        }
    }

    /// Injects a fault that leaves a broker running, but impairs it.
    fn hamper_server(&mut self, index: usize, fault: &Fault) {
        match *fault {
            Fault::Stop { server, down_ms } => self.stop(server, down_ms),
            Fault::Pause { server, ms } => {
                self.servers[server].paused_until = self.queue.now() + ms * 1000;
            }
            Fault::FailSync { server, down_ms, is_early } => {
                let disk = &self.servers[server].disk;
                self.crashes[server] = Some((true, down_ms));

                if is_early { disk.fail_next_early_sync() } else { disk.fail_next_sync() }
            }
            Fault::FailWrite { server, operations, down_ms } => {
                self.crashes[server] = Some((true, down_ms));
                self.servers[server].disk.fail_after(operations);
            }
            Fault::Full { server, room, ms } => {
                let disk = &self.servers[server].disk;
                disk.set_room(Some(disk.used() + room));
                self.end_fault_in(index, ms);
            }
            Fault::Stall { server, ms } => {
                self.servers[server].stalled_until = self.queue.now() + ms * 1000;
            }
            Fault::FailReads { server, one_in, ms } => {
                self.servers[server].disk.fail_reads(one_in);
                self.end_fault_in(index, ms);
            }
            Fault::FailOpens { server, ms } => {
                self.servers[server].disk.refuse_opens(true);
                self.end_fault_in(index, ms);
            }
            Fault::SlowCleaner { server, step_ms, merge_ms, ms } => {
                self.servers[server].cleaner_delays = CleanerDelays { step_ms, merge_ms };
                self.end_fault_in(index, ms);
            }
            Fault::SlowDisk { server, times, ms } => {
                let DiskSpeed { round_us, read_us } = DiskSpeed::FAIR;
                self.servers[server].disk_speed =
                    DiskSpeed { round_us: round_us * times, read_us: read_us * times };
                self.end_fault_in(index, ms);
            }
            _ => {}
        }
    }

    pub(super) fn kill(&mut self, server: usize, power: bool, down_ms: u64) {
        if self.servers[server].is_up() {
            self.end_server(server, power, down_ms);
        }
    }

    pub(super) fn end_fault_in(&mut self, index: usize, ms: u64) {
        self.queue.plan_in(ms * 1000, Event::FaultEnds(index));
    }

    /// Ends a lasting fault.
    pub(super) fn relieve(&mut self, index: usize) {
        self.relieve_peers(index);
        match self.plan.faults[index].what.clone() {
            Fault::Full { server, .. } => self.servers[server].disk.set_room(None),
            Fault::Volume { server, .. } => self.relieve_volumes(server),
            Fault::FailReads { server, .. } => self.servers[server].disk.fail_reads(0),
            Fault::FailOpens { server, .. } => self.servers[server].disk.refuse_opens(false),
            Fault::RollBack { server, down_ms, is_silent, .. } if self.phase == Phase::Load => {
                self.servers[server].flags.restored = !is_silent;
                self.watch.metadata.has_silent_copy |= is_silent;
                self.roll_back(server, false, down_ms);
            }
            Fault::Mistake(Mistake::OlderCopy { server, down_ms, kind, .. })
                if self.phase == Phase::Load =>
            {
                self.start_on_copy(server, kind, down_ms);
            }
            Fault::Mistake(Mistake::CopyInTwoPasses { server, down_ms, .. })
                if self.phase == Phase::Load =>
            {
                self.stop(server, down_ms);
            }
            Fault::SlowDisk { server, .. } => self.servers[server].disk_speed = DiskSpeed::FAIR,
            Fault::SlowCleaner { server, .. } => {
                self.servers[server].cleaner_delays = CleanerDelays::default()
            }
            Fault::Cut { user, server, .. } => {
                let user = Place::User(user);
                let server = Place::Server(server);

                self.network.set_cut(&mut self.queue, user, server, false);
                self.network.set_cut(&mut self.queue, server, user, false);
            }
            // Once all faults are healed, the network stays good.
            Fault::Storm { .. } if self.phase == Phase::Load => {
                self.network.set_weather(self.plan.weather.clone());
            }
            Fault::KillUser { user, .. }
                if self.is_resting_or_loading() && !self.users[user].is_up() =>
            {
                self.with_user(user, |user, outside| user.start(outside));
            }
            _ => {}
        }
    }

    /// Puts a fault in place again after the healing, without an end.
    pub(super) fn keep_fault(&mut self, index: usize) {
        let fault = self.plan.faults[index].what.clone();
        let now = self.queue.now();
        self.watch.trace.say(now, || format!("this fault stays: {fault:?}"));

        match fault {
            Fault::Stall { server, .. } => self.servers[server].stalled_until = Moment::MAX,
            Fault::Full { server, room, .. } => {
                let disk = &self.servers[server].disk;
                disk.set_room(Some(disk.used() + room));
            }
            Fault::FailOpens { server, .. } => self.servers[server].disk.refuse_opens(true),
            _ => self.part(index),
        }
    }

    /// Ends a fault that has outlasted the load.
    pub(super) fn end_kept_fault(&mut self, index: usize) {
        match self.plan.faults[index].what {
            Fault::Stall { server, .. } => self.servers[server].stalled_until = 0,
            _ => self.relieve(index),
        }
    }
}
