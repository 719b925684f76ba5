//! What is known of the cluster for one login. Logins share nothing, since their ACLs differ.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use quipu_admin::cluster_view::{ClusterView, quorum_at};
use quipu_admin::hanging_transactions::{self, Found};
use quipu_admin::health;
use quipu_admin::log_sizes::log_dirs;
use quipu_base::health::verdict::Health;
use quipu_protocol::wire::messages::describe_log_dirs::DescribeLogDirsResult;
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::cluster::activity::Activity;
use crate::cluster::cached::{Cached, Outcome};
use crate::cluster::catalog::Catalog;
use crate::cluster::client::Client;
use crate::cluster::groups::{GroupList, Readers};
use crate::cluster::samples::Samples;
use crate::cluster::topic_configs::TopicConfigs;
use crate::error::ConsoleError;

/// How long a broker may take before health reports that it does not answer.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
/// The most partitions whose metadata is routinely requested at once.
const LARGE_CATALOG: usize = 1_000;

/// The client of a login, and its lists.
pub(crate) struct Cluster {
    pub(crate) client: Client,
    pub(crate) samples: RefCell<Samples>,
    pub(crate) topic_configs: TopicConfigs,
    catalog: Rc<Cached<Catalog>>,
    checkup: Rc<Cached<Checkup>>,
    controller: Rc<Cached<Controller>>,
    activity: Rc<Cached<Activity>>,
    groups: Rc<Cached<GroupList>>,
    readers: Rc<Cached<Readers>>,
    hanging: Rc<Cached<Found>>,
}

/// The result of `quipu cluster health`, and the disks.
pub(crate) struct Checkup {
    pub(crate) view: ClusterView,
    pub(crate) health: Health,
    /// The log directories of the brokers that have described them.
    pub(crate) disks: BTreeMap<i32, Vec<DescribeLogDirsResult>>,
    topics: usize,
}

/// The active controller.
pub(crate) struct Controller {
    pub(crate) id: Option<i32>,
    is_denied: bool,
}

impl Cluster {
    pub(crate) fn new(client: Client) -> Rc<Cluster> {
        Rc::new(Cluster {
            client,
            samples: RefCell::default(),
            topic_configs: TopicConfigs::default(),
            catalog: Cached::new(Catalog::life),
            checkup: Cached::new(|it| Duration::from_millis(4_000 + 10 * it.topics as u64)),
            controller: Cached::new(|it| Duration::from_secs(if it.is_denied { 60 } else { 1 })),
            activity: Cached::new(Activity::life),
            groups: Cached::new(GroupList::life),
            readers: Cached::new(Readers::life),
            hanging: Cached::new(|it| Duration::from_millis(4_000 + 2 * it.examined as u64)),
        })
    }

    /// Makes pages ask again for everything, as after a change.
    pub(crate) fn expire(&self) {
        self.catalog.expire();
        self.checkup.expire();
        self.groups.expire();
        self.readers.expire();
        self.hanging.expire();
        self.topic_configs.expire();
    }

    /// Requests the metadata of these topics. If a broker has come or gone, all lists expire.
    pub(crate) async fn metadata(
        &self,
        topics: &[String],
    ) -> Result<MetadataResponse, ConsoleError> {
        let metadata = self.client.metadata(Some(topics)).await;
        let known = self.catalog.last().and_then(Result::ok);

        match (&metadata, known) {
            (Ok(fresh), Some(known)) if fresh.brokers == known.metadata.brokers => {}
            (_, Some(_)) => self.expire(),
            (_, None) => {}
        }
        Ok(metadata?)
    }

    pub(crate) async fn catalog(self: &Rc<Self>) -> Outcome<Catalog> {
        let this = self.clone();
        let is_urgent = self.catalog.is_expired();

        self.catalog.get(async move { this.load_catalog(is_urgent).await }).await
    }

    pub(crate) async fn checkup(self: &Rc<Self>) -> Option<Outcome<Checkup>> {
        let this = self.clone();
        self.checkup.recent(async move { this.load_checkup().await }).await
    }

    pub(crate) async fn controller(self: &Rc<Self>) -> Option<i32> {
        let this = self.clone();
        let load = async move {
            let Some(broker) = this.client.preferred() else {
                return Ok(Controller { id: None, is_denied: false });
            };

            let quorum = quorum_at(&this.client.quick, broker).await;
            let is_denied = quorum.as_ref().is_err_and(|why| why.is_denial());
            Ok(Controller { id: quorum.ok().map(|quorum| quorum.state.leader_id), is_denied })
        };

        self.controller.soon(load).await?.ok()?.id
    }

    pub(crate) async fn activity(self: &Rc<Self>) -> Option<Outcome<Activity>> {
        let this = self.clone();
        let load = async move {
            let known = this.activity.last().and_then(Result::ok).map(|last| last.events.clone());
            Activity::load(&this.client, known.unwrap_or_default()).await
        };

        self.activity.soon(load).await
    }

    pub(crate) async fn groups_soon(self: &Rc<Self>) -> Option<Outcome<GroupList>> {
        let this = self.clone();
        self.groups.soon(async move { GroupList::load(&this.client).await }).await
    }

    pub(crate) async fn groups(self: &Rc<Self>) -> Outcome<GroupList> {
        let this = self.clone();
        self.groups.get(async move { GroupList::load(&this.client).await }).await
    }

    /// Returns whether the last list had more groups than this.
    pub(crate) fn has_many_groups(&self, most: usize) -> bool {
        self.groups.last().is_some_and(|list| list.is_ok_and(|list| list.groups.len() > most))
    }

    pub(crate) async fn readers(self: &Rc<Self>) -> Option<Outcome<Readers>> {
        let this = self.clone();
        let load = async move { Ok(Readers::load(&this.client, &*this.groups().await?).await) };

        self.readers.soon(load).await
    }

    pub(crate) async fn hanging(self: &Rc<Self>) -> Option<Outcome<Found>> {
        let this = self.clone();
        let load = async move {
            let catalog = this.catalog().await?;
            Ok(hanging_transactions::find(&this.client.admin, &catalog.metadata).await?)
        };

        self.hanging.recent(load).await
    }

    async fn load_catalog(&self, is_urgent: bool) -> Result<Catalog, ConsoleError> {
        let known = self.catalog.last().and_then(Result::ok);
        let is_large = known.as_ref().is_some_and(|known| known.partition_count() > LARGE_CATALOG);

        let paged = if is_large && !is_urgent { self.unhurried_metadata().await } else { None };
        let catalog = Catalog::new(match paged {
            Some(metadata) => metadata,
            None => self.client.metadata(None).await?,
        });
        if known.is_some_and(|known| known.unhealthy != catalog.unhealthy) {
            self.checkup.expire();
        }

        self.samples.borrow_mut().keep_topics(|topic| catalog.topic(topic).is_some());
        Ok(catalog)
    }

    /// Returns the metadata from pages. `None` if that fails, or if a change makes it urgent.
    async fn unhurried_metadata(&self) -> Option<MetadataResponse> {
        tokio::select! {
            biased;
            paged = self.client.paged_metadata() => paged.ok(),
            () = self.catalog.expiry() => None,
        }
    }

    async fn load_checkup(self: &Rc<Self>) -> Result<Checkup, ConsoleError> {
        let connection = self.client.admin.with_timeout(HEALTH_TIMEOUT);
        let catalog = self.catalog().await?;
        let metadata = &catalog.metadata;

        let no_partitions = BTreeSet::new();
        let brokers = metadata.brokers.iter().map(|broker| broker.node_id);
        let dirs = brokers.clone().map(|broker| log_dirs(&connection, broker, &no_partitions));
        let (view, dirs) =
            tokio::join!(ClusterView::describe(&connection, metadata), join_all(dirs));

        Ok(Checkup {
            health: health::of_view(&connection, &view, metadata).await?,
            view,
            disks: brokers.zip(dirs).filter_map(|(id, dirs)| Some((id, dirs.ok()?))).collect(),
            topics: metadata.topics.len(),
        })
    }
}
