//! The HTTP endpoint: metrics, health with reasons, its bounds, and the dashboard.

use std::net::TcpStream;

use serde_json::Value;

use super::node::{Node, cluster, start_all};

/// Waits until the series that begin like this add up to a value, over all nodes that run.
fn wait_for_sum(nodes: &[Node], series: &str, expected: i64) {
    nodes[0].wait_for(&format!("sum {expected} "), || {
        let pages: String = nodes.iter().map(|node| node.get("/metrics")).collect();
        let lines: Vec<&str> = pages.lines().filter(|line| line.starts_with(series)).collect();
        let sum: i64 =
            lines.iter().map(|line| line.rsplit(' ').next().unwrap().parse::<i64>().unwrap()).sum();
        format!("sum {sum} of {series}: {lines:?}")
    });
}

#[test]
fn metrics_and_health_follow_a_cluster_through_failures() {
    let mut nodes = cluster::<3>();
    start_all(&mut nodes);
    // The coordinator has only one of the three partitions, so it must ask other brokers for the
    // lag.
    nodes[0].run("topic create t --partitions 3 --replication-factor 1", "");
    nodes[0].run("produce t --round-robin", &"x\n".repeat(6));
    nodes[0].run("consume t -g g --count 6", "");
    nodes[0].run("produce t --round-robin", &"x\n".repeat(9));
    wait_for_sum(&nodes, r#"kafka_consumergroup_lag_sum{consumergroup="g",topic="t"}"#, 9);
    wait_for_sum(&nodes, "kafka_consumergroup_current_offset{", 6);
    wait_for_sum(&nodes, r#"kafka_topic_partition_current_offset{topic="t""#, 15);
    wait_for_sum(&nodes, r#"kafka_server_brokertopicmetrics_messagesin_total{topic="t"}"#, 15);
    wait_for_sum(&nodes, "kafka_brokers ", 3);
    nodes[2].kill();
    wait_for_sum(&nodes, "kafka_controller_kafkacontroller_offlinepartitionscount", 1);
    wait_for_sum(&nodes, "kafka_server_replicamanager_underreplicatedpartitions", 1);
    wait_for_sum(&nodes, "kafka_controller_kafkacontroller_activecontrollercount", 1);
    nodes[1].kill();
    assert!(
        nodes[0]
            .wait_for("quorum has no leader", || nodes[0].get("/health/ready"))
            .contains(" 503 ")
    );
    assert!(nodes[0].get("/health/live").contains("200 OK"));
}

#[test]
fn share_group_has_lag() {
    let mut nodes = cluster::<1>();
    start_all(&mut nodes);
    nodes[0].run("produce t", &"x\n".repeat(2));
    nodes[0].run("consume t --share workers --count 2", "");
    nodes[0].run("produce t", &"x\n".repeat(3));

    let labels = r#"{group="workers",topic="t""#;
    wait_for_sum(&nodes, &format!("quipu_share_group_start_offset{labels}"), 2);
    wait_for_sum(&nodes, &format!("quipu_share_group_lag{labels}"), 3);
    wait_for_sum(&nodes, &format!("quipu_share_group_lag_sum{labels}"), 3);
}

#[test]
fn each_query_of_the_dashboard_has_series() {
    let bucket = tempfile::tempdir().unwrap();
    let mut nodes = cluster::<1>();
    nodes[0]
        .set("QUIPU_REMOTE_STORAGE_URL", &format!("file://{}", bucket.path().display()))
        .set("QUIPU_REMOTE_UPLOAD_INTERVAL_MS", "1000");
    start_all(&mut nodes);

    nodes[0].run("produce t", "x\n");
    nodes[0].run("consume t -g g --count 1", "");
    let page = nodes[0].wait_for("\nquipu_restore_point_age_seconds ", || nodes[0].get("/metrics"));
    for name in ["bytesin", "bytesout"] {
        assert!(page.contains(&format!("_{name}_total{{topic=\"t\"}} 69\n")), "{page}");
    }
    let dashboard: Value =
        serde_json::from_str(include_str!("../../../docs/grafana-dashboard.json")).unwrap();
    for target in dashboard["panels"].as_array().unwrap().iter().map(|panel| &panel["targets"][0]) {
        let selectors: Vec<&str> =
            target["expr"].as_str().unwrap().rsplit("{job").skip(1).collect();
        assert!(!selectors.is_empty(), "{target}");
        for name in selectors.iter().map(|before| before.rsplit(['(', ' ']).next()) {
            // Prometheus makes this metric itself.
            if name == Some("up") {
                continue;
            }

            let series = page
                .lines()
                .find(|line| line.split(['{', ' ']).next() == name)
                .unwrap_or_else(|| panic!("no {name:?}"));
            let legend = target["legendFormat"].as_str().unwrap_or_default().split(['{', '}', ' ']);
            for label in legend.filter(|label| !["", "instance"].contains(label)) {
                assert!(series.contains(&format!("{label}=")), "no {label} in {series}");
            }
        }
    }
}

#[test]
fn series_requests_and_connections_are_bounded() {
    let mut nodes = cluster::<1>();
    nodes[0].set("QUIPU_METRICS_MAX_SERIES", "50");
    start_all(&mut nodes);
    let [node] = &nodes;
    node.run("topic create t --partitions 100", "");
    let _idle: Vec<TcpStream> =
        (0..100).map(|_| TcpStream::connect((node.host.as_str(), 9404)).unwrap()).collect();
    let page = node.get("/metrics");
    assert_eq!(page.matches("topic=").count(), 50);
    assert!(
        page.contains("\nquipu_metrics_dropped_series 1151\n")
            && page.contains("leadercount 100\n"),
        "{page}"
    );
    assert!(node.get("/").contains("404 Not Found"));
    assert!(node.http("POST /metrics HTTP/1.1\r\n\r\n").contains(" 405 "));
    assert!(node.http("\0\0\0\n\0\x12").contains(" 400 "));
    assert!(!node.get(&format!("/health/live?{}", "x".repeat(60_000))).contains("200 OK"));
    let taken =
        Node::new(1).set("QUIPU_HTTP_LISTEN", &format!("{}:9404", node.host)).fails("serve");
    assert!(taken.contains("choose another address with --http-listen"), "{taken}");
}
