//! Three instances under drawn faults: an id that was answered is never lost, changed or used again.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::interface::RequestId;
use crate::tests::world::World;

const INSTANCES: usize = 3;
/// The versions of this subject are deleted for good. Those of the others stay.
const DOOMED: &str = "doomed";

/// What the clients were told.
#[derive(Default)]
struct History {
    /// The instance, the subject and the text of each registration under way.
    pending: BTreeMap<RequestId, (usize, String, String)>,
    texts: BTreeMap<i64, String>,
    versions: BTreeMap<(String, i64), i64>,
    /// The requests for an id that had just been answered.
    lookups: BTreeSet<RequestId>,
}

impl History {
    fn act(&mut self, world: &mut World, has_stale_leaders: bool) {
        let instance = world.below(INSTANCES as u64) as usize;

        match world.below(20) {
            0 => world.restart(instance),
            1 => world.brokers.compact(false),
            2 if has_stale_leaders => world.brokers.stale_end = Some(world.brokers.end),
            3..=5 => world.brokers.stale_end = None,
            6 => drop(world.send(instance, &format!("DELETE /subjects/{DOOMED}"), &Value::Null)),
            7 => drop(world.send(
                instance,
                &format!("DELETE /subjects/{DOOMED}?permanent=true"),
                &Value::Null,
            )),
            // The coordinator's timeout.
            8 => world.brokers.end_transaction(false),
            _ => {
                let subject = ["a", "b", DOOMED][world.below(3) as usize];
                let text = format!("{} {}", subject == DOOMED, world.below(40));
                let id = world.send(
                    instance,
                    &format!("POST /subjects/{subject}/versions"),
                    &json!({ "schema": text }),
                );
                self.pending.insert(id, (instance, subject.into(), text));
            }
        }
    }

    fn check_answers(&mut self, world: &mut World, has_stale_leaders: bool) {
        for (request, answer) in std::mem::take(&mut world.answers) {
            if self.lookups.remove(&request) {
                assert!(
                    answer.as_ref().err().is_none_or(|error| error.status() == 503),
                    "{answer:?}"
                );
            }
            let Some(((instance, subject, text), answer)) =
                self.pending.remove(&request).zip(answer.ok())
            else {
                continue;
            };

            let answer: Value = serde_json::from_str(&answer).unwrap();
            let [id, version] = ["id", "version"].map(|name| answer[name].as_i64().unwrap());
            assert_eq!(
                *self.texts.entry(id).or_insert(text.clone()),
                text,
                "id {id} has two schemas"
            );

            if subject != DOOMED {
                assert_eq!(*self.versions.entry((subject, version)).or_insert(id), id);
                if !has_stale_leaders {
                    let other = (instance + 1) % INSTANCES;
                    self.lookups.insert(world.send(
                        other,
                        &format!("GET /schemas/ids/{id}"),
                        &Value::Null,
                    ));
                }
            }
        }
    }

    /// Checks what new instances find after all tombstones are gone.
    fn check_topic(&self, world: &mut World) {
        world.failing_percent = 0;
        world.brokers.stale_end = None;
        (0..INSTANCES).for_each(|instance| world.restart(instance));
        world.ask(&format!("DELETE /subjects/{DOOMED}"));
        world.ask(&format!("DELETE /subjects/{DOOMED}?permanent=true"));

        world.brokers.compact(true);
        (0..INSTANCES).for_each(|instance| world.restart(instance));

        for ((subject, version), id) in &self.versions {
            let found = world.ask(&format!("GET /subjects/{subject}/versions/{version}"));
            assert_eq!((&found["id"], &found["schema"]), (&json!(id), &json!(self.texts[id])));
        }

        let next = world.register("c", "new")["id"].as_i64().unwrap();
        assert!(!self.texts.contains_key(&next), "id {next} is used again");
    }
}

#[test]
fn answered_ids_are_never_lost_changed_or_used_again() {
    let mut ids = 0;

    for seed in 0..200 {
        let mut world = World::new(INSTANCES, seed);
        let mut history = History::default();
        let has_stale_leaders = seed % 2 == 1;
        world.failing_percent = seed % 10;

        for _ in 0..60 {
            history.act(&mut world, has_stale_leaders);

            for _ in 0..world.below(150) {
                world.advance();
                history.check_answers(&mut world, has_stale_leaders);
            }
        }

        history.check_topic(&mut world);
        ids += history.texts.len();
    }

    assert!(ids > 2000, "only {ids} ids were answered: this proves nothing");
}

#[test]
fn deletion_whose_commit_is_not_confirmed_is_answered_as_done() {
    for seed in 0..200 {
        let mut world = World::new(1, seed);
        world.register("a", "one");
        world.failing_percent = 10;

        assert_eq!(world.ask("DELETE /subjects/a"), json!([1]), "seed {seed}");
    }
}

#[test]
fn known_schemas_are_served_while_the_brokers_are_down() {
    let mut world = World::new(1, 0);
    world.register("a", "one");
    world.failing_percent = 100;

    assert_eq!(world.ask("GET /schemas/ids/1")["schema"], "one");
    assert_eq!(world.register("a", "one")["id"], 1);

    for unsure in ["GET /schemas/ids/2", "GET /health/ready", "DELETE /subjects/a"] {
        assert_eq!(world.ask(unsure)["error_code"], 50301, "{unsure}");
    }
}
