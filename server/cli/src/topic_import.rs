//! Creates a topic, and fills it with records that keep their partitions and timestamps. The caller
//! reads them on its own thread, so every function here blocks.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use clap::Args;
use quipu_admin::bucket;
use quipu_admin::configs::{self, ConfigChanges, Mode, ResourceKind};
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::topics::{self, NewTopic};
use quipu_client::{NewRecord, Outcome, ProducerSettings};
use quipu_protocol::ids::TopicId;
use quipu_protocol::record::Record;
use quipu_transport::client::{Deliveries, Producer};
use tokio::runtime::{Builder, Runtime};

use crate::error::CommandError;
use crate::remote::Remote;
use crate::signals::Signals;

/// The size of the largest record, in bytes. A broker takes no larger request by default.
const LARGEST_BYTES: usize = 100 << 20;
/// The most blocks of records that are not acknowledged yet, and the most bytes in them.
const BLOCKS_UNDER_WAY: usize = 1_000;
const BYTES_UNDER_WAY: usize = 8 << 20;

/// The configs of the topic while it is filled. It must take every record as it is, and delete none.
const WHILE_FILLED: [(&str, &str); 7] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("max.message.bytes", "2147483647"),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
];

// No doc comment: clap would show it as the description of the command.
#[allow(missing_docs, reason = "see above")]
#[derive(Args, Debug)]
#[command(mut_arg("format", |format| format.hide(true)))]
pub struct ImportFlags {
    #[command(flatten)]
    remote: Remote,
}

/// What a topic is to be like.
#[derive(Debug)]
pub struct ImportedTopic {
    /// The number of its partitions.
    pub partitions: usize,
    /// The number of replicas of each. A cluster with fewer brokers uses its default.
    pub replication_factor: usize,
    /// Its own configs.
    pub configs: BTreeMap<String, String>,
}

/// An import under way.
pub struct Import {
    runtime: Runtime,
    cluster: Connection,
    producer: Producer,
    name: String,
    configs: BTreeMap<String, String>,
    /// The blocks that are not acknowledged yet, each with its bytes.
    under_way: VecDeque<(Deliveries, usize)>,
    bytes_under_way: usize,
    written: u64,
    /// Why the first record was not written.
    failure: Option<CommandError>,
}

impl ImportFlags {
    /// Returns how long the command tries.
    pub fn timeout(&self) -> Duration {
        self.remote.timeout
    }

    /// Returns that time if the user has chosen it.
    pub fn own_timeout(&self) -> Option<Duration> {
        self.remote.has_own_timeout.then_some(self.remote.timeout)
    }
}

impl Import {
    /// Connects to the cluster.
    ///
    /// # Errors
    /// It cannot be reached, has a topic of this name, or would refuse to change its configs.
    pub fn prepare(flags: &ImportFlags, name: &str) -> Result<Import, CommandError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(CommandError::Threads)?;

        let cluster = runtime.block_on(flags.remote.reach())?;
        if runtime.block_on(topics::find(&cluster, name)).is_ok() {
            let topic = name.to_owned();

            return Err(if runtime.block_on(is_unfinished(&cluster, name)) {
                CommandError::UnfinishedImport { topic }
            } else {
                CommandError::NameTaken { topic }
            });
        }
        runtime.block_on(check_right_to_finish(&cluster, name))?;

        let settings = ProducerSettings {
            delivery_timeout_ms: i64::try_from(flags.timeout().as_millis()).unwrap_or(i64::MAX),
            request_max_bytes: LARGEST_BYTES,
            buffer_bytes: LARGEST_BYTES,
            ..ProducerSettings::default()
        };
        let producer = runtime.block_on(cluster.kafka.producer(settings));

        Ok(Import {
            runtime,
            cluster,
            producer,
            name: name.to_owned(),
            configs: BTreeMap::new(),
            under_way: VecDeque::new(),
            bytes_under_way: 0,
            written: 0,
            failure: None,
        })
    }

    /// Returns the id of the cluster's topic of any name, if it has one.
    ///
    /// # Errors
    /// The cluster does not answer, or denies the request.
    pub fn id_of(&self, name: &str) -> Result<Option<TopicId>, CommandError> {
        match self.runtime.block_on(topics::find(&self.cluster, name)) {
            Ok(topic) => Ok(Some(topic.topic_id)),
            Err(AdminError::TopicNotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the ids of the cluster's deleted topics of a name whose ends its bucket lacks.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub fn unsaved_ids_of(&self, name: &str) -> Result<Vec<TopicId>, CommandError> {
        Ok(self.runtime.block_on(bucket::unsaved_topics(&self.cluster, name))?)
    }

    /// Makes a signal print this line, and end the process with exit code 1.
    ///
    /// # Errors
    /// The signal handlers cannot be installed.
    pub fn end_on_signal(&self, line: String) -> Result<(), CommandError> {
        let mut signals = self.runtime.block_on(async { Signals::listen() })?;

        self.runtime.spawn(async move {
            signals.next().await;
            eprintln!("{line}");
            std::process::exit(1);
        });
        Ok(())
    }

    /// Creates the topic.
    ///
    /// # Errors
    /// The cluster refuses it.
    pub fn create(&mut self, topic: ImportedTopic) -> Result<(), CommandError> {
        let brokers = self.runtime.block_on(self.cluster.metadata(Some(&[])))?.brokers.len();
        let factor = Some(topic.replication_factor).filter(|factor| *factor <= brokers);

        let mut configs = topic.configs.clone();
        configs.extend(WHILE_FILLED.map(|(name, value)| (name.to_owned(), value.to_owned())));
        self.configs = topic.configs;

        let new = NewTopic {
            name: self.name.clone(),
            partitions: i32::try_from(topic.partitions).ok(),
            replication_factor: factor.and_then(|factor| i16::try_from(factor).ok()),
            assignments: Vec::new(),
            configs: configs.into_iter().collect(),
            may_exist: false,
        };
        self.runtime.block_on(topics::create(&self.cluster, new))?;
        Ok(())
    }

    /// Sends the next records of a partition. Returns false once any record has failed.
    pub fn send(&mut self, partition: i32, records: Vec<Record>) -> bool {
        let new = |record: Record| NewRecord {
            topic: self.name.clone(),
            partition: Some(partition),
            key: record.key,
            value: record.value,
            headers: record.headers,
            timestamp: Some(record.timestamp).filter(|at| at.0 >= 0),
        };
        let mut bytes: usize = records.iter().map(bytes_of).sum();
        let records = records.into_iter().map(new).collect();

        self.bytes_under_way += bytes;
        for block in self.runtime.block_on(self.producer.send_many(records)) {
            self.under_way.push_back((block, std::mem::take(&mut bytes)));
        }
        self.settle(BLOCKS_UNDER_WAY);
        self.failure.is_none()
    }

    /// Waits for all records, and returns their number.
    ///
    /// # Errors
    /// One was not written, or may not have been.
    pub fn flush(&mut self) -> Result<u64, CommandError> {
        self.runtime.block_on(self.producer.flush());
        self.settle(0);

        self.failure.take().map_or(Ok(self.written), Err)
    }

    /// Gives the topic its own configs.
    ///
    /// # Errors
    /// The cluster refuses them.
    pub fn finish(self) -> Result<(), CommandError> {
        let mut changes = ConfigChanges::default();
        for (name, _) in WHILE_FILLED {
            match self.configs.get(name) {
                Some(own) => changes.set.push((name.to_owned(), own.clone())),
                None => changes.delete.push(name.to_owned()),
            }
        }

        let altered =
            configs::alter(&self.cluster, ResourceKind::Topic, &self.name, &changes, Mode::Apply);
        Ok(self.runtime.block_on(altered)?)
    }

    /// Waits until only so many blocks are under way, and no more than [`BYTES_UNDER_WAY`].
    fn settle(&mut self, most: usize) {
        while (self.under_way.len() > most || self.bytes_under_way > BYTES_UNDER_WAY)
            && let Some((mut oldest, bytes)) = self.under_way.pop_front()
        {
            self.bytes_under_way -= bytes;

            for fate in self.runtime.block_on(oldest.fates()) {
                match fate {
                    Outcome::Done(_) => self.written += 1,
                    Outcome::Failed(cause) | Outcome::Unknown(cause) => {
                        self.failure.get_or_insert(CommandError::NotImported { cause });
                    }
                }
            }
        }
    }
}

/// Returns whether a topic still has all the configs with which an import has created it.
async fn is_unfinished(cluster: &Connection, name: &str) -> bool {
    let found = configs::describe_one(cluster, ResourceKind::Topic, name).await.unwrap_or_default();

    WHILE_FILLED.into_iter().all(|(config, value)| {
        found.iter().any(|it| it.name == config && it.value.as_deref() == Some(value))
    })
}

/// Fails if the user may not change the configs of a topic. A broker checks the ACLs before it notices
/// that the topic does not exist yet.
async fn check_right_to_finish(cluster: &Connection, name: &str) -> Result<(), AdminError> {
    let delete = WHILE_FILLED.map(|(config, _)| config.to_owned()).into();
    let changes = ConfigChanges { set: Vec::new(), delete };

    match configs::alter(cluster, ResourceKind::Topic, name, &changes, Mode::Validate).await {
        Err(AdminError::Refused(cause)) if !cause.is_denial() => Ok(()),
        result => result,
    }
}

fn bytes_of(record: &Record) -> usize {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers = record.headers.iter().map(|it| it.key.len() + length(it.value.as_deref()));

    length(record.key.as_deref()) + length(record.value.as_deref()) + headers.sum::<usize>()
}
