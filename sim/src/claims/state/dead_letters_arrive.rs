//! S34: a share group's start offset passes a record that was given up only once its dead letter is
//! committed, and each dead letter has a true reason.
//!
//! That the start offset reaches the end, and so that every letter is written, is part of L.
//!
//! The claim skips partitions that may have lost records. It ends once an operator resets or
//! deletes the group or requests an unclean election, or once the metadata or the group's state is
//! impaired.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Caller;
use quipu_base::topic_names::{CLUSTER_METADATA, GROUP_OFFSETS, SHARE_STATE};
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::Batch;
use quipu_protocol::record::iter::{Record, Records};
use quipu_protocol::wire::messages::describe_share_group_offsets::DescribeShareGroupOffsetsResponse;
use quipu_protocol::wire::messages::share_fetch::{ShareFetchRequest, ShareFetchResponse};
use quipu_protocol::wire::{self, Response};
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::history::COMPACTED;
use crate::log_model::BrokerModel;
use crate::scene::Scene;
use crate::workload::share_worker::{DEAD_LETTER_TOPIC, DELIVERY_LIMIT, GROUP};
use crate::workload::transactional_processor::COMPACTED_LEDGER;

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const REJECT: i8 = 3;

/// A partition and an offset in it.
type Place = (LogId, i64);

/// The claim.
#[derive(Default)]
pub struct DeadLettersArrive {
    /// The records that the group was given.
    records: BTreeMap<Place, Fate>,
    /// The records that each unanswered request rejects.
    rejections: BTreeMap<(usize, Caller), Vec<Place>>,
    /// The records that each uncommitted batch of letters names, by its place and leader epoch.
    letters: BTreeMap<(Place, i32), Vec<Place>>,
    /// The highest log start offset on any broker, of the partitions that the group reads.
    starts: BTreeMap<LogId, i64>,
    /// The offset below which each of them is checked.
    checked: BTreeMap<LogId, i64>,
    /// The partitions that may have lost committed records, and use their offsets again.
    lost: BTreeSet<LogId>,
    /// True once the group's state may be lost, or an operator has asked to change it.
    is_excused: bool,
    has_judged: bool,
}

/// What has happened to a record.
#[derive(Clone, Copy, Debug, Default)]
struct Fate {
    deliveries: i16,
    /// Whether a member has asked to accept it, or a broker has delivered it before it knew the
    /// dead-letter topic.
    may_need_no_letter: bool,
    /// Whether a member has asked to reject it.
    may_be_rejected: bool,
    /// Whether a broker has confirmed that.
    is_rejected: bool,
    has_letter: bool,
}

impl Fate {
    /// Returns whether a letter's reason and delivery count can be true.
    fn explains(&self, message: &str, deliveries: i16) -> bool {
        let is_reason = match message {
            "Offset rejected by client." => self.may_be_rejected,
            "Offset delivery count exceeded the threshold." => {
                deliveries >= DELIVERY_LIMIT && !self.is_rejected
            }
            _ => false,
        };

        is_reason && (1..=self.deliveries).contains(&deliveries)
    }

    /// Returns whether the start offset may pass the record. `may_be_gone` says that retention or
    /// compaction may have taken it between two deliveries.
    fn is_settled(&self, may_be_gone: bool) -> bool {
        self.has_letter || self.may_need_no_letter || may_be_gone && !self.is_rejected
    }
}

impl DeadLettersArrive {
    fn acknowledging(&mut self, asker: (usize, Caller), request: &ShareFetchRequest) {
        for topic in &request.topics {
            for partition in &topic.partitions {
                let log = LogId { topic: topic.topic_id, partition: partition.partition_index };
                let each = partition.acknowledgement_batches.iter().flat_map(|batch| {
                    let types = batch.acknowledge_types.iter().cycle();
                    (batch.first_offset..=batch.last_offset).zip(types)
                });

                for (offset, how) in each {
                    let Some(fate) = self.records.get_mut(&(log, offset)) else { continue };
                    fate.may_need_no_letter |= matches!(*how, GAP | ACCEPT);
                    if *how == REJECT {
                        fate.may_be_rejected = true;
                        self.rejections.entry(asker).or_default().push((log, offset));
                    }
                }
            }
        }
    }

    fn answered(&mut self, scene: &Scene<'_>, to: Caller, response: &ShareFetchResponse) {
        let configs = scene.broker.image().group_configs().get(GROUP);
        let has_topic =
            configs.is_some_and(|own| own.contains_key("errors.deadletterqueue.topic.name"));
        let rejected = self.rejections.remove(&(scene.server, to)).unwrap_or_default();

        for topic in &response.responses {
            for part in &topic.partitions {
                let log = LogId { topic: topic.topic_id, partition: part.partition_index };
                self.starts.entry(log).or_default();

                let is_confirmed = part.acknowledge_error_code.is_none();
                for place in rejected.iter().filter(|(of, _)| *of == log && is_confirmed) {
                    self.records.entry(*place).or_default().is_rejected = true;
                }

                for acquired in &part.acquired_records {
                    for offset in acquired.first_offset..=acquired.last_offset {
                        let fate = self.records.entry((log, offset)).or_default();
                        fate.deliveries = fate.deliveries.max(acquired.delivery_count);
                        fate.may_need_no_letter |= !has_topic;
                    }
                }
            }
        }
    }

    fn appended(&mut self, broker: &Broker, log: LogId, batch: &Batch) -> Verdict {
        let mut named = Vec::new();

        for letter in Records::read_all(batch, 1 << 24).map_err(|why| why.to_string())? {
            let number = |name| header(&letter, name).parse::<i64>().unwrap_or(-1);
            let Some(topic) = broker.image().topic(&header(&letter, "topic")) else { continue };
            let source = LogId { topic: topic.id, partition: number("partition") as i32 };
            let place = (source, number("offset"));

            let fate = self.records.get(&place).copied().unwrap_or_default();
            let is_true =
                fate.explains(&header(&letter, "message"), number("delivery.count") as i16);
            if !is_true && !self.lost.contains(&source) {
                return Err(format!(
                    "{place:?} gets the dead letter {:?}: {fate:?}",
                    letter.headers
                ));
            }
            named.push(place);
        }

        let header = batch.header();
        let key = ((log, header.base_offset.0), header.leader_epoch.0);
        self.letters.entry(key).or_default().extend(named);
        Ok(())
    }

    fn committed(&mut self, model: &BrokerModel, log: LogId, high: i64) {
        let Some(own) = model.logs.get(&log) else { return };
        let is_here = |((_, base), epoch): &(Place, i32)| {
            let at = own.batches.partition_point(|batch| batch.base < *base);
            own.batches.get(at).is_some_and(|batch| (batch.base, batch.epoch) == (*base, *epoch))
        };

        let below = ((log, 0), i32::MIN)..((log, high.max(0)), i32::MIN);
        for place in self.letters.extract_if(below, |key, _| is_here(key)).flat_map(|(_, all)| all)
        {
            self.records.entry(place).or_default().has_letter = true;
        }
    }

    fn described(&mut self, response: &DescribeShareGroupOffsetsResponse) -> Verdict {
        let groups = response.groups.iter().filter(|group| group.group_id == GROUP);

        for topic in groups.flat_map(|group| &group.topics) {
            let is_compacted = [COMPACTED, COMPACTED_LEDGER].contains(&topic.topic_name.as_str());
            for part in &topic.partitions {
                let log = LogId { topic: topic.topic_id, partition: part.partition_index };
                self.passed(log, part.start_offset, is_compacted)?;
            }
        }

        Ok(())
    }

    /// Checks the records below a start offset of the group.
    fn passed(&mut self, log: LogId, start: i64, is_compacted: bool) -> Verdict {
        let checked = self.checked.entry(log).or_default();
        if start <= *checked || self.lost.contains(&log) {
            return Ok(());
        }

        let from = std::mem::replace(checked, start);
        let log_start = self.starts.get(&log).copied().unwrap_or(0);

        for ((_, offset), fate) in self.records.range((log, from)..(log, start)) {
            if !fate.is_settled(is_compacted || *offset < log_start) {
                return Err(format!(
                    "{log:?}: the group starts at {start}, but offset {offset} has no committed \
                     dead letter: {fate:?}"
                ));
            }
            self.has_judged |= fate.has_letter;
        }

        Ok(())
    }
}

/// Returns the value of one of the headers that Kafka gives dead letters.
fn header(letter: &Record, name: &str) -> String {
    let name = format!("__dlq.errors.{name}");
    let found = letter.headers.iter().find(|header| header.key == name.as_bytes());
    let value = found.and_then(|header| header.value.as_deref()).unwrap_or_default();

    String::from_utf8_lossy(value).into_owned()
}

impl Claim for DeadLettersArrive {
    fn id(&self) -> &'static str {
        "S34"
    }

    fn says(&self) -> &'static str {
        "a record that a share group gives up arrives in its dead-letter topic, with its reason"
    }

    fn has_applied(&self) -> bool {
        self.has_judged
    }

    fn impaired(&mut self, topic: &str) {
        self.is_excused |= [CLUSTER_METADATA, GROUP_OFFSETS, SHARE_STATE].contains(&topic);
    }

    fn let_go(&mut self, _: LogId) {
        self.is_excused = true;
    }

    fn lost(&mut self, log: LogId) {
        self.lost.insert(log);
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        let Input::Request { to, request: Request::Api(request), .. } = input else { return };

        match request {
            wire::Request::ShareFetch(fetch) if fetch.group_id.as_deref() == Some(GROUP) => {
                self.rejections.remove(&(server, *to));
                self.acknowledging((server, *to), fetch);
            }
            wire::Request::AlterShareGroupOffsets(reset) => {
                self.is_excused |= reset.group_id == GROUP
            }
            wire::Request::DeleteGroups(delete) => {
                self.is_excused |= delete.groups_names == [GROUP]
            }
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, model: &BrokerModel, effect: &Effect) -> Verdict {
        match effect {
            _ if self.is_excused => {}
            Effect::Reply { to, response: Response::ShareFetch(response) } => {
                self.answered(scene, *to, response)
            }
            _ if self.records.is_empty() => {}
            Effect::Reply { response: Response::DescribeShareGroupOffsets(response), .. } => {
                return self.described(response);
            }
            Effect::Store { op: StoreOp::Append { log, batches, .. }, .. } => {
                let topic = scene.broker.image().topic_by_id(log.topic);
                if topic.is_some_and(|topic| topic.name == DEAD_LETTER_TOPIC) {
                    return batches
                        .iter()
                        .try_for_each(|batch| self.appended(scene.broker, *log, batch));
                }
            }
            Effect::Note(Note::Committed { log, high }) => self.committed(model, *log, high.0),
            _ => {}
        }

        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        for (id, start) in &mut self.starts {
            *start = scene.broker.log(*id).map_or(*start, |log| log.start().0.max(*start));
        }

        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.rejections.retain(|(of, _), _| *of != server);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogId = LogId::METADATA;

    fn passes(fate: Fate, is_compacted: bool) -> bool {
        let mut claim = DeadLettersArrive::default();
        claim.records.insert((LOG, 3), fate);

        assert_eq!(claim.passed(LOG, 3, is_compacted), Ok(()));
        claim.passed(LOG, 4, is_compacted).is_ok()
    }

    #[test]
    fn start_offset_waits_for_the_letter() {
        let delivered = Fate { deliveries: DELIVERY_LIMIT, ..Fate::default() };
        let rejected = Fate { is_rejected: true, ..delivered };

        assert!(!passes(delivered, false) && passes(delivered, true));
        assert!(!passes(rejected, true), "a rejected record gets its letter even if it is gone");
        assert!(passes(Fate { has_letter: true, ..rejected }, false));
    }

    #[test]
    fn letter_needs_its_reason() {
        let once = Fate { deliveries: 1, ..Fate::default() };

        assert!(!once.explains("Offset rejected by client.", 1));
        assert!(!once.explains("Offset delivery count exceeded the threshold.", 1));
        assert!(Fate { may_be_rejected: true, ..once }.explains("Offset rejected by client.", 1));
    }
}
