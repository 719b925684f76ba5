//! Requests about features that the broker does not have, and others with short answers.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use quipu_protocol::wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use quipu_protocol::wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use quipu_protocol::wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use quipu_protocol::wire::messages::describe_acls::DescribeAclsRequest;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::describe_delegation_token::DescribeDelegationTokenRequest;
use quipu_protocol::wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use quipu_protocol::wire::messages::describe_topic_partitions::DescribeTopicPartitionsRequest;
use quipu_protocol::wire::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, UserName,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::list_config_resources::ListConfigResourcesRequest;
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;
use quipu_protocol::wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Response};

use super::Rig;
use super::replicas::{create, leader_of};
use super::trio::Trio;

#[test]
fn acl_requests_report_the_missing_authorizer() {
    let mut rig = Rig::new(&[]);
    let Response::DescribeAcls(shown) = rig.ask(DescribeAclsRequest::default()) else { panic!() };
    assert_eq!(shown.error_code, ErrorCode::SECURITY_DISABLED);
    let creations = vec![AclCreation::default(); 3];
    let Response::CreateAcls(created) = rig.ask(CreateAclsRequest { creations }) else { panic!() };
    let filters = vec![DeleteAclsFilter::default(); 2];
    let Response::DeleteAcls(deleted) = rig.ask(DeleteAclsRequest { filters }) else { panic!() };
    assert_eq!(
        (created.results.len(), deleted.filter_results.len()),
        (3, 2),
        "one answer for each"
    );
    assert!(created.results.iter().all(|r| r.error_code == ErrorCode::SECURITY_DISABLED));
    assert!(deleted.filter_results.iter().all(|r| r.error_code == ErrorCode::SECURITY_DISABLED));
}

#[test]
fn unauthenticated_connection_gets_no_tokens() {
    let mut rig = Rig::new(&[]);
    let Response::CreateDelegationToken(made) = rig.ask(CreateDelegationTokenRequest::default())
    else {
        panic!()
    };
    let Response::DescribeDelegationToken(shown) =
        rig.ask(DescribeDelegationTokenRequest::default())
    else {
        panic!()
    };
    let refused = ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
    assert_eq!((made.error_code, shown.error_code), (refused, refused));
}

#[test]
fn topic_page_has_authorized_operations() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let Response::DescribeTopicPartitions(page) =
        rig.ask(DescribeTopicPartitionsRequest::default())
    else {
        panic!()
    };
    let [read, write, create] = [3, 4, 5].map(|operation| 1 << operation);
    let allowed = page.topics[0].topic_authorized_operations;
    assert_eq!(allowed & (read | write | create), read | write | create);
}

#[test]
fn unknown_users_are_named() {
    let mut rig = Rig::new(&[]);
    let mut ask = |users: Option<Vec<UserName>>| {
        let Response::DescribeUserScramCredentials(told) =
            rig.ask(DescribeUserScramCredentialsRequest { users })
        else {
            panic!()
        };
        told.results.into_iter().map(|r| (r.user, r.error_code)).collect::<Vec<_>>()
    };
    assert_eq!(ask(None), []);
    let asked = vec![UserName { name: "a".into() }];
    assert_eq!(ask(Some(asked)), [("a".to_owned(), ErrorCode::RESOURCE_NOT_FOUND)]);
}

#[test]
fn unknown_transaction_state_is_returned() {
    let mut rig = Rig::new(&[]);
    let state_filters = vec!["Ongoing".into(), "Gone".into()];
    let Response::ListTransactions(told) =
        rig.ask(ListTransactionsRequest { state_filters, ..Default::default() })
    else {
        panic!()
    };
    assert_eq!(
        (told.unknown_state_filters, told.transaction_states.len()),
        (vec!["Gone".to_owned()], 0)
    );
}

#[test]
fn config_resources_are_brokers_and_topics() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let mut ask = |version, resource_types: &[i8]| {
        let request = ListConfigResourcesRequest { resource_types: resource_types.to_vec() };
        let Response::ListConfigResources(told) = rig.ask_in(version, request) else { panic!() };
        let named = told.config_resources.into_iter().map(|r| (r.resource_type, r.resource_name));
        (told.error_code, named.collect::<Vec<_>>())
    };
    let broker = (4, "1".to_owned());
    let topic = (2, "t".to_owned());
    assert_eq!(ask(1, &[]), (ErrorCode::NONE, vec![broker, (8, "1".to_owned()), topic.clone()]));
    assert_eq!(ask(1, &[2, 16, 32]), (ErrorCode::NONE, vec![topic]));
    assert_eq!(ask(1, &[3]), (ErrorCode::UNSUPPORTED_VERSION, vec![]));
    assert_eq!(ask(0, &[]), (ErrorCode::NONE, vec![]));
}

#[test]
fn replica_stays_in_the_only_log_directory() {
    let mut rig = Rig::new(&[("log.dir", "/data")]);
    rig.create("t", 1, &[]);
    let mut moved = |path: &str, partition| {
        let topic = AlterReplicaLogDirTopic { name: "t".into(), partitions: vec![partition] };
        let dir = AlterReplicaLogDir { path: path.into(), topics: vec![topic] };
        let Response::AlterReplicaLogDirs(told) =
            rig.ask(AlterReplicaLogDirsRequest { dirs: vec![dir] })
        else {
            panic!()
        };
        told.results[0].partitions[0].error_code
    };
    assert_eq!(moved("/data", 0), ErrorCode::NONE);
    assert_eq!(moved("/data", 1), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(moved("/other", 0), ErrorCode::LOG_DIR_NOT_FOUND);
}

#[test]
fn features_have_valid_levels() {
    let mut rig = Rig::new(&[]);
    let mut update = |feature: &str, max_version_level| {
        let update =
            FeatureUpdateKey { feature: feature.into(), max_version_level, ..Default::default() };
        let Response::UpdateFeatures(told) =
            rig.ask(UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() })
        else {
            panic!()
        };
        (told.error_code, told.error_message.unwrap_or_default())
    };
    assert_eq!(update("metadata.version", 33), (ErrorCode::NONE, String::new()));
    for (feature, level, why) in [
        ("metadata.version", 29, "only supports versions 30-33"),
        ("kraft.version", 0, "no feature of this cluster can be downgraded"),
        ("quipu.feature.level", 99, "only supports versions 1-"),
        ("tiered.version", 1, "does not support this feature"),
    ] {
        let (code, told) = update(feature, level);
        assert_eq!(code, ErrorCode::INVALID_UPDATE_VERSION, "{feature}");
        assert!(told.contains(why), "{feature}: {told}");
    }
}

#[test]
fn follower_describes_its_producers() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 1);
    let log = trio.rigs[0].log("t", 0);
    let leader = leader_of(&trio, 0, log).expect("somebody leads");
    let mut numbered = BatchBuilder::new().producer(ProducerId(9), 0, 0);
    numbered.push(Timestamp(1_700_000_000_000), None, Some(b"a"));
    trio.rigs[leader].produce("t", -1, numbered.build());
    trio.run(1_000);
    for rig in &mut trio.rigs {
        let topic = TopicRequest { name: "t".into(), partition_indexes: vec![0] };
        let Response::DescribeProducers(told) =
            rig.ask(DescribeProducersRequest { topics: vec![topic] })
        else {
            panic!()
        };
        let partition = &told.topics[0].partitions[0];
        assert_eq!(partition.error_code, ErrorCode::NONE, "{:?}", partition.error_message);
        assert_eq!(partition.active_producers[0].producer_id, 9);
    }
}

#[test]
fn unknown_broker_config_is_kept_without_showing_its_value() {
    let mut rig = Rig::new(&[]);
    let config =
        AlterableConfig { name: "my.plugin".into(), value: Some("x".into()), ..Default::default() };
    let resource = AlterConfigsResource {
        resource_type: BROKER,
        resource_name: "1".into(),
        configs: vec![config],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let Response::IncrementalAlterConfigs(altered) = rig.ask(request) else { panic!() };
    assert_eq!(altered.responses[0].error_code, ErrorCode::NONE);
    let mut shown = |broker: &str| {
        let resource = DescribeConfigsResource {
            resource_type: BROKER,
            resource_name: broker.into(),
            configuration_keys: None,
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let Response::DescribeConfigs(mut told) = rig.ask(request) else { panic!() };
        let found = told.results.remove(0).configs.into_iter().find(|c| c.name == "my.plugin");
        found.map(|c| (c.value, c.is_sensitive, c.read_only, c.config_source))
    };
    assert_eq!(shown("1"), Some((None, true, true, 2)), "as Kafka shows it");
    assert_eq!(shown(""), None, "it is not one of all brokers");
}
