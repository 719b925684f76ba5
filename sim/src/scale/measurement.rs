//! Takes one large cluster through its life, and measures each part of it.

use std::time::Instant;

use quipu_metadata::cluster::image::MetadataImage;

use super::worlds::{RACKS, Size};
use crate::world::large_world::LargeWorld;
use crate::world::meter::Meter;

/// How long the cluster is measured at rest, in milliseconds. It covers a round of the balancer.
const REST_MS: u64 = 15_000;
/// For how long no replica may have moved before that. The balancer waits for an interval, and then
/// for its next round.
const QUIET_MS: u64 = 30_000;
/// The time between two comparisons of the replicas.
const LOOK_MS: u64 = 2_000;
/// How long lost brokers stay away.
const AWAY_MS: u64 = 4_000;
/// How long any part may take, in simulated milliseconds.
const PATIENCE_MS: u64 = 120_000;
/// How many brokers are restarted in turn.
const RESTARTS: usize = 3;

/// One measured value.
pub(super) struct Figure {
    pub(super) name: String,
    pub(super) value: f64,
    /// Whether it must not grow with the cluster.
    pub(super) is_per_broker: bool,
}

/// A world, and its figures so far.
struct Life {
    size: Size,
    world: LargeWorld,
    figures: Vec<Figure>,
}

/// Returns the figures of a world.
///
/// # Errors
/// A part of its life does not end.
pub(super) fn measure(size: Size) -> Result<Vec<Figure>, String> {
    let mut life = Life { size, world: LargeWorld::new(size.plan()), figures: Vec::new() };

    life.form()?;
    life.even_out()?;
    life.rest()?;
    life.restart_in_turn()?;
    life.lose("one broker", &[size.brokers - 1])?;
    life.lose("the controller", &[life.controller()?])?;
    life.lose("a third", &Vec::from_iter((RACKS - 1..size.brokers).step_by(RACKS)))?;

    life.add("memory: most of the simulation, MiB", peak_memory_mib(), false);
    Ok(life.figures)
}

impl Life {
    fn form(&mut self) -> Result<(), String> {
        let Size { brokers, .. } = self.size;
        let are_active = |image: &MetadataImage| {
            image.brokers().keys().filter(|id| image.is_active(**id)).count() == brokers
        };

        let ms = self
            .run_until("forming", |world| world.controller().is_some_and(|it| are_active(it.1)))?;
        self.add("start: until all brokers are active, ms", ms, false);

        self.world.add_client(self.size.operator());
        let ms = self.run_until_whole()?;
        self.add("start: until all partitions are led, ms", ms, false);
        Ok(())
    }

    /// Lets the balancer even out the new topics, so that its moves count for no later part.
    fn even_out(&mut self) -> Result<(), String> {
        let began_ms = self.now_ms();
        let mut moved_ms = began_ms;

        while self.now_ms() < moved_ms + QUIET_MS {
            let layout = self.layout();
            self.run_for(LOOK_MS);

            if self.layout() != layout {
                moved_ms = self.now_ms();
            }
            if moved_ms > began_ms + PATIENCE_MS {
                return Err(format!("replicas still move after {} s", PATIENCE_MS / 1_000));
            }
        }

        self.add("start: until the last move, ms", (moved_ms - began_ms) as f64, false);
        Ok(())
    }

    fn rest(&mut self) -> Result<(), String> {
        let controller = self.controller()?;
        let before = self.world.meters();
        let began = Instant::now();
        self.run_for(REST_MS);

        let seconds = REST_MS as f64 / 1_000.0;
        let took_ms = began.elapsed().as_secs_f64() * 1_000.0;
        let brokers = self.size.brokers as f64;
        let (of_controller, of_all) = self.work_since(&before, controller);
        self.add_work("at rest, a second: controller", of_controller, seconds, false);
        self.add_work("at rest, a second: each broker", of_all, seconds * brokers, true);
        self.add("at rest, a second: each broker, real ms", took_ms / seconds / brokers, false);

        let connections = self.world.connections();
        let average = connections.iter().sum::<usize>() as f64 / brokers;
        self.add("connections: controller", connections[controller] as f64, false);
        self.add("connections: each broker", average, true);
        self.add("memory: each broker with its disk, MiB", peak_memory_mib() / brokers, false);
        Ok(())
    }

    fn restart_in_turn(&mut self) -> Result<(), String> {
        let before = self.world.meters();
        let layout = self.layout();
        let mut total_ms = 0.0;

        for server in RACKS..RACKS + RESTARTS {
            let starts = self.world.restarts();
            self.world.take_down(server, true, 1);
            total_ms += self.run_until("a restart", |world| world.restarts() > starts)?;
            total_ms += self.run_until_whole()?;
        }
        if self.layout() != layout {
            return Err("a rolling restart has moved replicas".into());
        }

        let (_, of_all) = self.work_since(&before, 0);
        let shares = (RESTARTS * self.size.brokers) as f64;
        self.add("one restart: until all are in sync, ms", total_ms / RESTARTS as f64, false);
        self.add_work("one restart: each broker", of_all, shares, true);
        Ok(())
    }

    /// Kills brokers, and starts them again.
    fn lose(&mut self, what: &str, servers: &[usize]) -> Result<(), String> {
        let back_at_ms = self.now_ms() + AWAY_MS;
        servers.iter().for_each(|server| self.world.take_down(*server, false, AWAY_MS));

        let ms = self.run_until("electing", LargeWorld::are_all_led)?;
        self.add(&format!("{what} lost: until all are led, ms"), ms, false);

        self.world.run_until(back_at_ms * 1_000);
        let ms = self.run_until_whole()?;
        self.add(&format!("{what} back: until all are in sync, ms"), ms, false);
        Ok(())
    }

    fn run_until_whole(&mut self) -> Result<f64, String> {
        let Size { brokers, partitions, .. } = self.size;
        let is_whole = |(_, image): (usize, &MetadataImage)| {
            image.partition_count() == partitions
                && image.brokers().keys().filter(|id| image.is_active(**id)).count() == brokers
                && image.partitions().all(|(.., state)| state.isr.len() == state.replicas.len())
        };

        self.run_until("catching up", |world| {
            world.controller().is_some_and(is_whole) && world.are_all_led()
        })
    }

    /// Returns the milliseconds until a condition holds. The steps grow with the wait, so the result
    /// is at most a twentieth too high.
    fn run_until(
        &mut self,
        what: &str,
        holds: impl Fn(&LargeWorld) -> bool,
    ) -> Result<f64, String> {
        let began_ms = self.now_ms();

        while !holds(&self.world) {
            let waited_ms = self.now_ms() - began_ms;
            if let Some(broken) = &self.world.watch.broken {
                return Err(format!("{} breaks: {}", broken.claim, broken.story));
            }
            if waited_ms > PATIENCE_MS {
                return Err(format!("{what} has not ended after {} s", PATIENCE_MS / 1_000));
            }
            self.run_for(1 + waited_ms / 20);
        }

        Ok((self.now_ms() - began_ms) as f64)
    }

    fn run_for(&mut self, ms: u64) {
        let until_ms = self.now_ms() + ms;
        self.world.run_until(until_ms * 1_000);
    }

    fn now_ms(&self) -> u64 {
        (self.world.seconds() * 1_000.0).ceil() as u64
    }

    fn controller(&self) -> Result<usize, String> {
        self.world.controller().map(|(at, _)| at).ok_or_else(|| "there is no controller".into())
    }

    /// Returns the replicas of all partitions, in one list.
    fn layout(&self) -> Vec<i32> {
        let partitions =
            self.world.controller().into_iter().flat_map(|(_, image)| image.partitions());
        partitions.flat_map(|(.., state)| &state.replicas).map(|id| id.0).collect()
    }

    /// Returns the work of one broker, and that of all.
    fn work_since(&self, before: &[Meter], one: usize) -> (Meter, Meter) {
        let now = self.world.meters();
        let mut all = Meter::default();
        now.iter().zip(before).for_each(|(now, before)| all += *now - *before);

        (now[one] - before[one], all)
    }

    fn add_work(&mut self, name: &str, work: Meter, shares: f64, is_per_broker: bool) {
        let Meter { steps, visits, messages, bytes } = work;

        for (unit, sum) in [
            ("steps", steps),
            ("replicas visited", visits),
            ("messages", messages),
            ("bytes sent", bytes),
        ] {
            self.add(&format!("{name}, {unit}"), sum as f64 / shares, is_per_broker);
        }
    }

    fn add(&mut self, name: &str, value: f64, is_per_broker: bool) {
        println!("  {name:<52}{value:>14.1}");
        self.figures.push(Figure { name: name.to_owned(), value, is_per_broker });
    }
}

/// Returns the most memory that this process has had, where Linux tells it, and otherwise 0.
fn peak_memory_mib() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));

    line.and_then(|it| it.trim_end_matches("kB").trim().parse().ok())
        .map_or(0.0, |kb: f64| kb / 1_024.0)
}
