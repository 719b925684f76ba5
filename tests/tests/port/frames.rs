//! Frames, request headers and request bodies that are not what they claim.

use std::io::Write;
use std::time::Duration;

use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::messages::metadata::MetadataRequest;

use super::{TestBroker, framed, header};
use crate::server::Server;

/// The API key of Metadata, whose versions are flexible from 9 on.
const METADATA: i16 = 3;

#[test]
fn attack_01_a_size_of_two_gib() {
    let mut broker = TestBroker::new();
    broker.refuses("a size of 2 GiB", &i32::MAX.to_be_bytes());
    broker.refuses(
        "a Produce of 101 MiB",
        &[&(101i32 << 20).to_be_bytes()[..], &[0, 0, 0, 9]].concat(),
    );
}

#[test]
fn attack_02_a_size_below_one() {
    let mut broker = TestBroker::new();
    for size in [0, -1, i32::MIN] {
        broker.refuses(&format!("a size of {size}"), &size.to_be_bytes());
    }
}

#[test]
fn attack_03_a_size_and_then_hardly_anything() {
    let limit = Duration::from_millis(300);
    let mut broker = TestBroker::of(Server::start(|limits| limits.stalled_request = limit));
    let mut slow = broker.attacker();
    // Metadata requests are small, so the broker reserves no memory for the size that this one
    // claims.
    slow.socket
        .write_all(&[&400_000i32.to_be_bytes()[..], &METADATA.to_be_bytes()].concat())
        .expect("a beginning");
    assert!(slow.is_closed(), "the rest never comes");
    broker.serves_on("a request that stops");
}

#[test]
fn attack_04_an_array_of_two_thousand_million() {
    let mut broker = TestBroker::new();
    let count = [0xff, 0xff, 0xff, 0xff, 0x07];
    broker.refuses("a compact array", &framed(&[&header(METADATA, 9, true), &count]));
    broker.refuses("an array", &framed(&[&header(METADATA, 4, false), &i32::MAX.to_be_bytes()]));
    let fits = vec![0; 1000];
    broker.refuses(
        "an array longer than its frame",
        &framed(&[&header(METADATA, 4, false), &999i32.to_be_bytes(), &fits]),
    );
}

#[test]
fn attack_05_a_header_full_of_tagged_fields() {
    let mut broker = TestBroker::new();
    let plain = header(METADATA, 9, false);
    // The header claims twenty million tagged fields and has none.
    broker.refuses("fields that are not there", &framed(&[&plain, &[0x80, 0xda, 0xc4, 0x09]]));
    // This header really has a hundred thousand tagged fields, all empty. The broker knows none of
    // them and keeps none.
    let fields: Vec<u8> =
        (0..100_000u32).flat_map(|tag| varint(tag).into_iter().chain([0])).collect();
    let request = framed(&[&plain, &varint(100_000), &fields, &[1, 0, 0, 0, 0]]);
    let mut attacker = broker.attacker();
    attacker.socket.write_all(&request).expect("it takes them");
    let answered = attacker.frame().is_ok();
    drop(attacker);
    broker.serves_on(if answered { "an answer" } else { "a refusal" });
}

fn varint(mut value: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

#[test]
fn attack_06_numbers_that_never_end() {
    let mut broker = TestBroker::new();
    for endless in [vec![0xff; 5], vec![0xff; 11], vec![0x80; 400]] {
        broker.refuses("a varint", &framed(&[&header(METADATA, 9, true), &endless]));
    }
}

#[test]
fn attack_07_strings_of_impossible_lengths_and_letters() {
    let mut broker = TestBroker::new();
    let named = |length: i16, name: &[u8]| {
        framed(&[
            &header(METADATA, 4, false),
            &1i32.to_be_bytes(),
            &length.to_be_bytes(),
            name,
            &[1],
        ])
    };
    for (what, request) in [
        ("a length of -2", named(-2, b"t")),
        ("a length beyond the frame", named(i16::MAX, b"t")),
        ("what is no UTF-8 and too long to be mended", named(12_000, &[0xff; 12_000])),
    ] {
        broker.refuses(what, &request);
    }
    // Other invalid UTF-8 is decoded as in Kafka. The result is no valid topic name.
    for name in [&[0xc3, 0x28][..], &[0xed, 0xa0, 0x80]] {
        let mut attacker = broker.attacker();
        attacker.socket.write_all(&named(name.len() as i16, name)).expect("it is read");
        attacker.frame().expect("it is answered");
        attacker.call(MetadataRequest::default(), 4);
    }
    broker.serves_on("letters that are none");
}

#[test]
fn attack_08_an_api_that_does_not_exist() {
    let mut broker = TestBroker::new();
    for key in [-1, 999, i16::MAX, i16::MIN] {
        broker.refuses("an unknown api key", &framed(&[&header(key, 0, false)]));
    }
}

#[test]
fn attack_09_versions_that_do_not_exist_and_headers_of_others() {
    let mut broker = TestBroker::new();
    broker.refuses("Metadata in version 99", &framed(&[&header(METADATA, 99, true), &[1, 0, 0]]));
    broker.refuses("Metadata in version -1", &framed(&[&header(METADATA, -1, false), &[0; 4]]));
    // The byte for tagged fields is missing, so the broker reads the body one byte too late.
    broker.refuses("a header of another version", &framed(&[&header(METADATA, 9, false), &[1]]));
    // An ApiVersions request in an unknown, newer version is answered with the supported versions.
    let mut newer = broker.attacker();
    newer.socket.write_all(&framed(&[&header(18, 99, true)])).expect("it is read");
    let frame = newer.frame().expect("it is answered in version 0");
    assert_eq!(frame[..6], [0, 0, 0, 7, 0, 35], "UNSUPPORTED_VERSION, with the versions behind it");
    newer.call(ApiVersionsRequest::default(), 0);
    drop(newer);
    broker.serves_on("another version");
}

#[test]
fn attack_10_more_than_the_request() {
    let mut broker = TestBroker::new();
    let mut attacker = broker.attacker();
    // The broker skips bytes after the body, as Kafka does, because librdkafka sends a field too
    // many. It never reads them as the next request.
    let whole = attacker.encode(MetadataRequest::default(), 4);
    let more = [&header(METADATA, 4, false)[..], &[0; 5]].concat().repeat(100);
    attacker.socket.write_all(&framed(&[&whole[4..], &more])).expect("it is read");
    attacker.answer();
    attacker.call(MetadataRequest::default(), 4);
    drop(attacker);
    broker.serves_on("a long tail");
}

#[test]
fn attack_26_other_protocols() {
    let mut broker = TestBroker::new();
    broker.refuses("HTTP", b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    broker.refuses("TLS", &[0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3]);
    for cut in 0..20 {
        // Each connection ends within a request. It is half-closed, or it is reset because a
        // response was not read.
        let mut attacker = broker.attacker();
        let request = attacker.encode(MetadataRequest::default(), 4);
        attacker.socket.write_all(&request[..cut.min(request.len())]).expect("it is read");
        if cut % 2 == 0 {
            attacker.close_writing();
            assert!(attacker.is_closed());
        }
    }
    broker.serves_on("connections that end anywhere");
}

#[test]
fn attack_36_one_correlation_id_for_all() {
    let mut broker = TestBroker::new();
    let mut attacker = broker.attacker();
    let versions = framed(&[&header(18, 0, false)]);
    let metadata = framed(&[&header(METADATA, 4, false), &0i32.to_be_bytes(), &[0]]);
    attacker.socket.write_all(&[&versions[..], &metadata, &versions].concat()).expect("it is read");
    let lengths: Vec<usize> = (0..3)
        .map(|_| {
            let frame = attacker.frame().expect("each is answered");
            assert_eq!(frame[..4], 7i32.to_be_bytes());
            frame.len()
        })
        .collect();
    assert!(lengths[0] == lengths[2] && lengths[0] != lengths[1], "in their order: {lengths:?}");
    drop(attacker);
    broker.serves_on("three requests of one name");
}
