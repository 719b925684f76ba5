//! Retires brokers without losing records: cordons, and brokers that alone have a partition.

use quipu_end_to_end::fleet::{Fleet, PATIENCE, Told};
use quipu_end_to_end::kafka::until;

use crate::{THREE, done};

const FOUR: [i32; 4] = [1, 2, 3, 4];

/// Starts three voters, and a fourth broker with these flags.
fn four(flags: &[&str]) -> Fleet {
    let mut fleet = Fleet::new(4, &[]);
    let voters = fleet.voters(&THREE);
    THREE.iter().for_each(|id| fleet.start(*id, &["--voters", &voters]));
    fleet.start(4, &[&["--voters", &voters], flags].concat());
    fleet.in_sync(&FOUR);
    fleet
}

/// Runs a command that must fail, and returns its output.
fn refused(fleet: &Fleet, words: &[&str]) -> String {
    let Told { code, text } = fleet.quipu(&[1, 2], words);
    assert_eq!(code, 1, "{words:?}: {text}");
    text
}

fn cordon(fleet: &Fleet, id: i32, value: &str) -> Told {
    let (broker, config) = (id.to_string(), format!("cordoned.log.dirs={value}"));
    let words = ["kafka", "kafka-configs", "--broker", &broker, "--alter", "--add-config", &config];
    let output = quipu_end_to_end::process::quipu()
        .args(words)
        .args(["--bootstrap-server", &fleet.bootstrap(&[1])])
        .output();

    let output = output.expect("the command line starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    Told { code: output.status.code().unwrap_or(-1), text }
}

fn has_replicas(fleet: &mut Fleet, id: i32) -> bool {
    fleet.in_sync(&FOUR).partitions.values().any(|partition| partition.replicas.contains(&id))
}

#[test]
fn cordoned_brokers_get_no_replicas() {
    let mut fleet = four(&["--set", "cordoned.log.dirs=*"]);
    let wrong = cordon(&fleet, 3, "/elsewhere");
    assert!(wrong.code != 0 && wrong.text.contains("not in log.dirs"), "{wrong:?}");
    assert_eq!(cordon(&fleet, 3, &fleet.home(3).to_string_lossy()).code, 0);

    done(&fleet, &["topic", "create", "orders", "-p", "8", "-r", "1"]);
    done(&fleet, &["cluster", "reassign", "--from", "2", "--wait"]);
    assert!(refused(&fleet, &["topic", "create", "wide", "-r", "3"]).contains("cordoned"));
    let onto = refused(&fleet, &["cluster", "reassign", "--all", "--to", "1,2,4"]);
    assert!(onto.contains("broker 4 is cordoned"), "{onto}");
    assert!(!has_replicas(&mut fleet, 3) && !has_replicas(&mut fleet, 4));

    // A start without the config lifts the cordon.
    let voters = fleet.voters(&THREE);
    fleet.stop(4);
    fleet.start(4, &["--voters", &voters]);
    fleet.in_sync(&FOUR);
    done(&fleet, &["cluster", "reassign", "--from", "1", "--wait"]);
    assert!(!has_replicas(&mut fleet, 3) && has_replicas(&mut fleet, 4));
}

#[test]
fn only_holder_is_unregistered_once_its_records_are_given_up() {
    let mut fleet = four(&[]);
    done(&fleet, &["topic", "create", "orders", "-r", "1"]);
    done(&fleet, &["cluster", "reassign", "-t", "orders", "--to", "4", "--wait"]);
    fleet.stop(4);

    until("the refusal names the way out", PATIENCE, || {
        refused(&fleet, &["cluster", "unregister", "4"])
            .contains("quipu cluster elect --unclean -t orders")
    });
    let stuck =
        refused(&fleet, &["cluster", "reassign", "--from", "4", "--wait", "--timeout", "2"]);
    assert!(
        stuck.contains("no source to copy from for orders-0") && !stuck.contains("all copied"),
        "{stuck}"
    );
    assert!(done(&fleet, &["cluster", "reassign", "--list"]).contains("no source"));

    done(&fleet, &["cluster", "elect", "--unclean", "-t", "orders"]);
    done(&fleet, &["cluster", "unregister", "4"]);
    fleet.in_sync(&THREE);
    fleet.healthy(&THREE);
}
