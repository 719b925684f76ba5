//! Sends a hundred thousand random frames, most of them invalid. The broker must handle each, and
//! its memory must not grow.

use std::io::{Read, Write};

use bytes::Bytes;
use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::{ApiKey, Request};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_xoshiro::SplitMix64;

use crate::client::{self, Client};
use crate::own_process;
use crate::server::Server;

const FRAMES: u64 = 100_000;
const WARM_UP: u64 = 10_000;
/// The memory that the process may gain after the warm-up. This is slack of the allocator, not
/// something kept for each frame.
const GROWTH_BYTES: u64 = 32 << 20;
const FRAMES_A_CONNECTION: usize = 4;
const THREADS: u64 = 4;

#[test]
fn random_frames_neither_crash_the_broker_nor_fill_its_memory() {
    own_process::run(check_growth);
}

fn check_growth() {
    let server = Server::start(|_| {});
    let mut honest = Client::connect(server.address);
    honest.create_topic("t");
    let tasks = server.tasks();
    storm(&server, WARM_UP);
    let before = resident_bytes();
    storm(&server, FRAMES);
    let after = resident_bytes();
    assert_eq!(honest.produce("t", b"still here"), honest.produce("t", b"and here") - 1);
    server.wait_until("only the honest client is left", |counts| counts.connections_open == 1);
    server.wait_until("what they took from the budget was given back", |_| {
        server.queued_bytes() == 0
    });
    server.wait_until("no task of theirs is left", |_| server.tasks() <= tasks);
    let grown = after.saturating_sub(before);
    assert!(grown <= GROWTH_BYTES, "{FRAMES} frames made {before} bytes grow by {grown}");
}

/// Sends frames until the broker has handled `frames` of them: it answered them, or closed the
/// connection because of them.
fn storm(server: &Server, frames: u64) {
    let judged = || server.counts().requests + server.counts().connections_cut;
    let target = judged() + frames;
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            scope.spawn(move || {
                let mut rng = SplitMix64::seed_from_u64(frames + thread);
                while judged() < target {
                    send_some(server, &mut rng);
                }
            });
        }
    });
}

fn send_some(server: &Server, rng: &mut SplitMix64) {
    let mut client = Client::connect(server.address);
    for _ in 0..FRAMES_A_CONNECTION {
        let frame = bad_frame(&mut client, rng);
        if client.socket.write_all(&frame).is_err() {
            return;
        }
    }
    client.close_writing();
    let _ = client.socket.read_to_end(&mut Vec::new());
}

fn bad_frame(client: &mut Client, rng: &mut SplitMix64) -> Vec<u8> {
    match rng.random_range(0..8) {
        0 => bytes(rng, 64),
        1 => framed(&bytes(rng, 300)),
        2 => {
            framed(&[&header(rng.random(), rng.random_range(0..20))[..], &bytes(rng, 200)].concat())
        }
        3 => {
            let (key, version) = known(rng);
            framed(&[&header(key, version)[..], &bytes(rng, 200)].concat())
        }
        4 => {
            let (key, version) = known(rng);
            let counts = [0x7f, 0xff, 0xff, 0xff].repeat(rng.random_range(1..=6));
            framed(&[&header(key, version)[..], &[0, 0], &counts].concat())
        }
        5 => {
            let good = good_request(client, rng);
            let cut = rng.random_range(8..good.len() - 4);
            framed(&good[4..4 + cut])
        }
        6 => {
            let mut changed = good_request(client, rng).to_vec();
            for _ in 0..rng.random_range(1..=3) {
                let at = rng.random_range(12..changed.len());
                changed[at] = rng.random();
            }
            changed
        }
        _ => good_request(client, rng).to_vec(),
    }
}

/// Returns a valid request. It changes nothing, except that it may append to the only topic.
fn good_request(client: &mut Client, rng: &mut SplitMix64) -> Bytes {
    let request: Request = match rng.random_range(0..6) {
        0 => MetadataRequest { allow_auto_topic_creation: false, ..Default::default() }.into(),
        1 => client::fetch("t", 0, 0).into(),
        2 => client::produce("t", b"a value that is sent in good order", 1).into(),
        3 => {
            FindCoordinatorRequest { coordinator_keys: vec!["g".to_owned()], ..Default::default() }
                .into()
        }
        4 => {
            let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
            let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions }];
            ListOffsetsRequest { topics, ..Default::default() }.into()
        }
        _ => ApiVersionsRequest {
            client_software_name: "storm".to_owned(),
            client_software_version: "1".to_owned(),
            ..Default::default()
        }
        .into(),
    };
    let version = match request.key() {
        ApiKey::ApiVersions => 3,
        ApiKey::FindCoordinator => 4,
        ApiKey::ListOffsets => 6,
        _ => 9,
    };
    client.encode(request, version)
}

fn known(rng: &mut SplitMix64) -> (i16, i16) {
    // There are no requests here that create topics or groups: a valid one would leave something
    // behind.
    let keys = [
        ApiKey::Produce,
        ApiKey::Fetch,
        ApiKey::ListOffsets,
        ApiKey::ApiVersions,
        ApiKey::DescribeGroups,
    ];
    let key = *keys.choose(rng).expect("there are keys");
    (key.number(), rng.random_range(key.accepted()))
}

fn header(key: i16, version: i16) -> [u8; 8] {
    let mut header = [0; 8];
    header[..2].copy_from_slice(&key.to_be_bytes());
    header[2..4].copy_from_slice(&version.to_be_bytes());
    header
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as i32).to_be_bytes()[..], body].concat()
}

/// Returns the resident memory of this process, in bytes.
fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    let pages: u64 = statm.split_whitespace().nth(1).unwrap().parse().unwrap();
    pages * 4096
}

/// Returns between 1 and `most` random bytes.
fn bytes(rng: &mut SplitMix64, most: usize) -> Vec<u8> {
    (0..rng.random_range(1..=most)).map(|_| rng.random()).collect()
}
