//! Checks the lines that a client in another process prints, and compares them with the log of its
//! topic at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::test_topic::Place;

/// How long a partition may go without an acknowledgement. After that, the client counts as stuck.
const SILENCE: Duration = Duration::from_secs(120);

/// What one client has printed. The client writes to one topic and reads it in one group, whose
/// committed offsets are 0 at first.
#[derive(Debug)]
pub struct Ledger {
    accounts: Vec<Account>,
    /// By member and partition, the next offset that the member reads. It is reset when the
    /// partition is assigned again.
    positions: BTreeMap<(usize, usize), i64>,
    /// By member and partition, the offset below which the member must not resume: the offset that
    /// was committed when the partition was assigned to it, or that it has committed since.
    ///
    /// Later commits of other members do not count. A member that was removed from the group while
    /// its coordinator stood still learns of it only after it has fetched the committed offsets.
    /// Neither its assignment nor that fetch is fenced (Kafka: `validateOffsetFetch` of
    /// `ClassicGroup` requires no member or generation). Its commits are.
    floors: BTreeMap<(usize, usize), i64>,
    again: i64,
    assignments: usize,
    commits: usize,
    refusals: usize,
    faults: Vec<String>,
}

/// The records and offsets of one partition.
#[derive(Debug)]
struct Account {
    /// By record number, the acknowledged offset; -1 if the client got none.
    acked: BTreeMap<usize, i64>,
    failed: BTreeSet<usize>,
    /// The number of records that were given to the client library. `None` until the client ends.
    sent: Option<usize>,
    /// The next offset that no member has read yet.
    next: i64,
    /// The highest offset whose commit was acknowledged.
    committed: i64,
    /// The time of the last acknowledgement. `None` before the first.
    last: Option<Instant>,
    longest: Duration,
}

impl Account {
    fn silence(&self) -> Duration {
        self.last.map_or(Duration::ZERO, |last| last.elapsed())
    }
}

impl Ledger {
    /// Creates the ledger of a topic with this number of partitions.
    pub fn new(partitions: usize) -> Ledger {
        let account = |_| Account {
            acked: BTreeMap::new(),
            failed: BTreeSet::new(),
            sent: None,
            next: 0,
            committed: 0,
            last: None,
            longest: Duration::ZERO,
        };
        let accounts = (0..partitions).map(account).collect();
        let positions = BTreeMap::new();
        let floors = BTreeMap::new();
        let faults = Vec::new();
        Ledger {
            accounts,
            positions,
            floors,
            again: 0,
            assignments: 0,
            commits: 0,
            refusals: 0,
            faults,
        }
    }

    /// Processes one line. tests/clients/java/Chaos.java lists the lines and their meaning.
    pub fn take(&mut self, line: &str) {
        if self.understood(line).is_none() {
            self.faults.push(line.to_string());
        }
    }

    /// Returns `None` if the line reports a fault or cannot be parsed. Both count as faults.
    fn understood(&mut self, line: &str) -> Option<()> {
        let (word, rest) = line.split_once(' ')?;
        let mut parts = rest.split(' ');
        match word {
            "assigned" => {
                self.assigned(parts.next()?.parse().ok()?, parts.next().unwrap_or_default());
                self.assignments += 1;
            }
            "lost" => {}
            "uncommitted" => self.refusals += 1,
            // The client retries by itself until its coordinator or a leader is back.
            "waits" => {}
            "acked" => {
                let partition = self.partition(parts.next()?)?;
                let number = parts.next()?.parse().ok()?;
                self.acked(partition, number, parts.next()?.parse().ok()?);
            }
            "failed" => {
                let partition = self.partition(parts.next()?)?;
                let number = parts.next()?.parse().ok()?;
                self.accounts[partition].failed.insert(number);
                self.faults.push(line.to_string());
            }
            "sent" => {
                let partition = self.partition(parts.next()?)?;
                self.accounts[partition].sent = Some(parts.next()?.parse().ok()?);
            }
            "read" => {
                let member = parts.next()?.parse().ok()?;
                let partition = self.partition(parts.next()?)?;
                let (from, to) = parts.next()?.split_once('-')?;
                self.read((member, partition), from.parse().ok()?, to.parse().ok()?);
            }
            "committed" => {
                let member = parts.next()?.parse().ok()?;
                let partition = self.partition(parts.next()?)?;
                self.committed((member, partition), parts.next()?.parse().ok()?);
            }
            _ => return None,
        }
        Some(())
    }

    fn partition(&self, text: &str) -> Option<usize> {
        text.parse().ok().filter(|partition| *partition < self.accounts.len())
    }

    /// Records that partitions were assigned to a member. Its next record shows where it resumes.
    fn assigned(&mut self, member: usize, partitions: &str) {
        for partition in partitions.split(',').filter_map(|text| text.parse().ok()) {
            self.positions.remove(&(member, partition));
            let committed = self.accounts.get(partition).map_or(0, |account| account.committed);
            self.floors.insert((member, partition), committed);
        }
    }

    fn committed(&mut self, (member, partition): (usize, usize), offset: i64) {
        self.commits += 1;
        let account = &mut self.accounts[partition];
        account.committed = account.committed.max(offset);
        let floor = self.floors.entry((member, partition)).or_default();
        *floor = (*floor).max(offset);
    }

    fn acked(&mut self, partition: usize, number: usize, offset: i64) {
        let account = &mut self.accounts[partition];
        account.longest = account.longest.max(account.silence());
        account.last = Some(Instant::now());
        if let Some(before) = account.acked.insert(number, offset) {
            self.faults.push(format!(
                "{partition}:{number} was acknowledged at {before} and again at {offset}"
            ));
        }
    }

    /// Records that a member has read the offsets `from..=to`. The client has checked that each
    /// record's value names its offset.
    fn read(&mut self, (member, partition): (usize, usize), from: i64, to: i64) {
        let account = &mut self.accounts[partition];
        let next = account.next;
        let floor = self.floors.get(&(member, partition)).copied();
        let before = self.positions.insert((member, partition), to + 1);
        if from > next {
            self.faults.push(format!("partition {partition}: {next} to {from} were never read"));
        }
        match floor {
            None => self
                .faults
                .push(format!("partition {partition}: member {member} reads it unassigned")),
            Some(floor) if before != Some(from) && from < floor => {
                let what =
                    format!("member {member} resumed at {from}, but {floor} was committed before");
                self.faults.push(format!("partition {partition}: {what}"));
            }
            Some(_) => {}
        }
        self.again += (next.min(to + 1) - from).max(0);
        account.next = next.max(to + 1);
    }

    /// Returns the faults so far of a client that is still writing, including partitions without
    /// acknowledgements.
    pub fn faults_of_a_writer(&self) -> Vec<String> {
        let silent = |(partition, account): (usize, &Account)| {
            let silence = account.silence();
            (silence > SILENCE)
                .then(|| format!("partition {partition} acknowledged nothing for {silence:?}"))
        };
        let silences = self.accounts.iter().enumerate().filter_map(silent);
        self.faults.iter().cloned().chain(silences).collect()
    }

    /// Returns whether every partition has acknowledged a record and was read.
    pub fn begun(&self) -> bool {
        self.accounts.iter().all(|account| account.last.is_some() && account.next > 0)
    }

    /// Returns the faults in the lines so far.
    pub fn faults(&self) -> &[String] {
        &self.faults
    }

    /// Compares what the client was told with the log of a partition, and returns the differences.
    /// `log` has for each offset the place that the record's value names.
    pub fn against(&self, partition: usize, log: &[Option<Place>]) -> Vec<String> {
        let account = &self.accounts[partition];
        let Some(sent) = account.sent else {
            return vec![format!("partition {partition}: the client did not say how many it sent")];
        };
        let mut wrong = Vec::new();
        let mut lies = BTreeMap::new();
        let mut highest = None;
        for (offset, said) in log.iter().enumerate() {
            match *said {
                Some((of, number)) if of == partition && number < sent => {
                    if let Some(first) = lies.insert(number, offset as i64) {
                        wrong.push(format!("{partition}:{number} lies at {first} and at {offset}"));
                    } else if highest > Some(number) {
                        wrong.push(format!(
                            "{partition}:{number} lies at {offset}, after {highest:?}"
                        ));
                    }
                    highest = highest.max(Some(number));
                }
                _ => wrong.push(format!("partition {partition}, offset {offset} holds {said:?}")),
            }
        }
        for (number, offset) in &account.acked {
            match lies.get(number) {
                None => wrong
                    .push(format!("{partition}:{number} was acknowledged at {offset} and is lost")),
                Some(found) if *offset != -1 && found != offset => {
                    wrong.push(format!(
                        "{partition}:{number} was acknowledged at {offset}, lies at {found}"
                    ));
                }
                Some(_) => {}
            }
        }
        let answered = account.acked.len() + account.failed.len();
        if answered != sent {
            wrong.push(format!("partition {partition}: {sent} were sent, {answered} answered"));
        }
        if account.next != log.len() as i64 {
            wrong.push(format!(
                "partition {partition}: read up to {} of {}",
                account.next,
                log.len()
            ));
        }
        wrong
    }

    /// Returns a summary for people, and the number of acknowledged commits.
    pub fn totals(&self) -> (String, usize) {
        let sum = |of: fn(&Account) -> usize| self.accounts.iter().map(of).sum::<usize>();
        let sent = sum(|account| account.sent.unwrap_or(0));
        let acked = sum(|account| account.acked.len());
        let read = sum(|account| account.next as usize);
        let longest = self.accounts.iter().map(|account| account.longest).max().unwrap_or_default();
        let Ledger { again, assignments, commits, refusals, .. } = self;
        let text = format!(
            "{sent} records, {acked} acknowledged, silent for {:.2} s at most; {read} read and \
             {again} of them again, {assignments} assignments, {commits} commits acknowledged and \
             {refusals} not",
            longest.as_secs_f64()
        );
        (text, *commits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(lines: &[&str]) -> Ledger {
        let mut ledger = Ledger::new(2);
        lines.iter().for_each(|line| ledger.take(line));
        ledger
    }

    #[test]
    fn only_uncommitted_records_may_be_read_again() {
        let begun = ["assigned 1 0,1", "read 1 1 0-9", "committed 1 1 10", "read 1 1 10-19"];
        let resumed = |from| told(&[&begun[..], &["lost 1 0,1", "assigned 2 1", from]].concat());
        let ledger = resumed("read 2 1 10-24");
        assert_eq!((ledger.faults().len(), ledger.again, ledger.accounts[1].next), (0, 10, 25));
        let below = "partition 1: member 2 resumed at 9, but 10 was committed before";
        assert_eq!(resumed("read 2 1 9-24").faults(), [below]);
        assert_eq!(resumed("read 2 1 21-24").faults(), ["partition 1: 20 to 21 were never read"]);
    }

    #[test]
    fn expelled_reader_may_resume_at_its_committed_offset() {
        let begun = ["assigned 1 0", "read 1 0 0-9", "committed 1 0 5", "assigned 2 0"];
        let expelled = [
            "assigned 1 0",
            "read 1 0 5-14",
            "committed 1 0 15",
            "read 2 0 5-14",
            "read 2 0 15-19",
        ];
        let ledger = told(&[&begun[..], &expelled].concat());
        assert_eq!((ledger.faults().len(), ledger.again), (0, 15));
        let back = ["committed 2 0 20", "read 2 0 15-19"];
        let ledger = told(&[&begun[..], &expelled, &back].concat());
        assert_eq!(
            ledger.faults(),
            ["partition 0: member 2 resumed at 15, but 20 was committed before"]
        );
        assert_eq!(told(&["read 1 0 0-4"]).faults(), ["partition 0: member 1 reads it unassigned"]);
    }

    #[test]
    fn unreadable_lines_and_failures_are_errors() {
        let lines = [
            "failed 0 3 timed out",
            "acked 2 0 0",
            "read 1 0 x-y",
            "fault no place to resume",
            "assigned",
        ];
        assert_eq!(told(&lines).faults(), lines);
        assert!(
            told(&["uncommitted 1 it moves", "waits 1 for it", "lost 1 ", "assigned 1 "])
                .faults()
                .is_empty()
        );
        let twice = told(&["acked 0 0 0", "acked 0 0 7"]);
        assert_eq!(twice.faults(), ["0:0 was acknowledged at 0 and again at 7"]);
    }

    #[test]
    fn acknowledged_record_is_in_the_log_once_at_its_offset() {
        let acked = [
            "acked 1 0 0",
            "acked 1 1 -1",
            "acked 1 2 2",
            "assigned 1 1",
            "read 1 1 0-2",
            "sent 1 3",
        ];
        let against = |numbers: &[usize]| {
            let log: Vec<Option<Place>> = numbers.iter().map(|number| Some((1, *number))).collect();
            let wrong = told(&acked).against(1, &log);
            wrong.into_iter().filter(|text| !text.contains("read up to")).collect::<Vec<_>>()
        };
        assert!(against(&[0, 1, 2]).is_empty());
        assert_eq!(against(&[0, 1]), ["1:2 was acknowledged at 2 and is lost"]);
        assert_eq!(
            against(&[0, 1, 2, 2]),
            ["1:2 lies at 2 and at 3", "1:2 was acknowledged at 2, lies at 3"]
        );
        let reordered = ["1:1 lies at 2, after Some(2)", "1:2 was acknowledged at 2, lies at 1"];
        assert_eq!(against(&[0, 2, 1]), reordered);
        assert_eq!(against(&[0, 1, 2, 3]), ["partition 1, offset 3 holds Some((1, 3))"]);
    }

    #[test]
    fn missing_response_and_unread_log_are_errors() {
        let ledger = told(&["acked 0 0 0", "sent 0 2"]);
        assert!(!ledger.begun());
        let wrong = ["partition 0: 2 were sent, 1 answered", "partition 0: read up to 0 of 1"];
        assert_eq!(ledger.against(0, &[Some((0, 0))]), wrong);
        assert_eq!(
            ledger.against(1, &[]),
            ["partition 1: the client did not say how many it sent"]
        );
    }
}
