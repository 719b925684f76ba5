//! A recorded run as one self-contained page, with a slider over its time.

use askama::Template;

use crate::picture::Picture;
use crate::timeline::{Entry, Timeline};

const REPLAY_STYLE: &str = include_str!("../assets/replay.css");
const REPLAY_SCRIPT: &str = include_str!("../assets/replay.js");

/// A recorded run.
#[derive(Debug, Template)]
#[template(path = "replay.html")]
pub struct Replay {
    /// The name of the run.
    pub title: String,
    /// What was run, and how to run it again.
    pub summary: String,
    /// The result in one line.
    pub verdict: String,
    /// How a claim was broken, if one was.
    pub failure: Option<String>,
    /// The length of the run in milliseconds.
    pub end_ms: i64,
    /// The pictures, oldest first.
    pub frames: Vec<Frame>,
    /// The events, oldest first. Faults and broken claims are marked on the slider.
    pub timeline: Timeline,
}

/// The picture from one moment on.
#[derive(Debug)]
pub struct Frame {
    /// The moment, in milliseconds since the start of the run.
    pub at_ms: i64,
    /// The picture.
    pub picture: Picture,
}

impl Replay {
    fn marks(&self) -> impl Iterator<Item = &Entry> {
        self.timeline.entries.iter().filter(|entry| ["fault", "claim"].contains(&entry.kind))
    }
}
