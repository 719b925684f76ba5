//! The banner that a broker prints when it is ready: its identity and its addresses, one per line.

use std::fmt::Write as _;
use std::path::Path;

use quipu_base::config::Durability;

/// The contents of the banner.
#[derive(Debug)]
pub(crate) struct Banner<'a> {
    pub(crate) cluster_id: &'a str,
    pub(crate) node_id: i32,
    /// Each local address, with the one that is advertised to clients.
    pub(crate) listeners: &'a [(String, String)],
    /// The address that other brokers connect to.
    pub(crate) peers: Option<String>,
    /// The address of the HTTP endpoint.
    pub(crate) http: Option<String>,
    /// The URL of the console.
    pub(crate) console: Option<String>,
    /// The URL of the schema registry.
    pub(crate) registry: Option<String>,
    pub(crate) data_dirs: &'a [&'a Path],
    /// When records count as stored.
    pub(crate) durability: Durability,
    pub(crate) is_in_container: bool,
}

impl Banner<'_> {
    /// Returns the text of the banner. Each line ends with a line feed.
    pub(crate) fn text(&self) -> String {
        let mut out = String::new();
        let mut line = |name: &str, value: &str| {
            // Writing to a string cannot fail.
            let _ = writeln!(out, "{name:<11} {value}");
        };

        line("quipu", env!("CARGO_PKG_VERSION"));
        line("cluster", self.cluster_id);
        line("broker", &self.node_id.to_string());

        for (listen, advertised) in self.listeners {
            line("listening", listen);
            line("advertised", advertised);
        }

        if let Some(peers) = &self.peers {
            line("peers", peers);
        }

        if let Some(http) = &self.http {
            line("http", http);
        }
        if let Some(console) = &self.console {
            line("console", console);
        }
        if let Some(registry) = &self.registry {
            line("registry", registry);
        }

        for dir in self.data_dirs {
            line("data", &dir.display().to_string());
        }
        line("durability", durability(self.durability));

        if self.is_in_container {
            line("ready", &for_testcontainers(self.node_id));
        }
        out
    }
}

/// Returns the words of Kafka's log that the modules of Testcontainers wait for.
fn for_testcontainers(node_id: i32) -> String {
    format!(
        "for Testcontainers: [KafkaServer id={node_id}] started, Kafka Server started, \
         Transitioning from RECOVERY to RUNNING"
    )
}

fn durability(durability: Durability) -> &'static str {
    match durability {
        Durability::Synced => "synced: records are acknowledged once they are on disk",
        Durability::None => {
            "none: records are acknowledged at once; a power loss takes the last ones"
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Banner, Durability};

    #[test]
    fn banner_has_one_fact_a_line() {
        let listeners = [("127.0.0.1:9092".to_string(), "localhost:9092".to_string())];
        let banner = Banner {
            cluster_id: "c1",
            node_id: 1,
            listeners: &listeners,
            peers: Some("127.0.0.1:19092".to_string()),
            http: None,
            console: None,
            registry: None,
            data_dirs: &[Path::new("/data")],
            durability: Durability::Synced,
            is_in_container: false,
        };
        let expected = format!(
            "quipu       {}\ncluster     c1\nbroker      1\nlistening   127.0.0.1:9092\n\
             advertised  localhost:9092\npeers       127.0.0.1:19092\ndata        /data\n\
             durability  synced: records are acknowledged once they are on disk\n",
            env!("CARGO_PKG_VERSION")
        );
        assert_eq!(banner.text(), expected);
    }
}
