//! A small cluster for tests of the controller's decisions: brokers with runs and disks. Every
//! decided record is applied at once.

mod random;

use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::{BrokerId, Offset, TopicId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::broker_registration::{RegistrationRequest, register};
use crate::cluster::heartbeats::{BrokerControlState, Heartbeat, fence, heartbeat};
use crate::cluster::image::MetadataImage;
use crate::cluster::liveness::Liveness;
use crate::cluster::partition::PartitionState;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::{Endpoint, PeerAddress};
use crate::cluster::view::ControllerView;

/// `broker.session.timeout.ms` in these tests.
pub(super) const SESSION_MS: i64 = 9000;

/// The controller's state.
pub(super) struct Stage {
    pub(super) image: MetadataImage,
    pub(super) config: BrokerConfig,
    pub(super) liveness: Liveness,
    pub(super) now: Instant,
    /// The metadata log: all records so far.
    pub(super) log: Vec<MetadataRecord>,
    topics: u8,
}

/// Returns the registration request of one run of a broker, on the disk with this number.
pub(super) fn request(broker: i32, run: u64, disk: u8) -> RegistrationRequest {
    RegistrationRequest {
        cluster_id: "c".into(),
        broker: BrokerId(broker),
        incarnation: run,
        directory: [disk; 16],
        endpoints: vec![Endpoint { listener: "PLAINTEXT".into(), host: "h".into(), port: 9092 }],
        peer: PeerAddress { host: "h".into(), port: 9093 },
        rack: None,
        lost_tail: false,
    }
}

/// Returns broker ids.
pub(super) fn ids(list: &[i32]) -> Vec<BrokerId> {
    list.iter().copied().map(BrokerId).collect()
}

/// Returns the error code, or NONE.
pub(super) fn code<T>(result: Result<T, ApiError>) -> ErrorCode {
    result.err().map_or(ErrorCode::NONE, |(code, _)| code)
}

/// Returns the leader, the ISR and the eligible leader replicas.
pub(super) fn parts(state: &PartitionState) -> (Option<i32>, Vec<i32>, Vec<i32>) {
    let numbers = |list: &[BrokerId]| list.iter().map(|b| b.0).collect();
    (state.leader.map(|l| l.0), numbers(&state.isr), numbers(&state.elr))
}

impl Stage {
    /// Creates a cluster of these brokers. All are active, in run 1, each on the disk with its own
    /// number.
    pub(super) fn new(brokers: &[i32]) -> Stage {
        let image = MetadataImage::default();
        let mut stage = Stage {
            liveness: Liveness::new(BrokerId(1), &image, SESSION_MS, Instant(0)),
            image,
            config: BrokerConfig::default(),
            now: Instant(0),
            log: Vec::new(),
            topics: 0,
        };
        for broker in brokers {
            assert_eq!(stage.register(request(*broker, 1, *broker as u8)), ErrorCode::NONE);
            assert_eq!(stage.beat(*broker, 1), BrokerControlState::Active);
        }
        stage
    }

    pub(super) fn view(&self) -> ControllerView<'_> {
        ControllerView { image: &self.image, config: &self.config }
    }

    /// Returns the metadata offset after the last record.
    pub(super) fn end(&self) -> Offset {
        Offset(self.log.len() as i64)
    }

    pub(super) fn fold(&mut self, records: impl IntoIterator<Item = MetadataRecord>) {
        for record in records {
            self.image.apply(&record);
            self.log.push(record);
        }
    }

    /// Creates a topic with these replicas.
    pub(super) fn topic(&mut self, name: &str, replicas: &[&[i32]], configs: &[(&str, &str)]) {
        self.topics += 1;
        self.fold([MetadataRecord::TopicCreated {
            id: TopicId([self.topics; 16]),
            name: name.into(),
            replicas: replicas.iter().map(|r| ids(r)).collect(),
            configs: configs
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
        }]);
    }

    pub(super) fn state(&self, topic: &str, partition: usize) -> &PartitionState {
        &self.image.topic(topic).unwrap().partitions[partition]
    }

    pub(super) fn register(&mut self, request: RegistrationRequest) -> ErrorCode {
        let now = self.now;
        let end = self.end();
        let view = ControllerView { image: &self.image, config: &self.config };
        match register(&view, &mut self.liveness, &request, now, end) {
            Ok(records) => {
                self.fold(records);
                ErrorCode::NONE
            }
            Err((code, _)) => code,
        }
    }

    /// Handles this heartbeat.
    pub(super) fn heartbeat(&mut self, beat: Heartbeat) -> Result<BrokerControlState, ErrorCode> {
        let now = self.now;
        let end = self.end();
        let view = ControllerView { image: &self.image, config: &self.config };
        let (standing, records) = heartbeat(&view, &mut self.liveness, beat, now, end)?;
        self.fold(records);
        Ok(standing)
    }

    /// Handles a heartbeat of a run that has applied all records and requests nothing.
    pub(super) fn beat(&mut self, broker: i32, run: u64) -> BrokerControlState {
        let applied = self.end();
        self.heartbeat(Heartbeat { applied, ..quiet(broker, run) }).unwrap()
    }

    /// Fences the registered run of a broker.
    pub(super) fn fence(&mut self, broker: i32) {
        let run = self.image.brokers()[&BrokerId(broker)].incarnation;
        let records = fence(&self.view(), BrokerId(broker), run);
        self.fold(records);
    }
}

/// Returns a heartbeat that has applied no records and requests nothing.
pub(super) fn quiet(broker: i32, run: u64) -> Heartbeat {
    Heartbeat {
        broker: BrokerId(broker),
        incarnation: run,
        applied: Offset(0),
        wants_fence: false,
        wants_stop: false,
    }
}
