//! The reads of a broker: they take time, and their results are inputs.

use quipu_step::interface::Input;

use super::remote_storage::EitherTier;
use super::{Around, Server};
use crate::world::event::{Event, Read, ServerEvent};
use crate::world::event_queue::EventQueue;

impl Server {
    pub(super) fn plan_read(&mut self, queue: &mut EventQueue<Event>, read: Read) {
        let takes = self.disk_speed.read_us / 2 + self.rng.below(self.disk_speed.read_us);
        let download = self.download_delay(&read);

        self.plan(queue, takes + download, ServerEvent::Read(read));
    }

    pub(super) fn read(&mut self, around: &mut Around<'_>, read: Read) {
        let Some(process) = &self.process else { return };
        let readers = &process.reader;
        let tiers = EitherTier::new(self, around.queue.now());

        let input = match read {
            Read::Load(load, range) => Input::Loaded {
                load,
                result: readers.of(range.log, |reader| reader.batches(range)),
            },
            Read::Share(load, range) => Input::Read { load, result: tiers.read(range) },
            Read::DeadLetters(load, order) => {
                Input::DeadLettersBuilt { load, result: order.build(|range| tiers.read(range)) }
            }
            Read::Look(lookup, log, what, below) => Input::Looked {
                lookup,
                result: readers.of(log, |reader| reader.look(log, what, below)),
            },
            Read::Answer(conn) => return self.answer_read(around, conn),
        };

        let reports = tiers.end(around.queue);
        self.step(around, reports.into_iter().chain([input]));
    }
}
