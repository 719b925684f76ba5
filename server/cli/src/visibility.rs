//! Tells users that ACLs may have shortened a list: brokers leave entries out without an error.

use quipu_admin::acls;
use quipu_admin::connection::Connection;

/// Writes a note to standard error if the cluster has ACLs. `entries` is a plural, as `topics`.
pub(crate) async fn note_hidden(cluster: &Connection, entries: &str) {
    if acls::are_enforced(cluster).await {
        eprintln!(
            "note: the cluster has ACLs, so {entries} that this user is not authorized to \
             describe are left out"
        );
    }
}
