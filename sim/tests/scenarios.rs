//! Scenarios: checks that each transcript comes out as it is written.
//!
//! With `SCENARIOS_REWRITE=1` the test writes the new output into the files. The difference is then
//! to be read like any other.

use std::fs;
use std::path::Path;

use quipu_sim::scenarios::{Cast, Difference, Scenario};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace")
}

/// Plays all scenarios of a kind, and reports where the output differs from the transcript, or
/// writes the new output there. A scenario that cannot be played to its end does not stop the
/// others.
fn compare(cast: Cast, at_least: usize) {
    let scenarios = Scenario::all(root(), cast).expect("the scenarios");
    assert!(scenarios.len() >= at_least, "there are scenarios to play");
    let wrong: Vec<String> =
        scenarios.iter().filter_map(|scenario| differs(scenario).err()).collect();
    assert!(
        wrong.is_empty(),
        "{} of {} scenarios:\n{}",
        wrong.len(),
        scenarios.len(),
        wrong.join("\n")
    );
}

fn differs(scenario: &Scenario) -> Result<(), String> {
    println!("{}", scenario.path.display());
    // This shows how far the scenario came. It is printed only if the test fails.
    let heard = |line: &str| println!("{line}");
    let departs = |departure: Difference| format!("{}: {departure}", scenario.name);
    if std::env::var_os("SCENARIOS_REWRITE").is_some() {
        let now = scenario.play(heard).map_err(departs)?;
        fs::write(&scenario.path, now).expect("the scenario can be written");
        return Ok(());
    }
    scenario.departure(heard).map_or(Ok(()), |departure| Err(departs(departure)))
}

#[test]
fn transcripts_of_one_broker_match() {
    compare(Cast::Alone, 4);
}

#[test]
fn transcripts_of_several_brokers_match() {
    compare(Cast::Cluster, 32);
}

#[test]
fn changed_transcript_is_detected() {
    let of = |text: &str, cast| Scenario {
        name: "x".into(),
        path: "x.txt".into(),
        text: text.into(),
        cast,
    };
    for (text, cast) in [
        ("start\n----\nit sleeps\n\n", Cast::Alone),
        ("cluster 3\n----\n1 | leads everything\n\n", Cast::Cluster),
    ] {
        let departure = of(text, cast).departure(|_| {});
        assert!(matches!(departure, Some(Difference::Differs { line: 3, .. })), "{departure:?}");
    }
    let departure = of("dance\n----\n\n", Cast::Cluster).departure(|_| {});
    assert!(matches!(departure, Some(Difference::Stuck { .. })), "{departure:?}");
}
