//! Short functions over librdkafka: create topics, send records, collect acknowledgements, read
//! partitions.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext, DefaultConsumerContext};
use rdkafka::error::KafkaError;
use rdkafka::message::{BorrowedMessage, DeliveryResult, Header, Headers, Message, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};
use rdkafka::types::RDKafkaErrorCode;
use rdkafka::{ClientContext, Offset, TopicPartitionList};

/// The timeout of every operation that a test waits for.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A record, as it is sent and as it is read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The partition that the record is sent to.
    pub partition: i32,
    /// The key. Null and empty are different.
    pub key: Option<Vec<u8>>,
    /// The value. Null and empty are different.
    pub value: Option<Vec<u8>>,
    /// The headers, in order.
    pub headers: Vec<(String, Option<Vec<u8>>)>,
    /// The timestamp, in ms since 1970. When a record is sent, `None` means the current time.
    /// Records that were read always have `None`.
    pub stamp: Option<i64>,
}

impl Record {
    /// Returns a record that has only a partition and a value.
    pub fn of(partition: i32, value: impl Into<Vec<u8>>) -> Record {
        Record { partition, value: Some(value.into()), ..Record::default() }
    }
}

/// Returns librdkafka's configs for a server, with additional `(name, value)` pairs.
pub fn config(bootstrap: &str, more: &[(&str, &str)]) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap);
    // Tests start a killed server again at once, so clients reconnect more often than by default.
    config.set("reconnect.backoff.ms", "20").set("reconnect.backoff.max.ms", "200");
    for (name, value) in more {
        config.set(*name, *value);
    }
    config
}

/// An admin client, with the runtime for its futures.
#[allow(missing_debug_implementations, reason = "librdkafka's handle has none")]
pub struct Admin {
    client: AdminClient<DefaultClientContext>,
    runtime: tokio::runtime::Runtime,
}

impl Admin {
    /// Creates the client. It connects at the first request.
    pub fn new(bootstrap: &str) -> Admin {
        let client = config(bootstrap, &[]).create().expect("the admin client's configs are right");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Admin { client, runtime: runtime.expect("a runtime can be made") }
    }

    /// Creates a topic with one replica of each partition. Returns the server's error if it
    /// refuses.
    pub fn create(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<(), RDKafkaErrorCode> {
        self.create_replicated(name, (partitions, 1), configs)
    }

    /// Creates a topic with this number of partitions and of replicas of each. Returns the server's
    /// error if it refuses.
    pub fn create_replicated(
        &self,
        name: &str,
        (partitions, replicas): (i32, i32),
        configs: &[(&str, &str)],
    ) -> Result<(), RDKafkaErrorCode> {
        self.make(NewTopic::new(name, partitions, TopicReplication::Fixed(replicas)), configs)
    }

    /// Creates a topic with one partition for each list of broker ids, which get its replicas.
    /// Returns the server's error if it refuses.
    pub fn create_placed(
        &self,
        name: &str,
        on: &[&[i32]],
        configs: &[(&str, &str)],
    ) -> Result<(), RDKafkaErrorCode> {
        self.make(NewTopic::new(name, on.len() as i32, TopicReplication::Variable(on)), configs)
    }

    fn make<'a>(
        &self,
        mut topic: NewTopic<'a>,
        configs: &[(&'a str, &'a str)],
    ) -> Result<(), RDKafkaErrorCode> {
        for (config, value) in configs {
            topic = topic.set(config, value);
        }
        let options = AdminOptions::new().request_timeout(Some(PATIENCE));
        let results = self.runtime.block_on(self.client.create_topics([&topic], &options));
        let mut results = results.expect("the server answers");
        results.remove(0).map(|_| ()).map_err(|(_, code)| code)
    }

    /// Deletes a topic. Returns the server's error if it refuses.
    pub fn delete(&self, name: &str) -> Result<(), RDKafkaErrorCode> {
        let results =
            self.runtime.block_on(self.client.delete_topics(&[name], &AdminOptions::new()));
        results.expect("the server answers").remove(0).map(|_| ()).map_err(|(_, code)| code)
    }

    /// Returns the names of all topics with their numbers of partitions.
    pub fn topics(&self) -> Vec<(String, usize)> {
        let metadata =
            self.client.inner().fetch_metadata(None, PATIENCE).expect("the server answers");
        metadata
            .topics()
            .iter()
            .map(|topic| (topic.name().into(), topic.partitions().len()))
            .collect()
    }

    /// Returns a group's state and its number of members, or `None` if the group is unknown.
    pub fn group(&self, name: &str) -> Option<(String, usize)> {
        let found =
            self.client.inner().fetch_group_list(Some(name), PATIENCE).expect("the server answers");
        found.groups().first().map(|group| (group.state().into(), group.members().len()))
    }
}

/// The result of sending one record: its partition and offset, or the reason why it was not
/// accepted.
pub type Delivery = Result<(i32, i64), KafkaError>;

/// The acknowledgements of a producer, each with the number that its record was sent with.
#[derive(Clone, Debug, Default)]
pub struct Acks(Arc<Mutex<Vec<(usize, Delivery)>>>);

impl Acks {
    /// Returns the number of acknowledgements so far.
    pub fn count(&self) -> usize {
        self.0.lock().expect("no thread panics with the lock").len()
    }

    /// Returns the acknowledgements so far, in the order in which they arrived.
    pub fn taken(&self) -> Vec<(usize, Delivery)> {
        self.0.lock().expect("no thread panics with the lock").clone()
    }
}

impl ClientContext for Acks {}

impl ProducerContext for Acks {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, number: usize) {
        let delivery = match result {
            Ok(message) => Ok((message.partition(), message.offset())),
            Err((error, _)) => Err(error.clone()),
        };
        self.0.lock().expect("no thread panics with the lock").push((number, delivery));
    }
}

/// A producer whose acknowledgements are collected.
pub type Sender = ThreadedProducer<Acks>;

/// Creates a producer, and the collection of its acknowledgements.
pub fn sender(bootstrap: &str, more: &[(&str, &str)]) -> (Sender, Acks) {
    let acks = Acks::default();
    let sender = config(bootstrap, more).create_with_context(acks.clone());
    (sender.expect("the producer's configs are right"), acks)
}

/// Queues one record. Waits while librdkafka's queue is full.
pub fn send<C>(sender: &ThreadedProducer<C>, topic: &str, record: &Record, number: usize)
where
    C: ProducerContext<DeliveryOpaque = usize> + 'static,
{
    let headers = record.headers.iter().fold(OwnedHeaders::new(), |headers, (name, value)| {
        headers.insert(Header { key: name, value: value.as_ref() })
    });
    let mut queued = BaseRecord::<Vec<u8>, Vec<u8>, usize>::with_opaque_to(topic, number);
    queued.partition = Some(record.partition);
    queued.key = record.key.as_ref();
    queued.payload = record.value.as_ref();
    queued.headers = Some(headers);
    queued.timestamp = record.stamp;
    loop {
        match sender.send(queued) {
            Ok(()) => return,
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), back)) => {
                queued = back
            }
            Err((error, _)) => panic!("librdkafka does not take record {number}: {error}"),
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Sends records and waits until each is acknowledged. Returns the results in the order in which
/// the records were sent.
pub fn send_all(
    bootstrap: &str,
    topic: &str,
    more: &[(&str, &str)],
    records: &[Record],
) -> Vec<Delivery> {
    let (sender, acks) = sender(bootstrap, more);
    for (number, record) in records.iter().enumerate() {
        send(&sender, topic, record, number);
    }
    sender.flush(PATIENCE).expect("everything is answered in time");
    let mut taken = acks.taken();
    taken.sort_by_key(|(number, _)| *number);
    assert_eq!(taken.len(), records.len(), "every record is answered once");
    taken.into_iter().map(|(_, delivery)| delivery).collect()
}

/// Creates a consumer that commits only when a test asks for it.
pub fn consumer(
    bootstrap: &str,
    group: &str,
    more: &[(&str, &str)],
) -> BaseConsumer<DefaultConsumerContext> {
    let mut config = config(bootstrap, more);
    config.set("group.id", group).set("enable.auto.commit", "false").set("check.crcs", "true");
    config.create().expect("the consumer's configs are right")
}

/// Reads `count` records of one partition, starting at `first`, with their offsets. Returns fewer
/// if the time runs out.
pub fn read(
    bootstrap: &str,
    topic: &str,
    partition: i32,
    first: Offset,
    count: usize,
) -> Vec<(i64, Record)> {
    let consumer = consumer(bootstrap, "reads-without-a-group", &[("fetch.wait.max.ms", "100")]);
    let mut assignment = TopicPartitionList::new();
    assignment.add_partition_offset(topic, partition, first).expect("an offset can be assigned");
    consumer.assign(&assignment).expect("a partition can be assigned");
    poll(&consumer, count, PATIENCE)
}

/// Polls until the consumer has returned `count` records or `patience` is over.
pub fn poll(
    consumer: &BaseConsumer<DefaultConsumerContext>,
    count: usize,
    patience: Duration,
) -> Vec<(i64, Record)> {
    let end = Instant::now() + patience;
    let mut out = Vec::new();
    while out.len() < count && Instant::now() < end {
        match consumer.poll(Duration::from_millis(50)) {
            None => {}
            Some(Ok(message)) => out.push((message.offset(), record_of(&message))),
            Some(Err(error)) => eprintln!("consumer: {error}"),
        }
    }
    out
}

/// Leaves the group before the consumer is dropped. Records that arrive meanwhile are passed to
/// `take`.
///
/// Without this, dropping a consumer during a rebalance can block for ever: rust-rdkafka answers
/// the rebalance of a group that librdkafka has already closed. A consumer without a subscription
/// gets no rebalance.
pub fn leave<C: ConsumerContext>(
    consumer: BaseConsumer<C>,
    mut take: impl FnMut(&BorrowedMessage<'_>),
) {
    consumer.unsubscribe();
    let end = Instant::now() + PATIENCE;
    while consumer.assignment().is_ok_and(|owned| owned.count() > 0) && Instant::now() < end {
        if let Some(Ok(message)) = consumer.poll(Duration::from_millis(20)) {
            take(&message);
        }
    }
}

fn record_of(message: &impl Message) -> Record {
    let headers = message.headers().map_or_else(Vec::new, |headers| {
        let one =
            |header: Header<'_, &[u8]>| (header.key.to_string(), header.value.map(<[u8]>::to_vec));
        headers.iter().map(one).collect()
    });
    Record {
        partition: message.partition(),
        key: message.key().map(<[u8]>::to_vec),
        value: message.payload().map(<[u8]>::to_vec),
        headers,
        stamp: None,
    }
}

/// Returns the current time, in ms since 1970.
pub fn now_ms() -> i64 {
    std::time::SystemTime::UNIX_EPOCH.elapsed().expect("the clock is past 1970").as_millis() as i64
}

/// Returns a name that no other run of these tests uses.
pub fn unique(name: &str) -> String {
    let since = std::time::SystemTime::UNIX_EPOCH.elapsed().expect("the clock is past 1970");
    format!("{name}-{:x}-{:x}", std::process::id(), since.as_nanos() & 0xff_ffff)
}

/// Waits until `ready` returns true. Panics with `what` if that takes longer than `patience`.
pub fn until(what: &str, patience: Duration, mut ready: impl FnMut() -> bool) {
    let end = Instant::now() + patience;
    while !ready() {
        assert!(Instant::now() < end, "{what}: not within {patience:?}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
