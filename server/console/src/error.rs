//! The reasons why a page cannot be shown, or a change was not made.

use std::rc::Rc;

use hyper::StatusCode;
use quipu_admin::error::AdminError;
use quipu_registry_client::error::RegistryError;

/// What a visitor is told instead of a result.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum ConsoleError {
    #[error("{0}")]
    Admin(Rc<AdminError>),
    /// A field of a form, or a parameter of a URL, is wrong.
    #[error("{text}")]
    Invalid { field: &'static str, text: String },
    /// The console itself does not allow it.
    #[error("{0}")]
    Forbidden(&'static str),
    #[error("{0}")]
    NotFound(String),
    /// The cluster has not done it, or may not have.
    #[error("{0}")]
    Failed(String),
}

impl From<RegistryError> for ConsoleError {
    fn from(error: RegistryError) -> ConsoleError {
        match error.status() {
            Some(401) => ConsoleError::Forbidden(
                "The schema registry has refused the console's login (basic.auth.user.info).",
            ),
            Some(403) => ConsoleError::Forbidden(
                "The schema registry denies this. The ACLs of a topic govern its subjects.",
            ),
            Some(400..500) => ConsoleError::NotFound(error.to_string()),
            _ => ConsoleError::Failed(error.to_string()),
        }
    }
}

impl ConsoleError {
    pub(crate) fn invalid(field: &'static str, text: impl ToString) -> ConsoleError {
        ConsoleError::Invalid { field, text: text.to_string() }
    }

    /// Returns whether the user lacks an ACL.
    pub(crate) fn is_denial(&self) -> bool {
        matches!(self, ConsoleError::Admin(error) if error.is_denial())
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            ConsoleError::Admin(error) => status_of(error),
            ConsoleError::Invalid { .. } => StatusCode::BAD_REQUEST,
            ConsoleError::Forbidden(_) => StatusCode::FORBIDDEN,
            ConsoleError::NotFound(_) => StatusCode::NOT_FOUND,
            ConsoleError::Failed(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Returns the kind of the error in a few words.
    pub(crate) fn headline(&self) -> &'static str {
        match self.status() {
            _ if self.is_denial() => "Not allowed: this user lacks an ACL",
            StatusCode::FORBIDDEN => "Not allowed",
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::SERVICE_UNAVAILABLE => "No result from the cluster",
            StatusCode::BAD_REQUEST => "Check the input",
            _ => "Refused",
        }
    }
}

fn status_of(error: &AdminError) -> StatusCode {
    match error {
        _ if error.is_denial() => StatusCode::FORBIDDEN,
        AdminError::TopicNotFound { .. }
        | AdminError::TopicNotListed { .. }
        | AdminError::GroupNotFound { .. }
        | AdminError::TransactionNotFound { .. } => StatusCode::NOT_FOUND,
        AdminError::Unanswered(_)
        | AdminError::BrokerDown(_)
        | AdminError::NoController(_)
        | AdminError::NotServing { .. } => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::UNPROCESSABLE_ENTITY,
    }
}

impl From<AdminError> for ConsoleError {
    fn from(error: AdminError) -> ConsoleError {
        ConsoleError::Admin(Rc::new(error))
    }
}
