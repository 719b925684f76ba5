//! One node that gets messages: the rules that keep a quorum consistent.

use std::time::Duration;

use bytes::Bytes;
use quipu_log::log::roll_and_retention::RollParams;
use quipu_log::log::tail::TailSpace;
use quipu_log::log::{AppendContext, Log};
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use quipu_protocol::record::build::BatchBuilder;
use quipu_protocol::time::{Instant, Timestamp};

use super::world::TIMES;
use crate::quorum::conflict::Conflict;
use crate::quorum::messages::{Body, Fetch, Message, QuorumAnswer, QuorumRequest, Vote};
use crate::quorum::{Config, ElectionState, Output, Quorum, Voter, Voters, WriteId};

pub(super) fn voter(id: i32) -> Voter {
    Voter { id: BrokerId(id), directory: [id as u8; 16] }
}

/// One node of three, with its log.
pub(super) struct One {
    pub(super) now: Instant,
    pub(super) quorum: Quorum,
    pub(super) log: Log,
    pub(super) space: TailSpace,
    out: Vec<Output>,
}

impl One {
    /// Creates a node with flushed records of these epochs, and with this election state on its
    /// disk.
    pub(super) fn new(epochs: &[i32], found: ElectionState) -> One {
        One::among(3, epochs, found)
    }

    fn among(voters: i32, epochs: &[i32], found: ElectionState) -> One {
        let config = Config {
            me: voter(1),
            times: TIMES,
            seed: 9,
            listed: Vec::new(),
            leads_after: Duration::ZERO,
        };
        let voters =
            Voters::Formed((1..=voters).map(|id| (BrokerId(id), voter(id).directory)).collect());
        let now = Instant(0);
        let mut one = One {
            now,
            quorum: Quorum::new(config, voters, found, now),
            log: Log::empty(LogId::METADATA),
            space: TailSpace::new(1 << 20),
            out: Vec::new(),
        };
        epochs.iter().for_each(|epoch| one.append(*epoch));
        one.log.flushed_to(one.log.end());
        one
    }

    fn append(&mut self, epoch: i32) {
        let mut batch =
            BatchBuilder::plain(Timestamp(0), &[(None, Some(Bytes::from_static(b"x")))]);
        let shape = RollParams { bytes: 1 << 20, age_ms: i64::MAX };
        let context = AppendContext { epoch: LeaderEpoch(epoch), shape, at: Timestamp(0) };
        self.log.append(&mut batch, &context, &mut self.space);
    }

    pub(super) fn hear(
        &mut self,
        from: i32,
        epoch: i32,
        correlation: u64,
        body: Body,
    ) -> Vec<Output> {
        let message = Message { correlation, epoch: LeaderEpoch(epoch), body };
        self.quorum.receive(self.now, BrokerId(from), message, &self.log, &mut self.out);
        std::mem::take(&mut self.out)
    }

    pub(super) fn answer(
        &mut self,
        from: i32,
        epoch: i32,
        correlation: u64,
        answer: QuorumAnswer,
    ) -> Vec<Output> {
        self.hear(from, epoch, correlation, Body::Answer(answer))
    }

    pub(super) fn wait(&mut self) -> Vec<Output> {
        self.now = self.quorum.next_deadline().expect("something is due");
        self.quorum.tick(self.now, &self.log, &mut self.out);
        std::mem::take(&mut self.out)
    }

    pub(super) fn kept(&mut self, write: WriteId) -> Vec<Output> {
        self.quorum.kept(self.now, write, &self.log, &mut self.out);
        std::mem::take(&mut self.out)
    }

    fn settle(&mut self) -> Vec<Output> {
        self.quorum.settle(self.now, &self.log, &mut self.out);
        std::mem::take(&mut self.out)
    }

    /// Returns a leader that was elected with the vote of node 2.
    pub(super) fn elected(epochs: &[i32], epoch: i32) -> One {
        let mut one = One::new(
            epochs,
            ElectionState { epoch: LeaderEpoch(epoch - 1), ..ElectionState::default() },
        );
        let asked = requests(&one.wait());
        let granted = |granted| QuorumAnswer::Vote { by: voter(2), granted, leader: None };
        let out = one.answer(2, epoch - 1, asked[0].1, granted(true));
        let asked = requests(&one.kept(write(&out)));
        let out = one.answer(2, epoch, asked[0].1, granted(true));
        assert!(
            out.iter().any(|o| matches!(o, Output::Lead { epoch: e, forms: None } if e.0 == epoch)),
            "{out:?}"
        );
        one.append(epoch);
        one.log.flushed_to(one.log.end());
        one.settle();
        one.kept(write(&out));
        one
    }
}

/// Returns the number of the election state to write.
pub(super) fn write(out: &[Output]) -> WriteId {
    let keep = |o: &Output| if let Output::Keep(write, _) = o { Some(*write) } else { None };
    out.iter().find_map(keep).unwrap_or_else(|| panic!("nothing is to be kept: {out:?}"))
}

/// Returns the requests that are sent: the receivers and the numbers.
pub(super) fn requests(out: &[Output]) -> Vec<(i32, u64)> {
    let request = |o: &Output| match o {
        Output::Send(to, Message { correlation, body: Body::Question(_), .. }) => {
            Some((to.0, *correlation))
        }
        _ => None,
    };
    out.iter().filter_map(request).collect()
}

/// Returns the number of the last request to a node.
pub(super) fn asked_of(out: &[Output], node: i32) -> u64 {
    requests(out).iter().rev().find(|(to, _)| *to == node).expect("it is asked something").1
}

pub(super) fn votes(out: &[Output]) -> Vec<bool> {
    let vote = |o: &Output| match o {
        Output::Send(_, Message { body: Body::Answer(QuorumAnswer::Vote { granted, .. }), .. }) => {
            Some(*granted)
        }
        _ => None,
    };
    out.iter().filter_map(vote).collect()
}

fn ask_for_vote(candidate: i32, epoch: i32, end: i64, pre: bool) -> Body {
    let tip = OffsetAndEpoch { epoch: LeaderEpoch(epoch), end: Offset(end) };
    Body::Question(QuorumRequest::Vote(Vote { pre, candidate: voter(candidate), tip }))
}

fn committed(out: &[Output]) -> Option<i64> {
    out.iter().find_map(|o| if let Output::Commit(high) = o { Some(high.0) } else { None })
}

#[test]
fn vote_is_sent_only_after_it_is_durable() {
    let mut one = One::new(&[1], ElectionState::default());
    let out = one.hear(2, 5, 1, ask_for_vote(2, 1, 1, false));
    assert!(votes(&out).is_empty(), "{out:?}");
    let keeps: Vec<WriteId> = out
        .iter()
        .filter_map(|o| if let Output::Keep(write, _) = o { Some(*write) } else { None })
        .collect();
    assert_eq!(keeps.len(), 2, "the epoch, and the vote in it");
    assert!(votes(&one.kept(keeps[0])).is_empty(), "the epoch alone");
    assert_eq!(votes(&one.kept(keeps[1])), [true]);
}

#[test]
fn votes_do_not_count_after_candidate_lost_records() {
    let mut one =
        One::new(&[1], ElectionState { epoch: LeaderEpoch(1), ..ElectionState::default() });
    let asked = requests(&one.wait());
    let granted = || QuorumAnswer::Vote { by: voter(2), granted: true, leader: None };
    let out = one.answer(2, 1, asked[0].1, granted());
    let asked = requests(&one.kept(write(&out)));
    one.quorum.found_no_room(one.now);
    let out = one.answer(2, 2, asked[0].1, granted());
    assert!(
        !one.quorum.is_leader(),
        "it would write where others have committed something: {out:?}"
    );
}

#[test]
fn single_voter_leads_after_its_vote_is_durable() {
    let mut one = One::among(1, &[1], ElectionState::default());
    let out = one.wait();
    assert!(
        !one.quorum.is_leader(),
        "a crash now, and it would lead the same epoch twice: {out:?}"
    );
    let out = one.kept(write(&out));
    assert!(out.iter().any(|o| matches!(o, Output::Lead { .. })), "{out:?}");
}

#[test]
fn restarted_node_keeps_its_vote() {
    let voted = ElectionState { epoch: LeaderEpoch(5), voted: Some(voter(2)), leader: None };
    let mut one = One::new(&[1], voted);
    assert_eq!(
        votes(&one.hear(3, 5, 1, ask_for_vote(3, 4, 9, false))),
        [false],
        "a better log, but too late"
    );
    assert_eq!(votes(&one.hear(2, 5, 2, ask_for_vote(2, 1, 1, false))), [true], "the same again");
    let wiped = Voter { directory: [99; 16], ..voter(2) };
    let tip = OffsetAndEpoch { epoch: LeaderEpoch(4), end: Offset(9) };
    let again = Body::Question(QuorumRequest::Vote(Vote { pre: false, candidate: wiped, tip }));
    assert_eq!(
        votes(&one.hear(2, 5, 3, again)),
        [false],
        "the same node with another disk is another"
    );
}

#[test]
fn requests_in_the_name_of_another_node_are_ignored() {
    let mut one = One::new(&[1], ElectionState::default());
    let out = one.hear(3, 5, 1, ask_for_vote(2, 1, 1, false));
    assert!(votes(&one.kept(write(&out))).is_empty());
    let mut one = One::elected(&[1], 2);
    let tip = OffsetAndEpoch { epoch: LeaderEpoch(2), end: Offset(2) };
    let fetch = Fetch { by: voter(2), tip, flushed: Offset(2) };
    let out = one.hear(3, 2, 7, Body::Question(QuorumRequest::Fetch(fetch)));
    assert!(committed(&out).is_none() && one.quorum.progress().next().is_none(), "{out:?}");
}

#[test]
fn messages_that_wait_for_a_slow_disk_are_bounded() {
    let mut one = One::new(&[1], ElectionState::default());
    let out = one.hear(2, 5, 0, ask_for_vote(2, 1, 1, false));
    let last =
        out.iter().filter_map(|o| if let Output::Keep(w, _) = o { Some(*w) } else { None }).max();
    (1..5_000).for_each(|n| drop(one.hear(2, 5, n, ask_for_vote(2, 1, 1, false))));
    assert_eq!(votes(&one.kept(last.expect("the vote is kept"))).len(), 1_000);
}

#[test]
fn candidate_with_shorter_log_gets_no_vote() {
    let mut one =
        One::new(&[1, 2, 2], ElectionState { epoch: LeaderEpoch(2), ..ElectionState::default() });
    assert_eq!(votes(&one.hear(2, 2, 1, ask_for_vote(2, 2, 2, true))), [false], "shorter");
    assert_eq!(
        votes(&one.hear(2, 2, 2, ask_for_vote(2, 1, 9, true))),
        [false],
        "longer, of an older epoch"
    );
    assert_eq!(votes(&one.hear(2, 2, 3, ask_for_vote(2, 2, 3, true))), [true]);
}

#[test]
fn restarted_leader_does_not_lead_in_the_same_epoch() {
    let led =
        ElectionState { epoch: LeaderEpoch(5), voted: Some(voter(1)), leader: Some(BrokerId(1)) };
    let mut one = One::new(&[1, 5], led);
    assert!(!one.quorum.is_leader() && one.quorum.leader().is_none());
    let asked = requests(&one.wait());
    let granted = QuorumAnswer::Vote { by: voter(2), granted: true, leader: Some(BrokerId(1)) };
    one.answer(2, 5, asked[0].1, granted);
    assert_eq!(one.quorum.epoch(), LeaderEpoch(6), "it is elected anew");
}

#[test]
fn records_of_earlier_epochs_commit_with_first_record_of_this_one() {
    // Figure 8 of the Raft paper: a record of epoch 2 is on a majority, and could still be replaced
    // by one of epoch 3.
    let mut one = One::elected(&[1, 2], 4);
    let fetch = |end: i64, epoch: i32| {
        let tip = OffsetAndEpoch { epoch: LeaderEpoch(epoch), end: Offset(end) };
        Body::Question(QuorumRequest::Fetch(Fetch { by: voter(2), tip, flushed: Offset(end) }))
    };
    let out = one.hear(2, 4, 70, fetch(2, 2));
    assert_eq!(committed(&out), None, "two of three have it, but epoch 4 has nothing yet: {out:?}");
    let out = one.hear(2, 4, 71, fetch(3, 4));
    assert_eq!(committed(&out), Some(3));
}

#[test]
fn parked_fetch_is_answered_before_fetch_timeout() {
    let mut one = One::elected(&[1], 2);
    one.quorum.config.times.request = one.quorum.config.times.fetch * 4;
    let tip = OffsetAndEpoch { epoch: LeaderEpoch(2), end: Offset(2) };
    let fetch =
        || Body::Question(QuorumRequest::Fetch(Fetch { by: voter(2), tip, flushed: Offset(2) }));
    let serves = |out: &[Output]| out.iter().any(|o| matches!(o, Output::Serve(_)));
    assert!(serves(&one.hear(2, 2, 70, fetch())), "the high watermark is news");
    let now = one.now;
    let patience = one.quorum.config.times.fetch;
    assert!(!serves(&one.hear(2, 2, 71, fetch())), "it waits for something to answer");
    assert!((0..5).any(|_| serves(&one.wait())) && one.now < now + patience);
}

#[test]
fn abandoned_leader_is_followed_again_only_on_its_own_message() {
    let led_by_2 = ElectionState { epoch: LeaderEpoch(3), voted: None, leader: Some(BrokerId(2)) };
    let mut one = One::new(&[3], led_by_2);
    one.settle();
    let given_up = |one: &mut One| {
        (0..10).map(|_| one.wait()).find(|out| out.iter().any(is_vote)).expect("it asks for votes")
    };
    let asked = requests(&given_up(&mut one));
    let number = |of: i32| asked.iter().rev().find(|(to, _)| *to == of).expect("it was asked").1;
    let refused =
        |id| QuorumAnswer::Vote { by: voter(id), granted: false, leader: Some(BrokerId(2)) };
    let fetches = |out: &[Output]| {
        out.iter().any(|o| matches!(o, Output::Send(to, m) if to.0 == 2 && is_fetch(m)))
    };
    let out = one.answer(3, 3, number(3), refused(3));
    assert!(!fetches(&out), "3 may not know yet that 2 is gone");
    let out = one.answer(2, 3, number(2), refused(2));
    assert!(fetches(&out), "{out:?}");
}

fn is_vote(output: &Output) -> bool {
    matches!(output, Output::Send(_, Message { body: Body::Question(QuorumRequest::Vote(_)), .. }))
}

fn is_fetch(message: &Message) -> bool {
    matches!(message.body, Body::Question(QuorumRequest::Fetch(_)))
}

#[test]
fn stale_diverging_answer_does_not_truncate() {
    let mut one =
        One::new(&[1, 1, 1], ElectionState { epoch: LeaderEpoch(1), ..ElectionState::default() });
    let out = one.hear(2, 3, 1, Body::Question(QuorumRequest::Begin));
    let asked =
        out.iter().filter_map(|o| if let Output::Keep(w, _) = o { Some(*w) } else { None }).max();
    let fetch = requests(&one.kept(asked.expect("the epoch is kept")))[0].1;
    let diverging =
        || QuorumAnswer::Diverging(OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(1) });
    let cut = |out: &[Output]| out.iter().any(|o| matches!(o, Output::Cut(Offset(1))));
    assert!(
        !cut(&one.answer(2, 3, fetch.wrapping_sub(1), diverging())),
        "it answers another fetch"
    );
    assert!(!cut(&one.answer(3, 3, fetch, diverging())), "another node says so");
    assert!(!cut(&one.answer(2, 2, fetch, diverging())), "it was said in another epoch");
    assert!(cut(&one.answer(2, 3, fetch, diverging())));
    one.log.truncate(Offset(1), &mut one.space);
    one.settle();
    assert!(!cut(&one.answer(2, 3, fetch, diverging())), "it comes twice");
}

#[test]
fn log_is_never_truncated_below_high_watermark() {
    let mut one =
        One::new(&[1, 1, 1], ElectionState { epoch: LeaderEpoch(1), ..ElectionState::default() });
    one.log.raise_high(Offset(2));
    let out = one.hear(2, 3, 1, Body::Question(QuorumRequest::Begin));
    let kept =
        out.iter().filter_map(|o| if let Output::Keep(w, _) = o { Some(*w) } else { None }).max();
    let fetch = requests(&one.kept(kept.expect("the epoch is kept")))[0].1;
    let out = one.answer(
        2,
        3,
        fetch,
        QuorumAnswer::Diverging(OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(1) }),
    );
    let epoch = LeaderEpoch(3);
    let conflict = Conflict::CommittedDiffers { epoch, from: Offset(1), high: Offset(2) };
    assert!(matches!(&out[0], Output::Fatal(found) if *found == conflict), "{out:?}");
}

#[test]
fn flushed_offset_counts_only_up_to_fetched_offset() {
    let mut one = One::elected(&[1], 2);
    let tip = OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(1) };
    one.hear(
        3,
        2,
        7,
        Body::Question(QuorumRequest::Fetch(Fetch { by: voter(3), tip, flushed: Offset(9) })),
    );
    let out = one.hear(3, 2, 0, Body::Flushed(Offset(2)));
    assert_eq!(committed(&out), None, "its log was at 1 when it asked");
}

#[test]
fn election_timeout_depends_on_node_epoch_and_attempt() {
    let base = Duration::from_secs(1);
    let at = |me, epoch, attempt| {
        super::super::jitter::within(base, 7, BrokerId(me), LeaderEpoch(epoch), attempt)
    };
    assert_eq!(at(1, 1, 1), at(1, 1, 1));
    let all = [at(1, 1, 1), at(2, 1, 1), at(1, 2, 1), at(1, 1, 2)];
    assert!(all.iter().all(|t| (base..base * 2).contains(t)), "{all:?}");
    assert!((1..4).all(|i| all[i] != all[0]), "{all:?}");
}

#[test]
fn leader_in_vote_answer_belongs_to_the_answers_epoch() {
    let found = ElectionState { epoch: LeaderEpoch(1), voted: None, leader: Some(BrokerId(2)) };
    let mut one = One::new(&[1], found);
    one.wait();
    let mut asked = requests(&one.wait());
    asked.retain(|(to, _)| *to == 3);
    // Node 3 has not given up the lost leader yet, and this node needs its vote.
    let granted = QuorumAnswer::Vote { by: voter(3), granted: true, leader: Some(BrokerId(2)) };
    for (_, correlation) in asked {
        one.answer(3, 1, correlation, granted.clone());
    }
    assert_eq!((one.quorum.epoch(), one.quorum.leader()), (LeaderEpoch(2), None));
}

#[test]
fn caught_up_time_is_the_previous_fetch_while_log_grows() {
    let mut one = One::elected(&[1], 2);
    let mut correlation = 10;
    let mut fetch = |one: &mut One, ms: u64, end: i64| {
        one.now = one.now + Duration::from_millis(ms);
        let epoch = LeaderEpoch(if end > 1 { 2 } else { 1 });
        let fetch = Fetch {
            by: voter(2),
            tip: OffsetAndEpoch { epoch, end: Offset(end) },
            flushed: Offset(end),
        };
        correlation += 1;
        one.hear(2, 2, correlation, Body::Question(QuorumRequest::Fetch(fetch)));
        let (_, progress) = one.quorum.progress().next().expect("it has fetched");
        (progress.fetched, progress.caught_up)
    };
    let (_, never) = fetch(&mut one, 100, 1);
    assert_eq!(never, None, "it lacks the record that opens the epoch");
    one.append(2);
    let (before, caught_up) = fetch(&mut one, 100, 2);
    assert_eq!(
        caught_up,
        Some(Instant(before.0 - 100_000)),
        "it has what there was, and there is more by now"
    );
    let (_, caught_up) = fetch(&mut one, 100, 2);
    assert_eq!(caught_up, Some(Instant(before.0 - 100_000)), "it lacks what there was by then");
    let (now, caught_up) = fetch(&mut one, 100, 3);
    assert_eq!(caught_up, Some(now));
}
