//! One node that fetches a snapshot or serves one: which pieces it accepts, and what it refuses.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::batch::crc32c;

use super::rules::{One, asked_of, requests, voter, write};
use crate::quorum::conflict::Conflict;
use crate::quorum::messages::{
    Body, Fetch, Message, Piece, QuorumAnswer, QuorumRequest, SnapshotFetch,
};
use crate::quorum::{ElectionState, Output};

const CONTENTS: &[u8] = b"what was decided";

fn tip(epoch: i32, end: i64) -> OffsetAndEpoch {
    OffsetAndEpoch { epoch: LeaderEpoch(epoch), end: Offset(end) }
}

fn piece(of: OffsetAndEpoch, range: std::ops::Range<usize>) -> Piece {
    let from = range.start as u64;
    let whole = CONTENTS.len() as u64;
    Piece { of, from, whole, crc: crc32c(CONTENTS), bytes: CONTENTS[range].to_vec() }
}

/// Returns a follower of node 2 in epoch 3 whose fetch was answered with a snapshot, and the number
/// of its request for the first piece.
fn gathers(of: OffsetAndEpoch) -> (One, u64) {
    let mut one =
        One::new(&[1, 1], ElectionState { epoch: LeaderEpoch(1), ..ElectionState::default() });
    let out = one.hear(2, 3, 1, Body::Question(QuorumRequest::Begin));
    let fetch = requests(&one.kept(write_last(&out)))[0].1;
    let out = one.answer(2, 3, fetch, QuorumAnswer::Snapshot(of));
    let (wanted, number) = wanted(&out).expect("it asks for a piece");
    assert_eq!(wanted, SnapshotFetch { by: voter(1), of, from: 0 });
    (one, number)
}

fn write_last(out: &[Output]) -> crate::quorum::WriteId {
    let keeps = out.iter().filter_map(|o| if let Output::Keep(w, _) = o { Some(*w) } else { None });
    keeps.max().unwrap_or_else(|| write(out))
}

fn wanted(out: &[Output]) -> Option<(SnapshotFetch, u64)> {
    out.iter().find_map(|o| match o {
        Output::Send(
            _,
            Message { correlation, body: Body::Question(QuorumRequest::Piece(wanted)), .. },
        ) => Some((*wanted, *correlation)),
        _ => None,
    })
}

fn kept(out: &[Output]) -> Option<&[u8]> {
    out.iter()
        .find_map(|o| if let Output::KeepSnapshot(_, bytes) = o { Some(&bytes[..]) } else { None })
}

fn warned(out: &[Output]) -> bool {
    out.iter().any(|o| matches!(o, Output::Warn(_)))
}

#[test]
fn snapshot_pieces_are_requested_and_joined_in_order() {
    let of = tip(2, 50);
    let (mut one, first) = gathers(of);
    let out = one.answer(2, 3, first, QuorumAnswer::Piece(piece(of, 0..7)));
    let (next, second) = wanted(&out).expect("it asks for the next");
    assert_eq!(next.from, 7);
    let again = one.answer(2, 3, first, QuorumAnswer::Piece(piece(of, 0..7)));
    assert!(wanted(&again).is_none() && kept(&again).is_none(), "it comes twice: {again:?}");
    let other = one.answer(3, 3, second, QuorumAnswer::Piece(piece(of, 7..CONTENTS.len())));
    assert!(kept(&other).is_none(), "another node says so");
    let out = one.answer(2, 3, second, QuorumAnswer::Piece(piece(of, 7..CONTENTS.len())));
    assert_eq!(kept(&out), Some(CONTENTS));
    assert_eq!(one.log.end(), Offset(2), "the disk has it first");
    let mut out = Vec::new();
    one.quorum.snapshot_kept(one.now, of, true, &one.log, &mut out);
    assert!(matches!(out[..], [Output::BeginAt(at)] if at == of), "{out:?}");
}

#[test]
fn unexpected_piece_restarts_the_fetch() {
    let of = tip(2, 50);
    for wrong in
        [piece(tip(2, 60), 0..7), piece(tip(1, 50), 0..7), piece(of, 3..7), piece(of, 0..0)]
    {
        let (mut one, first) = gathers(of);
        let out = one.answer(2, 3, first, QuorumAnswer::Piece(wrong));
        assert!(warned(&out) && wanted(&out).is_none(), "{out:?}");
        let out = one.wait();
        assert!(requests(&out).len() == 1 && wanted(&out).is_none(), "it fetches again: {out:?}");
    }
}

#[test]
fn damaged_or_oversized_snapshot_is_refused_and_fetched_again() {
    let of = tip(2, 50);
    let (mut one, first) = gathers(of);
    let mut damaged = piece(of, 0..CONTENTS.len());
    damaged.bytes[3] ^= 1;
    let out = one.answer(2, 3, first, QuorumAnswer::Piece(damaged));
    assert!(warned(&out) && kept(&out).is_none(), "{out:?}");
    let (mut one, first) = gathers(of);
    let large = Piece { whole: 1 << 40, ..piece(of, 0..7) };
    let out = one.answer(2, 3, first, QuorumAnswer::Piece(large));
    let told = |o: &Output| matches!(o, Output::Warn(why) if why.contains("1099511627776 bytes"));
    assert!(out.iter().any(told), "{out:?}");
}

#[test]
fn snapshot_of_previous_leader_is_not_used() {
    let of = tip(2, 50);
    let (mut one, first) = gathers(of);
    let out = one.answer(2, 3, first, QuorumAnswer::Piece(piece(of, 0..CONTENTS.len())));
    assert!(kept(&out).is_some());
    let out = one.hear(3, 4, 1, Body::Question(QuorumRequest::Begin));
    one.kept(write_last(&out));
    let mut out = Vec::new();
    one.quorum.snapshot_kept(one.now, of, true, &one.log, &mut out);
    assert!(!out.iter().any(|o| matches!(o, Output::BeginAt(_))), "{out:?}");
}

#[test]
fn snapshot_is_fetched_again_later_if_disk_is_full() {
    let of = tip(2, 50);
    let (mut one, first) = gathers(of);
    one.answer(2, 3, first, QuorumAnswer::Piece(piece(of, 0..CONTENTS.len())));
    let mut out = Vec::new();
    one.quorum.snapshot_kept(one.now, of, false, &one.log, &mut out);
    assert!(out.is_empty(), "{out:?}");
    assert_eq!(requests(&one.wait()).len(), 1);
}

#[test]
fn snapshot_below_high_watermark_is_fatal() {
    let mut one =
        One::new(&[1, 1, 1], ElectionState { epoch: LeaderEpoch(1), ..ElectionState::default() });
    one.log.raise_high(Offset(2));
    let out = one.hear(2, 3, 1, Body::Question(QuorumRequest::Begin));
    let fetch = asked_of(&one.kept(write_last(&out)), 2);
    let out = one.answer(2, 3, fetch, QuorumAnswer::Snapshot(tip(2, 1)));
    let epoch = LeaderEpoch(3);
    let conflict = Conflict::SnapshotTooOld { epoch, end: Offset(1), high: Offset(2) };
    assert!(matches!(&out[0], Output::Fatal(found) if *found == conflict), "{out:?}");
}

#[test]
fn uncommitted_tail_beyond_snapshot_is_truncated() {
    let mut one =
        One::new(&[1, 1, 1], ElectionState { epoch: LeaderEpoch(1), ..ElectionState::default() });
    one.log.raise_high(Offset(2));
    let out = one.hear(2, 3, 1, Body::Question(QuorumRequest::Begin));
    let fetch = asked_of(&one.kept(write_last(&out)), 2);
    let out = one.answer(2, 3, fetch, QuorumAnswer::Snapshot(tip(1, 2)));
    assert!(matches!(out[..], [Output::Cut(Offset(2))]), "{out:?}");
}

/// Returns a leader in epoch 4 with records of epochs 1, 1, 2, 2 and 4. Its log starts at offset 3,
/// after a snapshot.
fn trimmed() -> One {
    let mut one = One::elected(&[1, 1, 2, 2], 4);
    one.log.raise_high(Offset(3));
    one.log.raise_start(Offset(3));
    one.quorum.set_snapshot(tip(2, 3));
    one
}

fn fetch(tip: OffsetAndEpoch) -> Body {
    Body::Question(QuorumRequest::Fetch(Fetch { by: voter(2), tip, flushed: tip.end }))
}

#[test]
fn follower_below_log_start_is_sent_to_the_snapshot() {
    for end in [tip(-1, 0), tip(1, 2), tip(1, 3), tip(1, 9), tip(2, 2)] {
        let mut one = trimmed();
        let out = one.hear(2, 4, 70, fetch(end));
        let told = |o: &Output| matches!(o, Output::Send(_, m) if matches!(m.body, Body::Answer(QuorumAnswer::Snapshot(of)) if of == tip(2, 3)));
        assert!(out.iter().any(told), "{end:?}: {out:?}");
        let out = one.hear(2, 4, 0, Body::Flushed(Offset(5)));
        assert!(!out.iter().any(|o| matches!(o, Output::Commit(_))), "{out:?}");
        let (_, progress) = one.quorum.progress().next().expect("it is heard of");
        assert_eq!((progress.end, progress.flushed), (Offset(0), Offset(0)));
    }
    for end in [tip(2, 3), tip(2, 4), tip(4, 5)] {
        let mut one = trimmed();
        let out = one.hear(2, 4, 70, fetch(end));
        assert!(out.iter().any(|o| matches!(o, Output::Serve(_))), "{end:?}: {out:?}");
    }
}

#[test]
fn follower_at_snapshot_end_fetches_from_log_start() {
    let mut one = One::elected(&[1, 1], 4);
    one.log.raise_high(Offset(2));
    one.log.raise_start(Offset(2));
    one.quorum.set_snapshot(tip(1, 2));
    assert_eq!(one.log.epochs().first().map(|first| first.epoch), Some(LeaderEpoch(4)));
    let out = one.hear(2, 4, 70, fetch(tip(1, 2)));
    assert!(out.iter().any(|o| matches!(o, Output::Serve(_))), "{out:?}");
}

#[test]
fn snapshot_fetch_counts_as_contact_with_the_leader() {
    let ask = || {
        Body::Question(QuorumRequest::Piece(SnapshotFetch { by: voter(2), of: tip(2, 3), from: 5 }))
    };
    let mut one = trimmed();
    let out = one.hear(2, 4, 70, ask());
    let served = |o: &Output| matches!(o, Output::ServePiece(s) if s.to == BrokerId(2) && s.from == 5 && s.correlation == 70);
    assert!(out.iter().any(served), "{out:?}");
    assert_eq!(one.quorum.progress().next().map(|(_, p)| p.fetched), Some(one.now));
    let out = one.hear(3, 4, 71, ask());
    assert!(out.is_empty(), "in another's name: {out:?}");
    let mut one =
        One::new(&[1], ElectionState { epoch: LeaderEpoch(4), ..ElectionState::default() });
    let out = one.hear(2, 4, 70, ask());
    assert!(!out.iter().any(|o| matches!(o, Output::ServePiece(_))), "{out:?}");
}

#[test]
fn empty_log_after_snapshot_has_the_snapshots_epoch() {
    let mut one =
        One::new(&[1, 3, 3], ElectionState { epoch: LeaderEpoch(3), ..ElectionState::default() });
    one.log.raise_high(Offset(2));
    one.log.raise_start(Offset(2));
    one.quorum.set_snapshot(tip(3, 2));
    one.log.truncate(Offset(2), &mut one.space);
    assert_eq!(one.log.epochs().last(), None, "the log itself has forgotten it");
    let vote = |one: &mut One, epoch, end| {
        let vote =
            crate::quorum::messages::Vote { pre: true, candidate: voter(2), tip: tip(epoch, end) };
        let out = one.hear(2, 3, 1, Body::Question(QuorumRequest::Vote(vote)));
        super::rules::votes(&out)
    };
    assert_eq!(vote(&mut one, 2, 9), [false]);
    assert_eq!(vote(&mut one, 3, 2), [true]);
}
