//! A topic that another registry has written, or that an operator has changed.

use serde_json::{Value, json};

use crate::tests::world::World;

fn key(subject: &str, version: i32) -> String {
    format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":{version},"magic":1}}"#)
}

/// Returns an instance beside a topic with the id 41 in subject `a`, which has these further fields.
fn after_another(key: &str, more: &str) -> World {
    let mut world = World::new(1, 0);
    let value =
        format!(r#"{{"subject":"a","version":1,"id":41,"schema":"one","deleted":false{more}}}"#);

    world.brokers.append_foreign(r#"{"keytype":"NOOP","magic":0}"#, None);
    world.brokers.append_foreign(key, Some(&value));
    world
}

fn message(answer: Value) -> String {
    answer["message"].as_str().unwrap_or_else(|| panic!("{answer}")).into()
}

#[test]
fn ids_and_levels_stay() {
    let mut world = after_another(&key("a", 1), "");
    let config = r#"{"keytype":"CONFIG","subject":null,"magic":0}"#;
    world.brokers.append_foreign(config, Some(r#"{"compatibilityLevel":"FULL"}"#));
    world.brokers.append_foreign(&key(":.staging:a", 1), Some(r#"{"id":41,"schema":"other"}"#));

    assert_eq!(world.register("a", "ONE")["id"], 41);
    assert_eq!(world.register("a", "two")["id"], 42);
    assert_eq!(world.ask("GET /config"), json!({ "compatibilityLevel": "FULL" }));
    assert_eq!(world.ask("GET /subjects"), json!(["a"]));
}

#[test]
fn deleted_schema_does_not_return_after_compaction() {
    let mut world = after_another(
        r#"{"keytype":"SCHEMA","seq":1,"node":0,"subject":"a","version":1,"magic":1}"#,
        "",
    );
    world.ask("DELETE /subjects/a/versions/1");
    world.ask("DELETE /subjects/a?permanent=true");

    world.brokers.compact(true);
    world.restart(0);
    assert_eq!(world.ask("GET /subjects?deleted=true"), json!([]));
}

#[test]
fn rules_are_kept_and_no_version_is_added_without_them() {
    let mut world = after_another(
        &key("a", 1),
        r#","ruleSet":{"domainRules":[{"type":"ENCRYPT"}]},"future":1"#,
    );

    assert_eq!(world.ask("GET /schemas/ids/41")["ruleSet"]["domainRules"][0]["type"], "ENCRYPT");
    assert!(message(world.register("a", "two")).contains("`ruleSet`"));
    assert_eq!(world.register("b", "one")["id"], 42);

    world.ask("DELETE /subjects/a/versions/1");
    let last = world.brokers.values().pop().unwrap();
    assert!(last.contains("ENCRYPT") && last.contains(r#""future":1"#), "{last}");
}

#[test]
fn unreadable_record_is_not_replaced_and_keeps_its_id() {
    let mut world = after_another(&key("a", 1), r#","schemaType":"THRIFT""#);

    assert!(message(world.register("a", "two")).contains("cannot read"));
    assert_eq!(world.register("b", "two")["id"], 42);
}

#[test]
fn changes_are_refused_beside_another_registry_or_without_compaction() {
    let mut world = after_another(&key("a", 1), "");

    world.brokers.has_foreign_registry = true;
    assert!(message(world.register("a", "two")).contains("another schema registry runs"));
    assert_eq!(world.register("a", "one")["id"], 41);

    world.brokers.has_foreign_registry = false;
    world.brokers.deletes_old_records = true;
    assert!(message(world.register("a", "two")).contains("cleanup.policy=compact"));
}

#[test]
fn topic_without_its_beginning_gives_no_new_id_until_an_operator_agrees() {
    let mut world = after_another(&key("a", 1), "");
    world.brokers.start = 1;

    assert_eq!(world.register("b", "one")["id"], 41);
    world.ask("DELETE /subjects/b");
    world.ask("DELETE /subjects/b?permanent=true");
    assert!(message(world.register("c", "two")).contains("PUT /mode?force=true"));

    world.ask_with(0, "PUT /mode?force=true", json!({ "mode": "READWRITE" }));
    world.restart(0);
    assert_eq!(world.register("c", "two")["id"], 42);
}
