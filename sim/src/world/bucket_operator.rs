//! What operators and faults do to the bucket of a running cluster.

use quipu_base::config::remote::{COMMAND, GIVE_UP, TAKE_OVER};
use quipu_core::broker::Broker;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::resource_type::{BROKER, TOPIC};

use super::event_queue::Moment;
use super::servers::Servers;
use super::tiering::clock_spread_ms;
use super::{Phase, World};
use crate::claims::tiering::until::PointInTime;
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::plan::Plan;
use crate::plan::bucket::BucketDeed;

/// The time after which an operator repeats a command, in microseconds.
const REPEATS_AFTER: Moment = 5_000_000;

/// What the operator of a bucket remembers.
#[derive(Default)]
pub(super) struct BucketOperator {
    /// The moment of the last rehearsal, if the clocks allow a restore until then.
    pub(super) rehearsed: Option<PointInTime>,
    pub(super) backup: Option<Backup>,
    next_command: Moment,
}

/// The disk and the configs of a broker.
pub(super) type Machine = (SimDisk, Vec<(String, String)>);

/// The disks and configs of all brokers at one moment.
pub(super) struct Backup {
    pub(super) machines: Vec<Machine>,
    /// The end of the longest metadata log.
    pub(super) metadata_end: Offset,
}

impl Backup {
    /// Backs up a cluster whose brokers all run, each on one intact disk.
    pub(super) fn of(plan: &Plan, servers: &Servers) -> Option<Backup> {
        let has_one_disk =
            plan.servers.iter().flat_map(|it| &it.configs).all(|(name, _)| name != "log.dirs");
        let ends = servers.iter().map(|it| Some(it.broker()?.log(LogId::METADATA)?.end()));
        let metadata_end = ends.collect::<Option<Vec<Offset>>>()?.into_iter().max()?;
        let machines = servers.iter().map(|it| (it.disk.fork(), it.configs.clone())).collect();

        (has_one_disk && !plan.damages()).then_some(Backup { machines, metadata_end })
    }
}

/// Carries out a deed of the plan.
pub(super) fn do_deed(world: &mut World, index: usize) {
    let Some(bucket) = world.plan.bucket.as_ref().filter(|_| world.phase == Phase::Load) else {
        return;
    };

    match bucket.deeds[index].1.clone() {
        BucketDeed::Switch(topic, configs) => {
            sometimes("bucket: tiering is switched");
            alter(world, TOPIC, topic, configs)
        }
        BucketDeed::LoseObject => lose_object(world),
        BucketDeed::TakeOver => command(world, TAKE_OVER),
        BucketDeed::BackUp => {
            world.bucket_operator.backup = Backup::of(&world.plan, &world.servers)
        }
    }
}

/// Does what health advises: takes the bucket over, and in the end gives up what that has left out.
pub(super) fn follow_advice(world: &mut World) {
    let Some(broker) =
        world.servers.newest().filter(|_| world.queue.now() >= world.bucket_operator.next_command)
    else {
        return;
    };
    let store = &broker.image().remote().store;

    let is_fenced = || {
        let mut problems = broker.summary().remote_problems.into_iter();
        world.history.lost_metadata && problems.any(|it| it.contains("`quipu bucket take-over`"))
    };

    if store.read_only.map_or_else(is_fenced, |_| store.ordered_take_over().is_none()) {
        sometimes("bucket: an operator ends read-only");
        command(world, TAKE_OVER);
    } else if !store.forks.is_empty()
        && store.read_only.is_none()
        && world.phase == Phase::Drain
        && !world.history.lost_metadata
    {
        command(world, GIVE_UP);
    }
}

fn command(world: &mut World, command: &str) {
    world.bucket_operator.next_command = world.queue.now() + REPEATS_AFTER;
    alter(world, BROKER, String::new(), vec![(COMMAND.to_owned(), command.to_owned())]);
}

fn alter(
    world: &mut World,
    resource_type: i8,
    resource_name: String,
    configs: Vec<(String, String)>,
) {
    let now = world.queue.now();
    let decides = |broker: &Broker| {
        broker.is_ready() && (world.servers.len() == 1 || broker.summary().is_controller())
    };
    let Some(server) = world
        .servers
        .iter()
        .position(|it| it.paused_until <= now && it.broker().is_some_and(decides))
    else {
        return;
    };
    world.watch.trace.say(now, || format!("an operator sets {configs:?} of '{resource_name}'"));

    let set = |(name, value)| AlterableConfig { name, config_operation: 0, value: Some(value) };
    let configs = configs.into_iter().map(set).collect();
    let resources = vec![AlterConfigsResource { resource_type, resource_name, configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };

    world.with_server(server, |server, around| server.submit(around, request.into()));
}

/// Removes an object, unless another fault may destroy the other copies of its records.
fn lose_object(world: &mut World) {
    let now = world.queue.now();
    let is_safe = !world.plan.damages()
        && !world.watch.damaged.contains(&true)
        && clock_spread_ms(&world.plan).is_some();
    let Some(catalog) = world.watch.catalog.as_mut().filter(|_| is_safe) else { return };

    let earliest =
        world.servers.iter().map(|server| server.clock.at(now).wall).min().unwrap_or_default();
    let task_ms = world.plan.config("remote.log.manager.task.interval.ms", 0);
    let spare = catalog.spare_objects(Timestamp(earliest.0 - task_ms));
    let Some(key) = spare.get(world.rng.below(spare.len().max(1) as u64) as usize) else {
        return;
    };

    sometimes("bucket: an object is lost");
    catalog.bucket.remove(key);
    catalog.lost.insert(key.clone());
    world.watch.trace.say(now, || format!("the bucket loses {key}"));
}
