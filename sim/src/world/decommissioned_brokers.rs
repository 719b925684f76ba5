//! The return of a decommissioned broker: a supervisor starts it again, or its disk is discarded
//! and its id is used again. That disk excuses nothing, since the cluster has said that it can do
//! without it.

use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::BrokerId;

use super::address::peer_address;
use crate::plan::{Deeds, Plan};

/// The decommissioned broker, as the world has last seen it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Decommissioned {
    /// It has not been unregistered yet.
    #[default]
    Leaving,
    /// It was restarted, and has not registered again.
    Restarted,
    /// It has registered again.
    Back,
}

/// How a decommissioned broker returns.
pub(super) enum Return {
    /// With its disk.
    Restart,
    /// With an empty disk, and these configs.
    Join([(&'static str, String); 3]),
}

impl Decommissioned {
    /// Looks at the metadata, and returns how the broker is started if it has been unregistered.
    pub(super) fn look(
        &mut self,
        broker: BrokerId,
        image: &MetadataImage,
        plan: &Plan,
    ) -> Option<Return> {
        if image.brokers().contains_key(&broker) {
            if *self == Decommissioned::Restarted {
                *self = Decommissioned::Back;
            }
            return None;
        }

        let discards_disk = plan
            .users
            .iter()
            .any(|user| matches!(&user.does, Deeds::Decommission(plan) if plan.discards_disk));

        match std::mem::replace(self, Decommissioned::Restarted) {
            Decommissioned::Restarted => None,
            Decommissioned::Leaving if discards_disk => Some(join(broker, image)),
            Decommissioned::Leaving | Decommissioned::Back => Some(Return::Restart),
        }
    }
}

fn join(broker: BrokerId, image: &MetadataImage) -> Return {
    let voters: Vec<usize> = image.voters().keys().map(|id| id.0 as usize).collect();
    let list: Vec<String> = voters.iter().map(|id| format!("{id}@{}", peer_address(*id))).collect();

    Return::Join([
        ("quipu.voters", list.join(",")),
        ("quipu.join", peer_address(voters[0])),
        ("quipu.peer.listen", peer_address(broker.0 as usize)),
    ])
}
