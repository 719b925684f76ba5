//! A topic that loses records beside a running instance. Mostly the topic of ids is lost with it.

use quipu_protocol::ids::TopicId;
use serde_json::{Value, json};

use crate::tests::model::Brokers;
use crate::tests::world::World;

const ALL: &str = "GET /schemas?deleted=true";

/// The ways in which a topic loses all its records: it is emptied, deleted, made again, or restored.
const LOSSES: [fn(&mut Brokers); 4] = [
    |brokers| brokers.start = brokers.end,
    |brokers| *brokers = Brokers::default(),
    |brokers| replace(brokers, 2),
    |brokers| replace(brokers, 1),
];

fn replace(brokers: &mut Brokers, topic: u8) {
    *brokers = Brokers::default();
    brokers.topic = Some(TopicId([topic; 16]));
}

/// Returns two instances with a hidden version, a config, and an id that was deleted for good.
fn world() -> World {
    let mut world = World::new(2, 0);

    for (subject, schema) in [("a", "one"), ("b", "two"), ("c", "three")] {
        world.register(subject, schema);
    }
    world.ask("DELETE /subjects/b");
    world.ask("DELETE /subjects/c");
    world.ask("DELETE /subjects/c?permanent=true");
    world.ask_with(0, "PUT /config/a", json!({ "compatibility": "FULL" }));
    world.ask_with(1, ALL, Value::Null);
    world
}

#[test]
fn instance_keeps_what_the_topic_has_lost_and_writes_it_back() {
    for lose in LOSSES {
        let mut world = world();
        let before = world.ask(ALL);
        lose(&mut world.brokers);

        let refusal = world.register("d", "four");
        assert!(refusal["message"].as_str().unwrap().contains("write-back"), "{refusal}");
        assert_eq!(world.ask("GET /health/ready")["error_code"], 50301);
        assert_eq!(world.ask(ALL), before);

        assert_eq!(
            world.ask("POST /write-back"),
            json!({ "written": 3, "left": 0, "moved": [], "taken": [] })
        );
        assert_eq!(
            world.ask_with(1, "PUT /mode", json!({ "mode": "READWRITE" }))["mode"],
            "READWRITE"
        );

        world.restart(0);
        assert_eq!(world.ask(ALL), before);
        assert_eq!(world.ask("GET /config/a")["compatibilityLevel"], "FULL");
        assert_eq!(world.register("d", "four")["id"], 10_004);
    }
}

#[test]
fn lost_ids_stay_unused_although_all_instances_restart() {
    // An emptied topic gives out no id at all.
    for lose in &LOSSES[1..] {
        let mut world = world();
        lose(&mut world.brokers);

        world.wait(12_000);
        assert_eq!(world.ask("GET /subjects"), json!(["a"]));
        assert_eq!(world.ask("GET /health/ready")["error_code"], 50301);

        world.restart(0);
        world.restart(1);
        assert_eq!(world.register("d", "four")["id"], 10_004);
    }
}

#[test]
fn lost_ids_are_skipped_in_a_new_topic_that_is_not_compacted() {
    let mut world = world();
    replace(&mut world.brokers, 2);
    world.brokers.deletes_old_records = true;
    world.wait(12_000);

    world.restart(0);
    world.brokers.deletes_old_records = false;
    assert_eq!(world.register("d", "four")["id"], 10_004);
}

#[test]
fn each_restore_of_a_backup_goes_on_with_other_ids() {
    let mut world = world();
    let backup = world.brokers.end;

    for (restored_at, first) in [(2_000, 30_004), (3_000, 40_004)] {
        world.brokers.restore(backup);
        world.brokers.restored_at = restored_at;
        world.restart(0);
        world.restart(1);
        assert_eq!(world.register("d", "four")["id"], first);

        // A permanent delete writes the highest id again.
        world.ask("DELETE /subjects/d");
        world.ask("DELETE /subjects/d?permanent=true");
        world.restart(0);
        assert_eq!(world.register("e", "five")["id"], first + 1);
    }
}

#[test]
fn id_that_was_given_out_again_is_named_and_not_replaced() {
    let mut world = world();
    replace(&mut world.brokers, 1);
    world.restart(1);
    world.ask_with(1, "POST /subjects/e/versions", json!({ "schema": "other" }));

    let answer = world.ask("POST /write-back");

    let now = json!({ "subject": "lost-a", "version": 1, "id": 10_004 });
    assert_eq!(answer["taken"], json!([{ "subject": "a", "version": 1, "id": 1, "now": now }]));
    assert_eq!(world.register("d", "four")["id"], 10_005);

    world.restart(0);
    for (id, schema) in [(1, "other"), (2, "two"), (10_004, "one")] {
        assert_eq!(world.ask(&format!("GET /schemas/ids/{id}"))["schema"], schema);
    }
}

#[test]
fn version_whose_number_is_taken_keeps_its_id_and_its_referrers() {
    let mut world = world();
    let references = json!([{ "name": "A", "subject": "a", "version": 2 }]);
    world.ask_with(1, "PUT /config/a", json!({ "compatibility": "NONE" }));
    world.ask("GET /health/ready");
    world.ask_with(1, "POST /subjects/a/versions", json!({ "schema": "one more" }));
    let referrer = json!({ "schema": "order", "references": references });
    world.ask_with(1, "POST /subjects/o/versions", referrer);

    replace(&mut world.brokers, 2);
    world.ask("POST /write-back");
    assert_eq!(world.register("a", "another")["version"], 2);
    let answer = world.ask_with(1, "POST /write-back", Value::Null);

    assert_eq!(answer["moved"][0]["now"], json!({ "subject": "lost-a", "version": 4, "id": 4 }));
    assert_eq!(world.ask_with(1, "GET /health/ready", Value::Null), json!({}));
    assert_eq!(world.ask("GET /subjects/lost-a/versions/4")["schema"], "one more");
    assert_eq!(
        world.ask("GET /schemas/ids/5")["references"],
        json!([{ "name": "A", "subject": "lost-a", "version": 4 }])
    );
}

#[test]
fn restored_topic_is_noticed_although_it_lacks_no_id() {
    // It is shorter, or has grown beyond its earlier end.
    for later_changes in [0, 3] {
        let mut world = world();
        let end = world.brokers.end;
        world.register("d", "one");

        world.brokers.restore(end);
        world.restart(1);
        for index in 0..later_changes {
            let line = format!("PUT /config/other-{index}");
            world.ask_with(1, &line, json!({ "compatibility": "FULL" }));
        }
        world.ask("GET /health/ready");

        assert_eq!(world.ask("POST /write-back")["written"], 1);
        assert_eq!(world.ask_with(1, "GET /subjects/d/versions", Value::Null), json!([1]));
    }
}

#[test]
fn id_that_only_another_instance_knows_is_not_given_out_again() {
    let mut world = world();
    let known = world.ask_with(1, "POST /subjects/d/versions", json!({ "schema": "four" }));
    replace(&mut world.brokers, 2);

    world.ask("POST /write-back");

    assert_ne!(world.register("e", "five")["id"], known["id"]);
    assert_eq!(
        world.ask_with(1, "POST /write-back", Value::Null),
        json!({ "written": 1, "left": 0, "moved": [], "taken": [] })
    );
}

#[test]
fn many_schemas_are_written_back_in_parts() {
    let mut world = World::new(1, 0);
    for subject in ["a", "b", "c"] {
        world.register(subject, &subject.repeat(200_000));
    }
    replace(&mut world.brokers, 1);

    let left = [(); 3].map(|()| world.ask("POST /write-back")["left"].clone());

    assert_eq!(left, [2, 1, 0]);
    world.restart(0);
    assert_eq!(world.ask("GET /subjects"), json!(["a", "b", "c"]));
}
