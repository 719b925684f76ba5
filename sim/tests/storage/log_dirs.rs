//! A broker with several log directories: adding one, missing one, and replacing one.

use quipu_protocol::ids::LogDirId;
use quipu_storage::disk::Disk;
use quipu_storage::log_dirs::{ListedDir, LogDirs};
use quipu_storage::placement::{FoundLogDirs, LogDirState, Placement, PlacementChanges};

use super::*;

const FAR: LogId = LogId { partition: 4, ..LOG };
const SECOND: LogDirId = LogDirId(1);

type Opened = (Vec<Store<SimDisk>>, Recovered);

/// Opens the directories, each with one lane. A new one gets an id of `new_id` bytes.
fn try_open_dirs(disks: &[&SimDisk], new_id: u8, replaced: &[String]) -> Result<Opened, String> {
    let listed = |(at, disk): (usize, &&SimDisk)| ListedDir {
        path: format!("/disk{at}"),
        disk: Ok((*disk).clone()),
        new_id: [new_id; 16],
    };
    let others = disks.iter().enumerate().skip(1).map(listed).collect();
    let options = StoreOptions { replaced_dirs: replaced.to_vec(), ..StoreOptions::default() };

    let (dirs, found) =
        LogDirs::open(disks[0].clone(), others, &options, &fresh(), Timestamp(1000))
            .map_err(|error| error.to_string())?;
    let layout = dirs.layout(true);
    Ok((dirs.into_parts(layout).lanes, found))
}

fn open_dirs(disks: &[&SimDisk]) -> Opened {
    try_open_dirs(disks, 7, &[]).expect("starts")
}

fn place(log: LogId, placement: Option<Placement>) -> StoreOp {
    StoreOp::Place(PlacementChanges { logs: [(log, placement)].into(), failed: Vec::new() })
}

/// Returns a first directory from the time when it was the only one, with two records of `LOG`, and
/// a second one with one record of `FAR`.
fn two_dirs() -> (SimDisk, SimDisk) {
    let (first, second) = (SimDisk::new(0), SimDisk::new(1));
    drop(filled(&first, 2));

    let (mut lanes, _) = open_dirs(&[&first, &second]);
    let records = StoreOp::Append { log: FAR, batches: vec![batch(0, &[0], 100)], roll: false };
    run(&mut lanes[0], vec![place(FAR, Some(Placement::at(SECOND)))]);
    run(&mut lanes[1], vec![create(FAR), records]);
    (first, second)
}

fn ends(found: &Recovered) -> Vec<(LogId, i64)> {
    found.logs.iter().map(|found| (found.log, found.end.0)).collect()
}

fn dirs(found: &Recovered) -> &FoundLogDirs {
    found.log_dirs.as_ref().expect("there are several")
}

fn is_offline(found: &Recovered) -> bool {
    matches!(dirs(found).dirs[1].state, LogDirState::Offline(_))
}

#[test]
fn logs_of_both_directories_survive_a_power_loss() {
    let (first, second) = two_dirs();
    first.lose_power();
    second.lose_power();

    let (_, found) = open_dirs(&[&first, &second]);
    assert_eq!(ends(&found), [(LOG, 2), (FAR, 1)]);
    assert_eq!(dirs(&found).placements[&LOG].dir, LogDirId(0));
}

#[test]
fn unmounted_disk_is_offline_and_returns_with_its_logs() {
    let (first, second) = two_dirs();
    let mount_point = SimDisk::new(2);

    let (lanes, found) = open_dirs(&[&first, &mount_point]);
    assert!(is_offline(&found));
    assert_eq!(ends(&found), [(LOG, 2)]);
    assert_eq!(dirs(&found).placements[&FAR].dir, SECOND);
    assert!(mount_point.list("").expect("readable").is_empty(), "nothing is written there");
    drop(lanes);

    assert_eq!(ends(&open_dirs(&[&first, &second]).1), [(LOG, 2), (FAR, 1)]);
}

#[test]
fn unlisted_directory_with_logs_is_offline() {
    let (first, _) = two_dirs();

    assert!(is_offline(&open_dirs(&[&first]).1));
}

#[test]
fn empty_disk_is_used_once_the_old_one_is_declared_replaced() {
    let (first, second) = two_dirs();
    let empty = SimDisk::new(2);
    let old_id = dirs(&open_dirs(&[&first, &empty]).1).dirs[1].id.clone();

    let (_, found) = try_open_dirs(&[&first, &empty], 8, &[old_id]).expect("starts");
    let states: Vec<&LogDirState> = dirs(&found).dirs.iter().map(|dir| &dir.state).collect();
    assert_eq!(states, [&LogDirState::Online, &LogDirState::Online, &LogDirState::Replaced]);

    let (_, found) = open_dirs(&[&first, &second]);
    assert_eq!(ends(&found), [(LOG, 2)], "the old disk does not come back");
}

#[test]
fn flag_for_a_disk_that_is_there_changes_nothing() {
    let (first, second) = two_dirs();
    let id = dirs(&open_dirs(&[&first, &second]).1).dirs[1].id.clone();

    let (_, found) = try_open_dirs(&[&first, &second], 8, &[id]).expect("starts");
    assert_eq!(ends(&found), [(LOG, 2), (FAR, 1)]);
}

#[test]
fn misplaced_first_directory_is_refused() {
    let (first, second) = two_dirs();
    let refusal = |disks: &[&SimDisk]| try_open_dirs(disks, 8, &[]).err().expect("refused");

    assert!(refusal(&[&second, &first]).contains("log.dirs"));
    assert!(refusal(&[&SimDisk::new(2), &second]).contains("--replaced-log-dir"));
    assert_eq!(ends(&open_dirs(&[&first, &second]).1), [(LOG, 2), (FAR, 1)]);
}

#[test]
fn first_directory_returns_to_format_1_without_the_others() {
    let (first, second) = two_dirs();
    let (mut lanes, found) = open_dirs(&[&first, &second]);
    assert_eq!(found.identity.format, 2);
    run(&mut lanes[1], vec![StoreOp::Remove { log: FAR }]);
    run(&mut lanes[0], vec![place(FAR, None)]);
    drop(lanes);

    let (_, found) = open_dirs(&[&first]);
    assert_eq!((found.identity.format, ends(&found)), (1, vec![(LOG, 2)]));
    assert!(first.contents("log-dirs").is_none());
}
