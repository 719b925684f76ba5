//! What a page or a form gets to answer one request with.

use std::rc::Rc;

use quipu_registry_client::requests::RegistryClient;
use tokio::sync::Semaphore;

use crate::cluster::state::Cluster;
use crate::error::ConsoleError;
use crate::formats::decoder::Decoder;
use crate::http::params::{Params, url};
use crate::processes::Processes;
use crate::view::link::Link;
use crate::view::zone::Zone;

/// One request of a visitor who may use the console.
pub(crate) struct Visit<'a> {
    pub(crate) cluster: &'a Rc<Cluster>,
    pub(crate) params: &'a Params,
    pub(crate) zone: Zone,
    /// The secret that the visitor's forms carry.
    pub(crate) token: &'a str,
    pub(crate) is_read_only: bool,
    pub(crate) decoder: &'a Decoder,
    /// The permits to read records, which bound the memory for them.
    pub(crate) readers: &'a Semaphore,
    pub(crate) processes: Option<&'a Processes>,
}

impl Visit<'_> {
    /// Returns a link to a form, unless the console is read-only.
    pub(crate) fn change(&self, text: &str, route: &str, params: &[(&str, &str)]) -> Option<Link> {
        (!self.is_read_only).then(|| Link::new(text, url(route, params)))
    }

    /// Returns the schema registry. Fails if there is none.
    pub(crate) fn registry(&self) -> Result<&RegistryClient, ConsoleError> {
        let text = "No schema registry was named at the start (--schema-registry).";

        self.decoder.registry.as_ref().ok_or_else(|| ConsoleError::NotFound(text.into()))
    }

    /// Returns whether a name has the text of the page's filter, in upper or lower case.
    pub(crate) fn filter(&self) -> impl Fn(&str) -> bool + use<> {
        let wanted = self.params.text("search").to_lowercase();
        move |name| wanted.is_empty() || name.to_lowercase().contains(&wanted)
    }
}
