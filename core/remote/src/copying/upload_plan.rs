//! Which records of a partition are uploaded next.

use std::ops::Range;

use quipu_base::config::TopicConfig;
use quipu_base::config::remote::RemoteConfig;
use quipu_log::log::Log;
use quipu_log::log::roll_and_retention::Retention;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::remote_log::{Purpose, RemoteLog};
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;
use quipu_replicas::Replicas;

/// A partition that is led here, as its uploads see it.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) catalog: &'a RemoteCatalog,
    pub(crate) remote: &'a RemoteLog,
    pub(crate) local: &'a Log,
    pub(crate) config: &'a TopicConfig,
    pub(crate) store: &'a RemoteConfig,
    /// Whether the local log has damage that no other replica can repair.
    pub(crate) is_beyond_repair: bool,
}

impl<'a> Source<'a> {
    /// Returns a local log with its remote log, if it has one.
    pub(crate) fn of(
        metadata: &'a Metadata,
        replicas: &Replicas,
        local: &'a Log,
    ) -> Option<Source<'a>> {
        let catalog = metadata.image().remote();

        Some(Source {
            catalog,
            remote: catalog.log(local.id())?,
            local,
            config: metadata.topic_config(local.id().topic),
            store: &metadata.config().remote,
            is_beyond_repair: replicas[local.id()].condition.is_beyond_repair(local),
        })
    }

    /// Returns the offsets of the next object, if one is due. The upload interval wants the records
    /// below `copy_to`.
    pub(crate) fn next_range(&self, copy_to: Offset, now: Timestamp) -> Option<Range<Offset>> {
        let from = self.remote.end;
        if self.config.tiering.is_copy_disabled || from < self.local.start() {
            return None;
        }

        let below = match self.remote.purpose {
            _ if from < copy_to => self.stable(),
            Purpose::Tier => self.tiered_below(now).min(self.stable()),
            Purpose::Copy => from,
        };
        if from < below {
            return Some(from..below);
        }

        let from = self.remote.rewritten_to?.max(self.local.start());
        (from < self.remote.end && self.may_rewrite()).then_some(from..self.remote.end)
    }

    /// Returns whether the first upload waits for a manifest that has the log's name, configs and start.
    pub(crate) fn is_unknown_to_store(&self) -> bool {
        let remote = self.remote;
        let known_from = if remote.segments.is_empty() { remote.changed_at } else { Offset(0) };

        self.catalog.stored_position().is_none_or(|end| end <= known_from)
    }

    pub(crate) fn is_compacted_copy(&self) -> bool {
        self.config.compacts && self.remote.purpose == Purpose::Copy
    }

    /// Returns whether the copy of a compacted log is uploaded anew: it has twice the size of the log, or
    /// `max.compaction.lag.ms` demands it. The log was compacted to `rewritten_for` the last time.
    pub(crate) fn needs_rewrite(&self, rewritten_for: Offset, now: Timestamp) -> bool {
        let bytes = self.remote.segments.bytes();
        let local_bytes = self.local.segments().bytes();
        let is_large = bytes > 2 * local_bytes + self.store.small_bytes() as u64;

        let is_overdue = || {
            let first = self.remote.segments.after(self.remote.start).next();
            let age_ms = first.map_or(0, |first| now.0.saturating_sub(first.uploaded_at.0));
            let is_same = self.remote.end == self.local.end() && bytes == local_bytes;

            self.local.compacted_to() > rewritten_for
                && !is_same
                && age_ms > self.config.max_compaction_lag_ms
        };

        self.is_compacted_copy()
            && self.remote.rewritten_to.is_none()
            && self.may_rewrite()
            && (is_large || is_overdue())
    }

    /// Returns about how many bytes some offsets have.
    pub(crate) fn expected_bytes(&self, range: &Range<Offset>) -> usize {
        let segments = self.local.segments();
        let bases = segments.bases_from(Offset(0)).take_while(|base| *base <= range.start);
        let base = bases.last().unwrap_or(self.local.start());

        let offsets = (self.local.end() - base).max(1) as u128;
        let bytes = u128::from(segments.bytes_from(base)) * (range.end - range.start) as u128;
        usize::try_from(bytes / offsets).unwrap_or(usize::MAX)
    }

    /// Returns the offset below which all transactions have ended, and the disk has the records.
    pub(crate) fn stable(&self) -> Offset {
        self.local.last_stable_offset().min(self.local.flushed())
    }

    /// Returns the end of the segments that tiering wants: closed ones after their lag, and any
    /// whose local retention is over.
    fn tiered_below(&self, now: Timestamp) -> Offset {
        let tiering = &self.config.tiering;
        let expired = |keep| self.local.segments().expired_locally(keep, now, self.local.end());

        let closed = self.local.segments().closed().last().map(|(_, end)| end);
        let lag = Retention {
            age_ms: Some(tiering.lag_ms).filter(|ms| *ms >= 0),
            bytes: u64::try_from(tiering.lag_bytes).ok(),
            ..Retention::default()
        };
        let lagged = if tiering.lag_ms == 0 { closed } else { expired(lag).min(closed) };

        lagged.max(expired(local_retention(self.config))).unwrap_or_default()
    }

    /// A compacted piece may replace objects only if the records that have superseded theirs are in
    /// other objects.
    fn may_rewrite(&self) -> bool {
        (self.local.compacted_below()..=self.stable()).contains(&self.remote.end)
    }
}

/// Returns the limits on the local part of a tiered log.
pub(crate) fn local_retention(config: &TopicConfig) -> Retention {
    Retention {
        age_ms: config.tiering.local_age_ms(config.retention_ms),
        bytes: config.tiering.local_size(config.retention_bytes),
        ..Retention::default()
    }
}
