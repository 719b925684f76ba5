//! Runs one world with costs, and measures it in simulated time. All claims hold there as in any
//! other run.

use super::figures::Figures;
use crate::history::{Fate, History};
use crate::plan::heavy_load::{Conditions, STARTS_AT_MS};
use crate::run::check_history;
use crate::watch::Broken;
use crate::world::World;
use crate::world::load_checks::ReplicaSums;

/// The interval at which queues and in-sync replicas are sampled, in milliseconds.
const SAMPLE_MS: usize = 5;

/// Returns the figures of a world, or the claim that broke in it.
pub(super) fn measure(conditions: &Conditions) -> Result<Figures, Broken> {
    let mut world = World::new(conditions.plan(), false);
    let mut figures = Figures::default();
    let ends_at_ms = world.plan().load_ms;

    world.run_until(STARTS_AT_MS * 1_000);
    let first_epochs = world.replica_sums().epochs;

    for now_ms in (STARTS_AT_MS..ends_at_ms).step_by(SAMPLE_MS) {
        world.run_until(now_ms * 1_000);
        let ReplicaSums { outside_isr, epochs } = world.replica_sums();

        figures.backlog_kb = figures.backlog_kb.max(world.largest_backlog_bytes() as u64 / 1_000);
        figures.left_isr = figures.left_isr.max(outside_isr);
        figures.new_leaders = epochs.saturating_sub(first_epochs);
        if let Some(returns_at_ms) = conditions.returns_at_ms().filter(|_| outside_isr > 0) {
            figures.catch_up_ms = now_ms.saturating_sub(returns_at_ms);
        }
    }

    if let Some(broken) = world.run().or_else(|| check_history(&world)) {
        return Err(broken);
    }
    add_producer(&mut figures, &world.history, conditions.seconds);
    Ok(figures)
}

/// Adds the throughput and the latencies of the records that were sent during the load.
fn add_producer(figures: &mut Figures, history: &History, seconds: u64) {
    let ends_at = STARTS_AT_MS * 1_000 + seconds * 1_000_000;
    let mut latencies = Vec::new();
    let mut bytes = 0;

    for (number, sent) in (0..).zip(&history.sends).filter(|(_, sent)| sent.at < ends_at) {
        if !matches!(sent.fate, Fate::Done(_)) {
            figures.failed += 1;
            continue;
        }

        latencies.push(sent.done_at - sent.at);
        if sent.done_at <= ends_at {
            bytes += history.record(number).value.map_or(0, |value| value.len() as u64);
        }
    }

    latencies.sort_unstable();
    let percentile =
        |percent: usize| latencies.get(latencies.len() * percent / 100).copied().unwrap_or(0);

    figures.throughput_kb = bytes / seconds / 1_000;
    figures.p50_us = percentile(50);
    figures.p99_us = percentile(99);
}
