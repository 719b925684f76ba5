//! Tests of what the storage requires of a disk, on the file system of this machine.

use std::path::PathBuf;

use bytes::Bytes;
use quipu_storage::disk::{Disk, DiskErrorKind};

use super::{RealDisk, failed};

fn disk() -> (tempfile::TempDir, RealDisk) {
    let scratch = tempfile::tempdir().unwrap();
    let disk = RealDisk::new(scratch.path().to_path_buf(), 64);
    (scratch, disk)
}

/// Returns a file whose sync fails: Linux cannot sync `/dev/null`.
fn unsyncable() -> super::RealFile {
    let path = PathBuf::from("/dev/null");
    let file = std::fs::File::open(&path).unwrap();
    super::RealFile(std::sync::Arc::new(super::Open { file, path, syncs: Default::default() }))
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

#[test]
fn written_parts_are_read_back() {
    let (_scratch, disk) = disk();
    let file = disk.create("a").unwrap();
    disk.write_at(&file, 2, &[bytes("one"), Bytes::new(), bytes("two")]).unwrap();
    assert_eq!(disk.read_at(&file, 0, 100).unwrap(), &b"\0\0onetwo"[..]);
    assert_eq!(disk.read_at(&file, 4, 2).unwrap(), &b"et"[..]);
    assert_eq!(disk.read_at(&file, 8, 5).unwrap(), &b""[..]);
    assert_eq!(disk.len(&file).unwrap(), 8);
    disk.write_at(&file, 0, &[]).unwrap();
}

#[test]
fn writes_of_many_parts_are_complete() {
    let (_scratch, disk) = disk();
    let file = disk.create("many").unwrap();
    let parts: Vec<Bytes> =
        (0..5000u32).map(|n| Bytes::copy_from_slice(&n.to_be_bytes())).collect();
    disk.write_at(&file, 0, &parts).unwrap();
    let all = disk.read_at(&file, 0, 20_000).unwrap();
    assert_eq!(all.len(), 20_000);
    assert!(all.chunks(4).zip(&parts).all(|(read, written)| read == written));
}

#[test]
fn set_length_truncates_or_fills_with_zeros() {
    let (_scratch, disk) = disk();
    let file = disk.create("a").unwrap();
    disk.write_at(&file, 0, &[bytes("abcdef")]).unwrap();
    disk.set_len(&file, 2).unwrap();
    disk.set_len(&file, 4).unwrap();
    assert_eq!(disk.read_at(&file, 0, 9).unwrap(), &b"ab\0\0"[..]);
    let again = disk.create("a").unwrap();
    assert_eq!(disk.len(&again).unwrap(), 0);
}

#[test]
fn error_for_a_missing_file_names_its_path() {
    let (scratch, disk) = disk();
    let Err(error) = disk.open("nowhere/a") else { panic!("opened what is not there") };
    assert_eq!(error.kind, DiskErrorKind::NotFound);
    assert!(
        error.message.contains(&scratch.path().join("nowhere/a").display().to_string()),
        "{error}"
    );
    assert!(error.message.starts_with("cannot open"), "{error}");
}

#[test]
fn directory_is_listed_in_order_with_lengths() {
    let (_scratch, disk) = disk();
    disk.create_dir("t").unwrap();
    disk.create_dir("t").unwrap();
    disk.create_dir("t/sub").unwrap();
    let file = disk.create("t/b").unwrap();
    disk.write_at(&file, 0, &[bytes("xyz")]).unwrap();
    disk.create("t/a").unwrap();
    disk.sync(&[], &["t"]).unwrap();
    let listed = disk.list("t").unwrap();
    assert_eq!(listed, [("a".into(), Some(0)), ("b".into(), Some(3)), ("sub".into(), None)]);
    disk.rename("t/b", "t/a").unwrap();
    assert_eq!(disk.list("t").unwrap()[0], ("a".into(), Some(3)));
    disk.remove("t/a").unwrap();
    disk.remove_dir("t").unwrap();
    assert_eq!(disk.list("").unwrap(), []);
    assert!(disk.create("file").and_then(|_| disk.create_dir("file")).is_err());
}

#[test]
fn many_files_and_directories_are_synced_together() {
    let (scratch, disk) = disk();
    disk.create_dir("t").unwrap();
    for count in [0, 1, 2, 16, 40] {
        let files: Vec<_> = (0..count).map(|n| disk.create(&format!("f{n}")).unwrap()).collect();
        for file in &files {
            disk.write_at(file, 0, &[bytes("record")]).unwrap();
        }
        disk.sync(&files, &[]).unwrap();
        disk.sync(&files, &["", "t"]).unwrap();

        // A target that fails shows that the sync has reached it, wherever it stands.
        for at in 0..=count {
            let mut files = files.clone();
            files.insert(at, unsyncable());
            let unfailed = RealDisk::new(scratch.path().to_path_buf(), 64);
            let error = unfailed.sync(&files, &["missing", "t"]).unwrap_err();
            assert!(error.message.starts_with("cannot sync /dev/null"), "{at} of {count}: {error}");
        }
        let error = disk.sync(&files, &["", "missing", "t"]).unwrap_err();
        assert_eq!(error.kind, DiskErrorKind::NotFound);
    }
}

#[test]
fn syncs_of_several_threads_do_not_interfere() {
    let (_scratch, disk) = disk();
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let disk = disk.clone();
            scope.spawn(move || {
                let files: Vec<_> =
                    (0..=thread).map(|n| disk.create(&format!("{thread}-{n}")).unwrap()).collect();
                for _ in 0..20 {
                    disk.sync(&files, &[""]).unwrap();

                    // Each thread gets its own failure, and never that of another thread.
                    let missing = format!("missing-{thread}");
                    let error = disk.sync(&files, &["", &missing]).unwrap_err();
                    assert!(error.message.contains(&missing), "{error}");
                }
            });
        }
    });
}

#[test]
fn full_disk_and_missing_descriptors_are_separate_errors() {
    // `/dev/full` fails every write as a full volume does.
    let device = super::RealFile(std::sync::Arc::new(super::Open {
        syncs: Default::default(),
        file: std::fs::OpenOptions::new().write(true).open("/dev/full").unwrap(),
        path: PathBuf::from("/dev/full"),
    }));
    let (_scratch, disk) = disk();
    let error = disk.write_at(&device, 0, &[bytes("x")]).unwrap_err();
    assert_eq!(error.kind, DiskErrorKind::Full);
    assert!(error.message.contains("cannot write at byte 0 of /dev/full"), "{error}");
    let broken = failed("read", &PathBuf::from("f"), &rustix::io::Errno::IO.into());
    assert_eq!(broken.kind, DiskErrorKind::Io);
    for wanting in [rustix::io::Errno::MFILE, rustix::io::Errno::NFILE] {
        let error = failed("open", &PathBuf::from("f"), &wanting.into());
        assert_eq!(error.kind, DiskErrorKind::TooManyOpen);
        assert!(
            error.message.starts_with("cannot open f: ") && error.message.contains("raise"),
            "{error}"
        );
    }
    assert_eq!(
        failed("write", &PathBuf::from("f"), &rustix::io::Errno::DQUOT.into()).kind,
        DiskErrorKind::Full
    );
}

#[test]
fn failed_sync_of_one_file_fails_the_round_and_all_later_ones() {
    let (_scratch, disk) = disk();
    // A pipe cannot be synced: EINVAL.
    let (reader, _writer) = std::io::pipe().unwrap();
    let pipe = super::RealFile(std::sync::Arc::new(super::Open {
        syncs: Default::default(),
        file: std::fs::File::from(std::os::fd::OwnedFd::from(reader)),
        path: PathBuf::from("pipe"),
    }));
    let good = disk.create("good").unwrap();
    assert!(disk.sync(&[], &["nowhere", ""]).unwrap_err().message.contains("nowhere"));
    disk.sync(&[good.clone(), good.clone()], &[""]).unwrap();

    let error = disk.sync(&[good.clone(), pipe, good.clone()], &[""]).unwrap_err();
    assert_eq!(error.kind, DiskErrorKind::Io);
    assert!(error.message.contains("cannot sync pipe"), "{error}");
    assert_eq!(disk.sync(&[good], &[""]), Err(error));
}

#[test]
fn free_and_total_space_are_reported() {
    let (_scratch, disk) = disk();
    let (free, total) = disk.space().unwrap();
    assert!(free > 0 && total >= free);
}

#[test]
#[should_panic(expected = "not inside its directory")]
fn path_outside_the_directory_panics() {
    let (_scratch, disk) = disk();
    let _ = disk.open("../elsewhere");
}

#[test]
fn file_system_without_a_size_is_not_full() {
    let free = |size_blocks| {
        let real = rustix::fs::statvfs(".").unwrap();
        let reported = rustix::fs::StatVfs { f_blocks: size_blocks, f_bavail: 0, ..real };

        super::space_of(Ok(reported)).unwrap().0
    };

    assert_eq!(free(100), 0);
    assert!(free(0) > 1 << 60);
    assert!(super::space_of(Err(rustix::io::Errno::NOSYS)).unwrap().0 > 1 << 60);
    assert!(super::space_of(Err(rustix::io::Errno::IO)).is_err());
}
