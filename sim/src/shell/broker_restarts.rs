//! The task that ends a broker's process when a fault strikes, and starts it again.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::stage::{Down, Stage};

/// Restarts the broker on one machine until the run is over.
pub(super) async fn keep(
    stage: Arc<Stage>,
    id: usize,
    node: NodeId,
    mut downs: mpsc::UnboundedReceiver<Down>,
) {
    let world = Handle::current();
    let machine = &stage.machines[id];

    while let Some(down) = downs.recv().await {
        if down.life != machine.life.load(Relaxed) {
            continue;
        }
        machine.is_up.store(false, Relaxed);
        world.resume(node);
        world.kill(node);
        // From now on, nothing that the old process still does reaches the disk.
        if down.power {
            machine.disk.lose_power();
        } else {
            machine.disk.restart();
        }
        stage.say(|| {
            format!("broker {} is down{}", id + 1, if down.power { ": power" } else { "" })
        });
        sleep(Duration::from_millis(down.down_ms.max(1))).await;
        machine.life.fetch_add(1, Relaxed);
        world.restart(node);
    }
}
