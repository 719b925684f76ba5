//! Applies the records about brokers to the image.

use quipu_protocol::ids::BrokerId;

use super::MetadataImage;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registered_broker::Registration;

impl MetadataImage {
    /// Applies a record about a registered broker.
    pub(super) fn broker_changed(&mut self, record: &MetadataRecord) {
        match record {
            MetadataRecord::BrokerRegistered {
                broker,
                incarnation,
                at,
                directory,
                endpoints,
                peer,
                rack,
            } => {
                let registration = Registration {
                    incarnation: *incarnation,
                    at: *at,
                    directory: Some(*directory),
                    endpoints: endpoints.clone(),
                    peer: Some(peer.clone()),
                    rack: rack.clone(),
                    fenced: true,
                    stopping: false,
                };

                if self.brokers.insert(*broker, registration).is_none() {
                    self.balancer.broker_added(*broker, *directory);
                }
                self.marks.remove(broker);
            }
            MetadataRecord::DirectoryMarked { broker, incarnation, mark } => {
                if self.brokers.get(broker).is_some_and(|r| r.incarnation == *incarnation) {
                    self.marks.insert(*broker, *mark);
                }
            }
            MetadataRecord::BrokerFenced { broker, incarnation } => {
                self.change_broker(*broker, *incarnation, |r| {
                    r.fenced = true;
                    r.stopping = false;
                });
            }
            MetadataRecord::BrokerUnfenced { broker, incarnation } => {
                self.change_broker(*broker, *incarnation, |r| r.fenced = false);
            }
            MetadataRecord::BrokerStopping { broker, incarnation } => {
                self.change_broker(*broker, *incarnation, |r| r.stopping = true);
            }
            MetadataRecord::BrokerUnregistered { broker, incarnation } => {
                if self.brokers.get(broker).is_some_and(|r| r.incarnation == *incarnation) {
                    let directory = self.brokers.remove(broker).and_then(|it| it.directory);
                    self.balancer.broker_unregistered(*broker, directory);
                    self.safeguards.settings.set(*broker, None);
                    self.marks.remove(broker);
                }
            }
            other => unreachable!("{other:?} is not about a registered broker"),
        }
    }

    fn change_broker(
        &mut self,
        broker: BrokerId,
        incarnation: u64,
        change: impl FnOnce(&mut Registration),
    ) {
        // A record about an earlier run does not apply to the current one.
        if let Some(registration) =
            self.brokers.get_mut(&broker).filter(|r| r.incarnation == incarnation)
        {
            change(registration);
        }
    }

    pub(super) fn broker_started(&mut self, broker: BrokerId, incarnation: u64) {
        self.brokers.insert(broker, Registration::alone(incarnation));
        let led = self.topics.values_mut().flat_map(|t| &mut t.partitions);
        for partition in led.filter(|p| p.leader == Some(broker)) {
            partition.leader_epoch.0 += 1;
            partition.partition_epoch += 1;
        }
    }
}
