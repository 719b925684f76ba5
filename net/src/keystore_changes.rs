//! Loads the keystores and truststores that a request names, before the machine decides it.

use std::sync::Arc;
use std::time::Duration;

use quipu_base::caller::Client;
use quipu_core::broker::StoreChange;
use quipu_protocol::wire::Request;
use quipu_transport::rt;
use quipu_transport::security::SecurityError;

use crate::driver::Driver;

/// The longest time for reading the files.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The reason why the stores that a request names are not used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StoreChangeError {
    /// The machine refuses the change, for this reason.
    #[error("{0}")]
    Refused(String),
    /// There is no listener that could use them.
    #[error("no listener of this broker has TLS")]
    NoTls,
    /// The files cannot be loaded, for this reason.
    #[error("{0}")]
    Unusable(SecurityError),
    /// Reading the files has taken too long.
    #[error("the stores were not read within {} s: check their volume", TIMEOUT.as_secs())]
    TimedOut,
    /// There is no thread for another check.
    #[error(
        "too many earlier checks hang in their files: check their volume, or restart the broker"
    )]
    Busy,
}

/// Fails if a request would give a listener stores that cannot be used.
pub(crate) async fn check(
    driver: &Driver,
    client: &Client,
    request: &Request,
) -> Result<(), StoreChangeError> {
    let now = driver.shell.clock.mono();
    let configs = match driver.read(|broker| broker.store_change(now, client, request)) {
        StoreChange::None => return Ok(()),
        StoreChange::Refused(why) => return Err(StoreChangeError::Refused(why)),
        StoreChange::Proposed(configs) => configs,
    };

    let Some(stores) = driver.stores.clone() else {
        return if configs.is_empty() { Ok(()) } else { Err(StoreChangeError::NoTls) };
    };

    let permit = Arc::clone(&driver.store_checks).try_acquire_owned();
    let permit = permit.map_err(|_| StoreChangeError::Busy)?;
    let checked = rt::on_own_thread(move || {
        let _permit = permit;
        stores.check(&configs).map_err(StoreChangeError::Unusable)
    });

    let checked = rt::timeout(TIMEOUT, checked).await.ok_or(StoreChangeError::TimedOut)?;
    checked.unwrap_or(Err(StoreChangeError::Busy))
}
