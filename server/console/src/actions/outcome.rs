//! What follows a form that was accepted.

use std::time::Duration;

use crate::error::ConsoleError;
use crate::view::form::Form;

/// The time that a change of the metadata gets to reach all brokers, before a page that does not
/// refresh itself asks any of them.
const PROPAGATION: Duration = Duration::from_millis(300);

pub(crate) type Submitted = Result<Outcome, ConsoleError>;

pub(crate) enum Outcome {
    /// The change is made. The page at `to` shows the notice.
    Done { to: String, notice: String },
    /// Nothing is changed yet. This form shows a preview.
    Next(Form),
}

pub(super) fn done(to: impl Into<String>, notice: String) -> Submitted {
    Ok(Outcome::Done { to: to.into(), notice })
}

/// Ends a change of users, ACLs or quotas.
pub(super) async fn done_in_security(notice: String) -> Submitted {
    tokio::time::sleep(PROPAGATION).await;
    done("security", notice)
}
