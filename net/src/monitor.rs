//! Reads the state of a running node for metrics and health checks. It copies one short page at a
//! time out of the machine, and lets requests go first between two pages.

use std::sync::Arc;
use std::time::Duration;

use quipu_base::health::observations::Observations;
use quipu_base::health::problem::Problem;
use quipu_coordinators::group::{GroupCursor, GroupOffsets};
use quipu_coordinators::share::coordinator::ShareProgress;
use quipu_core::broker::Broker;
use quipu_core::broker::metrics::{ClientPush, PartitionMetrics, Summary};
use quipu_transport::rt;

use crate::driver::Driver;
use crate::peer::{PeerCounts, Peers};
use crate::phase::Phase;
use crate::stats::Stats;

/// The partitions or offsets of one page. Copying them takes some tens of microseconds.
const PAGE: usize = 256;
/// The pause between two pages. The lock is not fair: without a pause, this thread would get it
/// again first.
const PAUSE: Duration = Duration::from_micros(100);

/// A handle for watching a node. Methods that read the machine block, so they are for threads
/// outside of the runtime.
#[derive(Clone)]
pub struct Monitor(pub(crate) Arc<Driver>);

impl Monitor {
    /// Returns the phase of the node.
    pub fn phase(&self) -> Phase {
        self.0.phases.now()
    }

    /// Returns the counters of the shell.
    pub fn stats(&self) -> &Stats {
        &self.0.shell.stats
    }

    /// Returns the counters of the links to other brokers.
    pub fn peer_counts(&self) -> PeerCounts {
        self.0.peers.get().map(Peers::counts).unwrap_or_default()
    }

    /// Returns the bytes of requests read and not yet answered.
    pub fn queued_bytes(&self) -> usize {
        self.0.shell.queued.taken()
    }

    /// Reads the figures of the machine as a whole.
    pub fn summary(&self) -> Summary {
        self.0.read(|broker| broker.summary())
    }

    /// Returns the problems that keep the broker from being ready.
    pub fn readiness_problems(&self) -> Vec<Problem> {
        self.0.read(|broker| broker.readiness_problems())
    }

    /// Returns the broker's status, and what it knows of the other brokers and of the quorum.
    pub fn observations(&self) -> Observations {
        self.0.read(|broker| broker.observations(self.0.shell.clock.now()))
    }

    /// Reads all partitions of the cluster, ordered by topic name and index.
    pub fn partitions(&self) -> Vec<PartitionMetrics> {
        self.pages(usize::MAX, |broker, last| broker.partition_metrics(last, PAGE))
    }

    /// Reads how far the share groups are whose state this node stores, until about `limit`
    /// partitions are read.
    pub fn share_groups(&self, limit: usize) -> Vec<ShareProgress> {
        self.pages::<ShareProgress>(limit, |broker, last| {
            broker.share_progress(last.map(|it| &it.of), PAGE)
        })
    }

    /// Reads the newest metrics of the clients that push theirs to this node.
    pub fn client_pushes(&self) -> Vec<Arc<ClientPush>> {
        self.pages(usize::MAX, |broker, last| broker.client_pushes(last.map(Arc::as_ref), PAGE))
    }

    /// Reads page after page, each after the last item so far, until about `limit` items are read.
    fn pages<T>(&self, limit: usize, page_after: impl Fn(&Broker, Option<&T>) -> Vec<T>) -> Vec<T> {
        let mut all = Vec::new();

        while all.len() < limit {
            let page = self.0.read(|broker| page_after(broker, all.last()));
            if page.is_empty() {
                break;
            }

            all.extend(page);
            rt::pause(PAUSE);
        }

        all
    }

    /// Reads the groups that this node coordinates, until about `limit` groups and offsets are
    /// read.
    pub fn groups(&self, limit: usize) -> Vec<GroupOffsets> {
        let mut all = Vec::<GroupOffsets>::new();
        let mut cursor = GroupCursor::default();
        for _ in 0..=limit / PAGE {
            let page = self.0.read(|broker| broker.group_offsets(&mut cursor, PAGE));
            if page.is_empty() {
                break;
            }

            for group in page {
                match all.last_mut() {
                    Some(last) if last.id == group.id => last.offsets.extend(group.offsets),
                    _ => all.push(group),
                }
            }

            rt::pause(PAUSE);
        }

        all
    }
}
