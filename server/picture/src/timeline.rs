//! A list of events, each with its time and its reason.

use askama::Template;

/// Events in the order in which they are shown.
#[derive(Debug, Default, Template)]
#[template(path = "timeline.html")]
pub struct Timeline {
    /// The events.
    pub entries: Vec<Entry>,
}

/// An event.
#[derive(Debug)]
pub struct Entry {
    /// Its time in milliseconds, by which a replay finds it.
    pub at_ms: i64,
    /// Its time as it is shown.
    pub time: String,
    /// `broker`, `election`, `isr`, `rebalance`, `fault` or `claim`.
    pub kind: &'static str,
    /// What has happened, and why.
    pub text: String,
}
