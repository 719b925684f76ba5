//! Removed logs and segments: none of their files stays open, which would keep its space on the
//! disk occupied.

use std::sync::{Arc, Mutex};

use quipu_storage::disk::{Disk, DiskResult};

use super::*;

/// An action that runs once.
type Happening = Box<dyn FnOnce() + Send>;

/// A disk that runs an action in the middle of the next opening of a segment.
#[derive(Clone)]
struct Interrupted {
    disk: SimDisk,
    meanwhile: Arc<Mutex<Option<Happening>>>,
}

impl Disk for Interrupted {
    type File = <SimDisk as Disk>::File;

    fn open(&self, path: &str) -> DiskResult<Self::File> {
        let file = self.disk.open(path);
        let meanwhile =
            path.ends_with(".log").then(|| self.meanwhile.lock().unwrap().take()).flatten();
        meanwhile.into_iter().for_each(|happens| happens());
        file
    }

    fn create(&self, path: &str) -> DiskResult<Self::File> {
        self.disk.create(path)
    }

    fn write_at(&self, file: &Self::File, at: u64, parts: &[Bytes]) -> DiskResult<()> {
        self.disk.write_at(file, at, parts)
    }

    fn read_at(&self, file: &Self::File, at: u64, len: usize) -> DiskResult<Bytes> {
        self.disk.read_at(file, at, len)
    }

    fn set_len(&self, file: &Self::File, len: u64) -> DiskResult<()> {
        self.disk.set_len(file, len)
    }

    fn len(&self, file: &Self::File) -> DiskResult<u64> {
        self.disk.len(file)
    }

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        self.disk.written_at(path)
    }

    fn sync_on_device(&self, files: &[Self::File], dirs: &[&str]) -> DiskResult<()> {
        self.disk.sync(files, dirs)
    }

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        self.disk.create_dir(path)
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        self.disk.remove(path)
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        self.disk.remove_dir(path)
    }

    fn list(&self, path: &str) -> DiskResult<Vec<(String, Option<u64>)>> {
        self.disk.list(path)
    }

    fn space(&self) -> DiskResult<(u64, u64)> {
        self.disk.space()
    }
}

#[test]
fn files_of_a_removed_log_are_closed() {
    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);
    // The first append opens the synced ends, which all logs share.
    let before = disk.open_files().0 + 1;
    run(&mut store, vec![create(LOG), append(0, 100)]);
    run(
        &mut store,
        vec![StoreOp::Append { log: LOG, batches: vec![batch(1, &[1], 100)], roll: true }],
    );
    store.reader().batches(all(0, 2)).expect("both are there");
    assert!(disk.open_files().0 > before);
    run(&mut store, vec![StoreOp::Remove { log: LOG }]);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    assert_eq!(disk.open_files().0, before);
}

#[test]
fn reader_does_not_keep_a_removed_log_open() {
    let disk = SimDisk::new(1);
    // A start after an orderly stop opens no segment.
    run(&mut filled(&disk, 3), vec![StoreOp::Checkpoint { clean: true }]);
    let disk = Interrupted { disk, meanwhile: Arc::default() };
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "sim".into(),
        node_id: 1,
        directory_id: [3; 16],
    };
    let (store, _) =
        Store::open(disk.clone(), StoreOptions::default(), &fresh, Timestamp(1)).expect("starts");
    let (reader, before) = (store.reader(), disk.disk.open_files().0);
    let store = Arc::new(Mutex::new(store));
    let remover = Arc::clone(&store);
    *disk.meanwhile.lock().unwrap() = Some(Box::new(move || {
        let mut round = vec![(WriteSequence(1), StoreOp::Remove { log: LOG })];
        remover.lock().unwrap().run(&mut round).expect("the disk works");
    }));
    let _ = reader.batches(all(0, 3));
    assert!(disk.meanwhile.lock().unwrap().is_none(), "a segment was opened");
    assert_eq!(disk.disk.open_files().0, before);
}
