//! Reads the records that the parameters of a request ask for.

use std::ops::RangeInclusive;
use std::time::Duration;

use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use crate::cluster::catalog::name_of;
use crate::error::ConsoleError;
use crate::http::params::Params;
use crate::records::cursor::{self, Cursor, MAX_PARTITIONS};
use crate::records::partition_scan::{Direction, Stored};
use crate::records::scan::{self, Query, Scanned};
use crate::records::search::{Search, is_search};
use crate::view::table::PAGE_ROWS;
use crate::visit::Visit;

/// The time after which a search begins no other fetch, if it has made progress.
const SEARCH_TIME: Duration = Duration::from_millis(150);
/// The same without a search. It is longer, so that a page is full also over a slow link.
const BROWSE_TIME: Duration = Duration::from_secs(1);
/// The longest wait for other requests that read records.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);
/// The most records that a whole search reads at once.
const WHOLE_ROWS: usize = 500;
/// How often a whole search tries a partition that cannot be read.
const TRIES: usize = 3;

/// Where a visitor can begin to read.
pub(crate) const STARTS: [(&str, Start); 4] = [
    ("newest", Start::Newest),
    ("oldest", Start::Oldest),
    ("offset", Start::Offset),
    ("time", Start::Time),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    Newest,
    Oldest,
    Offset,
    Time,
}

/// Reads the page of records that a request names. A search ends early, so that the page is quick.
pub(crate) async fn page(
    visit: &Visit<'_>,
    topic: &MetadataResponseTopic,
) -> Result<Scanned, ConsoleError> {
    read(visit, topic, if is_search(visit.params) { SEARCH_TIME } else { BROWSE_TIME }).await
}

/// Reads a page that was shown before, and takes the time for all of it.
pub(crate) async fn whole_page(
    visit: &Visit<'_>,
    topic: &MetadataResponseTopic,
) -> Result<Scanned, ConsoleError> {
    read(visit, topic, Duration::MAX).await
}

async fn read(
    visit: &Visit<'_>,
    topic: &MetadataResponseTopic,
    time: Duration,
) -> Result<Scanned, ConsoleError> {
    let params = visit.params;
    let start = params.choice("start", &STARTS)?;
    let partitions = partitions(params, topic)?;
    let from =
        |offset: i64| -> Cursor { partitions.clone().map(|it| (it, offset..i64::MAX)).collect() };

    let (cursor, since_ms) = match (params.text("cursor"), start, params.text("at")) {
        ("", Start::Offset, _) => (from(params.required_number("at")?), None),
        ("", Start::Time, at) => (from(0), Some(visit.zone.parse("at", at)?.0)),
        ("", _, "") => (from(0), None),
        ("", ..) => {
            let text = "To begin there, set Start to offset or time. Otherwise, empty the field.";
            return Err(ConsoleError::invalid("at", text));
        }
        // A live view takes in the partitions that are added.
        (cursor, ..) if !params.text("follow").is_empty() => {
            (from(0).into_iter().chain(cursor::read(cursor)?).collect(), None)
        }
        (cursor, ..) => (cursor::read(cursor)?, None),
    };

    let search = Search::read(params, name_of(topic), visit.decoder)?;
    let direction =
        if start == Start::Newest { Direction::NewestFirst } else { Direction::OldestFirst };
    let query = Query { topic, cursor, since_ms, direction, search, wanted: PAGE_ROWS, time };
    let _turn = take_turn(visit).await?;
    scan::scan(&visit.cluster.client, query).await
}

/// All records of a request's search, oldest first, up to the ends that their partitions have when it
/// reaches them.
pub(crate) struct WholeSearch<'a> {
    visit: &'a Visit<'a>,
    topic: &'a MetadataResponseTopic,
    /// What is left, for as many partitions as can be read together. The next is last.
    cursors: Vec<(Cursor, Option<i64>)>,
    failures: usize,
}

impl<'a> WholeSearch<'a> {
    pub(crate) fn new(
        visit: &'a Visit<'a>,
        topic: &'a MetadataResponseTopic,
    ) -> Result<WholeSearch<'a>, ConsoleError> {
        let params = visit.params;
        Search::read(params, name_of(topic), visit.decoder)?;
        let (offset, since_ms) = match params.choice("start", &STARTS)? {
            Start::Offset => (params.required_number("at")?, None),
            Start::Time => (0, Some(visit.zone.parse("at", params.text("at"))?.0)),
            Start::Newest | Start::Oldest => (0, None),
        };

        let partitions: Vec<i32> = match params.text("partition") {
            "" | "all" => (0..topic.partitions.len() as i32).collect(),
            _ => partitions(params, topic)?.collect(),
        };
        let cursor =
            |some: &[i32]| (some.iter().map(|it| (*it, offset..i64::MAX)).collect(), since_ms);
        let cursors = partitions.chunks(MAX_PARTITIONS).rev().map(cursor).collect();

        Ok(WholeSearch { visit, topic, cursors, failures: 0 })
    }

    /// Searches only these offsets.
    pub(crate) fn within(self, cursor: Cursor) -> WholeSearch<'a> {
        WholeSearch { cursors: vec![(cursor, None)], ..self }
    }

    /// Returns the next committed matches, or `None` at the end. Its problems are skipped batches.
    pub(crate) async fn next(&mut self) -> Result<Option<Scanned>, ConsoleError> {
        let Some((cursor, since_ms)) = self.cursors.pop() else { return Ok(None) };
        let WholeSearch { visit, topic, .. } = *self;
        let query = Query {
            topic,
            cursor,
            since_ms,
            direction: Direction::OldestFirst,
            search: Search::read(visit.params, name_of(topic), visit.decoder)?,
            wanted: WHOLE_ROWS,
            time: BROWSE_TIME,
        };

        let _turn = take_turn(visit).await?;
        let mut scanned = scan::scan(&visit.cluster.client, query).await?;
        self.failures = if scanned.covered.is_empty() { self.failures + 1 } else { 0 };
        if self.failures >= TRIES && !scanned.rest.is_empty() {
            return Err(ConsoleError::Failed(format!(
                "Not all can be read now. {}",
                scanned.problems.join("; ")
            )));
        }

        // A partition that has not answered is still to be searched from its time.
        let is_open = scanned.rest.values().any(|offsets| offsets.end == i64::MAX);
        if !scanned.rest.is_empty() {
            self.cursors.push((std::mem::take(&mut scanned.rest), since_ms.filter(|_| is_open)));
        }
        if !scanned.has_skipped {
            scanned.problems.clear();
        }
        scanned.records.retain(|stored| stored.state.is_committed());
        Ok(Some(scanned))
    }
}

/// Reads the record that a request names by its topic, partition and offset.
pub(crate) async fn one(visit: &Visit<'_>) -> Result<Stored, ConsoleError> {
    let partition = visit.params.required_number("partition")?;
    let offset = visit.params.required_number("offset")?;
    let topic = visit.cluster.client.topic(visit.params.name("topic")?).await?;

    let _turn = take_turn(visit).await?;
    scan::read_one(&visit.cluster.client, &topic, partition, offset).await
}

/// Reads the field `partition`: a number, a range such as `4-7`, or nothing for the first ones that
/// can be read together.
pub(crate) fn partitions(
    params: &Params,
    topic: &MetadataResponseTopic,
) -> Result<RangeInclusive<i32>, ConsoleError> {
    let last = topic.partitions.len() as i32 - 1;
    let text = params.text("partition");
    if text.is_empty() || text == "all" {
        return Ok(0..=last.min(MAX_PARTITIONS as i32 - 1));
    }

    let (from, to) = text.split_once('-').unwrap_or((text, text));
    match (from.trim().parse::<i32>(), to.trim().parse::<i32>()) {
        (Ok(from), Ok(to)) if from <= to && to <= last && to - from < MAX_PARTITIONS as i32 => {
            Ok(from..=to)
        }
        _ => Err(ConsoleError::invalid(
            "partition",
            format!(
                "Enter a partition from 0 to {last}, or up to {MAX_PARTITIONS} as in 0-{}.",
                last.min(3)
            ),
        )),
    }
}

async fn take_turn<'a>(visit: &Visit<'a>) -> Result<SemaphorePermit<'a>, ConsoleError> {
    let turn = timeout(TURN_TIMEOUT, visit.readers.acquire()).await.ok().and_then(Result::ok);
    turn.ok_or_else(|| ConsoleError::Failed("Others are reading records. Try again.".into()))
}
