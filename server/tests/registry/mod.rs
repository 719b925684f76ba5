//! The schema registry as a process: inside a broker, and beside one.

mod commands;
mod known_bugs;
mod restores;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

use quipu_launcher::process::Process;
use serde_json::{Value, json};

use crate::broker::{Broker, quipu};

/// An instance in a process of its own.
struct Registry {
    url: String,
    _process: Process,
}

impl Registry {
    fn beside(broker: &Broker) -> Registry {
        let mut command = quipu();
        command.args(["schema-registry", "--listen=127.0.0.1:0", "-b", &broker.bootstrap]);

        let mut process = Process::start(command);
        process.wait_until("its URL", |process| process.banner().ends_with('\n'));
        let url = process.banner_value("registry");
        Registry { url, _process: process }
    }
}

/// Returns the status and the body of the response.
fn request(url: &str, line: &str, headers: &str, body: &str) -> (u16, Value) {
    let mut socket = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    let length = body.len();
    let head = format!(
        "{line} HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: {length}\r\n{headers}\r\n"
    );
    socket.write_all([&head, body].concat().as_bytes()).unwrap();

    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    (
        response[9..12].parse().unwrap(),
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap(),
    )
}

fn get(url: &str, path: &str) -> Value {
    request(url, &format!("GET {path}"), "", "").1
}

fn register(url: &str, subject: &str, schema: Value) -> (u16, Value) {
    let body = json!({ "schema": schema.to_string() }).to_string();

    request(url, &format!("POST /subjects/{subject}/versions"), "", &body)
}

/// Starts a broker with a registry. Returns it with the URL.
fn broker_with_registry() -> (Broker, String) {
    let broker = Broker::start_with("quipu.schema.registry.listen=127.0.0.1:0");
    let url = broker.banner_value("registry");

    (broker, url)
}

fn fixed(size: usize) -> Value {
    json!({ "type": "fixed", "name": "Id", "size": size })
}

#[test]
fn instances_at_once_give_each_schema_its_own_id() {
    let broker = Broker::start();
    let instances = [(); 3].map(|()| Registry::beside(&broker));
    let urls = instances.each_ref().map(|instance| instance.url.as_str());

    let register_some = |instance: usize| {
        let one = |size| {
            let (status, answer) = register(urls[instance], &format!("s{size}"), fixed(size));
            assert_eq!(status, 200, "{answer}");

            let found = get(urls[(instance + 1) % 3], &format!("/schemas/ids/{}", answer["id"]));
            assert_eq!(found["schema"], answer["schema"]);
            answer["id"].as_u64().unwrap()
        };
        (1..=4).map(|nth| one(10 * instance + nth)).collect::<Vec<_>>()
    };
    let ids: BTreeSet<u64> = std::thread::scope(|scope| {
        let threads = [0, 1, 2].map(|instance| scope.spawn(move || register_some(instance)));
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });

    assert_eq!(ids, (1..=12).collect());
    drop(instances);
    assert_eq!(get(&Registry::beside(&broker).url, "/subjects").as_array().unwrap().len(), 12);
}

#[test]
fn broker_serves_it_and_creates_the_topic_at_the_first_write() {
    let (broker, url) = broker_with_registry();
    assert_eq!(get(&url, "/subjects"), json!([]));
    assert!(!broker.said(&["topic", "list"]).contains("_schemas"));

    assert_eq!(register(&url, "ids", fixed(4)).1["id"], 1);
    let (status, refusal) = register(&url, "ids", fixed(8));
    assert_eq!(status, 409);
    assert!(refusal["message"].as_str().unwrap().contains("written with 4 bytes, and read with 8"));

    // The remedy in the refusal works.
    broker.said(&["topic", "alter", "_schemas", "--config", "cleanup.policy=compact,delete"]);
    let refusal = register(&url, "others", fixed(8)).1;
    let command = refusal["message"].as_str().unwrap().split('`').nth(1).unwrap();
    broker.said(&Vec::from_iter(command.split(' ').skip(1)));
    assert_eq!(register(&url, "others", fixed(8)).1["id"], 2);
}

#[test]
fn web_pages_and_other_hosts_cannot_change_it() {
    let broker = Broker::start();
    let registry = Registry::beside(&broker);
    let status =
        |headers| request(&registry.url, "PUT /config", headers, r#"{"compatibility":"NONE"}"#).0;

    assert_eq!(status("Origin: http://other.example\r\n"), 403);
    assert_eq!(status("Content-Type: text/plain\r\n"), 415);
    assert!(
        broker.complained(&["schema-registry", "--listen=0.0.0.0:0"]).contains("--allow-anonymous")
    );
}

#[test]
fn json_that_hides_its_depth_in_strings_is_refused() {
    let (_broker, url) = broker_with_registry();

    // Before 1.0.157, serde_json parsed the string under this key with a new limit of depth.
    let hide = |inner: String, _| {
        let nested = format!("{}{inner}{}", "[".repeat(100), "]".repeat(100));
        let escaped = nested.replace('\\', "\\u005c").replace('"', "\\u0022");
        format!(r#"{{"$serde_json::private::RawValue":"{escaped}"}}"#)
    };
    let body = json!({ "schema": (0..200).fold("1".to_owned(), hide) }).to_string();

    let (status, refusal) = request(&url, "POST /subjects/deep/versions", "", &body);
    assert!(status == 422 && refusal.to_string().contains("it is not JSON"), "{refusal}");
    assert_eq!(register(&url, "ids", fixed(16)).0, 200);
}
