//! The balancer heals whatever an operator has chosen, and says what holds it up.

use quipu_base::balancer::command::COMMAND;
use quipu_base::balancer::status::{BalancerStatus, STATUS};
use quipu_base::health::problem::Problem;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::resource_type::BROKER;

use super::batch;
use super::moving::{ask, create, moves, state};
use super::trio::Trio;

/// Returns three voters and broker 4, and a topic with one record on brokers 1 and 2.
fn cluster() -> (Trio, LogId) {
    let settings = [
        ("quipu.balancer", "on"),
        ("quipu.balancer.interval.ms", "1000"),
        ("quipu.balancer.heal.after.ms", "2000"),
    ];
    let mut trio = Trio::with(&settings);
    trio.add(3);
    trio.run(2_000);

    let log = create(&mut trio, "t", &[1, 2], &[]);
    trio.rigs[0].produce("t", -1, batch(&["a"]));
    trio.run(3_000);
    (trio, log)
}

fn obstacles(trio: &mut Trio) -> String {
    let resources = vec![DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: String::new(),
        configuration_keys: Some(vec![STATUS.into()]),
    }];
    let response = ask(trio, 0, DescribeConfigsRequest { resources, ..Default::default() });
    let Response::DescribeConfigs(response) = response else { panic!("another answer") };

    let entries = response.results[0].configs.iter().filter(|it| it.name == STATUS);
    let values = entries.filter_map(|it| it.value.as_deref());
    format!(
        "{:?}",
        BalancerStatus::decode(values)
            .unwrap_or_else(|| panic!("no status: {response:?}"))
            .obstacles
    )
}

/// Returns why a command to the balancer is refused.
fn refusal(trio: &mut Trio, command: &str) -> Option<String> {
    let config =
        AlterableConfig { name: COMMAND.into(), value: Some(command.into()), ..Default::default() };
    let resources = vec![AlterConfigsResource {
        resource_type: BROKER,
        resource_name: String::new(),
        configs: vec![config],
    }];
    let response = ask(trio, 0, IncrementalAlterConfigsRequest { resources, validate_only: true });
    let Response::IncrementalAlterConfigs(mut response) = response else { panic!("another") };

    response.responses.remove(0).error_message
}

#[test]
fn replica_that_an_operator_has_added_is_healed() {
    let (mut trio, log) = cluster();
    ask(&mut trio, 0, moves("t", &[(0, Some(&[1, 2, 4]))]));
    trio.run(2_000);
    assert_eq!(state(&trio, 0, log).isr.len(), 3);

    trio.crash(3);
    trio.run(15_000);
    assert_eq!(state(&trio, 0, log).replicas, [1, 2, 3].map(BrokerId));
}

#[test]
fn stuck_move_is_named_until_it_goes_on() {
    let (mut trio, log) = cluster();

    // A move leaves twice the reserve of 64 MiB.
    trio.rigs[3].free_bytes = 100 << 20;
    ask(&mut trio, 0, moves("t", &[(0, Some(&[1, 4]))]));
    trio.run(6_000);

    let said = obstacles(&mut trio);
    assert!(said.contains("the move of t-0 is stuck, since its replica on broker 4"), "{said}");

    trio.rigs[3].free_bytes = 1 << 40;
    trio.run(6_000);
    assert_eq!(obstacles(&mut trio), "[]");
    assert!(!state(&trio, 0, log).is_reassigning());
}

#[test]
fn balancer_evens_nothing_out_while_a_broker_lacks_its_rack() {
    let balancer = [("quipu.balancer", "on"), ("quipu.balancer.interval.ms", "1000")];
    let with_racks = [&balancer[..], &[("broker.rack", "r{id}")]].concat();
    let mut trio = Trio::with(&with_racks);
    let logs = ["a", "b", "c", "d"].map(|name| create(&mut trio, name, &[1, 2, 3], &[]));
    trio.decide_records(vec![BalancerRecord::Released(None).into()]);
    let is_used =
        |trio: &Trio| logs.iter().any(|log| state(trio, 0, *log).replicas.contains(&BrokerId(4)));

    trio.start_with(&balancer);
    trio.add(3);
    trio.run(17_000);
    assert!(!is_used(&trio));
    assert!(trio.problems(0).contains(&Problem::RackMissing { broker: 4 }));

    trio.start_with(&with_racks);
    trio.restart(3);
    trio.run(30_000);
    assert!(is_used(&trio), "{}", obstacles(&mut trio));
    assert!(!trio.problems(0).contains(&Problem::RackMissing { broker: 4 }));
}

#[test]
fn drain_that_does_not_fit_is_refused() {
    let (mut trio, _) = cluster();
    assert_eq!(refusal(&mut trio, "drain 2"), None);

    trio.rigs.iter_mut().for_each(|rig| rig.free_bytes = 1 << 30);
    trio.run(6_000);
    let why = refusal(&mut trio, "drain 2").expect("it is refused");
    assert!(why.contains("The replicas do not fit") && why.contains("t-0"), "{why}");
}
