//! A member of an exactly-once pipeline of librdkafka. It copies records in transactions that also
//! commit their offsets.
//!
//! Errors are handled as librdkafka's documentation recommends: retriable calls are repeated, an
//! abortable error aborts the transaction and seeks to the committed offsets, and after a fatal
//! error there is a new producer.

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext, Rebalance};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::message::DeliveryResult;
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};
use rdkafka::{ClientContext, Message, Offset, TopicPartitionList};

use crate::client_process::note;
use crate::copies::copy;
use crate::kafka::{config, leave};
use crate::reader::is_reset;
use crate::route::{Route, Slot};

/// The timeout of one call of librdkafka, and the limit for all attempts of a call.
const CALL: Duration = Duration::from_secs(20);
const LIMIT: Duration = Duration::from_secs(150);

/// How long records are collected for a transaction.
const COLLECTING: Duration = Duration::from_millis(100);

/// One transaction of this many is aborted on purpose.
const ABORTS: usize = 10;

/// Counts the rebalances that the consumer has processed, and keeps what librdkafka logs.
struct Watch {
    rebalances: AtomicUsize,
    log: Arc<File>,
}

impl Watch {
    fn new(route: &Route) -> Watch {
        Watch { rebalances: AtomicUsize::new(0), log: Arc::clone(&route.log) }
    }
}

impl ClientContext for Watch {
    fn log(&self, _: RDKafkaLogLevel, kind: &str, message: &str) {
        note(&self.log, &format!("{kind} {message}"));
    }
}

impl ConsumerContext for Watch {
    fn pre_rebalance(&self, _: &BaseConsumer<Watch>, _: &Rebalance<'_>) {
        self.rebalances.fetch_add(1, Ordering::SeqCst);
    }
}

impl ProducerContext for Watch {
    type DeliveryOpaque = ();

    /// Failed deliveries fail the transaction.
    fn delivery(&self, _: &DeliveryResult<'_>, (): ()) {}
}

type Sender = ThreadedProducer<Watch>;

/// A member: the `number`th that uses the transactional id of its slot.
pub struct Copier {
    slot: Arc<Slot>,
    number: usize,
    name: String,
    route: Route,
    consumer: BaseConsumer<Watch>,
    producer: Sender,
}

impl Copier {
    /// Joins the group and copies records until the route is stopped or the member is replaced.
    pub fn run(slot: Arc<Slot>, number: usize, route: Route) {
        let name = format!("{}.{number}", slot.id);
        match producer(&slot, number, &route) {
            Ok(Some(producer)) => {
                let consumer = consumer(&route);
                let mut copier = Copier { slot, number, name, route, consumer, producer };
                if let Err(error) = copier.work() {
                    copier.route.tell(&format!("fault {} ends: {error}", copier.name));
                }
                leave(copier.consumer, |_| {});
            }
            Ok(None) => {}
            Err(error) => route.tell(&format!("fault {name} cannot start: {error}")),
        }
    }

    fn work(&mut self) -> KafkaResult<()> {
        let mut turn = 0;
        while !self.route.stop.load(Ordering::SeqCst) && !self.is_fenced() {
            let batch = self.collect();
            if batch.is_empty() {
                continue;
            }
            turn += 1;
            match self.transaction(&batch, turn) {
                Ok(true) => self.route.tell(&format!("committed {} {}", self.name, ranges(&batch))),
                Ok(false) => {
                    self.route.tell(&format!(
                        "aborted {} {} on purpose",
                        self.name,
                        ranges(&batch)
                    ));
                    self.rewind()?;
                }
                Err(error) => {
                    self.route.tell(&format!("aborted {} {} {error}", self.name, ranges(&batch)));
                    if !self.recovered(&error)? {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns whether another member's producer has been initialized with the same transactional
    /// id.
    fn is_fenced(&self) -> bool {
        self.slot.ready.load(Ordering::SeqCst) > self.number
    }

    /// Collects the places of the next records. A rebalance resets the positions, so records from
    /// before it are dropped.
    fn collect(&self) -> Vec<(i32, i64)> {
        let mut batch = Vec::new();
        let end = Instant::now() + COLLECTING;
        let rebalances = || self.consumer.context().rebalances.load(Ordering::SeqCst);
        let mut before = rebalances();
        while Instant::now() < end {
            let polled = self.consumer.poll(COLLECTING / 5);
            if std::mem::replace(&mut before, rebalances()) != before {
                batch.clear();
            }
            match polled {
                Some(Ok(message)) => batch.push((message.partition(), message.offset())),
                Some(Err(error)) if is_reset(&error) => {
                    self.route
                        .tell(&format!("fault {} has no committed offset: {error}", self.name));
                }
                Some(Err(_)) | None => {}
            }
        }
        batch
    }

    /// Copies the records in one transaction. Returns false if it was aborted on purpose.
    fn transaction(&self, batch: &[(i32, i64)], turn: usize) -> KafkaResult<bool> {
        let aborts = turn.is_multiple_of(ABORTS);
        self.producer.begin_transaction()?;
        let mut next = BTreeMap::new();
        for place in batch {
            let value = copy(*place, aborts);
            let record =
                BaseRecord::<(), str>::to(&self.route.output).partition(place.0).payload(&value);
            self.producer.send(record).map_err(|(error, _)| error)?;
            next.insert(
                (self.route.test_topic.topic.clone(), place.0),
                Offset::Offset(place.1 + 1),
            );
        }
        // The transaction stays open for a while, so that faults hit it.
        sleep(Duration::from_millis(turn as u64 * 37 % 150));
        let fenced = self.await_successor();
        let offsets = TopicPartitionList::from_topic_map(&next.into_iter().collect())?;
        let group = self.consumer.group_metadata().expect("a consumer with a group has metadata");
        persist(|| self.producer.send_offsets_to_transaction(&offsets, &group, CALL))?;
        if aborts {
            persist(|| self.producer.abort_transaction(CALL))?;
        } else {
            persist(|| self.producer.commit_transaction(CALL))?;
            if fenced {
                self.route.tell(&format!("fault {} has committed after it was fenced", self.name));
            }
        }
        Ok(!aborts)
    }

    /// If the member is being replaced, waits until the successor has fenced it. Returns whether
    /// that is so.
    fn await_successor(&self) -> bool {
        let end = Instant::now() + LIMIT;
        while self.slot.newest.load(Ordering::SeqCst) > self.number && !self.is_fenced() {
            if Instant::now() > end {
                self.route.tell(&format!("fault {}: its successor does not start", self.name));
                break;
            }
            sleep(Duration::from_millis(5));
        }
        self.is_fenced()
    }

    /// Aborts the transaction, with a new producer if the old one cannot do it. Returns false if
    /// the member was replaced.
    fn recovered(&mut self, error: &KafkaError) -> KafkaResult<bool> {
        let abortable =
            matches!(error, KafkaError::Transaction(error) if error.txn_requires_abort());
        if !abortable || persist(|| self.producer.abort_transaction(CALL)).is_err() {
            match producer(&self.slot, self.number, &self.route)? {
                Some(new) => self.producer = new,
                None => return Ok(false),
            }
        }
        self.rewind()?;
        Ok(true)
    }

    /// Seeks to the committed offsets.
    fn rewind(&self) -> KafkaResult<()> {
        let end = Instant::now() + LIMIT;
        loop {
            let sought =
                self.consumer.committed(CALL).and_then(|committed| match committed.count() {
                    0 => Ok(committed),
                    _ => self.consumer.seek_partitions(committed, CALL),
                });
            let failed =
                sought.and_then(|list| list.elements().iter().try_for_each(|each| each.error()));
            if failed.is_ok() || Instant::now() > end {
                return failed;
            }
            sleep(Duration::from_millis(50));
        }
    }
}

/// Returns the first and last offset of each partition, as [`crate::tally`] describes.
fn ranges(batch: &[(i32, i64)]) -> String {
    let mut ranges = BTreeMap::new();
    for (partition, offset) in batch {
        ranges.entry(partition).or_insert((offset, offset)).1 = offset;
    }
    let each = ranges.iter().map(|(partition, (from, to))| format!("{partition}:{from}-{to}"));
    each.collect::<Vec<_>>().join(",")
}

fn consumer(route: &Route) -> BaseConsumer<Watch> {
    let mut config = config(&route.test_topic.bootstrap, &[("group.id", &route.test_topic.group)]);
    config.set("isolation.level", "read_committed").set("auto.offset.reset", "error");
    config.set("enable.auto.commit", "false").set("fetch.wait.max.ms", "100");
    config.set("session.timeout.ms", "6000").set("heartbeat.interval.ms", "300");
    config.set("debug", "cgrp").set_log_level(RDKafkaLogLevel::Debug);
    let consumer: BaseConsumer<Watch> =
        config.create_with_context(Watch::new(route)).expect("the consumer's configs are right");
    consumer.subscribe(&[&route.test_topic.topic]).expect("a subscription is taken");
    consumer
}

/// Initializes a producer for the `number`th member of the slot. This aborts or completes the last
/// transaction of its transactional id. Returns `None` if the member was replaced.
fn producer(slot: &Slot, number: usize, route: &Route) -> KafkaResult<Option<Sender>> {
    let _guard = slot.initializing.lock().expect("no thread panics with the lock");
    if slot.newest.load(Ordering::SeqCst) > number {
        return Ok(None);
    }
    let mut config =
        config(&route.test_topic.bootstrap, &[("transactional.id", &slot.id), ("debug", "eos")]);
    config.set("transaction.timeout.ms", "20000").set_log_level(RDKafkaLogLevel::Debug);

    // If the group's coordinator was missing from the metadata, librdkafka waits in
    // `send_offsets_to_transaction` until any connection opens or closes, and ignores the timeout.
    // Closing idle connections ends that wait.
    config.set("connections.max.idle.ms", "5000");

    let producer: Sender = config.create_with_context(Watch::new(route))?;
    persist(|| producer.init_transactions(CALL))?;
    slot.ready.store(number, Ordering::SeqCst);
    Ok(Some(producer))
}

/// Repeats a call as long as it fails with a retriable error.
fn persist(call: impl Fn() -> KafkaResult<()>) -> KafkaResult<()> {
    let end = Instant::now() + LIMIT;
    loop {
        match call() {
            Err(KafkaError::Transaction(error)) if error.is_retriable() && Instant::now() < end => {
                sleep(Duration::from_millis(50));
            }
            other => return other,
        }
    }
}
