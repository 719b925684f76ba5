//! Causes faults, and ends them.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use quipu_admin::topics;
use quipu_admin::transactions::{self, TransactionFilter};
use quipu_base::text::{counted, list};
use quipu_cli::entropy::entropy;
use quipu_protocol::wire::ErrorCode;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep_until};

use super::disks::Disks;
use super::error::FaultError;
use super::fault::{End, Fault};
use super::groups;
use super::leaders::{self, Coordinated};
use super::links::{self, Trouble};
use super::mix::{self, Targets};
use super::processes::Brokers;
use super::request_rules::{Rule, apis_named, error_named};
use super::survivors::Survivors;
use super::traffic::Traffic;
use crate::dev::journal::Journal;
use crate::dev::readiness::{self, AllBrokers, PATIENCE};
use crate::dev::supervisor::Controls;

/// The faults of one cluster.
pub(in crate::dev) struct Injector {
    pub(in crate::dev) traffic: Rc<Traffic>,
    pub(in crate::dev) disks: Disks,
    pub(super) journal: Rc<Journal>,
    brokers: Brokers,
    /// The addresses for clients, by the brokers' ids from 1.
    addresses: Vec<SocketAddr>,
    /// The running mix. It ends after its present fault when the sender is dropped.
    mix: Cell<Option<(oneshot::Sender<()>, JoinHandle<()>)>>,
}

impl Injector {
    pub(in crate::dev) fn new(
        addresses: Vec<SocketAddr>,
        data_dir: &Path,
        controls: Controls,
        journal: Rc<Journal>,
    ) -> Rc<Injector> {
        Rc::new(Injector {
            traffic: Rc::new(Traffic::new(journal.clone())),
            disks: Disks::new(data_dir, addresses.len() as u16),
            journal,
            brokers: Brokers(controls),
            addresses,
            mix: Cell::new(None),
        })
    }

    /// Causes a fault. Returns what was done, once it is in effect.
    pub(super) async fn cause(self: &Rc<Self>, fault: Fault) -> Result<String, FaultError> {
        let done = match fault {
            Fault::Mix { seed, seconds } => self.start_mix(seed, seconds).await?,
            Fault::Heal {} => {
                self.end_mix().await;
                self.heal().await?
            }
            single => self.cause_single(single).await?,
        };

        self.journal.fault(&done);
        Ok(done)
    }

    /// Warns of the faults that no request has met.
    pub(in crate::dev) fn warn_of_missed(&self) {
        for rule in self.traffic.never_struck() {
            self.journal.log(&format!("warning: a fault has never struck: {rule}"));
        }
    }

    async fn cause_single(&self, fault: Fault) -> Result<String, FaultError> {
        let was = |broker: u16, what: &str| format!("broker {broker} was {what}");

        match fault {
            Fault::Kill { broker } => {
                self.brokers.kill(broker).await.map(|()| was(broker, "killed"))
            }
            Fault::Stop { broker } => {
                self.brokers.stop(broker).await.map(|()| was(broker, "stopped"))
            }
            Fault::Pause { broker } => {
                self.brokers.pause(broker).await.map(|()| was(broker, "paused"))
            }
            Fault::Resume { broker } => {
                self.brokers.resume(broker).await.map(|()| was(broker, "resumed"))
            }
            Fault::Restart { broker } => {
                self.restart(broker).await.map(|()| was(broker, "restarted"))
            }
            Fault::MoveLeader { topic, partition, to } => {
                self.move_leader(&topic, partition, to).await
            }
            Fault::MoveCoordinator { group, transactional_id, to } => {
                match (group, transactional_id) {
                    (Some(id), None) => self.move_coordinator(Coordinated::Group, &id, to).await,
                    (None, Some(id)) => {
                        self.move_coordinator(Coordinated::TransactionalId, &id, to).await
                    }
                    _ => {
                        Err(FaultError::Invalid("name either a group or a transactional id".into()))
                    }
                }
            }
            Fault::LoseAnswer { api, topic, client, count } => {
                self.add_rule(None, api.as_deref().or(Some("produce")), topic, client, count).await
            }
            Fault::Error { code, api, topic, client, count } => {
                self.add_rule(Some(error_named(&code)?), api.as_deref(), topic, client, count).await
            }
            Fault::Cut { from, to } => self.trouble_link([from, to], Trouble::Cut),
            Fault::Delay { from, to, ms } => {
                self.trouble_link([from, to], Trouble::Delay(Duration::from_millis(ms.into())))
            }
            Fault::Rebalance { group } => {
                let survivors = self.survivors().await?;
                let visitor = readiness::connect(&survivors.addresses, 2 * PATIENCE);
                groups::rebalance(&survivors.connect(), visitor, &group).await?;
                Ok(format!("group {group:?} rebalances"))
            }
            Fault::ExpireMember { group, client } => {
                let count = groups::expire_members(
                    &self.survivors().await?.connect(),
                    &group,
                    client.as_deref(),
                )
                .await?;
                Ok(format!("group {group:?} has lost {}", counted(count, "member")))
            }
            Fault::ExpireTransaction { transactional_id } => {
                self.expire_transactions(transactional_id).await
            }
            Fault::FillDisk { broker } => self.fill_disks(broker).await,
            Fault::Mix { .. } | Fault::Heal {} => unreachable!("a mix does not draw these"),
        }
    }

    /// Also waits until the broker has caught up, unless another fault may keep it from that.
    async fn restart(&self, broker: u16) -> Result<(), FaultError> {
        self.brokers.restart(broker).await?;

        let all_run = self.brokers.running().len() == self.addresses.len();
        if all_run && !self.traffic.links.has_cuts() && !self.disks.is_any_full() {
            self.until_whole().await?;
        }
        Ok(())
    }

    async fn move_leader(
        &self,
        topic: &str,
        partition: Option<i32>,
        to: Option<u16>,
    ) -> Result<String, FaultError> {
        to.map(|broker| self.brokers.state(broker)).transpose()?;
        let brokers = AllBrokers::connect(&self.survivors().await?.addresses);

        let moves = leaders::move_leaders(&brokers, topic, partition, to).await?;
        Ok(match &moves[..] {
            [only] => format!("broker {} leads {topic}-{}", only.to[0], only.partition),
            all => format!("the {} partitions of {topic} have new leaders", all.len()),
        })
    }

    async fn move_coordinator(
        &self,
        kind: Coordinated,
        id: &str,
        to: Option<u16>,
    ) -> Result<String, FaultError> {
        let (topic, partition) =
            leaders::coordinating_partition(&self.survivors().await?.connect(), kind, id).await?;
        Ok(format!(
            "{}, and coordinates {id:?}",
            self.move_leader(topic, Some(partition), to).await?
        ))
    }

    async fn add_rule(
        &self,
        error: Option<ErrorCode>,
        api: Option<&str>,
        topic: Option<String>,
        client: Option<String>,
        count: Option<u32>,
    ) -> Result<String, FaultError> {
        if api.is_none() && topic.is_none() && client.is_none() {
            return Err(FaultError::Invalid("name an API, a topic or a client".into()));
        }
        if count == Some(0) {
            return Err(FaultError::Invalid("the count must be at least 1".into()));
        }

        let apis = api.map(|api| apis_named(api, topic.is_some())).transpose()?.unwrap_or_default();
        let left = count.unwrap_or(1);
        let mut rule = Rule { error, apis, topic: None, client, left, is_awaited: true };
        if let Some(name) = topic {
            let id = topics::find(&self.survivors().await?.connect(), &name).await?.topic_id;
            rule.topic = Some((name, id));
        }

        let done = rule.to_string();
        self.traffic.rules.add(rule).map(|()| done)
    }

    fn trouble_link(&self, ends: [End; 2], trouble: Trouble) -> Result<String, FaultError> {
        for end in &ends {
            if let End::Broker(broker) = end {
                self.brokers.state(*broker)?;
            }
        }

        let [from, to] = &ends;
        let brokers =
            ends.iter().filter(|end| matches!(end, End::Broker(_) | End::Brokers)).count();
        let is_one_broker = self.addresses.len() == 1 || (from == to && *from != End::Brokers);
        if brokers == 0 || (brokers == 2 && is_one_broker) {
            return Err(FaultError::Invalid(format!("there is no link between {from} and {to}")));
        }

        let done = match trouble {
            Trouble::Cut => format!("the link between {from} and {to} is cut"),
            Trouble::Delay(by) => {
                format!("the link between {from} and {to} is delayed by {} ms", by.as_millis())
            }
        };
        let too_many = || {
            FaultError::NotNow(format!("{} links have faults; `heal` ends them", links::MAX_FAULTS))
        };
        self.traffic.links.set(ends, trouble).then_some(done).ok_or_else(too_many)
    }

    async fn expire_transactions(&self, only: Option<String>) -> Result<String, FaultError> {
        let cluster = self.survivors().await?.connect();
        let filter = TransactionFilter { states: vec!["Ongoing".into()], ..Default::default() };
        let open = transactions::list(&cluster, filter).await?.into_result()?;

        let mut ids: Vec<String> = open.into_iter().map(|(_, it)| it.transactional_id).collect();
        ids.retain(|id| only.as_ref().is_none_or(|only| id == only));
        if ids.is_empty() {
            let why = "no such transaction is open; one begins when its first record has reached a broker";
            return Err(FaultError::NotNow(why.into()));
        }

        for id in &ids {
            transactions::fence(&cluster, &transactions::describe(&cluster, id).await?).await?;
        }
        Ok(format!("the transactions of {ids:?} were aborted, and their producers fenced"))
    }

    async fn fill_disks(&self, only: Option<u16>) -> Result<String, FaultError> {
        only.map(|broker| self.brokers.state(broker)).transpose()?;
        let survivors = self.survivors().await?;
        let brokers = only.map_or_else(|| self.brokers.ids(), |only| vec![only]);

        brokers.iter().try_for_each(|broker| self.disks.fill(*broker))?;
        if let Err(why) = self.disks.until_noticed(&survivors.connect(), &survivors.ids).await {
            self.disks.release();
            return Err(why);
        }

        let ids: Vec<i32> = brokers.into_iter().map(i32::from).collect();
        Ok(format!("the disk is full on broker {}", list(&ids)))
    }

    async fn heal(&self) -> Result<String, FaultError> {
        self.traffic.rules.clear();
        self.traffic.links.heal();
        let was_full = self.disks.release();
        self.brokers.heal().await?;

        if was_full {
            let serving = AllBrokers::connect(&self.addresses);
            serving.until_all_serve().await.map_err(FaultError::NotWhole)?;
            self.disks.until_noticed(&serving.0[0], &self.brokers.ids()).await?;
        }
        self.until_whole().await.map(|()| "all faults have ended".into())
    }

    async fn start_mix(
        self: &Rc<Self>,
        seed: Option<u64>,
        seconds: Option<u32>,
    ) -> Result<String, FaultError> {
        // A drawn seed is small enough to be exact in JavaScript.
        let drawn = entropy().map(|bytes| u128::from_le_bytes(bytes) as u32);
        let seed = seed.unwrap_or(drawn.map_err(|why| FaultError::NotNow(why.to_string()))?.into());
        let end = Instant::now() + Duration::from_secs(seconds.unwrap_or(u32::MAX).into());
        self.end_mix().await;

        let (running, ended) = oneshot::channel();
        let task = spawn_local(self.clone().run_mix(seed, end, ended));
        self.mix.set(Some((running, task)));
        Ok(format!("a mix of faults begins, with seed {seed}"))
    }

    async fn end_mix(&self) {
        if let Some((running, task)) = self.mix.take() {
            drop(running);
            let _ = task.await;
        }
    }

    async fn run_mix(self: Rc<Self>, seed: u64, end: Instant, mut ended: oneshot::Receiver<()>) {
        let mut goes_on_after = async |pause: Duration| {
            tokio::select! {
                biased;
                _ = &mut ended => false,
                () = sleep_until(end.min(Instant::now() + pause)) => Instant::now() < end,
            }
        };
        let note = |what: &str, outcome: Result<String, FaultError>| match outcome {
            Ok(done) => self.journal.fault(&format!("mix {seed}: {done}")),
            Err(why) => self.journal.fault(&format!("mix {seed}: {what} has failed: {why}")),
        };

        for number in 0.. {
            let step = mix::step(seed, number, &self.targets().await);
            let is_rule = matches!(step.fault, Fault::LoseAnswer { .. } | Fault::Error { .. });
            let caused = self.cause_single(step.fault).await;
            if is_rule && caused.is_ok() {
                self.traffic.rules.await_no_longer();
            }
            note("a fault", caused);

            let goes_on = goes_on_after(step.lasts).await;
            note("healing", self.heal().await);
            if !goes_on || !goes_on_after(step.calm).await {
                return;
            }
        }
    }

    /// Returns what a mix can strike. What cannot be listed is left out.
    async fn targets(&self) -> Targets {
        let mut targets = Targets {
            brokers: self.addresses.len() as u16,
            topics: Vec::new(),
            groups: Vec::new(),
        };
        let Ok(cluster) = self.survivors().await.map(|it| it.connect()) else { return targets };

        let topics = topics::list(&cluster).await.unwrap_or_default();
        targets
            .topics
            .extend(topics.into_iter().filter(|it| !it.is_internal).filter_map(|it| it.name));

        let groups = quipu_admin::groups::list(&cluster).await.into_iter().flat_map(|it| it.values);
        targets.groups.extend(groups.map(|group| group.group_id));
        targets.groups.sort();
        targets
    }

    async fn until_whole(&self) -> Result<(), FaultError> {
        AllBrokers::connect(&self.addresses).until_whole(&[]).await.map_err(FaultError::NotWhole)
    }

    async fn survivors(&self) -> Result<Survivors, FaultError> {
        Survivors::find(&self.addresses, &self.brokers.running(), &self.traffic.links)?
            .settled()
            .await
    }
}
