//! Shows the progress of the balancer on standard error: as a bar on a terminal, and otherwise as a
//! line from time to time.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use quipu_admin::balancer::{self, Progress};
use quipu_admin::connection::Connection;
use quipu_base::balancer::status::BalancerStatus;

use crate::error::CommandError;
use crate::progress_line::ERASE;
use crate::warning::{tell, warn};

/// The time between two lines, without a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);
const BAR_WIDTH: usize = 20;
/// The most characters on a terminal. A line that wraps could not be erased.
const LINE_WIDTH: usize = 79;

/// Follows the balancer, and notices when it stalls.
pub(crate) struct Follower {
    /// The number of moves that are left, and the fewest bytes that they have had to copy.
    left: Option<(usize, u64)>,
    advanced_at: Instant,
    line_due: Instant,
    has_warned: bool,
}

impl Follower {
    pub(crate) fn new() -> Follower {
        Follower {
            left: None,
            advanced_at: Instant::now(),
            line_due: Instant::now(),
            has_warned: false,
        }
    }

    /// Shows a status, and waits until the next one is due. Fails if nothing has moved for the
    /// timeout.
    pub(crate) async fn show_and_pause(
        &mut self,
        cluster: &Connection,
        status: &BalancerStatus,
    ) -> Result<(), CommandError> {
        let progress = Progress::measure(cluster, status).await;
        // Producers add bytes to logs that are copied already, so only a new low is progress.
        let moves = status.remaining.moves;
        let bytes = progress.bytes - progress.copied_bytes;
        if self.left.is_none_or(|(before, fewest)| moves != before || bytes < fewest) {
            self.left = Some((moves, bytes));
            self.advanced_at = Instant::now();
        }

        let obstacle = status.obstacles.first().map(|(_, why)| why.clone());
        if self.advanced_at.elapsed() > cluster.timeout {
            return Err(CommandError::BalancerStalled {
                why: obstacle.unwrap_or_else(|| balancer::verdict(status)),
                seconds: cluster.timeout.as_secs_f64(),
            });
        }

        if let Some(why) = obstacle.filter(|_| !self.has_warned) {
            self.has_warned = true;
            warn(why);
        }

        self.show(&match balancer::is_moving(status) {
            true => bar(progress, status),
            false => balancer::verdict(status),
        });
        tokio::time::sleep(balancer::PAUSE).await;
        Ok(())
    }

    fn show(&mut self, line: &str) {
        if stderr().is_terminal() {
            eprint!("{ERASE}{line:.LINE_WIDTH$}\r");
        } else if Instant::now() >= self.line_due {
            tell(line);
            self.line_due = Instant::now() + LINE_INTERVAL;
        }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        if stderr().is_terminal() {
            eprint!("{ERASE}");
        }
    }
}

/// Formats the progress, such as `[#####---------------] 3 of 12 moves`.
pub(super) fn bar(progress: Progress, status: &BalancerStatus) -> String {
    let done = "#".repeat((progress.fraction() * BAR_WIDTH as f64) as usize);
    format!("[{done:-<BAR_WIDTH$}] {}", progress.describe(status))
}
