//! The machine behind a lock: a thread locks it, steps it with all its inputs, unlocks it, and
//! carries out the effects.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock};

use quipu_base::sasl::{Context, FrameAction, Session};
use quipu_core::broker::Broker;
use quipu_protocol::ids::{BrokerId, ConnId, LaneId, WriteSequence};
use quipu_protocol::record::check::Rules;
use quipu_protocol::time::Instant;
use quipu_step::interface::{Effect, Input};
use quipu_step::peer::message::PeerMessage;
use quipu_storage::error::LogDirFailure;
use quipu_storage::lanes::{LaneLayout, METADATA_DIR};
use quipu_storage::ops::{StoreOp, Stored};
use quipu_transport::rt::{self, Either, Notify, Semaphore};
use quipu_transport::security::Stores;

use crate::backpressure::DiskGate;
use crate::connection::state::Connection;
use crate::lane::owner::LaneOwner;
use crate::lane::queue::Lane;
use crate::log_filter::LogFilter;
use crate::peer::Peers;
use crate::phase::{Phase, Phases};
use crate::reused_buffer;
use crate::sends::Sends;
use crate::shell::Shell;

/// The most searches by time that run in the remote storage at once. Each holds a block.
const REMOTE_LOOKUPS: usize = 16;
/// The most checks of keystores at once. Each has a thread of its own, which it keeps as long as it
/// hangs in a file.
const STORE_CHECKS: usize = 64;

/// The machine, and everything that its effects need.
pub(crate) struct Driver {
    pub(crate) shell: Arc<Shell>,
    pub(crate) phases: Phases,
    /// The links to other brokers. Unset on a single broker, which is one without `quipu.voters`.
    pub(crate) peers: OnceLock<Peers>,
    locked: Mutex<Locked>,
    /// The lanes of the disk, by id.
    pub(crate) lanes: Vec<Arc<Lane>>,
    layout: LaneLayout,
    pub(crate) disk_gate: DiskGate,
    /// The bytes that the machine allows in one round of writes.
    round_bytes: AtomicUsize,
    /// The keystores and truststores, if anything has TLS.
    pub(crate) stores: Option<Arc<dyn Stores>>,
    /// One permit, for checking new stores.
    pub(crate) store_checks: Arc<Semaphore>,
    /// The permits for searches by time in the remote storage.
    pub(crate) remote_lookups: Arc<Semaphore>,
    log_filter: Option<Arc<dyn LogFilter>>,
    sends: Sends,
    conns: RwLock<BTreeMap<ConnId, Arc<Connection>>>,
    rules: RwLock<Arc<Rules>>,
    /// Notifies the timer task when it must wake earlier than planned.
    rearm: Notify,
}

struct Locked {
    broker: Broker,
    out: Vec<Effect>,
    /// The new operations of each lane.
    ops: Vec<Vec<(WriteSequence, StoreOp)>>,
    messages: Vec<(BrokerId, PeerMessage)>,
    /// The time at which the timer task will wake.
    armed: Option<Instant>,
}

/// Work left for after the lock is released, besides the effects.
struct After {
    /// Wake the timer task.
    rearm: bool,
    /// Send messages to other brokers.
    send: bool,
}

/// What a thread carries out of the lock. It is kept to reuse the memory.
#[derive(Default)]
struct Carried {
    effects: Vec<Effect>,
    /// The lanes whose workers must be woken.
    lanes: Vec<LaneId>,
}

thread_local! {
    static CARRIED: Cell<Carried> = const { Cell::new(Carried { effects: Vec::new(), lanes: Vec::new() }) };
}

impl Driver {
    pub(crate) fn new(
        shell: Arc<Shell>,
        broker: Broker,
        stores: Option<Arc<dyn Stores>>,
        log_filter: Option<Arc<dyn LogFilter>>,
    ) -> Driver {
        let lanes = broker.lanes().lanes().map(Lane::new).map(Arc::new).collect();
        let levels = log_filter.as_ref().map(|filter| filter.initial_levels()).unwrap_or_default();
        let broker = broker.with_disk_backlog(shell.limits.lane_bytes).with_log_levels(levels);

        Driver {
            shell,
            phases: Phases::default(),
            peers: OnceLock::new(),
            round_bytes: AtomicUsize::new(broker.round_bytes()),
            layout: broker.lanes(),
            locked: Mutex::new(Locked::new(broker)),
            lanes,
            disk_gate: DiskGate::default(),
            stores,
            store_checks: Arc::new(Semaphore::new(STORE_CHECKS)),
            remote_lookups: Arc::new(Semaphore::new(REMOTE_LOOKUPS)),
            log_filter,
            sends: Sends::default(),
            conns: RwLock::default(),
            rules: RwLock::default(),
            rearm: Notify::new(),
        }
    }

    /// Ends the workers of all lanes after their current rounds. Operations still queued are
    /// dropped.
    pub(crate) fn close_lanes(&self) {
        self.lanes.iter().for_each(|lane| lane.close());
        self.disk_gate.lift();
    }

    /// Returns whether more than one lane writes partitions.
    pub(crate) fn has_several_lanes(&self) -> bool {
        self.layout.record_lanes().nth(1).is_some()
    }

    /// Changes what this broker says in its handshakes. A standalone broker has no links, and makes
    /// none.
    fn update_handshakes(&self, update: impl FnOnce(&Peers)) {
        if let Some(peers) = self.peers.get() {
            update(peers);
        }
    }

    /// Returns the links to other brokers. Panics on a broker that has none.
    pub(crate) fn peers(&self) -> &Peers {
        self.peers.get().expect("a node alone has nothing to say to others")
    }

    /// Returns the current rules for checking batches.
    pub(crate) fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.rules.read().expect("no panic under this lock"))
    }

    /// Passes a frame to the SASL session of its connection.
    pub(crate) fn authenticate(&self, session: &mut Session, frame: &bytes::Bytes) -> FrameAction {
        let secrets = &|claimed: &_| self.read(|broker| broker.scram_secret(claimed));
        session
            .receive(&Context { now: self.shell.clock.now(), rules: &self.rules(), secrets }, frame)
    }

    /// Steps the machine with all these inputs at the same time, and carries out the effects.
    pub(crate) fn drive(self: &Arc<Driver>, inputs: impl IntoIterator<Item = Input>) {
        self.drive_for(None, inputs);
    }

    /// Does the same for the reader task of a connection, which writes the responses of its own
    /// connection without a limit.
    pub(crate) fn drive_for(
        self: &Arc<Driver>,
        own: Option<&Arc<Connection>>,
        inputs: impl IntoIterator<Item = Input>,
    ) {
        let broken = BrokenUnlessDone(&self.phases);
        let mut carried = CARRIED.take();
        let after = self.step_all(inputs, &mut carried);

        carried.lanes.drain(..).for_each(|lane| self.lanes[lane.0 as usize].ring());

        if after.rearm {
            self.rearm.notify_one();
        }

        if after.send {
            self.sends.pass_on(|to, message| self.peers().send(to, message));
        }

        self.dispatch(own, &mut carried.effects);
        reused_buffer::shrink(&mut carried.effects);
        CARRIED.set(carried);
        std::mem::forget(broken);
    }

    fn step_all(&self, inputs: impl IntoIterator<Item = Input>, carried: &mut Carried) -> After {
        let locked = &mut *self.locked();
        let now = self.shell.clock.now();
        for input in inputs {
            locked.broker.step(now, input, &mut locked.out);
        }

        for effect in locked.out.drain(..) {
            match effect {
                // These effects must be applied in the order of the steps, so they are applied
                // under the lock.
                Effect::Store { lane, mark, op } | Effect::StoreCopy { lane, mark, op } => {
                    let ops = &mut locked.ops[lane.0 as usize];
                    carried.lanes.extend(ops.is_empty().then_some(lane));
                    ops.push((mark, op));
                }
                Effect::Placed { log, dir } => self.shell.reader.place(log, dir),
                Effect::Rules(rules) => {
                    self.shell.admission.set_overrides(&rules, &self.shell.spawner);
                    *self.rules.write().expect("no panic under this lock") = rules
                }
                Effect::Quotas(quotas, window) => self.shell.quotas.set(quotas, window),
                Effect::ListenerStores(configs) => {
                    self.stores.iter().for_each(|stores| stores.set(&configs))
                }
                Effect::AccessKeys(keys) => self
                    .shell
                    .downloads
                    .storage
                    .iter()
                    .for_each(|store| store.set_keys(keys.clone())),
                Effect::LogLevels(levels) => {
                    self.log_filter.iter().for_each(|filter| filter.set(&levels))
                }
                Effect::Cluster(cluster) => {
                    self.update_handshakes(|peers| peers.set_cluster(&cluster))
                }
                Effect::Identity { directory, incarnation, runs } => {
                    self.update_handshakes(|peers| peers.set_identity(directory, incarnation, runs))
                }
                Effect::OldestProtocol(oldest) => {
                    self.update_handshakes(|peers| peers.set_oldest_protocol(oldest))
                }
                Effect::Peers(addresses) => self.peers().set_addresses(addresses),
                Effect::Voters(voters) => self.peers().set_voters(voters),
                Effect::Send { to, message } => locked.messages.push((to, message)),
                other => carried.effects.push(other),
            }
        }

        self.disk_gate.set(locked.broker.backpressure());
        self.round_bytes.store(locked.broker.round_bytes(), Relaxed);

        carried
            .lanes
            .retain(|&LaneId(id)| self.lanes[id as usize].push(&mut locked.ops[id as usize]));

        let send = !locked.messages.is_empty();
        if send {
            self.sends.push(&mut locked.messages);
        }

        reused_buffer::shrink(&mut locked.out);
        After { rearm: locked.rearm(), send }
    }

    /// Runs the timer task: wakes the machine at the times it asks for.
    pub(crate) async fn keep_time(self: Arc<Driver>) {
        loop {
            let armed = self.locked().armed;
            match rt::first(self.rearm.notified(), self.shell.clock.alarm(armed)).await {
                Either::First(()) => {}
                Either::Second(()) => {
                    if self.is_due() {
                        self.drive([Input::Wake]);
                    }
                    // The machine splits long work into slices, each due at once. Other tasks run
                    // between them.
                    rt::yield_now().await;
                }
            }
        }
    }

    /// Returns whether the machine's next wake-up is due. If it has moved since the timer was set,
    /// the timer is set again.
    fn is_due(&self) -> bool {
        let mut locked = self.locked();
        let next = locked.broker.next_wake();
        let due = next.is_some_and(|moment| moment <= self.shell.clock.mono());
        locked.armed = if due { None } else { next };
        due
    }

    fn locked(&self) -> MutexGuard<'_, Locked> {
        self.locked.lock().expect("an invariant of the broker was broken earlier: see the log")
    }

    /// Adds a connection to the list, so that it gets its responses.
    pub(crate) fn list(&self, conn: &Arc<Connection>) {
        self.conns.write().expect("no panic under this lock").insert(conn.id, Arc::clone(conn));
    }

    /// Removes a connection from the list, and reports its end to the machine.
    pub(crate) fn forget(self: &Arc<Driver>, conn: ConnId) {
        self.conns.write().expect("no panic under this lock").remove(&conn);
        self.drive([Input::Gone { conn }]);
    }

    /// Returns the connection with that id, if it has not ended.
    pub(crate) fn conn(&self, conn: ConnId) -> Option<Arc<Connection>> {
        self.conns.read().expect("no panic under this lock").get(&conn).cloned()
    }

    /// Returns all connections.
    pub(crate) fn conns(&self) -> Vec<Arc<Connection>> {
        self.conns.read().expect("no panic under this lock").values().cloned().collect()
    }

    /// Reads from the machine, under its lock.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Broker) -> T) -> T {
        read(&self.locked().broker)
    }
}

impl LaneOwner for Arc<Driver> {
    fn shell(&self) -> &Shell {
        &self.shell
    }

    fn round_bytes(&self) -> usize {
        self.round_bytes.load(Relaxed)
    }

    fn report_round(
        &self,
        lane: &Lane,
        result: Result<Stored, LogDirFailure>,
        bytes: usize,
    ) -> ControlFlow<()> {
        lane.release(bytes);

        let has_failed = result.is_err();
        if has_failed {
            // Nothing can be trusted after a failed sync, so this is the directory's last result.
            match self.layout.dir_of(lane.id) {
                METADATA_DIR => self.close_lanes(),
                dir => self.layout.of_dir(dir).for_each(|id| self.lanes[id.0 as usize].close()),
            }
        }

        self.drive([Input::Stored { lane: lane.id, result }]);
        if has_failed { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

impl Locked {
    fn new(broker: Broker) -> Locked {
        let ops = broker.lanes().lanes().map(|_| Vec::new()).collect();

        Locked { broker, out: Vec::new(), ops, messages: Vec::new(), armed: None }
    }

    /// Returns whether the timer must wake earlier than planned, and plans that.
    fn rearm(&mut self) -> bool {
        let Some(next) = self.broker.next_wake() else { return false };
        let earlier = self.armed.is_none_or(|armed| next < armed);
        if earlier {
            self.armed = Some(next);
        }
        earlier
    }
}

/// Marks the node as broken when dropped, unless it is forgotten first. It is dropped only by a
/// panic, which may leave the machine or a response in an undefined state.
struct BrokenUnlessDone<'a>(&'a Phases);

impl Drop for BrokenUnlessDone<'_> {
    fn drop(&mut self) {
        self.0.reach(Phase::Broken);
    }
}
