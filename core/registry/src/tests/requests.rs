//! What one instance answers.

use serde_json::{Value, json};

use crate::tests::world::World;

fn world() -> World {
    World::new(1, 0)
}

fn post(world: &mut World, subject: &str, body: Value) -> Value {
    world.ask_with(0, &format!("POST /subjects/{subject}/versions"), body)
}

fn referring(schema: &str, subject: &str) -> Value {
    json!({ "schema": schema, "schemaType": "PROTOBUF", "references": [{ "name": "n", "subject": subject, "version": 1 }] })
}

#[test]
fn only_equal_schemas_share_an_id() {
    let mut world = world();
    let first = world.register("a", "one");

    assert_eq!(world.register("b", "one")["id"], 1);
    assert_eq!(world.register("a", "ONE"), first);
    assert_eq!(post(&mut world, "c", referring("one", "a"))["id"], 2);
    assert_eq!(post(&mut world, "d", referring("one", "b"))["id"], 3);

    let other = post(&mut world, "e", json!({ "schema": "one", "schemaType": "JSON" }));
    assert_eq!(other["id"], 4);
    assert_eq!(
        world.ask(&format!("GET /schemas/guids/{}", other["guid"].as_str().unwrap()))["schemaType"],
        "JSON"
    );
}

#[test]
fn level_decides_which_versions_count() {
    let mut world = world();
    world.register("a", "one");
    world.register("a", "two");

    let check = |world: &mut World, level: &str, schema: &str| {
        world.ask_with(0, "PUT /config/a", json!({ "compatibility": level }));
        world.ask_with(0, "POST /compatibility/subjects/a/versions", json!({ "schema": schema }))["is_compatible"]
            == true
    };
    assert!(
        check(&mut world, "BACKWARD", "!one")
            && check(&mut world, "FORWARD", "!two")
            && check(&mut world, "NONE", "!two")
    );
    assert!(
        !check(&mut world, "FULL", "!two") && !check(&mut world, "BACKWARD_TRANSITIVE", "!one")
    );

    let refusal = world.register("a", "!one");
    assert_eq!(refusal["error_code"], 409);
    assert!(refusal["message"].as_str().unwrap().ends_with("cannot read version 1: it shouts"));
    assert_eq!(world.register("a", "what?")["error_code"], 42201);
}

#[test]
fn deleted_schema_can_be_registered_again() {
    let mut world = world();
    world.register("a", "one");
    assert_eq!(world.ask("DELETE /subjects/a"), json!([1]));
    assert_eq!(world.ask("GET /schemas/ids/1")["schema"], "one");

    assert_eq!(world.register("a", "one")["id"], 1);
    assert_eq!(world.ask("GET /subjects/a/versions"), json!([2]));
}

#[test]
fn hard_delete_needs_a_soft_one_and_frees_no_id() {
    let mut world = world();
    world.register("a", "one");
    assert_eq!(world.ask("DELETE /subjects/a/versions/1?permanent=true")["error_code"], 40407);

    world.ask("DELETE /subjects/a/versions/1");
    world.ask("DELETE /subjects/a/versions/1?permanent=true");
    world.brokers.compact(true);
    world.restart(0);

    assert_eq!(world.ask("GET /schemas/ids/1")["error_code"], 40403);
    assert_eq!(world.register("a", "two")["id"], 2);
}

#[test]
fn references_are_returned_and_prevent_deletes() {
    let mut world = world();
    world.register("a", "one");
    post(&mut world, "b", referring("two", "a"));

    assert_eq!(world.ask("GET /schemas/ids/2")["references"], referring("", "a")["references"]);
    assert_eq!(
        world.ask("GET /schemas/ids/2?format=serialized")["schema"],
        r#"two with [("n", "one")]"#
    );
    assert_eq!(world.ask("GET /subjects/a/versions/1/referencedby"), json!([2]));
    assert_eq!(world.ask("DELETE /subjects/a")["error_code"], 42206);

    world.ask("DELETE /subjects/b");
    assert_eq!(world.ask("DELETE /subjects/a"), json!([1]));
    assert_eq!(world.ask("DELETE /subjects/a?permanent=true")["error_code"], 42206);
    assert_eq!(post(&mut world, "c", referring("three", "a"))["error_code"], 42201);
}

#[test]
fn reference_to_the_version_minus_one_names_the_latest_by_its_number() {
    let mut world = world();
    let mut schema = referring("two", "a");
    schema["references"][0]["version"] = json!(-1);
    world.register("a", "one");

    post(&mut world, "b", schema);

    assert_eq!(world.ask("GET /schemas/ids/2")["references"][0]["version"], 1);
}

#[test]
fn import_keeps_ids_and_replaces_none() {
    let mut world = world();
    let import =
        |schema: &str, version: i32| json!({ "schema": schema, "id": 70, "version": version });
    world.register("a", "one");
    assert_eq!(post(&mut world, "b", import("two", 5))["error_code"], 42205);
    assert_eq!(world.ask_with(0, "PUT /mode", json!({ "mode": "IMPORT" }))["error_code"], 42205);

    world.ask_with(0, "PUT /mode?force=true", json!({ "mode": "IMPORT" }));
    assert_eq!(post(&mut world, "b", import("two", 5))["version"], 5);
    assert_eq!(post(&mut world, "b", import("three", 6))["error_code"], 42205);
    assert_eq!(post(&mut world, "a", import("two", 1))["error_code"], 42205);

    world.ask("DELETE /mode");
    assert_eq!(world.register("b", "three")["id"], 71);
}

#[test]
fn read_only_subject_answers_only_for_what_it_has() {
    let mut world = world();
    world.register("a", "one");
    world.ask_with(0, "PUT /mode/a", json!({ "mode": "READONLY" }));

    assert_eq!(world.register("a", "one")["id"], 1);
    assert_eq!(world.register("a", "two")["error_code"], 42205);
    assert_eq!(world.ask("DELETE /subjects/a")["error_code"], 42205);
    assert_eq!(world.register("b", "two")["id"], 2);
}

#[test]
fn empty_rules_are_accepted_and_others_refused_by_name() {
    let mut world = world();
    let empty = json!({ "schema": "one", "metadata": null, "ruleSet": { "domainRules": [] }, "references": null, "id": 0 });
    assert_eq!(post(&mut world, "a", empty)["id"], 1);

    let refusals = [
        (
            post(&mut world, "a", json!({ "schema": "two", "ruleSet": { "domainRules": [{}] } })),
            "`ruleSet`",
        ),
        (world.ask_with(0, "PUT /config/a", json!({ "alias": "b" })), "`alias`"),
        (world.register(":.staging:a", "two"), "contexts"),
        (world.ask("GET /associations/resources/-/orders"), "associations"),
    ];
    for (refusal, name) in &refusals {
        assert!(refusal["message"].as_str().unwrap().contains(name), "{refusal}");
    }
    assert_eq!(refusals[3].0["error_code"], 404);
}

#[test]
fn lists_have_prefixes_and_pages() {
    let mut world = world();
    for subject in ["a", "b%2F1", "b2", "b3", "c"] {
        world.register(subject, "one");
    }
    world.ask("DELETE /subjects/b2");

    assert_eq!(world.ask("GET /subjects?subjectPrefix=b"), json!(["b/1", "b3"]));
    assert_eq!(world.ask("GET /subjects?deleted=true&offset=2&limit=2"), json!(["b2", "b3"]));
    assert_eq!(world.ask("GET /schemas/ids/1/subjects"), json!(["a", "b/1", "b3", "c"]));
    assert_eq!(world.ask("GET /schemas?subjectPrefix=c")[0]["schema"], "one");
}
