//! What operators see of a failover: the history with its reasons, and the log end of each replica.

use quipu_base::status::{ClusterEvent, HISTORY};
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::elect_leaders::ElectLeadersRequest;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Response};

use super::Rig;
use super::samples::batch;
use super::trio::Trio;

/// Returns a broker's events, if a request for these configs gets them.
fn history(trio: &mut Trio, at: usize, keys: Option<Vec<String>>) -> Option<Vec<String>> {
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: (at + 1).to_string(),
        configuration_keys: keys,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let Response::DescribeConfigs(response) = trio.rigs[at].ask(request) else { panic!() };

    let lines = response.results[0].configs.iter().find(|it| it.name == HISTORY)?.value.as_ref()?;
    Some(lines.lines().map(|line| ClusterEvent::parse(line).unwrap().text).collect())
}

fn latest(rig: &mut Rig, replica_id: i32) -> (ErrorCode, i64) {
    let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions: vec![partition] }];
    let request = ListOffsetsRequest { replica_id, topics, ..Default::default() };
    let Response::ListOffsets(response) = rig.ask(request) else { panic!() };

    let partition = &response.topics[0].partitions[0];
    (partition.error_code, partition.offset)
}

#[test]
fn history_explains_a_failover_and_the_return() {
    let mut trio = Trio::new();
    let controller = trio.leader();
    let [first, second] = trio.others()[..] else { panic!() };
    let [old, new, third] = [first, second, controller].map(|at| at as i32 + 1);
    trio.create_on("t", &[old, new, third]);

    trio.crash(first);
    trio.run(20_000);
    trio.restart(first);
    trio.run(20_000);
    trio.rigs[controller]
        .send(ElectLeadersRequest { topic_partitions: None, ..Default::default() });
    trio.run(2_000);

    let events = history(&mut trio, controller, Some(vec![HISTORY.into()])).unwrap();
    let mut rest = events.iter();
    for expected in [
        format!("broker {old} is fenced: it sent no heartbeat"),
        format!("new leader for t-0 (broker {new}): broker {old} was fenced"),
        format!("broker {old} leaves the ISR of t-0: it was fenced"),
        format!("broker {old} has started"),
        format!("broker {old} joins the ISR of t-0: it has caught up"),
        format!("new leader for t-0 (broker {old}): the preferred leader is in sync"),
    ] {
        assert!(rest.any(|event| event.starts_with(&expected)), "{expected}: {events:#?}");
    }

    // The broker that has restarted does not take old changes for new ones.
    let own = history(&mut trio, first, Some(vec![HISTORY.into()])).unwrap();
    assert!(own.iter().all(|event| !event.contains("was fenced")), "{own:#?}");
    assert_eq!(history(&mut trio, controller, None), None);
}

#[test]
fn debugging_replica_gets_the_log_end_of_any_replica() {
    let mut trio = Trio::new();
    trio.create_on("t", &[1, 2, 3]);
    trio.rigs[0].produce("t", 1, batch(&["a", "b", "c"]));

    assert_eq!(latest(&mut trio.rigs[0], -1), (ErrorCode::NONE, 0));
    assert_eq!(latest(&mut trio.rigs[0], -2), (ErrorCode::NONE, 3));
    assert_eq!(latest(&mut trio.rigs[1], -2), (ErrorCode::NONE, 0));

    trio.run(1_000);
    assert_eq!(latest(&mut trio.rigs[1], -2), (ErrorCode::NONE, 3));
    assert_eq!(latest(&mut trio.rigs[1], -1).0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}
