//! The way of every request: the checks, the session, and then a page or a form.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{ALLOW, SET_COOKIE};
use hyper::{HeaderMap, Method, Request, StatusCode};
use quipu_client::ClientSettings;
use quipu_http::body;
use quipu_http::url::HttpUrl;
use tokio::sync::Semaphore;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::actions::outcome::Outcome;
use crate::actions::table::{self as actions, Action};
use crate::cluster::client::Client;
use crate::error::ConsoleError;
use crate::formats::decoder::Decoder;
use crate::http::guards;
use crate::http::params::Params;
use crate::http::responses::{self, Response};
use crate::options::{Access, ConsoleOptions, Logins};
use crate::pages::{downloads, export, login, table as pages};
use crate::sessions::{Session, Sessions, is_same, secret};
use crate::view::form::Form;
use crate::view::message::prose;
use crate::view::page::{Frame, Page};
use crate::view::zone::Zone;
use crate::visit::Visit;

/// The size limit of a form. Percent-encoding may triple a record of 1 MiB.
const FORM_BYTES: usize = 4 << 20;
/// The size limit of a form without a session.
const LOGIN_BYTES: usize = 32 << 10;
/// The longest wait for the body of a request.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// The most requests of sessions that are answered at once.
const REQUESTS_AT_ONCE: usize = 32;
/// The most requests that read records at once.
const READERS_AT_ONCE: usize = 2;
/// The most exports at once. Each holds a page of records while its browser reads.
const EXPORTS_AT_ONCE: usize = 2;
/// How often sessions that nobody uses are looked for.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

const READ_ONLY: &str = "This console is read-only (quipu.console.read.only, --read-only).";
const STALE_FORM: &str = "This form is from before a restart of the console, or from another \
                          login. Nothing was changed. Check it, and send it again.";

/// The state of a console.
pub(crate) struct Console {
    options: ConsoleOptions,
    sessions: Sessions,
    /// The session of all visitors, if there are no logins.
    shared: Option<Rc<Session>>,
    /// The name of the session's cookie. A browser sends a cookie to all ports of a host.
    cookie: String,
    /// The secret in the login form.
    login_token: String,
    decoder: Rc<Decoder>,
    requests: Semaphore,
    readers: Semaphore,
    exports: Arc<Semaphore>,
}

/// A request that has passed the guards.
struct Asked<'a> {
    route: &'a str,
    headers: &'a HeaderMap,
    params: Params,
    is_post: bool,
}

impl Console {
    pub(crate) fn new(options: ConsoleOptions, port: u16) -> Rc<Console> {
        let shared = match &options.access {
            Access::Shared(security) => Some(Client::open(settings(&options), security.clone())),
            Access::Personal(_) => None,
        };
        let decoder = Rc::new(Decoder::new(options.schema_registry.clone()));
        let console = Rc::new(Console {
            options,
            sessions: Sessions::new(),
            shared: shared.map(|client| Session::begin(client, None, decoder.clone())),
            decoder,
            cookie: format!("quipu_session_{port}"),
            login_token: secret(),
            requests: Semaphore::new(REQUESTS_AT_ONCE),
            readers: Semaphore::new(READERS_AT_ONCE),
            exports: Arc::new(Semaphore::new(EXPORTS_AT_ONCE)),
        });

        if console.shared.is_none() {
            spawn_local(console.clone().sweep());
        }
        console
    }

    async fn sweep(self: Rc<Self>) {
        loop {
            sleep(SWEEP_INTERVAL).await;
            self.sessions.sweep().await;
        }
    }

    pub(crate) async fn answer(self: Rc<Self>, request: Request<Incoming>) -> Response {
        let (head, body) = request.into_parts();
        let headers = &head.headers;
        if let Some(refusal) = self.refusal(&head.method, headers) {
            return refusal;
        }

        let route = match route_of(head.uri.path(), &self.options.urls) {
            Ok(route) => route,
            Err(start) => return responses::redirect(&start),
        };
        if let Some(asset) = responses::asset(route) {
            return asset;
        }

        let session = self.session(headers).await;
        let permit = session.as_ref().map(|_| self.requests.try_acquire());
        if matches!(permit, Some(Err(_))) {
            let text = "The console is answering too many requests. Try again.";
            return responses::text(StatusCode::SERVICE_UNAVAILABLE, text);
        }

        let is_post = head.method == Method::POST;
        let form = match is_post {
            true => {
                let limit_bytes = if session.is_some() { FORM_BYTES } else { LOGIN_BYTES };
                body::read(body, limit_bytes, BODY_TIMEOUT).await.ok()
            }
            false => Some(Bytes::new()),
        };
        let Some(form) = form else {
            let text = "The form is too large, or was sent too slowly. Nothing was changed.";
            return responses::text(StatusCode::PAYLOAD_TOO_LARGE, text);
        };

        let params = Params::parse(head.uri.query().unwrap_or_default(), &form);
        let asked = Asked { route, headers, params, is_post };
        match (&self.options.access, &session) {
            (Access::Personal(logins), _) if route == "login" || session.is_none() => {
                self.log_in(&**logins, &asked).await
            }
            (_, Some(session)) => self.serve(session, &asked).await,
            (_, None) => unreachable!("a console without logins has a shared session"),
        }
    }

    fn refusal(&self, method: &Method, headers: &HeaderMap) -> Option<Response> {
        let urls = &self.options.urls;
        let checked = guards::check_host(headers, urls).and_then(|()| match *method {
            Method::POST => guards::check_origin(headers, urls),
            _ => Ok(()),
        });

        if let Err(refusal) = checked {
            return Some(responses::text(StatusCode::FORBIDDEN, refusal));
        }
        (![Method::GET, Method::HEAD, Method::POST].contains(method)).then(|| {
            let refusal = responses::text(StatusCode::METHOD_NOT_ALLOWED, "Use GET or POST.");
            responses::with(refusal, ALLOW, "GET, HEAD, POST")
        })
    }

    async fn session(&self, headers: &HeaderMap) -> Option<Rc<Session>> {
        match &self.shared {
            Some(shared) => Some(shared.clone()),
            None => self.sessions.find(guards::cookies(headers, &self.cookie)).await,
        }
    }

    /// Shows the login form in place of any page, or takes it.
    async fn log_in(&self, logins: &dyn Logins, asked: &Asked<'_>) -> Response {
        let next = login::next_page(asked.route, &asked.params);
        let mut error = None;

        if asked.is_post && asked.route == "login" {
            match self.begin_session(logins, &asked.params).await {
                Ok(session) => return self.with_cookie(&next, asked, &session.id, ""),
                Err(why) => error = Some(why),
            }
        } else if asked.is_post && asked.route != "logout" {
            error = Some(ConsoleError::Forbidden("The login has ended. Nothing was changed."));
        }

        let form = login::form(logins, &next);
        let mut page = form_page(&form, asked, &self.login_token, error.as_ref());
        page.status = StatusCode::UNAUTHORIZED;
        self.respond(&page, None, None, asked)
    }

    async fn begin_session(
        &self,
        logins: &dyn Logins,
        params: &Params,
    ) -> Result<Rc<Session>, ConsoleError> {
        check_token(params, &self.login_token)?;
        let (user, security) = login::read(logins, params)?;
        let decoder = match self.options.schema_registry.clone() {
            Some(registry) if registry.takes_cluster_logins => {
                Rc::new(Decoder::new(Some(login::at_registry(registry, params))))
            }
            _ => self.decoder.clone(),
        };

        self.sessions.log_in(settings(&self.options), security, user, decoder).await
    }

    /// Returns a redirect that sets the cookie. Without a path, the browser keeps it for the
    /// console's own, which only it knows behind a proxy.
    fn with_cookie(&self, to: &str, asked: &Asked<'_>, id: &str, more: &str) -> Response {
        let secure = if guards::is_from_https(asked.headers) { "; Secure" } else { "" };
        let cookie = format!("{}={id}; HttpOnly; SameSite=Strict{secure}{more}", self.cookie);

        responses::with(responses::redirect(to), SET_COOKIE, &cookie)
    }

    fn visit<'a>(&'a self, session: &'a Session, params: &'a Params, zone: Zone) -> Visit<'a> {
        Visit {
            cluster: &session.cluster,
            params,
            zone,
            token: &session.token,
            is_read_only: self.options.is_read_only,
            decoder: &session.decoder,
            readers: &self.readers,
            processes: self.options.processes.as_ref(),
        }
    }

    /// Begins a file that a task of its own goes on writing.
    async fn export(
        self: &Rc<Self>,
        session: &Rc<Session>,
        visit: &Visit<'_>,
    ) -> Result<Response, ConsoleError> {
        let topic = export::check(visit).await?;
        let busy = |_| {
            ConsoleError::Failed("Two exports are running. Try again when one has ended.".into())
        };
        let permit = self.exports.clone().try_acquire_owned().map_err(busy)?;

        let name = format!("{}-decoded.jsonl", visit.params.name("topic")?);
        let (response, out) = responses::streamed_download(&name);
        let console = self.clone();
        let session = session.clone();
        let params = visit.params.clone();
        let zone = visit.zone;

        spawn_local(async move {
            export::write(&console.visit(&session, &params, zone), &topic, out).await;
            drop(permit);
        });
        Ok(response)
    }

    async fn serve(self: &Rc<Self>, session: &Rc<Session>, asked: &Asked<'_>) -> Response {
        let visit = self.visit(session, &asked.params, zone(asked.headers));

        if let Some(action) = actions::find(asked.route) {
            return self.act(action, session, &visit, asked).await;
        }

        let (tab, page) = match (asked.route, pages::find(asked.route), asked.is_post) {
            ("logout", _, true) if check_token(&asked.params, &session.token).is_ok() => {
                self.sessions.end(session);
                return self.with_cookie("overview", asked, "", "; Max-Age=0");
            }
            ("download", _, false) if asked.params.text("part") == "search" => {
                match self.export(session, &visit).await {
                    Ok(file) => return file,
                    Err(error) => {
                        ("topics", Page { refresh: None, ..Page::of_error("Export", &error) })
                    }
                }
            }
            ("download", _, false) => match downloads::download(&visit).await {
                Ok(file) => return file,
                Err(error) => ("topics", Page::of_error("Download", &error)),
            },
            (_, Some(found), false) => {
                let page = (found.show)(&visit).await;
                (found.tab, page.unwrap_or_else(|error| Page::of_error(found.title, &error)))
            }
            _ => {
                let text = "The console has no such page. If it is behind a proxy that keeps a \
                            path prefix, name its URL in quipu.console.url (--url).";
                ("", Page::of_error("No such page", &ConsoleError::NotFound(text.into())))
            }
        };

        self.respond(&page, Some(tab), Some(session), asked)
    }

    /// Shows a form, or carries it out. If that fails, the form comes back with its input.
    async fn act(
        &self,
        action: &Action,
        session: &Rc<Session>,
        visit: &Visit<'_>,
        asked: &Asked<'_>,
    ) -> Response {
        let form = match self.options.is_read_only {
            true => Err(ConsoleError::Forbidden(READ_ONLY)),
            false => (action.form)(visit).await,
        };

        let page = match form {
            Err(error) => Page { refresh: None, ..Page::of_error("Nothing was changed", &error) },
            Ok(form) if !asked.is_post => form_page(&form, asked, visit.token, None),
            Ok(form) => match submit(action, &form, visit).await {
                Ok(Outcome::Done { to, notice }) => {
                    let separator = if to.contains('?') { '&' } else { '?' };
                    let id = session.keep_notice(notice);
                    return responses::redirect(&format!("{to}{separator}notice={id}"));
                }
                Ok(Outcome::Next(form)) => form_page(&form, asked, visit.token, None),
                Err(error) => form_page(&form, asked, visit.token, Some(&error)),
            },
        };

        self.respond(&page, Some(action.tab), Some(session), asked)
    }

    fn respond(
        &self,
        page: &Page,
        tab: Option<&'static str>,
        session: Option<&Rc<Session>>,
        asked: &Asked<'_>,
    ) -> Response {
        let mut themes = guards::cookies(asked.headers, "quipu_theme");
        let notice = session.and_then(|session| session.notice(asked.params.text("notice")));
        let frame = Frame {
            tab,
            user: session.and_then(|session| session.user.as_deref()),
            token: session.map_or("", |session| &session.token),
            is_read_only: self.options.is_read_only,
            theme: themes.find(|theme| ["light", "dark"].contains(theme)),
            zone: zone(asked.headers),
            notice: notice.as_deref().map(prose),
        };

        responses::html(page.status, page.document(&frame))
    }
}

async fn submit(action: &Action, form: &Form, visit: &Visit<'_>) -> Result<Outcome, ConsoleError> {
    check_token(visit.params, visit.token)?;
    form.check_confirmation(visit.params)?;

    // A change that has failed may have been made in part.
    let outcome = (action.submit)(visit).await;
    visit.cluster.expire();
    outcome
}

fn check_token(params: &Params, token: &str) -> Result<(), ConsoleError> {
    let is_own = params.posted("token").is_some_and(|sent| is_same(sent, token));
    if is_own { Ok(()) } else { Err(ConsoleError::Forbidden(STALE_FORM)) }
}

fn form_page(form: &Form, asked: &Asked<'_>, token: &str, error: Option<&ConsoleError>) -> Page {
    let own_url = asked.params.url_with(asked.route, &[]);
    Page {
        status: error.map_or(StatusCode::OK, ConsoleError::status),
        title: form.title.clone(),
        parent: form.parent.clone(),
        blocks: vec![form.html(&asked.params, &own_url, token, error)],
        is_form: true,
        ..Page::default()
    }
}

fn settings(options: &ConsoleOptions) -> ClientSettings {
    ClientSettings {
        client_id: options.client_id.clone(),
        auto_create_topics: false,
        ..ClientSettings::new(options.bootstrap.clone())
    }
}

fn zone(headers: &HeaderMap) -> Zone {
    Zone::of_cookie(guards::cookies(headers, "quipu_zone").next())
}

/// Returns the route of a path, which may have the prefix of a configured URL. For the root, with or
/// without a slash, returns where the first page is.
fn route_of<'a>(path: &'a str, urls: &[HttpUrl]) -> Result<&'a str, String> {
    let mut prefixes = urls.iter().map(|url| url.path.as_str()).filter(|path| !path.is_empty());
    let first_prefix = prefixes.clone().next();
    let within = |prefix| {
        let rest = path.strip_prefix(prefix)?;
        (rest.is_empty() || rest.starts_with('/')).then_some((prefix, rest))
    };

    match (prefixes.find_map(within), first_prefix) {
        (Some((prefix, "" | "/")), _) => Err(format!("{prefix}/overview")),
        (Some((_, rest)), _) => Ok(&rest[1..]),
        // A proxy that strips the prefix does not say whether the browser had a slash after it.
        (None, Some(prefix)) if path == "/" => Err(format!("{prefix}/overview")),
        (None, None) if path == "/" => Err("overview".into()),
        (None, _) => Ok(path.strip_prefix('/').unwrap_or(path)),
    }
}

#[test]
fn path_may_have_the_prefix_or_lack_it() {
    let urls = ["https://example.com/ops/kafka/".parse().unwrap()];

    for path in ["/ops/kafka/topics", "/topics"] {
        assert_eq!(route_of(path, &urls), Ok("topics"));
    }
    for path in ["/ops/kafka", "/ops/kafka/", "/"] {
        assert_eq!(route_of(path, &urls), Err("/ops/kafka/overview".into()));
    }
    assert_eq!(route_of("/ops/kafka2", &urls), Ok("ops/kafka2"));
    assert_eq!(route_of("/", &[]), Err("overview".into()));
}
