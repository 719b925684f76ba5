//! Brokers report the losses of acknowledged records until an operator acknowledges them.

use quipu_base::health::losses::{ACKNOWLEDGE, Losses};
use quipu_protocol::wire::messages::elect_leaders::ElectLeadersRequest;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Response};

use super::batch;
use super::trio::Trio;

/// Long enough for a failover, or for a broker to return.
const SETTLE_MS: i64 = 20_000;

fn losses(trio: &Trio) -> Vec<Losses> {
    trio.rigs.iter().filter_map(|rig| rig.broker.losses()).collect()
}

fn restart(trio: &mut Trio, at: usize) {
    trio.crash(at);
    trio.restart(at);
    trio.run(SETTLE_MS);
}

/// Returns a cluster, and the former leader of `t`. It has taken two records with these acks while it
/// was cut off, and has truncated them.
fn after_failover(acks: i16) -> (Trio, usize) {
    let mut trio = Trio::new();
    let at = trio.others()[0];
    trio.create_on("t", &[0, 1, 2].map(|step| (at as i32 + step) % 3 + 1));
    trio.rigs[at].produce("t", 1, batch(&["a"]));
    trio.run(1_000);

    trio.cut_off.insert(at);
    trio.rigs[at].produce("t", acks, batch(&["b", "c"]));
    trio.run(SETTLE_MS);
    trio.cut_off.clear();
    trio.run(SETTLE_MS);

    let log = trio.rigs[at].log("t", 0);
    assert_eq!(trio.rigs[at].broker.log(log).unwrap().end().0, 1);
    (trio, at)
}

/// Returns a cluster, and the broker that was elected after it had lost the only replica of `t`.
fn after_unclean_election() -> (Trio, usize) {
    let mut trio = Trio::new();
    let at = trio.others()[0];
    trio.create_on("t", &[at as i32 + 1]);
    trio.crash(at);
    trio.restart_over(at, None);
    trio.run(SETTLE_MS);
    assert_eq!(losses(&trio), []);

    let controller = trio.leader();
    let elect = ElectLeadersRequest { election_type: 1, topic_partitions: None, timeout_ms: 0 };
    trio.rigs[controller].send(elect);
    (trio, at)
}

fn acknowledge(trio: &mut Trio, at: usize, broker: usize, value: &str) -> ErrorCode {
    let value = Some(value.to_owned());
    let configs = vec![AlterableConfig { name: ACKNOWLEDGE.into(), config_operation: 0, value }];
    let resource_name = (broker + 1).to_string();
    let resources = vec![AlterConfigsResource { resource_type: BROKER, resource_name, configs }];

    match trio.rigs[at].ask(IncrementalAlterConfigsRequest { resources, validate_only: false }) {
        Response::IncrementalAlterConfigs(response) => response.responses[0].error_code,
        other => panic!("{other:?}"),
    }
}

#[test]
fn failover_under_acks_all_is_no_loss() {
    assert_eq!(losses(&after_failover(-1).0), []);
}

#[test]
fn truncated_acks_1_records_are_reported_across_restarts() {
    let (mut trio, at) = after_failover(1);
    let reported = losses(&trio);
    assert!(matches!(&reported[..], [it] if it.offsets == 2 && it.partitions == [("t".into(), 0)]));

    restart(&mut trio, at);
    assert_eq!(losses(&trio), reported);
}

#[test]
fn only_the_newest_loss_of_the_right_broker_is_acknowledged() {
    let (mut trio, at) = after_failover(1);

    for (broker, value) in [(at, "0"), (at, "2"), (at, "all"), ((at + 1) % 3, "1")] {
        assert_eq!(acknowledge(&mut trio, at, broker, value), ErrorCode::INVALID_REQUEST);
    }
    assert_eq!(losses(&trio).len(), 1);

    assert_eq!(acknowledge(&mut trio, at, at, "1"), ErrorCode::NONE);
    restart(&mut trio, at);
    assert_eq!(losses(&trio), []);
}

#[test]
fn unclean_election_is_reported_once() {
    let (mut trio, at) = after_unclean_election();
    trio.run(1_000);
    restart(&mut trio, at);
    assert!(matches!(&losses(&trio)[..], [it] if (it.count, it.of_unknown_extent) == (1, 1)));

    assert_eq!(acknowledge(&mut trio, at, at, "1"), ErrorCode::NONE);
    restart(&mut trio, at);
    assert_eq!(losses(&trio), []);
}

#[test]
fn broker_that_crashes_over_its_unclean_election_reports_it() {
    let (mut trio, at) = after_unclean_election();
    trio.crash(at);
    trio.run(SETTLE_MS);

    trio.restart(at);
    trio.run(SETTLE_MS);
    assert_eq!(losses(&trio).len(), 1);
}
