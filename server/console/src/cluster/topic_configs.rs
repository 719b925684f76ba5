//! The configs that were set for the topics of a list.
//!
//! A broker describes all configs of a topic or none, and those of a whole page hold up its producers
//! for milliseconds. So they are kept, and each visit asks again about a few.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quipu_admin::configs::{self, ResourceKind};
use quipu_admin::connection::Connection;

/// The known topics that one visit asks about again.
const REFRESHED: usize = 5;
/// How long the configs of a topic are shown at most.
const LIFE: Duration = Duration::from_secs(45);

/// The configs of the topics that were recently listed.
#[derive(Default)]
pub(crate) struct TopicConfigs(RefCell<BTreeMap<String, Described>>);

struct Described {
    at: Instant,
    /// Each config as `name=value`. `None` if they cannot be read.
    set: Option<Vec<String>>,
}

impl TopicConfigs {
    /// Returns the configs of each topic whose configs can be read, as `name=value`.
    pub(crate) async fn of(
        &self,
        connection: &Connection,
        names: &[&str],
    ) -> BTreeMap<String, Vec<String>> {
        let at = Instant::now();
        let described = configs::describe(connection, ResourceKind::Topic, &self.due(names)).await;

        let mut known = self.0.borrow_mut();
        for topic in described.into_iter().flatten() {
            let own = topic
                .configs
                .iter()
                .filter(|it| it.config_source == ResourceKind::Topic.own_source());
            let own =
                own.map(|it| format!("{}={}", it.name, it.value.as_deref().unwrap_or_default()));
            let set = topic.error_code.is_none().then(|| own.collect());
            known.insert(topic.resource_name, Described { at, set });
        }

        let of_topic = |name: &&str| Some((name.to_string(), known.get(*name)?.set.clone()?));
        names.iter().filter_map(of_topic).collect()
    }

    /// Makes the next visit ask about all its topics.
    pub(crate) fn expire(&self) {
        self.0.borrow_mut().clear();
    }

    /// Returns the topics that are not known, and the known ones that were described longest ago.
    fn due(&self, names: &[&str]) -> Vec<String> {
        let mut known = self.0.borrow_mut();
        known.retain(|_, described| described.at.elapsed() < LIFE);

        let mut by_age: Vec<(Option<Instant>, &str)> =
            names.iter().map(|name| (known.get(*name).map(|it| it.at), *name)).collect();
        by_age.sort();

        let unknown = by_age.partition_point(|(at, _)| at.is_none());
        by_age.iter().take(unknown + REFRESHED).map(|(_, name)| name.to_string()).collect()
    }
}

#[test]
fn visit_asks_about_new_topics_and_the_oldest_known_ones() {
    let configs = TopicConfigs::default();
    for (name, seconds) in [("a", 1), ("b", 9), ("c", 8), ("d", 7), ("e", 6), ("f", 5), ("g", 50)] {
        let at = Instant::now() - Duration::from_secs(seconds);
        configs.0.borrow_mut().insert(name.into(), Described { at, set: None });
    }

    let due = configs.due(&["a", "b", "c", "d", "e", "f", "g", "new"]);
    assert_eq!(due, ["g", "new", "b", "c", "d", "e", "f"]);
}
