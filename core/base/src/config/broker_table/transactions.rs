//! The broker configs of idempotent producers and transactions.

use crate::config::definition::Kind::{Boolean, Int, Short};
use crate::config::definition::{ConfigDef, def};

/// Idempotent producers.
pub(super) const PRODUCERS: &[ConfigDef] = &[
    def("producer.id.expiration.ms", Int, "86400000")
        .at_least(1)
        .doc("How long a partition remembers an idempotent producer that is silent."),
    def("producer.id.expiration.check.interval.ms", Int, "600000")
        .at_least(1)
        .doc("How often to look for producers to forget."),
    def("quipu.producer.ids.from.zero", Boolean, "false").at_start().doc(
        "For tests: a new cluster counts producer ids from 0. Producers of an earlier cluster \
         can then lose records.",
    ),
];

/// The transaction coordinator.
pub(super) const TRANSACTIONS: &[ConfigDef] = &[
    def("transaction.max.timeout.ms", Int, "900000")
        .at_least(1)
        .at_start()
        .doc("The longest transaction.timeout.ms a producer may ask for."),
    def("transaction.abort.timed.out.transaction.cleanup.interval.ms", Int, "10000")
        .at_least(1)
        .at_start()
        .doc("How often to look for transactions that have timed out, to abort them."),
    def("transactional.id.expiration.ms", Int, "604800000")
        .at_least(1)
        .at_start()
        .doc("How long a transactional id is kept after its last transaction."),
    def("transaction.remove.expired.transaction.cleanup.interval.ms", Int, "3600000")
        .at_least(1)
        .at_start()
        .doc("How often to look for transactional ids to remove."),
    def("transaction.state.log.num.partitions", Int, "50")
        .at_least(1)
        .at_start()
        .doc("Partitions of __transaction_state."),
    def("transaction.state.log.replication.factor", Short, "3")
        .at_least(1)
        .at_start()
        .doc("Replicas of __transaction_state; never more than there are brokers."),
    def("transaction.state.log.min.isr", Int, "2")
        .at_least(1)
        .at_start()
        .doc("min.insync.replicas of __transaction_state."),
    def("transaction.state.log.segment.bytes", Int, "104857600")
        .at_least(1)
        .at_start()
        .doc("segment.bytes of __transaction_state."),
];
