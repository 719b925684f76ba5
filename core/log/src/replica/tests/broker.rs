//! How a broker of the simulated cluster drives its state machines. The real broker must do the
//! same.

use quipu_base::config::min_isr::MinIsr;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Timestamp;

use super::controller::Image;
use super::node::{Process, ROLL_PARAMS, ReplicaRole, Write};
use super::world::{CONTROLLER, LAG_MAX, LIMITS, RETRY, Talk, World};
use crate::replica::follower::{FollowerStep, Following};
use crate::replica::follower_read::{FollowerRead, Share};
use crate::replica::leader::{LeaderContext, Leadership, Leading};
use crate::replica::leader_parked_fetches::Received;
use crate::replica::messages::{
    FetchResult, Follower, PartitionAnswer, ReplicaAnswer, ReplicaFetch, ReplicaFlushed,
    ReplicaRefusal,
};
use crate::replica::replica_fetcher::ReplicaFetcher;

impl World {
    /// Applies newer metadata. Metadata from before the broker's own registration is ignored,
    /// because an epoch in it may be one that its previous run led.
    pub(super) fn learn(&mut self, id: i32, image: Image) {
        let now = self.now;
        let me = BrokerId(id);
        let process = self.running(id);
        if image.version <= process.image.version || image.runs.get(&me) != Some(&process.run) {
            return;
        }
        process.image = image.clone();
        for (log, partition) in &image.partitions {
            let Process { replicas, asking, serving, run, .. } = self.running(id);
            serving.changed(*log);
            let replica = replicas.get_mut(log).expect("it is kept here");
            let (leader, epoch) = match &mut replica.role {
                ReplicaRole::Idle => (None, -1),
                ReplicaRole::Leads(leading) => (Some(me), leading.epoch().0),
                ReplicaRole::Follows(following) => (Some(following.leader()), following.epoch().0),
            };
            if partition.epoch.0 > epoch {
                replica.waiting.clear();
                if let Some(fetcher) = leader.and_then(|leader| asking.get_mut(&leader)) {
                    fetcher.unfollow(*log);
                }
                match partition.leader {
                    None => replica.role = ReplicaRole::Idle,
                    Some(leader) if leader == me => {
                        let given = Leadership {
                            me,
                            epoch: partition.epoch,
                            replicas: image.replicas.clone(),
                            isr: partition.isr.clone(),
                            partition_epoch: partition.partition_epoch,
                        };
                        replica.role = ReplicaRole::Leads(Leading::new(now, &given, &replica.log));
                        let run = *run;
                        self.elected(id, *log, partition.epoch, run);
                    }
                    Some(leader) => {
                        let run = *run;
                        replica.role =
                            ReplicaRole::Follows(Following::new(leader, partition.epoch));
                        let new = || ReplicaFetcher::new(leader, run, LIMITS);
                        asking.entry(leader).or_insert_with(new).follow(*log);
                    }
                }
            } else if let ReplicaRole::Leads(leading) = &mut replica.role {
                leading.decided(&partition.isr, partition.partition_epoch);
            }
        }
    }

    /// Handles a fetch as the leader.
    pub(super) fn asked(&mut self, id: i32, from: i32, fetch: &ReplicaFetch) {
        let now = self.now;
        let Process { serving, image, replicas, .. } = self.running(id);
        let registered = image.runs.get(&BrokerId(from)).copied();
        match serving.receive(now, BrokerId(from), fetch, registered) {
            Received::Dropped => {}
            Received::Resync => {
                let answer = ReplicaAnswer::resync(fetch.correlation, fetch.incarnation);
                self.send(id, from, Talk::Answer(answer));
            }
            Received::Parked => {
                for (log, position) in &fetch.partitions {
                    let replica = replicas.get_mut(log).expect("it is kept here");
                    if let ReplicaRole::Leads(leading) = &mut replica.role {
                        let from = Follower { id: BrokerId(from), run: fetch.incarnation };
                        leading.fetched(now, from, position, &replica.log);
                    }
                }
            }
        }
    }

    pub(super) fn follower_flushed(&mut self, id: i32, from: i32, flushed: &ReplicaFlushed) {
        let now = self.now;
        for told in &flushed.logs {
            let replica = self.running(id).replicas.get_mut(&told.log).expect("it is kept here");
            if let ReplicaRole::Leads(leading) = &mut replica.role {
                let from = Follower { id: BrokerId(from), run: flushed.incarnation };
                leading.flushed(now, from, told, &replica.log);
            }
        }
    }

    /// Handles an answer as the follower.
    pub(super) fn answered(&mut self, id: i32, from: i32, answer: ReplicaAnswer<Vec<Batch>>) {
        let now = self.now;
        let Some(asking) = self.running(id).asking.get_mut(&BrokerId(from)) else { return };
        for (log, answer) in asking.take(now, BrokerId(from), answer) {
            let replica = self.running(id).replicas.get_mut(&log).expect("it is kept here");
            let ReplicaRole::Follows(following) = &mut replica.role else { continue };
            for step in following.answered(answer, &replica.log) {
                self.carry_out(id, log, step);
            }
        }
    }

    fn carry_out(&mut self, id: i32, log: LogId, step: FollowerStep) {
        let process = self.running(id);
        let replica = process.replicas.get_mut(&log).expect("it is kept here");
        match step {
            FollowerStep::Take(batches) => {
                batches.into_iter().for_each(|batch| self.take(id, log, batch))
            }
            FollowerStep::Cut(to) => {
                let from = replica.log.end();
                replica.log.truncate(to, &mut process.space);
                self.store(id, log, Write::Cut(to));
                self.seen.cuts += 1;
                self.tell(format!("{id} cuts {log:?} from {from} to {to}"));
            }
            FollowerStep::Restart(at) => {
                replica.log.restart(at, None, &mut process.space);
                self.store(id, log, Write::Restart(at));
                self.seen.restarts += 1;
                self.tell(format!("{id} begins {log:?} anew at {at}"));
            }
            FollowerStep::Commit(high) => {
                replica.log.raise_high(high);
                self.check_committed(id, log);
            }
            FollowerStep::Start(to) => self.raise_start(id, log, to),
            FollowerStep::Lost { to, high, .. } => {
                let told = self.told();
                panic!(
                    "{id} has {log:?} committed up to {high}, its leader only up to {to}\n{told}"
                )
            }
            FollowerStep::Wait(_) => {}
        }
    }

    fn take(&mut self, id: i32, log: LogId, batch: Batch) {
        let process = self.running(id);
        let replica = process.replicas.get_mut(&log).expect("it is kept here");
        replica
            .log
            .follow(&batch, ROLL_PARAMS, Timestamp(0), &mut process.space)
            .expect("it follows");
        self.wrote(log, &batch);
        self.store(id, log, Write::Append(batch));
    }

    /// Does what follows from new input or elapsed time: raises watermarks, proposes ISR changes,
    /// answers fetches and sends them.
    pub(super) fn settle(&mut self, id: i32) {
        let logs: Vec<LogId> = self.ghosts.keys().copied().collect();
        for log in logs {
            self.commit(id, log);
            self.propose(id, log);
        }
        self.serve(id);
        self.ask(id);
    }

    fn commit(&mut self, id: i32, log: LogId) {
        let now = self.now;
        let min_isr = MinIsr::new(self.min_isr);
        let Some(Process { replicas, image, serving, .. }) = &mut self.node(id).process else {
            return;
        };
        let replica = replicas.get_mut(&log).expect("it is kept here");
        let ReplicaRole::Leads(leading) = &mut replica.role else { return };
        let context =
            LeaderContext { lag_max: LAG_MAX, min_isr, retry: RETRY, alive: &image.alive };
        let low = leading.raise_low(now, &replica.log, &context);
        if replica.log.raise_high(leading.high_watermark(now, &replica.log, &context)) {
            serving.changed(log);
            self.check_committed(id, log);
            self.acknowledge(id, log);
        }
        self.deleted(log, low);
    }

    fn propose(&mut self, id: i32, log: LogId) {
        let now = self.now;
        let min_isr = MinIsr::new(self.min_isr);
        let Some(Process { replicas, image, run, .. }) = &mut self.node(id).process else { return };
        let replica = replicas.get_mut(&log).expect("it is kept here");
        let ReplicaRole::Leads(leading) = &mut replica.role else { return };
        let context =
            LeaderContext { lag_max: LAG_MAX, min_isr, retry: RETRY, alive: &image.alive };
        let log_now = &replica.log;
        let run = *run;
        let proposal = leading
            .resend(now, &context)
            .or_else(|| leading.shrink(now, log_now, &context))
            .or_else(|| leading.expand(now, log_now, &context));
        if let Some(proposal) = proposal {
            self.tell(format!("{id} proposes {log:?} {proposal:?}"));
            self.send(id, CONTROLLER, Talk::Propose(run, log, proposal));
        }
    }

    fn serve(&mut self, id: i32) {
        let now = self.now;
        let Some(process) = &self.node(id).process else { return };
        for to in process.serving.due(now) {
            let Process { serving, replicas, .. } = self.running(id);
            let answer = serving.answer(now, to, |log, at, run, room| {
                let replica = replicas.get_mut(&log).expect("it is kept here");
                let in_sync =
                    matches!(&replica.role, ReplicaRole::Leads(leading) if leading.isr().contains(&to));
                let news = match &mut replica.role {
                    ReplicaRole::Leads(leading) => {
                        leading.fetched(now, Follower { id: to, run }, at, &replica.log)
                    }
                    _ => FetchResult::Refused(ReplicaRefusal::NotLeader),
                };
                let mut bytes = 0;
                let mut more = false;
                let news = news.map(|wanted| {
                    let from = (wanted.after(room.sent_below).from - replica.kept.start) as usize;
                    let mut batches = Vec::new();
                    for batch in &replica.kept.batches[from..] {
                        more = bytes + batch.size() > room.bytes && !(room.at_least_one && bytes == 0);
                        if more {
                            break;
                        }
                        bytes += batch.size();
                        batches.push(batch.clone());
                    }
                    batches
                });
                let answer = PartitionAnswer::new(at.epoch, news);
                FollowerRead { answer, bytes, more, in_sync, quota: Share::None }
            });
            if let Some(answer) = answer {
                serving.sent(now, to, &answer);
                self.send(id, to.0, Talk::Answer(answer));
            }
        }
    }

    fn ask(&mut self, id: i32) {
        let now = self.now;
        let window_bytes = self.window_bytes;
        let Some(Process { asking, replicas, .. }) = &mut self.node(id).process else { return };
        let mut talks = Vec::new();
        for (leader, asking) in asking {
            asking.set_window(window_bytes);
            let fetch = asking.ask(now, |log| {
                let replica = replicas.get_mut(&log).expect("it is kept here");
                match &mut replica.role {
                    ReplicaRole::Follows(following) => Some(following.ask(&replica.log)),
                    _ => None,
                }
            });
            let news = asking.tell(|log| {
                let replica = replicas.get_mut(&log).expect("it is kept here");
                match &mut replica.role {
                    ReplicaRole::Follows(following) => following.flushed(&replica.log),
                    _ => None,
                }
            });
            talks.extend(fetch.map(|fetch| (leader.0, Talk::Fetch(fetch))));
            talks.extend(news.map(|news| (leader.0, Talk::Flushed(news))));
        }
        talks.into_iter().for_each(|(to, talk)| self.send(id, to, talk));
    }
}
