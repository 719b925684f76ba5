//! Tests of the commands that write, read and delete records, and of their warnings.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::broker::{Broker, quipu};

/// Runs a command that must succeed. Returns its standard output and its standard error.
fn both(broker: &Broker, line: &str) -> (String, String) {
    let output = broker.run_with(&words(line), "");
    assert!(output.status.success(), "{line}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn json_of(broker: &Broker, line: &str) -> Value {
    serde_json::from_str(&both(broker, &format!("{line} --format json")).0).unwrap()
}

/// Returns a broker whose topic `t` has the records a, b and c, of 1, 2 and 3 January 2020, 00:00
/// UTC.
fn broker_with_three_days() -> Broker {
    let broker = Broker::start();
    broker.said(&words("topic create t -c retention.ms=-1"));

    let line = |(day, payload): (i64, &str)| {
        format!("{}\n", json!({"ts": 1_577_836_800_000 + day * 86_400_000, "payload": payload}))
    };
    let lines: String = (0..).zip(["a", "b", "c"]).map(line).collect();
    broker.said_with(&words("produce t --json"), &lines);
    broker
}

#[test]
fn records_are_chosen_by_time() {
    let broker = broker_with_three_days();
    for (flags, expected) in [
        ("-e --from 2020-01-02", "b\nc\n"),
        ("-e --from 2020-01-02T00:30+01:00", "b\nc\n"),
        ("-e --from -2h", ""),
        ("--from @20200102 --until 2020-01-03", "b\n"),
        ("--until -2h", "a\nb\nc\n"),
        ("-g g --until 2020-01-02", "a\n"),
        ("-g g -c 1 -f %d", "2020-01-02T00:00:00.000Z"),
    ] {
        assert_eq!(both(&broker, &format!("consume t {flags}")).0, expected, "{flags}");
    }
}

#[test]
fn position_beyond_the_end_does_not_rewind() {
    let broker = broker_with_three_days();
    let (records, warning) = both(&broker, "consume t -e -o 500");
    assert!(records.is_empty() && warning.contains("beyond the end"), "{records}{warning}");

    let reset = json_of(&broker, "group reset-offsets g -t t --to @20991226");
    assert_eq!(reset["partitions"][0]["to"], 3);
    assert!(both(&broker, "group reset-offsets g -t t --to @2099").1.contains("1970-01-01"));
}

#[test]
fn records_are_deleted_before_a_position() {
    let broker = broker_with_three_days();
    let rest = || both(&broker, "consume t -e").0;

    for (before, reason) in [("4", "ends at offset 3"), ("2999-01-01", "in the future")] {
        let printed = broker.complained(&["topic", "delete-records", "t", "--before", before]);
        assert!(printed.contains(reason), "{printed}");
    }
    both(&broker, "topic delete-records t --before end --dry-run");
    assert_eq!(rest(), "a\nb\nc\n");

    for (before, kept) in [("1", "b\nc\n"), ("0", "b\nc\n"), ("2020-01-03", "c\n"), ("end", "")] {
        both(&broker, &format!("topic delete-records t --before {before}"));
        assert_eq!(rest(), kept, "{before}");
    }
}

#[test]
fn deletion_by_time_takes_no_record_of_unknown_age() {
    const OLD: i64 = 1_577_836_800_000;
    const NEW: i64 = 1_700_000_000_000;
    const SECONDS: i64 = NEW / 1_000;
    let broker = Broker::start();

    for (topic, timestamps, kept) in [
        ("seconds", &[SECONDS, SECONDS][..], Err(2)),
        ("repaired", &[OLD, SECONDS, NEW], Err(3)),
        ("unordered", &[OLD, NEW, OLD], Ok(2)),
        ("old", &[SECONDS, OLD], Ok(0)),
    ] {
        let lines =
            timestamps.iter().map(|ts| format!("{}\n", json!({ "ts": ts, "payload": "a" })));
        broker.said(&["topic", "create", topic, "-c", "retention.ms=-1"]);
        broker.said_with(&["produce", topic, "--json"], &String::from_iter(lines));

        let deletion =
            broker.run_with(&["topic", "delete-records", topic, "--before", "2021-01-01"], "");
        let left = both(&broker, &format!("consume {topic} -e")).0.lines().count();
        assert_eq!(
            if deletion.status.success() { Ok(left) } else { Err(left) },
            kept,
            "{deletion:?}"
        );
    }
}

#[test]
fn json_is_read_back_without_losing_a_byte() {
    let broker = Broker::start();
    broker.said(&words("topic create t -p 2"));
    let records = [
        json!({
            "partition": 1,
            "ts": 5,
            "key_base64": "/w==",
            "payload_base64": "AP8K",
            "headers_base64": ["YQ==", "/g==", "Yg==", null],
        }),
        json!({
            "partition": 1,
            "ts": 6,
            "key": "",
            "payload": null,
            "headers": ["a", "1", "a", ""],
        }),
    ];
    let lines: String = records.iter().map(|record| format!("{record}\n")).collect();
    broker.said_with(&words("produce t --json --keep-partitions"), &lines);

    let printed = broker.said(&words("consume t -e --json"));
    assert_eq!(printed.lines().count(), records.len());
    for (line, record) in printed.lines().zip(&records) {
        let read: Value = serde_json::from_str(line).unwrap();
        for (name, value) in record.as_object().unwrap() {
            assert_eq!(read.get(name), Some(value), "{name} in {line}");
        }
    }

    let mistyped = broker.run_with(&words("produce t --json"), "{\"value\": \"a\"}\n");
    assert!(String::from_utf8_lossy(&mistyped.stderr).contains("neither payload"), "{mistyped:?}");
}

#[test]
fn input_and_formats_that_are_likely_mistakes_get_a_warning() {
    let broker = Broker::start();
    let warning = |line: &str, input: &str| {
        let output = broker.run_with(&words(line), input);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };

    let misnamed =
        warning("produce t --json", &"{\"Key\": \"a\", \"payload\": \"x\"}\n \n".repeat(2));
    assert_eq!(misnamed.matches("the field \"Key\" is ignored").count(), 1, "{misnamed}");
    assert_eq!(broker.said(&words("consume t -e")), "x\nx\n");

    assert!(warning("produce u -K ,", "tea;1,50\n").contains("a semicolon or a tab is in 1 key"));
    assert!(!warning("produce u -K ,", "tea,a;b\n").contains("warning"));
    assert!(warning("consume t -e -f json", "").contains("for JSON, use --json"));
}

#[test]
fn lines_arrive_in_order_up_to_the_first_invalid_one() {
    let broker = Broker::start();
    let lines: String = (0..30_000).map(|number| format!("{number}\n")).collect();
    let output =
        broker.run_with(&words("produce t --max-bytes 5"), &format!("{lines}too long\nx\n"));

    assert!(
        String::from_utf8_lossy(&output.stderr).contains("record 30001 is longer"),
        "{output:?}"
    );
    assert!(broker.said(&words("consume t -e")) == lines);

    let small_buffer = format!(
        "kafka kafka-console-producer --topic u --command-property buffer.memory=500 -b {}",
        broker.bootstrap
    );
    broker.said_with(&words(&small_buffer), &"a\n".repeat(100));
    assert_eq!(broker.said(&words("consume u -e")), "a\n".repeat(100));
}

#[test]
fn line_is_written_while_the_next_is_incomplete() {
    let broker = Broker::start();
    broker.said(&words("topic create t"));
    let mut command = quipu();
    command.args(["produce", "t", "-b", &broker.bootstrap]).stdin(Stdio::piped());
    let mut producer = command.spawn().unwrap();

    producer.stdin.as_ref().unwrap().write_all(b"a\nb\nc").unwrap();
    assert_eq!(broker.said(&words("consume t -c 2")), "a\nb\n");
    assert!(producer.wait().unwrap().success());
}

#[test]
fn member_leaves_its_group_at_sigterm() {
    let broker = broker_with_three_days();
    for flag in ["--group", "--share"] {
        let group = &flag[2..];
        let arguments = ["consume", "t", flag, group, "-b", &broker.bootstrap];
        let mut member = quipu().args(arguments).spawn().unwrap();
        let mut lines = BufReader::new(member.stdout.take().unwrap()).lines();
        assert_eq!(lines.nth(2).unwrap().unwrap(), "c");

        kill_process(Pid::from_child(&member), Signal::TERM).unwrap();
        assert!(member.wait().unwrap().success());
        assert_eq!(json_of(&broker, &format!("group describe {group}"))["members"], json!([]));
    }

    broker.said(&words("txn list"));
    assert!(broker.said(&words("cluster health")).starts_with("healthy"));
}

#[test]
fn unusable_topic_is_explained() {
    let broker = Broker::start_with("auto.create.topics.enable=false");
    for (topic, remedy) in [("orders", "`quipu topic create orders`"), ("my orders", "1 to 249")] {
        let output = broker.run_with(&["produce", topic, "--timeout", "2"], "a\n");
        assert!(String::from_utf8_lossy(&output.stderr).contains(remedy), "{output:?}");
    }

    assert!(broker.complained(&words("consume orders -g g -e")).contains("does not exist"));
}

#[test]
fn flags_without_effect_get_a_warning() {
    let broker = broker_with_three_days();
    broker.said(&words("consume t -g g -e"));

    for (line, warning) in [
        ("consume t -g g -e --from-beginning", "--from has no effect"),
        ("consume t -e -f %s --format json", "--format json has no effect"),
        ("produce t -p 0 --round-robin", "--round-robin has no effect"),
        ("topic create t --if-not-exists -p 2", "with 1 partition"),
        ("topic create t --if-not-exists -c retention.ms=1", "retention.ms has no effect"),
        ("topic alter t -x retention.mss", "did you mean 'retention.ms'"),
        ("topic alter t -x segment.ms", "it is not set for t"),
    ] {
        let (_, printed) = both(&broker, line);
        assert!(printed.contains(warning), "{line}: {printed}");
    }

    assert_eq!(both(&broker, "topic alter t -x segment.ms").0, "topic t is unchanged\n");
    assert_eq!(both(&broker, "topic create t --if-not-exists -p 1 -c retention.ms=-1").1, "");
}

#[test]
fn total_lag_and_sizes_are_shown() {
    let broker = Broker::start();
    broker.said(&words("topic create t -p 2"));
    broker.said_with(&words("produce t --round-robin"), &"a record\n".repeat(10));
    broker.said(&words("group reset-offsets g -t t --to 2"));
    assert_eq!(json_of(&broker, "group describe g")["total_lag"], 6);

    let described = &json_of(&broker, "topic describe t")[0];
    let sizes = [0, 1].map(|index| described["partitions"][index]["size_bytes"].as_i64().unwrap());
    assert!(sizes.iter().all(|size| (100..1000).contains(size)), "{described}");
    assert_eq!(described["size_bytes"], sizes[0] + sizes[1]);
    assert_eq!(json_of(&broker, "topic list --sizes")[0]["size_bytes"], described["size_bytes"]);
}

#[test]
fn group_configs_are_set_shown_and_deleted() {
    let broker = Broker::start();
    let script = format!("kafka kafka-configs --describe --group w -b {}", broker.bootstrap);

    broker.said(&words("group config w -c share.auto.offset.reset=earliest"));
    let set = json!({"name": "share.auto.offset.reset", "value": "earliest", "set": true});
    assert!(json_of(&broker, "group config w").as_array().unwrap().contains(&set));
    assert!(broker.said(&words(&script)).contains("share.auto.offset.reset=earliest"));

    broker.said(&words("group config w -x share.auto.offset.reset"));
    assert_eq!(broker.said(&words(&script)), "Dynamic configs for group w are:\n");
}

#[test]
#[ignore = "needs script of util-linux, for a terminal"]
fn deleting_an_internal_topic_asks_on_a_terminal() {
    let broker = broker_with_three_days();
    broker.said(&words("consume t -g g -e"));

    let delete = |topic: &str, answer: &[u8]| {
        let line = format!(
            "'{}' topic delete {topic} -b {}",
            env!("CARGO_BIN_EXE_quipu"),
            broker.bootstrap
        );
        let mut command = std::process::Command::new("script");
        command.args(["-qec", &line, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());

        let terminal = command.spawn().unwrap();
        terminal.stdin.as_ref().unwrap().write_all(answer).unwrap();
        String::from_utf8(terminal.wait_with_output().unwrap().stdout).unwrap()
    };

    assert!(delete("__consumer_offsets", b"n\n").contains("nothing was deleted"));
    assert_eq!(json_of(&broker, "group describe g")["total_lag"], 0);
    assert!(delete("t", b"").contains("deleted topic t"));
    assert!(!delete("__consumer_offsets", b"y\n").contains("nothing was deleted"));
}

#[test]
fn surprising_effects_are_named() {
    let broker = broker_with_three_days();
    let notes = |line: &str| both(&broker, line).1;

    let produced = broker.run_with(&words("produce ordres"), "a\n");
    assert!(String::from_utf8_lossy(&produced.stderr).contains("did not exist, and was created"));

    assert!(notes("group reset-offsets g -t t --to 1").contains("does not exist yet"));
    assert!(notes("group reset-offsets g -t t --to 2999-01-01").contains("lies in the future"));
    assert_eq!(notes("group describe g"), "");

    broker.said(&words("topic alter t -p 2"));
    broker.said_with(&words("produce t -p 1"), "d\n");
    assert!(notes("group describe g").contains("what has no committed offset: t-1"));

    assert!(notes("topic alter t -c flush.ms=1").contains("flush.ms has no effect"));
    let misspelt = "kafka kafka-configs --broker 1 --alter --add-config log.retension.ms=1000";
    let misspelt = format!("{misspelt} --bootstrap-server {}", broker.bootstrap);
    assert!(notes(&misspelt).contains("'log.retention.ms'"));

    assert!(notes("topic delete __consumer_offsets").contains("keeps the offsets of groups"));
}

#[test]
fn dry_run_promises_nothing_that_is_refused() {
    let broker = broker_with_three_days();
    broker.said(&words("topic create keys -c cleanup.policy=compact"));
    broker.said(&words("group reset-offsets g -t t --to 1"));

    for (line, reason) in [
        ("topic delete-records keys --before end --dry-run", "has cleanup.policy=compact"),
        ("topic alter __consumer_offsets -p 99 --dry-run", "is internal"),
        ("cluster unregister 1", "no other replica has all committed records"),
    ] {
        let said = broker.complained(&words(line));
        assert!(said.contains(reason), "{line}: {said}");
    }
}

#[test]
fn filter_prints_only_matching_records() {
    let broker = Broker::start();
    broker.said(&words("topic create t"));
    broker.said_with(&words("produce t"), "{\"n\":1}\nplain\n{\"n\":2}\n{\"n\":3}\n");

    let (records, notes) = both(&broker, "consume t -e --filter n>1");
    assert_eq!(records, "{\"n\":2}\n{\"n\":3}\n");
    assert!(notes.contains("offset 1: --filter finds no fields"), "{notes}");

    assert_eq!(both(&broker, "consume t --count 1 --filter n>1").0, "{\"n\":2}\n");
    let wrong = broker.run_with(&words("consume t -e --filter n>"), "");
    assert!(String::from_utf8_lossy(&wrong.stderr).contains("expected a value"));
}
