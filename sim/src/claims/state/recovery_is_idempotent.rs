//! P3: recovery is idempotent: a second start finds the same logs as the first one, even if the
//! first one was interrupted.

use quipu_protocol::time::Timestamp;
use quipu_storage::log_dirs::LogDirs;
use quipu_storage::ops::{Recovered, RecoveredLog};
use quipu_storage::{FreshIdentity, StoreOptions};

use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_dirs;
use crate::rng::Rng;

/// Recovery is tried on copies of the disk before one of so many starts.
const EVERY: u64 = 3;
/// An interrupted recovery stops after fewer disk operations than this.
const OPERATIONS: u64 = 60;

/// The claim.
pub struct RecoveryIsIdempotent {
    /// Decides when to try. The claim has its own random numbers, so that trying changes nothing in
    /// the run.
    rng: Rng,
    /// True if data on a disk was damaged. A start after an orderly shutdown checks only the
    /// lengths of files, so the start after it may find more damage.
    damaged: bool,
}

impl Default for RecoveryIsIdempotent {
    fn default() -> RecoveryIsIdempotent {
        RecoveryIsIdempotent { rng: Rng::new(3), damaged: false }
    }
}

impl Claim for RecoveryIsIdempotent {
    fn id(&self) -> &'static str {
        "P3"
    }

    fn says(&self) -> &'static str {
        "a second recovery finds the same logs"
    }

    fn damaged(&mut self, _: usize) {
        self.damaged = true;
    }

    fn log_damaged(&mut self, server: usize) {
        self.damaged(server);
    }

    fn starting(&mut self, server: usize, disk: &SimDisk) -> Verdict {
        let damaged = self.damaged;
        if self.rng.below(EVERY) != 0 || disk.is_full() {
            return Ok(());
        }
        let once = copy(disk);
        // If a disk does not open, other claims judge that: the start that comes next says why.
        let Ok(first) = recover(server, &once) else { return Ok(()) };
        once.restart();
        same(&first, &recover(server, &once), damaged)
            .map_err(|why| format!("recovered twice: {why}"))?;
        let broken = copy(disk);
        let operations = self.rng.below(OPERATIONS);
        broken.crash_after(operations);
        drop(recover(server, &broken));
        let stopped = broken.is_down();
        broken.calm();
        broken.restart();
        same(&first, &recover(server, &broken), damaged).map_err(|why| {
            format!("stopped after {operations} operations ({stopped}), then recovered: {why}")
        })
    }
}

/// Returns a copy of a disk on which no fault is about to happen.
fn copy(disk: &SimDisk) -> SimDisk {
    let copy = disk.fork();
    copy.calm();
    copy
}

fn recover(server: usize, disk: &SimDisk) -> Result<Recovered, String> {
    let node_id = server as i32 + 1;
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "copy".into(),
        node_id,
        directory_id: [node_id as u8; 16],
    };
    let options = StoreOptions {
        synced: true,
        max_open_files: 64,
        ahead_bytes: 1024,
        ..StoreOptions::default()
    };
    let (first, further) = log_dirs::listed(disk, disk.volumes(), [0xff; 16]);
    LogDirs::open(first, further, &options, &fresh, Timestamp(0))
        .map(|(_, found)| found)
        .map_err(|e| e.to_string())
}

fn same(first: &Recovered, again: &Result<Recovered, String>, damaged: bool) -> Verdict {
    let again = again.as_ref().map_err(|why| format!("refused: {why}"))?;
    let names = |found: &Recovered| found.logs.iter().map(|l| l.log).collect::<Vec<_>>();
    if names(first) != names(again) {
        return Err(format!("{:?} were found, then {:?}", names(first), names(again)));
    }
    first.logs.iter().zip(&again.logs).try_for_each(|(a, b)| same_log(a, b, damaged))
}

fn same_log(a: &RecoveredLog, b: &RecoveredLog, damaged: bool) -> Verdict {
    // A start on a full disk cannot keep the bytes that it truncates, and a later one finds no
    // trace of them.
    let is_unkept =
        |log: &RecoveredLog| log.truncated.as_ref().is_some_and(|tail| tail.file.is_none());
    let truncated = if is_unkept(a) || is_unkept(b) { &b.truncated } else { &a.truncated };

    // This doubt depends on the times of files, which an interrupted start changes.
    let is_unrecorded = b.is_unrecorded;
    let a = &RecoveredLog { truncated: truncated.clone(), is_unrecorded, ..a.clone() };

    let but_for_words = |a: &RecoveredLog| RecoveredLog { damage: None, ..a.clone() };
    let seen_later = a.damage.is_none() || but_for_words(a) == but_for_words(b);
    if a == b || damaged && b.damage.is_some() && seen_later {
        Ok(())
    } else {
        Err(format!("{a:?} was found, then {b:?}"))
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LogId, Offset};

    use super::*;

    #[test]
    fn second_recovery_must_find_the_same() {
        let disk = SimDisk::new(1);
        let mut found = recover(0, &disk).unwrap();
        found.logs.push(RecoveredLog {
            log: LogId::METADATA,
            start: Offset(0),
            end: Offset(5),
            segments: Vec::new(),
            written: Default::default(),
            epochs: Vec::new(),
            producers: Default::default(),
            snapshot: None,
            compacted_to: Offset(0),
            damage: None,
            unreadable: None,
            truncated: None,
            is_salvaged: false,
            is_unrecorded: false,
            known_at: None,
        });
        let mut shorter = found.clone();
        shorter.logs[0].end = Offset(4);
        assert!(same(&found, &Ok(shorter), false).is_err());
        assert!(same(&found, &Ok(Recovered { logs: Vec::new(), ..found.clone() }), false).is_err());
        assert!(same(&found, &Err("no".into()), false).is_err());
        assert!(
            same(&found, &Ok(Recovered { clean: !found.clean, ..found.clone() }), false).is_ok()
        );
        let mut offline = found.clone();
        offline.logs[0].damage = Some("a bit flipped".into());
        assert!(same(&found, &Ok(offline.clone()), false).is_err(), "nothing was damaged");
        assert!(
            same(&found, &Ok(offline.clone()), true).is_ok(),
            "the first start had no reason to look there"
        );
        let mut worded = offline.clone();
        worded.logs[0].damage = Some("another batch lies here".into());
        assert!(
            same(&offline, &Ok(worded.clone()), true).is_ok(),
            "the second start looked closer"
        );
        worded.logs[0].end = Offset(4);
        assert!(same(&offline, &Ok(worded), true).is_err(), "an offline log is left as it is");
        assert!(same(&offline, &Ok(found), true).is_err(), "damage does not go away");
    }
}
