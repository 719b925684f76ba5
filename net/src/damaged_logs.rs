//! Damaged and unreadable logs found by connections that read records, to be reported to the
//! machine.

use std::collections::BTreeMap;
use std::sync::Mutex;

use quipu_core::broker::interface::Input;
use quipu_core::ids::LogId;

use crate::rt::Notify;

/// The failed reads not yet reported: one for each log.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    met: Mutex<BTreeMap<LogId, Input>>,
    news: Notify,
}

impl Damage {
    /// Notes that a log is damaged.
    pub(crate) fn met(&self, log: LogId, why: &str) {
        self.met
            .lock()
            .expect("no panic under this lock")
            .insert(log, Input::Damaged { log, why: why.to_owned() });
        self.news.notify_one();
    }

    /// Notes that the disk has returned an error for a read of a log. Damage that is not reported
    /// yet goes first.
    pub(crate) fn unreadable(&self, log: LogId, why: String) {
        let mut met = self.met.lock().expect("no panic under this lock");
        met.entry(log).or_insert(Input::Unreadable { log, why });
        self.news.notify_one();
    }

    /// Waits until a failed read is noted, and takes all that are.
    pub(crate) async fn next(&self) -> BTreeMap<LogId, Input> {
        loop {
            let met = std::mem::take(&mut *self.met.lock().expect("no panic under this lock"));
            if !met.is_empty() {
                return met;
            }
            self.news.notified().await;
        }
    }
}
