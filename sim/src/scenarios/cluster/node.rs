//! A machine of a scenario: its disk, its clock, and the broker's process on it.

use std::sync::Arc;

use quipu_base::caller::Client;
use quipu_base::config::BrokerConfig;
use quipu_core::broker::Broker;
use quipu_membership::StartOptions;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_protocol::ids::WriteSequence;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_storage::compaction::cleaner::Cleaner;
use quipu_storage::ops::{Recovered, StoreOp};
use quipu_storage::{FreshIdentity, Store, StoreOptions};

use crate::disk::SimDisk;
use crate::plan::settings;
use crate::scenarios::SHORT_PRODUCER_IDS;
use crate::scene::Scene;

/// The wall clock at the beginning of a scenario, in milliseconds since 1970.
const BEGAN_MS: i64 = 1_800_000_000_000;

/// A machine.
pub(super) struct Node {
    /// Its number, from 0.
    pub(super) at: usize,
    pub(super) disk: SimDisk,
    /// The time since the scenario began, by its own clock, in microseconds.
    pub(super) us: u64,
    pub(super) process: Option<Process>,
    /// True if its disk works only when a line tells it to.
    pub(super) is_stalled: bool,
    /// How often its disk was emptied. Each time, the data directory gets another id.
    pub(super) wipes: u8,
    lives: u64,
    /// Its own configs. If a name occurs more than once, the last value counts.
    pub(super) own: Vec<(String, String)>,
    /// How many steps its brokers have taken.
    pub(super) turn: u64,
    /// How far its wall clock is ahead, in milliseconds.
    pub(super) ahead_ms: i64,
    /// The feature level that its release supports.
    pub(super) supports: FeatureLevel,
    /// Grows with each run and each new directory id. The broker then greets the others again.
    pub(super) face: u64,
}

/// The broker's process.
pub(super) struct Process {
    pub(super) broker: Broker,
    pub(super) store: Store<SimDisk>,
    pub(super) cleaner: Cleaner<SimDisk>,
    pub(super) queue: Vec<(WriteSequence, StoreOp)>,
    pub(super) is_stopped: bool,
    /// The id of its cluster, once the broker knows it.
    pub(super) cluster: Option<String>,
}

impl Node {
    /// Returns a machine with an empty disk.
    pub(super) fn new(at: usize) -> Node {
        Node {
            at,
            disk: SimDisk::new(at as u64 + 1),
            us: 0,
            process: None,
            is_stalled: false,
            wipes: 0,
            lives: 0,
            own: Vec::new(),
            turn: 0,
            ahead_ms: 0,
            supports: FeatureLevel::NEWEST,
            face: 0,
        }
    }

    /// Returns what its clocks show. They need not agree with those of other machines.
    pub(super) fn now(&self) -> Now {
        let mono = Instant(1_000_000 + self.us);
        Now { mono, wall: Timestamp(BEGAN_MS + (self.us / 1000) as i64 + self.ahead_ms) }
    }

    /// Returns the broker, if its process runs.
    pub(super) fn broker(&self) -> Option<&Broker> {
        self.process.as_ref().map(|process| &process.broker)
    }

    /// Returns in how many microseconds the broker wants to be woken.
    pub(super) fn due_in(&self) -> Option<u64> {
        let wake = self.broker()?.next_wake()?;
        Some(wake.0.saturating_sub(self.now().mono.0))
    }

    /// Opens the data directory for a broker with these configs. The error says in words why it
    /// cannot be opened.
    pub(super) fn open(
        &self,
        configs: &[(String, String)],
    ) -> Result<(Store<SimDisk>, Recovered), String> {
        let mut directory_id = [self.at as u8 + 1; 16];
        directory_id[15] += self.wipes << 4;
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: "c2NlbmFyaW8tY2x1c3Rlcg".into(),
            node_id: self.at as i32 + 1,
            directory_id,
        };
        // A start would restore from the journal what a scenario has damaged.
        let options = StoreOptions { ahead_bytes: 0, ..StoreOptions::default() };
        self.disk.set_clock(self.now().wall);
        let opened = Store::open(self.disk.clone(), options, &fresh, self.now().wall);
        let (store, mut found) = opened.map_err(|why| why.to_string())?;
        // The disks of scenarios sync everything, or claims would rightly fail. A broker with
        // `quipu.durability=none` is told that its logs may have lost their ends, as it would be on
        // a disk that does not sync.
        let unsynced =
            |(name, value): &(String, String)| name == "quipu.durability" && value == "none";
        found.lost_tail |= !found.clean && configs.iter().any(unsynced);
        Ok((store, found))
    }

    /// Starts the broker's process with what was found on its disk.
    pub(super) fn begin(
        &mut self,
        configs: &[(String, String)],
        options: StartOptions,
        (store, found): (Store<SimDisk>, Recovered),
    ) {
        self.lives += 1;
        self.face += 1;
        // Any seed would do. With this one, no two runs draw the same random numbers.
        let seed = 1000 * (self.at as u64 + 1) + self.lives;
        let mut settings = settings(configs);
        settings.set(SHORT_PRODUCER_IDS.0, SHORT_PRODUCER_IDS.1).expect("a config");

        let broker = Broker::new(BrokerConfig::new(settings), seed, found);
        let broker = broker.supporting(self.supports).started_with(options);
        self.process = Some(Process {
            broker,
            cleaner: store.cleaner(),
            store,
            queue: Vec::new(),
            is_stopped: false,
            cluster: None,
        });
    }

    /// Returns the state that the claims look at.
    pub(super) fn scene(&self, damaged: bool) -> Option<Scene<'_>> {
        let (server, disk, now, turn) = (self.at, &self.disk, self.now(), self.turn);
        Some(Scene { server, broker: self.broker()?, disk, now, turn, damaged, written: &[] })
    }
}

/// Returns the client that sends the requests.
pub(super) fn client(at: usize) -> Arc<Client> {
    Arc::new(Client {
        client_id: "scenario".into(),
        host: "/10.0.0.9".into(),
        advertised: (format!("broker-{}", at + 1), 9092),
        ..Client::default()
    })
}
