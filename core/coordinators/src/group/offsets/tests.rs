//! The encoding of records about offsets, compared with bytes from Kafka and tested with damaged
//! ones.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;

use super::records::{Committed, offset_committed, offset_removed, read_committed};
use crate::group::records::{Key, read_key};

fn committed(expires: Option<i64>) -> Committed {
    Committed {
        offset: 42,
        leader_epoch: if expires.is_some() { -1 } else { 5 },
        metadata: "note".into(),
        committed: Timestamp(1000),
        expires: expires.map(Timestamp),
    }
}

#[test]
fn an_offset_is_stored_as_in_kafka() {
    let record = offset_committed("g", "t", 3, &committed(None));
    assert_eq!(&record.key[..], b"\0\x01\0\x01g\0\x01t\0\0\0\x03");
    let value = record.value.unwrap();
    assert_eq!(&value[..], b"\0\x03\0\0\0\0\0\0\0\x2a\0\0\0\x05\0\x04note\0\0\0\0\0\0\x03\xe8");
}

#[test]
fn a_stored_offset_is_read_back() {
    for value in [committed(None), committed(Some(77))] {
        let record = offset_committed("g", "t", 3, &value);
        let key = Key::Offset { group: "g".into(), topic: "t".into(), partition: 3 };
        assert_eq!(read_key(&record.key), Ok(key));
        assert_eq!(read_committed(&record.value.unwrap()), Ok(value));
    }
}

#[test]
fn the_tombstone_of_an_offset_has_its_key() {
    let record = offset_removed("g", "t", 3);
    assert_eq!(record.key, offset_committed("g", "t", 3, &committed(None)).key);
    assert_eq!(record.value, None);
}

#[test]
fn an_offset_from_a_newer_broker_is_read_without_its_tagged_fields() {
    let offset = b"\0\x04\0\0\0\0\0\0\0\x2a\0\0\0\x05\x05note\0\0\0\0\0\0\x03\xe8\x01\x00\x02zz";
    assert_eq!(read_committed(&Bytes::from_static(offset)), Ok(committed(None)));
}

#[test]
fn fields_missing_in_old_offsets_get_kafkas_defaults() {
    let v1 = b"\0\x01\0\0\0\0\0\0\0\x2a\0\0\0\0\0\0\0\0\x03\xe8\xff\xff\xff\xff\xff\xff\xff\xff";
    let read = read_committed(&Bytes::from_static(v1)).unwrap();
    assert_eq!((read.leader_epoch, read.committed, read.expires), (-1, Timestamp(1000), None));
}

#[test]
fn a_damaged_offset_is_refused_or_read_without_panic() {
    let whole = offset_committed("g", "t", 3, &committed(Some(5))).value.unwrap();
    for at in 0..whole.len() {
        assert!(read_committed(&whole.slice(..at)).is_err(), "truncated to {at} bytes");
        for flip in [0x01, 0x80, 0xff] {
            let mut bent = whole.to_vec();
            bent[at] ^= flip;
            let bent = Bytes::from(bent);
            let _ = (read_committed(&bent), read_key(&bent));
        }
    }
}
