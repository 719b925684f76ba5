//! The catalog: its list of segments, and the rules for proposals and garbage.

use proptest::prelude::*;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::keys::{ManifestId, Owner};
use quipu_storage::remote::owner::TakeOver;
use quipu_storage::remote::segment::{RemoteSegment, SegmentId, SegmentName};

use crate::cluster::image::MetadataImage;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::catalog::RemoteRecord;
use crate::cluster::remote::changes::Fate;
use crate::cluster::remote::remote_log::{Purpose, RemoteChange};
use crate::cluster::remote::segment_list::SegmentList;
use crate::cluster::remote::store_state::StoreChange;

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

fn segment(base: i64, end: i64) -> RemoteSegment {
    let id = SegmentId { base: Offset(base), seen: Offset(5), ..SegmentId::default() };
    let max_timestamp = Timestamp(base * 7_919 % 1_000);

    RemoteSegment { id, end: Offset(end), bytes: 10, max_timestamp, ..RemoteSegment::default() }
}

fn changed(at: i64, change: RemoteChange) -> MetadataRecord {
    MetadataRecord::Remote(RemoteRecord::Changed { log: LOG, at: Offset(at), change })
}

fn of_store(at: i64, change: StoreChange) -> MetadataRecord {
    MetadataRecord::RemoteStore { at: Offset(at), change: change.into() }
}

fn announcement(at: i64) -> MetadataRecord {
    of_store(
        at,
        StoreChange::Announce { by: BrokerId(1), generation: 0, after: None, fences: true },
    )
}

fn tiered() -> MetadataImage {
    let owner = Owner { id: TopicId([9; 16]), generation: 0 };
    let begin = RemoteChange::Begin {
        purpose: Purpose::Tier,
        start: Offset(0),
        deleted_until: Timestamp(0),
    };

    let mut image = MetadataImage::default();
    image.apply(&MetadataRecord::TopicCreated {
        id: LOG.topic,
        name: "t".into(),
        replicas: vec![vec![BrokerId(1)]],
        configs: Default::default(),
    });
    image.apply(&MetadataRecord::Remote(RemoteRecord::Identified(owner)));
    image.apply(&changed(1, begin));
    image.apply(&changed(5, RemoteChange::Add(segment(0, 10), Some(LeaderEpoch(2)))));
    image
}

proptest! {
    #[test]
    fn packed_list_behaves_like_a_plain_one(
        count in 0i64..400,
        merged in (0i64..400, 1i64..200),
        start in 0i64..4_000,
        offset in 0i64..4_100,
        time in 0i64..1_100,
    ) {
        let mut plain: Vec<_> = (0..count).map(|at| segment(10 * at, 10 * at + 10)).collect();
        let mut list = SegmentList::default();
        plain.iter().for_each(|segment| drop(list.insert(*segment)));

        let new = segment(10 * merged.0, 10 * (merged.0 + merged.1));
        list.insert(new);
        plain.retain(|old| old.end <= new.id.base || old.end > new.end);
        plain.push(new);
        plain.sort_by_key(|segment| segment.end);

        list.remove_below(Offset(start));
        plain.retain(|segment| segment.end.0 > start);

        let after: Vec<_> = plain.iter().copied().filter(|it| it.end.0 > offset).collect();
        let reaching = after.iter().copied().find(|it| it.max_timestamp.0 >= time);

        prop_assert_eq!(list.len(), plain.len());
        prop_assert_eq!(list.bytes_below(Offset(offset)), 10 * (plain.len() - after.len()) as u64);
        prop_assert_eq!(list.first_reaching(Offset(offset), Timestamp(time)), reaching);
        prop_assert_eq!(list.after(Offset(offset)).collect::<Vec<_>>(), after);
        prop_assert!(plain.iter().all(|segment| list.contains(segment.name())));
    }
}

#[test]
fn retention_does_not_outdate_an_upload_unless_it_overtakes_it() {
    let mut image = tiered();
    let changed_at = |image: &MetadataImage| image.remote().log(LOG).unwrap().changed_at;

    image.apply(&changed(8, RemoteChange::RaiseStart(Offset(10), Timestamp(1))));
    assert_eq!(changed_at(&image), Offset(5));
    assert!(!image.remote().claim().unwrap().has_objects);

    image.apply(&changed(9, RemoteChange::RaiseStart(Offset(11), Timestamp(1))));
    assert_eq!(changed_at(&image), Offset(9));
}

#[test]
fn segment_that_spans_smaller_ones_is_found() {
    let mut list = SegmentList::default();
    [(0, 100), (0, 10), (10, 20)].iter().for_each(|it| drop(list.insert(segment(it.0, it.1))));

    assert!(list.contains(segment(0, 100).name()));
    assert!(!list.contains(segment(5, 100).name()));
}

#[test]
fn object_is_garbage_only_once_others_have_its_records() {
    let mut image = tiered();
    assert_eq!(
        image.fate_of(Offset(9), LOG, segment(0, 9).name()),
        Fate::Kept,
        "a sweep may add it"
    );

    image.apply(&announcement(8));
    let fate = |base, end| image.fate_of(Offset(9), LOG, segment(base, end).name());

    assert_eq!([fate(0, 10), fate(0, 11), fate(10, 20)], [Fate::Kept; 3]);
    assert_eq!(fate(0, 9), Fate::Garbage);
}

#[test]
fn objects_of_a_topic_are_garbage_only_if_it_was_deleted() {
    let mut image = tiered();
    image.apply(&MetadataRecord::TopicDeleted { id: LOG.topic });

    let name = segment(0, 10).name();
    let of_successor = SegmentName { id: SegmentId { generation: 1, ..name.id }, ..name };
    let unknown = LogId { topic: TopicId([8; 16]), ..LOG };

    assert_eq!(image.fate_of(Offset(5), LOG, name), Fate::Garbage);
    assert_eq!(image.fate_of(Offset(5), unknown, name), Fate::Stray);
    assert_eq!(image.fate_of(Offset(4), LOG, name), Fate::Ahead);
    assert_eq!(image.fate_of(Offset(5), LOG, of_successor), Fate::Ahead);
}

#[test]
fn objects_from_before_a_log_began_again_stay_unless_it_had_ended() {
    let start = Offset(50);
    let begin = RemoteChange::Begin { purpose: Purpose::Tier, start, deleted_until: Timestamp(0) };
    let mut image = tiered();
    image.apply(&changed(6, RemoteChange::End));
    image.apply(&changed(8, begin));
    image.apply(&announcement(8));

    let name = segment(0, 10).name();
    let of_lost_log = SegmentName { id: SegmentId { seen: Offset(7), ..name.id }, ..name };

    assert_eq!(image.fate_of(Offset(9), LOG, name), Fate::Garbage);
    assert_eq!(image.fate_of(Offset(9), LOG, of_lost_log), Fate::Stray);
}

#[test]
fn only_a_manifest_that_was_never_announced_is_ahead() {
    let mut image = tiered();
    image.apply(&announcement(8));

    let is_ahead = |number| {
        let id = ManifestId { generation: 0, number: Offset(number), stamp: None };
        image.accepts_for_store(Offset(100), &StoreChange::Ahead(id))
    };
    assert_eq!([9, 10].map(is_ahead), [false, true]);
}

#[test]
fn take_over_keeps_later_objects_until_they_are_given_up() {
    let mut image = tiered();
    image.apply(&of_store(6, StoreChange::Copied));
    image.apply(&of_store(7, StoreChange::TakeOver(TakeOver { token: 1, is_ordered: true })));
    image.apply(&of_store(8, StoreChange::TookOver { token: 1, generation: 1 }));

    let fates = |image: &MetadataImage| {
        [9, 20].map(|end| image.fate_of(Offset(10), LOG, segment(0, end).name()))
    };
    assert_eq!(fates(&image), [Fate::Garbage, Fate::Stray]);

    image.apply(&of_store(9, StoreChange::GiveUp));
    assert_eq!(fates(&image), [Fate::Garbage; 2]);
    assert_eq!(MetadataImage::decode(&image.encode()), Ok(image));
}

#[test]
fn snapshot_has_the_catalog() {
    assert_eq!(MetadataImage::decode(&tiered().encode()), Ok(tiered()));
}
