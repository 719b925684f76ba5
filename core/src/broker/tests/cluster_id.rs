//! The cluster that a broker belongs to, before the quorum has formed and after.

use std::collections::BTreeMap;

use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::PeerAddress;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_step::step_context::StepContext;

use super::{Rig, identity, recovered};

const THREE: [(&str, &str); 1] = [("quipu.voters", "1@a:9192,2@b:9192,3@c:9192")];

/// A broker of a cluster that finds at most one record in its metadata log, and an election state
/// that fits it.
fn over(record: Option<&MetadataRecord>) -> Rig {
    as_broker("1", record.map(std::slice::from_ref).unwrap_or_default())
}

/// The same for any broker and several records, each in its own batch.
fn as_broker(id: &str, records: &[MetadataRecord]) -> Rig {
    let mut batches: Vec<Batch> = records.iter().map(decision).collect();
    for (offset, batch) in batches.iter_mut().enumerate() {
        batch.stamp(Offset(offset as i64), Default::default());
    }
    let logs = if batches.is_empty() { vec![] } else { vec![recovered(LogId::METADATA, &batches)] };
    let election = quipu_metadata::quorum::ElectionState::default().encode().into();
    let settings = [THREE[0], ("node.id", id), ("quipu.peer.listen", "d:9192")];
    let mut rig = Rig::over_kept(&settings, logs, (Ok(Some(election)), 42));
    rig.disk.insert(LogId::METADATA, batches);
    rig.wake();
    rig
}

fn decision(record: &MetadataRecord) -> Batch {
    BatchBuilder::plain(Timestamp(1), &[(None, Some(record.encode().into()))])
}

/// The registration of broker 4 with this directory.
fn registered(directory: u8) -> MetadataRecord {
    let broker = BrokerId(4);
    let peer = PeerAddress { host: "d".into(), port: 9192 };
    let directory = [directory; 16];
    let endpoints = Vec::new();
    MetadataRecord::BrokerRegistered {
        broker,
        incarnation: 7,
        at: Offset(1),
        directory,
        endpoints,
        peer,
        rack: None,
    }
}

#[test]
fn new_voter_belongs_to_no_cluster_yet() {
    let rig = over(None);
    assert_eq!((rig.cluster, rig.broker.status().cluster_id), (None, None));
    assert_eq!(rig.broker.me().cluster, None);
}

#[test]
fn cluster_id_comes_from_the_metadata_log() {
    let voters = [(BrokerId(1), [1; 16])].into();
    let rig = over(Some(&MetadataRecord::QuorumFormed { cluster_id: "theirs".into(), voters }));
    assert_eq!(rig.cluster.as_deref(), Some("theirs"));
    assert_eq!(rig.broker.status().cluster_id.as_deref(), Some("theirs"));
}

#[test]
fn observer_belongs_to_a_cluster_once_it_has_registered() {
    let voters = [(BrokerId(1), [1; 16])].into();
    let formed = || MetadataRecord::QuorumFormed {
        cluster_id: "theirs".into(),
        voters: BTreeMap::clone(&voters),
    };
    let cluster = |records: &[MetadataRecord]| as_broker("4", records).cluster;
    // The voters may have lost that record again, and formed another cluster since.
    assert_eq!(cluster(&[formed()]), None);
    assert_eq!(cluster(&[formed(), registered(9)]), None, "that was another disk");
    assert_eq!(cluster(&[formed(), registered(4)]).as_deref(), Some("theirs"));
}

#[test]
fn partial_copy_of_a_single_brokers_log_forms_no_cluster() {
    let started = |id| MetadataRecord::BrokerStarted { broker: BrokerId(id), incarnation: 3 };
    assert_eq!(as_broker("4", &[started(1)]).cluster, None);
    assert_eq!(
        as_broker("4", &[started(4)]).cluster,
        Some(identity().cluster_id),
        "it was alone itself"
    );
}

#[test]
fn single_broker_keeps_its_cluster_id() {
    let rig = over(Some(&MetadataRecord::ProducerIdsAllocated { next: 1000 }));
    assert_eq!(rig.cluster, Some(identity().cluster_id));
    let alone = Rig::new(&[]);
    assert_eq!(
        (alone.cluster, alone.broker.status().cluster_id),
        (None, Some(identity().cluster_id))
    );
}

#[test]
fn greeting_names_node_directory_and_run() {
    let mut rig = over(None);
    let me = rig.broker.me();
    assert_eq!((me.id, me.directory), (BrokerId(1), [1; 16]));
    assert_ne!(
        me.incarnation,
        StepContext::new(rig.now, &mut rig.broker.outbox, &mut Vec::new()).draw(),
        "what is drawn for other ends is not it"
    );
}
