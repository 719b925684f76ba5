//! Decoding takes memory in proportion to the size of the frame, whatever the frame claims.
#![allow(unsafe_code)] // a counting allocator is an implementation of GlobalAlloc, which is an unsafe trait

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use bytes::Bytes;
use quipu_protocol::wire::{ApiKey, decode_request, decode_response};
use quipu_step::peer::frame::decode;

/// The system's allocator, which also counts the bytes in use and their maximum. It counts for each
/// thread, because the other tests of this program run at the same time.
struct Counting;

thread_local! {
    /// Negative if the thread has freed more than it has allocated.
    static IN_USE: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

fn count(allocated: usize, freed: usize) {
    let most = IN_USE.get() + allocated as isize;

    PEAK.set(PEAK.get().max(most));
    IN_USE.set(most - freed as isize);
}

// SAFETY: every call goes to the system's allocator unchanged; the counters are not part of the
// contract.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: the caller keeps the contract of `alloc`, which is the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: the caller keeps the contract of `alloc_zeroed`, which is the same.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        // SAFETY: the caller keeps the contract of `realloc`, which is the same.
        unsafe { System.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(0, layout.size());
        // SAFETY: the caller keeps the contract of `dealloc`, which is the same.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

/// Returns the most bytes that `work` had in use at once.
fn peak(work: impl FnOnce()) -> usize {
    IN_USE.set(0);
    PEAK.set(0);
    work();
    PEAK.get() as usize
}

/// The bytes that any frame may cost: the first reservation for one array at each level of nesting,
/// and error values.
const BASE: usize = 96 * 1024;

/// The bytes that each byte of the frame may cost. An element of the widest structure takes only a
/// few bytes on the wire, and counts twice, because arrays grow by doubling.
const PER_BYTE: usize = 128;

fn frame(key: i16, version: i16, rest: &[u8]) -> Bytes {
    let mut frame = Vec::new();
    frame.extend(key.to_be_bytes());
    frame.extend(version.to_be_bytes());
    frame.extend(7_i32.to_be_bytes());
    frame.extend(rest);
    frame.into()
}

#[test]
fn growing_block_counts_with_its_old_and_its_new_size() {
    let grow = || std::hint::black_box(vec![0_u8; 1000]).reserve_exact(2000);

    assert_eq!(peak(grow), 1000 + 3000);
}

#[test]
fn decoding_uses_a_small_multiple_of_the_frame_length() {
    let claims = [
        b"\x81\xad\xe2\x04".to_vec(), // a compact count of ten million
        b"\xff\xff\xff\xff\x0f".to_vec(),
        b"\x00\x98\x96\x80".to_vec(), // a plain count of ten million
        b"\x7f\xff\xff\xff".to_vec(),
    ];
    check_peers(&claims);
    for &key in ApiKey::ALL {
        for version in key.accepted() {
            for claim in &claims {
                for lead in 0..24 {
                    let mut rest = b"\xff\xff".to_vec(); // no client id
                    rest.extend(vec![0; lead]);
                    rest.extend(claim);
                    check(key, version, &frame(key.number(), version, &rest));
                }
            }
            for fill in [0, 1, 2, 0x7f, 0xff] {
                let mut rest = b"\xff\xff\x00\x00\x00".to_vec();
                rest.extend(b"\x80\x80\x01"); // a compact count of 16383
                rest.extend(vec![fill; 64 * 1024]);
                check(key, version, &frame(key.number(), version, &rest));
            }
        }
    }
}

/// Checks the same for frames from other brokers, whatever their header claims.
fn check_peers(claims: &[Vec<u8>]) {
    let header = |header: &[u8]| [&(header.len() as u32).to_be_bytes()[..], header].concat();
    for claim in claims {
        for lead in 0..40 {
            for fill in [0, 1, 2] {
                check_peer(header(&[vec![fill; lead], claim.clone()].concat()));
                check_peer(header(&[vec![fill; lead], claim.clone(), vec![1; 64 * 1024]].concat()));
            }
        }
        check_peer([&claim[..], &vec![1; 64 * 1024]].concat());
        // The claim is the length of the list of successors. Before it are an empty list of sizes,
        // the correlation number and the epoch.
        check_peer(header(&[b"\x00\x00\x01\x02\x00\x02", &claim[..], &[2; 1000]].concat()));
    }
}

fn check_peer(frame: Vec<u8>) {
    let frame = Bytes::from(frame);
    let limit = BASE + PER_BYTE * frame.len();
    let cost = peak(|| drop(decode(frame.clone())));
    assert!(cost <= limit, "a frame of {} bytes cost {cost}", frame.len());
}

fn check(key: ApiKey, version: i16, frame: &Bytes) {
    let limit = BASE + PER_BYTE * frame.len();
    let request = peak(|| drop(decode_request(frame)));
    assert!(request <= limit, "{key} {version}: a request of {} bytes cost {request}", frame.len());
    let response = peak(|| drop(decode_response(key, version, &frame.slice(4..))));
    assert!(
        response <= limit,
        "{key} {version}: a response of {} bytes cost {response}",
        frame.len()
    );
}
