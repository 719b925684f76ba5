//! Every run of three voters within small bounds: no epoch has two leaders, and no committed record is lost.
//!
//! A run begins with a leader. Its messages arrive in order, and faults strike while none is under way, except
//! for a bounded number of races: a message is lost or overtakes others, or a fault strikes in between.
//!
//! The search does not use stateright, because the packages in `core` may have no threads, hash
//! maps or random numbers.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use quipu_log::replica::divergence::OffsetAndEpoch;

use crate::quorum::Quorum;
use crate::quorum::tests::model::{Checked, LONG, Logs, Model, NODES};

/// How often each kind of action may still happen.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct Bounds {
    races: u8,
    timeouts: u8,
    /// Changes of the node that is cut off.
    cuts: u8,
    appends: u8,
    removals: u8,
    crashes: u8,
    /// Starts on a copy from the beginning of the run.
    restores: u8,
}

/// What a crash does to the last record of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Loss {
    None,
    /// It is lost without a trace. That is safe only while the voter waits for the others.
    Hidden,
    /// It is lost, and a synced end or a partition shows that.
    Proven,
    /// It is lost in a damaged tail.
    Damaged,
    /// The directory is a copy, which has also lost the later epochs.
    Copied,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Deliver(usize),
    Drop,
    TimeOut(usize),
    CutOff(Option<usize>),
    Append(usize),
    Remove { leader: usize, voter: usize },
    Crash(usize, Loss),
    Restore(usize),
}

/// Tells a voter about its crash, given the end that its log had.
type Distrust = fn(&mut Quorum, Loss, OffsetAndEpoch);

/// Does so as a broker does. Where a timeout may end the wait, it has passed already.
fn as_a_broker(quorum: &mut Quorum, loss: Loss, had: OffsetAndEpoch) {
    let patience = match loss {
        Loss::None | Loss::Proven => Some(Duration::ZERO),
        Loss::Hidden => Some(LONG),
        Loss::Damaged | Loss::Copied => None,
    };

    quorum.distrust_log(patience, BTreeSet::new());
    if loss == Loss::Proven {
        quorum.lacks_committed(had);
    }
    if loss == Loss::Copied {
        quorum.distrust_epoch();
    }
}

#[derive(Clone)]
struct State {
    model: Model,
    left: Bounds,
    /// The crash, with the end that the log had.
    crash: Option<(usize, Loss, i64)>,
}

struct Search {
    logs: Logs,
    /// The state of which restores have copies.
    first: Model,
    distrust: Distrust,
    seen: BTreeSet<u64>,
    path: Vec<Action>,
}

impl Search {
    /// Returns the number of states, or a broken guarantee with the actions that lead to it.
    fn run(bounds: Bounds, distrust: Distrust) -> Result<usize, String> {
        let logs = Logs::default();
        let mut model = Model::new();

        model.time_out(&logs, 0)?;
        while !model.network.is_empty() {
            model.deliver(&logs, 0)?;
        }
        assert!(model.nodes.iter().all(|node| node.high == 1), "the first epoch has not begun");

        let first = model.clone();
        let mut search = Search { logs, first, distrust, seen: BTreeSet::new(), path: Vec::new() };

        match search.visit(&State { model, left: bounds, crash: None }) {
            Ok(()) => Ok(search.seen.len()),
            Err(broken) => Err(format!("{broken}, after {:?}", search.path)),
        }
    }

    fn visit(&mut self, state: &State) -> Checked {
        let mut hash = DefaultHasher::new();
        (state.left, state.crash).hash(&mut hash);
        state.model.fingerprint(&mut hash);
        if !self.seen.insert(hash.finish()) {
            return Ok(());
        }

        for action in actions(state) {
            let mut next = state.clone();
            self.path.push(action);
            self.perform(&mut next, action)?;
            self.visit(&next)?;
            self.path.pop();
        }
        Ok(())
    }

    fn perform(&self, state: &mut State, action: Action) -> Checked {
        let State { model, left, crash } = state;
        let is_race = !model.network.is_empty() && !matches!(action, Action::Deliver(0));
        left.races -= u8::from(is_race);

        match action {
            Action::Deliver(place) => model.deliver(&self.logs, place),
            Action::Drop => {
                model.network.pop_front();
                Ok(())
            }
            Action::TimeOut(id) => {
                left.timeouts -= 1;
                model.time_out(&self.logs, id)
            }
            Action::CutOff(id) => {
                left.cuts -= 1;
                model.cut_off = id;
                Ok(())
            }
            Action::Append(leader) => {
                left.appends -= 1;
                model.append(&self.logs, leader, None)
            }
            Action::Remove { leader, voter } => {
                left.removals -= 1;
                model.append(&self.logs, leader, Some(voter))
            }
            Action::Crash(id, loss) => {
                let had = model.nodes[id].log_end();
                left.crashes -= 1;
                *crash = Some((id, loss, had.end.0));
                model.restart(&self.logs, id, usize::from(loss != Loss::None), |quorum| {
                    (self.distrust)(quorum, loss, had)
                })
            }
            Action::Restore(id) => {
                let had = model.nodes[id].log_end();
                left.restores -= 1;
                model.restore(&self.logs, id, &self.first.nodes[id], |quorum| {
                    (self.distrust)(quorum, Loss::Copied, had)
                })
            }
        }
    }
}

/// Returns all that may happen next.
fn actions(State { model, left, .. }: &State) -> Vec<Action> {
    let mut all = Vec::new();

    if !model.network.is_empty() {
        all.push(Action::Deliver(0));
        if left.races == 0 {
            return all;
        }
        all.push(Action::Drop);
        all.extend((1..model.network.len()).map(Action::Deliver));
    }

    if left.cuts > 0 {
        let choices = NODES.map(Some).into_iter().chain([None]);
        all.extend(choices.filter(|id| *id != model.cut_off).map(Action::CutOff));
    }

    for (id, node) in model.nodes.iter().enumerate() {
        if left.timeouts > 0 {
            all.push(Action::TimeOut(id));
        }
        if left.crashes > 0 {
            all.extend(
                [Loss::None, Loss::Hidden, Loss::Proven, Loss::Damaged]
                    .map(|loss| Action::Crash(id, loss)),
            );
        }
        if left.restores > 0 {
            all.push(Action::Restore(id));
        }
        if left.appends > 0 && node.quorum.is_leader() {
            all.push(Action::Append(id));
        }

        // A controller changes the voters only once it has committed a record of its own epoch.
        let has_committed =
            node.records[..node.high].iter().any(|it| it.epoch == node.quorum.epoch());
        if left.removals > 0 && node.quorum.is_leader() && has_committed {
            all.extend(NODES.map(|voter| Action::Remove { leader: id, voter }));
        }
    }

    all
}

const NONE: Bounds =
    Bounds { races: 0, timeouts: 0, cuts: 0, appends: 0, removals: 0, crashes: 0, restores: 0 };
const CRASH_AND_CUTS: Bounds = Bounds { timeouts: 2, cuts: 2, appends: 1, crashes: 1, ..NONE };
const RESTORE_AND_CUTS: Bounds = Bounds { timeouts: 3, cuts: 2, appends: 1, restores: 1, ..NONE };

#[test]
fn restored_voter_does_not_help_a_deposed_leader() {
    assert_eq!(Search::run(RESTORE_AND_CUTS, as_a_broker), Ok(93_902));
}

#[test]
fn search_finds_a_restored_voter_that_trusts_its_epoch() {
    let found =
        Search::run(RESTORE_AND_CUTS, |quorum, _, had| as_a_broker(quorum, Loss::Damaged, had));

    assert!(found.is_err_and(|why| why.contains("commits another record")));
}

#[test]
fn crash_while_voters_are_cut_off_loses_nothing() {
    assert_eq!(Search::run(CRASH_AND_CUTS, as_a_broker), Ok(81_848));
}

#[test]
fn crash_during_a_change_of_voters_loses_nothing() {
    let bounds = Bounds { races: 1, timeouts: 2, removals: 1, crashes: 1, ..NONE };

    assert_eq!(Search::run(bounds, as_a_broker), Ok(212_293));
}

#[test]
fn races_of_two_elections_lose_nothing() {
    let bounds = Bounds { races: 2, timeouts: 3, appends: 1, ..NONE };

    assert_eq!(Search::run(bounds, as_a_broker), Ok(117_043));
}

#[test]
fn search_finds_a_timeout_that_overrides_a_proven_loss() {
    let found = Search::run(CRASH_AND_CUTS, |quorum, loss, had| {
        as_a_broker(quorum, if loss == Loss::Proven { Loss::None } else { loss }, had)
    });

    assert!(found.is_err_and(|why| why.contains("without the committed record")));
}

#[test]
fn search_finds_a_crashed_voter_that_trusts_its_log() {
    let found = Search::run(CRASH_AND_CUTS, |quorum, loss, had| {
        if loss != Loss::Hidden {
            as_a_broker(quorum, loss, had);
        }
    });

    assert!(found.is_err_and(|why| why.contains("without the committed record")));
}
