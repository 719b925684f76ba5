//! Handles fetch responses: checks and decompresses the batches, and drops records below the
//! position.

use bytes::Bytes;

use quipu_protocol::ids::{BrokerId, Offset, ProducerId};
use quipu_protocol::record::{Batch, BatchError, RecordError, Records};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::fetch::{FetchResponse, PartitionData};
use quipu_protocol::wire::records::Records as RecordBytes;

use super::partition_state::Position;
use super::{Consumer, PendingFetch};
use crate::aborted::Aborted;
use crate::address::Address;
use crate::cluster::Cluster;
use crate::connections::Net;
use crate::interface::{Event, Failure, Fetched, TopicPartition};
use crate::requests::RequestId;

/// The size limit of a decompressed batch. Brokers accept nothing near it by default.
const UNFOLDED_MAX_BYTES: usize = 256 << 20;

/// The reason why the records in a fetch response cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnreadableRecords {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Record(#[from] RecordError),
}

impl Consumer {
    pub(super) fn fetched(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        request_id: RequestId,
        pending: &PendingFetch,
        mut r: FetchResponse,
    ) {
        let says_anew =
            self.sessions.entry(pending.leader).or_default().answered(&r) && pending.goes_on;
        let goes_on = pending.goes_on && r.error_code == ErrorCode::NONE;
        let endpoints = std::mem::take(&mut r.node_endpoints);
        let mut any = false;

        for topic in r.responses {
            let by_id = pending.names.get(&topic.topic_id).cloned();
            let by_name = (!topic.topic.is_empty()).then(|| topic.topic.as_str().into());
            let Some(name) = by_name.or(by_id) else { continue };

            for part in topic.partitions {
                let of = TopicPartition { topic: name.clone(), partition: part.partition_index };
                let Some((_, asked_at)) = pending.parts.iter().find(|(p, _)| *p == of) else {
                    continue;
                };

                let leader = (part.current_leader.leader_id, part.current_leader.leader_epoch);
                let addr = endpoints.iter().find(|n| n.node_id == leader.0);
                cluster.hint(net, &of, leader, addr.and_then(|n| Address::of(&n.host, n.port)));

                let end = self.end_in(&part);
                self.sessions.entry(pending.leader).or_default().ends_at(&of, end);

                // Ignore partitions that have been assigned or sought again since the request.
                let released = self.release(&of, request_id).is_some();
                if released
                    && self.spots.get(&of).is_some_and(|s| s.position == Position::At(*asked_at))
                {
                    any |= self.part_fetched(net, cluster, &of, pending.leader, *asked_at, part);
                }
            }
        }

        for (of, at) in &pending.parts {
            if self.release(of, request_id).is_some() && !says_anew {
                self.left_out(net, of, pending.leader, *at, goes_on);
            }
        }

        if any {
            self.served.insert(pending.leader);
        }
    }

    /// Handles a partition that is missing in a response. If the fetch continues a session
    /// (`goes_on`), the partition has not changed. This is still reported if the partition was
    /// assigned again, because the user has not seen its state yet. Otherwise the whole fetch has
    /// failed, and the partition is retried later.
    fn left_out(
        &mut self,
        net: &mut Net,
        of: &TopicPartition,
        leader: BrokerId,
        at: Offset,
        goes_on: bool,
    ) {
        if !goes_on {
            return self.retry(net, of);
        }
        let end = self.sessions.get(&leader).and_then(|session| session.end(of));
        if self.spots.get(of).is_some_and(|spot| spot.position == Position::At(at)) {
            self.deliver(net, of, Vec::new(), at, end);
        }
    }

    /// Handles the response for one partition. Returns true if it contains records.
    fn part_fetched(
        &mut self,
        net: &mut Net,
        cluster: &mut Cluster,
        of: &TopicPartition,
        asked: BrokerId,
        at: Offset,
        part: PartitionData,
    ) -> bool {
        match part.error_code {
            ErrorCode::NONE if part.preferred_read_replica >= 0 => {
                self.is_nearer(net, of, asked, BrokerId(part.preferred_read_replica));
                return false;
            }
            ErrorCode::NONE => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                let leads = cluster.leader(of).is_none_or(|(leads, _)| leads == asked);
                self.out_of_range(net, of, at, leads);
                return false;
            }
            code => {
                self.failed(net, cluster, of, asked, code);
                return false;
            }
        }

        let end = self.end_in(&part);
        match open(at, part, self.reads_committed()) {
            Ok((records, next)) => self.deliver(net, of, records, next, end),
            Err(error) => {
                self.lose(
                    net,
                    of,
                    Failure::new(ErrorCode::CORRUPT_MESSAGE, format!("{of}: {error}")),
                );
                false
            }
        }
    }

    /// Returns the end of the partition for this consumer, or `None` if the leader does not know it
    /// yet.
    fn end_in(&self, part: &PartitionData) -> Option<Offset> {
        let end =
            if self.reads_committed() { part.last_stable_offset } else { part.high_watermark };
        (end >= 0).then_some(Offset(end))
    }

    /// Remembers the follower from which the leader tells the client to read.
    fn is_nearer(&mut self, net: &Net, of: &TopicPartition, asked: BrokerId, nearer: BrokerId) {
        let until = net.now.mono.after_ms(net.settings.metadata_max_age_ms);
        if let Some(spot) = self.spots.get_mut(of) {
            spot.nearer = Some((nearer, until)).filter(|(id, _)| *id != asked && net.knows(*id));
        }
    }

    /// Handles OFFSET_OUT_OF_RANGE. Only the leader knows whether a position exists: a follower may
    /// not have the offset yet, or not any more.
    fn out_of_range(&mut self, net: &mut Net, of: &TopicPartition, at: Offset, leads: bool) {
        if !leads {
            return self.retry(net, of);
        }

        let policy = self.settings.reset;
        let reset = self.spots.get_mut(of).map(|spot| spot.reset(policy, at));
        if let Some(Err(failure)) = reset {
            self.lose(net, of, failure);
        }
    }

    fn deliver(
        &mut self,
        net: &mut Net,
        of: &TopicPartition,
        records: Vec<Fetched>,
        next: Offset,
        end: Option<Offset>,
    ) -> bool {
        let Some(spot) = self.spots.get_mut(of) else { return false };
        spot.attempts = 0;
        spot.position = Position::At(next);

        let has_moved = spot.reported != Some((next, end));
        let any = !records.is_empty();
        spot.reported = Some((next, end));

        if has_moved || any {
            net.event(Event::Records { partition: of.clone(), records, next, end });
        }
        any
    }
}

/// Returns the records from offset `at` on that users may see, and the offset from which to
/// continue.
pub(crate) fn open(
    at: Offset,
    part: PartitionData,
    committed: bool,
) -> Result<(Vec<Fetched>, Offset), UnreadableRecords> {
    let mut bytes = joined(part.records);
    let listed = part.aborted_transactions.filter(|_| committed).unwrap_or_default();
    let mut aborted =
        Aborted::new(listed.iter().map(|a| (ProducerId(a.producer_id), Offset(a.first_offset))));
    let mut records = Vec::new();
    let mut next = at;
    let whole = bytes.len();

    while !bytes.is_empty() {
        let batch = match Batch::take(&mut bytes) {
            Ok(batch) => batch,
            // Brokers may truncate the last batch of a response, but not the first.
            Err(BatchError::Truncated) if bytes.len() < whole => break,
            Err(error) => return Err(error.into()),
        };
        if batch.header().last_offset() < at {
            continue;
        }

        read_batch(&batch, at, &mut aborted, &mut records)?;
        next = next.max(batch.header().next_offset());
    }

    Ok((records, next))
}

fn read_batch(
    batch: &Batch,
    at: Offset,
    aborted: &mut Aborted,
    out: &mut Vec<Fetched>,
) -> Result<(), UnreadableRecords> {
    batch.check_crc()?;
    let header = *batch.header();
    let mut records = Records::open(batch, UNFOLDED_MAX_BYTES)?;
    let marker = if header.is_control() { records.next().and_then(Result::ok) } else { None };
    if aborted.hides(&header, marker.as_ref()) {
        return Ok(());
    }

    for record in records {
        let record = record?;
        if record.offset >= at {
            out.push(Fetched {
                record,
                append_time: header.is_log_append_time(),
                leader_epoch: header.leader_epoch,
                is_transactional: header.is_transactional(),
            });
        }
    }

    Ok(())
}

fn joined(records: Option<RecordBytes>) -> Bytes {
    match records {
        Some(RecordBytes::Held(mut chunks)) if chunks.len() == 1 => {
            chunks.pop().unwrap_or_default()
        }
        Some(RecordBytes::Held(chunks)) => chunks.concat().into(),
        // A decoded response never refers to records on disk.
        Some(RecordBytes::OnDisk(_)) | None => Bytes::new(),
    }
}
