//! The catalog: its list of segments, and the rules for proposals and garbage.

use proptest::prelude::*;

use crate::cluster::image::MetadataImage;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::remote_log::{Purpose, RemoteChange, RemoteRecord};
use crate::cluster::remote::segment_list::SegmentList;
use crate::ids::{LeaderEpoch, LogId, Offset, TopicId};
use crate::storage::remote::keys::Owner;
use crate::storage::remote::segment::{RemoteSegment, SegmentId};
use crate::time::Timestamp;

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

fn segment(base: i64, end: i64) -> RemoteSegment {
    let id = SegmentId { base: Offset(base), seen: Offset(5), ..SegmentId::default() };
    let max_timestamp = Timestamp(base * 7_919 % 1_000);

    RemoteSegment { id, end: Offset(end), bytes: 10, max_timestamp, ..RemoteSegment::default() }
}

fn changed(at: i64, change: RemoteChange) -> MetadataRecord {
    MetadataRecord::Remote(RemoteRecord::Changed { log: LOG, at: Offset(at), change })
}

fn tiered() -> MetadataImage {
    let owner = Owner { id: TopicId([9; 16]), generation: 0 };
    let begin = RemoteChange::Begin {
        purpose: Purpose::Tier,
        start: Offset(0),
        deleted_until: Timestamp(0),
    };

    let mut image = MetadataImage::default();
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
        plain.iter().for_each(|segment| list.insert(*segment));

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
        prop_assert!(plain.iter().all(|segment| list.contains(segment.id)));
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
fn object_of_an_unknown_topic_is_garbage_only_if_its_uploader_knew_no_more() {
    let image = tiered();
    let id = segment(0, 10).id;

    assert!(image.is_garbage(Offset(5), LOG, id));
    assert!(!image.is_garbage(Offset(4), LOG, id));
    assert!(!image.is_garbage(Offset(5), LOG, SegmentId { generation: 1, ..id }));
}

#[test]
fn snapshot_has_the_catalog() {
    let bytes = tiered().encode();

    assert_eq!(bytes[0], 9);
    assert_eq!(MetadataImage::decode(&bytes), Ok(tiered()));
}
