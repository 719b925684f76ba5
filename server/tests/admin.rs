//! Tests of `quipu-admin` as a library, against a broker that runs as a process.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quipu_admin::cluster_view::ClusterView;
use quipu_admin::connection::Connection;
use quipu_admin::error::AdminError;
use quipu_admin::group_view::GroupView;
use quipu_admin::offset_reset::{OffsetChange, OffsetReset, Position, ResetTarget};
use quipu_admin::topics::{self, NewTopic};
use quipu_client::ClientSettings;
use quipu_protocol::wire::ErrorCode;
use quipu_transport::security::{Connector, Handshake, Security, Socket};

use crate::broker::Broker;

fn connect(broker: &Broker, security: Security) -> Connection {
    let usual = ClientSettings::new(vec![broker.bootstrap.parse().unwrap()]);
    let settings = ClientSettings { auto_create_topics: false, ..usual };
    Connection::open(settings, security, Duration::from_secs(60)).0
}

/// Stands for a login, and counts the sockets that it is used for.
#[derive(Debug, Default)]
struct Login(AtomicUsize);

impl Connector for Login {
    fn connect<'a>(
        &'a self,
        _: &'a str,
        socket: Box<dyn Socket>,
    ) -> Handshake<'a, Box<dyn Socket>> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Box::pin(async { Ok(socket) })
    }
}

#[tokio::test]
async fn each_connection_uses_only_its_own_login() {
    let broker = Broker::start();
    let logins = [Arc::new(Login::default()), Arc::new(Login::default())];
    let [first, second] = logins
        .clone()
        .map(|login| connect(&broker, Security { connector: Some(login), ..Security::default() }));
    let uses = || logins.each_ref().map(|login| login.0.load(Ordering::SeqCst));

    let metadata = first.metadata(None).await.unwrap();
    let [of_first, of_second] = uses();
    assert!(of_first > 0 && of_second == 0);

    // This operation opens further clients, to reach each broker directly.
    assert_eq!(ClusterView::describe(&second, &metadata).await.reports.len(), 1);
    assert!(uses()[0] == of_first && uses()[1] > 0);
}

#[tokio::test]
async fn refusals_carry_their_error_codes() {
    let broker = Broker::start();
    let cluster = connect(&broker, Security::default());
    let topic = NewTopic { name: "t".into(), ..NewTopic::default() };
    topics::create(&cluster, topic.clone()).await.unwrap();

    let error = topics::create(&cluster, topic).await.unwrap_err();
    let AdminError::Topic { cause, .. } = error else { panic!("{error}") };
    assert_eq!(cause.code, ErrorCode::TOPIC_ALREADY_EXISTS);
    assert!(matches!(topics::find(&cluster, "u").await, Err(AdminError::TopicNotFound { .. })));
}

#[tokio::test]
async fn preview_of_a_reset_commits_nothing() {
    let broker = Broker::start();
    let cluster = connect(&broker, Security::default());
    topics::create(&cluster, NewTopic { name: "t".into(), ..NewTopic::default() }).await.unwrap();

    let reset = OffsetReset::prepare(&cluster, "g").await.unwrap();
    let position = Position { partitions: Vec::new(), to: ResetTarget::Offset(7) };
    let mut clamped = Vec::new();
    let changes = reset.preview(&cluster, "t", &[position], &mut clamped).await.unwrap();
    assert_eq!(changes, [OffsetChange { partition: 0, from: None, to: 0 }]);
    assert_eq!(clamped[0].requested, 7);
    assert!(GroupView::find(&cluster, "g").await.unwrap().is_none());

    reset.commit(&cluster, "t", &changes).await.unwrap();
    assert_eq!(GroupView::describe(&cluster, "g").await.unwrap().committed.len(), 1);
}
