//! What keeps the remote storage from working, for the log and for health.

use std::collections::BTreeMap;

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::step_context::StepContext;
use crate::cluster::remote::remote_log::RemoteLog;
use crate::ids::LogId;
use crate::storage::remote::segment::SegmentName;
use crate::storage::remote::store::RemoteError;
use crate::time::Instant;

/// The most partitions and objects of each kind that are reported.
const MOST_REPORTED: usize = 20;
/// How long a failure is reported if the work is not tried again, in milliseconds.
const REPORTED_MS: i64 = 60_000;

/// The kinds of work that can fail by themselves, as when the store allows only some.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Uploads,
    Downloads,
    Manifests,
    Listing,
    Deletions,
}

/// A place in an object: its partition, its name, and the position of a block or of the index.
pub(super) type ObjectPart = (LogId, SegmentName, u64);

/// The problems of this broker, each in words for an operator.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    failing: BTreeMap<Work, (Instant, String)>,
    lost: BTreeMap<ObjectPart, String>,
    unreadable: BTreeMap<LogId, String>,
    behind: BTreeMap<LogId, String>,
    strays: Vec<String>,
    /// Set while this broker leads a partition that needs a store, and has none.
    pub(super) lacks_store: bool,
}

impl Problems {
    /// Returns all problems.
    pub(crate) fn all(&self) -> Vec<String> {
        let no_store = "it leads tiered partitions without a store: set quipu.remote.storage.url \
                        as on the other brokers";
        let of_logs =
            self.lost.values().chain(self.unreadable.values()).chain(self.behind.values());
        let all = self.failing.values().map(|(_, text)| text).chain(of_logs).chain(&self.strays);

        let lines = all.map(|text| text.replace('\n', " "));
        lines.chain(self.lacks_store.then(|| no_store.to_owned())).collect()
    }

    pub(super) fn failed(&mut self, step: &mut StepContext, work: Work, error: &RemoteError) {
        let meaning = match work {
            Work::Uploads => "records cannot be uploaded, so they stay on the disk",
            Work::Downloads => "old records cannot be downloaded, so their consumers wait",
            Work::Manifests => "the manifest cannot be stored, so a restore would lack new records",
            Work::Listing => "the remote storage cannot be listed",
            Work::Deletions => "expired objects cannot be deleted",
        };
        let text = format!("{meaning}: {error}");

        if self.failing.insert(work, (step.now.mono, text.clone())).is_none() {
            step.warn(text);
        }
    }

    pub(super) fn succeeded(&mut self, step: &mut StepContext, work: Work) {
        if self.failing.remove(&work).is_some() {
            step.info(format!("the remote storage works again: {work:?}").to_lowercase());
        }
    }

    /// Notes that a part of an object is missing or damaged, or has been read after all.
    pub(super) fn set_lost(
        &mut self,
        step: &mut StepContext,
        part: ObjectPart,
        why: Option<String>,
    ) {
        set(&mut self.lost, step, part, part.0, why);
    }

    /// Notes why an upload cannot read its local log, or that it can.
    pub(super) fn set_unreadable(
        &mut self,
        step: &mut StepContext,
        metadata: &Metadata,
        log: LogId,
        why: Option<&str>,
    ) {
        let topic = metadata.image().topic_by_id(log.topic);
        let text = topic.zip(why).map(|(topic, why)| {
            format!("{}-{} cannot be read for an upload: {why}", topic.name, log.partition)
        });

        set(&mut self.unreadable, step, log, log, text);
    }

    /// Notes the replica if it lacks records that its copy has.
    pub(super) fn set_behind(&mut self, step: &mut StepContext, log: LogId, it: Option<&Replica>) {
        let text = it.map(|replica| {
            format!(
                "{}-{} has lost records that its copy in the remote storage has, and is not copied \
                 any more. Get them with `quipu restore`; then set remote.log.copy.disable=true \
                 for the topic and remove it again, which begins a new copy",
                replica.topic, log.partition
            )
        });

        set(&mut self.behind, step, log, log, text);
    }

    /// Notes what a sweep has found of lost metadata.
    pub(super) fn set_strays(&mut self, step: &mut StepContext, texts: Vec<String>) {
        for text in texts.iter().filter(|text| !self.strays.contains(text)) {
            step.warn(text.clone());
        }
        self.strays = texts;
    }

    /// Forgets the problems of the work for the whole cluster.
    pub(super) fn forget_upkeep(&mut self) {
        self.failing.retain(|work, _| matches!(work, Work::Uploads | Work::Downloads));
        self.strays.clear();
    }

    /// Forgets the problems of objects that are not in use any more, of partitions that are not led
    /// here, and of work that nobody has needed for a while.
    pub(super) fn forget_past(
        &mut self,
        metadata: &Metadata,
        now: Instant,
        is_led: impl Fn(LogId) -> bool,
        is_uploading: bool,
    ) {
        let has = |log, name| {
            let remote = metadata.image().remote().log(log);
            remote.is_some_and(|remote: &RemoteLog| remote.segments.contains(name))
        };

        self.lost.retain(|(log, name, _), _| has(*log, *name));
        self.unreadable.retain(|log, _| is_led(*log));
        self.behind.retain(|log, _| is_led(*log));
        self.failing.retain(|work, (at, _)| match work {
            Work::Uploads => is_uploading,
            Work::Downloads | Work::Deletions => now < at.after_ms(REPORTED_MS),
            Work::Manifests | Work::Listing => true,
        });
    }
}

/// Adds a problem and logs it once, or removes it.
fn set<K: Ord>(
    problems: &mut BTreeMap<K, String>,
    step: &mut StepContext,
    key: K,
    log: LogId,
    text: Option<String>,
) {
    match text {
        None => drop(problems.remove(&key)),
        Some(text) if problems.len() < MOST_REPORTED && !problems.contains_key(&key) => {
            step.warn(Subject::log(log).line(text.clone()));
            problems.insert(key, text);
        }
        Some(_) => {}
    }
}
