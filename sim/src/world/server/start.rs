//! Starts a broker, with its own configs or with a list of voters that lacks one.

use std::sync::Arc;

use quipu_base::config::{BrokerConfig, Durability};
use quipu_membership::StartOptions;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_step::interface::Input;
use quipu_storage::log_dirs::LogDirs;
use quipu_storage::{FreshIdentity, StoreOptions};

use super::{Around, Server, Started};
use crate::claims::connections;
use crate::plan::settings_without;
use crate::rng::Rng;
use crate::world::process::Process;

/// The flags and files with which an operator starts a broker.
#[derive(Default)]
pub(in crate::world) struct Flags {
    pub(in crate::world) recover_quorum: bool,
    /// This one is dropped after a start that succeeds.
    pub(in crate::world) restored: bool,
    pub(in crate::world) salvage: Vec<String>,
    /// Files of an earlier copy that the next start finds beside its own, by path.
    leftovers: Vec<(String, Arc<Vec<u8>>)>,
}

impl Server {
    /// Gives its starts other entropy than those of the same server in the worlds of this seed that it
    /// follows, of which the last had `earlier`.
    pub(in crate::world) fn renew_entropy(&mut self, earlier: &Server) {
        self.rng = Rng::new(self.rng.bits() ^ earlier.rng.clone().bits().rotate_left(1));
    }

    /// Returns the id for a data directory that is created now.
    fn directory(&self) -> [u8; 16] {
        let [low, high] = (self.id as u16 + 1).to_le_bytes();
        let mut id = [low; 16];
        id[13] ^= high;
        // Every directory has a different id, however often the disk is emptied.
        id[15] = id[15].wrapping_add(self.wipes << 4);
        id[14] = id[14].wrapping_add(self.wipes >> 4);
        id
    }

    /// Starts the process.
    pub fn start(&mut self, around: &mut Around<'_>) -> Started {
        assert!(self.process.is_none(), "a process starts once");
        let now = self.clock.at(around.queue.now());
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: "c2ltdWxhdGVkLWNsdXN0ZQ".into(),
            node_id: self.id as i32 + 1,
            directory_id: self.directory(),
        };
        let leaves_out = self.leaves_out.take();
        let mut configs = without(&self.configs, leaves_out);
        if let Some(strict) =
            self.strict_limits.as_ref().filter(|it| around.queue.now() < it.until_ms * 1000)
        {
            configs.extend(strict.configs.iter().cloned());
        }

        self.volumes.edit(&mut configs);

        let config = BrokerConfig::new(settings_without(&configs, &self.left_out_configs));
        let supports = match around.queue.now() < self.upgraded_at_ms * 1000 {
            true => FeatureLevel::OLDEST,
            false => FeatureLevel::NEWEST,
        };
        let options = self.store_options(&config);
        self.disk.set_clock(now.wall);
        self.put_back_leftovers();
        around.watch.starting(self.id, &self.disk);
        let count = config.settings().log_dirs().len() as u32;
        let (first, further) = self.volumes.mount(&self.disk, count, self.directory());
        let (dirs, found) = match LogDirs::open(first, further, &options, &fresh, now.wall) {
            // A further directory that fails in its recovery only goes offline.
            _ if self.disk.is_down() => return Started::Crashed,
            Ok(opened) => opened,

            Err(error) => {
                self.refused = Some(error.to_string());
                return Started::Refused(error.to_string());
            }
        };
        self.refused = None;
        self.flags.restored = false;
        self.volumes.opened(&found);
        self.look_for_betrayal(around.watch);
        around.watch.started(self.id, &self.disk, &found);
        let process = Process::new(config, supports, self.rng.bits(), dirs, found);
        let start =
            StartOptions { recover_quorum: self.flags.recover_quorum, ..Default::default() };
        let broker = process.broker.within(self.limits.bounds).started_with(start);
        let claims = match around.watch.is_off() {
            true => Vec::new(),
            false => connections::all(quota_window_ms(&configs)),
        };
        self.process =
            Some(Process { broker, claims, runs_apart: leaves_out.is_some(), ..process });
        self.step(around, [Input::Wake]);
        Started::Up
    }

    /// Copies the files of the append journal, as the first of two passes of `rsync` does.
    pub(in crate::world) fn copy_journal(&mut self) {
        let files = self.disk.all_files().into_iter();

        self.flags.leftovers =
            files.filter(|(path, _)| path.contains("/append-journal-")).collect();
    }

    /// Adds the files of that pass that the second one has not replaced.
    fn put_back_leftovers(&mut self) {
        for (path, bytes) in std::mem::take(&mut self.flags.leftovers) {
            if self.disk.held(&path).is_none() {
                self.disk.put(&path, &bytes);
            }
        }
    }

    /// Returns the options of the broker's storage.
    fn store_options(&mut self, config: &BrokerConfig) -> StoreOptions {
        self.is_synced = config.durability == Durability::Synced;
        self.disk.set_synced(self.is_synced);
        StoreOptions {
            synced: self.is_synced,
            rescan: self.rescans,
            restored: self.flags.restored,
            salvage: self.flags.salvage.clone(),
            lanes: self.volumes.draw_lanes(config),
            replaced_dirs: self.volumes.replaced.clone(),
            batches_at_once: self.batches_at_once,
            journal_from_segments: 1 + self.overlap_rng.below(3) as usize,
            ..self.limits.store_options()
        }
    }

    /// Returns whether it is among the voters that its configs list.
    pub fn is_listed(&self) -> bool {
        let own = format!("{}@", self.id + 1);
        let voters = self.configs.iter().filter(|(name, _)| name == "quipu.voters");
        voters.flat_map(|(_, value)| value.split(',')).any(|voter| voter.starts_with(&own))
    }

    /// Returns whether it takes part in its cluster with a list that lacks a voter.
    pub fn runs_apart(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.runs_apart && process.broker.is_ready())
    }
}

/// Returns the time whose quota a client may use at once, in milliseconds.
fn quota_window_ms(configs: &[(String, String)]) -> u64 {
    let number =
        |wanted: &str| configs.iter().find(|(name, _)| name == wanted)?.1.parse::<u64>().ok();

    number("quota.window.num").unwrap_or(11)
        * number("quota.window.size.seconds").unwrap_or(1)
        * 1_000
}

/// Returns the configs without one of the voters.
fn without(configs: &[(String, String)], lacks: Option<usize>) -> Vec<(String, String)> {
    let lacked = lacks.map(|at| format!("{}@", at + 1));
    let is_listed = |voter: &&str| lacked.as_ref().is_none_or(|lacked| !voter.starts_with(lacked));
    let config = |(name, value): &(String, String)| match name.as_str() {
        "quipu.voters" => {
            (name.clone(), value.split(',').filter(is_listed).collect::<Vec<_>>().join(","))
        }
        _ => (name.clone(), value.clone()),
    };
    configs.iter().map(config).collect()
}
