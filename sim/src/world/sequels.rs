//! T10, T11 and T14: a second cluster on the backups or on a restore of the first, with the same load.
//!
//! It runs in a world of its own, without faults and with a copy of the bucket. No other claim looks at it.

use quipu_base::config::remote::UPLOAD_INTERVAL;
use quipu_client::TopicPartition;
use quipu_core::broker::Broker;
use quipu_protocol::ids::Offset;
use quipu_protocol::time::{Instant, Timestamp};
use quipu_remote::restore::RestoreOptions;
use quipu_remote::restore::take_over::PendingTakeOver;
use quipu_storage::remote::keys::Named as Key;

use super::address::peer_address;
use super::bucket_operator::{self, Backup, Machine};
use super::event::Event;
use super::event_queue::Moment;
use super::network::Weather;
use super::tiering::{clock_spread_ms, restore_options};
use super::{LOOK, Phase, World};
use crate::bucket::{BucketFaults, SimBucket};
use crate::claims::Verdict;
use crate::claims::load::Named;
use crate::claims::tiering::restore::Restored;
use crate::claims::tiering::{COPY_ONLY_READS, LIVE_OWNER_STAYS, RESTORED_GOES_ON, one_owner};
use crate::history::{COMPACTED, Fate, FinalLog};
use crate::plan::bucket::{Rehearsal, Sequel};
use crate::plan::mistake::CopyKind;
use crate::plan::{Deeds, Plan, ServerPlan, UserPlan};
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::transactional_processor::COMPACTED_LEDGER;

/// How long a second cluster has the load at most, and how many events that may take.
const LOAD: Moment = 8_000_000;
const LOAD_EVENTS: u64 = 6_000;
/// How long it may take to come to rest.
const PATIENCE: Moment = 300_000_000;
/// How long a copy may take to serve.
const STARTS_IN: Moment = 60_000_000;
/// How long an owner may take to notice a manifest of another cluster.
const NOTICES_IN: Moment = 12_000_000;

/// The configs that belong to one machine, or to the old cluster.
const NOT_RESTORED: [&str; 10] = [
    "node.id",
    "cordoned.log.dirs",
    "log.dirs",
    "process.roles",
    "broker.rack",
    "quipu.voters",
    "quipu.join",
    "quipu.peer.listen",
    "quipu.balancer",
    UPLOAD_INTERVAL,
];

/// Runs the second cluster of the plan, if the first has lost nothing.
pub(super) fn run(first: &mut World) {
    let is_whole =
        !first.history.has_losses() && !first.history.lost_metadata && first.watch.broken.is_none();
    let sequel = first.plan.bucket.as_ref().and_then(|bucket| bucket.sequel).filter(|_| is_whole);
    let Some((sequel, catalog)) = sequel.zip(first.watch.catalog.as_ref()) else { return };
    let bucket = catalog.bucket.copy();

    match sequel {
        Sequel::Drill(kind) => {
            let verdict = drill(first, &bucket, kind);
            judge(first, COPY_ONLY_READS, verdict);
        }
        Sequel::Restore { takes_over, goes_back, rehearsal } => {
            let Some(second) = go_on_restored(first, bucket, takes_over, goes_back) else { return };
            judge(first, RESTORED_GOES_ON, Some(second.as_ref().map(drop).map_err(String::clone)));

            let verdict =
                second.ok().zip(rehearsal).and_then(|(mut owner, it)| rehearse(&mut owner, it));
            judge(first, LIVE_OWNER_STAYS, verdict);
        }
    }
}

fn judge(first: &mut World, claim: Named, verdict: Option<Verdict>) {
    if let Some(verdict) = verdict {
        first.watch.applied.insert(claim.0);
        first.watch.check(claim, verdict);
    }
}

/// Tries to take the bucket from a cluster whose clients have ended.
fn rehearse(owner: &mut World, rehearsal: Rehearsal) -> Option<Verdict> {
    let bucket = owner.servers[0].bucket.clone();
    let catalog = owner.servers.newest()?.image().remote();
    let before = catalog.owner.filter(|_| catalog.store.stored.is_some())?;

    match rehearsal {
        Rehearsal::Restore => restore_beside(owner, &bucket)?,
        Rehearsal::Clone => clone_beside(owner, &bucket)?,
    }
    Some(one_owner::check(&bucket, before, owner.servers.newest()?.image().remote()))
}

fn restore_beside(owner: &mut World, bucket: &SimBucket) -> Option<()> {
    // The operator's clock has nothing to do with those of the brokers.
    let options =
        RestoreOptions { takes_over: true, token: 1, ..restore_options(Timestamp(i64::MAX / 2)) };
    let mut pending = PendingTakeOver::begin(bucket, &options).ok()?;

    run_while(owner, PATIENCE, |it| {
        matches!(pending.advance(bucket, || Instant(it.queue.now())), Ok(Some(_)))
    })
    .then_some(())
}

fn clone_beside(owner: &mut World, bucket: &SimBucket) -> Option<()> {
    let Backup { machines, .. } = Backup::of(&owner.plan, &owner.servers)?;
    let mut clone = copy_on(owner, machines, bucket, CopyKind::Snapshot);
    clone.phase = Phase::Rest;

    // It ends once the clone has written, or its take-over has ended in one way or the other.
    let mut has_asked = false;
    let stored = owner.servers.newest()?.image().remote().store.stored.as_ref().map(|it| it.id);
    run_while(&mut clone, PATIENCE, |it| {
        run_while(owner, LOOK, |_| true);
        let Some(store) = it.servers.newest().map(|it| &it.image().remote().store) else {
            return true;
        };

        let is_asking = store.ordered_take_over().is_some();
        let goes_on =
            if has_asked { is_asking } else { store.stored.as_ref().map(|it| it.id) <= stored };
        has_asked |= is_asking;

        if !has_asked {
            bucket_operator::follow_advice(it);
        }
        goes_on
    });

    run_while(owner, NOTICES_IN, |_| true);
    Some(())
}

/// Returns a world that starts on copies of these disks.
fn copy_on(original: &World, machines: Vec<Machine>, bucket: &SimBucket, kind: CopyKind) -> World {
    let configs = machines.iter().map(|(_, configs)| configs.clone()).collect();
    let mut copy = second_world(original, configs, bucket);

    for (server, (disk, _)) in copy.servers.iter_mut().zip(machines) {
        disk.calm();
        disk.set_room(None);
        server.disk = disk;
        server.flags.restored = kind == CopyKind::DeclaredSnapshot;
        if kind == CopyKind::Files {
            server.disk.renew_identities();
        }
    }
    copy
}

fn drill(first: &mut World, bucket: &SimBucket, kind: CopyKind) -> Option<Verdict> {
    let backup = first.bucket_operator.backup.take();
    let Backup { machines, metadata_end } =
        backup.or_else(|| Backup::of(&first.plan, &first.servers))?;
    let owner = first.servers.newest()?.image().remote().owner?;
    let keys = bucket.keys();

    // Only a later manifest gives a silent copy away.
    let is_later = |key: &String| matches!(owner.parse(key), Some(Key::Manifest(id)) if id.number > metadata_end);
    if kind == CopyKind::Snapshot && !keys.iter().any(is_later) {
        return None;
    }

    let mut copy = copy_on(first, machines, bucket, kind);
    run_while(&mut copy, STARTS_IN, |it| it.servers.brokers().all(|broker| !broker.is_ready()));
    run_load(&mut copy);
    if let Some(key) = bucket
        .keys()
        .iter()
        .chain(&keys)
        .find(|key| !keys.contains(key) || bucket.object(key).is_none())
    {
        return Some(Err(format!("the copy has written or deleted {key}")));
    }

    let store_of =
        |world: &World| world.servers.newest().map(|it| it.image().remote().store.clone());
    store_of(&copy)?.read_only?;
    let is_owner = run_while(&mut copy, PATIENCE, |it| {
        bucket_operator::follow_advice(it);
        store_of(it).is_none_or(|store| store.read_only.is_some() || store.stored.is_none())
    });
    Some(match &copy.watch.broken {
        Some(broken) => Err(broken.story.clone()),
        None if is_owner => Ok(()),
        None => {
            Err(format!("the copy cannot take the bucket over: {:?}", store_of(&copy)?.read_only))
        }
    })
}

fn go_on_restored(
    first: &World,
    bucket: SimBucket,
    takes_over: bool,
    goes_back: bool,
) -> Option<Result<World, String>> {
    let now = first.servers.iter().map(|it| it.clock.at(first.queue.now()).wall).max()?;

    // The limits and quotas of that time would be inherited, and nobody would lift them.
    let has_limits = first.plan.servers.iter().any(|it| it.strict_limits.is_some())
        || first.plan.has_user(|does| matches!(does, Deeds::Secure(_)));
    let goes_back = goes_back && !has_limits;
    let until =
        first.bucket_operator.rehearsed.as_ref().filter(|_| goes_back).map(|point| point.at);
    let options = RestoreOptions { takes_over, until, token: 2, ..restore_options(now) };
    clock_spread_ms(&first.plan)?;

    let restored = Restored::from(&bucket, options, None).transpose()?;
    Some(restored.and_then(|restored| {
        let own =
            if takes_over { bucket.clone() } else { SimBucket::new(0, BucketFaults::default()) };
        let mut second = second_world(first, restored_configs(first), &own);
        second.servers[0].disk = restored.disk.clone();
        if restored.report.interval_ms > 0 {
            let inherited = vec![UPLOAD_INTERVAL.to_owned()];
            second.servers.iter_mut().for_each(|it| it.left_out_configs.clone_from(&inherited));
        }

        run_to_the_end(&mut second)?;
        for (of, log) in &second.history.logs {
            check_restored_log(first, &second, &restored, of, log)
                .map_err(|why| format!("{of}: {why}"))?;
        }
        check_left_out(first, &restored, &bucket)?;

        let now = second.servers[0].clock.at(second.queue.now()).wall;
        match Restored::from(&own, restore_options(now), None)?.map(|again| again.report) {
            Some(report) if !report.is_intact() => {
                Err(format!("its own restore lacks records: {report:?}"))
            }
            _ => Ok(second),
        }
    }))
}

/// Returns the configs of the restored broker, and of those that join it.
fn restored_configs(first: &World) -> Vec<Vec<(String, String)>> {
    let mut common = first.plan.servers[0].configs.clone();
    common.retain(|(name, _)| !NOT_RESTORED.iter().any(|it| name.starts_with(it)));

    let own = |id: usize| match id {
        _ if first.servers.len() == 1 => Vec::new(),
        1 => vec![("quipu.voters", format!("1@{}", peer_address(1)))],
        _ => vec![
            ("node.id", id.to_string()),
            ("quipu.voters", format!("1@{}", peer_address(1))),
            ("quipu.join", peer_address(1)),
            ("quipu.peer.listen", peer_address(id)),
        ],
    };
    let all = |id| {
        common
            .iter()
            .cloned()
            .chain(own(id).into_iter().map(|(name, value)| (name.to_owned(), value)))
            .collect()
    };
    (1..=first.servers.len()).map(all).collect()
}

/// Checks that a log has the restored records, and then the new ones that were acknowledged.
fn check_restored_log(
    first: &World,
    second: &World,
    restored: &Restored,
    of: &TopicPartition,
    log: &FinalLog,
) -> Verdict {
    let offsets = restored.logs.get(of).map_or(0..0, |it| it.offsets.clone());
    let is_compacted = [COMPACTED, COMPACTED_LEDGER].contains(&&*of.topic);
    let Some(old) = first.history.logs.get(of).filter(|_| !is_compacted) else {
        return Ok(());
    };

    let sets_retention = first
        .plan
        .servers
        .iter()
        .flat_map(|it| &it.configs)
        .any(|(name, _)| name.starts_with("log.retention"));
    if first.history.keeps.contains(&*of.topic) && !sets_retention && log.start != offsets.start {
        return Err(format!("it starts at {}, and was restored with {offsets:?}", log.start));
    }

    let common = log.start.max(old.start)..offsets.end;
    let within = |log: &FinalLog| -> Vec<_> {
        log.records.iter().filter(|it| common.contains(&it.0)).copied().collect()
    };
    if within(log) != within(old) {
        return Err(format!("it has other records in {common:?}"));
    }

    let new = (0..).zip(&second.history.sends).skip(first.history.sends.len());
    for (number, sent) in new.filter(|(_, sent)| sent.partition == *of && sent.acks == -1) {
        if let Fate::Done(Some(offset)) = sent.fate
            && (offset < offsets.end
                || offset >= log.start
                    && !log.records.iter().any(|it| (it.0, it.1) == (offset, number)))
        {
            return Err(format!("it lacks {sent:?}, and was restored with {offsets:?}"));
        }
    }
    Ok(())
}

/// Checks that the objects are still there which have records beyond the restored ones.
fn check_left_out(first: &World, restored: &Restored, bucket: &SimBucket) -> Verdict {
    let Some(catalog) = first.watch.catalog.as_ref().map(|it| &it.newest) else { return Ok(()) };

    for (log, remote) in catalog.logs() {
        let end = restored.logs.values().find(|it| it.id == *log).map_or(0, |it| it.offsets.end);
        let later = remote.segments.after(Offset(end)).filter_map(|it| catalog.object(*log, it));

        if let Some(key) = later.map(|it| it.key()).find(|key| bucket.object(key).is_none()) {
            return Err(format!("{key} is deleted, and the restore has ended at {end}"));
        }
    }
    Ok(())
}

/// Returns a world that begins now, with these brokers and the ordinary clients of this one.
fn second_world(first: &World, configs: Vec<Vec<(String, String)>>, bucket: &SimBucket) -> World {
    let now = first.queue.now();
    let ahead_ms = first
        .servers
        .iter()
        .map(|it| it.clock.at(now).wall.0 - it.clock.at(0).wall.0 + it.clock.off_ms)
        .max()
        .unwrap_or(0);

    let user = |user: &UserPlan| {
        let does = match user.does.clone() {
            Deeds::Operate(plan) => Deeds::Operate(TopicOperatorPlan { every_ms: 0, ..plan }),
            does @ (Deeds::Produce(_)
            | Deeds::Read(_)
            | Deeds::Join(_)
            | Deeds::Process(_)
            | Deeds::ReadCommitted(_)
            | Deeds::Share(_)) => does,
            _ => return None,
        };
        Some(UserPlan { drift_ppm: 0, off_ms: ahead_ms, does, login: None })
    };
    let plan = Plan {
        load_ms: u64::MAX / 2_000,
        tides: Vec::new(),
        servers: configs.into_iter().map(|it| ServerPlan::new(it, (0, ahead_ms), None)).collect(),
        users: first.plan.users.iter().filter_map(user).collect(),
        weather: Weather::FAIR,
        faults: Vec::new(),
        power_loss_at_end: false,
        echoes_per_mille: 0,
        bucket: None,
        salvages: false,
        ..first.plan.clone()
    };

    let mut world = World::new(plan, first.watch.trace.is_aloud());
    world.watch.switch_off();
    world.balancer = None;
    world.history.sends.clone_from(&first.history.sends);
    world.history.prints.clone_from(&first.history.prints);

    for server in world.servers.iter_mut() {
        server.bucket = bucket.clone();

        // Otherwise it would take the original's first run for its own.
        server.renew_entropy(&first.servers[0]);
    }

    world.watch.trace.say(0, || "a second cluster starts".to_owned());
    world.begin();
    world
}

fn run_load(world: &mut World) {
    let most = world.events + LOAD_EVENTS;
    run_while(world, LOAD, |it| it.events < most);
}

/// Runs the load, waits for the clients and for all replicas and voters, and reads everything.
fn run_to_the_end(world: &mut World) -> Verdict {
    let brokers = world.servers.len();
    let is_regrown = |broker: &Broker| {
        let image = broker.image();
        let regrowth = &image.safeguards().regrowth;

        regrowth.factors.values().all(|factor| *factor > brokers)
            && regrowth.voters == 0
            && image.voters().keys().count()
                >= image.brokers().keys().filter(|id| image.is_added_voter(**id)).count()
    };
    let is_restless = |it: &mut World| {
        it.restless().next().is_some() || !it.servers.newest().is_some_and(is_regrown)
    };

    run_load(world);
    world.phase = Phase::Rest;
    let mut has_ended = run_while(world, PATIENCE, is_restless);
    if has_ended {
        world.drain();
        has_ended = run_while(world, PATIENCE, is_restless);
    }

    world
        .users
        .iter_mut()
        .last()
        .into_iter()
        .for_each(|reader| reader.workload.hand_in(&mut world.history));
    match (&world.watch.broken, world.history.garbled.first()) {
        (Some(broken), _) => Err(broken.story.clone()),
        (_, Some(garbled)) => Err(garbled.clone()),
        _ if has_ended => Ok(()),
        _ => {
            let regrowth = world.servers.newest().map(|it| &it.image().safeguards().regrowth);
            Err(format!("{}; {regrowth:?}", world.waiting().join("; ")))
        }
    }
}

/// Handles events as long as a condition holds, for some time at most. Returns whether it has ended.
fn run_while(world: &mut World, most: Moment, mut goes_on: impl FnMut(&mut World) -> bool) -> bool {
    let end = world.queue.now() + most;

    while world.queue.now() < end && world.watch.broken.is_none() {
        world.queue.plan_in(LOOK, Event::Look);

        while let Some(event) = world.queue.pop().filter(|event| !matches!(event, Event::Look)) {
            world.events += 1;
            world.happen(event);
        }
        if !goes_on(world) {
            return true;
        }
    }
    false
}
