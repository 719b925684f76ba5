//! Regenerates the committed seeds: `cargo run -p quipu-fuzz --example seeds`. It needs openssl and
//! keytool.

mod credentials;
mod schemas;

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use quipu_fuzz::actions::{HANG_UP, LOSE_POWER, WAIT, encode_request};
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::cluster::clock_check::ClockVerdict;
use quipu_metadata::quorum::messages::{
    Body, Fetch, Message, QuorumAnswer, QuorumRefusal, QuorumRequest, Vote,
};
use quipu_metadata::quorum::voter_set::Voter;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::{BatchBuilder, Codec};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::{ApiKey, decode_response};
use quipu_sim::attacks::{Form, Rights};
use quipu_step::peer::frame as peer_frame;
use quipu_step::peer::handshake::{Hello, Me, Reception};
use quipu_step::peer::message::{FromController, PeerMessage};
use quipu_step::peer::probe;
use quipu_step::peer::refusal::Refusal;
use quipu_step::peer::stream_prefix::FRONT;

fn main() {
    fs::remove_dir_all(seeds()).expect("the old seeds are removed");

    ApiKey::ALL.iter().copied().for_each(api);
    interruptions();
    rights();
    batches();
    peers();
    disks_and_configs();
    credentials::write_all();
    schemas::write_all();
}

/// Writes the seeds of one API, in its oldest and its newest version.
fn api(key: ApiKey) {
    let oldest = *key.accepted().start();
    let newest = *key.accepted().end();

    for version in [oldest, newest] {
        let name = format!("{key}-{version}");
        write("frame", &name, &Form::of(key, version).request([7; 16], &[]));

        let frame = (0..3).filter_map(|fill| response(key, version, fill)).max_by_key(Vec::len);
        let choice = [key.number() as u8, (version - oldest) as u8];
        write(
            "response",
            &name,
            &[&choice[..], &frame.expect("a response that can be decoded")].concat(),
        );
    }

    // FindCoordinator creates the topic of the groups, without which their requests are refused at
    // once.
    let find_coordinator = encode_request(ApiKey::FindCoordinator, 0);
    let actions = [find_coordinator, encode_request(key, oldest), encode_request(key, newest)];
    write("machine", key.name(), actions.as_flattened());
}

/// Writes seeds in which something happens between a write and a read.
fn interruptions() {
    for (name, kind) in [("hang-up", HANG_UP), ("wait", WAIT), ("power-loss", LOSE_POWER)] {
        let interruption = [kind, 50, 0, 0, 0, 0];
        let actions =
            [encode_request(ApiKey::Produce, 3), interruption, encode_request(ApiKey::Fetch, 4)];
        write("machine", name, actions.as_flattened());
    }
}

/// Writes seeds with several APIs each, because their brokers take long to start.
fn rights() {
    for (nth, keys) in ApiKey::ALL.chunks(6).enumerate() {
        let mut input: Vec<u8> =
            keys.iter().flat_map(|key| encode_request(*key, *key.accepted().end())).collect();

        // The length selects the user.
        input.extend(vec![0; nth % Rights::ALL.len()]);
        write("rights", &format!("requests-{nth}"), &input);
    }
}

/// Writes seeds with changes of a disk and of a bucket, and with configs.
fn disks_and_configs() {
    for nth in 0..16_u8 {
        let changes =
            [[nth, nth, 0, nth * 9, 3, 1, 2, 3], [nth / 2, nth + 1, 0, 61, 3, 0, 0xff, 0x7f]]
                .concat();
        write("disk", &format!("changes-{nth}"), &changes);
        write("bucket", &format!("changes-{nth}"), &[&[nth / 3], &changes[..]].concat());
        let values = ["1", "-1", "true", "100", "a,b", "9223372036854775807", "", "1.5"];
        let lines =
            values.iter().zip(0..).map(|(value, i)| [&[nth * 15 + i], value.as_bytes()].concat());
        write("config", &format!("values-{nth}"), &lines.collect::<Vec<_>>().join(&b'\n'));
    }
}

/// Returns the shortest response of this version whose body repeats a single byte. Zeros give empty
/// arrays in the older versions, ones in the newer versions. Twos give arrays and strings of one
/// element.
fn response(key: ApiKey, version: i16, fill: u8) -> Option<Vec<u8>> {
    let whole = |body: usize| [&[0, 0, 0, 7][..], &vec![fill; body]].concat();
    let reads =
        |frame: &Vec<u8>| decode_response(key, version, &Bytes::copy_from_slice(frame)).is_ok();
    (0..200).map(whole).find(reads)
}

fn batches() {
    let codecs = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
    for (codec, form) in codecs.into_iter().zip(2..) {
        let mut builder = BatchBuilder::new().compression(codec, None);
        let headers: [(&[u8], Option<&[u8]>); 2] = [(b"h", Some(b"1")), (b"h", None)];
        builder.push_with_headers(
            Timestamp(1_700_000_000_000),
            Some(b"k"),
            Some(b"vvvvvvvvvv"),
            &headers,
        );
        builder.push(Timestamp(-1), None, None);
        let batch = builder.build();
        // Each batch is written unchanged, for the target to seal, as the codec's frame alone, and
        // as plain records for the target to wrap.
        for (kind, form) in [("plain", 0), ("sealed", 1)] {
            let rules = [0, 1, 5, 8];
            for rule in rules {
                write(
                    "batch",
                    &format!("{codec}-{kind}-{rule}"),
                    &[&[form, rule], &batch.to_bytes()[..]].concat(),
                );
            }
        }
        write("batch", &format!("{codec}-body"), &[&[7, 0], &batch.body()[..]].concat());
        let mut plain = BatchBuilder::new();
        plain.push(Timestamp(5), Some(b"k"), Some(b"v"));
        plain.push(Timestamp(6), None, Some(b"v"));
        write(
            "batch",
            &format!("{codec}-wrapped"),
            &[&[form, 0, 2], &plain.build().body()[..]].concat(),
        );
    }
}

fn peers() {
    let voter = Voter { id: BrokerId(3), directory: [7; 16] };
    let tip = OffsetAndEpoch { epoch: LeaderEpoch(4), end: Offset(1000) };
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(5), Some(b"k"), Some(b"v"));
    let batch = batch.build();
    let batches = vec![batch.clone(), batch.clone()];
    let bodies = [
        ("vote", Body::Question(QuorumRequest::Vote(Vote { pre: true, candidate: voter, tip }))),
        ("begin", Body::Question(QuorumRequest::Begin)),
        ("end", Body::Question(QuorumRequest::End { successors: vec![BrokerId(2), BrokerId(1)] })),
        (
            "fetch",
            Body::Question(QuorumRequest::Fetch(Fetch { by: voter, tip, flushed: Offset(9) })),
        ),
        (
            "voted",
            Body::Answer(QuorumAnswer::Vote {
                by: voter,
                granted: true,
                leader: Some(BrokerId(1)),
            }),
        ),
        ("records", Body::Answer(QuorumAnswer::Records { batches, high: Offset(12) })),
        ("diverging", Body::Answer(QuorumAnswer::Diverging(tip))),
        (
            "refused",
            Body::Answer(QuorumAnswer::Refused { why: QuorumRefusal::NotLeader, leader: None }),
        ),
        ("heard", Body::Answer(QuorumAnswer::Heard)),
        ("flushed", Body::Flushed(Offset(12))),
    ];
    for (name, body) in bodies {
        let message =
            PeerMessage::Quorum(Message { correlation: 300, epoch: LeaderEpoch(5), body });
        let bytes = peer_frame::encode(message).expect("it is small").concat();
        write("peer", name, &[&[0], &bytes[peer_frame::PREFIX_BYTES..]].concat());
    }
    controllers();
    write("peer", "batch", &[&[1], &batch.to_bytes()[..]].concat());
    greetings();
}

fn greetings() {
    let (id, cluster) = (BrokerId(1), Some("A".to_owned()));
    let me =
        Me { cluster, id, directory: [7; 16], incarnation: 9, address: None, runs: vec![7, 9] };
    let greeting = |bytes: Vec<u8>| bytes[FRONT.len() + peer_frame::PREFIX_BYTES..].to_vec();
    write("peer", "hello", &[&[2][..], &greeting(me.hello(BrokerId(2)).to_bytes())].concat());

    // A probe of 1.0.0 ends before the runs.
    let old_probe = greeting(Hello { protocol: 2, ..probe::request(id, probe::FOR_ID) }.to_bytes());
    write("peer", "probe-of-1.0.0", &[&[2], &old_probe[..old_probe.len() - 1]].concat());

    let unknown = Refusal::UnknownBroker { from: id, id: BrokerId(2), known: vec![BrokerId(3)] };
    let answers = [
        ("welcome", Reception::Welcome(me.welcome())),
        ("unwelcome", Reception::Refused(unknown)),
        ("voters", Reception::Voters([(id, "a:1".to_owned())].into())),
        ("voters-of-1.0.0", Reception::Text("the voters are 1@a:1".to_owned())),
    ];
    for (name, answer) in answers {
        write("peer", name, &[&[3][..], &greeting(answer.to_bytes())].concat());
    }
    write("peer", "front", &[&[4][..], &FRONT].concat());
}

fn controllers() {
    let clock =
        FromController::Clock(Incarnation(9), ClockVerdict::Wrong { ahead_ms: -7 }, Timestamp(8));
    let others = [
        ("older-copy", PeerMessage::OlderCopy { directory: [7; 16], incarnation: 9 }),
        ("clock", PeerMessage::FromController(clock)),
    ];
    for (name, message) in others {
        let bytes = peer_frame::encode(message).expect("it is small").concat();
        write("peer", name, &[&[0], &bytes[peer_frame::PREFIX_BYTES..]].concat());
    }
}

fn seeds() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds")
}

fn write(target: &str, name: &str, bytes: &[u8]) {
    let folder = seeds().join(target);
    fs::create_dir_all(&folder).expect("a folder for seeds");
    fs::write(folder.join(name), bytes).expect("a seed");
}
