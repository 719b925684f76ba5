//! The claims that must hold in the simulated quorum at all times.

use bytes::Bytes;
use quipu_protocol::ids::Offset;

use super::world::World;
use crate::quorum::messages::{Body, Message, QuorumRequest};

impl World {
    /// M: a committed record is the same on every node, for ever.
    pub(super) fn commit(&mut self, id: i32, high: Offset) {
        let process = self.node(id).process.as_mut().expect("it runs");
        process.log.raise_high(high);
        let mut there: Vec<(i32, Bytes)> = process.records();
        there.truncate(high.0 as usize);
        let both = there.len().min(self.committed.len());
        assert_eq!(
            there[..both],
            self.committed[..both],
            "{id} commits other records\n{}",
            self.story.join("\n")
        );
        if there.len() > self.committed.len() {
            self.committed = there;
        }
    }

    /// C: no message depends on state that the disk could still lose.
    pub(super) fn check_message(&mut self, id: i32, message: &Message) {
        let me = self.node(id).me;
        let kept = self.node(id).disk.election;
        let story = || self.story.join("\n");
        assert!(
            kept.epoch >= message.epoch,
            "{id} speaks in epoch {} before it is kept\n{}",
            message.epoch,
            story()
        );
        match &message.body {
            Body::Question(QuorumRequest::Vote(vote)) if !vote.pre => {
                assert!(
                    kept.epoch > message.epoch || kept.voted == Some(me),
                    "{id} forgets its vote\n{}",
                    story()
                );
            }
            Body::Question(QuorumRequest::Fetch(fetch)) => {
                let durable = self.nodes[id as usize - 1].disk.tail.end();
                assert!(
                    fetch.flushed.0 <= durable,
                    "{id} acknowledges what it has not\n{}",
                    story()
                );
            }
            Body::Flushed(to) => {
                let durable = self.nodes[id as usize - 1].disk.tail.end();
                assert!(
                    to.0 <= durable,
                    "{id} acknowledges {to}, its disk has {durable}\n{}",
                    story()
                );
            }
            _ => {}
        }
    }
}
