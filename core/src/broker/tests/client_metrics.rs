//! Subscriptions to client metrics, and what a broker keeps of the pushes.

use quipu_base::caller::Client;
use quipu_protocol::wire::messages::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use quipu_protocol::wire::otlp::{self, Metrics, Series};
use quipu_protocol::wire::resource_type::CLIENT_METRICS;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::{Request, Telemetry};

use super::Rig;
use super::config_requests::*;
use super::start::restart;
use super::transaction_failover::greet;
use super::trio::Trio;

const NONE: ErrorCode = ErrorCode::NONE;
const INSTANCE: [u8; 16] = [1; 16];

fn client(client_id: &str) -> Client {
    Client {
        client_id: client_id.into(),
        host: "/10.0.0.1".into(),
        port: 5000,
        software: "librdkafka 2.1".into(),
        ..Client::default()
    }
}

fn subscribe(rig: &mut Rig, name: &str, configs: &[(&str, &str)]) -> ErrorCode {
    let changes: Vec<_> = configs.iter().map(|&(name, value)| (SET, name, value)).collect();
    results(rig.ask(alter(CLIENT_METRICS, name, &changes)))[0]
}

fn subscription(rig: &mut Rig, client_id: &str, id: [u8; 16]) -> GetTelemetrySubscriptionsResponse {
    let request = Request::Api(GetTelemetrySubscriptionsRequest { client_instance_id: id }.into());
    let to = rig.send_from(client(client_id), request, VersionFlags::default());
    let Response::GetTelemetrySubscriptions(response) = rig.answer(to) else { panic!() };
    response
}

/// Returns a push with the metrics `a.x` and `b.x`, which take so many bytes.
fn telemetry(instance_id: [u8; 16], subscription_id: i32, bytes: usize) -> Telemetry {
    let series = |name: &str| Series {
        name: name.into(),
        is_counter: false,
        labels: Vec::new(),
        value: 1.0,
    };
    let metrics = Ok(Metrics { series: ["a.x", "b.x"].map(series).into(), left_out: 0, bytes });

    Telemetry { instance_id, subscription_id, is_last: false, metrics }
}

fn push(rig: &mut Rig, pushed: Telemetry) -> ErrorCode {
    let to = rig.send_from(client("app"), Request::Telemetry(pushed), VersionFlags::default());
    let Response::PushTelemetry(response) = rig.answer(to) else { panic!() };
    response.error_code
}

fn kept(rig: &Rig) -> Vec<String> {
    let pushes = rig.broker.client_pushes(None, usize::MAX);
    pushes.iter().flat_map(|push| push.series()).map(|series| series.name.clone()).collect()
}

#[test]
fn clients_get_an_instance_id_and_without_a_subscription_nothing_is_kept() {
    let mut rig = Rig::new(&[]);
    let first = subscription(&mut rig, "app", [0; 16]);
    assert_ne!(first.client_instance_id, subscription(&mut rig, "app", [0; 16]).client_instance_id);
    assert_eq!(subscription(&mut rig, "app", first.client_instance_id), first);
    assert!(first.requested_metrics.is_empty());

    assert_eq!(push(&mut rig, telemetry(INSTANCE, first.subscription_id, 0)), NONE);
    assert!(rig.broker.client_pushes(None, 1).is_empty());
    assert_eq!(
        push(&mut rig, telemetry([0; 16], first.subscription_id, 0)),
        ErrorCode::INVALID_REQUEST
    );
}

#[test]
fn client_is_asked_for_the_metrics_of_all_subscriptions_that_match() {
    let mut rig = Rig::new(&[]);
    let everything = "client_id=app-\\d+, client_software_name=librdkafka, \
                      client_software_version=2.*, client_source_address=10\\..*, \
                      client_source_port=5000, client_instance_id=AQEBAQEBAQEBAQEBAQEBAQ";
    subscribe(&mut rig, "all", &[("metrics", "a."), ("interval.ms", "9000")]);
    subscribe(
        &mut rig,
        "some",
        &[("metrics", "b.,a."), ("interval.ms", "500"), ("match", everything)],
    );
    subscribe(&mut rig, "one", &[("metrics", "*"), ("match", "client_id=debugged")]);

    for (client_id, instance, metrics, interval_ms) in [
        ("app-1", INSTANCE, "a. b.", 500),
        ("app-1", [2; 16], "a.", 9000),
        ("app-1x", INSTANCE, "a.", 9000),
        ("debugged", INSTANCE, "*", 9000),
    ] {
        let told = subscription(&mut rig, client_id, instance);
        assert_eq!(
            (&*told.requested_metrics.join(" "), told.push_interval_ms),
            (metrics, interval_ms)
        );
    }
}

#[test]
fn invalid_subscription_is_refused_as_a_whole() {
    let mut rig = Rig::new(&[]);
    for (config, value, code) in [
        ("interval.ms", "99", ErrorCode::INVALID_REQUEST),
        ("interval.ms", "soon", ErrorCode::INVALID_CONFIG),
        ("metric", "a.", ErrorCode::INVALID_REQUEST),
        ("match", "client_id", ErrorCode::INVALID_CONFIG),
        ("match", "user=a", ErrorCode::INVALID_CONFIG),
        ("match", "client_id=a)|(b", ErrorCode::INVALID_CONFIG),
        ("match", &"client_id=a,".repeat(1_000), ErrorCode::INVALID_CONFIG),
    ] {
        assert_eq!(subscribe(&mut rig, "m", &[("metrics", "*"), (config, value)]), code, "{value}");
    }
    assert_eq!(subscribe(&mut rig, "", &[("metrics", "*")]), ErrorCode::INVALID_REQUEST);
    assert!(rig.broker.image().client_metrics().is_empty());

    let codes: Vec<_> =
        (0..101).map(|name| subscribe(&mut rig, &name.to_string(), &[("metrics", "*")])).collect();
    assert_eq!(codes[99..], [NONE, ErrorCode::INVALID_REQUEST]);
}

#[test]
fn subscription_survives_a_restart_until_its_last_config_is_deleted() {
    let mut rig = Rig::new(&[]);
    let changes = [(SET, "metrics", "a,b"), (APPEND, "metrics", "c"), (SUBTRACT, "metrics", "a")];
    rig.ask(alter(CLIENT_METRICS, "m", &changes));

    let mut rig = restart(rig);
    rig.wake();
    assert_eq!(described(&mut rig, CLIENT_METRICS, "m"), "interval.ms=300000 match= metrics=b,c");

    rig.ask(alter(CLIENT_METRICS, "m", &[(DELETE, "metrics", "")]));
    assert!(rig.broker.image().client_metrics().is_empty());
}

#[test]
fn every_broker_has_the_same_subscription_also_from_a_snapshot() {
    let mut trio = Trio::new();
    greet(&mut trio, 0..3);
    let at = trio.others()[0];
    let to = trio.rigs[at].send(alter(CLIENT_METRICS, "m", &[(SET, "metrics", "a.")]));
    trio.run(1_000);
    assert_eq!(results(trio.rigs[at].answer(to)), [NONE]);

    trio.keep_snapshot(at);
    trio.run(1_000);
    trio.crash(at);
    trio.restart(at);
    greet(&mut trio, 0..3);
    trio.run(15_000);

    let told = subscription(&mut trio.rigs[at], "app", INSTANCE);
    assert_eq!(told.requested_metrics, ["a."]);
    for rig in &mut trio.rigs {
        assert_eq!(push(rig, telemetry(INSTANCE, told.subscription_id, 0)), NONE);
    }
}

#[test]
fn requested_metrics_are_kept_once_an_interval_until_they_expire() {
    let mut rig = Rig::new(&[]);
    subscribe(&mut rig, "m", &[("metrics", "a."), ("interval.ms", "1000")]);
    let id = subscription(&mut rig, "app", INSTANCE).subscription_id;
    let pushed = || telemetry(INSTANCE, id, 0);

    assert_eq!(push(&mut rig, pushed()), NONE);
    assert_eq!(kept(&rig), ["a.x"]);
    assert_eq!(push(&mut rig, pushed()), ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    rig.pass_ms(1_000);
    assert_eq!(push(&mut rig, pushed()), NONE);
    assert_eq!(push(&mut rig, Telemetry { is_last: true, ..pushed() }), NONE);

    subscribe(&mut rig, "m", &[("metrics", "b.")]);
    assert_eq!(push(&mut rig, pushed()), ErrorCode::UNKNOWN_SUBSCRIPTION_ID);
    let id = subscription(&mut rig, "app", INSTANCE).subscription_id;
    assert_eq!(push(&mut rig, telemetry(INSTANCE, id, 0)), NONE);

    rig.pass_ms(59_999);
    assert_eq!(kept(&rig), ["b.x"]);
    rig.pass_ms(1);
    assert!(rig.broker.client_pushes(None, 1).is_empty());
}

#[test]
fn pushes_beyond_the_memory_bound_wait_until_others_expire() {
    let mut rig = Rig::new(&[]);
    subscribe(&mut rig, "m", &[("metrics", "*"), ("interval.ms", "100")]);
    let id = subscription(&mut rig, "app", INSTANCE).subscription_id;
    let largest = |instance| telemetry([instance; 16], id, otlp::MAX_BYTES);

    let accepted = (1..=40).filter(|instance| push(&mut rig, largest(*instance)) == NONE).count();
    assert_eq!((accepted, rig.broker.summary().refused_pushes), (31, 9));

    rig.pass_ms(30_000);
    assert_eq!(push(&mut rig, largest(1)), NONE, "a push replaces the last one");
    assert_eq!(push(&mut rig, largest(40)), ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    rig.pass_ms(30_000);
    assert_eq!(push(&mut rig, largest(40)), NONE);
    assert_eq!(rig.broker.client_pushes(None, usize::MAX).len(), 2);
}
