//! A disk damages records that no consumer reads. They must be repaired while an intact replica
//! exists.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::FileExt;

use quipu_end_to_end::kafka::{Admin, Record, send_all, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};
use quipu_launcher::addresses;

use super::damaged_tail::{
    TOPIC, damage_second_record, first_segment, position_of, write_one_by_one,
};
use super::old_backup::files_with;
use super::{THREE, create, done, has, single, three};

const FREQUENT_SCRUB: &str = "quipu.scrub.interval.ms=1000";
const NO_SCRUB: &str = "quipu.scrub.interval.ms=0";
const LARGE_RECORD_BYTES: usize = 400_000;

#[test]
fn scrubber_repairs_an_idle_follower() {
    let mut cluster = with_damaged_follower(FREQUENT_SCRUB);

    until("the follower has the record again", PATIENCE, || {
        files_with(&cluster.home(2), b"record 1")
            .iter()
            .any(|file| file.extension().is_some_and(|it| it == "log"))
    });
    cluster.healthy(&THREE);

    cluster.stop(1);
    has(&cluster.bootstrap(&[2]), TOPIC, 0..5);
}

#[test]
fn scrubber_continues_after_a_restart() {
    let mut cluster = single(&[]);
    // The remaining bytes are counted in whole segments.
    done(&cluster, &[1], &["topic", "create", TOPIC, "--config=segment.bytes=1048576"]);
    write_large_records(&cluster, 30);
    let total_bytes = (30 * LARGE_RECORD_BYTES) as f64;
    let http = addresses::free(1)[0];
    let listen = format!("--http-listen={http}");

    // At one record in two seconds, the position is stored before each read.
    cluster.stop(1);
    let slow = format!("quipu.scrub.bytes.per.second={}", LARGE_RECORD_BYTES / 2);
    cluster.start(1, &[&listen, "--set", FREQUENT_SCRUB, "--set", &slow]);
    until("three records are read", PATIENCE, || {
        metric(http, "quipu_scrub_bytes_total") >= Some(3.0 * LARGE_RECORD_BYTES as f64)
    });
    assert!(metric(http, "quipu_scrub_remaining_bytes") > Some(0.0));

    cluster.stop(1);
    cluster.start(1, &[&listen]);
    until("the pass is complete", PATIENCE, || {
        metric(http, "quipu_scrub_completed_timestamp_seconds") > Some(0.0)
    });

    let read_bytes = metric(http, "quipu_scrub_bytes_total").expect("the broker has the metric");
    assert!(0.0 < read_bytes && read_bytes < total_bytes, "{read_bytes} of {total_bytes} bytes");
    assert_eq!(metric(http, "quipu_scrub_remaining_bytes"), Some(0.0));
}

#[test]
fn last_replica_is_repaired_before_the_factor_is_lowered() {
    let mut cluster = with_damaged_follower(NO_SCRUB);

    let lower = ["cluster", "reassign", "--topic", TOPIC, "--to=2", "--replication-factor=1"];
    done(&cluster, &THREE, &lower);
    cluster.agree("only broker 2 has a replica", &THREE, |view| {
        view.partitions[&(TOPIC.to_owned(), 0)].replicas == [2]
    });

    has(&cluster.bootstrap(&[2]), TOPIC, 0..5);
}

#[test]
fn damage_that_an_upload_meets_is_repaired() {
    let bucket = tempfile::tempdir().expect("a temporary directory can be created");
    let url = format!("quipu.remote.storage.url=file://{}", bucket.path().display());
    let (mut cluster, _) = three(&[&url, "remote.log.manager.task.interval.ms=200", NO_SCRUB]);
    let all = cluster.bootstrap(&THREE);
    let tiered = [("remote.storage.enable", "true"), ("segment.bytes", "1048576")];
    Admin::new(&all).create_placed(TOPIC, &[&THREE], &tiered).expect("a new topic is created");
    write_one_by_one(&all, 5);

    // The leader has the segment open, so only one byte is written.
    let leader = cluster.in_sync(&THREE).partitions[&(TOPIC.to_owned(), 0)].leader;
    let segment = first_segment(&cluster.home(leader));
    let at = position_of(&fs::read(&segment).expect("the segment"), "record 1").expect("a record");
    let file = fs::File::options().write(true).open(segment).expect("the segment");
    file.write_all_at(b"?", at as u64).expect("the segment can be written");

    write_large_records(&cluster, 4);
    until("the intact record is uploaded", PATIENCE, || {
        !files_with(bucket.path(), b"record 1").is_empty()
    });
    cluster.healthy(&THREE);
    has(&all, TOPIC, 0..5);
}

/// Returns three brokers. Broker 1 leads five records, of which broker 2 has a damaged copy.
fn with_damaged_follower(config: &str) -> ManualCluster {
    let (mut cluster, voters) = three(&[config]);
    create(&cluster, TOPIC, &[1, 2]);
    write_one_by_one(&cluster.bootstrap(&THREE), 5);
    cluster.in_sync(&THREE);

    cluster.stop(2);
    damage_second_record(&cluster.home(2));
    cluster.start(2, &["--voters", &voters]);
    cluster.in_sync(&THREE);
    cluster
}

/// Writes large records, each in a batch of its own.
fn write_large_records(cluster: &ManualCluster, count: usize) {
    let records = vec![Record::of(0, vec![b'x'; LARGE_RECORD_BYTES]); count];
    let configs = [("enable.idempotence", "true"), ("batch.num.messages", "1")];

    let deliveries = send_all(&cluster.bootstrap(&[1]), TOPIC, &configs, &records);
    assert!(deliveries.iter().all(Result::is_ok), "{deliveries:?}");
}

/// Returns the value of a metric without labels, or `None` if the broker does not serve it yet.
fn metric(http: SocketAddr, name: &str) -> Option<f64> {
    let mut socket = TcpStream::connect(http).ok()?;
    socket.set_read_timeout(Some(PATIENCE)).ok()?;
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;

    let mut page = String::new();
    socket.read_to_string(&mut page).ok()?;
    page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}
