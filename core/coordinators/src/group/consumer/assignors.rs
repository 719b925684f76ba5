//! The assignors `uniform` and `range`, and that of share groups. Members are numbered from 0.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::TopicId;

use super::records::{Partition, Partitions};

/// The most passes over all topics. Members with the same subscription need few.
const PASSES: usize = 16;
/// How many partitions a member looks at for one with a replica in its rack.
const CHOICES: usize = 32;

/// A topic and who subscribes to it, in order. Somebody does.
pub(super) struct Subscribed {
    pub id: TopicId,
    pub partitions: i32,
    pub members: Vec<usize>,
}

/// Says whether a partition has a replica in a member's rack.
type IsNear<'a> = &'a dyn Fn(usize, Partition) -> bool;

/// Gives each member the same range of every topic of one size, so that it can join them.
pub(super) fn range(topics: &[Subscribed], members: usize) -> Vec<Partitions> {
    let mut out = vec![Partitions::new(); members];
    for topic in topics {
        let mut rest = 0..topic.partitions;
        let count = topic.members.len();
        for (at, member) in topic.members.iter().enumerate() {
            let share = rest.len().div_ceil(count - at);
            out[*member].extend(rest.by_ref().take(share).map(|index| (topic.id, index)));
        }
    }

    out
}

/// Gives each partition a member, and each member of a share group a partition of each of its topics.
/// Several members may get the same partition.
pub(super) fn shared(topics: &[Subscribed], members: usize) -> Vec<Partitions> {
    let mut out = vec![Partitions::new(); members];
    let mut turn = 0;
    for Subscribed { id, partitions, members } in topics {
        for index in (0..*partitions).cycle().take(members.len().max(*partitions as usize)) {
            out[members[turn % members.len()]].insert((*id, index));
            turn += 1;
        }
    }

    out
}

/// Evens out the numbers of partitions, and moves few of them. Of those that must move, a member
/// takes near ones first.
pub(super) fn uniform(
    topics: &mut [Subscribed],
    before: &[&Partitions],
    is_near: IsNear<'_>,
) -> Vec<Partitions> {
    topics.sort_by_key(|topic| topic.members.len());
    let owners: BTreeMap<Partition, usize> =
        before.iter().enumerate().flat_map(|(m, own)| own.iter().map(move |p| (*p, m))).collect();
    let mut out = vec![Partitions::new(); before.len()];
    let mut free = vec![Partitions::new(); topics.len()];

    for (topic, free) in topics.iter().zip(&mut free) {
        for partition in (0..topic.partitions).map(|index| (topic.id, index)) {
            let owner =
                owners.get(&partition).filter(|owner| topic.members.binary_search(owner).is_ok());
            owner.map_or(&mut *free, |owner| &mut out[*owner]).insert(partition);
        }
    }

    for (topic, mut free) in topics.iter().zip(free).filter(|(_, free)| !free.is_empty()) {
        let mut loads: BTreeSet<_> = topic.members.iter().map(|m| (out[*m].len(), *m)).collect();
        while let Some((load, member)) = loads.pop_first()
            && let Some(partition) = take(&mut free, topic.id, member, is_near)
        {
            out[member].insert(partition);
            loads.insert((load + 1, member));
        }
    }

    for _ in 0..PASSES {
        if topics.iter().map(|topic| even_out(topic, &mut out, is_near)).sum::<usize>() == 0 {
            break;
        }
    }

    out
}

/// Moves partitions of a topic from the members with most to those with fewest. Returns how many.
fn even_out(topic: &Subscribed, out: &mut [Partitions], is_near: IsNear<'_>) -> usize {
    let mut loads: BTreeSet<_> = topic.members.iter().map(|m| (out[*m].len(), *m)).collect();
    let mut moved = 0;
    while let Some((most, giver)) = loads.pop_last()
        && let Some(&(fewest, taker)) = loads.first().filter(|(fewest, _)| fewest + 1 < most)
    {
        if let Some(partition) = take(&mut out[giver], topic.id, taker, is_near) {
            out[taker].insert(partition);
            loads.pop_first();
            loads.extend([(most - 1, giver), (fewest + 1, taker)]);
            moved += 1;
        }
    }

    moved
}

fn take(
    from: &mut Partitions,
    topic: TopicId,
    member: usize,
    is_near: IsNear<'_>,
) -> Option<Partition> {
    let mut choices = from.range((topic, 0)..=(topic, i32::MAX)).copied().take(CHOICES);
    let chosen = choices.clone().find(|partition| is_near(member, *partition)).or(choices.next())?;
    from.take(&chosen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(sizes: &[i32], members: usize) -> Vec<Subscribed> {
        (0..)
            .zip(sizes)
            .map(|(id, size)| Subscribed {
                id: TopicId([id; 16]),
                partitions: *size,
                members: (0..members).collect(),
            })
            .collect()
    }

    proptest::proptest! {
        #[test]
        fn uniform_is_whole_even_and_stays(sizes in proptest::collection::vec(1..20, 1..8), counts in proptest::collection::vec(1..12_usize, 1..6)) {
            let mut now: Vec<Partitions> = Vec::new();
            for count in counts {
                now.resize(count, Partitions::new());
                let assign = |from: &[Partitions]| uniform(&mut topics(&sizes, count), &from.iter().collect::<Vec<_>>(), &|_, _| false);
                now = assign(&now);
                let (all, total) = (now.iter().flatten().collect::<BTreeSet<_>>(), sizes.iter().sum::<i32>() as usize);
                assert_eq!((all.len(), now.iter().map(Partitions::len).sum()), (total, total));
                assert!(now.iter().all(|own| (total / count..=total.div_ceil(count)).contains(&own.len())));
                assert_eq!(assign(&now), now);
            }
        }
    }

    #[test]
    fn members_get_the_partitions_of_their_racks() {
        let is_near = |member: usize, (_, index): Partition| index as usize / 3 == member;
        let assigned = uniform(&mut topics(&[9], 3), &[&Partitions::new(); 3], &is_near);
        assert!(
            assigned
                .iter()
                .enumerate()
                .all(|(member, own)| own.iter().all(|p| is_near(member, *p)))
        );
    }

    #[test]
    fn range_keeps_equal_indexes_together() {
        let indexes = |own: &Partitions| own.iter().map(|p| p.1).collect::<Vec<_>>();
        assert_eq!(
            range(&topics(&[3, 3], 2), 2).iter().map(indexes).collect::<Vec<_>>(),
            [vec![0, 1, 0, 1], vec![2, 2]]
        );
    }
}
