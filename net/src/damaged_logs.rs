//! Damaged and unreadable logs found by connections that read records, to be reported to the
//! machine.

use std::collections::BTreeMap;
use std::sync::Mutex;

use quipu_protocol::ids::LogId;
use quipu_step::interface::Input;
use quipu_transport::rt::Notify;

/// The failed reads not yet reported: one for each log.
#[derive(Debug, Default)]
pub(crate) struct DamagedLogs {
    found: Mutex<BTreeMap<LogId, Input>>,
    added: Notify,
}

impl DamagedLogs {
    /// Notes that a log is damaged.
    pub(crate) fn found(&self, log: LogId, why: &str) {
        self.found
            .lock()
            .expect("no panic under this lock")
            .insert(log, Input::Damaged { log, why: why.to_owned() });
        self.added.notify_one();
    }

    /// Notes that the disk has returned an error for a read of a log. Damage that is not reported
    /// yet goes first.
    pub(crate) fn unreadable(&self, log: LogId, why: String) {
        let mut found = self.found.lock().expect("no panic under this lock");
        found.entry(log).or_insert(Input::Unreadable { log, why });
        self.added.notify_one();
    }

    /// Waits until a failed read is noted, and takes all that are.
    pub(crate) async fn next(&self) -> BTreeMap<LogId, Input> {
        loop {
            let found = std::mem::take(&mut *self.found.lock().expect("no panic under this lock"));
            if !found.is_empty() {
                return found;
            }
            self.added.notified().await;
        }
    }
}
