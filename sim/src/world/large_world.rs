//! A world for `quipu-sim scale`, which steers it from outside and asks what its brokers have done.

use std::ops::{Deref, DerefMut};

use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::BrokerId;

use super::World;
use super::client_process::User;
use super::clock::Clock;
use super::meter::Meter;
use crate::plan::{Deeds, Plan};

/// A world without state claims, whose disks never lose power. Both would not fit into memory.
pub(crate) struct LargeWorld(World);

impl LargeWorld {
    pub(crate) fn new(plan: Plan) -> LargeWorld {
        let mut world = World::new(plan, false);
        world.watch.switch_off();
        world.servers.iter().for_each(|server| server.disk.keep_power());

        LargeWorld(world)
    }

    /// Returns the work of each broker so far.
    pub(crate) fn meters(&self) -> Vec<Meter> {
        self.0.servers.iter().map(|server| server.meter).collect()
    }

    /// Returns the number of streams that each broker has to and from others.
    pub(crate) fn connections(&self) -> Vec<usize> {
        self.0.servers.iter().map(|server| server.connections()).collect()
    }

    /// Returns the index of the active controller, and its metadata.
    pub(crate) fn controller(&self) -> Option<(usize, &MetadataImage)> {
        let broker = self.0.servers.active_controller()?;
        Some((broker.me().id.0 as usize - 1, broker.image()))
    }

    /// Returns whether each partition that has a replica on a running broker is led by one that
    /// knows it.
    pub(crate) fn are_all_led(&self) -> bool {
        let Some((_, image)) = self.controller() else { return false };
        let broker = |id: BrokerId| self.0.servers[id.0 as usize - 1].broker();

        image.partitions_after(None).all(|(log, state)| {
            state.leader.and_then(broker).is_some_and(|leader| leader.leads(log))
                || state.replicas.iter().all(|id| broker(*id).is_none())
        })
    }

    /// Starts a client that the plan does not have.
    pub(crate) fn add_client(&mut self, does: Deeds) {
        let user = self.0.users.len();
        let clock = Clock { started_at: 0, drift_ppm: 0, off_ms: 0 };
        let age_ms = self.0.plan.metadata_max_age_ms;

        self.0.users.push(User::new(user, self.0.rng.bits(), clock, does.workload(), age_ms));
        self.0.with_user(user, |user, outside| user.start(outside));
    }

    /// Kills a broker, or stops it in order. It is started again after `down_ms`.
    pub(crate) fn take_down(&mut self, server: usize, is_orderly: bool, down_ms: u64) {
        if !is_orderly {
            return self.0.kill(server, false, down_ms);
        }

        self.0.crashes[server] = Some((false, down_ms));
        self.0.with_server(server, |server, around| server.stop(around));
    }
}

impl Deref for LargeWorld {
    type Target = World;

    fn deref(&self) -> &World {
        &self.0
    }
}

impl DerefMut for LargeWorld {
    fn deref_mut(&mut self) -> &mut World {
        &mut self.0
    }
}
