//! A partition takes no later batch of a producer before its first one. librdkafka would conclude
//! that the first one is stored, and report its records as delivered.

use std::time::Duration;

use quipu_end_to_end::kafka::{Admin, PATIENCE, now_ms, until};
use quipu_end_to_end::line::Line;
use quipu_end_to_end::manual_cluster::ManualCluster;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::{ErrorCode, Response};

const TOPIC: &str = "orders";
/// Longer than a leader remembers the refusal of any other batch.
const STALL: Duration = Duration::from_secs(6);

/// The versions of the requests.
const INIT_PRODUCER_ID: i16 = 4;
const PRODUCE: i16 = 9;

#[test]
fn stalled_second_batch_does_not_overtake_a_refused_first() {
    let mut cluster = ManualCluster::new(2, &["min.insync.replicas=2"]);
    let voters = cluster.voters(&[1]);
    [1, 2].iter().for_each(|id| cluster.start(*id, &["--voters", &voters]));
    cluster.in_sync(&[1, 2]);
    let admin = Admin::new(&cluster.bootstrap(&[1]));
    admin.create_placed(TOPIC, &[&[1, 2]], &[]).expect("a new topic is created");

    cluster.stop(2);
    cluster.agree("broker 2 is out of sync", &[1], |view| view.is_whole(&[1]));
    let mut line = Line::open(cluster.address(1), PATIENCE).expect("the broker listens");
    let producer = new_producer(&mut line);
    assert_eq!(produce(&mut line, producer, 0), ErrorCode::NOT_ENOUGH_REPLICAS);

    cluster.start(2, &["--voters", &voters]);
    std::thread::sleep(STALL);
    cluster.in_sync(&[1, 2]);

    // The error is one after which clients send both batches again.
    let answers = [1, 0, 1].map(|sequence| produce(&mut line, producer, sequence));
    assert_eq!(answers, [ErrorCode::LEADER_NOT_AVAILABLE, ErrorCode::NONE, ErrorCode::NONE]);
}

fn new_producer(line: &mut Line) -> ProducerId {
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() }.into();
    let mut id = -1;

    until("the producer gets an id", PATIENCE, || {
        if let Ok(Response::InitProducerId(response)) = line.ask(&request, INIT_PRODUCER_ID) {
            id = response.producer_id;
        }
        id >= 0
    });
    ProducerId(id)
}

/// Sends a batch of one record with acks=all.
fn produce(line: &mut Line, producer: ProducerId, sequence: i32) -> ErrorCode {
    let mut batch = BatchBuilder::new().producer(producer, 0, sequence);
    batch.push(Timestamp(now_ms()), None, Some(b"order"));
    let records = Some(batch.build().to_bytes());
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic_data =
        vec![TopicProduceData { name: TOPIC.into(), partition_data, ..Default::default() }];
    let request =
        ProduceRequest { transactional_id: None, acks: -1, timeout_ms: 30_000, topic_data };

    match line.ask(&request.into(), PRODUCE) {
        Ok(Response::Produce(response)) => response.responses[0].partition_responses[0].error_code,
        other => panic!("no response to Produce: {other:?}"),
    }
}
