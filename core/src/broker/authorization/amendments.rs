//! What must be changed in the response to a request, once its handler has one.

use std::sync::Arc;

use crate::caller::Client;
use crate::wire::Response;

/// The changes to one response.
#[derive(Debug, Default)]
pub(crate) struct Amendment {
    /// The client to whose view the response is reduced.
    pub(super) viewer: Option<Arc<Client>>,
    /// The results of the parts that the handler did not get.
    pub(crate) refused: Vec<Response>,
    pub(crate) throttle_ms: i32,
}

impl Amendment {
    /// Adds the results of more parts that were taken out of the request.
    pub(crate) fn add_refused(&mut self, refused: Response) {
        self.refused.push(refused);
    }
}
