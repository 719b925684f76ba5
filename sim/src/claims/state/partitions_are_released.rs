//! S26: in a group with the consumer protocol, a heartbeat takes from its member no partition that
//! the member reports as its own. A join takes none from a member with the same instance id that
//! has not left. The same holds for tasks.

use quipu_coordinators::group::MemberView;
use quipu_core::broker::Broker;
use quipu_protocol::wire;
use quipu_step::interface::{Input, Request};

use super::one_group_member_per_partition::partitions;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// A partition, by the id of its topic as text.
type Partition = (String, i32);

/// The claim. It has the group, the member and what that must still hold after the current step.
#[derive(Default)]
pub struct PartitionsAreReleased(Option<(String, String, Vec<Partition>)>);

fn members(broker: &Broker, group: &str) -> impl Iterator<Item = MemberView> {
    broker.groups().into_iter().filter(move |view| view.id == group).flat_map(|view| view.members)
}

fn held(broker: &Broker, group: &str, member: &str) -> Vec<Partition> {
    members(broker, group)
        .filter(|view| view.id == member)
        .flat_map(|view| partitions(&view.assignment))
        .collect()
}

impl Claim for PartitionsAreReleased {
    fn id(&self) -> &'static str {
        "S26"
    }

    fn says(&self) -> &'static str {
        "a member holds a partition until it has released it"
    }

    fn asking(&mut self, _: usize, broker: &Broker, input: &Input) {
        let Input::Request { request: Request::Api(request), .. } = input else { return };
        if let wire::Request::StreamsGroupHeartbeat(beat) = request
            && beat.member_epoch > 0
        {
            let mut kept = held(broker, &beat.group_id, &beat.member_id);
            kept.retain(|(name, index)| {
                let (name, tasks) = name
                    .strip_prefix("standby ")
                    .map_or((&**name, &beat.active_tasks), |name| (name, &beat.standby_tasks));
                tasks
                    .iter()
                    .flatten()
                    .any(|t| t.subtopology_id == name && t.partitions.contains(index))
            });
            self.0 = Some((beat.group_id.clone(), beat.member_id.clone(), kept));
        }
        let wire::Request::ConsumerGroupHeartbeat(beat) = request else { return };
        if beat.member_epoch == 0 && beat.instance_id.is_some() {
            let rival = members(broker, &beat.group_id).find(|m| {
                m.instance == beat.instance_id && m.id != beat.member_id && m.epoch > Some(0)
            });
            self.0 = rival.map(|m| (beat.group_id.clone(), m.id, partitions(&m.assignment)));
        } else if beat.member_epoch > 0 {
            let mut kept = held(broker, &beat.group_id, &beat.member_id);
            if let Some(owned) = &beat.topic_partitions {
                kept.retain(|(topic, index)| {
                    owned
                        .iter()
                        .any(|t| t.partitions.contains(index) && t.topic_id.to_string() == *topic)
                });
            }
            self.0 = Some((beat.group_id.clone(), beat.member_id.clone(), kept));
        }
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let Some((group, member, kept)) = self.0.take() else { return Ok(()) };
        let now = held(scene.broker, &group, &member);
        let lost = kept.iter().find(|partition| !now.contains(partition));
        lost.map_or(Ok(()), |partition| {
            Err(format!("{group}: {member} still uses {partition:?}, but holds only {now:?}"))
        })
    }
}
