//! ACLs that change under a client, the audit log of denials, delegation tokens, and the quota on
//! mutations.

use quipu_base::caller::{Caller, Client, FormerUser};
use quipu_base::config::security::AUTHORIZERS;
use quipu_base::security::acl::Acl;
use quipu_base::security::acl::Operation::{self, Read, Write};
use quipu_base::security::acl::PatternType::{self, Literal, Prefixed};
use quipu_base::security::acl::Permission::{self, Allow, Deny};
use quipu_base::security::acl::ResourceType;
use quipu_base::security::scram::Scram;
use quipu_base::security::state::{ScramName, SecurityRecord};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{self, ErrorCode, Response, messages as m};
use quipu_step::interface::{Input, Note, Request};

use super::transaction_failover::greet;
use super::trio::Trio;
use super::{Rig, batch};
use crate::broker::StoreChange;

const SECURED: [(&str, &str); 3] = [
    ("authorizer.class.name", AUTHORIZERS[0]),
    ("super.users", "User:ANONYMOUS"),
    ("delegation.token.secret.key", "k"),
];

fn user(name: &str) -> Client {
    Client { user: Some(name.into()), host: "/10.0.0.1".into(), ..Client::default() }
}

fn renamed(is_derivable: bool) -> Client {
    Client {
        former_user: Some(FormerUser { name: "former".into(), is_derivable }),
        ..user("present")
    }
}

fn send(rig: &mut Rig, from: Client, request: impl Into<wire::Request>) -> Caller {
    let request = request.into();
    let version_flags = VersionFlags::of(request.key(), *request.key().accepted().end());
    rig.send_from(from, Request::Api(request), version_flags)
}

fn ask(rig: &mut Rig, name: &str, request: impl Into<wire::Request>) -> Response {
    let to = send(rig, user(name), request);
    rig.answer(to)
}

/// Creates an ACL for ann and a topic.
fn acl(
    rig: &mut Rig,
    permission: Permission,
    operation: Operation,
    (pattern, name): (PatternType, &str),
) {
    let acl = m::create_acls::AclCreation {
        resource_type: ResourceType::Topic as i8,
        resource_name: name.into(),
        resource_pattern_type: pattern as i8,
        principal: "User:ann".into(),
        host: "*".into(),
        operation: operation as i8,
        permission_type: permission as i8,
    };
    rig.ask(m::create_acls::CreateAclsRequest { creations: vec![acl] });
}

fn audited(rig: &Rig, words: &str) -> usize {
    rig.notes
        .iter()
        .filter(|note| matches!(note, Note::Audit(line) if line.contains(words)))
        .count()
}

fn topics(names: &[&str]) -> m::create_topics::CreateTopicsRequest {
    let topic = |name: &&str| m::create_topics::CreatableTopic {
        name: name.to_string(),
        num_partitions: 8,
        replication_factor: 1,
        ..Default::default()
    };
    m::create_topics::CreateTopicsRequest {
        topics: names.iter().map(topic).collect(),
        ..Default::default()
    }
}

#[test]
fn waiting_fetch_of_a_session_gets_no_record_after_a_denial() {
    let mut rig = Rig::new(&SECURED);
    rig.create("t", 1, &[]);
    acl(&mut rig, Allow, Read, (Literal, "*"));
    let first =
        m::fetch::FetchRequest { session_epoch: 0, max_wait_ms: 0, ..rig.fetch_from("t", 0) };
    let Response::Fetch(opened) = ask(&mut rig, "ann", first.clone()) else { panic!() };
    let next = m::fetch::FetchRequest {
        session_id: opened.session_id,
        session_epoch: 1,
        topics: Vec::new(),
        max_wait_ms: 9_000,
        min_bytes: 1,
        ..first
    };
    let waiting = send(&mut rig, user("ann"), next);
    acl(&mut rig, Deny, Read, (Literal, "t"));
    rig.produce("t", -1, batch(&["secret"]));
    let Response::Fetch(fetched) = rig.answer(waiting) else { panic!() };
    assert_eq!(
        fetched.responses[0].partitions[0].error_code,
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
    );
    assert_eq!(
        audited(&rig, "Read on Topic 't' denied: Fetch by client '' at 10.0.0.1 as user 'ann'"),
        1
    );
}

#[test]
fn cursor_names_no_hidden_topic() {
    let mut rig = Rig::new(&SECURED);
    ["a", "b", "c"].into_iter().for_each(|name| rig.create(name, 1, &[]));
    ["a", "c"].into_iter().for_each(|name| acl(&mut rig, Allow, Read, (Literal, name)));
    let page = m::describe_topic_partitions::DescribeTopicPartitionsRequest {
        response_partition_limit: 1,
        ..Default::default()
    };
    let Response::DescribeTopicPartitions(page) = ask(&mut rig, "ann", page) else { panic!() };
    assert_eq!(page.next_cursor.unwrap().topic_name, "c");
    assert_eq!(
        page.topics[0].topic_authorized_operations,
        1 << Read as u8 | 1 << Operation::Describe as u8
    );
}

#[test]
fn producer_id_needs_a_topic_that_no_denial_covers() {
    let mut rig = Rig::new(&SECURED);
    for (permission, pattern, gets_id) in [
        (Allow, (Prefixed, "ab"), true),
        (Deny, (Literal, "ab"), true),
        (Deny, (Prefixed, "a"), false),
        (Allow, (Literal, "b"), true),
        (Deny, (Literal, "*"), false),
    ] {
        acl(&mut rig, permission, Write, pattern);
        let request = m::init_producer_id::InitProducerIdRequest {
            transactional_id: None,
            ..Default::default()
        };
        let Response::InitProducerId(r) = ask(&mut rig, "ann", request) else { panic!() };
        assert_eq!(r.error_code.is_none(), gets_id, "{permission:?} {pattern:?}");
    }
}

#[test]
fn open_default_ends_with_the_first_acl_of_a_resource() {
    let mut rig = Rig::new(&[SECURED[0], ("allow.everyone.if.no.acl.found", "true")]);
    ["a", "b"].into_iter().for_each(|name| rig.create(name, 1, &[]));
    acl(&mut rig, Deny, Write, (Literal, "a"));
    let Response::Metadata(r) =
        ask(&mut rig, "bob", m::metadata::MetadataRequest { topics: None, ..Default::default() })
    else {
        panic!()
    };
    assert_eq!(r.topics.into_iter().filter_map(|t| t.name).collect::<Vec<_>>(), ["b"]);
}

#[test]
fn neither_denials_nor_a_closed_connection_hide_a_change() {
    let mut trio = Trio::with(&SECURED);
    let at = trio.others()[0];
    let rig = &mut trio.rigs[at];
    (0..1_100).for_each(|_| drop(ask(rig, "eve\nforged", topics(&["t"]))));
    let to = rig.send(topics(&["t"]));
    rig.step(Input::Gone { conn: to.conn });
    assert_eq!(
        ["denied:", "are not logged", "\n", "CreateTopics 't' requested"]
            .map(|words| audited(rig, words)),
        [1_000, 1, 0, 1]
    );
}

/// Sends a request to a broker that forwards it.
fn forward(trio: &mut Trio, from: Client, request: impl Into<wire::Request>) -> Response {
    let at = trio.others()[0];
    let to = send(&mut trio.rigs[at], from, request);
    trio.run(100);
    trio.rigs[at].answer(to)
}

#[test]
fn forwarded_token_belongs_to_its_user_and_begets_no_other() {
    let mut trio = Trio::with(&SECURED);
    greet(&mut trio, 0..3);
    let create = m::create_delegation_token::CreateDelegationTokenRequest::default();
    let Response::CreateDelegationToken(token) = forward(&mut trio, user("ann"), create.clone())
    else {
        panic!()
    };
    let Response::CreateDelegationToken(second) =
        forward(&mut trio, Client { has_token: true, ..user("ann") }, create)
    else {
        panic!()
    };
    assert_eq!(
        (&*token.principal_name, second.error_code),
        ("ann", ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
    );
    let claimed = ScramName { name: token.token_id, is_token: true, scram: Scram::Sha256 };
    let expire = m::expire_delegation_token::ExpireDelegationTokenRequest {
        hmac: token.hmac,
        expiry_time_period_ms: -1,
    };
    for (by, stays) in [("bob", true), ("ann", false)] {
        forward(&mut trio, user(by), expire.clone());
        assert!(
            trio.rigs.iter().all(|rig| rig.broker.scram_secret(&claimed).is_some() == stays),
            "{by}"
        );
    }
}

#[test]
fn controller_counts_the_mutations_of_each_user() {
    let mut trio = Trio::new();
    greet(&mut trio, 0..3);
    let entity = vec![m::describe_client_quotas::EntityData {
        entity_type: "user".into(),
        entity_name: None,
    }];
    let ops = vec![m::alter_client_quotas::QuotaOp {
        key: "controller_mutation_rate".into(),
        value: 1.0,
        remove: false,
    }];
    let entries = vec![m::alter_client_quotas::QuotaChange { entity, ops }];
    forward(
        &mut trio,
        user("root"),
        m::alter_client_quotas::AlterClientQuotasRequest { entries, validate_only: false },
    );
    let mut create = |name, names: &[&str]| {
        let Response::CreateTopics(r) = forward(&mut trio, user(name), topics(names)) else {
            panic!()
        };
        (r.throttle_time_ms, r.topics.iter().map(|t| t.error_code.0).collect::<Vec<_>>())
    };
    assert_eq!(
        create("ann", &["a", "b", "c"]),
        (5_000, vec![0, 0, ErrorCode::THROTTLING_QUOTA_EXCEEDED.0])
    );
    assert_eq!(create("bob", &["c"]), (0, vec![0]));
}

#[test]
fn all_brokers_enforce_acls_until_all_switch_them_off() {
    let mut trio = Trio::new();
    let restart_with = |trio: &mut Trio, at, settings| {
        trio.start_with(settings);
        trio.restart(at);
        trio.run(15_000);
    };
    let denies = |trio: &mut Trio, at: usize| {
        let request = m::describe_acls::DescribeAclsRequest::default();
        let Response::DescribeAcls(told) = ask(&mut trio.rigs[at], "bob", request) else {
            panic!()
        };
        told.error_code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED
    };

    let off = [("authorizer.class.name", "")];
    restart_with(&mut trio, 0, &SECURED);
    assert_eq!([0, 1].map(|at| denies(&mut trio, at)), [true, false], "there is no ACL yet");

    let creation = Acl {
        resource: ResourceType::Topic,
        pattern: Literal,
        name: "a".to_owned(),
        principal: "User:ann".to_owned(),
        host: "*".to_owned(),
        operation: Read,
        permission: Allow,
    };
    trio.decide_records(vec![MetadataRecord::Security(SecurityRecord::AclCreated(creation))]);
    trio.run(2_000);
    assert!(denies(&mut trio, 1));

    restart_with(&mut trio, 0, &[]);
    restart_with(&mut trio, 1, &off);
    assert_eq!([0, 1, 2].map(|at| denies(&mut trio, at)), [true; 3]);

    restart_with(&mut trio, 0, &off);
    assert_eq!([0, 1, 2].map(|at| denies(&mut trio, at)), [false; 3]);
}

#[test]
fn controller_matches_both_names_of_a_forwarded_user() {
    let mut trio = Trio::with(&SECURED);
    greet(&mut trio, 0..3);

    let acl = |user: &str, topic: &str| m::create_acls::AclCreation {
        resource_type: ResourceType::Topic as i8,
        resource_name: topic.into(),
        resource_pattern_type: Literal as i8,
        principal: format!("User:{user}"),
        host: "*".into(),
        operation: Operation::Create as i8,
        permission_type: Allow as i8,
    };
    let creations = vec![acl("present", "a"), acl("former", "b")];
    forward(&mut trio, Client::default(), m::create_acls::CreateAclsRequest { creations });
    trio.run(1_000);

    let client = renamed(false);
    let Response::CreateTopics(created) = forward(&mut trio, client, topics(&["a", "b", "c"]))
    else {
        panic!()
    };

    let codes: Vec<_> =
        created.topics.iter().map(|topic| (topic.name.as_str(), topic.error_code)).collect();
    assert_eq!(
        codes,
        [
            ("a", ErrorCode::NONE),
            ("b", ErrorCode::NONE),
            ("c", ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        ]
    );
}

#[test]
fn token_does_not_escape_the_acls_of_a_former_name() {
    let mut rig = Rig::new(&SECURED);
    let deny = |rig: &mut Rig, user: &str| {
        let creation = m::create_acls::AclCreation {
            resource_type: ResourceType::Topic as i8,
            resource_name: "t".into(),
            resource_pattern_type: Literal as i8,
            principal: format!("User:{user}"),
            host: "*".into(),
            operation: Read as i8,
            permission_type: Deny as i8,
        };
        rig.ask(m::create_acls::CreateAclsRequest { creations: vec![creation] });
    };
    let owner = |rig: &mut Rig, client: Client, wanted: &str| {
        let request = m::create_delegation_token::CreateDelegationTokenRequest {
            owner_principal_type: Some("User".into()),
            owner_principal_name: Some(wanted.into()),
            ..Default::default()
        };
        let to = send(rig, client, request);
        let Response::CreateDelegationToken(token) = rig.answer(to) else { panic!() };

        if token.error_code.is_none() { Ok(token.principal_name) } else { Err(token.error_code) }
    };

    assert_eq!(owner(&mut rig, renamed(false), "former"), Ok("present".into()));

    deny(&mut rig, "former");
    assert_eq!(owner(&mut rig, renamed(false), "present"), Ok("former".into()));

    deny(&mut rig, "present");
    assert_eq!(owner(&mut rig, renamed(false), ""), Err(ErrorCode::POLICY_VIOLATION));
    assert_eq!(owner(&mut rig, renamed(true), "former"), Ok("present".into()));
}

#[test]
fn naming_a_dead_letter_topic_needs_write_on_it() {
    let mut rig = Rig::new(&[SECURED[0], SECURED[1], ("allow.everyone.if.no.acl.found", "true")]);
    let name = |rig: &mut Rig| {
        let config = m::alter_configs::AlterableConfig {
            name: "errors.deadletterqueue.topic.name".into(),
            value: Some(" dlq.t".into()),
        };
        let resource = m::alter_configs::AlterConfigsResource {
            resource_type: wire::resource_type::GROUP,
            resource_name: "g".into(),
            configs: vec![config],
        };
        let request = m::alter_configs::AlterConfigsRequest {
            resources: vec![resource],
            validate_only: false,
        };
        let Response::AlterConfigs(answer) = ask(rig, "ann", request) else { panic!() };
        answer.responses[0].error_code
    };

    acl(&mut rig, Allow, Read, (Literal, "dlq.t"));
    assert_eq!(name(&mut rig), ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!(audited(&rig, "Write on Topic 'dlq.t' denied"), 1);

    acl(&mut rig, Allow, Write, (Literal, "dlq.t"));
    assert_eq!(name(&mut rig), ErrorCode::NONE);
}

#[test]
fn only_its_own_broker_may_drop_a_store() {
    let mut trio = Trio::new();
    let replace = |configs| {
        let resource = m::alter_configs::AlterConfigsResource {
            resource_type: wire::resource_type::BROKER,
            resource_name: "2".into(),
            configs,
        };
        m::alter_configs::AlterConfigsRequest { resources: vec![resource], validate_only: false }
    };
    let changes = |trio: &Trio| {
        let request = replace(Vec::new()).into();
        [0, 1].map(|at| trio.rigs[at].broker.store_change(trio.now, &Client::default(), &request))
    };
    assert_eq!(changes(&trio), [StoreChange::None, StoreChange::None]);

    let store = m::alter_configs::AlterableConfig {
        name: "listener.name.ssl.ssl.truststore.location".into(),
        value: Some("/a".into()),
    };
    let to = trio.rigs[1].send(replace(vec![store]));
    trio.run(1_000);
    let Response::AlterConfigs(answer) = trio.rigs[1].answer(to) else { panic!() };
    assert_eq!(answer.responses[0].error_message, None);

    let [other, own] = changes(&trio);
    assert!(matches!(other, StoreChange::Refused(_)), "{other:?}");
    assert_eq!(own, StoreChange::Proposed(Default::default()));
}
