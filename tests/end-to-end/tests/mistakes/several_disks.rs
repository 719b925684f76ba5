//! One of a broker's two disks is pulled out, and is then put back or replaced.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quipu_end_to_end::kafka::{Admin, Record, send_all, until};
use quipu_end_to_end::line::Line;
use quipu_end_to_end::manual_cluster::{ManualCluster, copy_over};
use quipu_protocol::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use quipu_protocol::wire::messages::describe_log_dirs::DescribeLogDirsRequest;
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::forgetful_disks::health_says;
use super::put_back::{five_records_are_kept, log_in};
use super::{THREE, has, write};

const PATIENCE: Duration = Duration::from_secs(60);

/// The broker with two disks.
const ID: i32 = 1;

fn disk(cluster: &ManualCluster, number: u32) -> PathBuf {
    cluster.home(ID).with_extension(format!("disk{number}"))
}

fn start(cluster: &mut ManualCluster, flags: &[&str]) {
    let dirs = format!("log.dirs={},{}", disk(cluster, 1).display(), disk(cluster, 2).display());

    cluster.start(ID, &[&["--set", &dirs, "--set", "quipu.disk.lanes=2"], flags].concat());
}

fn ask(cluster: &mut ManualCluster, request: impl Into<Request>) -> Response {
    let mut line = Line::open(cluster.address(ID), PATIENCE).unwrap();
    line.ask(&request.into(), 2).unwrap()
}

/// Returns whether the broker has the replica of a topic in a directory, and not just a copy of it.
fn is_in(cluster: &mut ManualCluster, topic: &str, dir: &Path) -> bool {
    let response = ask(cluster, DescribeLogDirsRequest { topics: None });
    let Response::DescribeLogDirs(described) = response else { panic!("{response:?}") };

    let there = described.results.iter().filter(|found| Path::new(&found.log_dir) == dir);
    let topics = there.flat_map(|found| &found.topics).filter(|found| found.name == topic);
    topics.flat_map(|found| &found.partitions).any(|partition| !partition.is_future_key)
}

fn move_to(cluster: &mut ManualCluster, topic: &str, number: u32) {
    let dir = disk(cluster, number);

    begin_move(cluster, topic, number);
    until("the replica has moved", PATIENCE, || is_in(cluster, topic, &dir));
}

fn begin_move(cluster: &mut ManualCluster, topic: &str, number: u32) {
    let dir = disk(cluster, number);
    let topics = vec![AlterReplicaLogDirTopic { name: topic.into(), partitions: vec![0] }];
    let dirs = vec![AlterReplicaLogDir { path: dir.display().to_string(), topics }];

    let response = ask(cluster, AlterReplicaLogDirsRequest { dirs });
    let Response::AlterReplicaLogDirs(altered) = response else { panic!("{response:?}") };
    assert_eq!(altered.results[0].partitions[0].error_code, ErrorCode::NONE);
}

/// Returns the directory of the topic `orders` on the first disk, once it has records.
fn copy_on_first_disk(cluster: &ManualCluster) -> Option<PathBuf> {
    let mut dirs = fs::read_dir(disk(cluster, 1)).unwrap().flatten();
    let dir = dirs.find(|it| it.file_name().to_string_lossy().starts_with("orders-0"))?.path();
    let segment = fs::metadata(dir.join("00000000000000000000.log")).ok()?;

    (segment.len() > 0).then_some(dir)
}

/// Takes the second disk from the running broker. Returns where it is now, and the flag that health
/// names for its replacement.
fn pull_out(cluster: &ManualCluster) -> (PathBuf, String) {
    let pulled = disk(cluster, 0);
    fs::rename(disk(cluster, 2), &pulled).unwrap();

    (pulled, flag_in_health(cluster))
}

fn flag_in_health(cluster: &ManualCluster) -> String {
    let mut flag = None;
    until("health names the offline directory", PATIENCE, || {
        let told = cluster.quipu(&[ID], &["cluster", "health"]);
        let mut words = told.text.split_whitespace().filter(|_| told.code != 0);

        flag = words.find(|word| word.starts_with("--replaced-log-dir=")).map(str::to_string);
        flag.is_some()
    });
    flag.unwrap()
}

#[test]
fn only_replica_on_a_missing_disk_returns_with_it() {
    let mut cluster = ManualCluster::new(1, &["quipu.disk.timeout.ms=1000"]);
    start(&mut cluster, &[]);
    cluster.healthy(&[ID]);
    let all = cluster.bootstrap(&[ID]);

    for (topic, first, then) in [("stays", 2, 1), ("goes", 1, 2)] {
        Admin::new(&all).create_placed(topic, &[&[ID]], &[]).unwrap();
        move_to(&mut cluster, topic, first);
        write(&all, topic, 0..10);
        move_to(&mut cluster, topic, then);
        write(&all, topic, 10..20);
    }

    let (pulled, flag) = pull_out(&cluster);
    assert!(cluster.quipu(&[ID], &["cluster", "health"]).text.contains("1 in all: goes-0"));
    write(&all, "stays", 20..30);
    cluster.process(ID).kill();

    fs::create_dir_all(disk(&cluster, 2)).unwrap();
    start(&mut cluster, &[]);
    assert_eq!(flag_in_health(&cluster), flag);
    has(&all, "stays", 0..30);
    cluster.stop(ID);

    fs::remove_dir_all(disk(&cluster, 2)).unwrap();
    fs::rename(pulled, disk(&cluster, 2)).unwrap();
    start(&mut cluster, &[]);
    cluster.healthy(&[ID]);
    write(&all, "goes", 20..30);
    has(&all, "goes", 0..30);
}

#[test]
fn health_reports_committed_records_that_a_restored_disk_lacks() {
    let mut cluster = ManualCluster::new(3, &[]);
    let voters = cluster.voters(&THREE);
    let flags = ["--voters", voters.as_str()];
    start(&mut cluster, &flags);
    [2, 3].iter().for_each(|id| cluster.start(*id, &flags));
    cluster.in_sync(&THREE);

    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed("orders", &[&[ID, 2]], &[]).unwrap();
    move_to(&mut cluster, "orders", 2);
    write(&all, "orders", 0..10);

    cluster.stop(ID);
    copy_over(&disk(&cluster, 2), &disk(&cluster, 0));
    start(&mut cluster, &flags);
    cluster.in_sync(&THREE);
    write(&all, "orders", 10..20);

    cluster.stop(2);
    write(&cluster.bootstrap(&[ID, 3]), "orders", 20..30);
    cluster.stop(ID);
    fs::remove_dir_all(disk(&cluster, 2)).unwrap();
    fs::rename(disk(&cluster, 0), disk(&cluster, 2)).unwrap();

    start(&mut cluster, &flags);
    cluster.start(2, &flags);
    health_says(&cluster, &THREE, "The partition went on from offset 20");
    has(&all, "orders", 0..20);
}

#[test]
fn replica_on_a_replaced_disk_is_copied_again() {
    let mut cluster = ManualCluster::new(3, &[]);
    let voters = cluster.voters(&THREE);
    start(&mut cluster, &["--voters", &voters]);
    cluster.start(2, &["--voters", &voters]);
    cluster.start(3, &["--voters", &voters]);
    cluster.in_sync(&THREE);

    let all = cluster.bootstrap(&THREE);
    Admin::new(&all).create_placed("orders", &[&[ID, 2]], &[]).unwrap();
    cluster.in_sync(&THREE);
    write(&all, "orders", 0..10);
    move_to(&mut cluster, "orders", 2);

    let (_, flag) = pull_out(&cluster);
    write(&all, "orders", 10..20);
    cluster.stop(ID);

    start(&mut cluster, &["--voters", &voters, &flag]);
    cluster.in_sync(&THREE);
    cluster.healthy(&THREE);
    cluster.stop(2);
    has(&cluster.bootstrap(&[ID]), "orders", 0..20);
}

#[test]
fn unfinished_move_is_kept_when_its_source_fails() {
    for is_running in [true, false] {
        let slow = "replica.alter.log.dirs.io.max.bytes.per.second=10000";
        let mut cluster = ManualCluster::new(1, &["quipu.disk.timeout.ms=1000", slow]);
        start(&mut cluster, &[]);
        cluster.healthy(&[ID]);

        let all = cluster.bootstrap(&[ID]);
        Admin::new(&all).create_placed("orders", &[&[ID]], &[]).unwrap();
        move_to(&mut cluster, "orders", 2);
        write(&all, "orders", 0..10);
        send_all(&all, "orders", &[], &vec![Record::of(0, "x".repeat(100_000)); 100]);

        begin_move(&mut cluster, "orders", 1);
        until("some records are copied", PATIENCE, || copy_on_first_disk(&cluster).is_some());

        if is_running {
            pull_out(&cluster);
        } else {
            cluster.process(ID).kill();
            fs::remove_dir_all(disk(&cluster, 2)).unwrap();
            start(&mut cluster, &[]);
        }

        until("health names the copy", PATIENCE, || {
            cluster.quipu(&[ID], &["cluster", "health"]).text.contains("may be the only copy")
        });
        let kept = copy_on_first_disk(&cluster).expect("the copy is kept");
        let segment = fs::read(kept.join("00000000000000000000.log")).unwrap();
        assert!(String::from_utf8_lossy(&segment).contains("record 0"), "{kept:?}");
    }
}

#[test]
fn log_that_is_put_back_on_its_former_disk_is_kept() {
    let mut cluster = ManualCluster::new(1, &[]);
    start(&mut cluster, &[]);
    let bootstrap = cluster.bootstrap(&[ID]);
    Admin::new(&bootstrap).create_placed("orders", &[&[ID]], &[]).unwrap();
    write(&bootstrap, "orders", 0..5);
    move_to(&mut cluster, "orders", 1);
    move_to(&mut cluster, "orders", 2);
    cluster.stop(ID);

    let log = log_in(&disk(&cluster, 2));
    let saved = cluster.home(ID).with_extension("saved");
    fs::rename(&log, &saved).unwrap();
    start(&mut cluster, &["--salvage", "orders-0"]);
    write(&bootstrap, "orders", 0..9);
    cluster.stop(ID);

    fs::rename(&saved, disk(&cluster, 1).join(log.file_name().unwrap())).unwrap();
    start(&mut cluster, &[]);
    five_records_are_kept(&disk(&cluster, 1));
}
