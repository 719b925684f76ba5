//! What the backups of a cluster's brokers hold. After a restore of all of them, a partition must
//! serve the records of its newest backup, unless it was moved since the first one.

use std::collections::BTreeMap;

use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogId};

/// The backups of one round.
#[derive(Debug, Default)]
pub(crate) struct Backups {
    /// The partitions that have had the same replicas since the first backup.
    unmoved: BTreeMap<LogId, BackedUp>,
    has_begun: bool,
}

#[derive(Debug)]
struct BackedUp {
    replicas: Vec<BrokerId>,
    /// The offset below which a backup has all committed records.
    end: i64,
}

impl Backups {
    /// Records the backup of a broker. `held` returns the offset below which it has the committed
    /// records of a log.
    pub(crate) fn taken<'a>(
        &mut self,
        partitions: impl Iterator<Item = (LogId, &'a PartitionState)>,
        held: impl Fn(LogId) -> i64,
    ) {
        if !std::mem::replace(&mut self.has_begun, true) {
            for (log, state) in partitions.filter(|(_, state)| !is_moving(state)) {
                self.unmoved.insert(log, BackedUp { replicas: state.replicas.clone(), end: 0 });
            }
        }

        for (log, backed_up) in &mut self.unmoved {
            backed_up.end = backed_up.end.max(held(*log));
        }
    }

    /// Records the committed state of a partition.
    pub(crate) fn changed(&mut self, log: LogId, state: &PartitionState) {
        let is_same = |it: &BackedUp| !is_moving(state) && it.replicas == state.replicas;

        if !self.unmoved.get(&log).is_none_or(is_same) {
            self.unmoved.remove(&log);
        }
    }

    /// Returns the partitions that a restore must serve, each with the end of the records that it owes.
    pub(crate) fn owed(&self) -> impl Iterator<Item = (LogId, i64)> + '_ {
        self.unmoved.iter().map(|(log, backed_up)| (*log, backed_up.end))
    }
}

fn is_moving(state: &PartitionState) -> bool {
    !state.adding.is_empty() || !state.removing.is_empty()
}

#[test]
fn newest_backup_is_owed_until_the_partition_moves() {
    let on = |id| PartitionState::new(&[BrokerId(1), BrokerId(id)], |_| true);
    let mut backups = Backups::default();

    for held in [5, 9, 7] {
        backups.taken([(LogId::METADATA, &on(2))].into_iter(), |_| held);
    }
    backups.changed(LogId::METADATA, &on(2));
    assert_eq!(Vec::from_iter(backups.owed()), [(LogId::METADATA, 9)]);

    backups.changed(LogId::METADATA, &on(3));
    assert_eq!(backups.owed().count(), 0);
}
