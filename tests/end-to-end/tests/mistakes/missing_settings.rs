//! A broker joins a cluster without the config file of the others.

use quipu_end_to_end::kafka::{Admin, Record, now_ms, send_all, until};
use quipu_end_to_end::manual_cluster::{ManualCluster, PATIENCE};

use super::damaged_tail::TOPIC;
use super::secured::{self, as_user};
use super::{create, has, log_says, records};

const MONTH_MS: i64 = 30 * 24 * 3600 * 1000;

#[test]
fn new_broker_inherits_the_retention() {
    let mut cluster = ManualCluster::new(2, &["log.retention.check.interval.ms=200"]);
    cluster.start(1, &["--voters", &cluster.voters(&[1]), "--set", "log.retention.ms=-1"]);
    cluster.in_sync(&[1]);
    cluster.start(2, &["--join", &cluster.peer_address(1)]);
    cluster.in_sync(&[1, 2]);

    let bootstrap = cluster.bootstrap(&[2]);
    create(&cluster, TOPIC, &[2, 1]);
    write_old_records(&bootstrap, TOPIC);

    // Topics with a retention of their own show that broker 2 has checked all logs since.
    for topic in ["expires-first", "expires-second"] {
        let created =
            Admin::new(&bootstrap).create_placed(topic, &[&[2]], &[("retention.ms", "1000")]);
        created.expect("a new topic is created");
        write_old_records(&bootstrap, topic);
        log_says(&mut cluster, 2, &format!("{topic}-0: retention moves the start of the log"));
    }

    has(&bootstrap, TOPIC, 0..20);
}

#[test]
fn broker_without_security_is_refused() {
    let mut cluster = ManualCluster::new(2, &[]);
    let (voters, member) = (cluster.voters(&[1]), cluster.peer_address(1));
    secured::start(&mut cluster, 1, &["--voters", &voters]);

    cluster.start(2, &["--join", &member]);
    log_says(&mut cluster, 2, "would protect less than the cluster");
    assert!(cluster.log(2).contains("authorizer.class.name"), "{}", cluster.log(2));

    let on_both = ["topic", "create", TOPIC, "--replication-factor=2"];
    assert_ne!(as_user(&cluster, "admin", &on_both).code, 0);
    assert_eq!(cluster.view(2), None, "a client without a login gets an answer");

    cluster.process(2).kill();
    secured::start(&mut cluster, 2, &["--join", &member]);
    until("broker 2 gets a replica", PATIENCE, || as_user(&cluster, "admin", &on_both).code == 0);
}

fn write_old_records(bootstrap: &str, topic: &str) {
    let stamp = Some(now_ms() - MONTH_MS);
    let old: Vec<_> = records(0..20).into_iter().map(|record| Record { stamp, ..record }).collect();

    let deliveries = send_all(bootstrap, topic, &[("enable.idempotence", "true")], &old);
    assert!(deliveries.iter().all(Result::is_ok), "{deliveries:?}");
}
