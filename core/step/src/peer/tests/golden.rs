//! The bytes of every kind of message, pinned: a change here needs a new protocol version (see
//! [`crate::peer`]).

use quipu_base::balancer::plan::DiskUsage;
use quipu_base::caller::FormerUser;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::messages::{
    FetchResult, Incarnation, PartitionAnswer, ReplicaAnswer, ReplicaFetch, Window,
};
use quipu_metadata::cluster::compaction_watermarks::CompactedLog;
use quipu_metadata::cluster::log_comparison::{Condition, LogReport};
use quipu_metadata::quorum::recovery_messages::{NodeState, RecoveryMessage};
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::{Instant, Timestamp};

use super::{every_kind, joined, rest};
use crate::peer::frame::decode;
use crate::peer::message::{
    Carried, ForwardId, FromController, HandOver, Origin, PeerMessage, RequestId, ToController,
    TopicShape, UsageReport,
};
use crate::peer::request_details::RequestDetails;
use crate::share::snapshot::{Progress, Reason, ShareStateRequest, Snapshot, Span, Verdict};
use quipu_metadata::cluster::unassigned_logs::{Confirmation, Question};

const BYTES: [(&str, &str); 12] = [
    ("vote", "000000200000001c0000ac020a000001060707070707070707070707070707070708d00f"),
    ("begin", "0000000b000000070000ac020a0001"),
    ("end", "0000000e0000000a0000ac020a0002020402"),
    ("fetch", "000000210000001d0000ac020a0003060707070707070707070707070707070708d00f880e"),
    ("voted", "0000001e0000001a0000ac020a010006070707070707070707070707070707070100"),
    ("nothing new", "0000000d00000009010000ac020a010118"),
    ("diverging", "0000000e0000000a0000ac020a010208d00f"),
    ("refused, another epoch", "0000000e0000000a0000ac020a0103000104"),
    ("refused, no leader", "0000000e0000000a0000ac020a0103010104"),
    ("heard", "0000000b000000070000ac020a0104"),
    ("flushed", "0000000b000000070000ac020a0218"),
    (
        "records",
        "0000009c0000000a018e0100ac020a010118000000000000000a0000003b0000000402244f128e00000000000000 \
         00018bcfe568000000018bcfe56800ffffffffffffffffffffffffffff000000011200000001066f6e6500000000 \
         000000000b0000003b00000004020eae6b0b0000000000000000018bcfe568000000018bcfe56800ffffffffffff \
         ffffffffffffffff0000000112000000010674776f00",
    ),
];

#[test]
fn recoveries_and_intact_logs_keep_their_bytes() {
    let state = NodeState {
        epoch: LeaderEpoch(1),
        log_end: OffsetAndEpoch { epoch: LeaderEpoch(2), end: Offset(3) },
        newest_leader_epoch: LeaderEpoch(4),
        votes_with: None,
        has_leader: true,
        is_told_to_recover: false,
        is_copy: true,
    };
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let messages = [
        PeerMessage::Recovery(RecoveryMessage::Node(state)),
        PeerMessage::Recovery(RecoveryMessage::FetchMetadata(5)),
        PeerMessage::ToController(ToController::Intact(Incarnation(5), vec![(log, 3)])),
    ];

    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();

    assert_eq!(
        messages.map(|message| hex(&joined(&message))),
        [
            "0000000f0000000b0013010204060800010001",
            "000000080000000400130205",
            "0000001b000000170001120501070707070707070707070707070707070206"
        ]
    );
}

#[test]
fn every_kind_of_message_keeps_its_bytes() {
    let now: Vec<(&str, String)> = every_kind()
        .iter()
        .map(|(name, message)| {
            (*name, joined(message).iter().map(|byte| format!("{byte:02x}")).collect())
        })
        .collect();
    let pinned: Vec<(&str, String)> =
        BYTES.iter().map(|(name, hex)| (*name, hex.replace(' ', ""))).collect();
    assert_eq!(now, pinned);
}

fn log_report() -> LogReport {
    LogReport {
        log: LogId { topic: TopicId([7; 16]), partition: 1 },
        leader_epoch: LeaderEpoch(3),
        start: Offset(4),
        high: Offset(5),
        end: Offset(6),
        epochs: vec![(LeaderEpoch(2), Offset(4))],
        condition: Condition::Truncated,
        checkpoint: Some((LeaderEpoch(1), Offset(9))),
    }
}

#[test]
fn log_reports_keep_their_bytes() {
    let message = PeerMessage::ToController(ToController::Logs(Incarnation(8), vec![log_report()]));

    let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        bytes,
        "00000025000000210001090801070707070707070707070707070707070206080a0c01040802010212"
    );
}

#[test]
fn hand_overs_keep_their_bytes() {
    let hex = |request| -> String {
        let message = PeerMessage::ToController(ToController::HandOver(Incarnation(5), request));
        joined(&message).iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };

    assert_eq!(hex(HandOver::DiskFull), "000000090000000500010a0500");
    assert_eq!(
        hex(HandOver::Failing(vec![log])),
        "0000001b0000001700010a0501010707070707070707070707070707070702"
    );
}

#[test]
fn compaction_reports_keep_their_bytes() {
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let report = CompactedLog { log, epoch: LeaderEpoch(2), below: Offset(3) };
    let message = PeerMessage::ToController(ToController::Compacted(Incarnation(5), vec![report]));

    let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(bytes, "0000001c0000001800010b050107070707070707070707070707070707020406");
}

#[test]
fn windows_keep_their_bytes() {
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let about = Some(OffsetAndEpoch { epoch: LeaderEpoch(2), end: Offset(3) });
    let news =
        PartitionAnswer { epoch: LeaderEpoch(2), news: FetchResult::Restart(Offset(4)), about };

    let fetch = ReplicaFetch {
        correlation: 9,
        incarnation: Incarnation(5),
        amends: Some(8),
        partitions: Vec::new(),
        gone: Vec::new(),
        max_bytes: 100,
        window: Window { taken: 6, bytes: 127 },
    };
    let answer = ReplicaAnswer {
        correlation: 9,
        incarnation: Incarnation(5),
        resync: false,
        partitions: vec![(log, news)],
        number: Some(6),
    };

    for (message, pinned) in [
        (PeerMessage::ReplicaFetch(fetch), "0000000f0000000b000309050108000064067f"),
        (
            PeerMessage::ReplicaAnswer(answer),
            "000000220000001e000409050001070707070707070707070707070707070204020806010406",
        ),
    ] {
        let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(bytes, pinned);

        let decoded = decode(rest(&message)).expect("it was encoded");
        assert_eq!(format!("{decoded:?}"), format!("{message:?}"));
    }
}

#[test]
fn damaged_tails_and_full_followers_keep_their_bytes() {
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let report = LogReport { condition: Condition::Damaged(Offset(10)), ..log_report() };

    for (message, pinned) in [
        (
            ToController::Logs(Incarnation(8), vec![report]),
            "00000026000000220001090801070707070707070707070707070707070206080a0c0104080414010212",
        ),
        (
            ToController::NoRoom(Incarnation(5), vec![log]),
            "0000001a0000001600010c05010707070707070707070707070707070702",
        ),
    ] {
        let message = PeerMessage::ToController(message);
        let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(bytes, pinned);
    }
}

#[test]
fn details_of_a_commit_keep_their_bytes() {
    let id = RequestId { run: Incarnation(5), number: 7, settled: 6 };
    let lasted = Some(Timestamp(1)..Timestamp(2));
    let message = PeerMessage::DoubtedMarkers { id, frame: vec![9], links: Vec::new(), lasted };

    let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(bytes, "0000000f0000000b0014050706010900010204");
}

#[test]
fn messages_of_level_15_keep_their_bytes() {
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let id = RequestId { run: Incarnation(5), number: 7, settled: 6 };
    let details = RequestDetails {
        log_ends: vec![(log, OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(2) })],
        links: Vec::new(),
        begins: Some(vec![(log, Offset(3))]),
    };
    let question = Question { log, epochs: vec![(LeaderEpoch(1), Offset(2)..Offset(3))] };
    let answer =
        Confirmation { log, partition_epoch: 1, start: Offset(2), common_end: Some(Offset(3)) };

    let messages = [
        PeerMessage::DetailedRequest { id, frame: vec![9], details },
        PeerMessage::MayRemove(Incarnation(5), Instant(4), vec![question]),
        PeerMessage::Confirmations(Incarnation(5), Instant(4), vec![answer]),
    ];
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();

    assert_eq!(
        messages.map(|message| hex(&joined(&message)[8..])
            .replace("0707070707070707070707070707070702", " t-1 ")),
        [
            "0015050706010901 t-1 0204000101 t-1 06",
            "0016050401 t-1 01020406",
            "0017050401 t-1 02040106"
        ]
    );
}

#[test]
fn forwarded_users_keep_their_bytes() {
    let id = ForwardId { epoch: LeaderEpoch(2), run: Incarnation(5), correlation: 7, settled: 6 };
    let origin = Origin { user: Some("a".into()), host: "h".into(), ..Origin::default() };

    let single = PeerMessage::ForwardFor { id, frame: vec![9], origin: origin.clone() };
    let former_user = FormerUser { name: "b".into(), is_derivable: true };
    let renamed = PeerMessage::ForwardForRenamed { id, frame: vec![9], origin, former_user };

    for (message, pinned) in [
        (single, "000000130000000f000b04050706010901016100016800"),
        (renamed, "0000001600000012000d04050706010901016100016800016201"),
    ] {
        let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(bytes, pinned);
    }
}

#[test]
fn share_state_and_dead_letters_keep_their_bytes() {
    let log = LogId { topic: TopicId([7; 16]), partition: 1 };
    let id = RequestId { run: Incarnation(5), number: 7, settled: 6 };
    let snapshot = |archiving| {
        let open = vec![Span { from: 1, below: 2, deliveries: 3, archiving }];
        Snapshot {
            version: 1,
            state_epoch: 2,
            leader_epoch: 3,
            progress: Progress { open, end: 4 },
        }
    };
    let write = |archiving| {
        let question = ShareStateRequest::write(log, snapshot(archiving));
        PeerMessage::ShareState { id, group: "g".into(), question }
    };
    let create = ToController::DeadLetterTopic("d".into(), TopicShape { partitions: 1, factor: 3 });
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();

    let messages = [
        write(None),
        write(Some(Reason::DeliveryLimit)),
        PeerMessage::DeadLetters { id, log, records: Carried::default() },
        PeerMessage::DeadLettersWait { group: "g".into(), log },
        PeerMessage::ToController(create),
    ];
    let pinned = [
        "0000002500000021000c05070601670107070707070707070707070707070707020204060102040608",
        "0000002800000024000c05070601670507070707070707070707070707070707020204060102040608010101",
        "0000001b0000001701000e0507060707070707070707070707070707070702",
        "0000001900000015000f01670707070707070707070707070707070702",
        "0000000b0000000700010d01640206",
    ];

    for (message, pinned) in messages.iter().zip(pinned) {
        assert_eq!(hex(&joined(message)), pinned);
    }

    let claimed = Verdict::ClaimedArchiving(snapshot(Some(Reason::Rejected)).into());
    assert_eq!(hex(&postcard::to_stdvec(&claimed).unwrap()), "050204060102040608010100");
}

#[test]
fn usage_reports_and_addresses_keep_their_bytes() {
    let report = UsageReport {
        asked_at: Instant(5),
        sizes: vec![(LogId { topic: TopicId([7; 16]), partition: 1 }, 3)],
        disk: Some(DiskUsage { used_bytes: 4, total_bytes: 9 }),
    };

    for (message, pinned) in [
        (
            PeerMessage::FromController(FromController::ReportUsage(Instant(5))),
            "000000080000000400020405",
        ),
        (
            PeerMessage::LeaderAddress { leader: BrokerId(4), address: "h:1".into() },
            "0000000b0000000700100803683a31",
        ),
        (
            PeerMessage::ToController(ToController::Usage(report)),
            "0000001e0000001a00010e0501070707070707070707070707070707070203010409",
        ),
    ] {
        let bytes: String = joined(&message).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(bytes, pinned);
    }
}
