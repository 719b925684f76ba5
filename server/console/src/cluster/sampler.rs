//! Takes the samples for the charts, also while no page is open.

use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};

use quipu_admin::offsets::END;
use quipu_admin::pace::{PARTITIONS_AT_ONCE, Pace};
use tokio::time::sleep;

use crate::cluster::catalog::name_of;
use crate::cluster::groups::{self, Group};
use crate::cluster::offsets::{self, Figures};
use crate::cluster::samples::FOLLOWED_GROUPS;
use crate::cluster::state::Cluster;
use crate::error::ConsoleError;

const INTERVAL: Duration = Duration::from_secs(5);
/// The wait after the first sample, so that a chart begins soon.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
/// The most partitions that are counted per interval. A larger cluster is counted less often.
const PARTITIONS_PER_INTERVAL: usize = 2_000;

/// Samples a cluster until its login has ended.
pub(crate) async fn run(cluster: Weak<Cluster>) {
    let mut intervals_to_skip = 0;
    let mut interval = FIRST_INTERVAL;

    while let Some(cluster) = cluster.upgrade() {
        // This finds the brokers. If none answers, the samples below are gaps.
        let _ = cluster.metadata(&[]).await;
        sample_traffic(&cluster).await;

        if intervals_to_skip == 0 {
            intervals_to_skip = sample_records(&cluster).await / PARTITIONS_PER_INTERVAL;
        } else {
            intervals_to_skip -= 1;
        }

        if sample_lags(&cluster).await.is_err() {
            let mut samples = cluster.samples.borrow_mut();
            samples.followed().iter().for_each(|group| samples.follow(group).note(None));
        }

        drop(cluster);
        sleep(std::mem::replace(&mut interval, INTERVAL)).await;
    }
}

async fn sample_traffic(cluster: &Rc<Cluster>) {
    if let Some(Ok(activity)) = cluster.activity().await {
        let at = Instant::now() - activity.age();
        cluster.samples.borrow_mut().note_traffic(at, &activity.traffic);
    }
}

/// Samples the records a second of each topic and of all. Returns the number of partitions.
async fn sample_records(cluster: &Rc<Cluster>) -> usize {
    let Ok(catalog) = cluster.catalog().await else {
        cluster.samples.borrow_mut().records.note(None);
        return 0;
    };

    let topics: Vec<_> = catalog.metadata.topics.iter().filter(|it| !it.is_internal).collect();
    let placed: Vec<_> =
        topics.iter().flat_map(|topic| offsets::at_leaders(topic, &topic.partitions)).collect();
    let mut ends = Figures::new();
    let mut pace = Pace::default();
    for some in placed.chunks(PARTITIONS_AT_ONCE) {
        pace.next_request().await;
        ends.extend(offsets::known(&cluster.client.quick, some, END).await);
    }

    let mut samples = cluster.samples.borrow_mut();
    let rate = |topic: &&_| samples.rate(name_of(topic), offsets::total(topic, &ends)?);
    let sum = topics.iter().filter_map(rate).reduce(|sum, rate| sum + rate);

    samples.records.note(sum.or(topics.is_empty().then_some(0.0)));
    placed.len()
}

/// Samples the lag of all groups if they are few, and otherwise of those that were looked at.
async fn sample_lags(cluster: &Rc<Cluster>) -> Result<(), ConsoleError> {
    let followed = cluster.samples.borrow().followed();
    if followed.is_empty() && cluster.has_many_groups(FOLLOWED_GROUPS) {
        return Ok(());
    }

    let list = cluster.groups().await?;
    let groups: Vec<&Group> = match list.groups.len() {
        ..=FOLLOWED_GROUPS => list.groups.iter().collect(),
        _ => followed.iter().filter_map(|id| list.find(id)).collect(),
    };

    let lags = groups::lags(&cluster.client, &*cluster.catalog().await?, &groups).await;
    let mut samples = cluster.samples.borrow_mut();
    for (group, lag) in groups.iter().zip(lags) {
        let total = lag.ok().and_then(|lag| lag.committed_total());
        samples.follow(&group.id).note(total.map(|total| total as f64));
    }

    Ok(())
}
