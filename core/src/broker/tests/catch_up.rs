//! A follower that is behind: how many answers it needs, and how much it fetches ahead of its disk.

use quipu_log::replica::messages::FetchResult;
use quipu_protocol::ids::Offset;
use quipu_step::interface::Backpressure;
use quipu_step::peer::message::PeerMessage;

use super::batch;
use super::replicas::{create, ends, leader_of};
use super::trio::Trio;

#[test]
fn one_answer_has_records_of_many_partitions_from_disk() {
    let mut trio = Trio::with(&[("quipu.hot.tail.bytes", "1")]);
    create(&mut trio, 0, "t", 90);
    let leader = trio.leader();
    let behind = trio.others()[0];

    let led = |partition: &i32| {
        leader_of(&trio, leader, trio.rigs[leader].log("t", *partition)) == Some(leader)
    };
    let partitions: Vec<i32> = (0..90).filter(led).collect();
    assert_eq!(partitions.len(), 30);

    trio.crash(behind);
    trio.run(3_000);
    for partition in &partitions {
        trio.rigs[leader].produce_in("t", *partition, 1, Ok(batch(&["a"])));
    }
    trio.run(1_000);

    trio.restart(behind);

    let with_records = |(_, message): &(_, PeerMessage)| {
        let PeerMessage::ReplicaAnswer(answer) = message else { return 0 };
        let news = answer.partitions.iter().map(|(_, slot)| &slot.news);
        news.filter(
            |news| matches!(news, FetchResult::Records { records, .. } if !records.batches.is_empty()),
        )
        .count()
    };

    // The reads are held back for a moment, so that the answer can be seen before it is delivered.
    let mut answers = Vec::new();
    for _ in 0..200 {
        trio.rigs[leader].hold_loads = true;
        trio.run(10);
        trio.rigs[leader].release_loads();
        answers.extend(trio.rigs[leader].sent.iter().map(with_records).filter(|count| *count > 0));
    }
    assert_eq!(answers, [30]);
}

#[test]
fn follower_fetches_no_further_ahead_of_its_disk_than_the_bound() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 1);
    let log = trio.rigs[0].log("t", 0);
    let leader = leader_of(&trio, 0, log).expect("somebody leads it");
    let slow = (leader + 1) % 3;

    trio.rigs[slow]
        .change_bounds(|bounds| bounds.follower_backlog_bytes = 3 * batch(&["a"]).size());
    trio.rigs[slow].prompt = false;
    for _ in 0..10 {
        trio.rigs[leader].produce("t", 1, batch(&["a"]));
        trio.run(10);
    }
    // The answers in its window arrive after it has stopped fetching.
    assert_eq!(ends(&trio, log)[slow].1, Offset(5));

    trio.rigs[slow].prompt = true;
    trio.rigs[slow].complete(&[]);
    trio.run(10);
    assert_eq!(ends(&trio, log), [(Offset(10), Offset(10)); 3]);
}

#[test]
fn producers_yield_the_disk_to_in_sync_replicas() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 3);
    let leader = |trio: &Trio, partition| {
        leader_of(trio, 0, trio.rigs[0].log("t", partition)).expect("a leader")
    };
    let slow = leader(&trio, 0);
    let other = leader(&trio, 1);

    trio.rigs[slow]
        .change_bounds(|bounds| bounds.follower_backlog_bytes = 4 * batch(&["a"]).size());
    trio.rigs[slow].prompt = false;
    trio.rigs[slow].produce_in("t", 0, 1, Ok(batch(&["a"])));
    assert_eq!(trio.rigs[slow].broker.backpressure(), None);

    trio.rigs[other].produce_in("t", 1, 1, Ok(batch(&["a"])));
    trio.run(10);
    assert_eq!(trio.rigs[slow].broker.backpressure(), Some(Backpressure::Producers));

    trio.rigs[slow].change_bounds(|bounds| bounds.disk_backlog_bytes = 2 * batch(&["a"]).size());
    assert_eq!(trio.rigs[slow].broker.backpressure(), Some(Backpressure::Writers));

    trio.rigs[slow].prompt = true;
    trio.rigs[slow].complete(&[]);
    assert_eq!(trio.rigs[slow].broker.backpressure(), None);
}
