//! `kill -9` under load: an idempotent producer and a consumer group continue after every restart.
//!
//! Each record's value names its offset (see `test_topic`). The consumers commit while they read,
//! so each must resume at an offset that they had committed, or were committing when the server was
//! killed. `KILL9_ROUNDS` sets the number of kills (3 by default), and `KILL9_SEED` repeats the
//! waiting times of a run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quipu_end_to_end::environment::number;
use quipu_end_to_end::kafka::{PATIENCE, now_ms, until};
use quipu_end_to_end::load::{Load, Pace};
use quipu_end_to_end::reader::{Progress, Reader};
use quipu_end_to_end::sent_records::SentRecords;
use quipu_end_to_end::server::Server;
use quipu_end_to_end::test_topic::TestTopic;
use rand::{RngExt, SeedableRng};
use rand_xoshiro::SplitMix64;

const PARTITIONS: usize = 4;
/// The number of acknowledgements after each start, before the server is killed again.
const PROGRESS: usize = 200;
const PACE: Pace = Pace { burst: 100, pause: Duration::from_millis(5) };

#[test]
fn kill_loses_no_acknowledged_records() {
    let rounds = number("KILL9_ROUNDS").unwrap_or(3) as usize;
    let seed = number("KILL9_SEED").unwrap_or(now_ms() as u64);
    println!("kill9: {rounds} rounds, seed {seed}");
    let mut server = Server::start(&["group.initial.rebalance.delay.ms=100"]);
    let test_topic = TestTopic::open(server.bootstrap(), "kill9", (PARTITIONS, 1));
    let load = Load::start(&test_topic, PACE, &[]);
    let progress = Arc::new(Progress::new(PARTITIONS));
    let join = || Reader::start(&test_topic, &progress);
    let mut readers = vec![join(), join()];
    let mut rng = SplitMix64::seed_from_u64(seed);
    let mut recoveries = Vec::new();
    for round in 0..rounds {
        load.progress(PROGRESS, round);
        // Every second kill waits for a commit, so that the group is stable. At the others, it may
        // still be rebalancing.
        let commits = progress.commits();
        if round % 2 == 0 {
            until("a commit", PATIENCE, || progress.commits() > commits);
        }
        std::thread::sleep(Duration::from_millis(rng.random_range(0..250)));
        let before = load.ack_tracker.count();
        server.kill();
        let opened = server.again();
        let started = Instant::now();
        until("a first acknowledgement", PATIENCE, || load.ack_tracker.count() > before);
        recoveries.push((opened, opened + started.elapsed()));
        // An existing librdkafka member continues at its own position. Only a new member fetches
        // the committed offsets.
        std::mem::replace(&mut readers[round % 2], join()).crash();
    }
    load.progress(PROGRESS, rounds);
    let sent = load.finish();
    let sent_records = SentRecords { test_topic: &test_topic, sent: &sent };
    sent_records.log_is_exact();
    sent_records.readers_saw_everything(readers, &progress);
    report(&recoveries, sent.iter().sum(), &progress);
}

fn report(recoveries: &[(Duration, Duration)], sent: usize, progress: &Progress) {
    let mut first_acks: Vec<u128> = recoveries.iter().map(|(_, ack)| ack.as_millis()).collect();
    first_acks.sort_unstable();
    let slowest_open = recoveries.iter().map(|(open, _)| open.as_millis()).max().unwrap_or(0);
    let (median, most) = match first_acks.as_slice() {
        [] => (0, 0),
        some => (some[some.len() / 2], some[some.len() - 1]),
    };
    let consumed = progress.next().iter().sum::<usize>();
    let again = progress.again();
    let commits = progress.commits();
    println!("kill9: {} kills, {sent} records sent, all acknowledged once", recoveries.len());
    println!(
        "kill9: 0 lost, 0 doubled, 0 reordered; {consumed} consumed, {again} of them again after \
         a restart"
    );
    println!("kill9: {commits} commits acknowledged, every resume at or after the last of them");
    println!(
        "kill9: ready after {slowest_open} ms at most; first acknowledgement after {median} ms \
         (median), {most} ms (most)"
    );
}
