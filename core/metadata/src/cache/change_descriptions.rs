//! Describes a committed decision for the broker's history. The records carry no reasons, so those
//! are derived from the decision as a whole and from the metadata before it.
//!
//! Each broker does that itself, so the history outlasts the controller that decided.

use std::collections::BTreeMap;
use std::fmt;

use quipu_base::status::EventKind;
use quipu_protocol::ids::BrokerId;

use crate::cluster::image::MetadataImage;
use crate::cluster::partition::{PartitionChange, PartitionState};
use crate::cluster::records::MetadataRecord;

/// The most partitions that an event names.
const NAMED_PARTITIONS: usize = 3;

/// Why a broker can neither lead nor be in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
enum Absence {
    #[strum(to_string = "was fenced")]
    Fenced,
    #[strum(to_string = "is shutting down")]
    Stopping,
    #[strum(to_string = "has restarted")]
    Restarted,
    #[strum(to_string = "was unregistered")]
    Unregistered,
}

/// Why a partition has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
enum Reason {
    #[strum(to_string = "broker {0} {1}")]
    Absent(BrokerId, Absence),
    #[strum(to_string = "an unclean election, which may have lost records")]
    Unclean,
    #[strum(to_string = "a replica that may lead is back")]
    ReplicaIsBack,
    #[strum(to_string = "a reassignment has ended")]
    Reassignment,
    #[strum(to_string = "the preferred leader is in sync, and takes over")]
    Preferred,
    #[strum(to_string = "broker {0} has trouble with its disk, its log or its clock")]
    HandedOver(BrokerId),
    #[strum(to_string = "it has not kept up, or cannot write its log")]
    Behind,
}

/// A change that many partitions may share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Leaderless(Reason),
    Elected(Reason),
    Left(BrokerId, Reason),
    Joined(BrokerId),
    Reassigning,
}

/// The partitions with one change: the names of some, and the number of all.
#[derive(Default)]
struct Affected {
    /// Each name with whether its topic is internal. Those of users come first.
    named: Vec<(bool, String)>,
    count: usize,
}

/// The brokers that are not active after a decision.
struct Absences<'a> {
    before: &'a MetadataImage,
    decided: BTreeMap<BrokerId, Absence>,
}

/// Returns the events of a decision that is about to be applied to `before`. Partitions with the
/// same change share an event.
pub(crate) fn describe(
    before: &MetadataImage,
    records: &[MetadataRecord],
) -> Vec<(EventKind, String)> {
    let absences = Absences { before, decided: records.iter().filter_map(absence).collect() };
    let mut affected: BTreeMap<Change, Affected> = BTreeMap::new();

    for record in records {
        let MetadataRecord::PartitionChanged { topic, partition, change } = record else {
            continue;
        };
        let Some(topic) = before.topic_by_id(*topic) else { continue };
        let Some(state) = topic.partitions.get(*partition as usize) else { continue };

        for found in changes(&absences, state, change) {
            affected.entry(found).or_default().add(topic.name.starts_with("__"), || {
                match (found, change.leader.flatten()) {
                    (Change::Elected(_), Some(leader)) => {
                        format!("{}-{partition} (broker {leader})", topic.name)
                    }
                    _ => format!("{}-{partition}", topic.name),
                }
            });
        }
    }

    let of_brokers = records.iter().filter_map(|record| of_broker(before, record));
    let of_partitions = affected.iter().map(|(change, partitions)| change.event(partitions));
    of_brokers.chain(of_partitions).collect()
}

/// Describes a record about a broker. Only the controller knows why it fences one, and notes that
/// itself.
fn of_broker(before: &MetadataImage, record: &MetadataRecord) -> Option<(EventKind, String)> {
    let text = match record {
        MetadataRecord::BrokerRegistered { broker, .. } => format!("broker {broker} has started"),
        MetadataRecord::BrokerUnfenced { broker, .. } => {
            format!("broker {broker} is unfenced: it sends heartbeats, and has all metadata")
        }
        MetadataRecord::BrokerStopping { broker, .. } => {
            format!("broker {broker} {}", Absence::Stopping)
        }
        MetadataRecord::BrokerUnregistered { broker, .. } => {
            format!("broker {broker} {}", Absence::Unregistered)
        }
        // A controller repeats its election to confirm that it is still in office.
        MetadataRecord::LeaderElected { leader, epoch } => {
            let (former, _) = before.metadata_leader().filter(|(_, known)| known != epoch)?;
            let text = format!(
                "broker {leader} is the active controller in epoch {epoch}: the former one, \
                 broker {former}, has resigned or lost contact with the voters"
            );
            return Some((EventKind::Election, text));
        }
        _ => return None,
    };

    Some((EventKind::Broker, text))
}

fn absence(record: &MetadataRecord) -> Option<(BrokerId, Absence)> {
    match record {
        MetadataRecord::BrokerFenced { broker, .. } => Some((*broker, Absence::Fenced)),
        MetadataRecord::BrokerStopping { broker, .. } => Some((*broker, Absence::Stopping)),
        MetadataRecord::BrokerRegistered { broker, .. } => Some((*broker, Absence::Restarted)),
        MetadataRecord::BrokerUnregistered { broker, .. } => Some((*broker, Absence::Unregistered)),
        _ => None,
    }
}

fn changes(absences: &Absences, state: &PartitionState, change: &PartitionChange) -> Vec<Change> {
    let mut found = Vec::new();
    match change.leader.filter(|leader| *leader != state.leader) {
        Some(Some(_)) => found.push(Change::Elected(why_elected(absences, state, change))),
        Some(None) => found.push(Change::Leaderless(why_elected(absences, state, change))),
        None => {}
    }

    let isr = change.isr.as_ref().unwrap_or(&state.isr);
    for broker in state.isr.iter().filter(|broker| !isr.contains(broker)) {
        let is_removed = change.replicas.as_ref().is_some_and(|all| !all.contains(broker));
        let otherwise = if is_removed { Reason::Reassignment } else { Reason::Behind };
        found.push(Change::Left(*broker, absences.reason(*broker).unwrap_or(otherwise)));
    }

    // The new leader of a partition without one has not caught up with anybody.
    let joined = isr.iter().filter(|broker| state.leader.is_some() && !state.isr.contains(broker));
    found.extend(joined.map(|broker| Change::Joined(*broker)));

    if change.adding.as_ref().is_some_and(|adding| !adding.is_empty()) {
        found.push(Change::Reassigning);
    }
    found
}

fn why_elected(absences: &Absences, state: &PartitionState, change: &PartitionChange) -> Reason {
    if state.is_unclean(change) {
        return Reason::Unclean;
    }
    let Some(former) = state.leader else { return Reason::ReplicaIsBack };

    let stays_in_sync = change.isr.as_ref().is_none_or(|isr| isr.contains(&former));
    let is_preferred = change.leader.flatten() == state.replicas.first().copied();
    match absences.reason(former) {
        Some(reason) => reason,
        None if change.replicas.is_some() => Reason::Reassignment,
        None if is_preferred && stays_in_sync => Reason::Preferred,
        None => Reason::HandedOver(former),
    }
}

impl Absences<'_> {
    fn reason(&self, broker: BrokerId) -> Option<Reason> {
        let earlier = match self.before.brokers().get(&broker) {
            None => Some(Absence::Unregistered),
            Some(known) if known.stopping => Some(Absence::Stopping),
            Some(known) => known.fenced.then_some(Absence::Fenced),
        };

        let absence = self.decided.get(&broker).copied().or(earlier)?;
        Some(Reason::Absent(broker, absence))
    }
}

impl Change {
    fn event(self, partitions: &Affected) -> (EventKind, String) {
        match self {
            Change::Leaderless(reason) => (
                EventKind::Election,
                format!("no leader for {partitions}: {reason}, and no other replica may lead"),
            ),
            Change::Elected(reason) => {
                (EventKind::Election, format!("new leader for {partitions}: {reason}"))
            }
            Change::Left(broker, Reason::Absent(_, absence)) => (
                EventKind::Isr,
                format!("broker {broker} leaves the ISR of {partitions}: it {absence}"),
            ),
            Change::Left(broker, reason) => (
                EventKind::Isr,
                format!("broker {broker} leaves the ISR of {partitions}: {reason}"),
            ),
            Change::Joined(broker) => (
                EventKind::Isr,
                format!("broker {broker} joins the ISR of {partitions}: it has caught up"),
            ),
            Change::Reassigning => {
                (EventKind::Isr, format!("a reassignment adds replicas to {partitions}"))
            }
        }
    }
}

impl Affected {
    fn add(&mut self, is_internal: bool, name: impl FnOnce() -> String) {
        self.count += 1;

        let place = self.named.partition_point(|(other, _)| *other <= is_internal);
        if place < NAMED_PARTITIONS {
            self.named.insert(place, (is_internal, name()));
            self.named.truncate(NAMED_PARTITIONS);
        }
    }
}

impl fmt::Display for Affected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.named.iter().map(|(_, name)| name.as_str()).collect();
        f.write_str(&names.join(", "))?;
        match self.count - self.named.len() {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}
