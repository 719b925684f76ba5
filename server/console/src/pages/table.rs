//! The table of all pages.

use futures::future::LocalBoxFuture;

use crate::error::ConsoleError;
use crate::pages::{
    balancer, group, groups, overview, record, records, replicas, schemas, security, subject,
    topic, topics, transactions,
};
use crate::view::page::Page;
use crate::visit::Visit;

/// A page at its route.
pub(crate) struct PageRoute {
    route: &'static str,
    /// The route of its tab.
    pub(crate) tab: &'static str,
    /// Its title if it cannot be shown.
    pub(crate) title: &'static str,
    pub(crate) show: for<'a> fn(&'a Visit<'a>) -> LocalBoxFuture<'a, Result<Page, ConsoleError>>,
}

macro_rules! pages {
    ($($module:ident in $tab:literal: $title:literal,)*) => {&[$(
        PageRoute {
            route: stringify!($module),
            tab: $tab,
            title: $title,
            show: |visit| Box::pin($module::show(visit)),
        },
    )*]};
}

const PAGES: &[PageRoute] = pages! {
    overview in "overview": "Overview",
    replicas in "replicas": "Replicas",
    balancer in "balancer": "Balancer",
    topics in "topics": "Topics",
    topic in "topics": "Topic",
    records in "topics": "Records",
    record in "topics": "Record",
    schemas in "schemas": "Schemas",
    subject in "schemas": "Subject",
    groups in "groups": "Groups",
    group in "groups": "Group",
    transactions in "transactions": "Transactions",
    security in "security": "Security",
};

pub(crate) fn find(route: &str) -> Option<&'static PageRoute> {
    PAGES.iter().find(|page| page.route == route)
}
