//! Assigns tasks: evenly within each subtopology and over all, where their state is, and standby
//! tasks to other processes.

use std::collections::{BTreeMap, BTreeSet};

use super::tasks::{Role, Task, both};

/// An assignment of tasks that is being computed. It refers to members by their index.
struct Assignor<'a> {
    /// The process of each member.
    processes: &'a [&'a str],
    /// The members of each process.
    threads: BTreeMap<&'a str, Vec<usize>>,
    /// The members that had each task.
    holders: BTreeMap<Task, Vec<usize>>,
    out: Vec<BTreeSet<Task>>,
}

/// Returns the tasks of each member. `tasks` has their number in each subtopology, and whether they
/// have state.
pub(crate) fn assign(
    tasks: &[(i32, bool)],
    processes: &[&str],
    before: &[&BTreeSet<Task>],
    standbys: usize,
) -> Vec<BTreeSet<Task>> {
    let mut all = Assignor {
        processes,
        threads: BTreeMap::new(),
        holders: BTreeMap::new(),
        out: vec![BTreeSet::new(); before.len()],
    };

    for (member, own) in before.iter().enumerate() {
        all.threads.entry(processes[member]).or_default().push(member);
        own.iter().for_each(|task| all.holders.entry(*task).or_default().push(member));
    }

    let mut stateful = Vec::new();
    for (at, (count, has_state)) in tasks.iter().enumerate() {
        let placed =
            all.place_active((0..*count).map(|index| (Role::Active.of(at), index)).collect());
        stateful.extend(placed.into_iter().filter(|_| *has_state));
    }

    all.place_standbys(&stateful, standbys.min(all.threads.len().saturating_sub(1)));
    all.out
}

impl Assignor<'_> {
    fn had(&self, task: Task) -> impl Iterator<Item = usize> {
        self.holders.get(&task).into_iter().flatten().copied()
    }

    /// Returns how many of the tasks each member gets. The first threads of all processes get one
    /// more before the second ones.
    fn quotas(&self, tasks: &[Task]) -> Vec<usize> {
        let members = self.out.len();
        let mut quotas = vec![tasks.len() / members; members];
        let mut had = vec![0; members];

        // A task without an owner counts for a member that has its state.
        tasks
            .iter()
            .filter_map(|task| both(*task).into_iter().find_map(|role| self.had(role).next()))
            .for_each(|m| had[m] += 1);

        let ranked = self.threads.values().flat_map(|own| own.iter().enumerate());
        let mut order: Vec<_> =
            ranked.map(|(rank, &m)| (self.out[m].len(), rank, had[m] <= quotas[m], m)).collect();
        order.sort_unstable();
        order.iter().take(tasks.len() % members).for_each(|(.., member)| quotas[*member] += 1);
        quotas
    }

    /// Places the tasks of one subtopology: with their owners, then in processes with their state,
    /// then anywhere.
    fn place_active(&mut self, mut tasks: Vec<Task>) -> Vec<(Task, usize)> {
        let mut room = self.quotas(&tasks);
        let mut placed = Vec::new();
        for may_move in [false, true] {
            tasks.retain(|task| {
                let warm =
                    || both(*task).into_iter().flat_map(|role| self.had(role)).filter(|_| may_move);
                let beside =
                    warm().flat_map(|member| &self.threads[self.processes[member]]).copied();
                let taker =
                    self.had(*task).chain(warm()).chain(beside).find(|member| room[*member] > 0);

                placed.extend(
                    taker.inspect(|member| room[*member] -= 1).map(|member| (*task, member)),
                );
                taker.is_none()
            });
        }

        placed.extend(tasks.into_iter().zip(
            room.iter().enumerate().flat_map(|(member, left)| std::iter::repeat_n(member, *left)),
        ));
        placed.iter().for_each(|(task, member)| self.out[*member].extend([*task]));
        placed
    }

    fn place_standbys(&mut self, stateful: &[(Task, usize)], copies: usize) {
        let mut loads: BTreeSet<(usize, usize)> =
            self.out.iter().map(BTreeSet::len).zip(0..).collect();
        for (task, owner) in stateful {
            let mut used = vec![self.processes[*owner]];
            let [active, standby] = both(*task);
            for _ in 0..copies {
                let is_new = |member: &usize| !used.contains(&self.processes[*member]);
                let taker = self
                    .had(standby)
                    .chain(self.had(active))
                    .chain(loads.iter().map(|(_, member)| *member))
                    .find(is_new);

                let member = taker.expect("there are more processes than copies");
                loads.remove(&(self.out[member].len(), member));
                self.out[member].insert(standby);
                loads.insert((self.out[member].len(), member));
                used.push(self.processes[member]);
            }
        }
    }
}

#[cfg(test)]
proptest::proptest! {
    #[test]
    fn tasks_are_spread_and_then_stay(
        tasks in proptest::collection::vec((0..9, proptest::bool::ANY), 0..5),
        rounds in proptest::collection::vec(proptest::collection::vec(0..4usize, 1..8), 1..4),
        standbys in 0..3usize,
    ) {
        let mut own = Vec::new();
        for round in rounds {
            let processes: Vec<&str> = round.iter().map(|at| ["a", "b", "c", "d"][*at]).collect();
            let again = |own: &[BTreeSet<Task>]| assign(&tasks, &processes, &own.iter().collect::<Vec<_>>(), standbys);
            own.resize(round.len(), BTreeSet::new());
            own = again(&own);
            assert_eq!(again(&own), own);
            let loads = own.iter().map(|own| own.iter().filter(|task| both(**task)[0] == **task).count());
            assert!(loads.clone().max() <= loads.min().map(|fewest| fewest + 1));
            let copies = standbys.min(BTreeSet::from_iter(&processes).len() - 1);
            for (at, (count, has_state)) in tasks.iter().enumerate() {
                for index in 0..*count {
                    let hosts = |task| processes.iter().zip(&own).filter(|(_, own)| own.contains(&task)).map(|(p, _)| *p).collect::<Vec<_>>();
                    let hosts = both((Role::Active.of(at), index)).map(hosts);
                    assert_eq!((hosts[0].len(), hosts[1].len()), (1, if *has_state { copies } else { 0 }));
                    assert_eq!(BTreeSet::from_iter(hosts.concat()).len(), 1 + hosts[1].len());
                }
            }
        }
    }
}
