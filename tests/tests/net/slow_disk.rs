//! On a disk with slow syncs, the workers of a lane sync several rounds at once.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::thread::sleep;
use std::time::Duration;

use quipu_base::config::BrokerConfig;
use quipu_sim::disk::SimDisk;

use crate::client::{self, Client};
use crate::server::Server;

/// Syncs of different lengths, so that some end before an earlier one.
#[derive(Default)]
struct Syncs {
    begun: AtomicU64,
    last_ended: AtomicU64,
    overtaken: AtomicU64,
}

impl Syncs {
    fn wait(&self) {
        let number = self.begun.fetch_add(1, SeqCst);
        sleep(Duration::from_millis(if number.is_multiple_of(4) { 9 } else { 3 }));

        if self.last_ended.fetch_max(number, SeqCst) > number {
            self.overtaken.fetch_add(1, SeqCst);
        }
    }
}

#[test]
fn records_are_acknowledged_in_order_while_syncs_overtake_each_other() {
    let syncs = Arc::new(Syncs::default());
    let of_disk = Arc::clone(&syncs);
    let disk = SimDisk::new(1).with_before_sync(move || of_disk.wait());

    let server = Server::start_on(disk, BrokerConfig::default(), |_| {});
    let mut client = Client::connect(server.address);
    client.create_topic("t");
    let mut offsets = 0..;

    for _ in 0..200 {
        for _ in 0..30 {
            client.send(client::produce("t", b"a record", -1), 9);
            sleep(Duration::from_millis(1));
        }
        for offset in offsets.by_ref().take(30) {
            assert_eq!(client::base_offset(&client.answer()), offset);
        }

        if syncs.overtaken.load(SeqCst) >= 5 {
            return;
        }
    }

    panic!("the syncs do not overlap");
}
