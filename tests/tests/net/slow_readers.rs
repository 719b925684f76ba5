//! Clients that do not read their responses do not keep others from reading old records.

use std::collections::BTreeSet;
use std::time::Duration;

use quipu_base::config::BrokerConfig;
use quipu_protocol::wire::messages::fetch::FetchRequest;
use quipu_protocol::wire::{Records, Response};

use crate::client::{self, Client};
use crate::server::Server;

const RECORD_BYTES: usize = 1000 * 1024;
const TOPICS: usize = 24;
const FROZEN_CLIENTS: u64 = 5;

fn fetch_of_all_topics() -> FetchRequest {
    let topics = (0..TOPICS).flat_map(|number| client::fetch(&format!("t{number}"), 0, 0).topics);
    FetchRequest { topics: topics.collect(), max_bytes: 50 << 20, ..client::fetch("t0", 0, 0) }
}

#[test]
fn reader_beside_frozen_clients_gets_each_partition_in_turn() {
    let mut config = BrokerConfig::default();
    config.hot_tail_bytes = 0;
    let server = Server::start_with(config, |limits| {
        limits.answer_bytes = 96 << 20;
        limits.stalled_answer = Duration::from_secs(600);
    });

    let mut client = Client::connect(server.address);
    for topic in (0..TOPICS).map(|number| format!("t{number}")) {
        client.create_topic(&topic);
        client.produce(&topic, &vec![7; RECORD_BYTES]);
    }

    let mut frozen: Vec<Client> =
        (0..FROZEN_CLIENTS).map(|_| Client::connect(server.address)).collect();
    frozen.iter_mut().for_each(|client| client.send(fetch_of_all_topics(), 11));
    server.wait_until("each has its records", |counts| counts.disk_reads == FROZEN_CLIENTS);

    let mut served = BTreeSet::new();
    for _ in 0..TOPICS {
        let Response::Fetch(fetched) = client.call(fetch_of_all_topics(), 11) else {
            panic!("another answer")
        };

        for topic in fetched.responses {
            let bytes = topic.partitions[0].records.as_ref().map_or(0, Records::held_bytes);
            served.extend((bytes > RECORD_BYTES).then_some(topic.topic));
        }
    }
    assert_eq!(served.len(), TOPICS);
}
