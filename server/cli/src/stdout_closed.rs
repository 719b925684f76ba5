//! Notices that the reader of standard output has closed it, as after `| head`, even if there is
//! nothing to write.

use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The time between two checks.
const PAUSE: Duration = Duration::from_millis(200);

/// Waits until the reader of standard output has closed it. Never returns for a terminal or a file.
pub(crate) async fn unread() {
    while !is_unread() {
        tokio::time::sleep(PAUSE).await;
    }
}

fn is_unread() -> bool {
    let stdout = std::io::stdout();
    // No events are requested: `poll` always reports a closed reader.
    let mut descriptors = [PollFd::new(&stdout, PollFlags::empty())];
    let polled = poll(&mut descriptors, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }));
    polled.is_ok() && descriptors[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}
