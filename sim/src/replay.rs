//! Records a run as one page with a slider over simulated time (`quipu-sim run --html`).
//!
//! The plan is run once more, in small steps. The first run has told how long it is and which claim
//! breaks, so the pictures can be spread over it, and show the partition in question.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use quipu_base::status::ClusterEvent;
use quipu_picture::picture::{BrokerColumn, Picture};
use quipu_picture::replay::{Frame, Replay};
use quipu_picture::timeline::{Entry, Timeline};

use crate::claims::label;
use crate::plan::Plan;
use crate::plan::fault_texts::describe;
use crate::run::Outcome;
use crate::world::World;

/// The simulated time between two looks, in microseconds.
const STEP_US: u64 = 5_000;
/// The number of pictures that are spread evenly over the run's work.
const REGULAR_FRAMES: u64 = 100;
/// The most pictures. Beyond it, some are dropped, but none of the last.
const MAX_FRAMES: usize = 400;
const LAST_FRAMES: usize = 40;
/// The time before the end of a failed run in which every look is a picture.
const LAST_US: u64 = STEP_US * LAST_FRAMES as u64;
/// The most events of the brokers. The last ones are kept, and all faults.
const MAX_EVENTS: usize = 1_500;

struct Recorder<'a> {
    world: World,
    /// How the claim was broken. Empty if none was.
    story: &'a str,
    frames: Vec<Frame>,
    faults: Vec<Entry>,
    events: Vec<Entry>,
    /// The events of brokers that are listed, as their lines.
    listed: BTreeSet<String>,
    columns: Vec<BrokerColumn>,
    /// A number that changes with the brokers' histories.
    fingerprint: i64,
    strikes: usize,
    is_healed: bool,
}

/// Returns the page of a plan that has run with this outcome. `again` is the command that runs it.
pub(crate) fn record(plan: &Plan, outcome: &Outcome, again: &str) -> Replay {
    let end_us = (outcome.seconds * 1e6).round() as u64;
    let mut recorder = Recorder {
        world: World::new(plan.clone(), false),
        story: outcome.broken.as_ref().map_or("", |broken| &broken.story),
        frames: Vec::new(),
        faults: Vec::new(),
        events: Vec::new(),
        listed: BTreeSet::new(),
        columns: Vec::new(),
        fingerprint: 0,
        strikes: 0,
        is_healed: false,
    };

    // A panic may be the broken claim that the outcome names. The pictures up to it are kept.
    let recorded = catch_unwind(AssertUnwindSafe(|| recorder.run(outcome, end_us)));
    if let Err(panic) = recorded
        && outcome.broken.is_none()
    {
        resume_unwind(panic);
    }

    let mut entries = recorder.faults;
    entries.extend(recorder.events.split_off(recorder.events.len().saturating_sub(MAX_EVENTS)));
    entries.sort_by_key(|entry| entry.at_ms);

    let claim = outcome
        .broken
        .as_ref()
        .map(|it| format!("Claim {} is broken: {}", label(it.claim), it.says));
    entries.extend(claim.clone().map(|claim| entry(end_us, "claim", claim)));
    Replay {
        title: format!("Seed {}", plan.seed),
        summary: format!(
            "{:.1} simulated seconds, {} faults, {} records acknowledged · {again}",
            outcome.seconds,
            outcome.struck.values().sum::<u64>(),
            outcome.acknowledged
        ),
        verdict: claim.unwrap_or_else(|| match outcome.discarded {
            Some(why) => format!("No claim broke, but the run proves nothing: {why}"),
            None => "All claims held".into(),
        }),
        failure: outcome.broken.as_ref().map(|broken| broken.story.clone()),
        end_ms: milliseconds(end_us),
        frames: thinned(recorder.frames),
        timeline: Timeline { entries },
    }
}

impl Recorder<'_> {
    fn run(&mut self, outcome: &Outcome, end_us: u64) {
        let events_per_frame = outcome.events / REGULAR_FRAMES + 1;
        let mut next_regular = 0;

        while !self.world.onlooker().has_ended() {
            self.world.run_until(self.world.onlooker().now() + STEP_US);
            let has_news =
                [self.note_faults(), self.note_events(), self.note_columns()].contains(&true);

            let onlooker = self.world.onlooker();
            let is_last = onlooker.has_ended()
                || (outcome.broken.is_some() && onlooker.now() + LAST_US >= end_us);
            if has_news || is_last || self.world.events() >= next_regular {
                next_regular = self.world.events() + events_per_frame;
                self.draw();
            }
        }
    }

    fn draw(&mut self) {
        let onlooker = self.world.onlooker();
        let empty = Picture::default();
        let before = self.frames.last().map_or(&empty, |frame| &frame.picture);

        let picture = onlooker.picture(before, self.story);
        if picture != *before {
            self.frames.push(Frame { at_ms: milliseconds(onlooker.now()), picture });
        }
    }

    /// Lists the faults since the last look. Returns whether there were any.
    fn note_faults(&mut self) -> bool {
        let known = self.faults.len();
        for (at, index) in &self.world.strikes[self.strikes..] {
            self.faults.push(entry(*at, "fault", describe(&self.world.plan().faults[*index].what)));
        }
        self.strikes = self.world.strikes.len();

        let onlooker = self.world.onlooker();
        if onlooker.is_healed() && !std::mem::replace(&mut self.is_healed, true) {
            self.faults.push(entry(onlooker.now(), "fault", "the faults are healed".into()));
        }
        self.faults.len() > known
    }

    /// Lists the new events of the brokers, at the true time: their own clocks are off.
    fn note_events(&mut self) -> bool {
        let onlooker = self.world.onlooker();
        let events = || onlooker.brokers().flat_map(|(_, broker)| broker.history());
        let fingerprint = events().fold(0, |sum: i64, event| sum.wrapping_add(event.at.0));
        if std::mem::replace(&mut self.fingerprint, fingerprint) == fingerprint {
            return false;
        }

        let known = self.events.len();
        for event in events().filter(|event| self.listed.insert(identity(event))) {
            self.events.push(entry(onlooker.now(), event.kind.name(), event.text.clone()));
        }
        self.events.len() > known
    }

    fn note_columns(&mut self) -> bool {
        let columns = self.world.onlooker().columns();
        let has_changed = columns != self.columns;

        self.columns = columns;
        has_changed
    }
}

/// Returns a text that is the same for all brokers that report an event.
fn identity(event: &ClusterEvent) -> String {
    match event.position {
        Some(position) => format!("{position} {}", event.text),
        None => event.to_string(),
    }
}

fn thinned(mut frames: Vec<Frame>) -> Vec<Frame> {
    let last = frames.split_off(frames.len().saturating_sub(LAST_FRAMES));
    let every = frames.len().div_ceil(MAX_FRAMES - LAST_FRAMES).max(1);

    frames.into_iter().step_by(every).chain(last).collect()
}

fn entry(at_us: u64, kind: &'static str, text: String) -> Entry {
    Entry { at_ms: milliseconds(at_us), time: format!("{:.3} s", at_us as f64 / 1e6), kind, text }
}

fn milliseconds(us: u64) -> i64 {
    (us / 1_000) as i64
}
