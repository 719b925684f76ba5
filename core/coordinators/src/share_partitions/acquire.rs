//! Finds the records that a ShareFetch acquires.

use std::sync::Arc;

use bytes::Bytes;
use quipu_base::caller::Client;
use quipu_base::config::group_protocols::ShareRules;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_log::log::Log;
use quipu_protocol::ids::{LeaderEpoch, LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ErrorCode, Records};
use quipu_step::authorization::check;
use quipu_step::authorization::fetch_topics::FetchTopics;
use quipu_step::step_context::StepContext;

use crate::runtime::node::Node;
use crate::share::in_flight::InFlight;
use crate::share_partitions::{Change, Key, Piece, SharePartition, Shares, Wants};

/// The size of a piece from memory, and the most pieces that a fetch looks at in one partition.
const PIECE_BYTES: usize = 64 << 10;

const MAX_PIECES: usize = 16;

/// The most share partitions of a broker.
const MAX_PARTITIONS: usize = 100_000;

/// What one fetch takes from one partition.
struct Taking<'a> {
    number: u64,
    rules: ShareRules,
    wants: &'a mut Wants,
    chunks: Vec<Bytes>,
    base_offsets: Vec<i64>,
}

impl Piece {
    fn has(&self, offset: Offset, rules: &ShareRules) -> bool {
        let is_within =
            |last: &Batch| (self.from..last.header().next_offset().0).contains(&offset.0);
        self.aborted.is_some() == rules.reads_committed
            && self.batches.last().is_some_and(is_within)
    }

    fn delivers(&self, batch: &Batch) -> bool {
        let header = batch.header();
        let mut own = self
            .aborted
            .iter()
            .flatten()
            .filter(|aborted| aborted.producer_id == header.producer_id);

        let is_aborted = header.is_transactional()
            && own.any(|aborted| {
                (aborted.first_offset..aborted.last_offset).contains(&header.base_offset)
            });
        header.count > 0 && !header.is_control() && !is_aborted
    }
}

impl Taking<'_> {
    fn take(&mut self, records: &mut InFlight, piece: &Piece, mut at: i64) {
        let first = piece.batches.partition_point(|batch| batch.header().next_offset().0 <= at);
        let suspect = records.first_suspect(&self.rules).unwrap_or(i64::MAX);
        for batch in &piece.batches[first..] {
            if self.wants.records <= 0 || self.wants.has_some && batch.size() > self.wants.bytes {
                self.wants.records = 0;
                return;
            }

            let base = batch.header().base_offset.0;
            let next = batch.header().next_offset().0;

            // Compaction leaves gaps between batches.
            let from = if piece.delivers(batch) { base } else { next };
            records.skip(at..from);
            at = next;

            let most = if self.wants.is_strict { self.wants.records } else { i64::MAX };
            let mut taken =
                records.reserve(self.number, from..suspect.clamp(from, next), most, &self.rules);

            // If a suspect makes its member crash, it must not take other records with it.
            if (from..next).contains(&suspect) && taken == 0 && !self.wants.has_some {
                taken = records.reserve_suspects(self.number, base..next, most, &self.rules);
                self.wants.records = 0;
            }

            if taken > 0 {
                self.chunks.extend([Bytes::copy_from_slice(&batch.prefix()), batch.rest()]);
                self.base_offsets.push(base);

                let records = self.wants.records - taken;
                let bytes = self.wants.bytes.saturating_sub(batch.size());
                *self.wants = Wants { records, bytes, has_some: true, ..*self.wants };
            }

            if suspect < next {
                return;
            }
        }
    }
}

impl Shares {
    /// Returns a share partition, which is opened if need be.
    pub(crate) fn open(
        &mut self,
        step: &mut StepContext,
        key: &Key,
        epoch: LeaderEpoch,
    ) -> Result<&mut SharePartition, ErrorCode> {
        if self.partitions.len() >= MAX_PARTITIONS && !self.partitions.contains_key(key) {
            step.warn(format!(
                "share groups read {MAX_PARTITIONS} partitions here, and further ones must wait; \
                 add brokers"
            ));
            return Err(ErrorCode::REPLICA_NOT_AVAILABLE);
        }

        let partition = self
            .partitions
            .entry(key.clone())
            .or_insert_with(|| SharePartition::new(epoch, step.now.mono));
        partition.used = step.now.mono;

        Ok(partition)
    }

    /// Lets a fetch wait at a share partition.
    fn wait_at(
        &mut self,
        step: &mut StepContext,
        key: &Key,
        epoch: LeaderEpoch,
        number: u64,
    ) -> Result<(), ErrorCode> {
        let partition = self.open(step, key, epoch)?;

        if partition.hungry.insert(number)
            && !partition.records.as_ref().is_some_and(InFlight::has_begun)
        {
            self.touched.insert(key.clone());
        }

        Ok(())
    }

    /// Takes what is in memory. Returns the range that must be read from disk to go on.
    fn take(
        &mut self,
        key: &Key,
        log: &Log,
        start: Offset,
        taking: &mut Taking<'_>,
    ) -> Option<LogRange> {
        let records = self.partitions.get_mut(key)?.records.as_mut()?;
        let before = records.version;
        let rules = taking.rules;
        let mut on_disk = None;
        records.skip(0..start.0);

        for _ in 0..MAX_PIECES {
            let Some(range) = next_range(records, log, &rules).filter(|_| taking.wants.records > 0)
            else {
                break;
            };

            let held = log.held_batches(&range).map(|batches| {
                let below = batches.last().map_or(range.from, |last| last.header().next_offset());
                Piece {
                    from: range.from.0,
                    batches,
                    aborted: rules.reads_committed.then(|| log.aborted(range.from, below)),
                }
            });

            let read = || {
                self.pieces
                    .iter()
                    .find(|(of, piece)| of == key && piece.has(range.from, &rules))
                    .map(|(_, piece)| piece)
            };
            let Some(piece) = held.as_ref().or_else(read) else {
                on_disk = Some(range);
                break;
            };

            taking.take(records, piece, range.from.0);
        }

        if !taking.chunks.is_empty() {
            self.await_storage(taking.number, key, Change::Acquired);
        } else if records.version != before {
            self.touched.insert(key.clone());
        }

        on_disk
    }

    /// Reserves records for a fetch, in one of its partitions or in all. If there are none, the
    /// fetch waits there.
    pub(crate) fn acquire(&mut self, node: &mut Node, number: u64, only: Option<LogId>) {
        let Some(request) = self.requests.get(&number) else { return };
        let from = Arc::clone(&request.from);
        let group = request.group.clone();
        let session = request.session;
        let Some(mut wants) = request.wants else { return };

        let rules = node.metadata.share_rules(&group);
        let mut is_urgent = false;
        let mut on_disk = None;

        for log in only.map_or_else(|| request.logs.clone(), |log| vec![log]) {
            let key = (log, group.clone());
            let checked = check_share_log(node, &from, log)
                .and_then(|epoch| self.wait_at(node.step, &key, epoch, number));
            let error = checked.err().unwrap_or(ErrorCode::NONE);

            // An error that the member knows already does not end the wait, or it would ask again
            // without a pause.
            is_urgent |= self
                .sessions
                .get_mut(session)
                .is_none_or(|s| s.is_news(log, error) && error.is_err());

            let mut taking = Taking {
                number,
                rules,
                wants: &mut wants,
                chunks: Vec::new(),
                base_offsets: Vec::new(),
            };
            if checked.is_ok() {
                let local = &node.replicas[log].log;
                let start = node.metadata.image().remote().log_start(local);
                let range = self.take(&key, local, start, &mut taking);
                on_disk = on_disk.or(range.filter(|_| self.may_read(node.step, &key)));
            }

            if error.is_err() || !taking.chunks.is_empty() {
                let request = self.requests.get_mut(&number).expect("it waits");
                request.base_offsets.insert(log, taking.base_offsets);

                let part = request.part(log);
                (part.error_code, part.records) = (error, Records::Held(taking.chunks));
            }
        }

        // One read at a time keeps up with a member, however many partitions it has.
        if let Some(range) = on_disk {
            let range = LogRange { max_bytes: node.metadata.bounds().share_read_bytes, ..range };
            self.read(node.step, group.clone(), range, &rules);
        }

        if wants.has_some || is_urgent {
            self.stop_fetching(node, number);
        }
    }
}

/// Returns the range of a log that a group reads next, if there is one.
pub(crate) fn next_range(records: &InFlight, log: &Log, rules: &ShareRules) -> Option<LogRange> {
    let below = if rules.reads_committed { log.last_stable_offset() } else { log.high_watermark() }
        .min(log.flushed());
    let from = Offset(records.next_offset(rules)?);
    (from < below).then_some(LogRange {
        log: log.id(),
        from,
        below,
        max_bytes: PIECE_BYTES,
        at_least_one: true,
    })
}

/// Checks that a client may read a partition here now, and returns its leader epoch.
pub(crate) fn check_share_log(
    node: &mut Node,
    from: &Client,
    log: LogId,
) -> Result<LeaderEpoch, ErrorCode> {
    let Node { metadata, replicas, step } = node;
    let by_id = VersionFlags { fetch_topic_ids: true, ..VersionFlags::default() };
    let (_, refused) = FetchTopics::of(metadata, step, from, by_id).find("", log.topic);
    if let (Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED), Some(topic)) =
        (refused, metadata.image().topic_by_id(log.topic))
    {
        let what = check::denial(Operation::Read, ResourceType::Topic, &topic.name);
        step.audit().denied(&(what + ": ShareFetch"), from);
    }

    refused.map_or(Ok(()), Err)?;
    replicas.surely_led(metadata, log).map(|partition| partition.epoch).map_err(|(code, _)| code)
}
