//! H14: an offset that OffsetFetch returns was committed by a member, is not older than the newest
//! one known, and skips no records.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::topic_names::GROUP_OFFSETS;
use quipu_client::TopicPartition;

use crate::claims::Verdict;
use crate::history::{Commit, Fate, History, Poll, Sighting};

/// A group and a partition that it reads.
type Of<'a> = (&'a str, &'a TopicPartition);

/// The offset commits, polls and returned committed offsets of a group in one partition.
#[derive(Default)]
struct Story<'a> {
    commits: Vec<&'a Commit>,
    polls: Vec<&'a Poll>,
    sightings: Vec<&'a Sighting>,
}

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    if history.is_topic_impaired(GROUP_OFFSETS) {
        return Ok(());
    }
    let mut stories: BTreeMap<Of<'_>, Story<'_>> = BTreeMap::new();
    for commit in &history.commits {
        stories.entry((&commit.group, &commit.partition)).or_default().commits.push(commit);
    }
    for poll in &history.polls {
        let Some(group) = &poll.group else { continue };
        stories.entry((group, &poll.partition)).or_default().polls.push(poll);
    }
    for sighting in &history.sightings {
        stories.entry((&sighting.group, &sighting.partition)).or_default().sightings.push(sighting);
    }
    stories.retain(|(_, partition), _| !history.is_impaired(partition));
    for ((group, partition), mut story) in stories {
        story.sightings.sort_by_key(|s| s.at);
        story.polls.sort_by_key(|p| p.at);
        let trims: Vec<(u64, i64)> = history
            .trims
            .iter()
            .filter(|t| t.partition == *partition)
            .map(|t| (t.at, t.offset))
            .collect();
        let verdict = story
            .sightings
            .iter()
            .try_for_each(|s| offered(&story, s).and_then(|()| not_older(&story, s, history)));
        verdict
            .and_then(|()| skips_nothing(&story, &trims))
            .map_err(|why| format!("{group}: {partition}: {why}"))?;
    }
    Ok(())
}

/// Checks that a returned offset was committed by a member, or that a member had processed
/// everything below it.
fn offered(story: &Story<'_>, sighting: &Sighting) -> Verdict {
    let Sighting { offset, at, .. } = *sighting;
    let committed = story.commits.iter().any(|c| c.offset == offset && c.at <= at);
    // A client commits what is processed when the request is sent. That may be more than when the
    // commit was asked for.
    let processed = || story.polls.iter().any(|p| p.next == offset && p.at <= at);
    if offset == -1 || committed || processed() {
        return Ok(());
    }
    Err(format!("offset {offset} was returned at {at} us, but no member committed it"))
}

/// Checks that a returned offset is not older than the newest commit that was done before the
/// request. There are three exceptions: another commit came later; the commit may have expired
/// since, and no offset is returned; or the coordinator had been deposed without knowing it, and
/// returned an earlier offset.
fn not_older(story: &Story<'_>, sighting: &Sighting, history: &History) -> Verdict {
    if history.deposed_told.iter().any(|at| (sighting.asked_at..=sighting.at).contains(at)) {
        return Ok(());
    }
    let kept_us = history.offsets_kept_us;
    // A commit that takes no time was never sent: the client had nothing new to commit.
    let sent = |c: &Commit| c.done_at > c.at;
    let done =
        |c: &&&Commit| matches!(c.fate, Fate::Done(_)) && sent(c) && c.done_at < sighting.asked_at;
    let Some(newest) = story.commits.iter().filter(done).max_by_key(|c| c.at) else {
        return Ok(());
    };
    let expired = sighting.offset == -1 && newest.done_at.saturating_add(kept_us) <= sighting.at;
    if sighting.offset >= newest.offset || expired {
        return Ok(());
    }
    // A commit that was in flight at the same time may have been applied after the newest one, even
    // if its outcome is unknown.
    let beside = |c: &Commit| c.done_at >= newest.at || history.echoes(c);
    if story.commits.iter().any(|c| c.offset == sighting.offset && c.at <= sighting.at && beside(c))
    {
        return Ok(());
    }
    Err(format!(
        "offset {} was returned at {} us, but {} was committed at {} us, and the request was sent \
         at {} us",
        sighting.offset, sighting.at, newest.offset, newest.done_at, sighting.asked_at
    ))
}

/// Checks that every record below a returned offset had been read by some member, or was to be
/// deleted.
fn skips_nothing(story: &Story<'_>, trims: &[(u64, i64)]) -> Verdict {
    let mut polls = story.polls.iter().peekable();
    // All records below `upto` were read. `beyond` has the offsets from there on that were read.
    let (mut upto, mut beyond) = (0, BTreeSet::new());
    for sighting in &story.sightings {
        while let Some(poll) = polls.next_if(|p| p.at <= sighting.at) {
            beyond.extend(poll.records.iter().map(|r| r.0).filter(|offset| *offset >= upto));
        }
        let deleted =
            trims.iter().filter(|(at, _)| *at <= sighting.at).map(|(_, offset)| *offset).max();
        upto = upto.max(deleted.unwrap_or(0));
        while let Some(first) = beyond.first().copied().filter(|first| *first <= upto) {
            beyond.pop_first();
            upto = upto.max(first + 1);
        }
        if sighting.offset > upto {
            return Err(format!(
                "offset {} was returned at {} us, but no member of the group had received the \
                 records up to {upto}",
                sighting.offset, sighting.at
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(offset: i64, (at, done_at): (u64, u64), fate: Fate) -> Commit {
        let partition = TopicPartition::new("t", 0);
        Commit { group: "g".into(), by: (1, 0), partition, offset, at, done_at, fate }
    }

    fn done(offset: i64, at: u64) -> Commit {
        commit(offset, (at, at + 1), Fate::Done(None))
    }

    /// Returns a history in which a member reads records 0 to 9 at 1 us, except those in
    /// `left_out`, and in which `offset` is returned at 50 us as the committed one.
    fn told(commits: Vec<Commit>, left_out: &[i64], offset: i64) -> History {
        let partition = TopicPartition::new("t", 0);
        let given = (0..10).filter(|o| !left_out.contains(o)).map(|o| (o, o as u64)).collect();
        let poll = Poll {
            by: (1, 0),
            group: Some("g".into()),
            run: 0,
            partition: partition.clone(),
            at: 1,
            records: given,
            next: 10,
            end: 10,
        };
        let sighting = Sighting { group: "g".into(), partition, offset, asked_at: 40, at: 50 };
        let offsets_kept_us = 1_000;
        History {
            commits,
            polls: vec![poll],
            sightings: vec![sighting],
            offsets_kept_us,
            ..History::default()
        }
    }

    #[test]
    fn offset_that_was_never_committed_breaks_the_claim() {
        assert!(check(&told(vec![done(4, 10)], &[], 5)).is_err());
        assert!(check(&told(vec![done(4, 10), done(5, 60)], &[], 5)).is_err(), "offered later");
        assert!(check(&told(vec![done(4, 10)], &[], 4)).is_ok());
        assert!(
            check(&told(vec![done(4, 10)], &[], 10)).is_ok(),
            "processed, and committed by the client"
        );
    }

    #[test]
    fn older_committed_offset_breaks_the_claim() {
        assert!(check(&told(vec![done(3, 10), done(4, 20)], &[], 3)).is_err());
        assert!(check(&told(vec![done(4, 20)], &[], -1)).is_err(), "forgotten");
        assert!(
            check(&told(vec![done(3, 10), done(4, 45)], &[], 3)).is_ok(),
            "not done when asked"
        );
        let beside = commit(3, (10, u64::MAX), Fate::Unknown);
        assert!(
            check(&told(vec![beside, done(4, 20)], &[], 3)).is_ok(),
            "nobody knows when it was done"
        );
        assert!(check(&told(vec![], &[], -1)).is_ok());
    }

    #[test]
    fn commit_of_a_closed_connection_may_arrive_late() {
        let late = |fate, hangups, hangs_up_after_us| {
            let story = told(vec![commit(3, (10, 15), fate), done(4, 20)], &[], 3);
            check(&History { hangups, hangs_up_after_us, ..story })
        };
        assert!(
            late(Fate::Unknown, vec![(1, 12)], None).is_ok()
                && late(Fate::Done(None), vec![(1, 15)], None).is_ok()
        );
        assert!(late(Fate::Unknown, vec![(1, 9), (1, 16)], None).is_err(), "nothing was under way");
        assert!(late(Fate::Unknown, vec![(2, 12)], None).is_err(), "another client did");
        assert!(late(Fate::Unknown, vec![], Some(5)).is_ok(), "nobody saw it, and it may have");
        assert!(late(Fate::Unknown, vec![], Some(6)).is_err(), "it was answered before that");
    }

    #[test]
    fn deposed_coordinator_may_return_an_older_offset() {
        let deposed = |deposed_told, offset| {
            check(&History { deposed_told, ..told(vec![done(3, 10), done(4, 20)], &[], offset) })
        };
        assert!(deposed(vec![45], 3).is_ok());
        assert!(deposed(vec![45], 5).is_err(), "nobody offered it");
        assert!(deposed(vec![39, 51], 3).is_err(), "it told something before or after");
    }

    #[test]
    fn offset_may_expire_but_not_early() {
        let kept = |offsets_kept_us, offset| {
            check(&History { offsets_kept_us, ..told(vec![done(3, 5), done(4, 20)], &[], offset) })
        };
        assert!(kept(29, -1).is_ok(), "done at 21 us, and told at 50");
        assert!(kept(30, -1).is_err(), "too soon");
        assert!(kept(29, 3).is_err(), "an older one never comes back");
        let unsent = commit(4, (45, 45), Fate::Done(None));
        let again = told(vec![done(4, 5), unsent], &[], -1);
        assert!(
            check(&History { offsets_kept_us: 40, ..again }).is_ok(),
            "nothing was sent at 45 us"
        );
    }

    #[test]
    fn committed_offset_beyond_the_received_records_breaks_the_claim() {
        assert!(check(&told(vec![done(10, 10)], &[7], 10)).is_err());
        assert!(check(&told(vec![done(7, 10)], &[7], 7)).is_ok());
        let mut deleted = told(vec![done(10, 10)], &[2, 7], 10);
        deleted.trims.push(crate::history::Trim {
            partition: TopicPartition::new("t", 0),
            offset: 8,
            at: 5,
            done_at: 6,
            fate: Fate::Unknown,
            is_asked: true,
        });
        assert!(check(&deleted).is_ok(), "it was deleted");
    }
}
