//! Recovery of a log that was being copied anew: either the outdated log counts, or its copy.

use std::collections::BTreeMap;

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskResult};
use crate::files::names;
use crate::files::recovery_point::RecoveryPoint;
use crate::writer::outdated_log::{OUTDATED, put_back};

/// The directory of an outdated log that a start has found.
pub(crate) struct OutdatedDir {
    log: LogId,
    number: u64,
    name: String,
    /// The name that it had before.
    own_name: String,
}

impl OutdatedDir {
    /// Parses the name of a directory. Returns `None` if it is not that of an outdated log.
    pub(crate) fn parse(name: &str) -> Option<OutdatedDir> {
        let (own_name, number) = name.strip_suffix(OUTDATED)?.rsplit_once('.')?;
        let log = names::parse_log_dir(own_name)?;
        Some(OutdatedDir {
            log,
            number: number.parse().ok()?,
            name: name.into(),
            own_name: own_name.into(),
        })
    }

    /// Returns the name under which it is set aside.
    pub(crate) fn aside_name(&self) -> String {
        names::aside_dir(&self.own_name, self.number)
    }

    /// Puts the outdated log back in the place of its copy, or sets it aside if the copy was finished.
    /// `logs` has the directories of all logs. Returns the name of the copy, if that is set aside.
    pub(crate) fn recover<D: Disk>(
        self,
        disk: &D,
        point: &RecoveryPoint,
        logs: &mut BTreeMap<LogId, String>,
    ) -> DiskResult<Option<String>> {
        // The recovery point may have its name only in memory. A power loss must not bring back the
        // one before it.
        disk.sync(&[], &[""])?;

        let is_named = point.logs.iter().any(|log| log.dir == self.name);
        if !is_named && self.number <= point.removals {
            // Whether its tail had found no room was known only in memory.
            disk.rename(&self.name, &self.aside_name())?;
            disk.sync(&[], &[""])?;
            return Ok(None);
        }

        let aside = put_back(disk, &self.name, &self.own_name)?;
        logs.insert(self.log, self.own_name);
        Ok(aside)
    }
}
