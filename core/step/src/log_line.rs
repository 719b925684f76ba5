//! A line of the broker's log: its text, and the fields by which an operator can search for it.

use std::fmt;
use std::ops::Deref;

use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId, TopicId};

/// The text of a log event, and what it is about. It can be used as its text.
#[derive(Clone, PartialEq, Eq)]
pub struct LogLine {
    text: String,
    /// Boxed, so that it makes no effect larger.
    subject: Option<Box<Subject>>,
}

/// What a log event is about. Each part that is set becomes a field of the event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The name of the topic.
    pub topic: Option<String>,
    /// The id of the topic, where its name is not at hand.
    pub topic_id: Option<TopicId>,
    /// The index of the partition.
    pub partition: Option<i32>,
    /// The broker that the event is about, which may be another one than that which logs it.
    pub broker: Option<BrokerId>,
    /// The leader epoch of the partition, or of the metadata quorum.
    pub epoch: Option<LeaderEpoch>,
}

impl LogLine {
    /// Returns what the event is about, if that is more than this broker as a whole.
    pub fn subject(&self) -> Option<&Subject> {
        self.subject.as_deref()
    }
}

impl Subject {
    /// Returns a topic as the subject of a line.
    pub fn topic(name: &str) -> Subject {
        Subject { topic: Some(name.to_owned()), ..Subject::default() }
    }

    /// Returns a partition as the subject, by the name of its topic.
    pub fn partition(topic: &str, index: i32) -> Subject {
        Subject { partition: Some(index), ..Subject::topic(topic) }
    }

    /// Returns a partition as the subject, by the id of its topic.
    pub fn log(log: LogId) -> Subject {
        Subject { topic_id: Some(log.topic), partition: Some(log.partition), ..Subject::default() }
    }

    /// Returns another broker as the subject.
    pub fn broker(broker: BrokerId) -> Subject {
        Subject::default().and_broker(broker)
    }

    /// Adds another broker to the subject.
    pub fn and_broker(self, broker: BrokerId) -> Subject {
        Subject { broker: Some(broker), ..self }
    }

    /// Returns a line about this subject.
    pub fn line(self, text: String) -> LogLine {
        LogLine { text, subject: Some(Box::new(self)) }
    }
}

impl<T: Into<String>> From<T> for LogLine {
    fn from(text: T) -> LogLine {
        LogLine { text: text.into(), subject: None }
    }
}

impl Deref for LogLine {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for LogLine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.text, formatter)
    }
}

impl fmt::Debug for LogLine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, formatter)
    }
}
