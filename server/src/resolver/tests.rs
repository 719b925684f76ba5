//! Lookups in `/etc/hosts`, and at a name server that the tests run on the loopback address.

use std::io::{Read, Write};
use std::net::{IpAddr, TcpListener, UdpSocket};
use std::thread;

use resolv_conf::Config;
use simple_dns::rdata::{CNAME, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, RCODE, ResourceRecord, TYPE};

use super::{candidates, resolve};

const HOSTS: &str = "# 10.9.9.9 old\nfd00::7 Both\n10.0.0.7\tfull.example both # old\nno address\n";
const KUBERNETES: &str =
    "nameserver 127.0.0.1\nsearch failing.test ns.svc.test svc.test\noptions ndots:5 timeout:30";

/// The records of the name server.
const ZONE: [(&str, &str); 7] = [
    ("kafka-0.kafka.ns.svc.test", "10.0.0.1"),
    ("kafka-0.kafka.ns.svc.test", "fd00::1"),
    ("kafka-0.kafka", "10.0.0.2"),
    ("only_six.svc.test", "fd00::3"),
    ("long.test", "10.0.0.4"),
    ("half.test", "10.0.0.5"),
    ("both.ns.svc.test", "10.0.0.6"),
];

/// Returns the name server's answer to a query.
fn answer(query: &[u8], is_udp: bool) -> Vec<u8> {
    let mut packet = Packet::parse(query).unwrap().into_reply();
    let name = packet.questions[0].qname.to_string();
    let wants_ipv4 = packet.questions[0].qtype == QTYPE::TYPE(TYPE::A);

    if name.ends_with("failing.test") || name == "half.test" && !wants_ipv4 {
        *packet.rcode_mut() = RCODE::ServerFailure;
    } else if name == "long.test" && is_udp {
        packet.set_flags(PacketFlag::TRUNCATION);
    } else if ZONE.iter().all(|(known, _)| *known != name) {
        *packet.rcode_mut() = RCODE::NameError;
    } else {
        let target = Name::new_unchecked("target.test");
        let alias = RData::CNAME(CNAME(target.clone()));
        let asked = packet.questions[0].qname.clone();
        packet.answers.push(ResourceRecord::new(asked, CLASS::IN, 1, alias));

        for (_, address) in ZONE.iter().filter(|(known, _)| *known == name) {
            let data = match address.parse().unwrap() {
                IpAddr::V4(ip) if wants_ipv4 => RData::A(ip.into()),
                IpAddr::V6(ip) if !wants_ipv4 => RData::AAAA(ip.into()),
                _ => continue,
            };
            packet.answers.push(ResourceRecord::new(target.clone(), CLASS::IN, 1, data));
        }
    }

    packet.build_bytes_vec_compressed().unwrap()
}

/// Starts the name server, and returns its port.
fn name_server() -> u16 {
    let (tcp, udp) = loop {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()) {
            break (tcp, udp);
        }
    };
    let port = udp.local_addr().unwrap().port();

    thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((length, from)) = udp.recv_from(&mut query) {
            // Neither noise nor a refusal with another id is taken for the answer.
            udp.send_to(b"?", from).unwrap();
            udp.send_to(&[!query[0], query[1], 0x80, 3, 0, 0, 0, 0, 0, 0, 0, 0], from).unwrap();
            udp.send_to(&answer(&query[..length], true), from).unwrap();
        }
    });

    thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let mut length = [0; 2];
            stream.read_exact(&mut length).unwrap();
            let mut query = vec![0; u16::from_be_bytes(length).into()];
            stream.read_exact(&mut query).unwrap();

            let answer = answer(&query, false);
            stream.write_all(&(answer.len() as u16).to_be_bytes()).unwrap();
            stream.write_all(&answer).unwrap();
        }
    });

    port
}

/// Returns the addresses of a name, or the error.
fn found(host: &str, resolv_conf: &str) -> String {
    match resolve(host, HOSTS, &Config::parse(resolv_conf).unwrap(), name_server()) {
        Ok(all) => all.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(" "),
        Err(error) => error.to_string(),
    }
}

#[test]
fn hosts_file_comes_before_the_name_servers() {
    assert_eq!(found("both", KUBERNETES), "10.0.0.7 fd00::7");
    assert_eq!(found("FULL.example.", KUBERNETES), "10.0.0.7");
    assert_eq!(found("localhost", KUBERNETES), "127.0.0.1 ::1");
    assert!(found("old", "nameserver 127.0.0.1").contains("know the name"));
}

#[test]
fn search_domains_are_tried_as_ndots_says() {
    assert_eq!(found("kafka-0.kafka", KUBERNETES), "10.0.0.1 fd00::1");
    assert_eq!(found("kafka-0.kafka", &KUBERNETES.replace("ndots:5", "ndots:1")), "10.0.0.2");
    assert_eq!(found("kafka-0.kafka.", KUBERNETES), "10.0.0.2");
    assert_eq!(found("only_six", KUBERNETES), "fd00::3");
}

#[test]
fn root_as_a_search_domain_adds_no_name() {
    assert_eq!(candidates("a", &Config::parse("search . b.test.").unwrap()), ["a.b.test", "a"]);
}

#[test]
fn long_answer_is_fetched_over_tcp() {
    assert_eq!(found("long.test", KUBERNETES), "10.0.0.4");
}

#[test]
fn failure_for_ipv6_does_not_hide_ipv4() {
    assert_eq!(found("half.test", KUBERNETES), "10.0.0.5");
}

#[test]
fn next_server_is_asked_if_the_first_is_down() {
    assert_eq!(found("half.test", "nameserver ::1\nnameserver 127.0.0.1"), "10.0.0.5");
}

#[test]
fn failing_server_is_told_apart_from_an_unknown_name() {
    assert!(found("nobody", KUBERNETES).contains("ServerFailure"));

    for name in ["nobody.", "", "a..b", &"a".repeat(300)] {
        assert!(found(name, KUBERNETES).contains("know the name"), "{name}");
    }
}
