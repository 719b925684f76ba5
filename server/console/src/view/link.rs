//! Links, and the URLs of topics, groups and records.

use crate::http::params::url;
use crate::view::text::shown;

/// The most bytes of a link in a list. A name may have 32 KB, and a page has a hundred links.
const MAX_URL_BYTES: usize = 1_000;

/// A link, which may look like a button.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) text: String,
    pub(crate) href: String,
    /// `primary`, `danger`, or empty.
    pub(crate) class: &'static str,
}

impl Link {
    pub(crate) fn new(text: &str, href: String) -> Link {
        Link { text: shown(text), href, class: "" }
    }

    pub(crate) fn topic(name: &str) -> Link {
        Link::new(name, topic_url(name))
    }

    pub(crate) fn group(name: &str) -> Link {
        Link::new(name, group_url(name))
    }

    pub(crate) fn subject(name: &str) -> Link {
        Link::new(name, url("subject", &[("subject", name)]))
    }

    pub(crate) fn security() -> Link {
        Link::new("Security", "security".into())
    }

    pub(crate) fn primary(self) -> Link {
        Link { class: "primary", ..self }
    }

    pub(crate) fn danger(self) -> Link {
        Link { class: "danger", ..self }
    }

    /// Returns the URL, unless it is too long for a list.
    pub(crate) fn listed_href(&self) -> Option<&str> {
        (self.href.len() <= MAX_URL_BYTES).then_some(&self.href)
    }
}

pub(crate) fn topic_url(name: &str) -> String {
    url("topic", &[("topic", name)])
}

pub(crate) fn group_url(name: &str) -> String {
    url("group", &[("group", name)])
}

pub(crate) fn record_url(topic: &str, partition: i32, offset: i64) -> String {
    let [partition, offset] = [partition.to_string(), offset.to_string()];
    url("record", &[("topic", topic), ("partition", &partition), ("offset", &offset)])
}
