//! A node in this process, with its own port and a simulated disk.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quipu_base::config::BrokerConfig;
use quipu_membership::StartOptions;
use quipu_net::{Counts, Limits, ListenerOptions, Node, NodeOptions, Phase};
use quipu_protocol::time::Timestamp;
use quipu_sim::disk::SimDisk;
use quipu_storage::{FreshIdentity, Store, StoreOptions};

/// The timeout for everything that a test waits for, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// A running node. Dropping it shuts the node down cleanly.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    node: Option<Node>,
    runtime: tokio::runtime::Runtime,
}

impl Server {
    /// Starts a node with the default configs and with limits that `change` adjusts.
    pub(crate) fn start(change: impl FnOnce(&mut Limits)) -> Server {
        Server::start_with(BrokerConfig::default(), change)
    }

    /// Starts a node with these configs and with limits that `change` adjusts.
    pub(crate) fn start_with(config: BrokerConfig, change: impl FnOnce(&mut Limits)) -> Server {
        Server::start_on(SimDisk::new(1), config, change)
    }

    /// Does the same on this disk.
    pub(crate) fn start_on(
        disk: SimDisk,
        config: BrokerConfig,
        change: impl FnOnce(&mut Limits),
    ) -> Server {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let identity = FreshIdentity {
            cluster_id: None,
            new_cluster_id: "AAAAAAAAAAAAAAAAAAAAAA".to_owned(),
            node_id: 1,
            directory_id: [7; 16],
        };
        let (store, found) =
            Store::open(disk, StoreOptions::default(), &identity, Timestamp(1_700_000_000_000))
                .unwrap();
        let mut limits = Limits::of(&config);
        change(&mut limits);
        let listeners = vec![ListenerOptions {
            security: Default::default(),
            name: "PLAINTEXT".into(),
            bind: "127.0.0.1:0".parse().unwrap(),
            advertised: None,
        }];
        let options = NodeOptions {
            peer_security: Default::default(),
            log_filter: None,
            remote_storage: None,
            config,
            start: StartOptions::default(),
            seed: 1,
            listeners,
            limits,
            peer_listen: None,
        };
        let node = runtime.block_on(Node::start(options, store, found)).unwrap();
        Server { address: node.local_addrs()[0], node: Some(node), runtime }
    }

    fn node(&self) -> &Node {
        self.node.as_ref().expect("it runs until it is dropped")
    }

    pub(crate) fn counts(&self) -> Counts {
        self.node().monitor().stats().counts()
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.node().monitor().queued_bytes()
    }

    /// Returns the number of the node's tasks that have not ended.
    pub(crate) fn tasks(&self) -> usize {
        self.runtime.metrics().num_alive_tasks()
    }

    /// Waits until `is_so` returns true.
    pub(crate) fn wait_until(&self, what: &str, is_so: impl Fn(&Counts) -> bool) {
        let start = Instant::now();
        while !is_so(&self.counts()) {
            assert!(
                start.elapsed() < PATIENCE,
                "not so after {PATIENCE:?}: {what}; {:?}",
                self.counts()
            );
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let node = self.node.take().expect("it runs until it is dropped");
        let phase = self.runtime.block_on(node.stop());
        if !std::thread::panicking() {
            assert_eq!(phase, Phase::Stopped);
        }
    }
}
