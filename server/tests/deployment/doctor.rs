//! The mistakes in compose files that `quipu doctor` finds.

use super::node::{cluster, start_all};

/// Returns what the doctor says if each of two brokers advertises the host of this node, and this
/// port.
fn findings(advertised: [(usize, u16); 2]) -> String {
    let mut nodes = cluster::<2>();
    for (at, (of, port)) in advertised.into_iter().enumerate() {
        let address = format!("PLAINTEXT://{}:{port}", nodes[of].host);
        nodes[at].set("KAFKA_ADVERTISED_LISTENERS", &address);
    }
    start_all(&mut nodes);
    nodes[0].fails("doctor")
}

#[test]
fn unreachable_advertised_address_is_found() {
    let found = findings([(0, 9092), (1, 9)]);
    assert!(
        found.contains("broker 1 sends clients to") && found.contains("published host and port"),
        "{found}"
    );
}

#[test]
fn two_brokers_with_one_address_are_found() {
    let found = findings([(0, 9092), (0, 9092)]);
    assert!(found.contains("brokers 0 and 1 both advertise"), "{found}");
}

#[test]
fn swapped_addresses_are_found() {
    let found = findings([(1, 9092), (0, 9092)]);
    assert_eq!(found.matches("another broker answers there").count(), 2, "{found}");
}

#[test]
fn swapped_volumes_are_found() {
    let mut nodes = cluster::<2>();
    start_all(&mut nodes);
    nodes[0].run("doctor --local", "");
    let other = nodes[1].dir.join("data");
    let found = nodes[0].set("KAFKA_LOG_DIRS", other.to_str().unwrap()).fails("doctor --local");
    assert!(
        found.contains("node.id 1, not to node.id 0") && found.contains("swap them back"),
        "{found}"
    );
}
