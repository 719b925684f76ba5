//! Every config that takes effect is drawn in some plans, or is listed here with the reason why
//! not.

use std::collections::BTreeSet;

use quipu_base::config::broker_table::BROKER_CONFIGS;
use quipu_base::config::topic_table::TOPIC_CONFIGS;
use quipu_base::config::{BrokerConfig, ConfigDef, ConfigEffect, validate_topic};

use crate::plan::brokers::Brokers;
use crate::plan::{Deeds, Plan, ServerPlan, UserPlan, settings};

/// The configs that no plan varies, by the reason.
const NOT_DRAWN: &[(&str, &[&str])] = &[
    (
        "only the shell or the binary reads it",
        &[
            "connections.max.idle.ms",
            "controller.listener.names",
            "controller.quorum.bootstrap.servers",
            "controller.quorum.voters",
            "listeners",
            "log.dir",
            "max.connections",
            "max.connections.per.ip",
            "max.connections.per.ip.overrides",
            "queued.max.request.bytes",
            "quipu.connection.max.bytes",
            "quipu.connection.max.requests",
            "quipu.console.allow.anonymous",
            "quipu.console.client.config",
            "quipu.console.listen",
            "quipu.console.listener",
            "quipu.console.read.only",
            "quipu.console.schema.registry",
            "quipu.console.tls",
            "quipu.console.url",
            "quipu.http.listen",
            "quipu.http.tls",
            "quipu.metrics.max.series",
            "quipu.schema.registry.allow.anonymous",
            "quipu.schema.registry.client.config",
            "quipu.schema.registry.compatibility",
            "quipu.schema.registry.foreign.group",
            "quipu.schema.registry.listen",
            "quipu.schema.registry.tls",
            "quipu.schema.registry.topic",
            "quipu.network.threads",
            "quipu.peer.tls",
            "quipu.remote.request.timeout.ms",
            "quipu.remote.s3.access.key.id",
            "quipu.remote.s3.ca.file",
            "quipu.remote.s3.credentials.file",
            "quipu.remote.s3.endpoint",
            "quipu.remote.s3.instance.credentials",
            "quipu.remote.s3.region",
            "quipu.remote.s3.secret.access.key",
            "quipu.ssl.crl.location",
            "quipu.ssl.dynamic.enable",
            "remote.fetch.max.wait.ms",
            "remote.list.offsets.request.timeout.ms",
            "socket.request.max.bytes",
        ],
    ),
    (
        "another name of something that plans set",
        &[
            "broker.id",
            "quipu.cluster.id",
            "quipu.peer.advertised",
            "segment.bytes",
            "log.segment.bytes",
        ],
    ),
    (
        "plans have no delegation tokens, initial users, mutation quotas or resources that are \
         open to all",
        &[
            "allow.everyone.if.no.acl.found",
            "controller.quota.window.num",
            "controller.quota.window.size.seconds",
            "delegation.token.expiry.time.ms",
            "delegation.token.max.lifetime.ms",
            "delegation.token.secret.key",
            "quipu.scram.initial.users",
        ],
    ),
    (
        "simulated clients create their topics themselves, and name their sizes",
        &["auto.create.topics.enable", "default.replication.factor", "num.partitions"],
    ),
    (
        "members are only told this interval, and simulated ones keep the pace of their plan",
        &[
            "group.consumer.heartbeat.interval.ms",
            "group.share.heartbeat.interval.ms",
            "group.streams.heartbeat.interval.ms",
        ],
    ),
    (
        "it bounds a config of groups that no simulated client sets",
        &[
            "group.consumer.max.assignment.interval.ms",
            "group.consumer.max.heartbeat.interval.ms",
            "group.consumer.max.session.timeout.ms",
            "group.consumer.min.assignment.interval.ms",
            "group.consumer.min.heartbeat.interval.ms",
            "group.consumer.min.session.timeout.ms",
            "group.share.max.assignment.interval.ms",
            "group.share.max.delivery.count.limit",
            "group.share.max.heartbeat.interval.ms",
            "group.share.max.partition.max.record.locks",
            "group.share.max.record.lock.duration.ms",
            "group.share.max.session.timeout.ms",
            "group.share.min.assignment.interval.ms",
            "group.share.min.delivery.count.limit",
            "group.share.min.heartbeat.interval.ms",
            "group.share.min.partition.max.record.locks",
            "group.share.min.record.lock.duration.ms",
            "group.share.min.session.timeout.ms",
            "group.streams.max.assignment.interval.ms",
            "group.streams.max.heartbeat.interval.ms",
            "group.streams.max.session.timeout.ms",
            "group.streams.max.standby.replicas",
            "group.streams.min.assignment.interval.ms",
            "group.streams.min.heartbeat.interval.ms",
            "group.streams.min.session.timeout.ms",
        ],
    ),
    (
        "no simulated client expects a refusal by it",
        &["group.coordinator.rebalance.protocols", "max.decompressed.message.bytes"],
    ),
    (
        "simulated members neither describe their topologies nor report task offsets or tags",
        &[
            "group.streams.acceptable.recovery.lag",
            "group.streams.rack.aware.assignment.tags",
            "group.streams.task.offset.interval.ms",
            "group.streams.topology.description.plugin.class",
        ],
    ),
    ("no simulated operator stops the uploads of a topic", &["remote.log.copy.disable"]),
    ("the recoveries of the quorum set it", &["quipu.cleanup.paused", "quipu.restored.at.ms"]),
    ("simulated clients push no metrics", &["telemetry.max.bytes"]),
    (
        "it gives up acknowledged records on purpose",
        &["unclean.leader.election.enable", "quipu.producer.ids.from.zero"],
    ),
    (
        "the claims assume its default",
        &[
            "group.consumer.assignment.interval.ms",
            "group.share.assignment.interval.ms",
            "group.share.delivery.count.limit",
            "group.streams.assignment.interval.ms",
            "quipu.clock.max.offset.ms",
        ],
    ),
];

fn plans() -> impl Iterator<Item = Plan> {
    let balanced = (0..100).map(|seed| Brokers::Balanced(6).plan(seed));
    let tiered = (0..100).map(|seed| Brokers::Tiered.plan(seed));
    tiered.chain((0..2_000).map(|seed| Brokers::Mixed.plan(seed))).chain(balanced)
}

fn all_configs(server: &ServerPlan) -> Vec<(String, String)> {
    let strict = server.strict_limits.iter().flat_map(|limits| &limits.configs);

    server.configs.iter().chain(strict).cloned().collect()
}

/// Returns the names of the broker and topic configs that some plan sets.
fn drawn() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for mut plan in plans() {
        for user in &plan.users {
            let Deeds::Share(worker) = &user.does else { continue };
            let configs = worker.dead_letter_topic.iter().flat_map(|topic| &topic.configs);
            names.extend(configs.map(|(name, _)| name.clone()));
        }

        let of_brokers = plan.servers.iter().flat_map(all_configs);
        let of_topics =
            plan.users.iter_mut().flat_map(UserPlan::topics_mut).flat_map(|topic| &topic.configs);
        names.extend(of_brokers.chain(of_topics.cloned()).map(|(name, _)| name));
    }
    names
}

fn with_effect() -> impl Iterator<Item = &'static ConfigDef> {
    BROKER_CONFIGS.iter().chain(TOPIC_CONFIGS).filter(|def| def.effect != ConfigEffect::Ignored)
}

#[test]
fn every_config_is_drawn_or_listed_with_a_reason() {
    let drawn = drawn();
    let listed: BTreeSet<&str> = NOT_DRAWN.iter().flat_map(|(_, names)| *names).copied().collect();

    // A topic config and its defaults in the broker's configs are one value for the machine.
    let mut missing: BTreeSet<&str> = with_effect().map(|def| def.name).collect();
    for def in with_effect() {
        let names = || def.synonyms.iter().map(|synonym| synonym.name).chain([def.name]);
        if names().any(|name| drawn.contains(name) || listed.contains(name)) {
            missing.retain(|name| names().all(|covered| covered != *name));
        }
    }
    assert!(
        missing.is_empty(),
        "draw these configs in tuning.rs, or list them with a reason: {missing:?}"
    );

    let is_outdated =
        |name: &&&str| drawn.contains(**name) || with_effect().all(|def| def.name != **name);
    let outdated: Vec<_> = listed.iter().filter(is_outdated).collect();
    assert!(outdated.is_empty(), "these configs are drawn, or have no effect: {outdated:?}");
}

#[test]
fn drawn_configs_are_valid_together() {
    for mut plan in plans().take(400) {
        for server in &plan.servers {
            assert_eq!(
                BrokerConfig::new(settings(&all_configs(server))).check(),
                [""; 0],
                "seed {}",
                plan.seed
            );
        }
        for (name, value) in
            plan.users.iter_mut().flat_map(UserPlan::topics_mut).flat_map(|topic| &topic.configs)
        {
            assert!(validate_topic(name, value).is_ok(), "{name}={value}");
        }
    }
}
