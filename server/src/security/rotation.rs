//! Loads certificates again when their files change. Open connections keep the old ones.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::keystore::{KEYSTORE, TRUSTSTORE};
use super::settings::SecuritySettings;
use super::trust::revocation::REVOKED;

/// The settings that name files.
const FILES: [&str; 3] = [KEYSTORE, TRUSTSTORE, REVOKED];
/// How often the files are read.
const INTERVAL: Duration = Duration::from_secs(1);

/// A value that is made from the files of the settings.
#[derive(Debug)]
pub(super) struct Rotating<T>(Arc<Mutex<Arc<T>>>);

impl<T: Send + Sync + 'static> Rotating<T> {
    /// Loads the value, and starts a thread that watches the files as long as the value is used.
    pub(super) fn start(
        settings: SecuritySettings,
        load: impl Fn(&SecuritySettings) -> Result<T, String> + Send + 'static,
    ) -> Result<Rotating<T>, String> {
        // Contents are compared: a mounted secret changes by a new link, whose time may be older.
        let contents =
            |settings: &SecuritySettings| FILES.map(|name| std::fs::read(settings.get(name)?).ok());
        let mut seen = contents(&settings);
        let current = Arc::new(Mutex::new(Arc::new(load(&settings)?)));
        let used = Arc::downgrade(&current);
        let watch = move || {
            while let Some(current) = used.upgrade() {
                std::thread::sleep(INTERVAL);
                if std::mem::replace(&mut seen, contents(&settings)) == seen {
                    continue;
                }
                match load(&settings) {
                    Ok(new) => {
                        *current.lock().expect("no panic under this lock") = Arc::new(new);
                        tracing::info!("loaded the changed certificates");
                    }
                    Err(why) => tracing::warn!("the old certificates stay in use: {why}"),
                }
            }
        };
        std::thread::Builder::new()
            .name("quipu-certs".into())
            .spawn(watch)
            .map_err(|e| format!("cannot start threads: {e}"))?;
        Ok(Rotating(current))
    }

    pub(super) fn current(&self) -> Arc<T> {
        Arc::clone(&self.0.lock().expect("no panic under this lock"))
    }
}
