//! S38: a log whose disk has failed or is missing is not created on another disk, until the broker
//! is told that the disk was replaced (KAFKA-16234).

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{BrokerId, LogDirId, LogId};
use quipu_step::interface::Effect;
use quipu_storage::ops::{Recovered, StoreOp};
use quipu_storage::placement::LogDirState;

use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct LogsStayOnTheirDisk {
    /// For each broker, the directory of each log that has had flushed records.
    homes: Vec<BTreeMap<LogId, LogDirId>>,
    /// The directories of each broker that its start was told are replaced.
    replaced: Vec<BTreeSet<LogDirId>>,
    has_applied: bool,
}

impl LogsStayOnTheirDisk {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> LogsStayOnTheirDisk {
        LogsStayOnTheirDisk {
            homes: vec![BTreeMap::new(); servers],
            replaced: vec![BTreeSet::new(); servers],
            has_applied: false,
        }
    }
}

impl Claim for LogsStayOnTheirDisk {
    fn id(&self) -> &'static str {
        "S38"
    }

    fn says(&self) -> &'static str {
        "the log of an offline disk is not created on another one"
    }

    fn has_applied(&self) -> bool {
        self.has_applied
    }

    fn started(
        &mut self,
        server: usize,
        _: &BrokerModel,
        _: &SimDisk,
        found: &Recovered,
        damaged: bool,
    ) -> Verdict {
        let Some(dirs) = found.log_dirs.as_ref().filter(|_| !damaged) else {
            self.homes[server].clear();
            return Ok(());
        };

        let numbered = dirs.dirs.iter().zip((0..).map(LogDirId));
        let replaced = numbered.filter(|(dir, _)| dir.state == LogDirState::Replaced);
        self.replaced[server] = replaced.map(|(_, id)| id).collect();

        // A replaced directory has another number than before, and a move may have ended in the crash.
        for (log, placement) in &dirs.placements {
            self.homes[server].entry(*log).and_modify(|home| *home = placement.dir);
        }

        // The broker forgets a directory that was removed without logs.
        self.homes[server].retain(|_, home| (home.0 as usize) < dirs.dirs.len());
        Ok(())
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Store { op: StoreOp::Create { log, .. }, .. } = effect else { return Ok(()) };
        let Some(home) = self.homes[scene.server].remove(log) else { return Ok(()) };

        // A reassignment may take a replica away and bring it back within one step.
        let me = BrokerId(scene.server as i32 + 1);
        let is_new =
            scene.broker.image().partition(*log).is_none_or(|state| state.adding.contains(&me));
        if is_new || self.replaced[scene.server].contains(&home) || scene.broker.is_online(home) {
            return Ok(());
        }
        Err(format!("{log:?} is created again, although its directory {home} may come back"))
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let broker = scene.broker;
        if broker.lanes().dirs == 1 || !broker.is_ready() {
            return Ok(());
        }

        let homes = &mut self.homes[scene.server];
        homes.retain(|log, _| broker.log(*log).is_some());
        self.has_applied |= homes.values().any(|home| !broker.is_online(*home));

        let written = broker.logs().filter(|(log, ..)| log.flushed() > log.start());
        homes.extend(written.map(|(log, ..)| (log.id(), broker.placement(log.id()).dir)));
        Ok(())
    }
}
