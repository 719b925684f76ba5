//! What the machine reports for metrics: pages that miss nothing, and counts of changes.

use quipu_coordinators::group::GroupCursor;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::replicas::{create, leader_of};
use super::trio::Trio;
use super::{Rig, batch};

#[test]
fn pages_of_any_size_list_each_partition_and_offset_once() {
    let mut rig = Rig::new(&[("offsets.topic.num.partitions", "2")]);
    let topics = ["a", "b"];
    let groups = ["f", "g", "h"];
    topics.iter().for_each(|name| rig.create(name, 3, &[]));
    rig.ask(FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() });
    rig.pass_ms(10);
    let partitions = [0, 1, 2].map(|partition_index| OffsetCommitRequestPartition {
        partition_index,
        ..Default::default()
    });
    let topic = |name: &str| OffsetCommitRequestTopic {
        name: name.into(),
        partitions: partitions.to_vec(),
        ..Default::default()
    };
    for group in groups {
        rig.ask_in(
            8,
            OffsetCommitRequest {
                group_id: group.into(),
                topics: topics.map(topic).to_vec(),
                ..Default::default()
            },
        );
    }
    for most in 1..9 {
        let mut listed = Vec::new();
        let mut offsets = Vec::new();
        let mut cursor = GroupCursor::default();
        for _ in 0..30 {
            let page = rig.broker.partition_metrics(listed.last(), most);
            assert!(page.len() <= most);
            listed.extend(page);
            for group in rig.broker.group_offsets(&mut cursor, most) {
                assert!(group.offsets.len() <= most);
                offsets.extend(
                    group
                        .offsets
                        .iter()
                        .map(|(topic, index, _)| format!("{} {topic}{index}", group.id)),
                );
            }
        }
        let listed: Vec<String> =
            listed[2..].iter().map(|p| format!("{}{}", p.topic.name, p.index)).collect();
        assert_eq!(listed, ["a0", "a1", "a2", "b0", "b1", "b2"]);
        offsets.sort();
        let expected = groups
            .iter()
            .flat_map(|group| listed.iter().map(move |partition| format!("{group} {partition}")));
        assert_eq!(offsets, expected.collect::<Vec<_>>(), "pages of {most}");
    }
}

#[test]
fn leader_counts_records_refusals_and_isr_changes() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 1);
    let leader = leader_of(&trio, 0, trio.rigs[0].log("t", 0)).expect("it has a leader");
    trio.rigs[leader].produce("t", -1, batch(&["a", "b"]));
    trio.rigs[leader].produce("t", 7, batch(&["c"]));
    trio.run(100);
    let produced = trio.rigs[leader].broker.partition_metrics(None, 1)[0].topic.produced;
    assert_eq!((produced.batches, produced.records, produced.refused), (1, 2, 1));
    let seen = |trio: &Trio| {
        let summary = trio.rigs[leader].broker.summary();
        (summary.changes.isr_shrinks, summary.changes.isr_expands, summary.fenced_brokers)
    };
    trio.crash((leader + 1) % 3);
    trio.run(8_000);
    assert_eq!(seen(&trio), (1, 0, 1));
    trio.restart((leader + 1) % 3);
    trio.run(8_000);
    assert_eq!(seen(&trio), (1, 1, 0));
}

#[test]
fn last_voter_reports_no_leader() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    let others = trio.others();
    [leader, others[0]].into_iter().for_each(|at| trio.crash(at));
    trio.run(20_000);
    assert_eq!(trio.rigs[others[1]].broker.summary().quorum.unwrap().leader, None);
}
