//! Tells systemd the state of the broker, for a unit with `Type=notify` (sd_notify(3)).

use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use quipu_disk::platform;

/// Sends lines such as `READY=1`, if a service manager has asked for them.
pub(crate) fn notify(state: &str) {
    let Some(name) = std::env::var_os("NOTIFY_SOCKET") else { return };
    let sent = UnixDatagram::unbound().and_then(|socket| {
        socket.set_write_timeout(Some(Duration::from_secs(1)))?;
        socket.send_to_addr(state.as_bytes(), &platform::socket_address(&name)?)
    });

    if let Err(e) = sent {
        tracing::warn!(
            socket = %name.display(),
            error = %e,
            "cannot notify the service manager at {} (NOTIFY_SOCKET): {e}",
            name.display()
        );
    }
}
