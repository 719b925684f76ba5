//! The topics in which coordinators store their state.

use quipu_base::topic_names::SHARE_STATE;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsTopic,
};
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use quipu_protocol::wire::{ErrorCode, Request, Response, resource_type};

use super::txn_requests::find;
use super::{Rig, batch};

#[test]
fn small_segments_of_coordinators_are_allowed() {
    for bytes in [500_000, 2_000_000] {
        let bytes_text = bytes.to_string();
        let mut rig = Rig::new(&[
            ("offsets.topic.segment.bytes", &bytes_text),
            ("transaction.state.log.segment.bytes", &bytes_text),
        ]);
        rig.ask(FindCoordinatorRequest {
            coordinator_keys: vec!["g".into()],
            ..Default::default()
        });
        rig.ask(find("x"));
        for topic in ["__consumer_offsets", "__transaction_state"] {
            let config = rig.broker.router.metadata.topic_config(rig.log(topic, 0).topic);
            assert_eq!(config.segment_bytes, bytes, "{topic}");
        }
    }
}

fn set_cleanup_policy(policy: &str) -> Request {
    let name = "cleanup.policy".into();
    let config = AlterableConfig { name, config_operation: 0, value: Some(policy.into()) };
    let resource = AlterConfigsResource {
        resource_type: resource_type::TOPIC,
        resource_name: SHARE_STATE.into(),
        configs: vec![config],
    };

    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }.into()
}

#[test]
fn own_topic_with_the_name_of_the_share_state_stays_its_users() {
    let mut rig = Rig::new(&[]);
    rig.create(SHARE_STATE, 1, &[("cleanup.policy", "delete")]);

    let grown = CreatePartitionsTopic { name: SHARE_STATE.into(), count: 3, assignments: None };
    rig.ask(CreatePartitionsRequest { topics: vec![grown], ..Default::default() });
    assert!(rig.broker.log(rig.log(SHARE_STATE, 2)).is_some());

    let write = |rig: &mut Rig| {
        let to = rig.produce(SHARE_STATE, -1, batch(&["mine"]));
        rig.produced(to).error_code
    };
    assert_eq!(write(&mut rig), ErrorCode::NONE);

    let join = ShareGroupHeartbeatRequest { group_id: "g".into(), ..Default::default() };
    let Response::ShareGroupHeartbeat(refused) = rig.ask(join) else { panic!("another answer") };
    assert!(refused.error_message.is_some_and(|why| why.contains("a user's own topic")));

    // An operator can give the topic to share groups, and take it back.
    let is_coordinator =
        |rig: &mut Rig| rig.broker.router.coordinators.check_shard(StateTopic::ShareState, 2);
    assert_eq!(is_coordinator(&mut rig), Err(ErrorCode::NOT_COORDINATOR));

    rig.ask(set_cleanup_policy("compact"));
    assert_eq!(write(&mut rig), ErrorCode::INVALID_TOPIC_EXCEPTION);
    assert_eq!(is_coordinator(&mut rig), Ok(()));

    rig.ask(set_cleanup_policy("delete"));
    assert_eq!(write(&mut rig), ErrorCode::NONE);
    assert_eq!(is_coordinator(&mut rig), Err(ErrorCode::NOT_COORDINATOR));
}
