//! Log levels that are changed while a broker runs.

use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::resource_type::{BROKER_LOGGER, TOPIC};

use super::Rig;
use super::config_requests::*;
use super::trio::Trio;

#[test]
fn logger_has_its_own_level_or_its_parents() {
    let mut rig = Rig::new(&[]);
    for name in ["net", "net.peer"] {
        rig.broker.router.log_levels.add(name);
    }

    for (change, levels) in [
        ((SET, "root", "warn"), "net=WARN net.peer=WARN root=WARN"),
        ((SET, "net", "DEBUG"), "net=DEBUG net.peer=DEBUG root=WARN"),
        ((SET, "net.peer", "ERROR"), "net=DEBUG net.peer=ERROR root=WARN"),
        ((DELETE, "net", ""), "net=WARN net.peer=ERROR root=WARN"),
    ] {
        assert_eq!(results(rig.ask(alter(BROKER_LOGGER, "1", &[change]))), [ErrorCode::NONE]);
        assert_eq!(described(&mut rig, BROKER_LOGGER, "1"), levels);
    }
}

#[test]
fn refused_or_validated_request_changes_no_level() {
    let mut rig = Rig::new(&[]);
    let valid = (SET, "root", "TRACE");

    for (broker, change, code) in [
        ("2", valid, ErrorCode::INVALID_REQUEST),
        ("1", (SET, "kafka.server", "INFO"), ErrorCode::INVALID_CONFIG),
        ("1", (SET, "root", "LOUD"), ErrorCode::INVALID_CONFIG),
        ("1", (DELETE, "root", ""), ErrorCode::INVALID_REQUEST),
        ("1", (APPEND, "root", "INFO"), ErrorCode::INVALID_REQUEST),
    ] {
        assert_eq!(results(rig.ask(alter(BROKER_LOGGER, broker, &[valid, change]))), [code]);
    }

    let mut validated = alter(BROKER_LOGGER, "1", &[valid]);
    validated.validate_only = true;
    assert_eq!(results(rig.ask(validated)), [ErrorCode::NONE]);
    assert_eq!(described(&mut rig, BROKER_LOGGER, "1"), "root=INFO");
}

#[test]
fn loggers_are_altered_here_and_need_no_controller() {
    let mut trio = Trio::new();
    trio.create_on("t", &[1]);
    let [at, other] = trio.others()[..] else { panic!("two brokers follow") };
    let controller = trio.leader();
    let id = (at + 1).to_string();

    let mut mixed = alter(BROKER_LOGGER, &id, &[(SET, "root", "WARN")]);
    mixed.resources.extend(alter(TOPIC, "t", &[(SET, "retention.ms", "5")]).resources);
    let to = trio.rigs[at].send(mixed);
    trio.run(1_000);
    assert_eq!(results(trio.rigs[at].answer(to)), [ErrorCode::NONE; 2]);
    assert_eq!(described(&mut trio.rigs[at], BROKER_LOGGER, &id), "root=WARN");

    trio.crash(controller);
    trio.crash(other);
    trio.run(30_000);
    let request = alter(BROKER_LOGGER, &id, &[(SET, "root", "DEBUG")]);
    assert_eq!(results(trio.rigs[at].ask(request)), [ErrorCode::NONE]);
}
