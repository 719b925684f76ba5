//! Who is logged in. A session has a Kafka client with that person's login; the console itself
//! checks no password.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use base64ct::{Base64UrlUnpadded, Encoding};
use futures::future::join_all;
use quipu_client::ClientSettings;
use quipu_transport::security::Security;
use ring::rand::SystemRandom;
use subtle::ConstantTimeEq;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::cluster::client::Client;
use crate::cluster::sampler;
use crate::cluster::state::Cluster;
use crate::error::ConsoleError;
use crate::formats::decoder::Decoder;

/// The most sessions. One more ends that which was used longest ago.
const SESSIONS: usize = 32;
/// How long a session lasts without a request, and at most.
const IDLE_LIFE: Duration = Duration::from_secs(3_600);
const LIFE: Duration = Duration::from_secs(12 * 3_600);
/// How long a login counts before a broker is asked again, and the longest wait of a request for that.
const LOGIN_LIFE: Duration = Duration::from_secs(5);
const LOGIN_WAIT: Duration = Duration::from_secs(2);
/// The most logins that are tried at once.
const LOGINS_AT_ONCE: usize = 4;
/// The most notices that a session keeps.
const NOTICES: usize = 16;

/// A visitor, or all visitors of a console without logins.
pub(crate) struct Session {
    /// The secret in its cookie.
    pub(crate) id: String,
    /// The secret in its forms.
    pub(crate) token: String,
    pub(crate) user: Option<String>,
    pub(crate) cluster: Rc<Cluster>,
    /// Its own, if it has its own login at the schema registry.
    pub(crate) decoder: Rc<Decoder>,
    began: Instant,
    last_used: Cell<Instant>,
    /// When the last check of its login has ended.
    checked: Cell<Instant>,
    /// What its last forms have done, each with the id that the next page's URL has. No text of a
    /// URL is ever shown as a notice.
    notices: RefCell<VecDeque<(String, String)>>,
}

/// The sessions of those who have logged in.
pub(crate) struct Sessions {
    open: RefCell<Vec<Rc<Session>>>,
    logins: Semaphore,
}

/// Returns a text that nobody can guess.
pub(crate) fn secret() -> String {
    let bytes = ring::rand::generate(&SystemRandom::new());
    let bytes: [u8; 24] = bytes.expect("the system gives random bytes").expose();

    Base64UrlUnpadded::encode_string(&bytes)
}

/// Compares secrets in a time that does not depend on them.
pub(crate) fn is_same(sent: &str, secret: &str) -> bool {
    sent.as_bytes().ct_eq(secret.as_bytes()).into()
}

impl Session {
    /// Begins a session, and its samples.
    pub(crate) fn begin(client: Client, user: Option<String>, decoder: Rc<Decoder>) -> Rc<Session> {
        let cluster = Cluster::new(client);
        spawn_local(sampler::run(Rc::downgrade(&cluster)));

        Rc::new(Session {
            id: secret(),
            token: secret(),
            user,
            cluster,
            decoder,
            began: Instant::now(),
            last_used: Cell::new(Instant::now()),
            checked: Cell::new(Instant::now()),
            notices: RefCell::default(),
        })
    }

    /// Keeps a notice for the next page. Returns its id.
    pub(crate) fn keep_notice(&self, text: String) -> String {
        let id = secret()[..8].to_owned();
        let mut notices = self.notices.borrow_mut();

        notices.push_front((id.clone(), text));
        notices.truncate(NOTICES);
        id
    }

    pub(crate) fn notice(&self, id: &str) -> Option<String> {
        self.notices.borrow().iter().find(|(known, _)| known == id).map(|(_, text)| text.clone())
    }

    /// Asks a broker whether it still accepts the login. While none answers, the session goes on: it
    /// is needed most when the cluster is in trouble.
    async fn check_login(self: Rc<Self>) {
        if self.checked.get().elapsed() < LOGIN_LIFE {
            return;
        }

        // A slow refusal still ends the session, for the next request.
        let cluster = self.cluster.clone();
        let login = spawn_local(async move { cluster.client.repeat_login().await });
        let _ = timeout(LOGIN_WAIT, login).await;
        self.checked.set(Instant::now());
    }

    fn has_expired(&self) -> bool {
        let is_old = self.last_used.get().elapsed() > IDLE_LIFE || self.began.elapsed() > LIFE;
        is_old || self.cluster.client.is_refused()
    }
}

impl Sessions {
    pub(crate) fn new() -> Sessions {
        Sessions { open: RefCell::default(), logins: Semaphore::new(LOGINS_AT_ONCE) }
    }

    /// Begins a session if a broker accepts the login.
    pub(crate) async fn log_in(
        &self,
        settings: ClientSettings,
        security: Security,
        user: &str,
        decoder: Rc<Decoder>,
    ) -> Result<Rc<Session>, ConsoleError> {
        let busy = |_| ConsoleError::Failed("Many logins are under way. Try again.".into());
        let _trying = self.logins.try_acquire().map_err(busy)?;

        let client = Client::open(settings, security);
        match client.metadata(Some(&[])).await {
            Ok(_) => {}
            Err(error) if error.is_login_refused() => {
                let text = "The cluster has refused this login. Check the user, the password and \
                            the mechanism.";
                return Err(ConsoleError::invalid("password", text));
            }
            Err(error) => return Err(error.into()),
        }

        let session = Session::begin(client, Some(user.to_owned()), decoder);
        let mut open = self.open.borrow_mut();
        open.sort_by_key(|session| session.last_used.get().elapsed());
        open.truncate(SESSIONS - 1);
        open.push(session.clone());
        Ok(session)
    }

    /// Returns the session with one of these ids, unless it has ended, and notes that it is used.
    pub(crate) async fn find<'a>(
        &self,
        mut ids: impl Iterator<Item = &'a str>,
    ) -> Option<Rc<Session>> {
        let with_id = |id: &str| self.open.borrow().iter().find(|it| is_same(id, &it.id)).cloned();
        let session = ids.find_map(with_id)?;

        session.clone().check_login().await;
        self.end_expired();
        let session = with_id(&session.id)?;

        session.last_used.set(Instant::now());
        Some(session)
    }

    /// Ends the sessions that have expired, or whose logins are refused by now.
    pub(crate) async fn sweep(&self) {
        let open = self.open.borrow().clone();

        join_all(open.into_iter().map(Session::check_login)).await;
        self.end_expired();
    }

    pub(crate) fn end(&self, session: &Rc<Session>) {
        self.open.borrow_mut().retain(|other| !Rc::ptr_eq(other, session));
    }

    fn end_expired(&self) {
        self.open.borrow_mut().retain(|session| !session.has_expired());
    }
}
