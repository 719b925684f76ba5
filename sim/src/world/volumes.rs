//! What a machine and its operator know about the volumes of a broker.

use std::collections::BTreeSet;

use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::LogDirId;
use quipu_storage::log_dirs::ListedDir;
use quipu_storage::ops::Recovered;

use crate::disk::SimDisk;
use crate::log_dirs;
use crate::rng::Rng;

/// The volumes of one machine.
pub(crate) struct Volumes {
    /// The directory id on each volume, as the last start has found it.
    pub(super) ids: Vec<String>,
    /// The arguments of `--replaced-log-dir`. The operator never takes one away.
    pub(super) replaced: Vec<String>,
    /// The volume that the next start finds empty, because it is not mounted.
    pub(super) unmounted: Option<u32>,
    /// Whether the next start lacks the last directory in `log.dirs`.
    pub(super) leaves_out_last: bool,
    /// The number of directories in `log.dirs` at the last start.
    pub(super) listed: u32,
    /// The volume that completes no write.
    pub(super) hung: Option<u32>,
    /// The life of the process for which an operator has planned a restart.
    pub(super) repair_for: Option<u64>,
    /// The number of such restarts since the last fault of a volume.
    pub(super) repairs: u32,
    /// The volumes after the first on which a fault has damaged a file that a start needs.
    pub(super) with_vital_damage: BTreeSet<u32>,
    rng: Rng,
}

impl Volumes {
    pub(super) fn new(seed: u64) -> Volumes {
        Volumes {
            ids: Vec::new(),
            replaced: Vec::new(),
            unmounted: None,
            leaves_out_last: false,
            listed: 0,
            hung: None,
            repair_for: None,
            repairs: 0,
            with_vital_damage: BTreeSet::new(),
            rng: Rng::new(seed.rotate_left(16)),
        }
    }

    pub(super) fn hangs(&self, dir: LogDirId) -> bool {
        self.hung == Some(dir.0)
    }

    /// Returns whether the broker does not know the directory on a volume.
    pub(super) fn is_new(&self, volume: u32) -> bool {
        self.ids.len() <= volume as usize
    }

    /// Takes the last directory out of the configs of a start, if the operator leaves it out.
    pub(super) fn edit(&self, configs: &mut [(String, String)]) {
        let listed = configs.iter_mut().filter(|(name, _)| name == "log.dirs");

        for (_, paths) in listed.filter(|_| self.leaves_out_last) {
            paths.truncate(paths.rfind(',').expect("the plan has several directories"));
        }
    }

    /// Returns the lanes of a start. Sometimes they are fewer than the configs say, so that a start
    /// finds the files of another number.
    pub(super) fn draw_lanes(&mut self, config: &BrokerConfig) -> u32 {
        let most = config.disks.lanes.unwrap_or(1);
        if self.rng.percent(70) { most } else { 1 + self.rng.below(most.into()) as u32 }
    }

    /// Returns the directories for a start.
    pub(super) fn mount(
        &mut self,
        disk: &SimDisk,
        count: u32,
        mut new_id: [u8; 16],
    ) -> (SimDisk, Vec<ListedDir<SimDisk>>) {
        new_id[1] = self.replaced.len() as u8;
        let mounted = count + u32::from(self.leaves_out_last);
        let (first, mut further) = log_dirs::listed(disk, mounted, new_id);

        // An empty directory is rightly taken for a new one until the broker has recorded it.
        let recorded = disk.contents("log-dirs").unwrap_or_default();
        let is_known = |volume: &u32| {
            let path = further[*volume as usize - 1].path.as_bytes();

            !self.ids.is_empty() && recorded.windows(path.len()).any(|bytes| bytes == path)
        };
        if let Some(volume) = self.unmounted.take().filter(is_known) {
            further[volume as usize - 1].disk = Ok(SimDisk::new(0));
        }

        further.truncate(count as usize - 1);
        self.listed = count;
        (first, further)
    }

    /// Notes the directories that a start has found.
    pub(super) fn opened(&mut self, found: &Recovered) {
        let dirs = found.log_dirs.iter().flat_map(|found| &found.dirs);
        self.ids = dirs.map(|dir| dir.id.clone()).collect();
    }
}
