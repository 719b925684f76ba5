//! The queue of messages from the machine to other brokers: sent in the order of the machine's
//! steps, but encoded outside its lock.
//!
//! Threads unlock the machine in the order of its steps, but one may overtake another right after
//! that. A leader could then learn that a follower has flushed a batch before it learns that the
//! follower has fetched it. The leader would ignore the first message, and a produce request that
//! waits for this batch would wait until the follower's next message.

use std::mem;
use std::sync::Mutex;

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::message::PeerMessage;

type Messages = Vec<(BrokerId, PeerMessage)>;

/// Messages that are not yet queued at a link.
#[derive(Debug, Default)]
pub(crate) struct Sends {
    waiting: Mutex<Messages>,
    /// Locked by the thread that passes messages on. Empty at other times; kept to reuse the
    /// memory.
    passing: Mutex<Messages>,
}

impl Sends {
    /// Queues messages. The caller holds the lock under which their order was decided.
    pub(crate) fn push(&self, messages: &mut Messages) {
        self.waiting.lock().expect("no panic under this lock").append(messages);
    }

    /// Passes all queued messages on to `send`. When this returns, every message queued before the
    /// call has been passed on, by this thread or another one.
    pub(crate) fn pass_on(&self, mut send: impl FnMut(BrokerId, PeerMessage)) {
        let mut passing = self.passing.lock().expect("encoding a message does not panic");
        mem::swap(&mut *passing, &mut self.waiting.lock().expect("no panic under this lock"));
        passing.drain(..).for_each(|(to, message)| send(to, message));
    }
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;
    use std::sync::{Arc, mpsc};
    use std::time::Duration;

    use quipu_metadata::quorum::messages::{Body, Message};
    use quipu_protocol::ids::{LeaderEpoch, Offset};
    use quipu_transport::rt::{self, Bell};

    use super::*;

    fn flushed(to: i64) -> (BrokerId, PeerMessage) {
        let message =
            Message { correlation: 0, epoch: LeaderEpoch(1), body: Body::Flushed(Offset(to)) };
        (BrokerId(2), PeerMessage::Quorum(message))
    }

    fn offset(message: &PeerMessage) -> i64 {
        match message {
            PeerMessage::Quorum(Message { body: Body::Flushed(to), .. }) => to.0,
            other => panic!("nobody sent {other:?}"),
        }
    }

    #[test]
    fn messages_of_several_steps_are_sent_in_order() {
        let sends = Sends::default();
        let mut sent = Vec::new();
        sends.push(&mut vec![flushed(1), flushed(2)]);
        sends.push(&mut vec![flushed(3)]);
        sends.pass_on(|_, message| sent.push(offset(&message)));
        sends.pass_on(|_, message| panic!("{message:?} is sent twice"));
        assert_eq!(sent, [1, 2, 3]);
    }

    #[test]
    fn sender_waits_for_another_that_is_still_sending() {
        let sends = Arc::new(Sends::default());
        let sent = Arc::new(Mutex::new(Vec::new()));
        let bell = Arc::new(Bell::default());
        let (entered, is_in) = mpsc::channel();
        sends.push(&mut vec![flushed(1), flushed(2)]);

        let same = Arc::clone(&sends);
        let recorded = Arc::clone(&sent);
        let other = move || {
            same.pass_on(|_, message| {
                entered.send(()).expect("the first thread listens");
                // Gives the other thread time to overtake, if it could.
                rt::pause(Duration::from_millis(1));
                recorded.lock().unwrap().push(offset(&message));
            });
            ControlFlow::Break(())
        };

        rt::start_worker("other", Arc::clone(&bell), other).expect("a thread");
        bell.ring();
        is_in.recv().expect("the first message is on its way");
        sends.push(&mut vec![flushed(3)]);
        sends.pass_on(|_, message| sent.lock().unwrap().push(offset(&message)));
        assert_eq!(*sent.lock().unwrap(), [1, 2, 3]);
    }
}
