//! Tests of Kafka's scripts, as processes with a broker for each test. The expected output is that
//! of Kafka 4.3.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use rustix::process::{Pid, Signal, kill_process};

use crate::broker::{Broker, quipu};

impl Broker {
    /// Returns the arguments of `quipu` for a script's command line, in which `@` stands for this
    /// broker.
    fn args<'a>(&'a self, line: &'a str) -> Vec<&'a str> {
        let expand = |word| {
            if word == "@" {
                vec!["--bootstrap-server", self.bootstrap.as_str()]
            } else {
                vec![word]
            }
        };
        std::iter::once("kafka").chain(line.split(' ').flat_map(expand)).collect()
    }

    fn script(&self, line: &str) -> String {
        self.said(&self.args(line))
    }

    fn topics(&self, flags: &str) -> String {
        self.script(&format!("kafka-topics.sh @ {flags}"))
    }

    fn groups(&self, flags: &str) -> String {
        self.script(&format!("kafka-consumer-groups @ {flags}"))
    }

    fn produce(&self, flags: &str, input: &str) {
        assert_eq!(
            self.said_with(&self.args(&format!("kafka-console-producer @ {flags}")), input),
            ""
        );
    }

    fn consume(&self, flags: &str) -> String {
        self.script(&format!("kafka-console-consumer @ {flags}"))
    }

    fn refuses(&self, line: &str, why: &str) {
        let printed = self.complained(&self.args(line));
        assert!(printed.contains(why), "{line}: {printed}");
    }

    fn spawn(&self, line: &str) -> Running {
        Running(quipu().args(self.args(line)).spawn().unwrap())
    }

    /// Writes a file that is deleted with the broker's directory, and returns its path.
    fn file(&self, text: &str) -> String {
        let path = self.dir.join("test.properties");
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }
}

/// A script that is killed when its test ends.
struct Running(Child);

impl Running {
    fn lines(&mut self) -> impl Iterator<Item = String> + use<> {
        BufReader::new(self.0.stdout.take().unwrap()).lines().map(Result::unwrap)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn last_row(table: &str) -> Vec<&str> {
    table.lines().last().unwrap().split_whitespace().collect()
}

#[test]
fn listed_scripts_run_under_their_names() {
    let said = |command: &mut Command| String::from_utf8(command.output().unwrap().stdout).unwrap();
    let names = said(quipu().args(["kafka", "--list"]));
    assert_eq!(names.lines().count(), 13);
    for name in names.lines() {
        for link in [name.to_string(), format!("bin/{name}.sh")] {
            assert!(
                said(quipu().arg0(&link).arg("--help")).contains(&format!("Usage: {name} ")),
                "{link}"
            );
        }
    }
    assert!(said(quipu().args(["kafka", "kafka-topics", "--help"])).contains("--if-not-exists"));
}

#[test]
fn topics_are_created_altered_and_deleted() {
    let broker = Broker::start();
    assert_eq!(
        broker.topics("--create --topic a1 --config retention.ms=5000"),
        "Created topic a1.\n"
    );
    assert_eq!(broker.topics("--create --topic a1 --if-not-exists"), "");
    let again = broker.run_with(&broker.args("kafka-topics @ --create --topic a1"), "");
    assert_eq!(again.status.code(), Some(1));
    assert!(
        again
            .stdout
            .starts_with(b"Error while executing topic command : Topic 'a1' already exists.")
    );
    broker.topics("--create --topic a2 --replica-assignment 1,1");
    broker.topics("-create -topic ba1");
    broker.topics("--alter --topic a. --partitions 3");
    let described = broker.topics("--describe --topic a1");
    assert!(described.contains("\tPartitionCount: 3\t") && described.contains("retention.ms=5000"));
    assert!(
        described
            .ends_with("\tPartition: 2\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: \n")
    );
    assert_eq!(broker.topics("--describe --under-replicated-partitions"), "");
    assert_eq!(broker.topics("--describe --topic a2 --at-min-isr-partitions").lines().count(), 3);
    broker.topics("--delete --topic a.*");
    assert_eq!(broker.topics("--list --exclude-internal"), "ba1\n");
    broker.topics("--delete --topic a1 --if-exists");
    broker.refuses("kafka-topics @ --describe --topic a1", "does not exist");
}

#[test]
fn keys_headers_and_nulls_survive_a_round_trip() {
    let broker = Broker::start();
    let parse =
        "--property parse.key=true --property key.separator=: --property parse.headers=true";
    broker.produce(
        &format!("--topic t {parse} --property null.marker=N --compression-codec"),
        "a:1,b:N\tk:v:w\nN\tN:N\n",
    );
    let print =
        "--property print.key=true --property print.headers=true --property print.offset=true";
    assert_eq!(
        broker.consume(&format!("--topic t --from-beginning --max-messages 2 {print}")),
        "Offset:0\ta:1,b:null\tk\tv:w\nOffset:1\tNO_HEADERS\tnull\tnull\n"
    );
    assert_eq!(broker.consume("--topic t --timeout-ms 200"), "", "it starts at the end");
    let keyless = broker.run_with(
        &broker.args("kafka-console-producer @ --topic t --property parse.key=true"),
        "v\n",
    );
    assert_eq!(keyless.status.code(), Some(1));
    assert_eq!(broker.script("kafka-get-offsets @ --topic t"), "t:0:2\n");
    assert_eq!(broker.script("kafka-get-offsets @ --topic-partitions t:0-1 --time -2"), "t:0:0\n");
}

#[test]
fn numbers_are_deserialized() {
    let broker = Broker::start();
    broker.produce("--topic t --producer-property acks=1", "\0\0\x01\0\n@\x04\0\0\0\0\0\0\n");
    let line = |offset: u8, kind: &str| {
        format!(
            "kafka-console-consumer @ --topic t --partition 0 --offset {offset} --max-messages 1 \
             --value-deserializer org.apache.kafka.common.serialization.{kind}Deserializer"
        )
    };
    assert_eq!(broker.script(&line(0, "Integer")), "256\n");
    assert_eq!(broker.script(&line(1, "Long")), "4612811918334230528\n");
    assert_eq!(broker.script(&line(1, "Double")), "2.5\n");
    broker.refuses(&line(0, "Long"), "needs 8 bytes");
}

#[test]
fn consumer_waits_for_its_topic() {
    let broker = Broker::start();
    let mut consumer = broker.spawn("kafka-console-consumer @ --include la.* --timeout-ms 60000");
    let mut warnings = BufReader::new(consumer.0.stderr.take().unwrap()).lines();
    assert!(warnings.next().unwrap().unwrap().contains("waiting"));
    broker.produce("--topic late", "a\n");
    assert_eq!(consumer.lines().next().unwrap(), "a");
}

#[test]
fn active_group_is_protected_and_commits_when_terminated() {
    let broker = Broker::start();
    broker.produce("--topic t", "a\n");
    let mut consumer = broker
        .spawn("kafka-console-consumer @ --topic t --group g --from-beginning --timeout-ms 60000");
    let mut lines = consumer.lines();
    assert_eq!(lines.next().unwrap(), "a");
    assert_eq!(
        last_row(&broker.groups("--describe --group g --members"))[3..],
        ["console-consumer", "1"]
    );
    assert_eq!(
        last_row(&broker.groups("--describe --group g --state"))[3..],
        ["range", "Stable", "1"]
    );
    assert!(broker.groups("--delete --group g").contains("GroupNotEmptyException"));
    assert!(
        broker
            .groups("--reset-offsets --group g --topic t --to-earliest --execute")
            .contains("inactive")
    );
    kill_process(Pid::from_child(&consumer.0), Signal::TERM).unwrap();
    assert_eq!(consumer.0.wait().unwrap().code(), Some(143));
    assert_eq!(
        last_row(&broker.groups("--describe --all-groups")),
        ["g", "t", "0", "1", "1", "0", "-", "-", "-"]
    );
    assert_eq!(broker.groups("--list"), "g\n");
    assert!(broker.groups("--delete --group g").contains("('g') was successful"));
}

#[test]
fn offsets_are_reset_only_with_execute() {
    let broker = Broker::start();
    broker.produce("--topic t", "a\nb\nc\n");
    assert_eq!(broker.consume("--topic t --group g --from-beginning --max-messages 2"), "a\nb\n");
    for (flags, offset) in [
        ("--to-earliest", "0"),
        ("--to-latest --dry-run", "3"),
        ("--to-offset 9", "3"),
        ("--by-duration PT1H", "0"),
        ("--to-datetime 2999-01-01T00:00:00.000+01:00", "3"),
        ("--to-current", "2"),
        ("--shift-by -1 --execute", "1"),
    ] {
        let table = broker.groups(&format!("--reset-offsets --group g --all-topics {flags}"));
        assert_eq!(last_row(&table), ["g", "t", "0", offset], "{flags}");
    }
    assert_eq!(broker.consume("--topic t --group g --max-messages 1"), "b\n");
}

#[test]
fn configs_are_added_and_deleted() {
    let broker = Broker::start();
    broker.topics("--create --topic t");
    let configs = |flags: &str| broker.script(&format!("kafka-configs @ {flags}"));
    let added =
        configs("--topic t --alter --add-config cleanup.policy=[compact,delete],retention.ms=5");
    assert_eq!(added, "Completed updating config for topic t.\n");
    configs("--topic t --alter --delete-config retention.ms");
    let described = configs("--entity-type topics --entity-name t --describe");
    assert_eq!(last_row(&described)[..2], ["cleanup.policy=compact,delete", "sensitive=false"]);
    configs("--entity-type brokers --entity-default --alter --add-config log.retention.ms=7000");
    assert!(configs("--broker-defaults --describe").contains("  log.retention.ms=7000 "));
    assert_eq!(configs("--broker 1 --describe"), "Dynamic configs for broker 1 are:\n");
    assert!(configs("--topic t --describe --all").contains("  retention.ms=7000 "));
}

#[test]
fn health_checks_see_the_broker() {
    let broker = Broker::start();
    assert!(
        broker
            .script("kafka-broker-api-versions @")
            .contains("(id: 1 rack: null isFenced: false) -> (\n")
    );
    assert!(broker.script("kafka-cluster cluster-id @").starts_with("Cluster ID: "));
    assert!(
        broker
            .script("kafka-metadata-quorum @ describe --status")
            .contains("LeaderId:               1\n")
    );
    assert_eq!(
        last_row(&broker.script("kafka-metadata-quorum @ describe --replication"))[6],
        "Leader"
    );
    broker.script(&format!("cub kafka-ready -b {} 1 60", broker.bootstrap));
    broker.refuses(&format!("cub kafka-ready -b {} 2 0.2", broker.bootstrap), "Expected 2 brokers");
}

#[test]
fn quickstart_formats_and_starts_a_broker() {
    let broker = Broker::start();
    let file = broker.file(&format!(
        "log.dirs={}/second\nlisteners=PLAINTEXT://127.0.0.1:0\n",
        broker.dir.display()
    ));
    let id = broker.script("kafka-storage random-uuid");
    assert_eq!(id.trim().len(), 22);
    let formatted =
        broker.script(&format!("kafka-storage format --standalone -t {} -c {file}", id.trim()));
    assert!(formatted.contains("needs no formatting"));
    let mut second = broker.spawn(&format!("kafka-server-start.sh {file} --override node.id=7"));
    let mut banner = second.lines();
    let address =
        banner.find_map(|line| Some(line.strip_prefix("listening")?.trim().to_string())).unwrap();
    broker.script(&format!("cub kafka-ready -b {address} 1 60"));
    assert!(
        broker
            .script(&format!("kafka-broker-api-versions --bootstrap-server {address}"))
            .contains("id: 7")
    );
}

#[test]
fn variable_may_name_the_bootstrap_server() {
    let broker = Broker::start();
    broker.topics("--create --topic orders");

    let mut list = quipu();
    list.args(["kafka", "kafka-topics", "--list"]).env("QUIPU_BOOTSTRAP", &broker.bootstrap);

    assert_eq!(list.output().unwrap().stdout, b"orders\n");
}

#[test]
fn unsupported_flags_and_properties_are_refused() {
    let broker = Broker::start();
    let sasl = broker.file("security.protocol=SASL_SSL\n");
    for (line, why) in [
        (format!("kafka-topics @ --list --command-config {sasl}").as_str(), "use PLAIN"),
        ("kafka-topics --list --zookeeper zk", "--bootstrap-server"),
        ("kafka-topics @ --delete --topic t --unavailable-partitions", "cannot be used with"),
        ("kafka-topics @ --alter --topic t --config a=b", "kafka-configs"),
        ("kafka-consumer-groups @ --delete --group g --dry-run", "cannot be used with"),
        ("kafka-consumer-groups @ --delete --group g --topic t", "cannot be used with"),
        ("kafka-consumer-groups @ --reset-offsets --group g --topic t", "--to-earliest"),
        ("kafka-consumer-groups @ --delete-offsets", "does not support '--delete-offsets'"),
        ("kafka-configs @ --alter --entity-type topics --add-config a=b", "--entity-name"),
        (
            "kafka-console-producer @ --topic t --producer-property transactional.id=x",
            "transactional.id",
        ),
        ("kafka-console-consumer @ --topic t --property print.keys=true", "print.keys"),
        ("kafka-server-start -daemon file", "-daemon is not supported"),
        ("kafka-dump-log", "quipu kafka --list"),
    ] {
        broker.refuses(line, why);
    }
}
