//! Scans the partitions of a topic together, and merges their records by time.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quipu_admin::error::{AdminError, BrokerError};
use quipu_admin::offsets::{END, EndOffset, START};
use quipu_admin::records::{self, Position};
use quipu_client::{Isolation, TopicPartition};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use tokio::time::sleep;

use crate::cluster::catalog::{name_of, partition_of};
use crate::cluster::client::Client;
use crate::cluster::offsets::{self, Placed};
use crate::error::ConsoleError;
use crate::records::cursor::Cursor;
use crate::records::partition_scan::{Direction, MAX_FETCH_BYTES, PartitionScan, Rules, Stored};
use crate::records::search::Search;

/// The time after which a scan ends in any case.
const MAX_TIME: Duration = Duration::from_secs(5);
/// The wait before a fetch that has failed at once is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// The most bytes that a page unpacks. Its records may keep them in memory.
const PAGE_BYTES: usize = 48 << 20;
/// The least bytes that are fetched from a partition, and those of a first fetch without a search.
const MIN_FETCH_BYTES: i32 = 16 << 10;
const BROWSE_BYTES: i32 = 256 << 10;

/// What to read.
pub(crate) struct Query<'a> {
    pub(crate) topic: &'a MetadataResponseTopic,
    /// The offsets. What a partition does not have is left out.
    pub(crate) cursor: Cursor,
    /// The time before which records are left out.
    pub(crate) since_ms: Option<i64>,
    pub(crate) direction: Direction,
    pub(crate) search: Option<Search<'a>>,
    pub(crate) wanted: usize,
    /// The time after which no other fetch is begun, if the scan has made progress.
    pub(crate) time: Duration,
}

/// One page of records.
#[derive(Default)]
pub(crate) struct Scanned {
    pub(crate) records: Vec<Stored>,
    /// The offsets that this page has dealt with.
    pub(crate) covered: Cursor,
    /// The offsets that are left for the next pages.
    pub(crate) rest: Cursor,
    /// The offsets of future records.
    pub(crate) future: Cursor,
    /// The partitions that cannot be read now, and the batches that cannot be read at all.
    pub(crate) problems: Vec<String>,
    /// Whether some of the problems are batches, which later pages leave out too.
    pub(crate) has_skipped: bool,
    /// The keys and values that were searched without their schema.
    pub(crate) undecoded: usize,
    /// The records in which the filter has found no fields.
    pub(crate) without_fields: usize,
    /// Names a field of the filter that no record has had.
    pub(crate) unseen_field: Option<String>,
}

struct Scan<'a> {
    client: &'a Client,
    topic: &'a str,
    rules: Rules<'a>,
    partitions: Vec<PartitionScan>,
}

pub(crate) async fn scan(client: &Client, query: Query<'_>) -> Result<Scanned, ConsoleError> {
    let (partitions, future) = locate(client, &query).await?;
    let before: Cursor = partitions.iter().map(|it| (it.partition, it.rest.clone())).collect();

    let began = Instant::now();
    let Query { topic, direction, search, wanted, time, .. } = query;
    let rules = Rules { direction, search, wanted, give_up_at: began + MAX_TIME };
    let mut scan = Scan { client, topic: name_of(topic), rules, partitions };
    scan.size_first_fetches();

    let is_spent = |scan: &Scan<'_>| {
        let has_progressed = scan.partitions.iter().any(|it| it.rest != before[&it.partition]);
        let bytes: usize = scan.partitions.iter().map(|it| it.unpacked_bytes).sum();
        began.elapsed() > MAX_TIME
            || (has_progressed && (began.elapsed() > time || bytes > PAGE_BYTES))
    };
    loop {
        let needed = scan.needed();
        if needed.is_empty() || is_spent(&scan) {
            return Ok(Scanned { future, ..scan.finish(&before) });
        }

        scan.fetch(needed, is_spent).await?;
    }
}

/// Reads the record at an offset.
pub(crate) async fn read_one(
    client: &Client,
    topic: &MetadataResponseTopic,
    partition: i32,
    offset: i64,
) -> Result<Stored, ConsoleError> {
    let name = TopicPartition::new(name_of(topic), partition);
    if partition_of(topic, partition).is_none() {
        return Err(ConsoleError::NotFound(format!("Partition {name} does not exist.")));
    }

    let cursor = Cursor::from([(partition, offset..offset.saturating_add(1))]);
    let direction = Direction::OldestFirst;
    let query =
        Query { topic, cursor, since_ms: None, direction, search: None, wanted: 1, time: MAX_TIME };
    let mut scanned = scan(client, query).await?;

    scanned.records.pop().ok_or_else(|| match scanned.problems.pop() {
        Some(problem) => ConsoleError::Failed(problem),
        None => ConsoleError::NotFound(format!(
            "Partition {name} has no record at offset {offset}: it was deleted or compacted, or \
             is not written yet."
        )),
    })
}

/// Limits the query's offsets to those that each partition has. Returns the scans, and the offsets of
/// future records.
async fn locate(
    client: &Client,
    query: &Query<'_>,
) -> Result<(Vec<PartitionScan>, Cursor), ConsoleError> {
    let topic = name_of(query.topic);
    let leader = |number: i32| partition_of(query.topic, number).map_or(-1, |it| it.leader_id);
    let placed: Vec<Placed> =
        query.cursor.keys().map(|it| (TopicPartition::new(topic, *it), leader(*it))).collect();
    let led: Vec<Placed> = placed.iter().filter(|(_, leader)| *leader >= 0).cloned().collect();

    let ask = |timestamp, end| offsets::by_broker(&client.admin, &led, timestamp, end);
    let (starts, stables, ends) = tokio::join!(
        ask(query.since_ms.unwrap_or(START), EndOffset::HighWatermark),
        ask(END, EndOffset::LastStable),
        ask(END, EndOffset::HighWatermark)
    );

    let mut scans = Vec::new();
    let mut future = Cursor::new();
    for (of, leader) in &placed {
        let asked = query.cursor[&of.partition].clone();
        let found = [&starts, &stables, &ends].map(|answers| match answers.get(leader) {
            Some(Ok(offsets)) => {
                let offset =
                    offsets.get(of).copied().unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR));
                offset.map_err(|code| BrokerError::new(code, None).to_string())
            }
            Some(Err(error)) => Err(error.to_string()),
            None => Err("it has no leader".to_owned()),
        });

        let mut scan = PartitionScan::new(of.partition, *leader, asked.clone(), 0);
        match found {
            [Ok(start), Ok(stable), Ok(end)] => {
                // No record is as recent as the time that was asked for.
                let start = if start < 0 { end } else { start.max(asked.start).min(end) };
                let rest = start..end.min(asked.end).max(start);

                scan = PartitionScan::new(of.partition, *leader, rest, stable);
                future.insert(of.partition, end..i64::MAX);
            }
            failed => {
                scan.failure = failed.into_iter().find_map(Result::err);
                future.insert(of.partition, asked.start..i64::MAX);
            }
        }
        scans.push(scan);
    }

    Ok((scans, future))
}

impl Scan<'_> {
    fn size_first_fetches(&mut self) {
        let count = self.partitions.iter().filter(|it| it.can_go_on()).count().max(1);
        let is_search = self.rules.search.is_some();
        let share = if is_search { 2 * MAX_FETCH_BYTES } else { BROWSE_BYTES } / count as i32;
        let window = if is_search { 256 } else { 2 * self.rules.wanted / count + 2 };

        for partition in &mut self.partitions {
            partition.begin_with(window as i64, share.clamp(MIN_FETCH_BYTES, MAX_FETCH_BYTES));
        }
    }

    /// Merges what was found into a page. Returns for each record the place of its partition.
    fn merged(&self) -> Vec<usize> {
        let mut taken = vec![0; self.partitions.len()];
        let mut order = Vec::new();

        while order.len() < self.rules.wanted {
            let heads = self.partitions.iter().enumerate().filter_map(|(place, partition)| {
                Some((partition.found.get(taken[place])?.record.timestamp, place))
            });
            let next = match self.rules.direction {
                Direction::OldestFirst => heads.min(),
                Direction::NewestFirst => heads.max(),
            };

            let Some((_, place)) = next else { break };
            taken[place] += 1;
            order.push(place);
        }

        order
    }

    /// Returns the places of the partitions whose next record may belong on the page. Those that have
    /// had the fewest turns come first.
    fn needed(&self) -> Vec<usize> {
        let order = self.merged();
        let is_needed = |place: &usize| {
            let partition = &self.partitions[*place];
            let taken = order.iter().filter(|of| *of == place).count();
            partition.can_go_on() && taken == partition.found.len() && taken < self.rules.wanted
        };

        let mut needed: Vec<usize> = (0..self.partitions.len()).filter(is_needed).collect();
        needed.sort_by_key(|place| self.partitions[*place].fetches);
        needed
    }

    /// Fetches once from these partitions, and looks at the answers until the page's means are spent.
    async fn fetch(
        &mut self,
        places: Vec<usize>,
        is_spent: impl Fn(&Self) -> bool,
    ) -> Result<(), ConsoleError> {
        let mut requests: BTreeMap<(i32, bool), Vec<(usize, Position)>> = BTreeMap::new();
        for place in places {
            let partition = &self.partitions[place];
            let (position, isolation) = partition.next_fetch(self.rules.direction);
            let request = (partition.leader, isolation == Isolation::ReadCommitted);
            requests.entry(request).or_default().push((place, position));
        }

        let connection = &self.client.reader;
        let topic = self.topic;
        let answers = requests.iter().map(|((leader, is_stable), asked)| async move {
            let positions: Vec<Position> = asked.iter().map(|(_, position)| *position).collect();
            let isolation =
                if *is_stable { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
            let fetch = || records::fetch(connection, *leader, topic, &positions, isolation);

            // This connection is rarely used, so it may first have to learn of a new broker.
            let began = Instant::now();
            match fetch().await {
                Err(_) if began.elapsed() < RETRY_PAUSE => sleep(RETRY_PAUSE).await,
                answer => return answer,
            }
            fetch().await
        });
        let answers = join_all(answers).await;

        for (asked, mut answer) in requests.values().zip(answers) {
            for (nth, (place, position)) in asked.iter().enumerate() {
                if is_spent(self) {
                    return Ok(());
                }

                let partition = &mut self.partitions[*place];
                match answer.as_mut().map(|all| all.remove(&position.partition)) {
                    Ok(Some(Ok(batches))) => partition.take(batches, nth == 0, &self.rules).await,
                    Ok(Some(Err(cause))) if cause.is_denial() => {
                        return Err(AdminError::Topic { topic: topic.into(), cause }.into());
                    }
                    Ok(Some(Err(cause))) => partition.failure = Some(cause.to_string()),
                    Ok(None) => {
                        partition.failure =
                            Some("its leader sends nothing now, perhaps because of a quota".into())
                    }
                    Err(error) => partition.failure = Some(error.to_string()),
                }
            }
        }

        Ok(())
    }

    fn finish(mut self, before: &Cursor) -> Scanned {
        let order = self.merged();
        let records = order.iter().filter_map(|place| self.partitions[*place].found.pop_front());
        let mut scanned = Scanned { records: records.collect(), ..Scanned::default() };
        if let Some(search) = &self.rules.search {
            scanned.undecoded = search.undecoded.get();
            scanned.without_fields = search.without_fields.get();
            scanned.unseen_field = search.unseen.borrow().as_ref().and_then(|it| it.warning());
        }

        for scan in self.partitions {
            let all = &before[&scan.partition];

            // What was found and has no room on this page is found again by the next one.
            let next = scan.found.front().map(|next| next.record.offset.0);
            let (covered, rest) = match self.rules.direction {
                Direction::OldestFirst => {
                    let border = next.unwrap_or(scan.rest.start);
                    (all.start..border, border..all.end)
                }
                Direction::NewestFirst => {
                    let border = next.map_or(scan.rest.end, |next| next + 1);
                    (border..all.end, all.start..border)
                }
            };

            scanned.covered.extend((!covered.is_empty()).then_some((scan.partition, covered)));
            scanned.rest.extend((!rest.is_empty()).then_some((scan.partition, rest)));

            scanned.has_skipped |= !scan.skipped.is_empty();
            let problems = scan.failure.iter().chain(&scan.skipped);
            scanned
                .problems
                .extend(problems.map(|it| format!("partition {}: {it}", scan.partition)));
        }

        scanned
    }
}
