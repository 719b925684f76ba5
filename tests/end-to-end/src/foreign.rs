//! Clients other than librdkafka. Each runs in its own process, writes to its own topic and reads
//! it in a group.

use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::client_process::{ClientProcess, Logs};
use crate::kafka::until;
use crate::ledger::Ledger;
use crate::sent_records::log;
use crate::test_topic::TestTopic;

/// The names of the clients for tests/clients/run.
const NAMES: [&str; 2] = ["java", "franz-go"];

/// The pause between the rounds of a client. A round is five records to every partition, which
/// gives 300 records a second.
const PAUSE_MS: &str = "100";

/// The timeout until a client writes and reads. A JVM starts slowly on a busy machine.
const BEGINNING: Duration = Duration::from_secs(120);

/// The exit code of tests/clients/run when a runtime is missing.
const SKIPPED: i32 = 3;

/// A client and the command that starts it, without the arguments of one run.
#[derive(Clone, Debug)]
pub struct Installed {
    /// The name for tests/clients/run.
    pub name: &'static str,
    words: Vec<String>,
}

impl Installed {
    /// Starts the client with these arguments. Passes each line that it prints to `take`.
    pub fn start(
        &self,
        arguments: &[&str],
        logs: &Logs,
        take: impl FnMut(&str) + Send + 'static,
    ) -> ClientProcess {
        let words: Vec<&str> =
            self.words.iter().map(String::as_str).chain(arguments.iter().copied()).collect();
        ClientProcess::start(self.name, &words, logs, take)
    }
}

/// All clients that are installed on this machine. Dropping this kills them. Their logs are kept if
/// the test fails.
#[derive(Debug)]
pub struct Foreign {
    clients: Vec<Client>,
    _logs: Logs,
}

#[derive(Debug)]
struct Client {
    name: &'static str,
    test_topic: TestTopic,
    process: ClientProcess,
    ledger: Arc<Mutex<Ledger>>,
    /// The number of commits that the client had reported when a member was last replaced.
    commits: usize,
}

/// Installs and builds the clients, once for each of their versions. Skips a client whose runtime
/// is missing, and prints the reason. With CI set, a missing runtime is a failure of
/// tests/clients/run, and this function panics.
pub fn install() -> Vec<Installed> {
    NAMES.iter().filter_map(|name| installed(name)).collect()
}

fn installed(name: &'static str) -> Option<Installed> {
    let runner = Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients/run");
    let asked = Command::new("python3").arg(runner).args(["--print-chaos", name]).output();
    let (why, skipped) = match &asked {
        Ok(output) if output.status.success() => {
            let words =
                String::from_utf8_lossy(&output.stdout).lines().map(str::to_string).collect();
            return Some(Installed { name, words });
        }
        Ok(output) => (
            String::from_utf8_lossy(&output.stderr).trim().to_string(),
            output.status.code() == Some(SKIPPED),
        ),
        Err(error) => (format!("python3: {error}"), std::env::var_os("CI").is_none()),
    };
    assert!(skipped, "{name} cannot be installed: {why}");
    println!("chaos: goes on without {name}: {why}");
    None
}

impl Foreign {
    /// Starts each client with its own group and topic, which has this number of partitions with
    /// three replicas each. Waits until each client writes to and reads from every partition.
    pub fn start(bootstrap: &str, partitions: usize, clients: &[Installed]) -> Foreign {
        let logs = Logs::create("quipu-foreign");
        let start = |client: &Installed| {
            let test_topic =
                TestTopic::open(bootstrap, &format!("chaos-{}", client.name), (partitions, 3));
            Client::start(client, test_topic, &logs)
        };
        let mut foreign = Foreign { clients: clients.iter().map(start).collect(), _logs: logs };
        for client in &mut foreign.clients {
            until(&format!("{} writes and reads everywhere", client.name), BEGINNING, || {
                client.faultless();
                client.ledger().begun()
            });
        }
        foreign
    }

    /// Checks the clients after a fault, and panics if one of them has seen a violation. In each
    /// group that has committed since the last call, a new member replaces another and fetches the
    /// committed offsets.
    pub fn over(&mut self) {
        for client in &mut self.clients {
            client.faultless();
            client.replace_a_member();
        }
    }

    /// Lets each client end cleanly, checks what it was told against the log of its topic, and
    /// prints what was proved.
    pub fn finish(mut self) {
        self.clients.iter_mut().for_each(|client| client.process.ask_to_end());
        self.clients.iter_mut().for_each(Client::finish);
    }
}

impl Client {
    fn start(installed: &Installed, test_topic: TestTopic, logs: &Logs) -> Client {
        let ledger = Arc::new(Mutex::new(Ledger::new(test_topic.partitions)));
        let shared = Arc::clone(&ledger);
        let partitions = test_topic.partitions.to_string();
        let arguments = [
            "chaos",
            &test_topic.bootstrap,
            &test_topic.topic,
            &test_topic.group,
            &partitions,
            PAUSE_MS,
        ];
        let take = move |line: &str| shared.lock().expect("nobody panics with the lock").take(line);
        let process = installed.start(&arguments, logs, take);
        Client { name: installed.name, test_topic, process, ledger, commits: 0 }
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().expect("nobody panics with the lock")
    }

    fn faultless(&mut self) {
        self.process.runs();
        // The guard must be dropped before the panic: the watching thread still uses the lock, and
        // must not find it poisoned.
        let faults = self.ledger().faults_of_a_writer();
        self.none(&faults, &[]);
    }

    /// Panics with the first faults that the client reported and the first that its log has, if
    /// there are any.
    fn none(&self, seen: &[String], held: &[String]) {
        let first = |faults: &[String]| faults[..faults.len().min(5)].to_vec();
        assert!(
            seen.is_empty() && held.is_empty(),
            "{}: {} faults, the first: {:#?}; its log has {}, the first: {:#?}",
            self.name,
            seen.len(),
            first(seen),
            held.len(),
            first(held)
        );
    }

    fn replace_a_member(&mut self) {
        let commits = self.ledger().totals().1;
        if std::mem::replace(&mut self.commits, commits) != commits {
            self.process.say("again");
        }
    }

    fn finish(&mut self) {
        let status = self.process.ended();
        let TestTopic { bootstrap, topic, partitions, .. } = &self.test_topic;
        let ledger = self.ledger();
        // Report both together: what the client saw helps to explain what the log contains.
        let against = |partition| ledger.against(partition, &log(bootstrap, topic, partition));
        let held: Vec<String> = (0..*partitions).flat_map(against).collect();
        self.none(ledger.faults(), &held);
        let (totals, commits) = ledger.totals();
        assert!(
            status.success(),
            "{} ended with {status}; it logged {}",
            self.name,
            self.process.errors().display()
        );
        assert!(commits > 0, "{}: no commit was acknowledged: resuming was not tested", self.name);
        println!("chaos: {}: {totals}: 0 lost, 0 doubled, 0 reordered", self.name);
    }
}
