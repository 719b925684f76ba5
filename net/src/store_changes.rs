//! Loads the keystores and truststores that a request names, before the machine decides it.

use std::sync::Arc;
use std::time::Duration;

use quipu_core::broker::StoreChange;
use quipu_core::caller::Client;
use quipu_core::wire::Request;

use crate::driver::Driver;
use crate::rt;

/// The longest time for reading the files.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Fails if a request would give a listener stores that cannot be used.
pub(crate) async fn check(
    driver: &Driver,
    client: &Client,
    request: &Request,
) -> Result<(), String> {
    let now = driver.shell.clock.mono();
    let configs = match driver.read(|broker| broker.store_change(now, client, request)) {
        StoreChange::None => return Ok(()),
        StoreChange::Refused(why) => return Err(why),
        StoreChange::Proposed(configs) => configs,
    };

    let Some(stores) = driver.stores.clone() else {
        return if configs.is_empty() {
            Ok(())
        } else {
            Err("no listener of this broker has TLS".into())
        };
    };

    // One check at a time: files that hang must not take the threads that read records.
    let checking = Arc::clone(&driver.store_checks);
    let checked = async move {
        let permit = checking.acquire_owned().await;

        rt::blocking(move || {
            let _permit = permit;
            stores.check(&configs)
        })
        .await
    };

    let checked = rt::timeout(TIMEOUT, checked).await;
    checked
        .unwrap_or_else(|| Err("the stores were not read within 20 s: check their volume".into()))
}
