//! Failover test: measures how long partitions have no leader after their leader was killed,
//! stopped or paused.
//!
//! The test measures what a client sees: the time from the signal to the first acknowledgement of a
//! record that was sent after it, and the longest time without an acknowledgement. Both are those
//! of the slowest partition that the broker led. During a clean shutdown, a broker still
//! acknowledges while it hands over its partitions, so there the second figure matters.

use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};

use crate::ack_tracker::Outage;
use crate::cluster::BROKERS;
use crate::failover_probe::FailoverProbe;
use crate::figures::Figures;
use crate::loaded_cluster::LoadedCluster;
use crate::view::View;

/// How long a broker is paused.
const PAUSE: Duration = Duration::from_secs(6);

/// The number of partitions that the probe writes to.
const PROBED_PARTITIONS: usize = 3;

/// The number of clean restarts to try until a suitable broker leads a partition.
const TRIES: usize = 8;

/// What happens to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    KillLeader,
    KillController,
    Stop,
    Pause,
}

const WAYS: [Way; 4] = [Way::KillLeader, Way::KillController, Way::Stop, Way::Pause];

/// The measurements of one way.
#[derive(Clone, Debug, Default)]
struct Row {
    next: Figures,
    silent: Figures,
    seen: Figures,
}

impl Way {
    fn name(self) -> &'static str {
        match self {
            Way::KillLeader => "kill -9, not the controller",
            Way::KillController => "kill -9, the controller",
            Way::Stop => "SIGTERM",
            Way::Pause => "SIGSTOP for 6 s",
        }
    }

    /// Returns the suitable brokers that lead partitions.
    fn victims(self, view: &View, topic: &str) -> Vec<i32> {
        let fits = |id: i32| match self {
            Way::KillLeader => id != view.controller,
            Way::KillController => id == view.controller,
            Way::Stop | Way::Pause => true,
        };
        BROKERS.into_iter().filter(|id| fits(*id) && !view.led_by(*id, topic).is_empty()).collect()
    }
}

/// Runs each way `rounds` times. Panics for the same reasons as the chaos test.
pub fn run(rounds: u64, seed: u64) {
    println!("failover: {rounds} rounds, seed {seed}");
    let mut loaded = LoadedCluster::start("failover", seed);
    let addresses = BROKERS.map(|id| loaded.cluster.address(id));
    let probe = FailoverProbe::start(&addresses, PROBED_PARTITIONS);
    let mut rows = vec![Row::default(); WAYS.len()];
    for round in 1..=rounds {
        let mut order = [0, 1, 2, 3];
        order.shuffle(&mut loaded.rng);
        for way in order {
            let stroke = Stroke { way: WAYS[way], round };
            stroke.fall(&mut loaded, &probe, &mut rows[way]);
        }
    }
    probe.end();
    loaded.finish("failover");
    report(&rows);
}

/// One way in one round.
struct Stroke {
    way: Way,
    round: u64,
}

impl Stroke {
    fn fall(&self, loaded: &mut LoadedCluster, probe: &FailoverProbe, row: &mut Row) {
        let name = self.way.name();
        let (victim, view) = victim(loaded, self.way);
        let [led, probed] =
            [&loaded.test_topic.topic, &probe.topic].map(|topic| view.led_by(victim, topic));
        loaded.load.ack_tracker.mark();
        self.strike(loaded, victim, &led, probe);
        let outages = loaded.over(name);
        let slowest =
            |what: fn(&Outage) -> Duration| led.iter().map(|one| what(&outages[*one])).max();
        let next = slowest(|outage| outage.answered.unwrap_or_default()).unwrap_or_default();
        let silent = slowest(|outage| outage.longest).unwrap_or_default();
        // `None` if the broker led none of the probe's partitions.
        let seen = probe.answered(&probed);
        let seen_text =
            seen.map_or("nothing".to_owned(), |seen| format!("{:.2} s", seen.as_secs_f64()));
        let next_s = next.as_secs_f64();
        let silent_s = silent.as_secs_f64();
        let round = self.round;
        println!(
            "failover: {round:3}: {name:<28} next after {next_s:.2} s, silent for {silent_s:.2} \
             s; the probe: {seen_text}"
        );
        row.next.push(next);
        row.silent.push(silent);
        row.seen.extend(seen);
    }

    fn strike(
        &self,
        loaded: &mut LoadedCluster,
        victim: i32,
        led: &[usize],
        probe: &FailoverProbe,
    ) {
        let name = self.way.name();
        match self.way {
            Way::KillLeader | Way::KillController => {
                loaded.cluster.broker(victim).kill();
                probe.mark();
                loaded.load.ack_tracker.only_from_here();
                loaded.answered(led, name);
                loaded.cluster.broker(victim).spawn();
            }
            Way::Stop => {
                let broker = loaded.cluster.broker(victim);
                broker.ask_to_stop();
                broker.wait_for_end();
                probe.mark();
                loaded.answered(led, name);
                loaded.cluster.broker(victim).spawn();
            }
            Way::Pause => {
                loaded.cluster.broker(victim).pause();
                probe.mark();
                loaded.load.ack_tracker.only_from_here();
                std::thread::sleep(PAUSE);
                loaded.cluster.broker(victim).resume();
                loaded.answered(led, name);
            }
        }
    }
}

/// Chooses the broker, and returns it with the current state of the cluster. If no suitable broker
/// leads a partition, a clean restart of another broker moves the leaders.
fn victim(loaded: &mut LoadedCluster, way: Way) -> (i32, View) {
    for _ in 0..TRIES {
        let view = loaded.calm();
        if let Some(victim) = way.victims(&view, &loaded.test_topic.topic).choose(&mut loaded.rng) {
            return (*victim, view);
        }
        let leaders =
            BROKERS.into_iter().filter(|id| !view.led_by(*id, &loaded.test_topic.topic).is_empty());
        let leaders: Vec<i32> = leaders.collect();
        let leader = *leaders.choose(&mut loaded.rng).expect("somebody leads");
        let broker = loaded.cluster.broker(leader);
        broker.ask_to_stop();
        broker.wait_for_end();
        broker.spawn();
    }
    panic!("{}: nobody of that kind leads a partition after {TRIES} restarts", way.name());
}

fn report(rows: &[Row]) {
    println!(
        "\n{:<29}{:>6}{:>20}{:>10}{:>10}{:>14}{:>10}{:>10}{:>14}{:>10}{:>10}",
        "",
        "count",
        "next ack: median",
        "p95",
        "max",
        "silent",
        "p95",
        "max",
        "probe",
        "p95",
        "max"
    );
    for (way, row) in WAYS.iter().zip(rows) {
        let [next, next_95, next_max] = [50, 95, 100].map(|percent| row.next.seconds(percent));
        let [silent, silent_95, silent_max] =
            [50, 95, 100].map(|percent| row.silent.seconds(percent));
        let [seen, seen_95, seen_max] = [50, 95, 100].map(|percent| row.seen.seconds(percent));
        println!(
            "{:<29}{:>6}{next:>20}{next_95:>10}{next_max:>10}{silent:>14}{silent_95:>10}{silent_max:>10}{seen:>14}{seen_95:>10}{seen_max:>10}",
            way.name(),
            row.next.count()
        );
    }
    println!(
        "of the slowest partition that the broker led: from the signal to the first \
         acknowledgement of a record sent after it; longest time without any; the first again as \
         a client sees it that has no backoff, after the end of who stopped in order\n"
    );
}
