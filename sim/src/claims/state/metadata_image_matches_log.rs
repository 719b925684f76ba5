//! M6: the metadata image of a broker equals the result of applying all committed records, also
//! after a snapshot and a replay.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::security::quotas::{Entity, QuotaType, Rate};
use quipu_base::security::scram::{Credential, Scram};
use quipu_base::security::state::SecurityRecord;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::{ConfigOwner, MetadataRecord};
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::record::{Batch, Records};
use quipu_step::interface::{Effect, Note};
use quipu_storage::ops::{Recovered, StoreOp};

use crate::batch::{self, Written};
use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_metadata::CommittedMetadata;
use crate::disk::SimDisk;
use crate::log_model::{BrokerModel, on_disk};
use crate::scene::Scene;

/// The number of records that a failure shows.
const LAST_SHOWN: usize = 20;

/// The claim.
pub struct MetadataImageMatchesLog {
    brokers: Vec<BrokerRecords>,
}

/// The records of one broker.
#[derive(Clone, Default)]
struct BrokerRecords {
    fold: Fold,
    /// Records that are appended and not committed, with their offsets.
    pending: Vec<(i64, MetadataRecord)>,
    /// The same records by the offset and hash of their batch. Truncated records stay here: if the
    /// disk had no room for the truncation, the next start finds them.
    written: BTreeMap<(i64, u64), Vec<(i64, MetadataRecord)>>,
    ready: bool,
    /// The offset up to which records are in the fold.
    folded: i64,
    /// True if there is something new to compare.
    moved: bool,
}

/// The result of applying records, computed without the broker's own code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Fold {
    topics: BTreeMap<TopicId, Topic>,
    incarnations: BTreeMap<i32, u64>,
    /// Registered brokers that may not lead now.
    away: BTreeSet<i32>,
    configs: BTreeMap<ConfigOwner, BTreeMap<String, String>>,
    next_producer_id: i64,
    /// The leader epoch of new partitions, and the lowest one of a new leader.
    first_epoch: i32,
    credentials: BTreeMap<(String, Scram), Credential>,
    quotas: BTreeMap<(QuotaType, Entity), Rate>,
}

/// A topic: its name, its configs, and the leader and leader epoch of each partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Topic {
    name: String,
    configs: BTreeMap<String, String>,
    partitions: Vec<(i32, i32)>,
}

impl MetadataImageMatchesLog {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> MetadataImageMatchesLog {
        MetadataImageMatchesLog {
            brokers: (0..servers).map(|_| BrokerRecords::default()).collect(),
        }
    }
}

impl Claim for MetadataImageMatchesLog {
    fn id(&self) -> &'static str {
        "M6"
    }

    fn says(&self) -> &'static str {
        "the metadata image matches the metadata log"
    }

    fn started(
        &mut self,
        server: usize,
        _: &BrokerModel,
        disk: &SimDisk,
        found: &Recovered,
        damaged: bool,
    ) -> Verdict {
        let records = &mut self.brokers[server];
        let before = std::mem::take(records);
        if self.brokers.len() > 1 {
            return Ok(());
        }
        let end = found.logs.iter().find(|l| l.log == LogId::METADATA).map_or(0, |l| l.end.0);
        let there = on_disk(disk, &disk.paths_of(LogId::METADATA), LogId::METADATA);
        self.brokers[server] = before.found(&there, end, damaged)?;
        Ok(())
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        if self.brokers.len() > 1 {
            // Where there are several brokers, no single one decides what is committed.
            return Ok(());
        }
        let records = &mut self.brokers[scene.server];
        match effect {
            Effect::Store { op: StoreOp::Append { log: LogId::METADATA, batches, .. }, .. } => {
                batches.iter().try_for_each(|batch| records.append(batch))?;
            }
            Effect::Store { op: StoreOp::Truncate { log: LogId::METADATA, to }, .. } => {
                records.pending.retain(|(offset, _)| *offset < to.0);
            }
            Effect::Store { op: StoreOp::Restart { log: LogId::METADATA, at, .. }, .. } => {
                // A snapshot has everything below this offset, and nothing is left of the log
                // beyond it.
                records.commit(at.0);
                records.pending.clear();
            }
            Effect::Note(Note::Committed { log: LogId::METADATA, high }) => records.commit(high.0),
            Effect::Note(Note::Ready) => (records.ready, records.moved) = (true, true),
            _ => {}
        }
        Ok(())
    }

    /// Checks that each of several brokers has applied all committed metadata from the beginning up
    /// to its own position, and nothing else.
    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        let records = &mut self.brokers[scene.server];
        let to = scene.broker.metadata_position().0;
        if to == records.folded
            || scene.damaged
            || cluster.metadata.torn
            || scene.broker.quorum().is_none()
        {
            return Ok(());
        }
        records.advance(cluster.metadata, to)?;
        same(&records.fold, &of_image(scene.broker.image(), &records.fold)).map_err(|why| {
            let all: Vec<&(i64, MetadataRecord)> =
                cluster.metadata.batches.iter().flat_map(|b| cluster.metadata.records(b)).collect();
            let last = &all[all.len().saturating_sub(LAST_SHOWN)..];
            format!("{why}; the last records: {last:?}")
        })
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        if self.brokers.len() > 1 {
            return Ok(());
        }
        let records = &mut self.brokers[scene.server];
        if records.ready && !scene.damaged && std::mem::take(&mut records.moved) {
            same(&records.fold, &of_image(scene.broker.image(), &records.fold))?;
        }
        Ok(())
    }
}

fn read(batch: &Batch) -> Result<Vec<(i64, MetadataRecord)>, String> {
    let records = Records::read_all(batch, 1 << 20).map_err(|e| e.to_string())?;
    records
        .into_iter()
        .map(|r| {
            Ok((
                r.offset.0,
                MetadataRecord::decode(&r.value.unwrap_or_default())
                    .map_err(|error| error.to_string())?,
            ))
        })
        .collect()
}

impl BrokerRecords {
    /// Applies the committed metadata up to an offset.
    fn advance(&mut self, metadata: &CommittedMetadata, to: i64) -> Verdict {
        if to < self.folded || to > metadata.end() {
            let (folded, end) = (self.folded, metadata.end());
            return Err(format!(
                "the image contains records up to {to}, after {folded}, but only {end} is committed"
            ));
        }
        let first = metadata.batches.partition_point(|b| b.next <= self.folded);
        let more = metadata.batches[first..].iter().take_while(|b| b.next <= to);
        more.flat_map(|b| metadata.records(b))
            .for_each(|(_, record)| self.fold.take(record.clone()));
        self.folded = to;
        Ok(())
    }

    fn append(&mut self, batch: &Batch) -> Verdict {
        let records = read(batch)?;
        let written = batch::read(&batch.to_bytes()).ok_or("what is appended is no batch")?;
        self.pending.extend(records.iter().cloned());
        self.written.insert((written.base, written.hash), records);
        Ok(())
    }

    /// Applies the records that a restart finds on disk, and forgets those that it does not find.
    fn found(
        mut self,
        there: &[Written],
        end: i64,
        damaged: bool,
    ) -> Result<BrokerRecords, String> {
        for batch in there.iter().filter(|batch| batch.base >= self.folded && batch.next <= end) {
            match self.written.remove(&(batch.base, batch.hash)) {
                Some(records) => records.into_iter().for_each(|(_, record)| self.fold.take(record)),
                None if damaged => {}
                None => {
                    return Err(format!("the records at offset {} were never written", batch.base));
                }
            }
        }
        Ok(BrokerRecords { fold: self.fold, folded: end, ..BrokerRecords::default() })
    }

    fn commit(&mut self, below: i64) {
        self.folded = self.folded.max(below);
        self.written.retain(|(base, _), _| *base >= below);
        let committed = self.pending.partition_point(|(offset, _)| *offset < below);
        self.moved |= committed > 0;
        self.pending.drain(..committed).for_each(|(_, record)| self.fold.take(record));
    }
}

impl Fold {
    fn take(&mut self, record: MetadataRecord) {
        match record {
            MetadataRecord::BrokerStarted { broker, incarnation } => {
                self.incarnations.insert(broker.0, incarnation);
                self.away.remove(&broker.0);
                let led = self.topics.values_mut().flat_map(|t| &mut t.partitions);
                led.filter(|(leader, _)| *leader == broker.0).for_each(|(_, epoch)| *epoch += 1);
            }
            MetadataRecord::TopicCreated { id, name, replicas, configs } => {
                let partitions =
                    replicas.iter().map(|r| (self.first(r), self.first_epoch)).collect();
                self.topics.insert(id, Topic { name, configs, partitions });
            }
            MetadataRecord::PartitionsAdded { id, replicas } => {
                let more: Vec<(i32, i32)> =
                    replicas.iter().map(|r| (self.first(r), self.first_epoch)).collect();
                if let Some(topic) = self.topics.get_mut(&id) {
                    topic.partitions.extend(more);
                }
            }
            MetadataRecord::TopicDeleted { id } => drop(self.topics.remove(&id)),
            MetadataRecord::ConfigSet { of: ConfigOwner::Topic(id), name, value } => {
                if let Some(topic) = self.topics.get_mut(&id) {
                    set(&mut topic.configs, name, value);
                }
            }
            MetadataRecord::ConfigSet { of, name, value } => {
                set(self.configs.entry(of).or_default(), name, value)
            }
            MetadataRecord::ProducerIdsAllocated { next: end }
            | MetadataRecord::ProducerIdsGranted { end, .. } => {
                self.next_producer_id = self.next_producer_id.max(end);
            }
            MetadataRecord::Security(SecurityRecord::CredentialSet(user, scram, credential)) => {
                set(&mut self.credentials, (user, scram), credential);
            }
            MetadataRecord::Security(SecurityRecord::QuotaSet(entity, kind, rate)) => {
                set(&mut self.quotas, (kind, entity), rate)
            }
            MetadataRecord::LeaderEpochsSkipped(to) => self.first_epoch = to.0,
            MetadataRecord::LeaderEpochsRaised(to) => {
                self.first_epoch = to.0;

                for (_, epoch) in self.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
                    *epoch = to.0.max(*epoch);
                }
            }
            other => self.take_of_several(other),
        }
    }

    /// Returns the leader of a new partition: its first replica that is active, or -1.
    fn first(&self, replicas: &[BrokerId]) -> i32 {
        replicas.iter().find(|id| !self.away.contains(&id.0)).map_or(-1, |id| id.0)
    }

    /// Returns true if this run of a broker is the registered one.
    fn is(&self, broker: BrokerId, run: u64) -> bool {
        self.incarnations.get(&broker.0) == Some(&run)
    }

    /// Applies the records that occur only in a cluster of several brokers.
    fn take_of_several(&mut self, record: MetadataRecord) {
        match record {
            MetadataRecord::BrokerRegistered { broker, incarnation, .. } => {
                self.incarnations.insert(broker.0, incarnation);
                self.away.insert(broker.0);
            }
            MetadataRecord::BrokerFenced { broker, incarnation }
            | MetadataRecord::BrokerStopping { broker, incarnation }
                if self.is(broker, incarnation) =>
            {
                self.away.insert(broker.0);
            }
            MetadataRecord::BrokerUnfenced { broker, incarnation }
                if self.is(broker, incarnation) =>
            {
                self.away.remove(&broker.0);
            }
            MetadataRecord::BrokerUnregistered { broker, incarnation }
                if self.is(broker, incarnation) =>
            {
                self.incarnations.remove(&broker.0);
                self.away.remove(&broker.0);
            }
            MetadataRecord::PartitionChanged { topic, partition, change } => {
                let known = self
                    .topics
                    .get_mut(&topic)
                    .and_then(|t| t.partitions.get_mut(partition as usize));
                if let (Some(state), Some(leader)) = (known, change.leader) {
                    let lowest = if leader.is_some() { self.first_epoch } else { 0 };
                    *state = (leader.map_or(-1, |l| l.0), lowest.max(state.1 + 1));
                }
            }
            // Other records change nothing that is compared here.
            _ => {}
        }
    }
}

fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}

/// Returns the same state as a metadata image has it. The configs of unregistered brokers are looked
/// up by their owners in `expected`.
fn of_image(image: &MetadataImage, expected: &Fold) -> Fold {
    let topic = |t: &quipu_metadata::cluster::image::Topic| Topic {
        name: t.name.clone(),
        configs: t.configs.clone(),
        partitions: t
            .partitions
            .iter()
            .map(|p| (p.leader.map_or(-1, |l| l.0), p.leader_epoch.0))
            .collect(),
    };
    let incarnations: BTreeMap<i32, u64> =
        image.brokers().iter().map(|(id, r)| (id.0, r.incarnation)).collect();
    let owners = incarnations.keys().map(|id| ConfigOwner::Broker(BrokerId(*id)));
    let owners = owners.chain([ConfigOwner::Cluster]).chain(expected.configs.keys().copied());
    let quotas = image.security().quotas.iter();
    let quotas = quotas
        .flat_map(|(kind, set)| set.iter().map(|(entity, rate)| ((*kind, entity.clone()), *rate)));
    Fold {
        topics: image.topics().map(|t| (t.id, topic(t))).collect(),
        configs: owners.filter_map(|of| Some((of, image.broker_configs(of)?.clone()))).collect(),
        away: image.brokers().iter().filter(|(_, r)| !r.is_active()).map(|(id, _)| id.0).collect(),
        incarnations,
        next_producer_id: image.next_producer_id(),
        first_epoch: image.safeguards().lowest_new_epoch().0,
        credentials: image.security().credentials.clone(),
        quotas: quotas.collect(),
    }
}

fn same(fold: &Fold, image: &Fold) -> Verdict {
    if fold == image {
        Ok(())
    } else {
        Err(format!("the log results in {fold:?}, but the image is {image:?}"))
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::record::BatchBuilder;
    use quipu_protocol::time::Timestamp;

    use super::*;

    fn records() -> Vec<MetadataRecord> {
        let topic = |id: u8| MetadataRecord::TopicCreated {
            id: TopicId([id; 16]),
            name: format!("t{id}"),
            replicas: vec![vec![BrokerId(1)]; 2],
            configs: BTreeMap::new(),
        };
        let started =
            |incarnation| MetadataRecord::BrokerStarted { broker: BrokerId(1), incarnation };
        vec![
            started(5),
            topic(1),
            topic(2),
            started(6),
            MetadataRecord::ConfigSet {
                of: ConfigOwner::Cluster,
                name: "log.retention.ms".into(),
                value: Some("7".into()),
            },
            MetadataRecord::TopicDeleted { id: TopicId([1; 16]) },
            MetadataRecord::ProducerIdsAllocated { next: 1000 },
        ]
    }

    fn fold(records: &[MetadataRecord]) -> Fold {
        let mut fold = Fold::default();
        records.iter().for_each(|record| fold.take(record.clone()));
        fold
    }

    fn image(records: &[MetadataRecord]) -> Fold {
        let mut image = MetadataImage::default();
        records.iter().for_each(|record| image.apply(record));
        of_image(&image, &Fold::default())
    }

    #[test]
    fn image_without_a_fact_breaks_the_claim() {
        let all = records();
        for lost in 0..all.len() {
            let mut rest = all.clone();
            rest.remove(lost);
            // An earlier start and a topic that is deleted later leave no trace.
            let expected = lost <= 1;
            assert_eq!(same(&fold(&all), &image(&rest)).is_ok(), expected, "record {lost}");
        }
    }

    #[test]
    fn truncated_facts_count_if_a_restart_finds_them() {
        let ids = MetadataRecord::ProducerIdsAllocated { next: 1000 };
        let mut records = BrokerRecords::default();
        let batch = BatchBuilder::plain(Timestamp(0), &[(None, Some(ids.encode().into()))]);
        records.append(&batch).unwrap();
        records.pending.clear();
        let there = [batch::read(&batch.to_bytes()).unwrap()];
        let (end, other) = (there[0].next, [Written { hash: 0, ..there[0] }]);
        assert_eq!(records.clone().found(&there, end, false).unwrap().fold.next_producer_id, 1000);
        assert_eq!(records.clone().found(&[], 0, false).unwrap().fold.next_producer_id, 0);
        assert!(records.clone().found(&other, end, false).is_err());
        assert!(records.found(&other, end, true).is_ok());
    }

    #[test]
    fn image_contains_only_committed_records() {
        let mut records = BrokerRecords::default();
        assert!(records.advance(&CommittedMetadata::formed(3), 1).is_err());
        assert!(records.advance(&CommittedMetadata::formed(3), 0).is_ok());
    }

    #[test]
    fn image_of_all_facts_is_correct() {
        let mut all = records();
        all.push(MetadataRecord::TopicDeleted { id: TopicId([9; 16]) });
        assert!(same(&fold(&all), &image(&all)).is_ok());
    }
}
