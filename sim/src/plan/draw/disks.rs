//! Draws several lanes, several log directories, faults of single disks, and an operator who moves
//! replicas between them. All of it is drawn from its own random numbers, so the rest of the plan is
//! the same with and without it.

use super::pair;
use crate::log_dirs;
use crate::plan::fault::{Fault, FaultPlan, VolumeFault};
use crate::plan::load_bursts::between;
use crate::plan::{Deeds, Plan, UserPlan};
use crate::rng::Rng;
use crate::workload::replica_mover::ReplicaMoverPlan;

/// In longer plans, the checks of idle directories would be most of the work.
const SHORT_MS: u64 = 120_000;

impl Plan {
    /// Returns the plan with drawn lanes and directories.
    pub(super) fn with_disks(mut self) -> Plan {
        let mut rng = Rng::new(self.seed ^ 0x0064_6973_6b73);
        if rng.percent(40) {
            return self;
        }

        for server in &mut self.servers {
            server.configs.push(pair("quipu.disk.lanes", 1 + rng.below(4)));
        }
        if self.load_ms <= SHORT_MS && rng.percent(60) {
            let dirs = 2 + rng.below(2) as u32;
            self.add_dirs(&mut rng, dirs);
            self.add_volume_faults(&mut rng, dirs);
            self.spare_further_disks(&mut rng);
        }
        self
    }

    fn add_dirs(&mut self, rng: &mut Rng, dirs: u32) {
        let paths: Vec<String> = (0..dirs).map(log_dirs::path).collect();

        for server in &mut self.servers {
            server.configs.push(pair("log.dirs", paths.join(",")));
            server.configs.push(pair("log.dir.failure.timeout.ms", between(rng, 200, 10_000)));
            if rng.percent(30) {
                let rate = between(rng, 500_000, 10_000_000);
                server.configs.push(pair("replica.alter.log.dirs.io.max.bytes.per.second", rate));
            }
        }

        if rng.percent(70) {
            let does = Deeds::Move(ReplicaMoverPlan {
                partitions: self.partitions(),
                brokers: self.servers.len(),
                dirs: paths,
                every_ms: between(rng, 30, 1_000),
            });
            self.users.push(UserPlan { drift_ppm: 0, off_ms: 0, does, login: None });
        }
    }

    /// Lets most wipes in a cluster take only the disk with the metadata.
    fn spare_further_disks(&mut self, rng: &mut Rng) {
        let is_cluster = self.servers.len() > 1;

        for fault in &mut self.faults {
            if let Fault::Wipe { server, down_ms } = fault.what
                && is_cluster
                && rng.percent(70)
            {
                fault.what =
                    Fault::Volume { server, volume: 0, how: VolumeFault::Replaced, ms: down_ms };
            }
        }
    }

    /// Returns whether other brokers will have the records of a replaced disk.
    fn can_lose_a_disk(&self) -> bool {
        self.servers.len() > 2 && !self.faults.iter().any(|fault| fault.what.loses_data())
    }

    fn add_volume_faults(&mut self, rng: &mut Rng, dirs: u32) {
        use VolumeFault::{Fails, Full, Hangs, Replaced, Unmounted};

        let kinds = [Fails, Fails, Full, Hangs, Unmounted, Unmounted, Replaced];

        for _ in 0..rng.below(5) {
            // Offline replicas on other brokers would often leave the damaged copy as the only one.
            let damaged = self.faults.iter().find_map(|fault| fault.what.damaged_server());
            let server = damaged.unwrap_or(rng.below(self.servers.len() as u64) as usize);
            let volume = 1 + rng.below((dirs - 1).into()) as u32;
            let how = match kinds[rng.below(kinds.len() as u64) as usize] {
                Replaced if !self.can_lose_a_disk() => Unmounted,
                how => how,
            };

            let what = Fault::Volume { server, volume, how, ms: between(rng, 100, 12_000) };

            self.faults.push(FaultPlan { at_ms: rng.below(self.load_ms), what });
        }
        self.faults.sort_by_key(|fault| fault.at_ms);
    }
}
