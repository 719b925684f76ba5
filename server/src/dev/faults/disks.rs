//! Makes the disks of brokers look full.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use quipu_admin::connection::Connection;
use quipu_admin::log_sizes::log_dirs;
use quipu_admin::quotas;

use super::error::FaultError;
use crate::dev::layout::full_disk_marker;
use crate::dev::readiness::{CLIENT_ID, until};

/// The markers of all brokers, by their ids from 1.
pub(in crate::dev) struct Disks(Vec<PathBuf>);

impl Disks {
    /// Returns disks that are not full, whatever an earlier run has left.
    pub(super) fn new(data_dir: &Path, brokers: u16) -> Disks {
        let disks = Disks((1..=brokers).map(|id| full_disk_marker(data_dir, id)).collect());
        disks.release();
        disks
    }

    pub(super) fn fill(&self, broker: u16) -> Result<(), FaultError> {
        let marker = self.marker(broker);
        fs::write(marker, "")
            .map_err(|why| FaultError::NotNow(format!("cannot write {}: {why}", marker.display())))
    }

    /// Gives all disks their space back. Returns whether any was full.
    pub(in crate::dev) fn release(&self) -> bool {
        self.0.iter().filter(|marker| fs::remove_file(marker).is_ok()).count() > 0
    }

    pub(super) fn is_any_full(&self) -> bool {
        self.0.iter().any(|marker| marker.exists())
    }

    /// Waits until these brokers have noticed whether their disks are full.
    pub(super) async fn until_noticed(
        &self,
        cluster: &Connection,
        brokers: &[u16],
    ) -> Result<(), FaultError> {
        until(async || {
            write_to_all_disks(cluster).await?;

            for broker in brokers {
                let dirs = log_dirs(cluster, (*broker).into(), &BTreeSet::new()).await?;
                if dirs.iter().all(|dir| dir.usable_bytes == 0) != self.marker(*broker).exists() {
                    return Err(FaultError::NotNow(format!(
                        "broker {broker} does not measure its disk"
                    )));
                }
            }
            Ok(())
        })
        .await
    }

    fn marker(&self, broker: u16) -> &Path {
        &self.0[usize::from(broker) - 1]
    }
}

/// Sets a quota and deletes it again: a broker measures its disk only when it has written something.
async fn write_to_all_disks(cluster: &Connection) -> Result<(), FaultError> {
    const QUOTA: &str = "producer_byte_rate";
    let own = quotas::entity([("client-id", Some(CLIENT_ID))])?;

    quotas::alter(cluster, &own, &[(QUOTA.into(), "1000000".into())], &[]).await?;
    Ok(quotas::alter(cluster, &own, &[], &[QUOTA.into()]).await?)
}
