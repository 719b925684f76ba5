//! Property: whatever offset or time a log is asked for, segments and indexes lead to the same
//! result as a look at every record.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

/// A batch: the times of its records, the size of their values, and whether it begins a new
/// segment.
#[derive(Clone, Debug)]
struct Written {
    times: Vec<i64>,
    bytes: usize,
    roll: bool,
}

fn written() -> impl Strategy<Value = Written> {
    let time = prop_oneof![1 => Just(-1), 12 => 0..40i64];
    (vec(time, 1..4), 0..150usize, prop::bool::weighted(0.2))
        .prop_map(|(times, bytes, roll)| Written { times, bytes, roll })
}

/// Every record: its offset, its time, and where its batch begins and ends.
type Plain = Vec<(i64, i64, (i64, i64))>;

fn fill(store: &mut Store<SimDisk>, batches: &[Written]) -> Plain {
    let mut records = Plain::new();
    run(store, vec![create(LOG)]);
    for Written { times, bytes, roll } in batches {
        let at = records.len() as i64;
        let batches = vec![batch(at, times, *bytes)];
        run(store, vec![StoreOp::Append { log: LOG, batches, roll: *roll && at > 0 }]);
        let within = (at, at + times.len() as i64);
        records.extend(times.iter().zip(at..).map(|(time, offset)| (offset, *time, within)));
    }
    records
}

/// Flips bits of index files, which have no checksums of their own.
fn spoil(disk: &SimDisk, flips: &[(Index, Index)]) {
    let indexes: Vec<String> =
        disk.paths().into_keys().filter(|path| path.ends_with("index")).collect();
    for (which, place) in flips.iter().filter(|_| !indexes.is_empty()) {
        let path = which.get(&indexes);
        let bytes = disk.contents(path).map_or(0, |contents| contents.len());
        if bytes > 0 {
            disk.flip(path, place.index(bytes) as u64, 2);
        }
    }
}

fn check(store: &Store<SimDisk>, records: &Plain, (start, below): (i64, i64), budget: usize) {
    let reader = store.reader();
    assert!(matches!(reader.read(all(start - 1, start)), Err(ReadError::Gone(_))) || start == 0);
    for (offset, _, within) in records.iter().filter(|(offset, ..)| *offset >= start) {
        let range = LogRange { max_bytes: 1, ..all(*offset, records.len() as i64) };
        let found = reader.batches(range).expect("readable");
        assert_eq!(found.len(), 1, "one, however large");
        let header = found[0].header();
        assert_eq!((header.base_offset.0, header.next_offset().0), *within, "asked for {offset}");
        let sizes = |range| {
            reader.batches(range).expect("readable").iter().map(Batch::size).collect::<Vec<_>>()
        };
        let (whole, some) = (
            sizes(all(*offset, below)),
            sizes(LogRange { max_bytes: budget, ..all(*offset, below) }),
        );
        let mut sum = 0;
        let fits = |size: &&usize| {
            let first = sum == 0;
            sum += **size;
            first || sum <= budget
        };
        assert_eq!(
            some,
            whole.iter().take_while(fits).copied().collect::<Vec<_>>(),
            "{budget} bytes of {offset}..{below}"
        );
    }
    let seen =
        || records.iter().filter(|(offset, _, within)| *offset >= start && within.1 <= below);
    let look = |what| {
        let found = reader.look(LOG, what, Offset(below)).expect("readable");
        found.map(|Found { offset, timestamp, .. }| (offset.0, timestamp.0))
    };
    for time in 0..=41 {
        let wanted = seen().find(|(_, at, _)| *at >= time).map(|(offset, at, _)| (*offset, *at));
        assert_eq!(look(Lookup::AtOrAfter(Timestamp(time))), wanted, "at or after {time}");
    }
    let newest = seen().map(|(_, at, _)| *at).max().filter(|at| *at >= 0);
    let wanted =
        seen().find(|(_, at, _)| Some(*at) == newest).map(|(offset, at, _)| (*offset, *at));
    assert_eq!(look(Lookup::MaxTimestamp), wanted, "the largest time");
}

proptest! {
    #[test]
    fn index_lookup_matches_a_full_scan(
        batches in vec(written(), 1..40),
        (start, below, cut) in (0..=100i64, 0..=100i64, prop::option::of(0..40usize)),
        anew in prop::option::of(vec(any::<(Index, Index)>(), 0..4)),
        budget in 0..3000usize,
    ) {
        let disk = SimDisk::new(1);
        let (mut store, _) = open(&disk);
        let mut records = fill(&mut store, &batches);
        if let Some(cut) = cut.filter(|cut| (1..batches.len()).contains(cut)) {
            let left = batches[..cut].iter().map(|batch| batch.times.len()).sum();
            run(&mut store, vec![StoreOp::Truncate { log: LOG, to: Offset(left as i64) }]);
            records.truncate(left);
        }
        let end = records.len() as i64;
        let start = end * start / 100;
        run(&mut store, vec![StoreOp::Trim { log: LOG, start: Offset(start) }, StoreOp::Checkpoint { clean: anew.is_some() }]);
        if let Some(flips) = anew {
            drop(store);
            spoil(&disk, &flips);
            store = open(&disk).0;
        }
        check(&store, &records, (start, start + (end - start) * below / 100), budget);
    }
}
