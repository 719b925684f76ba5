//! A node as a process, with a loopback address of its own, like a container.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use quipu_launcher::addresses;
use quipu_launcher::process::Process;

use crate::broker::quipu;

const PATIENCE: Duration = Duration::from_secs(90);

/// A node. Dropping it kills the process and deletes its files.
pub(crate) struct Node {
    pub(crate) host: String,
    pub(crate) dir: PathBuf,
    variables: Vec<(String, String)>,
    /// The process of the last start.
    process: Option<Process>,
    _directory: tempfile::TempDir,
}

/// Returns nodes with the ids 0, 1 and so on that do not run yet. All of them vote.
pub(crate) fn cluster<const N: usize>() -> [Node; N] {
    let mut nodes: [Node; N] = std::array::from_fn(Node::new);
    let voters: Vec<String> =
        nodes.iter().enumerate().map(|(id, node)| format!("{id}@{}:9093", node.host)).collect();
    for node in &mut nodes {
        node.set("KAFKA_CONTROLLER_QUORUM_VOTERS", &voters.join(","));
    }
    nodes
}

pub(crate) fn start_all(nodes: &mut [Node]) {
    nodes.iter_mut().for_each(Node::start);
    nodes.iter().for_each(Node::wait_until_ready);
}

impl Node {
    pub(crate) fn new(id: usize) -> Node {
        let host = addresses::free_host().to_string();
        let directory = tempfile::tempdir().unwrap();
        let dir = directory.path().to_path_buf();
        let mut node = Node {
            host: host.clone(),
            dir: dir.clone(),
            variables: Vec::new(),
            process: None,
            _directory: directory,
        };
        node.set("KAFKA_NODE_ID", &id.to_string())
            .set("KAFKA_LOG_DIRS", dir.join("data").to_str().unwrap())
            .set("KAFKA_LISTENERS", &format!("PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093"))
            .set("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")
            .set("KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS", "1")
            .set("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0")
            .set("QUIPU_BOOTSTRAP", &host)
            .set("QUIPU_HTTP_LISTEN", &format!("{host}:9404"));
        node
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) -> &mut Node {
        self.variables.push((name.into(), value.into()));
        self
    }

    fn command(&self, words: &str) -> Command {
        let mut command = quipu();
        command.envs(self.variables.clone()).args(words.split(' '));
        command
    }

    pub(crate) fn start(&mut self) {
        self.process = Some(Process::start(self.command("serve")));
    }

    pub(crate) fn kill(&mut self) {
        self.process.iter_mut().for_each(Process::end);
    }

    pub(crate) fn log(&self) -> String {
        self.process.as_ref().expect("the node has started").log()
    }

    pub(crate) fn banner(&self) -> String {
        self.process.as_ref().expect("the node has started").banner()
    }

    pub(crate) fn output(&self, words: &str, input: &str) -> Output {
        fs::write(self.dir.join("input"), input).unwrap();
        self.command(words).stdin(File::open(self.dir.join("input")).unwrap()).output().unwrap()
    }

    /// Runs a command in the node's environment, and returns its output.
    pub(crate) fn run(&self, words: &str, input: &str) -> String {
        let output = self.output(words, input);
        assert!(output.status.success(), "{words}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command that must fail, and returns all that it printed.
    pub(crate) fn fails(&self, words: &str) -> String {
        let output = self.output(words, "");
        assert_eq!(output.status.code(), Some(1), "{words}: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    /// Sends bytes to the HTTP port. Returns the whole response, which is empty if there is none.
    pub(crate) fn http(&self, request: &str) -> String {
        let mut response = String::new();
        if let Ok(mut stream) = TcpStream::connect((self.host.as_str(), 9404)) {
            let _ = stream
                .write_all(request.as_bytes())
                .and_then(|()| stream.read_to_string(&mut response));
        }
        response
    }

    pub(crate) fn get(&self, path: &str) -> String {
        self.http(&format!("GET {path} HTTP/1.1\r\nHost: quipu\r\n\r\n"))
    }

    pub(crate) fn wait_until_ready(&self) {
        self.wait_for("200 OK", || self.get("/health/ready"));
    }

    /// Waits until `read` returns a text that contains `wanted`, and returns that text.
    pub(crate) fn wait_for(&self, wanted: &str, read: impl Fn() -> String) -> String {
        let begun = Instant::now();
        loop {
            let text = read();
            if text.contains(wanted) {
                return text;
            }
            assert!(begun.elapsed() < PATIENCE, "no `{wanted}` in\n{text}\n{}", self.log());
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}
