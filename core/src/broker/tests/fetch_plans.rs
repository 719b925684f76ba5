//! A fetch is planned from the bytes of its logs and the limits of its client.

use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest};
use quipu_protocol::wire::{Records, Response};

use super::{Rig, batch};

const MB: i32 = 1_000_000;

/// Returns a broker whose topic has three batches of 900 kB in its first partition.
fn with_backlog(hot_tail_bytes: &str) -> Rig {
    let mut rig = Rig::new(&[("quipu.hot.tail.bytes", hot_tail_bytes)]);
    rig.create("t", 1, &[]);

    for _ in 0..3 {
        let to = rig.produce("t", -1, batch(&[&"x".repeat(900_000)]));
        rig.complete(&[]);
        assert!(rig.produced(to).error_code.is_none());
    }
    rig
}

fn fetch(rig: &Rig, min_bytes: i32, partition_max_bytes: &[i32]) -> FetchRequest {
    let mut request = rig.fetch_from("t", 0);
    let first = request.topics[0].partitions[0].clone();
    let limited = |bytes: &i32| FetchPartition { partition_max_bytes: *bytes, ..first.clone() };

    request.topics[0].partitions = partition_max_bytes.iter().map(limited).collect();
    FetchRequest { min_bytes, max_wait_ms: 5_000, max_bytes: 50 * MB, ..request }
}

#[test]
fn backlog_is_answered_at_once_and_less_than_min_bytes_waits() {
    for hot_tail_bytes in ["0", "100000000"] {
        let mut rig = with_backlog(hot_tail_bytes);

        for (min_bytes, limit, is_answered) in
            [(2 * MB, 24 * MB, true), (2 * MB, MB, true), (3 * MB, 24 * MB, false)]
        {
            let to = rig.send(fetch(&rig, min_bytes, &[limit]));
            assert_eq!(rig.replies.contains_key(&to), is_answered, "{min_bytes} of {limit}");
        }
    }
}

#[test]
fn later_partition_on_disk_gets_all_the_room_that_it_can_use() {
    let mut rig = with_backlog("0");
    let request = fetch(&rig, 1, &[100, 10 * MB]);
    let Response::Fetch(response) = rig.ask(request) else { panic!("another answer") };

    let later = &response.responses[0].partitions[1].records;
    let Some(Records::OnDisk(range)) = later else { panic!("{later:?}") };
    assert!(!range.at_least_one && range.max_bytes > 2_700_000, "{range:?}");
}
