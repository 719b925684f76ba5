//! The command line with real brokers: the daily work of operators, and what the commands report
//! when something is wrong.

mod balancing;
mod decommissioning;
mod growing;
mod health;
mod moving;
mod retiring;
mod transactions;

use quipu_end_to_end::manual_cluster::{ManualCluster, Told};

/// The ids of the brokers that most of these tests start.
const THREE: [i32; 3] = [1, 2, 3];

/// Runs a command that must succeed, and returns its output.
fn done(cluster: &ManualCluster, words: &[&str]) -> String {
    let Told { code, text } = cluster.quipu(&[1, 2], words);
    assert_eq!(code, 0, "{words:?}: {text}");
    text
}
