//! The settings of the remote storage that belong to the whole cluster.
//!
//! A value changes once all brokers have the new one. Half of them are enough for a first value, so that
//! one broker cannot keep a cluster from making copies.

use std::collections::BTreeMap;

use quipu_base::config::remote::{DEFAULT_DELETE_DELAY_MS, DELETE_DELAY, OF_THE_CLUSTER};
use quipu_base::text::list;
use quipu_protocol::ids::BrokerId;

use crate::cluster::cluster_settings::ClusterSettings;
use crate::cluster::image::MetadataImage;

impl MetadataImage {
    /// Returns how long deleted records stay in the store, in milliseconds.
    pub fn delete_delay_ms(&self) -> i64 {
        self.safeguards.settings.of_copies(DELETE_DELAY).unwrap_or(DEFAULT_DELETE_DELAY_MS)
    }
}

impl ClusterSettings {
    /// Returns the upload interval or the delete delay that applies.
    pub fn of_copies(&self, name: &str) -> Option<i64> {
        self.copies.get(name).copied()
    }

    /// Returns the number of brokers with each `quipu.remote.storage.url`.
    pub fn store_urls(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();

        for (settings, brokers) in self.groups() {
            if let Some(url) = &settings.remote_storage {
                *counts.entry(url.as_str()).or_default() += brokers.len();
            }
        }
        counts
    }

    pub(super) fn agree_on_copies(&mut self) {
        for name in OF_THE_CLUSTER {
            let votes = self.votes(name);
            let all: usize = votes.values().map(Vec::len).sum();
            let is_first = !self.copies.contains_key(name);
            let wins = |value: &Option<i64>, brokers: &Vec<BrokerId>| {
                brokers.len() == all || is_first && value.is_some() && 2 * brokers.len() >= all
            };

            match votes.iter().find(|(value, brokers)| wins(value, brokers)) {
                Some((Some(value), _)) => drop(self.copies.insert(name.to_owned(), *value)),
                Some((None, _)) => drop(self.copies.remove(name)),
                None => {}
            }
        }
    }

    /// Describes each of these settings in which the brokers differ.
    pub(super) fn copy_differences(&self) -> impl Iterator<Item = String> + '_ {
        let text = |value: Option<i64>| value.map_or("not set".to_owned(), |it| it.to_string());
        let on_brokers = move |(value, brokers): (Option<i64>, Vec<BrokerId>)| {
            let ids: Vec<i32> = brokers.iter().take(10).map(|id| id.0).collect();
            format!("{} on broker {}", text(value), list(&ids))
        };

        OF_THE_CLUSTER.into_iter().filter_map(move |name| {
            let each: Vec<String> = self.votes(name).into_iter().map(on_brokers).collect();
            let applies = text(self.of_copies(name));

            (each.len() > 1).then(|| {
                format!("{name} is {}; it stays {applies} until all agree", each.join(" and "))
            })
        })
    }

    /// Returns the brokers with each value. Those that inherit it have none of their own.
    fn votes(&self, name: &str) -> BTreeMap<Option<i64>, Vec<BrokerId>> {
        let mut votes: BTreeMap<Option<i64>, Vec<BrokerId>> = BTreeMap::new();

        for (settings, brokers) in self.groups() {
            if let Some(value) = settings.copies.get(name).or((!settings.inherits).then_some(&None))
            {
                votes.entry(*value).or_default().extend(brokers);
            }
        }
        votes
    }
}

#[test]
fn interval_changes_only_with_all_brokers() {
    use crate::cluster::broker_settings::BrokerSettings;
    use quipu_base::config::remote::UPLOAD_INTERVAL;

    let mut cluster = ClusterSettings::default();
    let mut report = |id, interval: Option<i64>| {
        let copies = interval.map(|ms| (UPLOAD_INTERVAL.into(), Some(ms))).into_iter().collect();

        cluster.set(BrokerId(id), Some(&BrokerSettings { copies, ..BrokerSettings::default() }));
        cluster.of_copies(UPLOAD_INTERVAL)
    };

    assert_eq!([1, 2, 3].map(|id| report(id, None)), [None; 3]);
    assert_eq!([1, 2, 3].map(|id| report(id, Some(9))), [None, Some(9), Some(9)]);
    assert_eq!([1, 2, 3].map(|id| report(id, Some(5))), [Some(9), Some(9), Some(5)]);
    assert_eq!([1, 2, 3].map(|id| report(id, None)), [Some(5), Some(5), None]);
}
