//! Dead-letter topics of share groups: broker 1 leads the records, and broker 3 the group's state.

use quipu_protocol::record::iter::Records;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest,
};
use quipu_protocol::wire::{ErrorCode, Response, resource_type};

use super::batch;
use super::transaction_failover::greet;
use super::trio::Trio;

const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const TOPIC_NAME: &str = "errors.deadletterqueue.topic.name";

/// Returns a cluster in which a member of group `g` holds the one record of topic `t`.
fn holding(creates_topics: &'static str) -> Trio {
    let mut trio = Trio::with(&[
        ("group.share.record.lock.duration.ms", "600000"),
        ("group.share.delivery.count.limit", "2"),
        ("errors.deadletterqueue.auto.create.topics.enable", creates_topics),
    ]);
    greet(&mut trio, 0..3);
    trio.create_on("__share_group_state", &[3]);
    trio.create_on("t", &[1, 2]);

    for (name, value) in
        [(TOPIC_NAME, "dlq.t"), ("errors.deadletterqueue.copy.record.enable", "true")]
    {
        assert_eq!(configure(&mut trio, resource_type::GROUP, "g", name, value), ErrorCode::NONE);
    }

    fetch(&mut trio, 0, None);
    trio.rigs[0].produce("t", -1, batch(&["poison"]));
    trio.run(100);
    fetch(&mut trio, 1, None);
    trio
}

fn configure(trio: &mut Trio, kind: i8, of: &str, name: &str, value: &str) -> ErrorCode {
    let config =
        AlterableConfig { name: name.into(), config_operation: 0, value: Some(value.into()) };
    let resource = AlterConfigsResource {
        resource_type: kind,
        resource_name: of.into(),
        configs: vec![config],
    };

    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    let to = trio.rigs[2].send(request);
    trio.run(500);

    let Response::IncrementalAlterConfigs(altered) = trio.rigs[2].answer(to) else {
        panic!("another answer")
    };
    altered.responses[0].error_code
}

fn enable(trio: &mut Trio) {
    configure(trio, resource_type::TOPIC, "dlq.t", "errors.deadletterqueue.group.enable", "true");
}

/// Acknowledges the record, if `how` says so, and fetches.
fn fetch(trio: &mut Trio, share_session_epoch: i32, how: Option<i8>) {
    let acknowledged = how.map(|how| AcknowledgementBatch {
        first_offset: 0,
        last_offset: 0,
        acknowledge_types: vec![how],
    });
    let partition = FetchPartition {
        partition_index: 0,
        acknowledgement_batches: acknowledged.into_iter().collect(),
    };
    let topic =
        FetchTopic { topic_id: trio.rigs[0].log("t", 0).topic, partitions: vec![partition] };

    let to = trio.rigs[0].send(ShareFetchRequest {
        group_id: Some("g".into()),
        member_id: Some("m".into()),
        share_session_epoch,
        topics: vec![topic],
        max_wait_ms: 500,
        max_records: 1,
        ..Default::default()
    });
    trio.run(2_000);

    let Response::ShareFetch(fetched) = trio.rigs[0].answer(to) else { panic!("another answer") };
    assert_eq!(fetched.responses[0].partitions[0].acknowledge_error_code, ErrorCode::NONE);
}

/// Returns the value and the headers of each dead letter on the disks.
fn letters(trio: &Trio) -> Vec<String> {
    let log = trio.rigs[2].log("dlq.t", 0);
    let batches = trio.rigs.iter().find_map(|rig| rig.disk.get(&log)).into_iter().flatten();
    let records = batches.flat_map(|batch| Records::read_all(batch, 1 << 20).unwrap());

    let texts = records.map(|record| {
        let headers = record.headers.iter().map(|header| header.value.clone());
        let parts: Vec<_> = [record.value].into_iter().chain(headers).flatten().collect();
        String::from_utf8(parts.join(&b'|')).unwrap()
    });
    texts.collect()
}

/// Returns the group's start offset, and how many records wait for the dead-letter topic.
fn stored(trio: &Trio) -> (i64, i64) {
    let progress = &trio.rigs[2].broker.share_progress(None, 1)[0];
    (progress.start, progress.archiving)
}

#[test]
fn record_out_of_deliveries_arrives_in_a_new_topic() {
    let mut trio = holding("true");

    fetch(&mut trio, 2, Some(RELEASE));
    assert_eq!(stored(&trio), (0, 0));
    fetch(&mut trio, 3, Some(RELEASE));

    assert_eq!(letters(&trio), ["poison|t|0|0|g|2|Offset delivery count exceeded the threshold."]);
    assert_eq!(stored(&trio), (1, 0));
}

#[test]
fn next_leader_writes_the_letter_without_a_member() {
    let mut trio = holding("false");
    trio.create_on("dlq.t", &[3]);

    // The last delivery rejects the record, so its count does not tell the reason.
    fetch(&mut trio, 2, Some(RELEASE));
    fetch(&mut trio, 3, Some(REJECT));
    assert_eq!((letters(&trio), stored(&trio)), (Vec::new(), (0, 1)));

    trio.crash(0);
    trio.run(20_000);
    enable(&mut trio);
    trio.run(10_000);

    assert_eq!(letters(&trio), ["poison|t|0|0|g|2|Offset rejected by client."]);
    assert_eq!(stored(&trio), (1, 0));
}

#[test]
fn group_goes_on_once_its_missing_topic_is_unset() {
    let mut trio = holding("false");
    fetch(&mut trio, 2, Some(REJECT));
    trio.run(100_000);
    assert_eq!(stored(&trio), (0, 1));

    configure(&mut trio, resource_type::GROUP, "g", TOPIC_NAME, "");
    trio.run(5_000);
    assert_eq!(stored(&trio), (1, 0));
}

#[test]
fn unusable_topic_names_are_refused() {
    let mut trio = holding("false");

    for name in ["jobs", "dlq.a b", "__consumer_offsets"] {
        let refusal = configure(&mut trio, resource_type::GROUP, "g", TOPIC_NAME, name);
        assert_eq!(refusal, ErrorCode::INVALID_CONFIG, "{name}");
    }
}
