//! S44: a broker that serves without a setting still has the protection that it was last given.

use std::collections::BTreeMap;

use quipu_base::config::cluster::RACK;
use quipu_base::config::remote::UPLOAD_INTERVAL;
use quipu_base::config::security::AUTHORIZER;
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_core::broker::Broker;
use quipu_protocol::ids::Offset;

use crate::claims::{Claim, Verdict};
use crate::committed_partitions::id;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

const RETENTION: &str = "log.retention.ms";

/// The claim.
#[derive(Default)]
pub struct ProtectionsStay {
    /// The last value that each broker was given of each setting, and that the cluster has applied.
    given: BTreeMap<(usize, &'static str), String>,
    /// The position in the metadata at which each broker was last judged.
    judged_at: BTreeMap<usize, Offset>,
    /// Whether one disk has the only copy of the metadata.
    is_alone: bool,
    /// Whether committed metadata may be lost.
    is_excused: bool,
    has_applied: bool,
}

impl ProtectionsStay {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> ProtectionsStay {
        ProtectionsStay { is_alone: servers == 1, ..ProtectionsStay::default() }
    }
}

impl Claim for ProtectionsStay {
    fn id(&self) -> &'static str {
        "S44"
    }

    fn says(&self) -> &'static str {
        "a broker that starts without a setting keeps its retention, authorizer, rack and copies"
    }

    fn has_applied(&self) -> bool {
        self.has_applied
    }

    fn damaged(&mut self, _: usize) {
        self.is_excused |= self.is_alone;
    }

    fn impaired(&mut self, topic: &str) {
        self.is_excused |= topic == CLUSTER_METADATA;
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let Scene { server, broker, .. } = *scene;
        let position = broker.metadata_position();

        let own = broker.image().brokers().get(&id(server));
        let serves = broker.is_ready() && own.is_some_and(|it| !it.is_controller_only());
        if self.is_excused || !serves || self.judged_at.insert(server, position) == Some(position) {
            return Ok(());
        }

        for name in [RETENTION, AUTHORIZER, RACK, UPLOAD_INTERVAL] {
            let applies = applying(broker, name);

            match broker.settings().given(name) {
                Some(value) if protects(name, value) && applies.as_deref() == Some(value) => {
                    self.given.insert((server, name), value.to_owned());
                }
                Some(_) => drop(self.given.remove(&(server, name))),
                None => {
                    let Some(last) = self.given.get(&(server, name)) else { continue };

                    self.has_applied = true;
                    is_kept(name, last, applies.as_deref())
                        .map_err(|why| format!("broker {}: {why}", server + 1))?;
                }
            }
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.judged_at.remove(&server);
    }
}

fn applying(broker: &Broker, name: &str) -> Option<String> {
    match name {
        UPLOAD_INTERVAL => broker.remote_config().upload_interval_ms.map(|ms| ms.to_string()),
        _ => broker.settings().get(name).map(str::to_owned),
    }
}

/// Plans have one retention that is longer than the default: for ever.
fn protects(name: &str, value: &str) -> bool {
    name != RETENTION || value == "-1"
}

fn is_kept(name: &str, last: &str, applies: Option<&str>) -> Verdict {
    if applies == Some(last) {
        Ok(())
    } else {
        Err(format!("{name} was {last}, and without it {applies:?} applies"))
    }
}

#[cfg(test)]
mod tests {
    use super::{RETENTION, is_kept};

    #[test]
    fn last_value_satisfies_the_claim() {
        assert!(is_kept(RETENTION, "-1", Some("-1")).is_ok());
    }

    #[test]
    fn default_or_other_value_breaks_the_claim() {
        assert!(is_kept(RETENTION, "-1", None).is_err());
        assert!(is_kept(RETENTION, "-1", Some("1000")).is_err());
    }
}
