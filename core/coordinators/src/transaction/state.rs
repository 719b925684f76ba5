//! The state of one transactional id, as it is stored in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quipu_protocol::ids::{Offset, ProducerId};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::ErrorCode;

/// The last epoch that a producer may get. When it is used up, the producer gets a new producer id.
/// The epoch after it only occurs in the markers that end the last transaction
/// (`TransactionMetadata.isEpochExhausted`).
pub(crate) const LAST_EPOCH: i16 = i16::MAX - 1;

/// Partitions by topic.
pub type Partitions = BTreeMap<String, BTreeSet<i32>>;

/// A producer id with its epoch: a later epoch fences the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Producer {
    /// The producer id.
    pub id: ProducerId,
    /// The epoch.
    pub epoch: i16,
}

impl Producer {
    /// Returns this producer in its next epoch.
    pub(crate) fn bumped(self) -> Producer {
        let epoch =
            self.epoch.checked_add(1).expect("the epoch after the last one is never bumped");
        Producer { epoch, ..self }
    }

    /// Returns whether there is no further epoch to give out.
    pub(crate) fn is_exhausted(self) -> bool {
        self.epoch >= LAST_EPOCH
    }
}

impl fmt::Display for Producer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "producer {} in epoch {}", self.id.0, self.epoch)
    }
}

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Its records become visible.
    Commit,
    /// Its records are skipped by consumers that read committed records.
    Abort,
}

/// The state of a transaction (Kafka: `TransactionState`, without the states that are never
/// stored).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// A producer is initialized, and has not started a transaction.
    Empty,
    /// The transaction has begun.
    Ongoing,
    /// The end is decided, and markers are being written.
    Prepared(Verdict),
    /// All partitions have their markers.
    Complete(Verdict),
}

impl Status {
    /// All states, each at the index that stores it.
    pub(crate) const ALL: [Status; 6] = [
        Status::Empty,
        Status::Ongoing,
        Status::Prepared(Verdict::Commit),
        Status::Prepared(Verdict::Abort),
        Status::Complete(Verdict::Commit),
        Status::Complete(Verdict::Abort),
    ];

    /// Returns the name as in Kafka.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Status::Empty => "Empty",
            Status::Ongoing => "Ongoing",
            Status::Prepared(Verdict::Commit) => "PrepareCommit",
            Status::Prepared(Verdict::Abort) => "PrepareAbort",
            Status::Complete(Verdict::Commit) => "CompleteCommit",
            Status::Complete(Verdict::Abort) => "CompleteAbort",
        }
    }
}

/// Who ended a transaction, and by which rules (the feature `transaction.version`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndedBy {
    /// Its producer, without a new epoch (versions 0 and 1).
    Producer,
    /// Its producer or its timeout. The producer continues in a new epoch (version 2, KIP-890).
    ProducerWithBump,
    /// The coordinator, to fence the producer for its successor.
    Coordinator,
}

/// A transactional id with its last transaction (Kafka: `TransactionMetadata`). A value is never
/// changed: each step stores a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transaction {
    /// The producer in whose name markers are written.
    pub producer: Producer,
    /// The producer id before the last change.
    pub previous_id: Option<ProducerId>,
    /// While the transaction ends: the new producer id, if the epochs of the old one are used up.
    /// In the state Empty: the current producer id, if the producer itself asked for its new epoch
    /// (KIP-360).
    pub next_id: Option<ProducerId>,
    /// `transaction.timeout.ms` of the producer.
    pub timeout_ms: i32,
    pub status: Status,
    /// The partitions in the transaction.
    pub partitions: Partitions,
    /// When this state was stored.
    pub updated: Timestamp,
    /// When the transaction began, if there is one.
    pub started: Option<Timestamp>,
    /// The transaction version by which the transaction runs or ended. From 2 on, the producer
    /// continues in a new epoch after each transaction.
    pub version: i16,
    /// While it ends: the lowest offset that its records can have in each of `partitions`, in their
    /// order. It is empty if none is known.
    pub begins: Vec<Option<Offset>>,
}

impl Transaction {
    /// Returns the state after InitProducerId. `renewed` is true if the owner asked for a new epoch
    /// (KIP-360).
    pub(crate) fn initialized(
        producer: Producer,
        previous_id: Option<ProducerId>,
        renewed: bool,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Transaction {
        Transaction {
            producer,
            previous_id,
            next_id: renewed.then_some(producer.id),
            timeout_ms,
            status: Status::Empty,
            partitions: Partitions::new(),
            updated: now,
            started: None,
            version: 0,
            begins: Vec::new(),
        }
    }

    /// Returns its partitions, in order.
    pub(crate) fn each_partition(&self) -> impl Iterator<Item = (&str, i32)> {
        self.partitions
            .iter()
            .flat_map(|(topic, all)| all.iter().map(|index| (topic.as_str(), *index)))
    }

    /// Returns the producer that may use the transactional id now. While a transaction ends, this
    /// is already the one that may start the next.
    pub(crate) fn owner(&self) -> Producer {
        match (self.status, self.next_id) {
            (Status::Prepared(_), Some(id)) => Producer { id, epoch: 0 },
            _ => self.producer,
        }
    }

    /// Checks that a request comes from the owner of the transactional id.
    pub(crate) fn check_owner(&self, sender: Producer) -> Result<(), ErrorCode> {
        let owner = self.owner();
        if sender.id != owner.id {
            Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
        } else if sender.epoch != owner.epoch || sender.epoch > LAST_EPOCH {
            Err(ErrorCode::PRODUCER_FENCED)
        } else {
            Ok(())
        }
    }

    /// Returns whether a transaction in the last epoch has been aborted by the coordinator. Nobody
    /// can continue without a new producer id.
    pub(crate) fn lacks_owner(&self) -> bool {
        self.owner().epoch > LAST_EPOCH
    }

    /// Returns the producer that asked for the last change of the epoch, or whose transaction has
    /// timed out. A request of this producer is a retry: it does not know its new epoch yet.
    pub(crate) fn predecessor(&self) -> Option<Producer> {
        let renewed = match self.status {
            Status::Empty => self.next_id == Some(self.producer.id),
            Status::Ongoing => false,
            Status::Prepared(_) | Status::Complete(_) => self.version >= 2,
        };

        if !renewed {
            None
        } else if self.producer.epoch > 0 {
            Some(Producer { epoch: self.producer.epoch - 1, ..self.producer })
        } else {
            self.previous_id.map(|id| Producer { id, epoch: LAST_EPOCH })
        }
    }

    /// Returns the transaction with more partitions. It begins if none is ongoing.
    pub(crate) fn with_partitions(
        &self,
        more: &Partitions,
        now: Timestamp,
        version: i16,
    ) -> Transaction {
        let ongoing = self.status == Status::Ongoing;
        let mut partitions = if ongoing { self.partitions.clone() } else { Partitions::new() };
        for (topic, indexes) in more {
            partitions.entry(topic.clone()).or_default().extend(indexes);
        }

        Transaction {
            previous_id: Some(self.producer.id),
            next_id: None,
            status: Status::Ongoing,
            partitions,
            updated: now,
            started: if ongoing { self.started } else { Some(now) },
            version,
            begins: Vec::new(),
            ..*self
        }
    }

    /// Returns the state in which the markers are written. It is complete at once if there is no
    /// partition. `next_id` is needed if the producer continues and its epochs are used up.
    pub(crate) fn ended(
        &self,
        verdict: Verdict,
        by: EndedBy,
        next_id: Option<ProducerId>,
        now: Timestamp,
    ) -> Transaction {
        let ongoing = self.status == Status::Ongoing;
        let prepared = Transaction {
            producer: if by == EndedBy::Producer { self.producer } else { self.producer.bumped() },
            previous_id: Some(self.producer.id),
            next_id,
            status: Status::Prepared(verdict),
            partitions: if ongoing { self.partitions.clone() } else { Partitions::new() },
            updated: now,
            started: if ongoing { self.started } else { Some(now) },
            // A fenced producer must not be taken for one that retries, so the version says that it
            // did not end the transaction with a new epoch for itself.
            version: if by == EndedBy::ProducerWithBump { 2 } else { 0 },
            begins: Vec::new(),
            ..*self
        };

        if prepared.partitions.is_empty() { prepared.completed(now) } else { prepared }
    }

    /// Returns the state after all markers are written.
    pub(crate) fn completed(&self, now: Timestamp) -> Transaction {
        let Status::Prepared(verdict) = self.status else {
            panic!("completes a transaction that is {self:?}")
        };

        Transaction {
            producer: self.owner(),
            previous_id: Some(self.producer.id),
            next_id: None,
            status: Status::Complete(verdict),
            partitions: Partitions::new(),
            updated: now,
            begins: Vec::new(),
            ..*self
        }
    }
}
