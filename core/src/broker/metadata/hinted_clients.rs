//! The clients that get leader hints.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::caller::Client;
use crate::ids::ConnId;

/// The clients that may be told another leader, by connection. Their listener determines the
/// address that they are told.
#[derive(Debug, Default)]
pub(crate) struct LeaderHints {
    pub(super) clients: BTreeMap<ConnId, Arc<Client>>,
}

impl LeaderHints {
    /// Remembers a client that produces or fetches.
    pub(crate) fn asked(&mut self, conn: ConnId, from: &Arc<Client>) {
        self.clients.entry(conn).or_insert_with(|| Arc::clone(from));
    }

    /// Forgets a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.clients.remove(&conn);
    }
}
