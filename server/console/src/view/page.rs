//! A whole page: its content, and the frame with the navigation around it.

use std::time::Duration;

use askama::Template;
use hyper::StatusCode;

use crate::error::ConsoleError;
use crate::view::html::Html;
use crate::view::link::Link;
use crate::view::message::error_banner;
use crate::view::text::shown;
use crate::view::zone::Zone;

/// The tabs of the navigation: route and name.
const TABS: [(&str, &str); 8] = [
    ("overview", "Overview"),
    ("replicas", "Replicas"),
    ("balancer", "Balancer"),
    ("topics", "Topics"),
    ("schemas", "Schemas"),
    ("groups", "Groups"),
    ("transactions", "Transactions"),
    ("security", "Security"),
];

/// The content of a page.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) status: StatusCode,
    pub(crate) title: String,
    pub(crate) subtitle: String,
    /// The page above this one.
    pub(crate) parent: Option<Link>,
    /// The filter and the buttons beside the title.
    pub(crate) search: Html,
    pub(crate) links: Vec<Link>,
    pub(crate) blocks: Vec<Html>,
    /// How often the browser asks for the page again.
    pub(crate) refresh: Option<Duration>,
    /// Whether it is a form, which is narrower than other pages.
    pub(crate) is_form: bool,
}

/// What surrounds the content.
pub(crate) struct Frame<'a> {
    /// The route of the current tab. `None` before a login.
    pub(crate) tab: Option<&'static str>,
    /// The user who has logged in.
    pub(crate) user: Option<&'a str>,
    pub(crate) token: &'a str,
    pub(crate) is_read_only: bool,
    /// `light` or `dark`, or `None` to follow the system.
    pub(crate) theme: Option<&'a str>,
    pub(crate) zone: Zone,
    /// What the last form has done.
    pub(crate) notice: Option<Html>,
}

#[derive(Template)]
#[template(path = "page.html")]
struct Document<'a> {
    page: &'a Page,
    frame: &'a Frame<'a>,
}

impl Page {
    pub(crate) fn new(title: &str) -> Page {
        Page { title: shown(title), ..Page::default() }
    }

    /// Returns a page that the browser keeps current.
    pub(crate) fn live(title: &str, refresh: Duration) -> Page {
        Page { refresh: Some(refresh), ..Page::new(title) }
    }

    /// Returns a page with nothing but an error. If the cluster is the cause, it keeps trying.
    pub(crate) fn of_error(title: &str, error: &ConsoleError) -> Page {
        let may_pass = error.status() == StatusCode::SERVICE_UNAVAILABLE;
        let mut page =
            Page { refresh: may_pass.then_some(Duration::from_secs(2)), ..Page::new(title) };

        page.fail(error);
        page
    }

    pub(crate) fn add(&mut self, block: Html) {
        self.blocks.push(block);
    }

    /// Adds an error, and takes its status.
    pub(crate) fn fail(&mut self, error: &ConsoleError) {
        self.status = error.status();
        self.add(error_banner(error));
    }

    pub(crate) fn document(&self, frame: &Frame<'_>) -> String {
        Html::of(&Document { page: self, frame }).to_string()
    }
}
