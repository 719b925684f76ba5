//! A broker starts without settings that it had before.

use quipu_base::config::security::AUTHORIZERS;
use quipu_protocol::ids::BrokerId;
use quipu_step::interface::Note;

use super::Rig;
use super::start::restart_as;
use super::trio::Trio;

fn restarted(rig: Rig, settings: &[(&str, &str)]) -> Rig {
    let mut next = restart_as(rig, settings);
    next.wake();
    next
}

fn warns_of(rig: &Rig, words: &str) -> bool {
    rig.notes
        .iter()
        .any(|note| matches!(note, Note::Warn(line) if line.to_string().contains(words)))
}

#[test]
fn single_broker_keeps_its_retention_and_authorizer_and_says_so() {
    let mut rig = Rig::new(&[
        ("log.retention.hours", "-1"),
        ("authorizer.class.name", AUTHORIZERS[0]),
        ("super.users", "User:ANONYMOUS"),
    ]);
    rig.create("ledger", 1, &[]);
    let topic = rig.log("ledger", 0).topic;

    let rig = restarted(restarted(rig, &[]), &[]);

    let metadata = &rig.broker.router.metadata;
    assert_eq!(metadata.retention(topic, true).age_ms, None);
    assert!(metadata.config().security.restricts("ANONYMOUS"));
    assert!(warns_of(&rig, "log.retention.ms is not set") && warns_of(&rig, "ACLs still apply"));
}

#[test]
fn single_broker_does_not_start_without_the_bucket_of_its_copies() {
    let rig = Rig::new(&[("quipu.remote.storage.url", "s3://bucket")]);

    let refused = restarted(rig, &[]);
    let why = refused.broker.router.metadata.failure().expect("the start is refused");
    assert!(why.contains("Set it to s3://bucket again"), "{why}");

    assert!(restarted(refused, &[("quipu.remote.upload.interval.ms", "-1")]).broker.is_ready());
}

#[test]
fn rack_stays_until_it_is_set_to_nothing() {
    let mut trio = Trio::with(&[("broker.rack", "r{id}")]);
    let mut rack_after = |settings| {
        trio.start_with(settings);
        trio.restart(1);
        trio.run(15_000);

        let registered = trio.rigs[0].broker.image().brokers()[&BrokerId(2)].rack.clone();
        assert_eq!(trio.rigs[1].broker.router.metadata.config().cluster.rack, registered);
        registered
    };

    assert_eq!(rack_after(&[]).as_deref(), Some("r2"));
    assert_eq!(rack_after(&[("broker.rack", "")]), None);
}
