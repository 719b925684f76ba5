//! The encoding of records about groups, compared with bytes from Kafka and tested with damaged
//! ones.

use super::*;

fn member(instance: Option<&str>) -> StoredMember {
    StoredMember {
        instance: instance.map(Id::from),
        client_id: "c".into(),
        client_host: "/h".into(),
        rebalance_timeout_ms: 300_000,
        session_timeout_ms: 45_000,
        subscription: Bytes::from_static(b"\x01\x02"),
        assignment: Bytes::from_static(b"\x03"),
    }
}

fn group() -> StoredGroup {
    StoredGroup {
        protocol_type: Some("consumer".into()),
        generation: 7,
        protocol: Some("range".into()),
        leader: Some("m".into()),
        since: Some(Timestamp(9)),
        members: [("m".into(), member(Some("i"))), ("n".into(), member(None))].into(),
    }
}

#[test]
fn a_group_is_stored_as_in_kafka() {
    let mut stored = group();
    stored.members.remove("m");
    let record = group_stored("g", &stored);
    assert_eq!(&record.key[..], b"\0\x02\0\x01g");
    let expected = [
        &b"\0\x03\0\x08consumer\0\0\0\x07\0\x05range\0\x01m\0\0\0\0\0\0\0\x09\0\0\0\x01"[..],
        b"\0\x01n\xff\xff\0\x01c\0\x02/h\0\x04\x93\xe0\0\0\xaf\xc8\0\0\0\x02\x01\x02\0\0\0\x01\x03",
    ]
    .concat();
    assert_eq!(record.value.unwrap(), expected);
}

#[test]
fn a_stored_group_is_read_back() {
    let record = group_stored("g", &group());
    assert_eq!(read_key(&record.key), Ok(Key::Group { group: "g".into() }));
    assert_eq!(read_group(&record.value.unwrap()), Ok(group()));
}

#[test]
fn the_tombstone_of_a_group_has_its_key() {
    let record = group_removed("g");
    assert_eq!((record.key, record.value), (group_stored("g", &group()).key, None));
}

#[test]
fn a_group_from_a_newer_broker_is_read_without_its_tagged_fields() {
    let value = [
        &b"\0\x04\x09consumer\0\0\0\x07\x06range\x02m\0\0\0\0\0\0\0\x09\x03"[..],
        b"\x02m\x02i\x02c\x03/h\0\x04\x93\xe0\0\0\xaf\xc8\x03\x01\x02\x02\x03\x00",
        b"\x02n\x00\x02c\x03/h\0\x04\x93\xe0\0\0\xaf\xc8\x03\x01\x02\x02\x03\x01\x07\x01x\x00",
    ]
    .concat();
    assert_eq!(read_group(&Bytes::from(value)), Ok(group()));
}

#[test]
fn fields_missing_in_old_groups_get_kafkas_defaults() {
    let v0 = b"\0\0\0\x08consumer\0\0\0\x01\0\x05range\0\x01m\0\0\0\x01\0\x01m\0\x01c\0\x02/h\0\0\xaf\xc8\0\0\0\0\0\0\0\0";
    let stored = read_group(&Bytes::from_static(v0)).unwrap();
    assert_eq!(stored.since, None);
    let only = &stored.members["m"];
    assert_eq!((only.instance.as_ref(), only.rebalance_timeout_ms), (None, 45_000));
}

#[test]
fn an_unknown_key_type_is_not_reported_as_damage() {
    assert_eq!(read_key(&Bytes::from_static(b"\0\x03\0\x01g")), Err(Unreadable::Unknown(3)));
    assert_eq!(read_key(&Bytes::from_static(b"\0\x01\0\x05g")), Err(Unreadable::Malformed));
    assert_eq!(read_group(&Bytes::from_static(b"\0\x05")), Err(Unreadable::Unknown(5)));
}

#[test]
fn a_damaged_group_is_refused_or_read_without_panic() {
    let whole = group_stored("g", &group()).value.unwrap();
    for at in 0..whole.len() {
        assert!(read_group(&whole.slice(..at)).is_err(), "truncated to {at} bytes");
        for flip in [0x01, 0x80, 0xff] {
            let mut bent = whole.to_vec();
            bent[at] ^= flip;
            let bent = Bytes::from(bent);
            let _ = (read_group(&bent), read_key(&bent));
        }
    }
}
