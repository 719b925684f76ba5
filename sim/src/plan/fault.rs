//! The faults of a plan, and how long they last.

use serde::{Deserialize, Serialize};

use super::mistake::Mistake;
use super::trigger::Trigger;
use crate::world::network::Weather;

/// A fault, and the time at which it strikes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FaultPlan {
    /// Its time, in milliseconds of true time.
    pub at_ms: u64,
    /// The fault.
    pub what: Fault,
}

/// A fault. Brokers and clients are given by their indexes, and times in milliseconds of true time.
#[allow(missing_docs, reason = "the fields say what they are, and each fault what they do")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Fault {
    /// A broker's process is killed. Written data survives.
    Kill { server: usize, down_ms: u64 },
    /// A broker's machine loses power. Data that was not synced may be lost.
    PowerLoss { server: usize, down_ms: u64 },
    /// A broker's machine stops during a disk operation, after `operations` more.
    CrashWriting { server: usize, operations: u64, power: bool, down_ms: u64 },
    /// A broker goes down, and its machine stops again after `operations` disk operations of its
    /// recovery. With `in_load`, the event simulator stops it when a coordinator loads its log
    /// instead.
    CrashRecovering {
        server: usize,
        operations: u64,
        #[serde(default)]
        in_load: bool,
        power: bool,
        down_ms: u64,
    },
    /// A broker's machine stops during its next checkpoint, after `operations` disk operations.
    /// With `syncs`, it stops during a sync, after `operations` more syncs.
    CrashCheckpointing {
        server: usize,
        operations: u64,
        #[serde(default)]
        syncs: bool,
        power: bool,
        down_ms: u64,
    },
    /// A broker is stopped in order, and started again.
    Stop { server: usize, down_ms: u64 },
    /// A broker's process is paused.
    Pause { server: usize, ms: u64 },
    /// The next sync of a broker's disk fails.
    FailSync {
        server: usize,
        down_ms: u64,
        /// Whether it is the next sync beside a lane, for which no round waits.
        #[serde(default)]
        is_early: bool,
    },
    /// A disk operation fails, after `operations` more.
    FailWrite { server: usize, operations: u64, down_ms: u64 },
    /// A disk has room for only `room` more bytes.
    Full { server: usize, room: u64, ms: u64 },
    /// A disk takes `times` times as long.
    SlowDisk { server: usize, times: u64, ms: u64 },
    /// Each step of a broker's log cleaner takes `step_ms` longer, so that logs change while they
    /// are compacted.
    SlowCleaner {
        server: usize,
        step_ms: u64,
        /// How long a finished segment that merges several waits until the broker takes it over.
        #[serde(default)]
        merge_ms: u64,
        ms: u64,
    },
    /// A disk does nothing for a while, and then everything. Nothing may be lost or answered twice;
    /// only time is lost.
    Stall { server: usize, ms: u64 },
    /// One in so many reads fails. The stored data is intact, so everything can be read in the end.
    /// Until then a broker may return errors or refuse to start. One that keeps running must
    /// recover by itself.
    FailReads { server: usize, one_in: u64, ms: u64 },
    /// No file can be opened, as when a process has reached its limit of open files.
    FailOpens { server: usize, ms: u64 },
    /// A stored bit flips.
    Flip { server: usize, draw: u64 },
    /// A bit flips in a committed record of a partition that the broker leads, while another
    /// replica is in sync.
    FlipRecord {
        server: usize,
        draw: u64,
        /// With this, the fault waits for a record above the recovery point, where recovery takes
        /// damage for an unfinished write. All brokers then lose power, for about this long.
        #[serde(default)]
        all_down_ms: Option<u64>,
    },
    /// All brokers are killed, and all replicas of a partition but one lose its last committed
    /// records. The broker with the intact one returns after `late_ms`.
    LoseTails { draw: u64, late_ms: u64 },
    /// A write, after `operations` more operations, reports success but is lost, or is written over
    /// something else. One disk cannot survive that. Records at and beyond it may be lost where the
    /// recovery point does not guarantee them, and everything else may be refused. But nothing
    /// wrong is ever served, and what is refused is refused for good or named.
    BetrayWrite { server: usize, operations: u64, elsewhere: bool },
    /// A broker's machine comes back, after `ms`, with the data that its disk had when the fault
    /// struck, like a restored backup. Records committed since then may be lost.
    /// Records committed before are there.
    RollBack {
        server: usize,
        ms: u64,
        down_ms: u64,
        /// Whether the operator forgets `--restored`, so that the broker cannot notice it.
        #[serde(default)]
        is_silent: bool,
    },
    /// A broker's machine comes back with an empty disk. All old data may be lost, and all new data
    /// must be right.
    Wipe { server: usize, down_ms: u64 },
    /// One of a broker's further disks has a fault, for `ms`. If that takes its directory offline, an
    /// operator restarts the broker some time later. The first disk, 0, can only be replaced.
    Volume { server: usize, volume: u32, how: VolumeFault, ms: u64 },
    /// No packets pass between a client and a broker, in one direction or both.
    Cut { user: usize, server: usize, up: bool, down: bool, ms: u64 },
    /// The connections between a client and a broker are reset. `tells` says whether the client and
    /// the broker learn of it.
    Reset { user: usize, server: usize, tells: (bool, bool) },
    /// The whole network has these latencies and losses.
    Storm { weather: Weather, ms: u64 },
    /// A broker's wall clock jumps.
    Jump { server: usize, by_ms: i64 },
    /// A client's process is killed and started again.
    KillUser { user: usize, down_ms: u64 },
    /// No packets pass between brokers in these directions. With `flaps_ms`, the partition begins
    /// and ends again and again, after about that time each.
    Part { shape: Shape, ways: Vec<(usize, usize)>, flaps_ms: u64, ms: u64 },
    /// The streams between two brokers are reset. `tells` says whether the side that dialled and
    /// the other side learn of it.
    ResetPeers { one: usize, other: usize, tells: (bool, bool) },
    /// Messages from one broker to another take this much longer.
    SlowPath { from: usize, to: usize, by_us: u64, ms: u64 },
    /// All brokers go down at once, each for about this time.
    AllDown { power: bool, down_ms: u64 },
    /// The leader of the metadata quorum at that time is struck.
    StrikeLeader { blow: Blow, ms: u64 },
    /// An operator makes a mistake, or acts at a bad moment.
    Mistake(Mistake),
    /// Another fault waits for the next trigger of a kind, and strikes `after_us` later. It counts
    /// brokers from the one that has triggered it: 0 is that broker, and 1 the next.
    Triggered { on: Trigger, after_us: u64, what: Box<Fault> },
}

/// What happens to one of several disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeFault {
    /// Every operation fails.
    Fails,
    /// It has no room.
    Full,
    /// It completes no write.
    Hangs,
    /// The broker goes down, and starts without it.
    Unmounted,
    /// The broker goes down, and is started with an empty one and the flag that says so.
    Replaced,
}

/// The pattern of a network partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Shape {
    /// Two groups that cannot reach each other.
    Halves,
    /// One broker that is cut off from all others, in one direction or both.
    Isolated,
    /// Two groups that can reach each other only through one broker that is in both.
    Bridge,
    /// A ring in which each broker can reach its neighbours only.
    Ring,
    /// Cuts in single directions.
    OneWay,
}

/// What happens to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Blow {
    /// Its process is killed.
    Kill,
    /// Its machine loses power.
    PowerLoss,
    /// Its process is paused.
    Pause,
    /// It is cut off in both directions.
    Isolate,
    /// Its messages do not arrive.
    Mute,
    /// It receives no messages.
    Deafen,
}

impl Fault {
    /// Returns its name in counts.
    pub fn name(&self) -> &'static str {
        match self {
            Fault::Kill { .. } => "kill",
            Fault::PowerLoss { .. } => "power loss",
            Fault::CrashWriting { .. } => "crash while writing",
            Fault::CrashRecovering { .. } => "crash while recovering",
            Fault::CrashCheckpointing { .. } => "crash while checkpointing",
            Fault::Stop { .. } => "orderly stop",
            Fault::Pause { .. } => "pause",
            Fault::FailSync { .. } => "failed sync",
            Fault::FailWrite { .. } => "failed write",
            Fault::Full { .. } => "full disk",
            Fault::SlowDisk { .. } => "slow disk",
            Fault::SlowCleaner { .. } => "slow cleaner",
            Fault::Stall { .. } => "stalled disk",
            Fault::FailReads { .. } => "failing reads",
            Fault::FailOpens { .. } => "failing opens",
            Fault::Flip { .. } | Fault::FlipRecord { .. } => "bit flip",
            Fault::BetrayWrite { elsewhere: false, .. } | Fault::LoseTails { .. } => "lost write",
            Fault::BetrayWrite { elsewhere: true, .. } => "misdirected write",
            Fault::RollBack { .. } => "older disk",
            Fault::Wipe { .. } => "wiped disk",
            Fault::Volume { how: VolumeFault::Fails, .. } => "one disk fails",
            Fault::Volume { how: VolumeFault::Full, .. } => "one disk is full",
            Fault::Volume { how: VolumeFault::Hangs, .. } => "one disk hangs",
            Fault::Volume { how: VolumeFault::Unmounted, .. } => "one disk is unmounted",
            Fault::Volume { how: VolumeFault::Replaced, .. } => "one disk is replaced",
            Fault::Cut { .. } => "cut",
            Fault::Reset { .. } => "reset",
            Fault::Storm { .. } => "storm",
            Fault::Jump { .. } => "clock jump",
            Fault::KillUser { .. } => "client killed",
            Fault::Part { flaps_ms: 1.., .. } => "partition that flaps",
            Fault::Part { shape: Shape::Halves, .. } => "partition in halves",
            Fault::Part { shape: Shape::Isolated, .. } => "broker isolated",
            Fault::Part { shape: Shape::Bridge, .. } => "partition with a bridge",
            Fault::Part { shape: Shape::Ring, .. } => "partition as a ring",
            Fault::Part { shape: Shape::OneWay, .. } => "one-way cut",
            Fault::ResetPeers { .. } => "peer reset",
            Fault::SlowPath { .. } => "slow path",
            Fault::AllDown { .. } => "all down",
            Fault::StrikeLeader { .. } => "leader struck",
            Fault::Mistake(mistake) => mistake.name(),
            Fault::Triggered { what, .. } => what.name(),
        }
    }

    /// Changes the broker that it strikes, if it strikes a single one.
    pub fn aim(&mut self, at: usize) {
        if let Some(server) = self.server_mut() {
            *server = at;
        }
    }

    /// Returns the same fault for the brokers that come `by` places later, among `count`.
    pub(crate) fn rotated(mut self, by: usize, count: usize) -> Fault {
        let servers: Vec<&mut usize> = match &mut self {
            Fault::Part { ways, .. } => ways.iter_mut().flat_map(|(from, to)| [from, to]).collect(),
            Fault::ResetPeers { one, other, .. } => vec![one, other],
            Fault::SlowPath { from, to, .. } => vec![from, to],
            other => Vec::from_iter(other.server_mut()),
        };

        for server in servers {
            *server = (*server + by) % count;
        }
        self
    }

    fn server_mut(&mut self) -> Option<&mut usize> {
        match self {
            Fault::Kill { server, .. }
            | Fault::PowerLoss { server, .. }
            | Fault::CrashWriting { server, .. }
            | Fault::CrashRecovering { server, .. }
            | Fault::CrashCheckpointing { server, .. }
            | Fault::Stop { server, .. }
            | Fault::Pause { server, .. }
            | Fault::FailSync { server, .. }
            | Fault::FailWrite { server, .. }
            | Fault::Full { server, .. }
            | Fault::SlowDisk { server, .. }
            | Fault::SlowCleaner { server, .. }
            | Fault::Stall { server, .. }
            | Fault::FailReads { server, .. }
            | Fault::FailOpens { server, .. }
            | Fault::Flip { server, .. }
            | Fault::FlipRecord { server, .. }
            | Fault::BetrayWrite { server, .. }
            | Fault::RollBack { server, .. }
            | Fault::Wipe { server, .. }
            | Fault::Volume { server, .. }
            | Fault::Cut { server, .. }
            | Fault::Reset { server, .. }
            | Fault::Jump { server, .. } => Some(server),
            Fault::Storm { .. }
            | Fault::KillUser { .. }
            | Fault::Part { .. }
            | Fault::ResetPeers { .. }
            | Fault::SlowPath { .. }
            | Fault::AllDown { .. }
            | Fault::LoseTails { .. }
            | Fault::StrikeLeader { .. }
            | Fault::Mistake(_)
            | Fault::Triggered { .. } => None,
        }
    }

    /// Returns the client that it strikes, if it strikes one.
    pub(crate) fn user_mut(&mut self) -> Option<&mut usize> {
        match self {
            Fault::Cut { user, .. } | Fault::Reset { user, .. } | Fault::KillUser { user, .. } => {
                Some(user)
            }
            Fault::Triggered { what, .. } => what.user_mut(),
            _ => None,
        }
    }

    /// Returns for how many milliseconds it lasts or keeps a process down, if any time will do.
    pub(crate) fn duration_mut(&mut self) -> Option<&mut u64> {
        match self {
            Fault::Kill { down_ms, .. }
            | Fault::PowerLoss { down_ms, .. }
            | Fault::CrashWriting { down_ms, .. }
            | Fault::CrashRecovering { down_ms, .. }
            | Fault::CrashCheckpointing { down_ms, .. }
            | Fault::Stop { down_ms, .. }
            | Fault::FailSync { down_ms, .. }
            | Fault::FailWrite { down_ms, .. }
            | Fault::Wipe { down_ms, .. }
            | Fault::KillUser { down_ms, .. }
            | Fault::AllDown { down_ms, .. } => Some(down_ms),
            Fault::Pause { ms, .. }
            | Fault::Full { ms, .. }
            | Fault::SlowDisk { ms, .. }
            | Fault::Stall { ms, .. }
            | Fault::FailReads { ms, .. }
            | Fault::FailOpens { ms, .. }
            | Fault::RollBack { ms, .. }
            | Fault::Volume { ms, .. }
            | Fault::Cut { ms, .. }
            | Fault::Storm { ms, .. }
            | Fault::Part { ms, .. }
            | Fault::SlowPath { ms, .. }
            | Fault::StrikeLeader { ms, .. } => Some(ms),
            _ => None,
        }
    }

    /// Returns whether it damages the contents of a disk.
    pub fn damages(&self) -> bool {
        if let Fault::Triggered { what, .. } = self {
            return what.damages();
        }

        matches!(
            self,
            Fault::Flip { .. }
                | Fault::FlipRecord { .. }
                | Fault::LoseTails { .. }
                | Fault::BetrayWrite { .. }
                | Fault::RollBack { .. }
                | Fault::Wipe { .. }
                | Fault::Volume { how: VolumeFault::Replaced, .. }
        )
    }

    /// Returns whether a disk loses data by it, also at the hands of an operator.
    pub(crate) fn loses_data(&self) -> bool {
        self.damages() || matches!(self, Fault::Mistake(mistake) if mistake.loses_data())
    }

    /// Returns the broker whose disk it damages, if the plan names one.
    pub fn damaged_server(&self) -> Option<usize> {
        match *self {
            Fault::Flip { server, .. }
            | Fault::FlipRecord { server, .. }
            | Fault::BetrayWrite { server, .. }
            | Fault::RollBack { server, .. }
            | Fault::Wipe { server, .. }
            | Fault::Volume { server, how: VolumeFault::Replaced, .. } => Some(server),
            _ => None,
        }
    }

    /// The names of all faults, in order.
    pub const NAMES: [&'static str; 55] = [
        "kill",
        "power loss",
        "crash while writing",
        "crash while recovering",
        "crash while checkpointing",
        "orderly stop",
        "pause",
        "failed sync",
        "failed write",
        "full disk",
        "slow disk",
        "slow cleaner",
        "stalled disk",
        "failing reads",
        "failing opens",
        "bit flip",
        "lost write",
        "misdirected write",
        "older disk",
        "wiped disk",
        "one disk fails",
        "one disk is full",
        "one disk hangs",
        "one disk is unmounted",
        "one disk is replaced",
        "cut",
        "reset",
        "storm",
        "clock jump",
        "client killed",
        "partition that flaps",
        "partition in halves",
        "broker isolated",
        "partition with a bridge",
        "partition as a ring",
        "one-way cut",
        "peer reset",
        "slow path",
        "all down",
        "leader struck",
        "older copy",
        "shorter list of voters",
        "wrong clock",
        "disks replaced in turn",
        "broker replaced under another id",
        "directories copied",
        "majority lost",
        "backup",
        "broker kept away",
        "backups restored",
        "backup tried",
        "needless recovery",
        "needless salvage",
        "differing setting",
        "settings left out",
    ];
}
