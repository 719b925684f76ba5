//! Noting the failed reads and writes of logs, and reporting those that last.

use std::time::Duration;

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::failing_logs::{Access, FORGOTTEN_MS, Failure};
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;

impl Logs {
    /// Notes a failed operation on a log. Returns for how long such operations have failed.
    pub(crate) fn access_failed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        access: Access,
        why: &str,
    ) -> Duration {
        let Some(partition) = self.partitions.get(&log) else { return Duration::ZERO };
        let now = step.now.mono;
        self.failing.forget_at.get_or_insert(now.after_ms(FORGOTTEN_MS));

        let fresh = Failure { first: now, last: now, lasts: false };
        let failure = self.failing.failures.entry((log, access)).or_insert(fresh);
        failure.last = now;

        let failing_for = now.since(failure.first);
        if !failure.lasts && failing_for >= metadata.config().disk_timeout {
            failure.lasts = true;
            step.warn(Subject::replica(partition).line(format!(
                "{}-{} could not be {} for {} ms: {why}. Check the disk, its free space and the \
                 limit on open files",
                partition.topic,
                log.partition,
                if access == Access::Write { "written" } else { "read" },
                failing_for.as_millis()
            )));
        }
        failing_for
    }

    /// Notes that the disk has returned an error for a read of a log.
    pub(crate) fn read_failed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        why: &str,
    ) {
        self.access_failed(metadata, step, log, Access::Read, why);
    }
}
