//! When segments were last written to.

use std::collections::BTreeMap;

use super::*;

#[test]
fn recovery_reports_the_last_write_of_old_segments() {
    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);
    run(&mut store, vec![create(LOG)]);
    let writes = [(0, -1, false), (1, -1, false), (2, 5, true), (3, -1, true)];
    for (at, time, roll) in writes {
        disk.set_clock(Timestamp(1_000 * (at + 1)));
        run(
            &mut store,
            vec![StoreOp::Append { log: LOG, batches: vec![batch(at, &[time], 100)], roll }],
        );
    }
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    drop(store);
    disk.set_clock(Timestamp(9_000));
    let (_, found) = open(&disk);
    let log = found.logs.into_iter().find(|found| found.log == LOG).expect("it is there");
    assert_eq!(log.segments.len(), 3);
    let expected =
        [(0, 2_000), (2, 3_000), (3, 4_000)].map(|(base, at)| (Offset(base), Timestamp(at)));
    assert_eq!(log.written, BTreeMap::from(expected));
}
