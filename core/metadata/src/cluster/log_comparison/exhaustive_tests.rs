//! Every history of a small partition, with every loss in a crash of all its brokers and every
//! choice of the brokers that return: no verdict gives up a committed record that a replica has.
//!
//! The bounds are three replicas, `min.insync.replicas=2`, three records and two leader epochs. Any
//! disk may lose records with proof of it, and one may hide its loss.

use std::collections::BTreeSet;

use quipu_protocol::ids::TopicId;

use super::*;

const REPLICAS: [usize; 3] = [0, 1, 2];
const MIN_ISR: usize = 2;
const MAX_RECORDS: usize = 3;
const LAST_EPOCH: i32 = 1;

/// A partition in service. A log is the leader epoch of each of its records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct History {
    logs: [Vec<i32>; 3],
    committed: Vec<i32>,
    leader: usize,
    epoch: i32,
    isr: BTreeSet<usize>,
    elr: BTreeSet<usize>,
}

impl History {
    /// Returns all histories that are one step longer.
    fn successors(&self) -> Vec<History> {
        let mut all = Vec::new();
        let mut add = |change: &dyn Fn(&mut History)| {
            let mut next = self.clone();
            change(&mut next);
            next.commit();
            all.push(next);
        };
        let leading = &self.logs[self.leader];

        if leading.len() < MAX_RECORDS {
            add(&|it| it.logs[it.leader].push(it.epoch));
        }

        for id in REPLICAS.into_iter().filter(|id| *id != self.leader) {
            add(&|it| it.fetch(id));
            if self.isr.contains(&id) {
                add(&|it| it.leave_isr(id));
            } else if self.logs[id] == *leading {
                add(&|it| it.join_isr(id));
            }
            if self.isr.contains(&id) && self.epoch < LAST_EPOCH {
                add(&|it| (it.leader, it.epoch) = (id, it.epoch + 1));
            }
        }

        all
    }

    /// Lets a follower truncate what its leader lacks, or else take one record.
    fn fetch(&mut self, id: usize) {
        let leading = &self.logs[self.leader];
        let agreed = common_prefix(leading, &self.logs[id]);
        let end = if agreed < self.logs[id].len() { agreed } else { leading.len().min(agreed + 1) };

        self.logs[id] = leading[..end].to_vec();
    }

    fn leave_isr(&mut self, id: usize) {
        self.isr.remove(&id);
        if self.isr.len() < MIN_ISR {
            self.elr.insert(id);
        }
    }

    fn join_isr(&mut self, id: usize) {
        self.isr.insert(id);
        self.elr.clear();
    }

    /// Commits what all in-sync replicas have, if they are enough.
    fn commit(&mut self) {
        let leading = &self.logs[self.leader];
        let shared = self.isr.iter().map(|id| common_prefix(leading, &self.logs[*id])).min();

        if let Some(end) =
            shared.filter(|end| self.isr.len() >= MIN_ISR && *end > self.committed.len())
        {
            self.committed = leading[..end].to_vec();
        }
    }
}

fn common_prefix(one: &[i32], other: &[i32]) -> usize {
    one.iter().zip(other).take_while(|(a, b)| a == b).count()
}

/// The replicas at the crash of all brokers. Those in the ISR or the ELR are eligible afterwards.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Crash {
    logs: [Vec<i32>; 3],
    committed: Vec<i32>,
    eligible: BTreeSet<usize>,
}

fn all_crashes() -> BTreeSet<Crash> {
    let first = History {
        logs: Default::default(),
        committed: Vec::new(),
        leader: 0,
        epoch: 0,
        isr: REPLICAS.into(),
        elr: BTreeSet::new(),
    };
    let mut seen = BTreeSet::from([first.clone()]);
    let mut open = vec![first];

    while let Some(history) = open.pop() {
        open.extend(history.successors().into_iter().filter(|next| seen.insert(next.clone())));
    }

    let crash = |History { logs, committed, isr, elr, .. }| Crash {
        logs,

        committed,
        eligible: &isr | &elr,
    };
    seen.into_iter().map(crash).collect()
}

/// A replica after its recovery.
struct Recovered {
    report: LogReport,
    /// How many of the committed records it can serve.
    served: usize,
    /// Whether it has lost a committed record, and its report does not prove that.
    hides_loss: bool,
}

/// Returns all that recovery may find on the disk of a replica.
fn recoveries(crash: &Crash, id: usize) -> Vec<Recovered> {
    let log = &crash.logs[id];
    let had = common_prefix(log, &crash.committed);
    let recovered = |end: usize, high: usize, condition| {
        let starts = (0..end).filter(|at| *at == 0 || log[at - 1] != log[*at]);
        let report = LogReport {
            log: LogId { topic: TopicId::ZERO, partition: 0 },
            leader_epoch: LeaderEpoch(LAST_EPOCH + 1),
            start: Offset(0),
            high: Offset(high as i64),
            end: Offset(end as i64),
            epochs: starts.map(|at| (LeaderEpoch(log[at]), Offset(at as i64))).collect(),
            condition,
            checkpoint: None,
        };
        let is_proven =
            matches!(condition, Condition::Damaged(_) | Condition::Copied) || high >= had;
        let served = if condition == Condition::Offline { 0 } else { end.min(had) };

        Recovered { report, served, hides_loss: end < had && !is_proven }
    };

    let mut all = vec![recovered(log.len(), log.len(), Condition::Offline)];
    for end in 0..=log.len() {
        // The stored high watermark is as old or as new as it can be.
        for high in BTreeSet::from([0, had]) {
            all.push(recovered(end, high, Condition::Crashed));
            all.push(recovered(end, high, Condition::Truncated));
        }
        if end < log.len() {
            all.push(recovered(end, 0, Condition::Damaged(Offset(log.len() as i64))));
            all.push(recovered(end, 0, Condition::Copied));
        }
    }
    all
}

/// Returns the number of verdicts, and how many elect a leader, or else the first loss. `mislead` changes
/// what the comparison is given.
fn search(mislead: fn(&mut PartitionState, &mut LogReport)) -> Result<(usize, usize), String> {
    let broker = |id: usize| BrokerId(id as i32);
    let mut verdicts = 0;
    let mut elections = 0;

    for crash in all_crashes() {
        let mut state = PartitionState::new(&REPLICAS.map(broker), |_| true);
        state.leader = None;
        state.isr.clear();
        state.elr = crash.eligible.iter().copied().map(broker).collect();

        let mut disks = REPLICAS.map(|id| recoveries(&crash, id));
        disks.iter_mut().flatten().for_each(|disk| mislead(&mut state, &mut disk.report));

        // `None` is a broker that has not returned. At worst, its disk has lost nothing.
        let choices = |id: usize| disks[id].iter().map(Some).chain([None]);
        let pairs = choices(0).flat_map(|a| choices(1).map(move |b| (a, b)));

        for back in pairs.flat_map(|(a, b)| choices(2).map(move |c| [a, b, c])) {
            if back.iter().flatten().filter(|it| it.hides_loss).count() > 1 {
                continue;
            }

            let reports =
                REPLICAS.into_iter().filter_map(|id| Some((broker(id), &back[id]?.report)));
            let comparison =
                Comparison { state: &state, reports: reports.collect(), unclean_epoch: None };
            let verdict = comparison.verdict(|_, _| true);
            verdicts += 1;

            let (Verdict::Elect(leader) | Verdict::Likely(leader, _)) = verdict else { continue };
            let served = |id: usize| {
                back[id].map_or_else(
                    || common_prefix(&crash.logs[id], &crash.committed),
                    |it| it.served,
                )
            };
            elections += 1;

            if REPLICAS.into_iter().any(|id| served(id) > served(leader.0 as usize)) {
                return Err(format!(
                    "{verdict:?} loses records of {crash:?}: {:?}",
                    comparison.reports
                ));
            }
        }
    }

    Ok((verdicts, elections))
}

#[test]
fn no_verdict_gives_up_a_committed_record() {
    assert_eq!(search(|_, _| {}), Ok((5_825_024, 4_939_337)));
}

#[test]
fn search_finds_a_witness_that_was_out_of_sync() {
    assert!(search(|state, _| state.elr.clone_from(&state.replicas)).is_err());
}

#[test]
fn search_finds_a_high_watermark_that_is_overwritten() {
    assert!(search(|_, report| report.high = report.high.min(report.end)).is_err());
}

#[test]
fn search_finds_a_damaged_tail_that_passes_for_a_torn_one() {
    let found = search(|_, report| {
        if matches!(report.condition, Condition::Damaged(_)) {
            report.condition = Condition::Truncated;
        }
    });

    assert!(found.is_err());
}

#[test]
fn search_finds_a_copy_that_passes_for_an_original() {
    let found = search(|_, report| {
        if report.condition == Condition::Copied {
            report.condition = Condition::Crashed;
        }
    });

    assert!(found.is_err());
}
