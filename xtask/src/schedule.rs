//! Decides which step begins next, and at which priority.

use crate::step::{Load, Step};

/// The number of steps with real processes at a time.
const WAITING: usize = 2;

/// The number of computing steps at a time. One alone leaves processors idle while it links or
/// downloads.
const COMPUTING: usize = 3;

/// The steps of a run that have not passed yet.
pub(crate) struct Schedule<'a> {
    pending: Vec<&'a Step>,
    running: Vec<&'a Step>,
    not_passed: Vec<&'static str>,
}

/// A step that may begin.
#[derive(Clone, Copy)]
pub(crate) struct Turn<'a> {
    pub(crate) step: &'a Step,
    /// The argument of `nice`.
    pub(crate) niceness: u8,
    /// A step that it needs, and that has failed or was skipped.
    pub(crate) lacks: Option<&'static str>,
}

impl<'a> Schedule<'a> {
    /// Returns a schedule that prefers earlier steps. A need that is not among them counts as met.
    pub(crate) fn of(steps: &[&'a Step]) -> Schedule<'a> {
        Schedule { pending: steps.to_vec(), running: Vec::new(), not_passed: Vec::new() }
    }

    /// Returns the first step that can begin now, and counts it as running.
    pub(crate) fn begin(&mut self) -> Option<Turn<'a>> {
        let at = self.pending.iter().position(|step| self.can_begin(step))?;
        let step = self.pending.remove(at);

        let turn = Turn {
            step,
            niceness: self.niceness(step),
            lacks: step.needs.iter().copied().find(|need| self.not_passed.contains(need)),
        };
        self.running.push(step);
        Some(turn)
    }

    /// Frees what a step has held.
    pub(crate) fn end(&mut self, name: &'static str, has_passed: bool) {
        self.running.retain(|step| step.name != name);
        if !has_passed {
            self.not_passed.push(name);
        }
    }

    fn can_begin(&self, step: &Step) -> bool {
        let running = || self.running.iter().copied();
        let mut unfinished = running().chain(self.pending.iter().copied());

        let is_early = unfinished.any(|other| step.needs.contains(&other.name));
        let collides = running().flat_map(|other| other.holds).any(|one| step.holds.contains(one));
        let most = if step.load == Load::Waits { WAITING } else { COMPUTING };
        let has_room = running().filter(|other| other.load == step.load).count() < most;

        has_room && !is_early && !collides
    }

    /// Puts builds ahead of other computing. That is then left to fill the processors while the
    /// tests wait.
    fn niceness(&self, step: &Step) -> u8 {
        let is_needed = self.pending.iter().any(|other| other.needs.contains(&step.name));

        match step.load {
            Load::Waits => 0,
            Load::Computes if is_needed => 12,
            Load::Computes => 19,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::step::{Resource, Work, computes, waits};

    const NOTHING: Work = Work::Run("true");

    fn begun(schedule: &mut Schedule<'_>) -> Vec<(&'static str, u8)> {
        let turns = std::iter::from_fn(|| schedule.begin());
        turns.map(|turn| (turn.step.name, turn.niceness)).collect()
    }

    #[test]
    fn step_waits_for_its_needs_and_resources() {
        let steps = [
            computes("server", "", NOTHING).holds(&[Resource::ReleaseLock]),
            computes("nodes", "", NOTHING).holds(&[Resource::ReleaseLock]),
            waits("clients", "", NOTHING),
            computes("fmt", "", NOTHING),
        ];
        let mut schedule = Schedule::of(&steps.each_ref());
        assert_eq!(begun(&mut schedule), [("server", 12), ("fmt", 19)]);

        schedule.end("server", true);
        assert_eq!(begun(&mut schedule), [("nodes", 19), ("clients", 0)]);
    }

    #[test]
    fn two_steps_wait_at_a_time() {
        let steps = ["a", "b", "c"].map(|name| waits(name, "", NOTHING));
        let mut schedule = Schedule::of(&steps.each_ref());
        assert_eq!(begun(&mut schedule), [("a", 0), ("b", 0)]);

        schedule.end("b", true);
        assert_eq!(begun(&mut schedule), [("c", 0)]);
    }

    #[test]
    fn failed_build_is_reported_to_its_tests() {
        let steps = [computes("server", "", NOTHING), waits("clients", "", NOTHING)];
        let mut schedule = Schedule::of(&steps.each_ref());

        schedule.begin();
        schedule.end("server", false);
        assert_eq!(schedule.begin().unwrap().lacks, Some("server"));
    }
}
