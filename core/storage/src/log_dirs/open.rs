//! Opening the log directories of a broker, and changing their number.
//!
//! A broker that gets a second directory first stores the file `log-dirs`, then the new format of
//! its first directory, and only then creates the other one. A crash between any two steps leaves a
//! state from which the next start goes on.

use quipu_protocol::ids::{LogDirId, base64};
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::{LogDirsRefusal, Refusal, StorageError};
use crate::files::meta_properties::{self, FORMAT, FreshIdentity, SEVERAL_DIRS_FORMAT};
use crate::files::placements::{KnownDir, PlacementFile};
use crate::files::{checksummed_file, names};
use crate::lanes::METADATA_DIR;
use crate::log_dirs::merge::{self, FurtherDir};
use crate::log_dirs::recognize::{self, Probe, Verdict};
use crate::ops::{Identity, Recovered};
use crate::options::StoreOptions;
use crate::placement::{LogDirState, Placement};
use crate::recovery::{log_dir, salvage};
use crate::writer::store::Store;

/// A log directory after the first one, as the configs list it.
pub struct ListedDir<D> {
    /// The path, as it is configured.
    pub path: String,
    /// The directory, or why it cannot be used.
    pub disk: Result<D, String>,
    /// The id that it gets if it is new.
    pub new_id: [u8; 16],
}

/// The stores of the directories by id, and what was found in all of them.
pub(super) type Opened<D> = (Vec<Option<Store<D>>>, Recovered);

pub(super) fn open<D: Disk>(
    first: D,
    others: Vec<ListedDir<D>>,
    options: &StoreOptions,
    fresh: &FreshIdentity,
    now: Timestamp,
) -> Result<Opened<D>, StorageError> {
    let probes: Vec<Probe> = others.iter().map(ListedDir::probe).collect();
    let identity = meta_properties::load(&first)?;
    let survivor = recognize::check_first(identity.as_ref(), &probes, &options.replaced_dirs)?;

    let had_several = identity.as_ref().is_some_and(|found| found.format == SEVERAL_DIRS_FORMAT);
    if others.is_empty() && !had_several {
        let (store, found) = log_dir::open(first, options.clone(), fresh, now)?;
        return Ok((vec![Some(store)], found));
    }

    let stored = match had_several {
        true => PlacementFile::load(&first)?,
        false => Some(PlacementFile::default()),
    };
    let is_intact = stored.is_some();
    let mut file =
        stored.or(options.rescan.then(PlacementFile::default)).ok_or(LogDirsRefusal::Placements)?;
    let before = file.dirs.clone();
    for dir in &mut file.dirs {
        let is_there = probes.iter().any(|probe| probe.has_id(dir.id));
        dir.is_replaced |= !is_there && options.replaced_dirs.contains(&base64::encode16(&dir.id));
    }

    let new_cluster_id = survivor.map_or(&fresh.new_cluster_id, |other| &other.cluster_id).clone();
    let fresh = FreshIdentity { new_cluster_id, ..fresh.clone() };
    let broker = identity.unwrap_or_else(|| fresh.make());
    let verdicts = recognize::judge(&broker, &probes, &file.dirs)?;

    let (of_first, of_others) = divide_options(options, &first, &others)?;
    let (mut store, mut found) = log_dir::open(first.clone(), of_first, &fresh, now)?;
    if !had_several {
        file.save(&first)?.then_some(()).ok_or(LogDirsRefusal::NoRoom)?;
        set_format(&first, &mut found.identity, SEVERAL_DIRS_FORMAT)?;
    }

    let mut further = Vec::new();
    for ((listed, verdict), options) in others.into_iter().zip(verdicts).zip(of_others) {
        further.push(listed.open(verdict, &file.dirs, options, &found.identity, now)?);
    }
    add_unlisted(&mut further, &file);

    if further.is_empty() {
        set_format(&first, &mut found.identity, FORMAT)?;
        checksummed_file::remove_if_there(&first, names::PLACEMENTS)?;
        return Ok((vec![Some(store)], found));
    }

    let stores = merge::merge(&mut found, further, &mut file);
    let has_unplaced = found.log_dirs.as_ref().is_some_and(|dirs| !dirs.unplaced.is_empty());
    if !is_intact || has_unplaced || file.dirs != before {
        store_directories(&first, &mut file, &mut found, &before)?;
    }
    store.placements = Some(file);
    Ok((std::iter::once(Some(store)).chain(stores).collect(), found))
}

/// Stores the list of directories, with the logs that were found without a placement. A full disk
/// refuses the start only if a directory is new or replaced.
fn store_directories<D: Disk>(
    first: &D,
    file: &mut PlacementFile,
    found: &mut Recovered,
    before: &[KnownDir],
) -> Result<(), StorageError> {
    let log_dirs = found.log_dirs.as_mut().expect("there are several directories");
    file.logs.extend(log_dirs.unplaced.iter().map(|(log, dir)| (*log, Placement::at(*dir))));

    if file.save(first)? {
        log_dirs.unplaced.clear();
        log_dirs.placements.clone_from(&file.logs);
        return Ok(());
    }

    let is_stored = |dir: &KnownDir| {
        before.iter().any(|old| (old.id, old.is_replaced) == (dir.id, dir.is_replaced))
    };
    if file.dirs.iter().all(is_stored) { Ok(()) } else { Err(LogDirsRefusal::NoRoom.into()) }
}

fn set_format<D: Disk>(disk: &D, identity: &mut Identity, format: u32) -> Result<(), StorageError> {
    identity.format = format;
    meta_properties::save(disk, identity)
}

/// Returns the options of the first directory and of the others. They share the bounds of the
/// broker, and each salvages the logs that it has.
fn divide_options<D: Disk>(
    options: &StoreOptions,
    first: &D,
    others: &[ListedDir<D>],
) -> Result<(StoreOptions, Vec<StoreOptions>), Refusal> {
    let dirs = 1 + others.len();
    let of_dir = |disk: Option<&D>| StoreOptions {
        max_open_files: options.max_open_files.div_ceil(dirs),
        index_cache_bytes: options.index_cache_bytes.div_ceil(dirs),
        salvage: disk.map(|disk| salvage::among(&options.salvage, disk)).unwrap_or_default(),
        ..options.clone()
    };
    let of_first = of_dir(Some(first));
    let of_others: Vec<StoreOptions> =
        others.iter().map(|listed| of_dir(listed.disk.as_ref().ok())).collect();

    let is_found = |name: &&String| {
        of_others.iter().chain([&of_first]).any(|options| options.salvage.contains(name))
    };
    match options.salvage.iter().find(|name| !is_found(name)) {
        Some(name) => Err(Refusal::UnknownSalvage { name: name.clone() }),
        None => Ok((of_first, of_others)),
    }
}

/// Adds the known directories that the configs do not list, if logs are placed there.
fn add_unlisted<D: Disk>(further: &mut Vec<FurtherDir<D>>, file: &PlacementFile) {
    for (known, dir) in file.dirs.iter().zip((METADATA_DIR.0 + 1..).map(LogDirId)) {
        let is_listed = further.iter().any(|listed| listed.known.id == known.id);
        if is_listed || file.logs.values().all(|placement| placement.dir != dir) {
            continue;
        }

        let state = match known.is_replaced {
            true => LogDirState::Replaced,
            false => LogDirState::Offline("none of the directories in log.dirs is this one".into()),
        };
        further.push(FurtherDir { known: known.clone(), opened: Err(state) });
    }
}

impl<D: Disk> ListedDir<D> {
    fn probe(&self) -> Probe {
        let read = |disk: &D| meta_properties::load(disk).map_err(|error| error.to_string());
        let identity = self.disk.as_ref().map_err(String::clone).and_then(read);

        Probe { path: self.path.clone(), identity }
    }

    /// Carries out a verdict. A known directory whose recovery fails goes offline.
    fn open(
        self,
        verdict: Verdict,
        known: &[KnownDir],
        options: StoreOptions,
        broker: &Identity,
        now: Timestamp,
    ) -> Result<FurtherDir<D>, StorageError> {
        let (id, opened) = match verdict {
            Verdict::Open(id) => (id, self.recover(id, options, broker, now)?),
            Verdict::Create => (self.new_id, self.recover(self.new_id, options, broker, now)?),
            Verdict::Offline(id, why) => (id, Err(why)),
        };

        let before = known.iter().find(|dir| dir.id == id);
        if let (None, Err(why)) = (before, &opened) {
            return Err(LogDirsRefusal::Unusable { path: self.path, why: why.clone() }.into());
        }

        let is_behind = before.is_some_and(|dir| dir.is_behind);
        let known = KnownDir { id, path: self.path, is_replaced: false, is_behind };
        Ok(FurtherDir { known, opened: opened.map_err(LogDirState::Offline) })
    }

    /// Recovers the directory, or returns why it cannot be used. Only a refused `--salvage` ends the
    /// start: the operator waits for its result.
    fn recover(
        &self,
        id: [u8; 16],
        options: StoreOptions,
        broker: &Identity,
        now: Timestamp,
    ) -> Result<Result<(Store<D>, Recovered), String>, StorageError> {
        let disk = self.disk.clone().expect("a directory that was read");
        let identity = Identity {
            directory_id: id,
            metadata_directory_id: Some(broker.directory_id),
            ..broker.clone()
        };

        match log_dir::open_further(disk, options, identity, now) {
            Err(error @ StorageError::Refused(Refusal::Salvage { .. })) => Err(error),
            opened => Ok(opened.map_err(|error| error.to_string())),
        }
    }
}
