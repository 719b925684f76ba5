//! What keeps the remote storage from working, for the log and for health.

use std::collections::BTreeMap;

use quipu_base::config::remote::NOT_TAKEN_OVER;
use quipu_base::text::counted;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;
use quipu_replicas::Replica;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_step::sweep_order::Findings;
use quipu_storage::remote::segment::SegmentName;
use quipu_storage::remote::store::RemoteError;

/// The most partitions and objects of each kind that are reported.
const MAX_REPORTED: usize = 20;
/// How long a failure is reported if the work is not tried again, in milliseconds.
const REPORTED_MS: i64 = 60_000;

/// The kinds of work that can fail by themselves, as when the store allows only some.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    Uploads,
    Downloads,
    Checks,
    Looks,
    Manifests,
    TakeOver,
    Sweeps,
    Ends,
}

/// A place in an object: its partition, its name, and the position of a block or of the index.
pub(crate) type ObjectPart = (LogId, SegmentName, u64);

/// The problems of this broker, each in words for an operator.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    failing: BTreeMap<Work, (Instant, String)>,
    lost: BTreeMap<ObjectPart, String>,
    unreadable: BTreeMap<LogId, String>,
    behind: BTreeMap<LogId, String>,
    lacking: BTreeMap<LogId, String>,
    /// The damaged objects that the last sweep has found.
    damaged_sources: Vec<String>,
    /// What take-overs had left out then.
    pub(crate) left_out: Option<String>,
    /// Set while this broker leads a partition that needs a store, and has none.
    pub(crate) lacks_store: bool,
}

impl Problems {
    /// Returns all problems.
    pub(crate) fn all(&self) -> Vec<String> {
        let no_store = "it leads tiered or copied partitions without a store: set \
                        quipu.remote.storage.url as on the other brokers";
        let of_logs =
            [&self.unreadable, &self.behind, &self.lacking].into_iter().flat_map(BTreeMap::values);
        let is_repeated = |log| self.lacking.contains_key(log);
        let lost =
            self.lost.iter().filter(|((log, ..), _)| !is_repeated(log)).map(|(_, text)| text);
        let all = self.failing.values().map(|(_, text)| text).chain(lost).chain(of_logs);
        let all = all.chain(&self.damaged_sources);

        let lines = all.map(|text| text.replace('\n', " "));
        let mut lines: Vec<String> =
            lines.chain(self.lacks_store.then(|| no_store.to_owned())).collect();

        // Several blocks of one object have the same line.
        lines.dedup();
        lines
    }

    pub(crate) fn failed(&mut self, step: &mut StepContext, work: Work, error: &RemoteError) {
        let meaning = match work {
            Work::Uploads => "records cannot be uploaded, so they stay on the disk",
            Work::Downloads => "old records cannot be downloaded, so their consumers wait",
            Work::Checks => "objects cannot be checked, so their records stay on the disk",
            Work::Looks => "the remote storage cannot be used, so records stay on the disk",
            Work::Manifests => "the manifest cannot be stored, so a restore would lack new changes",
            Work::TakeOver => NOT_TAKEN_OVER,
            Work::Sweeps => "expired objects cannot be deleted, or the store cannot be listed",
            Work::Ends => "the ends of deleted logs cannot be uploaded, so they stay on the disk",
        };
        let text = format!("{meaning}: {error}");

        if self.failing.insert(work, (step.now.mono, text.clone())).is_none() {
            step.warn(text);
        }
    }

    pub(crate) fn succeeded(&mut self, step: &mut StepContext, work: Work) {
        if self.failing.remove(&work).is_some() {
            step.info(format!("the remote storage works again: {work:?}").to_lowercase());
        }
    }

    /// Notes that a part of an object is missing or damaged, or has been read after all.
    pub(crate) fn set_lost(
        &mut self,
        step: &mut StepContext,
        part: ObjectPart,
        why: Option<String>,
    ) {
        set(&mut self.lost, step, part, part.0, why);
    }

    /// Notes why an upload cannot read its local log, or that it can.
    pub(crate) fn set_unreadable(
        &mut self,
        step: &mut StepContext,
        metadata: &Metadata,
        log: LogId,
        why: Option<&RemoteError>,
    ) {
        let topic = metadata.image().topic_by_id(log.topic);
        let text = topic.zip(why).map(|(topic, why)| {
            let why = match why {
                RemoteError::Local(why) => why.clone(),
                other => other.to_string(),
            };
            format!("{}-{} cannot be read for an upload: {why}", topic.name, log.partition)
        });

        set(&mut self.unreadable, step, log, log, text);
    }

    /// Notes the replica if it lacks records that its copy has.
    pub(crate) fn set_behind(&mut self, step: &mut StepContext, log: LogId, it: Option<&Replica>) {
        let text = it.map(|replica| {
            let topic = &replica.topic;

            format!(
                "{replica} has lost records that its copy in the remote storage has, and is not \
                 copied any more. If you need them, get them with `quipu restore --topic {topic}` \
                 first. To give up the old copy and begin a new one, run `quipu topic alter {topic} \
                 --config remote.log.copy.disable=true`, and once this problem is gone, `quipu \
                 topic alter {topic} --delete-config remote.log.copy.disable`"
            )
        });

        set(&mut self.behind, step, log, log, text);
    }

    /// Notes what the store lacks of a partition, or that it lacks nothing.
    pub(crate) fn set_lacking(
        &mut self,
        step: &mut StepContext,
        replica: &Replica,
        why: Option<String>,
    ) {
        let log = replica.log.id();
        let text = why.map(|why| format!("{replica} {why}"));

        if self.lacking.get(&log) != text.as_ref() {
            self.lacking.remove(&log);
            set(&mut self.lacking, step, log, log, text);
        }
    }

    /// Notes what a sweep has found.
    pub(crate) fn set_findings(
        &mut self,
        step: &mut StepContext,
        metadata: &Metadata,
        found: &Findings,
    ) {
        let describe = |(log, error): &(LogId, RemoteError)| {
            Some(format!(
                "{}-{} lacks records that only a damaged object has: {error}. Put it back, or delete it",
                metadata.image().topic_by_id(log.topic)?.name,
                log.partition
            ))
        };
        let damaged =
            found.damaged_sources.iter().filter_map(describe).take(MAX_REPORTED).collect();
        let before = std::mem::replace(&mut self.damaged_sources, damaged);
        self.damaged_sources.iter().filter(|it| !before.contains(it)).for_each(|it| step.warn(it));

        let restore = found.left_out_manifest.map_or(String::new(), |id| {
            format!(
                " To see what they hold, add --from and --dry-run to `quipu restore --manifest {}-{}`.",
                id.generation, id.number
            )
        });
        let left_out = (found.left_out > 0).then(|| {
            format!(
                "the remote storage has {} that a take-over has left out, or that the metadata has \
                 lost.{restore} They stay until `quipu bucket give-up`",
                counted(found.left_out, "object")
            )
        });
        left_out.iter().filter(|_| self.left_out.is_none()).for_each(|text| step.warn(text));
        self.left_out = left_out;
    }

    /// Forgets the failed attempts to store a manifest, once any broker has stored one.
    pub(crate) fn forget_manifests(&mut self) {
        self.failing.remove(&Work::Looks);
        self.failing.remove(&Work::Manifests);
    }

    /// Forgets the problems of the keeper's work.
    pub(crate) fn forget_upkeep(&mut self) {
        self.failing.remove(&Work::Sweeps);
        self.damaged_sources.clear();
        self.left_out = None;
    }

    /// Forgets the problems of objects that are not in use any more, of partitions that are not led
    /// here, and of work that nobody has needed for a while.
    pub(crate) fn forget_past(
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
        self.lacking
            .retain(|log, _| is_led(*log) && metadata.image().remote().tier(*log).is_some());
        self.failing.retain(|work, (at, _)| match work {
            Work::Uploads => is_uploading,
            Work::Sweeps => true,
            Work::Downloads
            | Work::Checks
            | Work::Looks
            | Work::Manifests
            | Work::TakeOver
            | Work::Ends => now < at.after_ms(REPORTED_MS),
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
        Some(text) if problems.len() < MAX_REPORTED && !problems.contains_key(&key) => {
            step.warn(Subject::log(log).line(text.clone()));
            problems.insert(key, text);
        }
        Some(_) => {}
    }
}
