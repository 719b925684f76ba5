//! Evens out replicas, and then preferred leaders: first within each topic, and then in all.
//!
//! A step takes one from a broker to another that has at least two fewer. None makes a topic less
//! even, or a partition span fewer racks. So the steps end, and a second plan moves nothing.

use std::collections::{BTreeMap, BTreeSet};

/// The replicas of a partition, with its preferred leader first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    /// A number that stands for its topic.
    pub(super) topic: usize,
    pub(super) replicas: Vec<i32>,
    /// Whether it may change. If not, it only counts.
    pub(super) is_movable: bool,
}

/// What is evened out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Share {
    Replicas,
    Leaders,
}

/// A replica that may move. Followers come first in a topic, so that few leaders change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    topic: usize,
    is_leader: bool,
    partition: usize,
}

/// What one broker has of a share.
#[derive(Default)]
struct Load {
    total: usize,
    by_topic: BTreeMap<usize, usize>,
    movable: BTreeSet<Candidate>,
}

struct Spread<'a> {
    share: Share,
    partitions: &'a mut [Assignment],
    racks: &'a BTreeMap<i32, String>,
    loads: BTreeMap<i32, Load>,
}

/// A partition with its new replicas.
type Step = (usize, Vec<i32>);

/// For each pair of brokers, where the search for a candidate goes on. `None` after the last one.
type Cursors = BTreeMap<(i32, i32), Option<Candidate>>;

/// Spreads the movable partitions over these brokers.
pub(super) fn spread(
    partitions: &mut [Assignment],
    brokers: &[i32],
    racks: &BTreeMap<i32, String>,
) {
    for share in [Share::Replicas, Share::Leaders] {
        let loads = brokers.iter().map(|broker| (*broker, Load::default())).collect();
        let mut spread = Spread { share, partitions, racks, loads };

        (0..spread.partitions.len()).for_each(|partition| spread.count(partition));
        while spread.round() {}
    }
}

/// Returns the number of racks of these replicas. A broker without a rack is a rack of its own.
pub(super) fn rack_count(replicas: &[i32], racks: &BTreeMap<i32, String>) -> usize {
    replicas.iter().map(|id| racks.get(id).ok_or(id)).collect::<BTreeSet<_>>().len()
}

impl Spread<'_> {
    /// Returns whether anything has moved. That may have made room for more.
    fn round(&mut self) -> bool {
        let counts = self.loads.values().flat_map(|load| &load.by_topic);
        let crowded: BTreeSet<usize> =
            counts.filter(|(_, count)| **count > 1).map(|(topic, _)| *topic).collect();

        let mut has_moved = false;
        for scope in crowded.into_iter().map(Some).chain([None]) {
            let mut cursors = Cursors::new();
            loop {
                let direct = self.next_step(scope, &mut cursors).map(|step| vec![step]);
                let Some(steps) = direct.or_else(|| self.detour(scope)) else { break };

                for (partition, replicas) in steps {
                    self.discount(partition);
                    self.partitions[partition].replicas = replicas;
                    self.count(partition);
                }
                has_moved = true;
            }
        }

        has_moved
    }

    /// Returns a step that evens out one topic, or the totals.
    fn next_step(&self, scope: Option<usize>, cursors: &mut Cursors) -> Option<Step> {
        let mut brokers: Vec<(usize, usize, i32)> =
            self.loads.iter().map(|(id, load)| (load.within(scope), load.total, *id)).collect();
        brokers.sort_unstable();

        for &(most, _, from) in brokers.iter().rev() {
            for &(.., to) in brokers.iter().take_while(|(fewer, ..)| fewer + 1 < most) {
                let cursor = cursors.entry((from, to)).or_insert(Some(Candidate::first(scope)));
                let Some(start) = cursor.take() else { continue };

                if let Some((candidate, replicas)) = self.find(from, to, scope, start) {
                    *cursor = Some(candidate);
                    return Some((candidate.partition, replicas));
                }
            }
        }

        None
    }

    /// Returns the first candidate from `start` on that can move, with its new replicas.
    fn find(
        &self,
        from: i32,
        to: i32,
        scope: Option<usize>,
        start: Candidate,
    ) -> Option<(Candidate, Vec<i32>)> {
        let source = &self.loads[&from];
        let target = &self.loads[&to];

        source
            .candidates(scope, start)
            .filter(|it| source.of(it.topic) > target.of(it.topic))
            .find_map(|it| Some((*it, self.moved(it.partition, from, to)?)))
    }

    /// Returns two steps that pass a leadership on through a third broker. Brokers of one rack need
    /// that, since they have no partition in common.
    fn detour(&self, scope: Option<usize>) -> Option<Vec<Step>> {
        if self.share != Share::Leaders {
            return None;
        }

        let weigh = |broker: &i32| self.loads[broker].within(scope);
        let lightest =
            |via: &i32| Some((*via, self.handovers(*via, scope).min_by_key(|(_, to)| weigh(to))?));
        let onward: BTreeMap<i32, (usize, i32)> = self.loads.keys().filter_map(lightest).collect();

        self.loads.keys().find_map(|from| {
            self.handovers(*from, scope).find_map(|(first, via)| {
                let (second, to) =
                    *onward.get(&via).filter(|(_, to)| weigh(to) + 1 < weigh(from))?;
                Some(vec![
                    (first, self.moved(first, *from, via)?),
                    (second, self.moved(second, via, to)?),
                ])
            })
        })
    }

    /// Returns the partitions that a broker leads, each with each follower that may take it over.
    fn handovers(&self, from: i32, scope: Option<usize>) -> impl Iterator<Item = (usize, i32)> {
        let source = &self.loads[&from];

        source.candidates(scope, Candidate::first(scope)).flat_map(move |it| {
            let has_fewer = move |to: &&i32| {
                self.loads.get(to).is_some_and(|load| load.of(it.topic) < source.of(it.topic))
            };
            let followers = self.partitions[it.partition].replicas.iter().filter(has_fewer);
            followers.map(|to| (it.partition, *to))
        })
    }

    /// Returns the replicas of a partition after a step, if that is allowed.
    fn moved(&self, partition: usize, from: i32, to: i32) -> Option<Vec<i32>> {
        let before = &self.partitions[partition].replicas;
        let place = |broker: i32| before.iter().position(|id| *id == broker);
        let mut after = before.clone();

        match (self.share, place(to)) {
            (Share::Replicas, None) => after[place(from)?] = to,
            (Share::Leaders, Some(follower)) => after.swap(0, follower),
            _ => return None,
        }
        (rack_count(&after, self.racks) >= rack_count(before, self.racks)).then_some(after)
    }

    fn count(&mut self, partition: usize) {
        let is_movable = self.partitions[partition].is_movable;
        self.update(partition, |load, candidate| {
            load.total += 1;
            *load.by_topic.entry(candidate.topic).or_default() += 1;
            load.movable.extend(is_movable.then_some(candidate));
        });
    }

    fn discount(&mut self, partition: usize) {
        self.update(partition, |load, candidate| {
            load.total -= 1;
            *load.by_topic.entry(candidate.topic).or_default() -= 1;
            load.movable.remove(&candidate);
        });
    }

    /// Changes the load of each broker that has a share in a partition.
    fn update(&mut self, partition: usize, change: impl Fn(&mut Load, Candidate)) {
        let Assignment { topic, replicas, .. } = &self.partitions[partition];
        let counted = if self.share == Share::Leaders { 1 } else { replicas.len() };

        for (place, broker) in replicas.iter().take(counted).enumerate() {
            if let Some(load) = self.loads.get_mut(broker) {
                change(load, Candidate { topic: *topic, is_leader: place == 0, partition });
            }
        }
    }
}

impl Candidate {
    /// Returns a value that no candidate of a topic, or of any, comes before.
    fn first(scope: Option<usize>) -> Candidate {
        Candidate { topic: scope.unwrap_or(0), is_leader: false, partition: 0 }
    }
}

impl Load {
    fn candidates(
        &self,
        scope: Option<usize>,
        start: Candidate,
    ) -> impl Iterator<Item = &Candidate> {
        self.movable
            .range(start..)
            .take_while(move |it| scope.is_none_or(|topic| it.topic == topic))
    }

    fn within(&self, scope: Option<usize>) -> usize {
        scope.map_or(self.total, |topic| self.of(topic))
    }

    fn of(&self, topic: usize) -> usize {
        self.by_topic.get(&topic).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns topics with these numbers of partitions, each with three replicas in turn.
    fn topics(sizes: &[i32], brokers: i32) -> Vec<Assignment> {
        let places =
            sizes.iter().enumerate().flat_map(|(topic, size)| (0..*size).map(move |_| topic));
        let assignment = |(topic, first): (usize, i32)| Assignment {
            topic,
            replicas: (first..first + 3).map(|broker| broker % brokers).collect(),
            is_movable: true,
        };

        places.zip(0..).map(assignment).collect()
    }

    fn spread_over(
        before: &[Assignment],
        brokers: i32,
        racks: &BTreeMap<i32, String>,
    ) -> Vec<Assignment> {
        let mut after = before.to_vec();
        spread(&mut after, &Vec::from_iter(0..brokers), racks);
        after
    }

    /// Counts for each broker the partitions in whose first replicas it is.
    fn counts(partitions: &[Assignment], brokers: i32, first: usize) -> Vec<usize> {
        let has =
            |broker| partitions.iter().filter(|it| it.replicas[..first].contains(&broker)).count();
        (0..brokers).map(has).collect()
    }

    fn gap(counts: &[usize]) -> usize {
        counts.iter().max().unwrap() - counts.iter().min().unwrap()
    }

    fn copies(before: &[Assignment], after: &[Assignment]) -> usize {
        let new = |(old, new): (&Assignment, &Assignment)| {
            new.replicas.iter().filter(|id| !old.replicas.contains(id)).count()
        };
        before.iter().zip(after).map(new).sum()
    }

    #[test]
    fn new_brokers_get_their_share_of_each_topic_with_few_copies() {
        for (old, all) in [(3, 4), (3, 6), (5, 7), (8, 9)] {
            let before = topics(&[50, 12, 1, 1, 7, 2, 1, 30], old);
            let after = spread_over(&before, all, &BTreeMap::new());

            for some in after.chunk_by(|a, b| a.topic == b.topic).chain([&after[..]]) {
                assert!(gap(&counts(some, all, 3)) <= 1, "{old} to {all}: {some:?}");
                assert!(gap(&counts(some, all, 1)) <= 1, "{old} to {all}: {some:?}");
            }

            // Some copies even out a topic among the old brokers.
            let on_new_brokers: usize = counts(&after, all, 3)[old as usize..].iter().sum();
            assert!(5 * copies(&before, &after) <= 6 * on_new_brokers, "{old} to {all}");
            assert_eq!(spread_over(&after, all, &BTreeMap::new()), after);
        }
    }

    #[test]
    fn racks_come_before_counts() {
        let racks = (0..4).map(|broker| (broker, format!("rack {}", broker % 3))).collect();
        let after = spread_over(&topics(&[12], 3), 4, &racks);

        assert_eq!(counts(&after, 4, 3), [6, 12, 12, 6]);
        assert_eq!(counts(&after, 4, 1), [3; 4]);
        assert!(after.iter().all(|it| rack_count(&it.replicas, &racks) == 3));
    }

    #[test]
    fn other_topics_stay_and_do_not_skew_the_chosen_one() {
        let mut before = topics(&[50, 12], 3);
        before[..50].iter_mut().for_each(|it| it.is_movable = false);
        let after = spread_over(&before, 4, &BTreeMap::new());

        assert_eq!(after[..50], before[..50]);
        assert_eq!(counts(&after[50..], 4, 3), [9; 4]);
    }
}
