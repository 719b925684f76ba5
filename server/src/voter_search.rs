//! Finds the ids of the voters in `controller.quorum.bootstrap.servers`, or asks a member in
//! `quipu.join` for them. They are kept in the data directory, so that only the first start of a node
//! depends on that.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use futures::future::{join_all, select_ok};
use quipu_base::config::value_validation::words;
use quipu_disk::platform;
use quipu_disk::real_disk::{RealDisk, sync_directory};
use quipu_net::peer::DiscoveryError;
use quipu_net::peer::discovery::Discovery;
use quipu_protocol::ids::BrokerId;
use quipu_storage::origin;
use tokio::time::timeout;
use tracing::warn;

use crate::endpoint::Endpoint;

/// The file with the result of the last search, as a list of `id@host:port`.
const FILE: &str = "voter-addresses";
/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a voter with a known id gets to confirm it.
const CONFIRMATION: Duration = Duration::from_secs(2);
/// How often the log names the voters that are missing.
const REMINDER: Duration = Duration::from_secs(10);

/// The voters to look for.
#[derive(Debug)]
pub(crate) struct VoterSearch {
    pub(crate) node: BrokerId,
    /// The address at which others ask this node.
    pub(crate) listen: Endpoint,
    pub(crate) servers: Vec<Endpoint>,
    pub(crate) data_dir: PathBuf,
    /// The address of this node for others, if `servers` are members of a cluster to join.
    pub(crate) joins_at: Option<String>,
    /// Whether the operator says that the directory is a copy.
    pub(crate) is_restored: bool,
}

/// A node would join under the id of a broker that is somewhere else.
#[derive(Debug, thiserror::Error)]
#[error(
    "broker {id} of that cluster is at {address}: give this broker another --node-id. If it \
     replaces that one, decommission that one first, or give this one its address"
)]
pub(crate) struct IdInUse {
    id: BrokerId,
    address: String,
}

impl VoterSearch {
    /// Asks until every id is known. Returns the voters as a list of `id@host:port`.
    pub(crate) async fn run(&self, discovery: &Discovery) -> Result<String, IdInUse> {
        let stored = fs::read_to_string(self.data_dir.join(FILE)).unwrap_or_default();

        match &self.joins_at {
            Some(own) => self.ask_members(discovery, stored, own).await,
            None => Ok(self.ask_voters(discovery, &stored).await),
        }
    }

    /// Asks until one member names the voters. This node is left out: its vote, if it gets one, is in the
    /// metadata. After the first start, the metadata and the stored list are enough.
    async fn ask_members(
        &self,
        discovery: &Discovery,
        stored: String,
        own: &str,
    ) -> Result<String, IdInUse> {
        let mut reminder = Instant::now() + Duration::from_secs(1);

        loop {
            let asked = self.servers.iter().map(|at| {
                Box::pin(async move {
                    discovery
                        .ask_for_voters(&at.host, at.port)
                        .await
                        .map_err(|why| format!("{at} ({why})"))
                })
            });
            let answer = match stored.is_empty() {
                true => select_ok(asked).await,
                false => {
                    timeout(CONFIRMATION, select_ok(asked)).await.unwrap_or(Err(String::new()))
                }
            };

            let why = match answer {
                Ok((mut voters, _)) => {
                    let known_at =
                        voters.remove(&self.node).filter(|at| at != own && stored.is_empty());
                    if let Some(address) = known_at {
                        return Err(IdInUse { id: self.node, address });
                    }
                    if !voters.is_empty() {
                        let voters = voters.iter().map(|(id, address)| format!("{id}@{address}"));
                        return Ok(voters.collect::<Vec<String>>().join(","));
                    }
                    "another voter: this broker is the only one".to_owned()
                }
                Err(why) => why,
            };
            if !stored.is_empty() && !self.may_lead_to_original(&stored) {
                return Ok(stored);
            }

            if Instant::now() >= reminder {
                reminder += REMINDER;
                warn!(
                    broker = self.node.0,
                    "waiting for {why}. --join needs the address at which a running member listens \
                     for other brokers: its entry in --voters, or its --peer-listen. It also needs \
                     their quipu.peer.tls"
                );
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Returns whether the directory is a copy that is to join other members than it remembers.
    fn may_lead_to_original(&self, stored: &str) -> bool {
        let is_remembered =
            |at: &Endpoint| words(stored).any(|voter| voter.ends_with(&format!("@{at}")));
        let disk = RealDisk::new(self.data_dir.clone(), 1);

        !self.servers.iter().any(is_remembered)
            && (self.is_restored || origin::is_copy(&disk) == Ok(true))
    }

    async fn ask_voters(&self, discovery: &Discovery, stored: &str) -> String {
        let known = |at: &Endpoint| {
            words(stored).find(|voter| voter.ends_with(&format!("@{at}"))).map(str::to_string)
        };
        let mut voters: Vec<Option<String>> = self.servers.iter().map(known).collect();
        let mut reminder = Instant::now() + Duration::from_secs(1);

        loop {
            let asked = self.servers.iter().zip(&voters);
            let answers = join_all(asked.map(|(at, voter)| ask(discovery, at, voter.is_some())));
            let answers = answers.await;

            let mut missing = Vec::new();
            for ((answer, at), voter) in answers.into_iter().zip(&self.servers).zip(&mut voters) {
                match answer {
                    Some(Ok(id)) => *voter = Some(format!("{id}@{at}")),
                    Some(Err(why)) if voter.is_none() => missing.push(format!("{at} ({why})")),
                    _ => {}
                }
            }

            if missing.is_empty() {
                return voters.into_iter().flatten().collect::<Vec<_>>().join(",");
            }

            if Instant::now() >= reminder {
                reminder += REMINDER;
                warn!(
                    broker = self.node.0,
                    missing = missing.len(),
                    "waiting for {}: a first start asks each of \
                     controller.quorum.bootstrap.servers for its id. Start them, or name the ids \
                     in controller.quorum.voters",
                    missing.join(", ")
                );
            }

            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Asks one voter for its id. If that is known already, a slow answer is not waited for, and the
/// result is `None`.
async fn ask(
    discovery: &Discovery,
    at: &Endpoint,
    is_known: bool,
) -> Option<Result<BrokerId, DiscoveryError>> {
    let answer = async { discovery.ask(&[(at.host.as_str(), at.port)]).await.pop() };

    if is_known { timeout(CONFIRMATION, answer).await.ok()? } else { answer.await }
}

/// Returns whether a data directory has stored voters.
pub(crate) fn is_stored(data_dir: &Path) -> bool {
    data_dir.join(FILE).exists()
}

/// Stores the result of a search. A failure, as on a full disk, only makes the next start search
/// again.
pub(crate) fn store(data_dir: &Path, voters: &str) {
    let path = data_dir.join(FILE);
    let write = || -> io::Result<()> {
        let mut new = File::create(path.with_extension("new"))?;
        new.write_all(voters.as_bytes())?;
        platform::sync_all(&new)?;
        fs::rename(path.with_extension("new"), &path)?;
        sync_directory(data_dir).map_err(io::Error::other)
    };

    if !fs::read_to_string(&path).is_ok_and(|stored| stored == voters)
        && let Err(e) = write()
    {
        warn!(
            path = %path.display(),
            error = %e,
            "cannot write {}: {e}; the next start needs all voters to run",
            path.display()
        );
    }
}
