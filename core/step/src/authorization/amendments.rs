//! What must be changed in the response to a request, once its handler has one.

use std::sync::Arc;

use quipu_base::caller::Client;
use quipu_protocol::wire::Response;

/// The changes to one response.
#[derive(Debug, Default)]
pub struct Amendment {
    /// The client to whose view the response is reduced.
    pub(crate) viewer: Option<Arc<Client>>,
    /// The results of the parts that the handler did not get.
    pub refused: Vec<Response>,
    pub throttle_ms: i32,
}

impl Amendment {
    /// Adds the results of more parts that were taken out of the request.
    pub fn add_answered(&mut self, refused: Response) {
        self.refused.push(refused);
    }
}
