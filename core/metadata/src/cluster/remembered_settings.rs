//! What applies to a broker that starts without a setting: the safer of its last value and the
//! default.
//!
//! A broker reports only what it was given. The controller completes that from the broker's last report,
//! and the broker adopts the result before it serves. Grants, such as `super.users`, are never reported.

use quipu_base::config::cluster::RACK;
use quipu_base::config::remote::{REMOTE_URL, UPLOAD_INTERVAL};
use quipu_base::config::security::{AUTHORIZER, AUTHORIZERS};
use quipu_base::config::{Settings, topic_defaults};
use quipu_protocol::ids::BrokerId;

use crate::cluster::broker_settings::{AuthorizerMode, BrokerSettings, copies_protect_more};
use crate::cluster::features::FeatureLevel;
use crate::cluster::image::MetadataImage;

/// The level from which on every controller completes reports, and knows when a value is removed.
pub const REMEMBERING_LEVEL: FeatureLevel = FeatureLevel(15);

/// The upload interval that a cluster gets with its first bucket, in milliseconds.
const FIRST_INTERVAL_MS: i64 = 60_000;

/// The reason why a broker must not start. It cannot remember a store, which may need keys.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{REMOTE_URL} is not set, so the copies for a restore would end. Set it to {url} again, or switch \
     the copies off with {UPLOAD_INTERVAL}=-1"
)]
pub struct CopiesWouldEnd {
    url: String,
}

impl BrokerSettings {
    /// Completes a report with the earlier values that protect more than their defaults.
    pub fn remembering(mut self, earlier: Option<&BrokerSettings>) -> BrokerSettings {
        let had_authorizer = earlier.is_some_and(|it| it.authorizer != AuthorizerMode::Off);
        self.authorizer = match self.authorizer {
            AuthorizerMode::Off if had_authorizer => AuthorizerMode::On,
            AuthorizerMode::Removed => AuthorizerMode::Off,
            given => given,
        };
        let Some(earlier) = earlier else { return self };

        for (name, value) in &earlier.defaults {
            if topic_defaults::protects_more(name, value) {
                self.defaults.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
        for (name, value) in &earlier.copies {
            if value.is_some_and(|ms| copies_protect_more(name, ms)) {
                self.copies.entry(name.clone()).or_insert(*value);
            }
        }
        self
    }

    /// Returns whether a report has an authorizer or a default that would be remembered.
    pub fn is_memorable(&self) -> bool {
        matches!(self.authorizer, AuthorizerMode::AllowsWithoutAcl | AuthorizerMode::On)
            || self.defaults.iter().any(|(name, value)| topic_defaults::protects_more(name, value))
    }
}

impl MetadataImage {
    /// Returns the settings that the metadata is to have of a member that reports these.
    pub fn settings_to_record(&self, broker: BrokerId, reported: BrokerSettings) -> BrokerSettings {
        let earlier = self.safeguards.settings.of(broker);
        let mut settings = reported.remembering(earlier);

        let had_store = earlier.is_some_and(|it| it.remote_storage.is_some());
        if settings.remote_storage.is_some()
            && !had_store
            && let Some(interval) = self.interval_with_new_store()
        {
            settings.copies.entry(UPLOAD_INTERVAL.to_owned()).or_insert(interval);
        }

        earlier.into_iter().fold(settings, BrokerSettings::after)
    }

    /// Returns the upload interval of a broker that gets its first store: that of the others. A cluster
    /// that has used a store without copies does not begin to make them.
    fn interval_with_new_store(&self) -> Option<Option<i64>> {
        let cluster = &self.safeguards.settings;
        let is_first = self.remote.owner.is_none() && cluster.of_copies(UPLOAD_INTERVAL).is_none();

        match cluster.groups().find(|(other, _)| other.remote_storage.is_some()) {
            Some((other, _)) => other.copies.get(UPLOAD_INTERVAL).copied(),
            None => is_first.then_some(Some(FIRST_INTERVAL_MS)),
        }
    }

    /// Checks that a broker does not leave out the last URL of a store that gets copies.
    pub fn check_copies_go_on(
        &self,
        broker: BrokerId,
        reported: &BrokerSettings,
    ) -> Result<(), CopiesWouldEnd> {
        let cluster = &self.safeguards.settings;
        let url = cluster.of(broker).and_then(|it| it.remote_storage.as_ref());
        let Some(url) = url.filter(|_| reported.remote_storage.is_none()) else { return Ok(()) };

        let makes_copies =
            cluster.of_copies(UPLOAD_INTERVAL).is_some() && self.remote.store.read_only.is_none();
        let is_last = cluster.store_urls().values().sum::<usize>() == 1;
        let is_switched_off = reported.copies.get(UPLOAD_INTERVAL) == Some(&None);

        if makes_copies && is_last && !is_switched_off {
            return Err(CopiesWouldEnd { url: url.clone() });
        }
        Ok(())
    }

    /// Lets the authorizer and the rack that the metadata has for a node apply in its settings.
    pub(super) fn adopt_authorizer_and_rack(&self, node: BrokerId, settings: &mut Settings) {
        if settings.given(AUTHORIZER).is_none_or(str::is_empty) && self.needs_authorizer(node) {
            settings.adopt(AUTHORIZER, Some(AUTHORIZERS[0]));
        }

        let rack = self.brokers.get(&node).and_then(|it| it.rack.as_deref());
        if settings.given(RACK).is_none() && rack.is_some() {
            settings.adopt(RACK, rack);
        }
    }

    /// Returns whether a node has had an authorizer, or another broker enforces ACLs. Without any ACL, the
    /// brokers can get their authorizer one at a time, and none denies everything meanwhile.
    fn needs_authorizer(&self, node: BrokerId) -> bool {
        let has_acls = self.security.acls.count() > 0;

        self.safeguards.settings.groups().any(|(settings, brokers)| {
            settings.authorizer != AuthorizerMode::Off && (has_acls || brokers.contains(&node))
        })
    }

    /// Describes each protection in a node's effective settings that it was not given.
    pub fn describe_remembered(&self, node: BrokerId, settings: &Settings) -> Vec<String> {
        let cluster = &self.safeguards.settings;
        let mut lines = Vec::new();

        if settings.get(AUTHORIZER) != settings.given(AUTHORIZER) {
            lines.push(format!(
                "{AUTHORIZER} names no authorizer, but the cluster has had one, so ACLs still apply. \
                 So do super.users and allow.everyone.if.no.acl.found, but only if they are set. To switch ACLs off, \
                 start all brokers with an empty value: {AUTHORIZER}="
            ));
        }
        if let Some(rack) = settings.get(RACK).filter(|_| settings.given(RACK).is_none()) {
            lines.push(still_applies(RACK, rack));
        }

        let Some(own) = cluster.of(node) else { return lines };
        let mut given = settings.clone();
        given.set_dynamic(&Default::default(), &Default::default());

        for def in topic_defaults::all().filter(|def| !topic_defaults::is_set(&given, def)) {
            let in_force = cluster
                .value(own, def.name)
                .filter(|it| topic_defaults::protects_more(def.name, it))
                .filter(|it| settings.get(def.name) == Some(it));

            lines.extend(in_force.map(|value| still_applies(def.name, &value)));
        }

        for (name, ms) in cluster.copies.iter().filter(|_| own.remote_storage.is_some()) {
            let is_usual = name == UPLOAD_INTERVAL && *ms == FIRST_INTERVAL_MS;

            if settings.given(name).is_none() && copies_protect_more(name, *ms) && !is_usual {
                lines.push(still_applies(name, &ms.to_string()));
            }
        }
        lines
    }
}

fn still_applies(name: &str, value: &str) -> String {
    format!(
        "{name} is not set, so the value that the cluster remembers applies: '{value}'. To change it, \
         set another one"
    )
}

#[cfg(test)]
mod tests;
