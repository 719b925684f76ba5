//! A topic that loses its records while no instance remembers them.

use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::ApiKey;
use serde_json::json;

use crate::tests::model::Brokers;
use crate::tests::world::World;

/// Returns an instance that has given out the ids 1 and 2.
fn world() -> World {
    let mut world = World::new(1, 0);

    assert_eq!(world.register("a", "one")["id"], 1);
    assert_eq!(world.register("b", "two")["id"], 2);
    world
}

/// Deletes the topic with the schemas, or replaces it, and restarts the instance.
fn lose_schemas(world: &mut World, topic: Option<TopicId>) {
    let ids = world.brokers.ids.take();

    world.brokers = Brokers::default();
    world.brokers.ids = ids;
    world.brokers.topic = topic;
    world.restart(0);
}

#[test]
fn ids_go_on_after_each_loss_of_the_topic() {
    let mut world = world();

    for (topic, first) in [(None, 10_003), (Some(TopicId([2; 16])), 20_005)] {
        lose_schemas(&mut world, topic);
        assert_eq!(world.register("c", "three")["id"], first);

        world.restart(0);
        assert_eq!(world.register("d", "four")["id"], first + 1);
    }
}

#[test]
fn emptied_topic_goes_on_above_its_ids_once_an_operator_agrees() {
    let mut world = world();
    world.brokers.start = world.brokers.end;
    world.restart(0);
    assert_eq!(world.register("c", "three")["error_code"], 50001);

    world.ask_with(0, "PUT /mode?force=true", json!({ "mode": "READWRITE" }));
    assert_eq!(world.register("c", "three")["id"], 10_003);
}

#[test]
fn ids_of_another_registry_are_reserved_without_a_change() {
    let mut world = World::new(1, 0);
    let key = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    world.brokers.append_foreign(key, Some(r#"{"id":100001,"schema":"one"}"#));
    world.wait(1_000);

    lose_schemas(&mut world, None);
    assert_eq!(world.register("b", "two")["id"], 110_002);
}

#[test]
fn start_writes_nothing_if_the_ids_are_reserved() {
    let mut world = world();
    let ends = [world.brokers.end, world.brokers.ids().end];

    world.restart(0);
    world.wait(1_000);
    assert_eq!([world.brokers.end, world.brokers.ids().end], ends);
}

#[test]
fn highest_id_is_found_far_from_the_end() {
    let mut world = world();
    (0..300).for_each(|_| world.brokers.ids().append_foreign("other", Some("no id")));

    lose_schemas(&mut world, None);
    assert_eq!(world.register("c", "three")["id"], 10_003);
}

#[test]
fn deposed_leader_of_the_ids_frees_none() {
    let mut world = world();
    lose_schemas(&mut world, None);

    world.brokers.ids().stale_end = Some(0);
    assert_eq!(world.register("c", "three")["error_code"], 50301);

    world.brokers.ids().stale_end = None;
    assert_eq!(world.register("c", "three")["id"], 10_003);
}

#[test]
fn ids_are_reserved_once_the_acls_allow_it() {
    for denied in
        [ApiKey::Metadata, ApiKey::CreateTopics, ApiKey::ListOffsets, ApiKey::AddPartitionsToTxn]
    {
        let mut world = World::new(1, 0);
        world.brokers.denied_for_ids = Some(denied);

        assert_eq!(world.register("a", "one")["id"], 1);
        assert_eq!(world.register("b", "two")["id"], 2);
        assert!(
            matches!(&world.warnings[..], [only] if only.contains("topic __schemas_ids; add an ACL")),
            "{:?}",
            world.warnings
        );

        // The instance tries again by itself.
        world.brokers.denied_for_ids = None;
        world.wait(70_000);
        lose_schemas(&mut world, None);
        assert_eq!(world.register("c", "three")["id"], 10_003);
    }
}
