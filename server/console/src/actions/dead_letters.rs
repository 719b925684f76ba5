//! Sends all matches of a search again, each dead letter to the topic that it is from.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quipu_admin::error::AdminError;
use quipu_client::{NewRecord, Outcome, ProducerSettings};
use quipu_protocol::record::Record;
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;

use crate::actions::outcome::{Submitted, done};
use crate::actions::produce::REQUEST_BYTES;
use crate::error::ConsoleError;
use crate::formats::decoder::Format;
use crate::records::dead_letters::{self, Origin};
use crate::records::partition_scan::Stored;
use crate::records::request::WholeSearch;
use crate::records::{cursor, scan};
use crate::view::form::{Field, Form};
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::Tone;
use crate::view::table::{Cell, PAGE_ROWS, Table};
use crate::view::text::{count, counted, visible};
use crate::visit::Visit;

/// The most matches that are sent at once, their size, and the time to find them.
const MOST_RECORDS: usize = 1_000;
const MOST_BYTES: usize = 32 << 20;
const MOST_TIME: Duration = Duration::from_secs(20);
/// The most bytes of a key or a value in the preview.
const SHOWN_BYTES: usize = 60;

/// The matches of a search, and what becomes of each.
struct Plan {
    letters: Vec<Stored>,
    fates: Vec<Fate>,
}

enum Fate {
    /// With the topic of its origin. Without one, the visitor may name a topic.
    Send(Option<Origin>, Record),
    LeaveOut(&'static str),
}

/// Finds what the dead letters of one request stand for.
struct Planner<'a> {
    visit: &'a Visit<'a>,
    began: Instant,
    bytes: usize,
    /// `None` for a topic that does not exist.
    topics: BTreeMap<String, Option<MetadataResponseTopic>>,
    seen: BTreeSet<Origin>,
}

pub(super) async fn form(visit: &Visit<'_>) -> Result<Form, ConsoleError> {
    let plan = Plan::make(visit).await?;
    let sent = plan.fates.iter().filter(|it| matches!(it, Fate::Send(Some(_), _))).count();
    let unnamed = plan.fates.iter().filter(|it| matches!(it, Fate::Send(None, _))).count();

    let text = format!(
        "Of {}, this sends {} back to where they are from, with new timestamps. All groups of those \
         topics process them again. The dead letters stay, so send them only once.",
        counted(plan.letters.len(), "record"),
        count(sent)
    );
    let help = format!(
        "For the {} whose headers name no topic. Without one, those are left out.",
        counted(unnamed, "record")
    );
    let fields = [
        Some(Field::hidden("offsets", &cursor::write(&cursor::of_records(&plan.letters)))),
        Some(Field::hidden("previewed", &plan.summary())),
        (unnamed > 0).then(|| Field::text("to-topic", "To topic").help(&help)),
    ];

    let parent = Link::new("Records", visit.params.url_with("records", &[]));
    let form = Form::new("Send all again".into(), Some(parent), "Send").intro(&text);
    Ok(form.preview(plan.preview(visit)).fields(fields.into_iter().flatten()))
}

pub(super) async fn send(visit: &Visit<'_>) -> Submitted {
    let plan = Plan::make(visit).await?;
    if visit.params.posted("previewed") != Some(&plan.summary()) {
        let text =
            "Nothing was sent: the records have changed since the preview. This is a new one.";
        return Err(ConsoleError::invalid("previewed", text));
    }

    let other = Some(visit.params.text("to-topic")).filter(|name| !name.is_empty());
    if let Some(name) = other {
        visit.cluster.client.topic(name).await?;
    }

    let matches = plan.letters.len();
    let records = plan.fates.into_iter().filter_map(|fate| {
        let Fate::Send(origin, Record { key, value, headers, .. }) = fate else { return None };
        let topic = origin.as_ref().map(|it| it.topic.as_str()).or(other)?.to_owned();
        Some(NewRecord {
            topic,
            partition: origin.and_then(|it| it.partition),
            key,
            value,
            headers,
            timestamp: None,
        })
    });
    let records: Vec<NewRecord> = records.collect();
    if records.is_empty() {
        return Err(ConsoleError::invalid(
            "to-topic",
            "Nothing was sent: each record is left out, or has no topic to go to.",
        ));
    }

    let sent = write(visit, records).await?;
    let notice =
        format!("Sent {} again, and left out {}.", counted(sent, "record"), count(matches - sent));
    done(visit.params.url_with("records", &[]), notice)
}

/// Returns the number of records, if all were written.
async fn write(visit: &Visit<'_>, records: Vec<NewRecord>) -> Result<usize, ConsoleError> {
    let connection = visit.cluster.client.for_change().await;
    let settings = ProducerSettings {
        request_max_bytes: REQUEST_BYTES,
        delivery_timeout_ms: connection.timeout.as_millis() as i64,
        ..ProducerSettings::default()
    };
    let producer = connection.kafka.producer(settings).await;

    let mut receipts = Vec::new();
    for record in records {
        receipts.push(producer.send(record).await);
    }

    let all = receipts.len();
    let mut unknown = 0;
    let mut failures = Vec::new();
    for receipt in receipts {
        let outcome = receipt.fate().await;
        unknown += usize::from(matches!(outcome, Outcome::Unknown(_)));
        if let Outcome::Failed(why) | Outcome::Unknown(why) = outcome {
            failures.push(why);
        }
    }

    let Some(why) = failures.first() else { return Ok(all) };
    Err(ConsoleError::Failed(format!(
        "{} of {} were written, and {} more may have been: {why}. Look at the topics before you send them again.",
        count(all - failures.len()),
        counted(all, "record"),
        count(unknown)
    )))
}

impl Plan {
    /// Searches everything for a preview, and then only the offsets of that.
    async fn make(visit: &Visit<'_>) -> Result<Plan, ConsoleError> {
        let topic = visit.cluster.client.topic(visit.params.name("topic")?).await?;
        let mut search = WholeSearch::new(visit, &topic)?;
        if let Some(offsets) = Some(visit.params.text("offsets")).filter(|it| !it.is_empty()) {
            search = search.within(cursor::read(offsets)?);
        }

        let mut planner = Planner {
            visit,
            began: Instant::now(),
            bytes: 0,
            topics: BTreeMap::new(),
            seen: BTreeSet::new(),
        };
        let mut plan = Plan { letters: Vec::new(), fates: Vec::new() };
        while let Some(scanned) = search.next().await? {
            if let Some(why) = scanned.problems.first() {
                return Err(ConsoleError::Failed(format!("Not all can be read: {why}.")));
            }

            planner.check_room(plan.letters.len() + scanned.records.len())?;
            for letter in scanned.records {
                plan.fates.push(planner.fate_of(&letter.record).await?);
                plan.letters.push(letter);
                planner.check_room(plan.letters.len())?;
            }
        }
        Ok(plan)
    }

    /// Returns what must be the same when the visitor has confirmed the preview.
    fn summary(&self) -> String {
        let sent = self.fates.iter().filter(|it| matches!(it, Fate::Send(..))).count();
        format!("{sent} of {}", self.letters.len())
    }

    /// Shows the first letters, and among them all that are left out.
    fn preview(&self, visit: &Visit<'_>) -> Html {
        let mut all: Vec<(&Stored, &Fate)> = self.letters.iter().zip(&self.fates).collect();
        all.sort_by_key(|(_, fate)| matches!(fate, Fate::Send(..)));

        let rows = all.iter().take(PAGE_ROWS).map(|(letter, fate)| {
            let (record, to) = match fate {
                Fate::Send(Some(origin), record) => {
                    (record, Cell::Link(Link::topic(&origin.topic)))
                }
                Fate::Send(None, record) => (record, Cell::muted("the topic below")),
                Fate::LeaveOut(why) => (&letter.record, Cell::badge(Tone::Warn, why)),
            };
            let [key, value] =
                visit.decoder.decode_record("", record, Format::Auto).map(|decoded| {
                    decoded.map_or(Cell::muted("null"), |it| {
                        Cell::Code(visible(&it.text, SHOWN_BYTES, &[]))
                    })
                });
            vec![
                Cell::figure(Some(letter.partition)),
                Cell::figure(Some(letter.record.offset)),
                key,
                value,
                to,
            ]
        });

        let more = (all.len() > PAGE_ROWS)
            .then(|| vec![Cell::Muted(format!("and {} more", count(all.len() - PAGE_ROWS)))]);
        Table::html(&["#Partition", "#Offset", "Key", "Value", "To"], rows.chain(more))
    }
}

impl Planner<'_> {
    fn check_room(&self, records: usize) -> Result<(), ConsoleError> {
        if records <= MOST_RECORDS && self.bytes <= MOST_BYTES && self.began.elapsed() < MOST_TIME {
            return Ok(());
        }

        let text = "At once, the console sends up to 1,000 records or 32 MiB that it finds within 20 s. \
                    Narrow the search by a partition, a start or a filter.";
        Err(ConsoleError::invalid("search", text))
    }

    async fn fate_of(&mut self, letter: &Record) -> Result<Fate, ConsoleError> {
        let mut record = letter.clone();
        self.bytes +=
            [&record.key, &record.value].into_iter().flatten().map(|it| it.len()).sum::<usize>();
        let Some(mut origin) = dead_letters::origin(letter) else {
            return Ok(Fate::Send(None, record));
        };
        record.headers.retain(|header| !dead_letters::is_added(header));

        if origin.offset.is_some() && !self.seen.insert(origin.clone()) {
            return Ok(Fate::LeaveOut("a second letter for its record"));
        }
        let Some(topic) = self.topic(&origin.topic).await? else {
            return Ok(Fate::LeaveOut("its topic is gone"));
        };
        origin.partition =
            origin.partition.filter(|it| (0..topic.partitions.len() as i32).contains(it));

        if origin.is_reference {
            // A letter without a copy would become a tombstone.
            match self.original(&topic, &origin, letter).await? {
                Some(original) => record = original,
                None if letter.value.is_none() => return Ok(Fate::LeaveOut("its record is gone")),
                None => {}
            }
        }
        Ok(Fate::Send(Some(origin), record))
    }

    async fn topic(&mut self, name: &str) -> Result<Option<MetadataResponseTopic>, ConsoleError> {
        let topic = match self.topics.entry(name.to_owned()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                place.insert(match self.visit.cluster.client.topic(name).await {
                    Err(AdminError::TopicNotFound { .. }) => None,
                    found => Some(found?),
                })
            }
        };
        Ok(topic.clone())
    }

    /// Reads the record of a letter. A topic of the same name may have another one at its offset.
    async fn original(
        &mut self,
        topic: &MetadataResponseTopic,
        origin: &Origin,
        letter: &Record,
    ) -> Result<Option<Record>, ConsoleError> {
        let Some((partition, offset)) = origin.partition.zip(origin.offset) else {
            return Ok(None);
        };
        let found = match scan::read_one(&self.visit.cluster.client, topic, partition, offset).await
        {
            Err(ConsoleError::NotFound(_)) => return Ok(None),
            found => found?,
        };

        // A part of a batch would keep all of it in memory.
        let mut record = found.record;
        let own = |bytes: &mut Bytes| *bytes = Bytes::copy_from_slice(bytes);
        [&mut record.key, &mut record.value].into_iter().flatten().for_each(own);
        record
            .headers
            .iter_mut()
            .flat_map(|it| [Some(&mut it.key), it.value.as_mut()])
            .flatten()
            .for_each(own);
        self.bytes += record.value.as_ref().map_or(0, Bytes::len);

        let is_same = match letter.value {
            Some(_) => letter.value == record.value,
            None => record.timestamp <= letter.timestamp && found.state.is_committed(),
        };
        Ok(is_same.then_some(record))
    }
}
