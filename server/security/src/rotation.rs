//! Loads the certificates of a port again when their files or their dynamic configs change. Open
//! connections keep the old ones.

use std::fmt::{self, Debug};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quipu_base::config::listener_security::StoreConfigs;
use tokio::sync::watch;

use crate::certificate_status::CertificateStatus;
use crate::error::SecurityError;
use crate::keystore::{KEYSTORE, TRUSTSTORE, read_file};
use crate::own_certificate::Identity;
use crate::settings::SecuritySettings;
use crate::trust::revocation::REVOKED;

/// The settings that name files.
const FILES: [&str; 3] = [KEYSTORE, TRUSTSTORE, REVOKED];
/// How often the files are read.
const INTERVAL: Duration = Duration::from_secs(1);

/// What a port has made of its keystore and truststore.
pub(crate) struct Loaded<T> {
    pub(crate) config: T,
    /// The own certificate that expires first.
    pub(crate) identity: Identity,
}

/// Loads the stores of some settings.
pub(crate) type Load<T> =
    Box<dyn Fn(&SecuritySettings) -> Result<Loaded<T>, SecurityError> + Send + Sync>;

/// The certificates of one port.
pub(crate) struct Rotating<T> {
    /// The name of the port in the log, health and metrics.
    name: String,
    /// The static settings.
    pub(crate) settings: SecuritySettings,
    pub(crate) load: Load<T>,
    certificate_status: CertificateStatus,
    state: watch::Sender<State<T>>,
    this: Weak<Rotating<T>>,
}

struct State<T> {
    /// The dynamic configs that handshakes must use. `None` while the node reads them from its
    /// metadata log.
    wanted: Option<StoreConfigs>,
    /// The dynamic configs that `loaded` is made from.
    configs: StoreConfigs,
    loaded: Result<Arc<Loaded<T>>, Arc<SecurityError>>,
    /// The number of the thread that watches the files. New configs get a new one, since the last may
    /// hang in a file.
    watcher: u64,
}

/// What one thread knows of the files.
struct Watcher<T> {
    number: u64,
    seen: Files,
    /// Stores whose certificate is not valid now. They wait as long as the one in use is.
    waiting: Option<Arc<Loaded<T>>>,
}

/// The contents of the files. A mounted secret changes by a new link, whose time may be older.
type Files = [Option<Vec<u8>>; 3];

impl<T: Send + Sync + 'static> Rotating<T> {
    /// Loads the static stores, and starts a thread that watches the files as long as they are
    /// used.
    pub(crate) fn start(
        name: &str,
        settings: SecuritySettings,
        certificate_status: CertificateStatus,
        load: Load<T>,
    ) -> Result<Arc<Rotating<T>>, SecurityError> {
        let seen = files(&settings);
        let loaded = load(&settings)?;
        certificate_status.note(name, loaded.identity.validity.clone());

        let state = State {
            wanted: Some(StoreConfigs::new()),
            configs: StoreConfigs::new(),
            loaded: Ok(loaded.into()),
            watcher: 0,
        };

        let state = watch::Sender::new(state);
        let rotating = Arc::new_cyclic(|this| Rotating {
            name: name.into(),
            settings,
            load,
            certificate_status,
            state,
            this: this.clone(),
        });

        rotating.watch(0, seen).map_err(|cause| SecurityError::Threads { cause })?;
        Ok(rotating)
    }

    fn watch(&self, number: u64, seen: Files) -> io::Result<()> {
        let used = self.this.clone();
        let watcher = Watcher { number, seen, waiting: None };
        let thread = std::thread::Builder::new().name("quipu-certs".into());

        thread.spawn(move || watch_files(&used, watcher)).map(drop)
    }

    /// Returns the certificates for a handshake, once those of the newest dynamic configs are
    /// loaded.
    pub(crate) async fn current(&self) -> Result<Arc<Loaded<T>>, Arc<SecurityError>> {
        let mut changes = self.state.subscribe();
        let state = changes.wait_for(|state| state.wanted.as_ref() == Some(&state.configs)).await;

        state.expect("this has the sender").loaded.clone()
    }

    /// Returns the dynamic configs in use, and their certificates if those could be loaded.
    pub(crate) fn in_use(&self) -> (StoreConfigs, Option<Arc<Loaded<T>>>) {
        let state = self.state.borrow();

        (state.configs.clone(), state.loaded.clone().ok())
    }

    /// Sets the dynamic configs for all later handshakes. With `None`, these wait until the configs
    /// are known.
    pub(crate) fn set(&self, configs: Option<StoreConfigs>) {
        self.state.send_modify(|state| {
            let last = state.wanted.as_ref().unwrap_or(&state.configs);
            let is_new = configs.as_ref().is_some_and(|configs| configs != last);
            state.wanted = configs;

            // Without a new thread, the last one goes on.
            if is_new && self.watch(state.watcher + 1, Files::default()).is_ok() {
                state.watcher += 1;
            }
        });
    }

    /// Loads the stores again if their configs have changed, or their files.
    fn reload(&self, watcher: &mut Watcher<T>) {
        let Some(wanted) = self.state.borrow().wanted.clone() else { return };
        let settings = self.settings.overridden(&wanted);
        let (configs, before) = self.in_use();
        let before = before.filter(|_| wanted == configs);

        let is_changed = std::mem::replace(&mut watcher.seen, files(&settings)) != watcher.seen
            || wanted != configs;
        let loaded = match watcher.waiting.take() {
            _ if is_changed => (self.load)(&settings).map(Arc::new).map_err(Arc::new),
            Some(waiting) => Ok(waiting),
            None => return,
        };
        if self.state.borrow().watcher != watcher.number {
            return;
        }

        let is_valid = |it: &Loaded<T>| it.identity.validity.is_valid();
        match &loaded {
            Ok(new) if !is_valid(new) && before.as_deref().is_some_and(is_valid) => {
                if is_changed {
                    self.certificate_status
                        .note_failed_rotation(&self.name, &new.identity.not_valid());
                }
                watcher.waiting = Some(new.clone());
                return;
            }
            Ok(new) => self.certificate_status.note(&self.name, new.identity.validity.clone()),
            Err(why) if before.is_some() => {
                return self.certificate_status.note_failed_rotation(&self.name, why);
            }
            // The stores from before may trust clients that the new ones are meant to shut out.
            Err(why) => self.certificate_status.note_closed(&self.name, why),
        }

        let is_usable = loaded.is_ok();
        self.state.send_modify(|state| {
            state.configs = wanted;
            state.loaded = loaded;
        });

        if is_usable {
            tracing::info!(
                target: "quipu::security::rotation",
                listener = self.name,
                "loaded the changed certificates of listener {}",
                self.name
            );
        }
    }
}

impl<T> Debug for Rotating<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rotating").field("name", &self.name).finish_non_exhaustive()
    }
}

fn watch_files<T: Send + Sync + 'static>(used: &Weak<Rotating<T>>, mut watcher: Watcher<T>) {
    while let Some(rotating) = used.upgrade()
        && rotating.state.borrow().watcher == watcher.number
    {
        rotating.reload(&mut watcher);

        drop(rotating);
        std::thread::sleep(INTERVAL);
    }
}

fn files(settings: &SecuritySettings) -> Files {
    FILES.map(|name| read_file(settings.get(name)?).ok())
}
