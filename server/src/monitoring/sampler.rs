//! The thread that reads the broker's state: regularly for its health, and on demand for the
//! metrics page.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quipu_client::Address;
use quipu_core::broker::metrics::PartitionMetrics;
use quipu_net::Phase;
use quipu_net::monitor::Monitor;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::broker_metrics::{self, RecentRequests};
use super::exposition::{Page, label};
use super::health::Health;
use super::{
    client_metrics, group_metrics, offset_ranges, problem_metrics, remote_metrics,
    share_group_metrics, topic_metrics,
};

/// A request for the metrics page.
pub(super) type Scrape = oneshot::Sender<Bytes>;

/// How often the health is read.
const INTERVAL: Duration = Duration::from_millis(250);
/// How long a page is served again. This bounds the work that scrapers can cause.
const FRESH: Duration = Duration::from_secs(1);

pub(super) struct Sampler {
    node: Monitor,
    health: Arc<Health>,
    /// The listener through which other brokers are found.
    own: Option<Address>,
    max_series: usize,
    recent: RecentRequests,
    /// The replicas that have not caught up since the start. It stays 0 once it has reached that.
    behind: Option<usize>,
}

impl Sampler {
    pub(super) fn new(
        node: Monitor,
        health: Arc<Health>,
        own: Option<Address>,
        max_series: usize,
    ) -> Sampler {
        Sampler { recent: RecentRequests::new(&node), node, health, own, max_series, behind: None }
    }

    pub(super) async fn run(mut self, mut scrapes: mpsc::Receiver<Scrape>) {
        let mut cached: Option<(Bytes, Instant)> = None;
        let mut next_sample = Instant::now();
        while self.node.phase() <= Phase::Stopping {
            if Instant::now() >= next_sample {
                self.sample();
                next_sample = Instant::now() + INTERVAL;
            }

            let scrape = timeout(INTERVAL, scrapes.recv()).await;
            cached.take_if(|(_, made)| made.elapsed() > FRESH);
            match (scrape, &cached) {
                (Ok(Some(scrape)), Some((page, _))) => drop(scrape.send(page.clone())),
                (Ok(Some(scrape)), None) => {
                    drop(scrape.send(cached.insert((self.page().await, Instant::now())).0.clone()))
                }
                (Ok(None), _) => return,
                (Err(_), _) => {}
            }
        }
    }

    fn sample(&mut self) {
        if self.behind != Some(0) && self.node.phase() == Phase::Ready {
            self.behind = Some(
                self.node.partitions().iter().filter(|partition| is_catching_up(partition)).count(),
            );
        }
        self.health.note(&self.node.readiness_problems(), self.behind);
        self.recent.advance(&self.node);
    }

    /// Writes the metrics. The most detailed come last, and are the first to be left out.
    async fn page(&self) -> Bytes {
        let summary = self.node.summary();
        let partitions = self.node.partitions();
        let pushes = self.node.client_pushes();
        let mut page = Page::default();
        page.gauge("quipu_ready", "1 if /health/ready succeeds.")
            .one(u8::from(self.health.why_not_ready().is_empty()));
        page.gauge(
            "quipu_certificate_days_left",
            "Days until the certificate of a listener expires.",
        )
        .each(
            self.health
                .certificate_status
                .days_left()
                .iter()
                .map(|(name, days)| (label("listener", name), days)),
        );

        problem_metrics::write(&mut page, &self.node, &partitions);
        broker_metrics::write(&mut page, &self.node, &summary, &partitions);
        self.recent.write(&mut page, &self.node);
        client_metrics::write_totals(&mut page, &pushes, summary.refused_pushes);
        share_group_metrics::write_totals(&mut page, &summary);
        page.allow_only(self.max_series);
        remote_metrics::write(&mut page, &summary, &partitions);
        topic_metrics::write_topics(&mut page, &self.node, &summary, &partitions);
        self.write_groups(&mut page, &partitions).await;
        topic_metrics::write_partitions(&mut page, &summary, &partitions);
        client_metrics::write_series(&mut page, &pushes);
        page.finish()
    }

    async fn write_groups(&self, page: &mut Page, partitions: &[PartitionMetrics]) {
        let groups = self.node.groups(self.max_series);
        let progress = self.node.share_groups(self.max_series);
        let shares = share_group_metrics::named(&progress, partitions);

        let committed = groups.iter().flat_map(|group| &group.offsets);
        let wanted = committed
            .map(|(topic, index, _)| (topic.as_str(), *index))
            .chain(shares.iter().map(|share| (share.topic, share.index)));
        let ranges = offset_ranges::find(wanted, partitions, self.own.as_ref()).await;

        group_metrics::write(page, &groups, &ranges);
        share_group_metrics::write(page, &shares, &ranges);
    }
}

fn is_catching_up(partition: &PartitionMetrics) -> bool {
    partition.leader.is_some()
        && partition.local.is_some_and(|own| !(own.is_in_sync || own.is_new || own.is_offline))
}
