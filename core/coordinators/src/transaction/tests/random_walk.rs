//! Random requests of producers and zombies, with retries, time-outs, failovers, and markers that
//! are late, lost or written twice. No transaction is both committed and aborted, and each
//! partition gets the marker that was decided.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::transaction::records::{read, read_key, stored};
use crate::transaction::state::{LAST_EPOCH, Status, Transaction, Verdict};

const IDS: [&str; 2] = ["x", "y"];

/// One random event. Sessions and markers are identified by their index, modulo their number.
#[derive(Clone, Debug)]
enum Step {
    /// A new producer takes over an id.
    Start {
        id: usize,
        version: i16,
    },
    /// A producer asks for a new epoch.
    Renew {
        session: usize,
    },
    Add {
        session: usize,
        partition: i32,
    },
    /// A producer ends its transaction, and may repeat the request.
    End {
        session: usize,
        commit: bool,
        twice: bool,
    },
    /// A marker arrives. It may fail, and its report may be lost although it was written.
    Deliver {
        marker: usize,
        written: bool,
        reported: bool,
    },
    /// A marker of an earlier coordinator arrives.
    Late {
        marker: usize,
    },
    Pass {
        ms: u64,
    },
    FailOver,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    // New sessions are rare, so that most requests come from a producer that is not fenced.
    let session = prop_oneof![3 => Just(0usize), 1 => 0..6usize];
    let flag = any::<bool>;
    let marker = 0..20usize;
    let step = prop_oneof![
        2 => (0..2usize, prop_oneof![Just(V1), Just(V2)]).prop_map(|(id, version)| Step::Start { id, version }),
        1 => session.clone().prop_map(|session| Step::Renew { session }),
        8 => (session.clone(), 0..3i32).prop_map(|(session, partition)| Step::Add { session, partition }),
        5 => (session, flag(), flag())
            .prop_map(|(session, commit, twice)| Step::End { session, commit, twice }),
        8 => (marker.clone(), flag(), flag())
            .prop_map(|(marker, written, reported)| Step::Deliver { marker, written, reported }),
        1 => marker.prop_map(|marker| Step::Late { marker }),
        2 => prop_oneof![0..2_000u64, 20_000..70_000u64].prop_map(|ms| Step::Pass { ms }),
        1 => Just(Step::FailOver),
    ];
    prop::collection::vec(step, 1..100)
}

/// A producer as its application sees it.
struct Session {
    id: usize,
    version: i16,
    producer: Producer,
    /// The index of its transaction, if it has added partitions.
    open: Option<usize>,
}

/// A transaction with the markers that its partitions got.
struct Written {
    producer: Producer,
    partitions: BTreeSet<i32>,
    /// The result that the producer was told.
    told: Option<Verdict>,
    markers: BTreeMap<i32, Verdict>,
}

/// What a partition knows of a producer id.
#[derive(Default)]
struct Known {
    open: Option<usize>,
    coordinator: i32,
}

struct Run {
    w: World,
    sessions: Vec<Session>,
    transactions: Vec<Written>,
    partitions: BTreeMap<(i32, ProducerId), Known>,
    /// Markers under way, with the epoch of their coordinator.
    sent: Vec<(i32, Markers)>,
    late: Vec<(i32, Markers)>,
    coordinator: i32,
    given: BTreeSet<Producer>,
    /// How many records are checked, and the state that results from them.
    checked: (usize, BTreeMap<String, Transaction>),
}

impl Run {
    /// Begins with an id whose epochs are nearly used up.
    fn new() -> Run {
        let mut w = World::new();
        let producer = Producer { id: ProducerId(1), epoch: LAST_EPOCH - 3 };
        let old = Transaction::initialized(producer, None, false, 60_000, START);
        w.log.push((stored("x", &old), START));
        w.fail_over();
        Run {
            w,
            sessions: Vec::new(),
            transactions: Vec::new(),
            partitions: BTreeMap::new(),
            sent: Vec::new(),
            late: Vec::new(),
            coordinator: 0,
            given: BTreeSet::new(),
            checked: (0, BTreeMap::new()),
        }
    }

    /// Returns the index of a session, counted from the newest.
    fn session(&self, back: usize) -> Option<usize> {
        self.sessions.len().checked_sub(1 + back % self.sessions.len().max(1))
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Start { id, version } => {
                if let Some(producer) = self.init(id, None) {
                    self.sessions.push(Session { id, version, producer, open: None });
                }
            }
            Step::Renew { session } => self.renew(session),
            Step::Add { session, partition } => self.add(session, partition),
            Step::End { session, commit, twice } => self.end(session, commit, twice),
            Step::Deliver { marker, written, reported } if !self.sent.is_empty() => {
                let (epoch, markers) = self.sent.swap_remove(marker % self.sent.len());
                self.deliver(epoch, &markers, written, reported);
            }
            Step::Late { marker } if !self.late.is_empty() => {
                let (epoch, markers) = self.late.swap_remove(marker % self.late.len());
                self.write(epoch, &markers);
            }
            Step::Deliver { .. } | Step::Late { .. } => {}
            Step::Pass { ms } => self.w.pass(ms),
            Step::FailOver => {
                self.late.append(&mut self.sent);
                self.w.fail_over();
                self.coordinator += 1;
            }
        }
        let new = std::mem::take(&mut self.w.markers);
        self.sent.extend(new.into_iter().map(|markers| (self.coordinator, markers)));
        self.check();
    }

    fn init(&mut self, id: usize, sender: Option<Producer>) -> Option<Producer> {
        let response = self.w.init(IDS[id], sender);
        let producer =
            Producer { id: ProducerId(response.producer_id), epoch: response.producer_epoch };
        (response.error_code == ErrorCode::NONE).then_some(producer)
    }

    fn renew(&mut self, session: usize) {
        let Some(at) = self.session(session) else { return };
        let id = self.sessions[at].id;
        let before = self.sessions[at].producer;
        if let Some(producer) = self.init(id, Some(before)) {
            assert_eq!(self.init(id, Some(before)), Some(producer), "a retry gets the same epoch");
            assert!(self.given.insert(producer), "{producer:?} is given to two producers");
            (self.sessions[at].producer, self.sessions[at].open) = (producer, None);
        }
    }

    /// Adds a partition, and writes a record there if that is allowed.
    fn add(&mut self, session: usize, partition: i32) {
        let Some(at) = self.session(session) else { return };
        let Session { id, producer, open, .. } = self.sessions[at];
        if self.w.add(IDS[id], producer, &[partition]) != ErrorCode::NONE {
            return;
        }
        let number = open.unwrap_or(self.transactions.len());
        if open.is_none() {
            let partitions = BTreeSet::new();
            let markers = BTreeMap::new();
            self.transactions.push(Written { producer, partitions, told: None, markers });
            self.sessions[at].open = Some(number);
        }
        self.transactions[number].partitions.insert(partition);
        let known = self.partitions.entry((partition, producer.id)).or_default();
        assert!(
            known.open.is_none_or(|open| open == number),
            "two transactions are mixed in a partition"
        );
        known.open = Some(number);
    }

    fn end(&mut self, session: usize, commit: bool, twice: bool) {
        let Some(at) = self.session(session) else { return };
        let Session { id, producer, open, version } = self.sessions[at];
        let response = self.w.end(version, IDS[id], producer, commit);
        if response.error_code != ErrorCode::NONE {
            return;
        }
        if twice {
            let again = self.w.end(version, IDS[id], producer, commit);
            assert!(
                again == response || again.error_code == ErrorCode::CONCURRENT_TRANSACTIONS,
                "{again:?}"
            );
        }
        let verdict = if commit { Verdict::Commit } else { Verdict::Abort };
        let other = !commit;
        let reversed = self.w.end(version, IDS[id], producer, other).error_code;
        assert_eq!(reversed, reversal_error(version, commit), "a decision is final");
        if let Some(number) = open {
            self.transactions[number].told = Some(verdict);
        }
        (self.sessions[at].producer, self.sessions[at].open) = (next(&response), None);
    }

    fn deliver(&mut self, epoch: i32, markers: &Markers, written: bool, reported: bool) {
        if written {
            self.write(epoch, markers);
        }
        let failed =
            if written && reported { Partitions::new() } else { markers.partitions.clone() };
        let outcome = self.w.transactions.markers_done(self.w.now, markers, &failed);
        self.w.absorb(outcome);
    }

    /// Writes markers as partitions do: those of an earlier coordinator are refused.
    fn write(&mut self, epoch: i32, markers: &Markers) {
        for partition in markers.partitions.values().flatten() {
            let known = self.partitions.entry((*partition, markers.producer.id)).or_default();
            if epoch < known.coordinator {
                continue;
            }
            known.coordinator = epoch;
            if let Some(open) = known.open.take() {
                let written = &mut self.transactions[open];
                let least = written.producer.epoch + i16::from(markers.transaction_version >= 2);
                assert!(markers.producer.epoch >= least, "{markers:?} is older than the records");
                written.markers.insert(*partition, markers.verdict);
            }
        }
    }

    /// Checks the new records, and that replaying all records gives the current state.
    fn check(&mut self) {
        let (from, known) = &mut self.checked;
        for (record, _) in &self.w.log[*from..] {
            let id = read_key(&record.key).unwrap();
            let next = read(record.value.as_ref().expect("no id expires here")).unwrap();
            match (known.get(&id).map(|before| before.status), next.status) {
                (Some(Status::Prepared(decided)), Status::Complete(done)) => {
                    assert_eq!(decided, done)
                }
                (Some(Status::Prepared(_)), other) => panic!("{other:?} follows a decision"),
                (Some(Status::Ongoing), Status::Empty | Status::Complete(_)) => {
                    panic!("no markers for {next:?}")
                }
                _ => {}
            }
            known.insert(id, next);
        }
        *from = self.w.log.len();
        let live = &self.w.transactions.shards.state(0).transactions;
        assert!(
            live.iter().map(|(id, t)| (&**id, t)).eq(known.iter().map(|(id, t)| (id.as_str(), t)))
        );
    }

    /// Lets everything end, and checks the result of each transaction.
    fn finish(mut self) {
        for _ in 0..4 {
            self.take(Step::Pass { ms: 80_000 });
            while !self.sent.is_empty() {
                self.take(Step::Deliver { marker: 0, written: true, reported: true });
            }
        }
        assert!(self.partitions.values().all(|known| known.open.is_none()), "a transaction hangs");
        for Written { partitions, told, markers, .. } in &self.transactions {
            assert!(markers.keys().eq(partitions), "each partition gets a marker");
            let verdicts: Vec<Verdict> = markers.values().copied().collect();
            assert!(
                verdicts.iter().all(|verdict| *verdict == told.unwrap_or(verdicts[0])),
                "{verdicts:?}, {told:?}"
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn random_walks_never_tear_a_transaction(steps in steps()) {
        let mut run = Run::new();
        steps.into_iter().for_each(|step| run.take(step));
        run.finish();
    }
}
