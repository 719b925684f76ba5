//! What a user may see and change.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::rights::Operation::{AlterConfigs, Delete, Describe, Write};
use crate::rights::{Operation, Rights};
use crate::tests::world::World;

const DENIED: u32 = 40301;

/// Returns a registry with a schema for each of two topics, and a user with these rights on one.
fn with_rights(topic: &str, operations: &[Operation]) -> World {
    let mut world = World::new(1, 0);
    world.register("own-value", "one");
    world.register("other-value", "two");
    world.register("other-key", "one");

    let mut rights = Rights::default();
    rights.insert(topic.into(), operations.iter().map(|it| 1 << *it as i32).sum());
    world.rights = Some((Arc::new(rights), true));
    world
}

#[test]
fn user_sees_only_the_subjects_of_its_topics() {
    let mut world = with_rights("own", &[Describe]);

    assert_eq!(world.ask("GET /subjects"), json!(["own-value"]));
    assert_eq!(world.ask("GET /schemas").as_array().unwrap().len(), 1);
    assert_eq!(world.ask("GET /schemas/ids/1/subjects"), json!(["own-value"]));
    assert_eq!(world.ask("GET /schemas/ids/1")["schema"], "one");

    for denied in ["/schemas/ids/2", "/subjects/other-value/versions/1", "/subjects/none/versions"]
    {
        assert_eq!(world.ask(&format!("GET {denied}"))["error_code"], DENIED, "{denied}");
    }
}

#[test]
fn each_change_needs_its_operation() {
    let level = json!({ "compatibility": "NONE" });
    let changes = [
        ("POST /subjects/own-value/versions", json!({ "schema": "three" }), "own", Write),
        ("DELETE /subjects/own-value", Value::Null, "own", Delete),
        ("DELETE /subjects/own-value/versions/1", Value::Null, "own", Delete),
        ("PUT /config/own-value", level.clone(), "own", AlterConfigs),
        ("PUT /mode/own-value", json!({ "mode": "READONLY" }), "own", AlterConfigs),
        ("PUT /mode/own-key", json!({ "mode": "IMPORT" }), "_schemas", AlterConfigs),
        ("PUT /config", level, "_schemas", AlterConfigs),
    ];

    for (line, body, topic, needed) in changes {
        let mut others = vec![Describe, Write, Delete, AlterConfigs];
        others.retain(|it| *it != needed);

        let refusal = with_rights(topic, &others).ask_with(0, line, body.clone());
        let message = refusal["message"].as_str().unwrap();
        assert!(message.ends_with(&format!("{needed:?} on topic {topic}")), "{line}: {message}");

        let answer = with_rights(topic, &[needed]).ask_with(0, line, body);
        assert_eq!(answer["error_code"], Value::Null, "{line}");
    }
}

#[test]
fn reference_needs_the_right_to_describe_it() {
    let mut world = with_rights("own", &[Describe, Write]);
    let reference = json!({ "name": "n", "subject": "other-value", "version": 1 });
    let body = json!({ "schema": "three", "references": [reference] });

    assert_eq!(world.ask_with(0, "POST /subjects/own-key/versions", body)["error_code"], DENIED);
}

#[test]
fn answer_names_the_topics_whose_rights_are_unknown() {
    let mut world = with_rights("own", &[Describe]);
    world.rights.as_mut().unwrap().1 = false;

    let request = world.send(0, "GET /subjects", &Value::Null);
    while world.answers.is_empty() {
        world.advance();
    }
    assert_eq!(world.answers[&request].as_ref().unwrap_err().unknown_topics, ["other"]);
}
