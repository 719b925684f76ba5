//! Cordoned brokers: they keep the replicas that they have, and get no new ones (KIP-1066).

use std::collections::BTreeMap;

use quipu_base::balancer::reasons::Exclusion;
use quipu_base::config::cordon::{CORDONED_LOG_DIRS, cordons};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::error::ErrorCode;

use crate::cluster::api_error::ApiError;
use crate::cluster::image::{Configs, MetadataImage};
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::registered_broker::Registration;

/// The name under which the metadata keeps, among a broker's dynamic configs, that its static
/// configs cordon it. Only that broker sets it, and clients do not see it.
pub const STATIC_CORDON: &str = "quipu.cordoned.at.start";

/// The same for the number of a broker's log directories, if it has several. Those that only its
/// cordon still names count too.
pub const LOG_DIR_COUNT: &str = "quipu.log.dirs.at.start";

/// The configs that brokers report about themselves.
pub const REPORTED: [&str; 2] = [LOG_DIR_COUNT, STATIC_CORDON];

impl MetadataImage {
    /// Returns true if a broker gets no new replicas. Its dynamic config takes precedence over its
    /// static one.
    pub fn is_cordoned(&self, broker: BrokerId) -> bool {
        if self.is_draining(broker) {
            return true;
        }

        match self.config_of(broker, CORDONED_LOG_DIRS) {
            Some(value) => {
                let dirs =
                    self.config_of(broker, LOG_DIR_COUNT).and_then(|count| count.parse().ok());
                cordons(value, dirs.unwrap_or(1))
            }
            None => self.config_of(broker, STATIC_CORDON).is_some(),
        }
    }

    /// Returns true if a broker is being decommissioned.
    pub fn is_draining(&self, broker: BrokerId) -> bool {
        self.balancer.exclusion(broker) == Some(Exclusion::Draining)
    }

    /// Returns true if a broker is in maintenance.
    pub fn is_in_maintenance(&self, broker: BrokerId) -> bool {
        self.balancer.exclusion(broker) == Some(Exclusion::Maintenance)
    }

    /// Returns the record that stores what a broker reports about itself, or `None` if it is recorded
    /// already.
    pub fn record_reported(
        &self,
        broker: BrokerId,
        name: &str,
        value: Option<String>,
    ) -> Option<MetadataRecord> {
        (self.config_of(broker, name) != value.as_deref()).then(|| MetadataRecord::ConfigSet {
            of: ConfigOwner::Broker(broker),
            name: name.into(),
            value,
        })
    }

    /// Returns the configs that clients have set for a broker or for all brokers.
    pub fn dynamic_configs(&self, of: ConfigOwner) -> Configs {
        let mut configs = self.broker_configs(of).cloned().unwrap_or_default();
        configs.retain(|name, _| !REPORTED.contains(&name.as_str()));
        configs
    }

    /// Returns the registered brokers that are not cordoned. Those in maintenance count as fenced, so
    /// that they get replicas last and lead none, unless no other broker can lead.
    pub(super) fn uncordoned_brokers(&self) -> BTreeMap<BrokerId, Registration> {
        let open = self.brokers.iter().filter(|(id, _)| !self.is_cordoned(**id));
        let can_lead = |(id, known): (&BrokerId, &Registration)| {
            let is_away = known.fenced || known.stopping || self.is_in_maintenance(*id);

            !is_away && !known.is_controller_only()
        };
        let has_other_leader = open.clone().any(can_lead);

        let placed = |(id, known): (&BrokerId, &Registration)| {
            let fenced = known.fenced || has_other_leader && self.is_in_maintenance(*id);
            (*id, Registration { fenced, ..known.clone() })
        };

        open.map(placed).collect()
    }

    /// Checks the brokers that a client has chosen for new replicas.
    pub(super) fn check_not_cordoned(&self, brokers: &[BrokerId]) -> Result<(), ApiError> {
        let Some(broker) = brokers.iter().find(|id| self.is_cordoned(**id)) else { return Ok(()) };
        if self.is_draining(*broker) {
            let why = format!(
                "The manual partition assignment includes broker {broker}, which is being \
                 decommissioned; choose another broker, or run `quipu cluster decommission \
                 {broker} --cancel`."
            );
            return Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why));
        }

        let why = format!(
            "The manual partition assignment includes broker {broker}, whose log directory is \
             cordoned; choose another broker, or remove its {CORDONED_LOG_DIRS}."
        );
        Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why))
    }

    /// Returns a dynamic config of a broker, or one that it has reported.
    pub fn config_of(&self, broker: BrokerId, name: &str) -> Option<&str> {
        self.broker_configs(ConfigOwner::Broker(broker))?.get(name).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cluster::balancer::state::BalancerRecord;
    use crate::cluster::reassign::{Reassignment, reassign};
    use crate::cluster::tests::{Stage, code};
    use crate::cluster::topics::{NewTopic, create, grow};
    use quipu_protocol::ids::TopicId;

    const CORDONED: BrokerId = BrokerId(3);

    fn set_cordon(value: Option<&str>) -> MetadataRecord {
        let of = ConfigOwner::Broker(CORDONED);
        let name = CORDONED_LOG_DIRS.into();
        MetadataRecord::ConfigSet { of, name, value: value.map(str::to_string) }
    }

    /// Three brokers, and a topic with a replica on the third one, which is cordoned since.
    fn stage() -> Stage {
        let mut stage = Stage::new(&[1, 2, 3]);
        stage.topic("old", &[&[3, 1], &[1, 2]], &[]);
        stage.fold([set_cordon(Some("*"))]);
        stage
    }

    fn created(
        stage: &Stage,
        replication_factor: i16,
        assigned: &[i32],
    ) -> Result<MetadataRecord, ApiError> {
        let (partitions, assignments) = match assigned {
            [] => (12, Vec::new()),
            some => (-1, vec![(0, some.to_vec())]),
        };
        let configs = Configs::new();
        let topic =
            NewTopic { name: "new".into(), partitions, replication_factor, assignments, configs };

        create(&stage.image, topic, TopicId([9; 16]))
    }

    #[test]
    fn new_partitions_avoid_a_cordoned_broker() {
        let stage = stage();
        let grown = grow(&stage.image, stage.image.topic("old").unwrap(), 12, None);

        for decided in [created(&stage, 2, &[]), grown] {
            let (Ok(MetadataRecord::TopicCreated { replicas, .. })
            | Ok(MetadataRecord::PartitionsAdded { replicas, .. })) = decided
            else {
                panic!("{decided:?}")
            };
            assert!(!replicas.concat().contains(&CORDONED), "{replicas:?}");
        }

        let (code, why) = created(&stage, 3, &[]).unwrap_err();
        assert!(code == ErrorCode::INVALID_REPLICATION_FACTOR && why.contains("cordoned"), "{why}");
    }

    #[test]
    fn broker_in_maintenance_leads_a_new_topic_only_if_no_other_can() {
        let maintain = |id| {
            MetadataRecord::Balancer(BalancerRecord::ExclusionSet(
                BrokerId(id),
                Some(Exclusion::Maintenance),
            ))
        };
        let leaders = |stage: &Stage| match created(stage, 2, &[]) {
            Ok(MetadataRecord::TopicCreated { replicas, .. }) => {
                BTreeSet::from_iter(replicas.iter().map(|it| it[0].0))
            }
            other => panic!("{other:?}"),
        };

        let mut stage = stage();
        stage.fold([maintain(1)]);
        assert_eq!(leaders(&stage), [2].into());

        stage.fold([maintain(2)]);
        assert_eq!(leaders(&stage), [1, 2].into());
    }

    #[test]
    fn assignment_to_a_cordoned_broker_is_refused() {
        let stage = stage();
        let grown = grow(&stage.image, stage.image.topic("old").unwrap(), 3, Some(&[vec![1, 3]]));

        assert_eq!(code(grown), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
        assert_eq!(code(created(&stage, -1, &[1, 3])), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
        assert_eq!(code(created(&stage, -1, &[1, 2])), ErrorCode::NONE);
    }

    #[test]
    fn reassignment_may_keep_a_cordoned_replica_but_not_add_one() {
        let stage = stage();
        let moved = |partition| {
            let asked = Reassignment { topic: "old".into(), partition, replicas: Some(vec![3, 2]) };
            code(reassign(&stage.view(), &asked, true, &[]))
        };

        assert_eq!(moved(0), ErrorCode::NONE);
        assert_eq!(moved(1), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    }

    #[test]
    fn dynamic_config_takes_precedence_over_the_static_one() {
        let mut stage = Stage::new(&[1, 2, 3]);
        stage.fold(stage.image.record_reported(CORDONED, STATIC_CORDON, Some("true".into())));
        assert!(stage.image.is_cordoned(CORDONED));

        stage.fold([set_cordon(Some(""))]);
        assert!(!stage.image.is_cordoned(CORDONED));

        stage.fold([set_cordon(None)]);
        assert!(stage.image.is_cordoned(CORDONED));
    }
}
