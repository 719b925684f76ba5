//! Tests of the commands that talk to a cluster, as processes with a broker for each test.

mod records;
mod restore;

use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;

use crate::broker::{Broker, quipu};

/// Returns a socket that is bound but does not listen, and its address.
fn refusing_address() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

#[test]
fn topic_is_created_described_and_deleted() {
    let broker = Broker::start();
    let made = broker.said(&["topic", "create", "orders", "-p", "3", "-c", "retention.ms=60000"]);
    assert_eq!(made, "created topic orders: 3 partitions, replication factor 1\n");
    assert!(broker.complained(&["topic", "create", "orders"]).contains("TOPIC_ALREADY_EXISTS"));
    assert!(
        broker.said(&["topic", "create", "orders", "--if-not-exists"]).contains("exists already")
    );
    assert!(
        broker.complained(&["topic", "create", "x", "-c", "retention.m=1"]).contains("retention.m")
    );
    let described = broker.said(&["topic", "describe", "orders"]);
    assert!(
        described.contains("retention.ms=60000") && described.lines().count() == 6,
        "{described}"
    );
    assert_eq!(broker.said(&["topic", "delete", "orders"]), "deleted topic orders\n");
    assert!(broker.complained(&["topic", "describe", "orders"]).contains("does not exist"));
    assert_eq!(broker.said(&["topic", "list", "--format", "json"]), "[]\n");
}

#[test]
fn topic_is_altered_completely_or_not_at_all() {
    let broker = Broker::start();
    broker.said(&["topic", "create", "t", "-c", "retention.ms=60000"]);
    let alter = |more: &[&'static str]| [&["topic", "alter", "t"], more].concat();
    let all = alter(&["-p", "3", "-c", "segment.ms=70000", "--delete-config", "retention.ms"]);
    assert!(broker.said(&[&all[..], &["--dry-run"]].concat()).contains("this was a dry run"));
    assert!(broker.said(&["topic", "describe", "t"]).contains("retention.ms=60000"));
    assert!(broker.said(&all).contains("3 partitions instead of 1"));
    let described = broker.said(&["topic", "describe", "t"]);
    assert!(
        described.contains("3 partitions") && described.contains("segment.ms=70000"),
        "{described}"
    );
    assert!(!described.contains("retention.ms"), "{described}");
    for (half_wrong, why) in [
        (&["-p", "2", "-c", "segment.ms=80000"][..], "INVALID_PARTITIONS"),
        (&["-p", "4", "-c", "segment.m=1"], "segment.ms"),
    ] {
        let printed = broker.complained(&alter(half_wrong));
        assert!(printed.contains(why), "{printed}");
        assert_eq!(
            broker.said(&["topic", "describe", "t"]),
            described,
            "{half_wrong:?} changed something"
        );
    }
    assert!(
        broker
            .complained(&["topic", "alter", "nope", "-p", "2"])
            .contains("topic nope does not exist")
    );
    assert!(broker.complained(&["topic", "alter", "t"]).contains("--partitions"));
}

#[test]
fn produce_splits_keys_like_kcat() {
    let broker = Broker::start();
    for separator in ["\\t", "\t", "\\x09"] {
        broker.said_with(&["produce", "-t", "t", "-K", separator], "k\tv\tw\n");
    }
    assert_eq!(
        broker.said(&["consume", "--topic", "t", "-e", "-f", "%k=%s;"]),
        "k=v\tw;".repeat(3)
    );
    let of_a_spreadsheet = "k\t\"{\"\"a\"\": 1}\"\r\n";
    let warned = broker.run_with(&["produce", "u", "-K", "\\t"], of_a_spreadsheet);
    assert!(
        String::from_utf8_lossy(&warned.stderr).contains("--quoted removes them"),
        "{warned:?}"
    );
    broker.said_with(&["produce", "u", "-K", "\\t", "--quoted"], of_a_spreadsheet);
    assert_eq!(broker.said(&["consume", "u", "-e", "-o", "1"]), "{\"a\": 1}\n");
}

#[test]
fn produced_records_are_consumed_with_keys_and_headers() {
    let broker = Broker::start();
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let wrote = broker.said_with(
            &["produce", codec, "-K", ":", "-H", "from=test", "-z", codec, "--format", "json"],
            "k1:one\nk2:two\nno key\n",
        );
        assert!(wrote.contains("\"written\":3"), "{wrote}");
        let shown = broker.said(&["consume", codec, "-e", "-f", "%o %k=%s %h\\n"]);
        assert_eq!(shown, "0 k1=one from=test\n1 k2=two from=test\n2 =no key from=test\n");
    }
    let last = broker.said(&["consume", "zstd", "-e", "-o", "-1", "--format", "json"]);
    assert!(last.contains("\"payload\":\"no key\"") && last.lines().count() == 1, "{last}");
    assert_eq!(broker.said(&["consume", "zstd", "-c", "1", "-o", "1"]), "two\n");
}

#[test]
fn consume_ends_when_its_reader_has_gone() {
    let broker = Broker::start();
    broker.said_with(&["produce", "t"], "a\nb\n");
    let mut child = quipu().args(["consume", "t", "-b", &broker.bootstrap]).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "a");
    drop(lines);
    assert!(child.wait().unwrap().success());
}

#[test]
fn disk_below_its_reserve_is_unhealthy() {
    let broker = Broker::start_with("quipu.disk.reserve.bytes=900000000000000000");
    for command in [&["cluster", "health"][..], &["doctor"]] {
        let output = broker.run_with(command, "");
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(
            printed.contains("the disk of broker 1 is too full")
                && printed.contains("quipu.disk.reserve.bytes"),
            "{printed}"
        );
        assert!(!output.status.success(), "{command:?}");
    }
}

#[test]
fn damaged_record_is_reported() {
    let broker = Broker::start_with("quipu.hot.tail.bytes=0");
    broker.said_with(&["produce", "t"], &"a record of some length\n".repeat(1_000));
    assert!(broker.said(&["cluster", "health"]).starts_with("healthy"));
    let mut logs = std::fs::read_dir(&broker.dir).unwrap().map(|entry| entry.unwrap().path());
    let log =
        logs.find(|path| path.file_name().unwrap().to_str().unwrap().starts_with("t-0-")).unwrap();
    let segment =
        std::fs::File::options().write(true).open(log.join("00000000000000000000.log")).unwrap();
    segment.write_all_at(b"damage", 1_000).unwrap();

    let mut reader = quipu().args(["consume", "t", "-b", &broker.bootstrap]).spawn().unwrap();
    let mut complaints = BufReader::new(reader.stderr.take().unwrap()).lines();
    let complaint = complaints.next().unwrap().unwrap();
    assert!(complaint.contains("t-0: KAFKA_STORAGE_ERROR; trying again"), "{complaint}");
    reader.kill().unwrap();
    reader.wait().unwrap();
    for command in [&["cluster", "health"][..], &["doctor"]] {
        let output = broker.run_with(command, "");
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(printed.contains("the disk of broker 1 has damaged records in t-0"), "{printed}");
        assert!(!output.status.success(), "{command:?}");
    }
}

#[test]
fn failed_output_is_an_error() {
    let broker = Broker::start();
    broker.said_with(&["produce", "t"], "a\nb\n");
    for args in [&["consume", "t", "-e"][..], &["topic", "list"]] {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let mut command = quipu();
        let ended =
            command.args(args).args(["-b", &broker.bootstrap]).stdout(full).output().unwrap();
        let printed = String::from_utf8_lossy(&ended.stderr).into_owned();
        assert!(printed.contains("cannot write: No space left on device"), "{args:?}: {printed}");
        assert_eq!(ended.status.code(), Some(1), "{args:?}");
    }
}

#[test]
fn produce_with_acks_0_delivers_all_records() {
    let broker = Broker::start();
    broker.said(&["topic", "create", "t"]);
    let lines: String = (0..1000).map(|i| format!("{i}\n")).collect();
    broker.said_with(&["produce", "t", "--acks", "0"], &lines);
    assert_eq!(broker.said(&["consume", "t", "-e"]), lines);
}

#[test]
fn group_resumes_at_committed_and_reset_offsets() {
    let broker = Broker::start();
    broker.said(&["topic", "create", "t"]);
    broker.said_with(&["produce", "t"], "a\nb\nc\nd\n");
    assert_eq!(broker.said(&["consume", "t", "-g", "g", "-c", "3"]), "a\nb\nc\n");
    let described = broker.said(&["group", "describe", "g"]);
    let row = described.lines().last().unwrap().split_whitespace().collect::<Vec<_>>();
    assert_eq!(row[..5], ["t", "0", "3", "4", "1"], "{described}");
    assert_eq!(broker.said(&["consume", "t", "-g", "g", "-e"]), "d\n");

    let reset = ["group", "reset-offsets", "g", "--topic", "t", "--to", "2"];
    let dry = broker.said(&[&reset[..], &["--dry-run"]].concat());
    assert!(dry.contains("dry run"), "{dry}");
    assert_eq!(broker.said(&["consume", "t", "-g", "g", "-e"]), "", "a dry run changes nothing");
    broker.said(&reset);
    assert_eq!(broker.said(&["consume", "t", "-g", "g", "-e"]), "c\nd\n");
    assert!(broker.said(&["group", "list"]).contains("Empty"));
    assert_eq!(broker.said(&["group", "delete", "g"]), "deleted group g\n");
    assert!(broker.complained(&["group", "describe", "g"]).contains("group g does not exist"));
}

#[test]
fn offsets_are_reset_by_shift_and_from_a_file() {
    let broker = Broker::start();
    broker.said(&["topic", "create", "t"]);
    broker.said_with(&["produce", "t"], "a\nb\nc\nd\n");
    let rest = || broker.said(&["consume", "t", "-g", "g", "-e"]);
    let directory = tempfile::tempdir().unwrap();
    let file = format!("{}/offsets.csv", directory.path().display());
    let from_file = ["group", "reset-offsets", "g", "--from-file", &file];
    let of_powershell = "\u{feff}\"Topic\";\"Partition\";\"Offset\"\r\n\"t\";\"0\";\"1\"\r\n";
    let utf16: Vec<u8> = of_powershell.encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(&file, utf16).unwrap();
    broker.said(&from_file);
    assert_eq!(rest(), "b\nc\nd\n");
    broker.said(&["group", "reset-offsets", "g", "-t", "t", "--shift-by", "-1"]);
    assert_eq!(rest(), "d\n");
    for (text, error) in [("t,0,0\nt;1", "line 2"), ("t,0,0\nu,0,0", "topic u does not exist")] {
        std::fs::write(&file, text).unwrap();
        assert!(broker.complained(&from_file).contains(error));
    }
    assert_eq!(rest(), "", "a file with a mistake changes nothing");
}

#[test]
fn failed_commands_print_a_reason_and_return_an_error_code() {
    let broker = Broker::start();
    broker.said(&["topic", "create", "t"]);
    assert!(broker.complained(&["consume", "nope", "-e"]).contains("topic nope does not exist"));
    assert!(broker.complained(&["consume", "t", "-p", "7"]).contains("there is no partition 7"));
    assert!(broker.complained(&["consume", "t", "-g", "g", "-o", "5"]).contains("reset-offsets"));
    let (_socket, address) = refusing_address();
    let unreachable = broker.complained(&["topic", "list", "-b", &address, "--timeout", "0.5"]);
    assert!(unreachable.contains(&format!("{address}: connection refused")), "{unreachable}");

    let without_timeout = broker.complained(&["produce", "t", "-b", &address]);
    assert!(without_timeout.contains("--timeout waits for a broker"), "{without_timeout}");
    assert!(!unreachable.contains("--timeout waits"), "{unreachable}");
}

#[test]
fn cluster_describe_and_health_work() {
    let broker = Broker::start();
    broker.said(&["topic", "create", "t", "-p", "2"]);
    let info = broker.said(&["cluster", "info"]);
    for part in ["active controller  1\n", "leader 1 in epoch", &broker.bootstrap, "active"] {
        assert!(info.contains(part), "{part} is not in\n{info}");
    }
    let printed: serde_json::Value =
        serde_json::from_str(&broker.said(&["cluster", "info", "--format", "json"])).unwrap();
    assert!(
        info.starts_with(&format!(
            "cluster id         {}\n",
            printed["cluster_id"].as_str().unwrap()
        ))
    );
    assert_eq!(
        (&printed["active_controller"], &printed["brokers"][0]["fenced"]),
        (&1.into(), &false.into())
    );
    let me = &printed["quorum"]["replicas"][0];
    assert_eq!(
        (&me["role"], &me["lag"], &printed["quorum"]["leader"]),
        (&"leader".into(), &0.into(), &1.into())
    );
    assert_eq!(me["listeners"][0], format!("PLAINTEXT://{}", broker.bootstrap));
    assert!(
        me["end_offset"].as_i64().unwrap() > 0
            && me["end_offset"] == printed["quorum"]["high_watermark"]
    );

    assert_eq!(broker.said(&["cluster", "health"]), "healthy: 1 broker, 2 partitions\n");
    broker.said(&["topic", "create", "few", "-c", "min.insync.replicas=2"]);
    let output = broker.run_with(&["cluster", "health", "--format", "json"], "");
    let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &printed["healthy"]), (Some(3), &false.into()), "{printed}");
    let problem = &printed["problems"][0];
    assert_eq!(
        (&problem["kind"], &problem["partitions"][0]["topic"]),
        (&"under_min_isr".into(), &"few".into())
    );
    let (_socket, address) = refusing_address();
    let nobody = broker.run_with(&["cluster", "health", "-b", &address, "--timeout", "0.5"], "");
    let why = String::from_utf8(nobody.stderr).unwrap();
    assert_eq!((nobody.status.code(), nobody.stdout.len()), (Some(1), 0), "{why}");
    assert!(
        why.contains(&format!("{address}: connection refused")) && why.contains("--bootstrap"),
        "{why}"
    );
}

#[test]
fn doctor_reports_an_unreachable_broker() {
    let broker = Broker::start();
    let healthy = broker.said(&["doctor"]);
    assert!(healthy.contains("cluster id") && healthy.contains("round trip"), "{healthy}");
    assert!(!healthy.contains("FAIL"), "{healthy}");
    let (_socket, address) = refusing_address();
    let output = broker.run_with(&["doctor", "-b", &address, "--format", "json"], "");
    let found = String::from_utf8(output.stdout).unwrap();
    assert!(
        !output.status.success() && found.contains("\"ok\":false") && found.contains("listeners"),
        "{found}"
    );
}

#[test]
fn workers_of_a_share_group_take_each_record_once() {
    let broker = Broker::start();
    broker.said_with(&["produce", "jobs"], "1\n2\n3\n4\n5\n6\n7\n8\n9\n");
    let work = |until: &str| broker.said(&["consume", "jobs", "--share", "workers", until]);
    assert_eq!(
        ["-c1"; 6].map(work).concat(),
        "1\n2\n3\n4\n5\n6\n",
        "more workers than a record has deliveries"
    );
    let described = broker.said(&["group", "describe", "workers", "--format", "json"]);
    assert!(
        described.contains(r#""committed":6"#) && described.contains(r#""lag":3"#),
        "{described}"
    );
    assert_eq!(["-e", "-e"].map(work), ["7\n8\n9\n", ""]);
    broker.said(&["group", "reset-offsets", "workers", "--topic", "jobs", "--to", "7"]);
    assert_eq!(work("-e"), "8\n9\n");
    assert!(broker.said(&["group", "describe", "workers", "--history"]).contains("joined"));
    broker.said(&["group", "delete", "workers"]);
    assert_eq!(work("-c1"), "1\n");
    broker.said(&["group", "reset-offsets", "readers", "--topic", "jobs", "--to", "0"]);
    assert!(
        broker
            .complained(&["consume", "jobs", "--share", "readers"])
            .contains("take another group.id")
    );
    assert!(
        broker.complained(&["consume", "nope", "--share", "workers"]).contains("does not exist")
    );
}
