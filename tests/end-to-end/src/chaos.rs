//! Chaos test: injects one fault after the other into a cluster under load, which must recover each
//! time.
//!
//! The faults: `kill -9` of a broker that leads partitions, of the active controller, or of all
//! three brokers at once; a broker that is paused for 10 s with its connections open; a clean
//! restart; a broker that is killed and loses its disk. A killed broker is started again either
//! soon or only after the others have taken over, as the seed decides. The cluster has recovered
//! when every broker is alive, in sync for all partitions, and a voter again.
//!
//! Acknowledgements are timed with librdkafka. The Java client and franz-go write and read at the
//! same time, with their default configs. Each client also copies a topic in transactions, exactly
//! once.

use std::time::{Duration, Instant};

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

use crate::cluster::BROKERS;
use crate::figures::Figures;
use crate::foreign::{Foreign, install};
use crate::loaded_cluster::LoadedCluster;
use crate::pipelines::Pipelines;
use crate::view::View;

/// How long a broker is paused. This is longer than `broker.session.timeout.ms`.
const PAUSE: Duration = Duration::from_secs(10);

/// The faults that are injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    KillLeader,
    KillController,
    Pause,
    Restart,
    KillAll,
    Wipe,
}

/// The measurements of one kind of fault.
#[derive(Clone, Debug, Default)]
struct Row {
    /// For each fault and partition, the longest time without an acknowledgement.
    silences: Figures,
    /// The time from the signal until every broker is back and in sync for all partitions.
    whole: Figures,
}

impl Fault {
    const ALL: [Fault; 6] = [
        Fault::KillLeader,
        Fault::KillController,
        Fault::Pause,
        Fault::Restart,
        Fault::KillAll,
        Fault::Wipe,
    ];

    fn name(self) -> &'static str {
        match self {
            Fault::KillLeader => "kill -9 of a leader",
            Fault::KillController => "kill -9 of the controller",
            Fault::Pause => "SIGSTOP for 10 s",
            Fault::Restart => "restart in order",
            Fault::KillAll => "kill -9 of all three",
            Fault::Wipe => "kill -9, disk emptied",
        }
    }
}

/// Injects one fault of each kind in random order, then random ones until `minutes` are over.
/// Panics if a record is lost, duplicated or reordered, if a reader resumes at a wrong offset, or
/// if the cluster does not recover.
pub fn run(minutes: u64, seed: u64) {
    println!("chaos: at least {minutes} minutes, seed {seed}");
    let installed = install();
    let mut loaded = LoadedCluster::start("chaos", seed);
    let mut foreign =
        Foreign::start(&loaded.test_topic.bootstrap, loaded.test_topic.partitions, &installed);
    let mut pipelines = Pipelines::start(&loaded.test_topic.bootstrap, &installed);
    let mut rows = vec![Row::default(); Fault::ALL.len()];
    let mut first = Fault::ALL;
    first.shuffle(&mut loaded.rng);
    for fault in first {
        strike(&mut loaded, fault, &mut rows);
        foreign.over();
        pipelines.faultless();
    }
    while loaded.elapsed() < Duration::from_secs(60 * minutes) {
        let fault = *Fault::ALL.choose(&mut loaded.rng).expect("there are faults");
        strike(&mut loaded, fault, &mut rows);
        foreign.over();
        pipelines.faultless();
    }
    foreign.finish();
    pipelines.finish();
    loaded.finish("chaos");
    report(&rows);
}

fn strike(loaded: &mut LoadedCluster, fault: Fault, rows: &mut [Row]) {
    let view = loaded.calm();
    let victims = victims(loaded, fault, &view);
    let at = loaded.elapsed().as_secs_f64();
    println!(
        "chaos: {at:6.1} s: {} ({victims:?}; the controller is {})",
        fault.name(),
        view.controller
    );
    loaded.load.ack_tracker.mark();
    let struck = Instant::now();
    inflict(loaded, fault, &victims);
    loaded.cluster.whole();
    let whole = struck.elapsed();
    let outages = loaded.over(fault.name());
    let worst = outages.iter().map(|outage| outage.longest).max().unwrap_or_default();
    println!(
        "chaos:           silent for {:.2} s at most, whole after {:.2} s",
        worst.as_secs_f64(),
        whole.as_secs_f64()
    );
    let row =
        &mut rows[Fault::ALL.iter().position(|known| *known == fault).expect("all are listed")];
    row.silences.extend(outages.iter().map(|outage| outage.longest));
    row.whole.push(whole);
}

/// Chooses the brokers that the fault hits.
fn victims(loaded: &mut LoadedCluster, fault: Fault, view: &View) -> Vec<i32> {
    let leads = |id: &i32| !view.led_by(*id, &loaded.test_topic.topic).is_empty();
    let among: Vec<i32> = match fault {
        Fault::KillAll => return BROKERS.to_vec(),
        Fault::KillController => vec![view.controller],
        Fault::KillLeader => BROKERS.iter().copied().filter(leads).collect(),
        Fault::Pause | Fault::Restart | Fault::Wipe => BROKERS.to_vec(),
    };
    vec![*among.choose(&mut loaded.rng).expect("somebody leads")]
}

/// Injects the fault, and starts or resumes the brokers again.
fn inflict(loaded: &mut LoadedCluster, fault: Fault, victims: &[i32]) {
    match fault {
        Fault::KillLeader | Fault::KillController | Fault::KillAll | Fault::Wipe => {
            victims.iter().for_each(|id| loaded.cluster.broker(*id).kill());
            loaded.load.ack_tracker.only_from_here();
            if fault == Fault::Wipe {
                loaded.cluster.empty(victims[0]);
            }
            stay_down(loaded, fault);
            victims.iter().for_each(|id| loaded.cluster.broker(*id).spawn());
        }
        Fault::Pause => {
            loaded.cluster.broker(victims[0]).pause();
            std::thread::sleep(PAUSE);
            loaded.cluster.broker(victims[0]).resume();
        }
        Fault::Restart => {
            let broker = loaded.cluster.broker(victims[0]);
            broker.ask_to_stop();
            broker.wait_for_end();
            broker.spawn();
        }
    }
}

/// Waits before killed brokers are started again: half of the time only for a moment, else until
/// the other brokers have taken over, if they can.
fn stay_down(loaded: &mut LoadedCluster, fault: Fault) {
    let moment = Duration::from_millis(loaded.rng.random_range(0..1_000));
    if fault != Fault::KillAll && loaded.rng.random_bool(0.5) {
        loaded.all_answered("while one is away");
    }
    std::thread::sleep(moment);
}

fn report(rows: &[Row]) {
    println!(
        "\n{:<27}{:>6}{:>11}{:>10}{:>11}{:>10}",
        "fault", "count", "silent", "worst", "whole", "worst"
    );
    for (fault, row) in Fault::ALL.iter().zip(rows) {
        let [silent, silent_worst] = [50, 100].map(|percent| row.silences.seconds(percent));
        let [whole, whole_worst] = [50, 100].map(|percent| row.whole.seconds(percent));
        println!(
            "{:<27}{:>6}{silent:>11}{silent_worst:>10}{whole:>11}{whole_worst:>10}",
            fault.name(),
            row.whole.count()
        );
    }
    println!(
        "silent: the longest time without an acknowledgement, of every partition; whole: from the \
         signal until all are in sync again; medians\n"
    );
}
