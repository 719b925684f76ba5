//! Each code of health is in the shipped alerts.

use quipu_base::health::code::Code;

const ALERTS: &str = include_str!("../../docs/prometheus-alerts.yaml");

#[test]
fn each_code_about_the_cluster_has_an_alert() {
    let annotations = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("health: "));
    let alerted: Vec<&str> = annotations.flat_map(str::split_whitespace).collect();

    // These are about the tool that asks, or need no action.
    let exempt = [Code::NotAuthorized, Code::Unknown, Code::TailsKept];
    let expected = Code::ALL.iter().filter(|it| !exempt.contains(it));
    let mut expected: Vec<&str> = expected.map(|code| code.name()).collect();

    expected.retain(|name| !alerted.contains(name));
    assert_eq!(expected, [""; 0]);
}

#[test]
fn alerts_select_only_series_that_exist() {
    let exported = Code::ALL.iter().filter(|code| !code.needs_a_tool());
    let exported: Vec<&str> = exported.map(|code| code.name()).collect();

    for selected in ALERTS.split("code=\"").skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(exported.contains(&selected), "{selected}");
    }
}
