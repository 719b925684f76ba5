//! A disk that is full, nearly full, or dead.

use quipu_protocol::ids::{LaneId, WriteSequence};
use quipu_protocol::wire::messages::delete_records as dr;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::{Input, Note};
use quipu_storage::ops::Stored;

use super::{Rig, batch, idempotent};

#[test]
fn append_on_a_full_disk_is_refused_and_the_log_continues() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    let log = rig.log("t", 0);
    let first = rig.produce("t", -1, idempotent(0, 0, "a"));
    assert_eq!(rig.produced(first).base_offset, 0);
    rig.prompt = false;
    let lost = rig.produce("t", -1, idempotent(0, 1, "b"));
    let behind = rig.produce("t", -1, idempotent(0, 2, "c"));
    rig.complete(&[log]);
    for to in [lost, behind] {
        let refused = rig.produced(to);
        assert_eq!((refused.error_code, refused.base_offset), (ErrorCode::KAFKA_STORAGE_ERROR, -1));
        assert!(refused.error_message.unwrap().contains("No space left"));
    }
    rig.prompt = true;
    rig.complete(&[]);
    let again = rig.produce("t", -1, idempotent(0, 1, "b"));
    assert_eq!(
        rig.produced(again).base_offset,
        1,
        "the offset is given out again, the sequence is not remembered"
    );
}

#[test]
fn nearly_full_disk_refuses_only_produce_requests() {
    let mut rig = Rig::new(&[("quipu.disk.reserve.bytes", "1000000")]);
    rig.create("t", 1, &[]);
    let kept = rig.produce("t", -1, batch(&["a"]));
    assert_eq!(rig.produced(kept).error_code, ErrorCode::NONE);
    rig.free_bytes = 999_999;
    rig.create("other", 1, &[]);
    let refused = rig.produce("t", -1, batch(&["b"]));
    let refused = rig.produced(refused);
    assert_eq!(refused.error_code, ErrorCode::KAFKA_STORAGE_ERROR);
    assert!(
        refused.error_code.retriable() && refused.error_message.unwrap().contains("nearly full")
    );
    assert!(
        rig.notes.iter().any(|n| matches!(n, Note::Warn(text) if text.contains("nearly full")))
    );
    let request = rig.fetch_from("t", 0);
    assert!(matches!(rig.ask(request), quipu_protocol::wire::Response::Fetch(_)));
    rig.free_bytes = 2_000_000;
    rig.create("third", 1, &[]);
    let again = rig.produce("t", -1, batch(&["b"]));
    assert_eq!(rig.produced(again).error_code, ErrorCode::NONE, "recovers without a restart");
}

#[test]
fn deletion_waits_until_it_can_be_stored() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.produce("t", -1, batch(&["a", "b"]));
    rig.prompt = false;
    let mut asked = |kept| {
        let partitions = vec![dr::DeleteRecordsPartition { partition_index: 0, offset: 1 }];
        let topics = vec![dr::DeleteRecordsTopic { name: "t".into(), partitions }];
        let to = rig.send(dr::DeleteRecordsRequest { topics, timeout_ms: 1000 });
        let done = rig.queued.drain(..).map(|(mark, _)| mark).max().unwrap_or(WriteSequence(0));
        let free_bytes = 1 << 40;
        let total_bytes = 1 << 40;
        let stored = Stored {
            done,
            failed: Vec::new(),
            kept,
            more: false,
            set_aside: None,
            lacks_placements: false,
            truncated: Vec::new(),
            replaced: Vec::new(),
            free_bytes,
            total_bytes,
        };
        rig.step(Input::Stored { lane: LaneId(0), result: Ok(stored) });
        let Some(Response::DeleteRecords(r)) = rig.replies.remove(&to) else { panic!("no answer") };
        (r.topics[0].partitions[0].error_code, r.topics[0].partitions[0].low_watermark)
    };
    assert_eq!(asked(false), (ErrorCode::KAFKA_STORAGE_ERROR, -1));
    assert_eq!(asked(true), (ErrorCode::NONE, 1), "asked again, with room");
}

#[test]
fn nothing_is_acknowledged_after_a_sync_error() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.prompt = false;
    let to = rig.produce("t", 1, batch(&["a"]));
    rig.step(Input::Stored {
        lane: LaneId(0),
        result: Err(super::io_error("sync of t-0: Input/output error")),
    });
    assert_eq!(rig.produced(to).error_code, ErrorCode::KAFKA_STORAGE_ERROR);
    assert!(rig.broker.status().dead.unwrap().contains("Input/output error"));
    rig.produce("t", 1, batch(&["b"]));
    assert!(rig.closed[0].contains("cannot serve"));
}

#[test]
fn offline_log_fails_its_waiting_requests_only() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.create("u", 1, &[]);
    let log = rig.log("t", 0);
    rig.prompt = false;
    let lost = rig.produce("t", 1, batch(&["a"]));
    let kept = rig.produce("u", 1, batch(&["b"]));
    rig.fail(log);
    assert_eq!(rig.produced(lost).error_code, ErrorCode::KAFKA_STORAGE_ERROR);
    assert_eq!(rig.produced(kept).error_code, ErrorCode::NONE);
    assert_eq!(rig.broker.status().offline, [(log, "00.log is shorter than it was".to_string())]);
}
