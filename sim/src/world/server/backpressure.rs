//! Clients that wait because the broker's disk is behind. As in the shell, nothing more is read
//! from their connections.

use bytes::Bytes;
use quipu_protocol::ids::ConnId;
use quipu_step::interface::Backpressure;

use super::{Around, Server};
use crate::world::lane::Lane;

impl Server {
    /// Returns the bytes that wait for the disk, in the round under way and behind it.
    pub fn backlog_bytes(&self) -> usize {
        self.process
            .iter()
            .flat_map(|process| process.lanes.values())
            .map(Lane::backlog_bytes)
            .sum()
    }

    /// Handles a client's frame, or leaves it unread while its connection waits.
    pub(super) fn frame_arrived(&mut self, around: &mut Around<'_>, conn: ConnId, frame: Bytes) {
        let Some(process) = &mut self.process else { return };
        if let Some((_, unread)) = process.unread.get_mut(&conn) {
            return unread.push(frame);
        }

        let Some(frame) = self.hold(around.queue, conn, frame) else { return };
        let Some(process) = &mut self.process else { return };
        let is_produce = frame.starts_with(&[0, 0]);

        if is_produce && process.broker.backpressure().is_some() {
            process.producers.push(frame.len(), (conn, frame));
            process.unread.insert(conn, (Backpressure::Producers, Vec::new()));
        } else {
            self.frame(around, conn, &frame);
        }
    }

    /// Stops reading a connection if the back-pressure has reached this level.
    pub(super) fn pause_at(&mut self, level: Backpressure, conn: ConnId) {
        if let Some(process) =
            self.process.as_mut().filter(|process| process.broker.backpressure() >= Some(level))
        {
            process.unread.insert(conn, (level, Vec::new()));
        }
    }

    /// Reads the connections that need not wait any longer.
    pub(super) fn resume_clients(&mut self, around: &mut Around<'_>) {
        let Some(process) = &mut self.process else { return };
        if process.broker.backpressure() == Some(Backpressure::Writers) {
            return;
        }
        let mut resumed: Vec<_> = process
            .unread
            .extract_if(.., |_, (level, _)| *level == Backpressure::Writers)
            .collect();

        while let Some(process) =
            self.process.as_mut().filter(|process| process.broker.backpressure().is_none())
            && let Some((place, first)) = process.producers.first()
        {
            let (conn, frame) = first.clone();
            process.producers.remove(place);
            resumed.extend(process.unread.remove_entry(&conn));
            self.frame(around, conn, &frame);
        }

        for (conn, (_, frames)) in resumed {
            for frame in frames {
                self.frame_arrived(around, conn, frame);
            }
        }
    }
}
