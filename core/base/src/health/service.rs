//! Whether clients can still read and write.

use std::collections::BTreeSet;

use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::health::code::Code;
use crate::health::finding::{Finding, partitions};
use crate::health::observations::Observations;
use crate::health::problem::{NamedPartition, Problem};
use crate::text::counted;

/// The partitions of a cluster, and how many of them fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// All partitions.
    pub partitions: usize,
    /// Those that cannot be read.
    pub unreadable: usize,
    /// Those that take no writes with acks=all.
    pub unwritable: usize,
    /// Whether the quorum has no leader, and so hands out no producer ids.
    pub is_frozen: bool,
    /// Whether a broker has trouble with the bucket.
    pub has_bucket_trouble: bool,
}

impl Service {
    pub(super) fn of(
        view: &Observations,
        findings: &[Finding],
        metadata: &MetadataResponse,
    ) -> Service {
        let named_in = |codes: &[Code]| -> BTreeSet<&NamedPartition> {
            // A topic with fewer replicas than `min.insync.replicas` lacks no broker, and is written.
            let is_named = |it: &&Finding| codes.contains(&it.code) && !it.nodes.is_empty();
            findings.iter().filter(is_named).flat_map(|it| &it.partitions).collect()
        };
        let brokers_with = |codes: &[Code]| -> BTreeSet<i32> {
            let all = findings.iter().filter(|it| codes.contains(&it.code));
            all.flat_map(|it| it.nodes.iter().copied()).collect()
        };

        let offline = named_in(&[Code::NoLeader, Code::LogDirOffline]);
        let short = named_in(&[Code::UnderMinIsr]);
        let gone = brokers_with(&[Code::BrokerMissing, Code::BrokerUnreachable]);
        let reporting = |condition: fn(&Problem) -> bool| -> BTreeSet<i32> {
            view.reports.iter().filter(|(_, it)| it.has(condition)).map(|(id, _)| *id).collect()
        };
        let locked = reporting(|it| *it == Problem::AclsStale);
        let refusing = reporting(|it| {
            matches!(it, Problem::DiskStalled | Problem::DiskFull { directory: None, .. })
        });
        let failing: BTreeSet<(i32, &NamedPartition)> = findings
            .iter()
            .filter(|it| matches!(it.code, Code::LogFailing | Code::DiskFull))
            .flat_map(|it| it.partitions.iter().map(|partition| (it.nodes[0], partition)))
            .collect();
        let is_frozen = findings.iter().any(|it| it.bad && it.code == Code::QuorumUnknown);
        let has_bucket_trouble = findings.iter().any(|it| it.code == Code::RemoteStorage);

        let mut service = Service { is_frozen, has_bucket_trouble, ..Service::default() };
        for (topic, state) in partitions(metadata) {
            let name = (topic.to_owned(), state.partition_index);
            let leader = state.leader_id;
            let is_unreadable = leader < 0
                || gone.contains(&leader)
                || locked.contains(&leader)
                || offline.contains(&name);

            // Without a quorum, a dead follower cannot leave the ISR.
            let is_held_up = is_frozen && state.isr_nodes.iter().any(|id| gone.contains(id));
            let is_refused = refusing.contains(&leader) || failing.contains(&(leader, &name));

            service.partitions += 1;
            service.unreadable += usize::from(is_unreadable);
            service.unwritable +=
                usize::from(is_unreadable || is_held_up || is_refused || short.contains(&name));
        }

        if let Some(hidden) = view.hidden_topics() {
            let led_by = |brokers: &BTreeSet<i32>| -> usize {
                brokers.iter().filter_map(|id| hidden.leaders.get(id)).sum()
            };
            let away = &gone | &locked;
            let unreadable = hidden.leaderless.partitions + led_by(&away);
            let refused = hidden.under_min_isr.partitions.max(led_by(&(&refusing - &away)));

            service.partitions += hidden.partitions;
            service.unreadable += unreadable;
            service.unwritable = service.partitions.min(service.unwritable + unreadable + refused);
        }
        service
    }

    /// Returns a sentence for operators.
    pub fn describe(self) -> String {
        let partitions = self.describe_partitions();

        match self.has_bucket_trouble {
            true => format!("{partitions}; records that only the bucket has may be unreadable"),
            false => partitions,
        }
    }

    fn describe_partitions(self) -> String {
        let all = counted(self.partitions, "partition");

        match (self.unreadable, self.unwritable) {
            (0, 0) if self.is_frozen => {
                "clients can read and write all partitions, but new idempotent producers may have to \
                 wait for the quorum".into()
            }
            (0, 0) => "clients can read and write all partitions".into(),
            (0, unwritable) => {
                format!("clients can read all partitions, but cannot write {unwritable} of {all}")
            }
            (unreadable, unwritable) => {
                format!("of {all}, clients cannot read {unreadable}, and cannot write {unwritable}")
            }
        }
    }
}
