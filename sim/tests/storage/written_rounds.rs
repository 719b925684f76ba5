//! Appends that are written while earlier ones are synced: a power loss keeps whatever was synced,
//! and nothing but the beginning of the rest.

use quipu_storage::written_round::WrittenRound;

use super::*;

const LOGS: [LogId; 2] = [LOG, LogId { topic: TopicId([5; 16]), partition: 4 }];

/// A log directory with appends on their way to the disk.
struct Writer {
    store: Store<SimDisk>,
    /// The end of each log.
    ends: [i64; 2],
    /// The rounds that are written, each with the ends of the logs.
    written: Vec<(WrittenRound<SimDisk>, [i64; 2])>,
    synced: [i64; 2],
}

impl Writer {
    fn new(store: Store<SimDisk>, ends: [i64; 2]) -> Writer {
        Writer { store, ends, written: Vec::new(), synced: ends }
    }

    /// Writes a round of appends. Returns false if the machine has stopped.
    fn write(&mut self, rng: &mut Rng) -> bool {
        let mut round = Vec::new();
        for _ in 0..1 + rng.below(4) {
            let n = rng.below(2) as usize;
            let at = self.ends[n];
            let batches =
                vec![batch(at, &vec![at; 1 + rng.below(3) as usize], rng.below(400) as usize)];
            self.ends[n] = batches[0].header().next_offset().0;
            round.push((
                WriteSequence(1),
                StoreOp::Append { log: LOGS[n], batches, roll: at > 0 && rng.percent(20) },
            ));
        }
        assert_eq!(self.store.overlapping(&round), round.len());
        let written = self.store.write(&mut round);
        written.is_ok_and(|written| {
            self.written.push((written, self.ends));
            true
        })
    }

    /// Syncs some of the rounds that are written, one by one or together. Returns false if the
    /// machine has stopped.
    fn sync(&mut self, rng: &mut Rng) -> bool {
        let some = 1 + rng.below(self.written.len() as u64) as usize;
        let mut some = self.written.drain(..some);
        let (mut round, mut ends) = some.next().expect("at least one is written");
        for (next, later) in some {
            round.join(next);
            ends = later;
        }
        round.sync().is_ok_and(|stored| {
            assert!(stored.failed.is_empty() && stored.kept);
            self.synced = ends;
            true
        })
    }

    /// Runs until the machine stops.
    fn run(&mut self, rng: &mut Rng) {
        loop {
            let works = match rng.below(10) {
                0..5 => self.write(rng),
                _ if !self.written.is_empty() => self.sync(rng),
                // Everything is synced, so other operations may follow.
                5..7 => self
                    .store
                    .run(&mut vec![(WriteSequence(1), StoreOp::Checkpoint { clean: false })])
                    .is_ok(),
                _ => self
                    .store
                    .run(&mut vec![(WriteSequence(1), StoreOp::Tidy { logs: LOGS.to_vec() })])
                    .is_ok(),
            };
            if !works {
                return;
            }
        }
    }
}

#[test]
fn synced_appends_survive_a_power_loss_while_later_ones_are_written() {
    let (mut kept, mut lost) = (0, 0);
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let disk = SimDisk::new(seed);
        let mut store = open(&disk).0;
        run(&mut store, LOGS.map(create).to_vec());
        run(
            &mut store,
            LOGS.map(|log| StoreOp::Append { log, batches: vec![batch(0, &[0], 9)], roll: false })
                .to_vec(),
        );
        let mut writer = Writer::new(store, [1, 1]);
        for life in 0..4 {
            disk.crash_after(10 + rng.below(100));
            writer.run(&mut rng);
            let again = writer
                .store
                .run(&mut vec![(WriteSequence(9), StoreOp::Checkpoint { clean: true })]);
            assert!(disk.is_down() && again.is_err(), "once dead, for ever dead");
            disk.lose_power();
            let (store, found) = open(&disk);
            let ends = LOGS
                .map(|id| found.logs.iter().find(|l| l.log == id).expect("it has records").end.0);
            for n in 0..2 {
                let what = format!("seed {seed}, life {life}, log {n}");
                assert!(
                    (writer.synced[n]..=writer.ends[n]).contains(&ends[n]),
                    "{what}: it ends at {}",
                    ends[n]
                );
                let range = LogRange { log: LOGS[n], ..all(0, ends[n]) };
                let batches =
                    store.reader().batches(LogRange { max_bytes: 1 << 30, ..range }).expect(&what);
                assert_eq!(
                    batches.last().map(|b| b.header().next_offset().0),
                    Some(ends[n]),
                    "{what}"
                );
                (kept, lost) = (kept + writer.synced[n], lost + writer.ends[n] - ends[n]);
            }
            writer = Writer::new(store, ends);
        }
    }
    assert!(kept > 10_000 && lost > 1000, "{kept} kept, {lost} lost: this proves nothing");
}

#[test]
fn failed_sync_fails_all_later_rounds() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 3);
    let first = store.write(&mut vec![(WriteSequence(1), append(3, 100))]).expect("written");
    let second = store.write(&mut vec![(WriteSequence(2), append(4, 100))]).expect("written");
    disk.fail_next_sync();
    let why = first.sync().expect_err("the sync failed");
    assert_eq!(
        store.write(&mut vec![(WriteSequence(3), append(5, 100))]).map(drop),
        Err(why.clone())
    );
    assert_eq!(
        second.sync().map(drop),
        Err(why),
        "the disk would say Ok now, but the state of the file is unknown"
    );
}
