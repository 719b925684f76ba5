//! The commands of scenarios with one broker.

use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::heartbeat::HeartbeatRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use quipu_protocol::wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use quipu_protocol::wire::{ApiKey, Request};

use crate::scenarios::arguments::Arguments;
use crate::scenarios::newer_groups::{assignment, subscription};
use crate::scenarios::requests;
use crate::scenarios::stage::Stage;

impl Stage {
    /// Runs the command of a line, and returns what happened.
    pub(super) fn perform(&mut self, line: &str) -> Vec<String> {
        let arguments = Arguments::read(line);
        match arguments.words[0] {
            "quiet" | "loud" => self.is_quiet = arguments.words[0] == "quiet",
            "start" => {
                let configs: Vec<(&str, &str)> =
                    arguments.named.iter().map(|(n, v)| (*n, *v)).collect();
                self.start(&configs);
            }
            "round" => self.round(),
            "delete" => {
                let topics = vec![DeleteTopicState {
                    name: Some(arguments.words[1].into()),
                    ..Default::default()
                }];
                self.call(DeleteTopicsRequest { topics, ..Default::default() })
            }
            "pass" => self.pass(arguments.words[1].parse().expect("milliseconds")),
            "kill" => self.end(false),
            "lose-power" => self.end(true),
            "fail-sync" => self.disk.fail_next_sync(),
            "room" => self
                .disk
                .set_room(arguments.words[1].parse().ok().map(|more: u64| self.disk.used() + more)),
            "stop" => self.step(quipu_step::interface::Input::Stop),
            "create" => self.call(requests::create(&arguments)),
            "producer-id" => {
                self.call(InitProducerIdRequest { transactional_id: None, ..Default::default() })
            }
            "produce" => {
                let produce = requests::produce(&arguments, self.ms);
                self.ask(produce, ApiKey::Produce, 9);
            }
            "txn" => self.transaction(&arguments),
            "offset-at" => self.call(requests::offset_at(&arguments)),
            "fetch" => self.ask(requests::fetch(&arguments), ApiKey::Fetch, 12),
            _ => self.of_groups(&arguments),
        }
        self.settle();
        std::mem::take(&mut self.told)
    }

    fn of_groups(&mut self, arguments: &Arguments<'_>) {
        match arguments.words[0] {
            "coordinator" => self.call(FindCoordinatorRequest {
                coordinator_keys: vec![arguments.words[1].into()],
                ..Default::default()
            }),
            "join" => self.join(arguments),
            "sync" => self.sync_group(arguments),
            "heartbeat" => self.call(HeartbeatRequest {
                group_id: arguments.words[1].into(),
                generation_id: arguments.number("generation", 0),
                member_id: self.member(&arguments.word("member")),
                group_instance_id: arguments.named.get("instance").map(ToString::to_string),
            }),
            "commit" => self.commit(arguments),
            "committed" => self.committed(arguments),
            _ => self.of_newer_groups(arguments),
        }
    }

    /// Sends a request of a transactional producer. With `times=N`, it is sent N times, and only
    /// the last one is printed. With `version=N`, it is sent in that version.
    fn transaction(&mut self, arguments: &Arguments<'_>) {
        let before = arguments.number("times", 1) - 1;
        for time in 0..before {
            self.call(requests::transaction(arguments));
            if time % 100 == 0 || time + 1 == before {
                self.round();
                self.told.clear();
            }
        }
        let mut request = requests::transaction(arguments);
        if let Request::TxnOffsetCommit(commit) = &mut request {
            commit.generation_id = arguments.number("generation", -1);
            commit.member_id = self.member(&arguments.word("member"));

            // Later versions name topics by id.
            let request = quipu_step::interface::Request::Api(request);
            return self.ask(request, ApiKey::TxnOffsetCommit, 5);
        }

        let key = request.key();
        let version = arguments.number("version", *key.advertised().end());
        self.ask(quipu_step::interface::Request::Api(request), key, version);
    }

    fn end(&mut self, power: bool) {
        self.process = None;
        if power {
            self.disk.lose_power()
        } else {
            self.disk.restart()
        }
        self.told
            .push(if power { "its machine lost power" } else { "its process is killed" }.into());
    }

    fn join(&mut self, arguments: &Arguments<'_>) {
        self.call(JoinGroupRequest {
            group_id: arguments.words[1].into(),
            session_timeout_ms: arguments.number("session", 10_000),
            rebalance_timeout_ms: arguments.number("rebalance", 20_000),
            member_id: self.member(&arguments.word("member")),
            group_instance_id: arguments.named.get("instance").map(ToString::to_string),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "range".into(),
                metadata: subscription(arguments),
            }],
            ..Default::default()
        });
    }

    fn sync_group(&mut self, arguments: &Arguments<'_>) {
        let assignments = arguments.words[2..].iter().filter_map(|w| w.split_once(':'));
        self.call(SyncGroupRequest {
            group_id: arguments.words[1].into(),
            generation_id: arguments.number("generation", 0),
            member_id: self.member(&arguments.word("member")),
            group_instance_id: arguments.named.get("instance").map(ToString::to_string),
            protocol_type: Some("consumer".into()),
            protocol_name: Some("range".into()),
            assignments: assignments
                .map(|(member, share)| SyncGroupRequestAssignment {
                    member_id: self.member(member),
                    assignment: assignment(arguments, share),
                })
                .collect(),
        });
    }

    fn commit(&mut self, arguments: &Arguments<'_>) {
        let partition = OffsetCommitRequestPartition {
            partition_index: arguments.number("partition", 0),
            committed_offset: arguments.number("offset", 0),
            ..Default::default()
        };
        self.call(OffsetCommitRequest {
            group_id: arguments.words[1].into(),
            generation_id_or_member_epoch: arguments.number("generation", -1),
            member_id: self.member(&arguments.word("member")),
            topics: vec![OffsetCommitRequestTopic {
                name: arguments.words[2].into(),
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        });
    }

    fn committed(&mut self, arguments: &Arguments<'_>) {
        let topic = OffsetFetchRequestTopics {
            name: arguments.words[2].into(),
            partition_indexes: vec![0],
            ..Default::default()
        };
        let group = OffsetFetchRequestGroup {
            group_id: arguments.words[1].into(),
            topics: Some(vec![topic]),
            ..Default::default()
        };
        self.call(OffsetFetchRequest { groups: vec![group], ..Default::default() });
    }
}
