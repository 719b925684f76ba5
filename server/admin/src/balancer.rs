//! The balancer of a Quipu cluster: its status, its progress, and commands to it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quipu_base::balancer::command::{BalancerCommand, COMMAND};
use quipu_base::balancer::reasons::Exclusion;
use quipu_base::balancer::status::{BalancerStatus, FAILING_DISK, MoveStatus, STATUS};
use quipu_base::config::balancer::BalancerMode;
use quipu_base::text::{counted, size};
use quipu_client::Target;
use quipu_protocol::ids::BrokerId;

use crate::configs::{self, ConfigChanges, Mode, ResourceKind};
use crate::connection::Connection;
use crate::error::AdminError;
use crate::reassignments::progress::{Reassignment, measure};

/// The pause between two requests for the status.
pub const PAUSE: Duration = Duration::from_millis(250);

/// How far the balancer is with its present work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The moves that are complete.
    pub completed_moves: usize,
    /// All moves.
    pub moves: usize,
    /// The bytes that are copied, also for moves in progress.
    pub copied_bytes: u64,
    /// All bytes to copy.
    pub bytes: u64,
}

/// Requests the status of the balancer.
pub async fn status(cluster: &Connection) -> Result<BalancerStatus, AdminError> {
    let found =
        configs::describe_named(cluster, Target::Controller, ResourceKind::Broker, "", &[STATUS])
            .await?;

    let values = found.iter().filter(|config| config.name == STATUS);
    BalancerStatus::decode(values.filter_map(|config| config.value.as_deref()))
        .ok_or(AdminError::NoBalancer)
}

/// Returns the status once its plan is from after this call, or is running. If planning takes longer
/// than the timeout, returns the older one.
pub async fn fresh_status(cluster: &Connection) -> Result<BalancerStatus, AdminError> {
    let begun = Instant::now();

    loop {
        let waited = begun.elapsed();
        let status = status(cluster).await?;
        let is_fresh = status.plan_age_ms.is_some_and(|age| u128::from(age) <= waited.as_millis());

        let is_idle = status.mode == BalancerMode::Off;
        if is_fresh || is_idle || is_moving(&status) || waited > cluster.timeout {
            return Ok(status);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns whether any move is in progress.
pub fn is_moving(status: &BalancerStatus) -> bool {
    status.moves.first().is_some_and(|first| first.is_running)
}

/// Returns a broker that the plan leaves out because of its disk. That ends a minute after the trouble.
pub fn with_failing_disk(status: &BalancerStatus) -> Option<BrokerId> {
    status.brokers.iter().find(|it| it.state == FAILING_DISK).map(|it| it.id)
}

/// Returns why a broker is set aside, if it is.
pub fn exclusion(status: &BalancerStatus, broker: i32) -> Option<Exclusion> {
    status.brokers.iter().find(|it| it.id.0 == broker)?.exclusion
}

/// Sends a command. Any other Kafka would store it as a config, so the status is requested first.
pub async fn command(
    cluster: &Connection,
    command: BalancerCommand,
    mode: Mode,
) -> Result<(), AdminError> {
    status(cluster).await?;

    let set = vec![(COMMAND.to_owned(), command.to_string())];
    let changes = ConfigChanges { set, ..ConfigChanges::default() };
    configs::alter(cluster, ResourceKind::Broker, "", &changes, mode).await
}

/// Returns the state of the balancer in one sentence.
pub fn verdict(status: &BalancerStatus) -> String {
    let planned = format!(
        "{} with {} to copy",
        counted(status.remaining.moves, "move"),
        size(status.remaining.bytes as i64)
    );
    let runs = status.mode == BalancerMode::On || status.is_applying;

    match &status.waits_for {
        _ if is_moving(status) => format!("moving: {planned} in progress or planned"),
        _ if status.mode == BalancerMode::Off => "off: set quipu.balancer to advise or on".into(),
        _ if status.plan_age_ms.is_none() => "planning".into(),
        _ if !runs && status.remaining.moves > 0 => {
            format!("advice: {planned}; `quipu cluster balance --apply` carries that out")
        }
        Some(wait) if status.remaining.moves > 0 => {
            format!("waiting for {wait}; planned: {planned}")
        }
        Some(wait) => format!("no move is planned; waiting for {wait}"),
        None if status.remaining.moves > 0 => format!("starting: {planned}"),
        None if let Some(id) = with_failing_disk(status) => {
            format!("no move is planned while the disk of broker {id} is full or failing")
        }
        None if status.obstacles.is_empty() => "balanced: no move would help".into(),
        None => "stalled: some replicas cannot move".into(),
    }
}

/// Returns the numbers of brokers.
pub fn numbers(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}

impl Progress {
    /// Asks the brokers of the moves in progress how much they have copied.
    pub async fn measure(cluster: &Connection, status: &BalancerStatus) -> Progress {
        let running = status.moves.iter().filter(|it| it.is_running);
        let reassignment = |it: &MoveStatus| {
            let adding = it.to.iter().filter(|id| !it.from.contains(id)).map(|id| id.0).collect();
            ((it.topic.clone(), it.partition), Reassignment { adding, ..Reassignment::default() })
        };
        let mut ongoing: BTreeMap<_, _> = running.map(reassignment).collect();

        let topics: BTreeSet<String> = ongoing.keys().map(|(topic, _)| topic.clone()).collect();
        if !topics.is_empty()
            && let Ok(metadata) = cluster.metadata(Some(&Vec::from_iter(topics))).await
        {
            measure(cluster, &metadata, &mut ongoing).await;
        }

        let partly: i64 = ongoing.values().filter_map(|it| Some(it.copied?.0)).sum();
        let copied_bytes = status.completed.bytes.saturating_add(partly.max(0) as u64);
        Progress {
            completed_moves: status.completed.moves,
            moves: status.completed.moves + status.remaining.moves,
            copied_bytes,
            bytes: status.completed.bytes.saturating_add(status.remaining.bytes).max(copied_bytes),
        }
    }

    /// Returns the part that is done, from 0 to 1.
    pub fn fraction(self) -> f64 {
        match (self.bytes, self.moves) {
            (0, 0) => 1.0,
            (0, moves) => self.completed_moves as f64 / moves as f64,
            (bytes, _) => self.copied_bytes as f64 / bytes as f64,
        }
    }

    /// Returns the time left at the speed so far, once there is one, unless something is in the way.
    pub fn time_left(self, status: &BalancerStatus) -> Option<Duration> {
        /// A move takes time even if it copies nothing: about as much as these bytes.
        const MOVE_BYTES: f64 = 8e6;

        let done = self.copied_bytes as f64 + self.completed_moves as f64 * MOVE_BYTES;
        let all = self.bytes as f64 + self.moves as f64 * MOVE_BYTES;
        let fraction = status.obstacles.is_empty().then_some(done / all)?;

        let seconds = status.elapsed_ms as f64 / 1000.0 * (1.0 - fraction) / fraction;
        Duration::try_from_secs_f64(seconds).ok()
    }

    /// Describes it, such as `3 of 12 moves, 1 GiB of 4 GiB, about 3 min left`.
    pub fn describe(self, status: &BalancerStatus) -> String {
        let left = match self.time_left(status).map(|left| left.as_secs() + 1) {
            None => String::new(),
            Some(seconds @ ..120) => format!(", about {seconds} s left"),
            Some(seconds @ ..7_200) => format!(", about {} min left", seconds / 60),
            Some(seconds) => format!(", about {} h left", seconds / 3_600),
        };

        format!(
            "{} of {}, {} of {}{left}",
            self.completed_moves,
            counted(self.moves, "move"),
            size(self.copied_bytes as i64),
            size(self.bytes as i64)
        )
    }
}

#[cfg(test)]
mod tests {
    use quipu_base::balancer::status::BrokerStatus;

    use super::*;

    fn idle_with(state: &str) -> BalancerStatus {
        let broker = BrokerStatus {
            id: BrokerId(4),
            rack: None,
            totals: Default::default(),
            disk: None,
            exclusion: None,
            state: state.into(),
        };

        BalancerStatus {
            mode: BalancerMode::On,
            plan_age_ms: Some(0),
            brokers: vec![broker],
            ..BalancerStatus::default()
        }
    }

    #[test]
    fn cluster_with_a_failing_disk_is_not_called_balanced() {
        assert!(verdict(&idle_with("active")).starts_with("balanced"));
        assert!(verdict(&idle_with(FAILING_DISK)).contains("the disk of broker 4"));
    }

    #[test]
    fn empty_moves_count_for_the_time_left() {
        let status = BalancerStatus { elapsed_ms: 10_000, ..BalancerStatus::default() };
        let progress =
            |completed_moves| Progress { completed_moves, moves: 4, copied_bytes: 0, bytes: 0 };

        assert_eq!(progress(0).time_left(&status), None);
        assert_eq!(progress(1).time_left(&status), Some(Duration::from_secs(30)));
    }
}
