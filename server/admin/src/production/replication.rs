//! Checks that acknowledged records are on several disks, in several racks.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::topic_defaults::{DEFAULT_FACTOR, IN_SYNC, REPLICAS};
use quipu_base::health::finding::MIN_INSYNC;
use quipu_base::text::counted;
use quipu_base::topic_names::{GROUP_OFFSETS, SHARE_STATE, TRANSACTION_STATE};

use crate::production::facts::{Broker, Facts, Topic, UNCLEAN};
use crate::production::finding::{Finding, Level, Remedy, named, or_passed};

/// The settings with which internal topics get their replicas, and those that a write waits for.
const INTERNAL_FACTORS: [(&str, &str); 3] = [
    (GROUP_OFFSETS, "offsets.topic.replication.factor"),
    (TRANSACTION_STATE, "transaction.state.log.replication.factor"),
    (SHARE_STATE, "share.coordinator.state.topic.replication.factor"),
];
const INTERNAL_MINIMUMS: [(&str, &str); 2] = [
    (TRANSACTION_STATE, "transaction.state.log.min.isr"),
    (SHARE_STATE, "share.coordinator.state.topic.min.isr"),
];
/// The most topics that a finding names.
const NAMED: usize = 10;

pub(super) fn voters(facts: &Facts) -> Vec<Finding> {
    let Some(voters) = &facts.voters else {
        let text = "the cluster does not name the voters of its metadata quorum";
        return vec![Finding::warning(text, Remedy::Run("quipu cluster health".into()))];
    };

    let count = counted(voters.len(), "voter");
    if voters.len() >= REPLICAS {
        return vec![Finding::passed(format!("the metadata quorum has {count}"))];
    }

    let remedy = match facts.brokers.iter().find(|broker| !voters.contains(&broker.id)) {
        Some(broker) => Remedy::Run(format!("quipu cluster add-voter {}", broker.id)),
        None => Remedy::Start {
            command: "quipu serve --voters 1@HOST1:9192,2@HOST2:9192,3@HOST3:9192".into(),
            place: "on three machines; see docs/guides/operating.md".into(),
        },
    };
    let text =
        format!("the metadata quorum has {count}, so the loss of one disk stops the cluster");
    vec![Finding::failed(text, remedy)]
}

pub(super) fn factors(facts: &Facts) -> Vec<Finding> {
    let brokers = (facts.size() < REPLICAS).then(|| {
        let text =
            format!("three replicas need three brokers, and the cluster has {}", facts.size());
        Finding::failed(text, Remedy::add_broker())
    });

    let default = is_below(facts, DEFAULT_FACTOR, REPLICAS).map(|ids| {
        Finding::failed(
            format!("new topics get fewer than three replicas: default.replication.factor is lower on {}", named(&ids)),
            Remedy::for_all_brokers("default.replication.factor=3"),
        )
    });

    let topics = facts.topics_where(|topic| topic.factor() < REPLICAS).map(|names| {
        let flags: String =
            names.iter().take(NAMED).map(|name| format!(" --topic {name}")).collect();

        Finding::failed(
            format!("fewer than three replicas hold {}", topics(&names)),
            Remedy::Run(format!("quipu cluster reassign{flags} --replication-factor 3 --wait")),
        )
    });

    let internal = of_future_topics(facts, &INTERNAL_FACTORS, REPLICAS);
    let all = [brokers, default, topics].into_iter().flatten().chain(internal);
    or_passed(all, "all topics, and new ones, have at least three replicas")
}

pub(super) fn min_insync(facts: &Facts) -> Vec<Finding> {
    let setting = format!("{MIN_INSYNC}={IN_SYNC}");

    let default = is_below(facts, MIN_INSYNC, IN_SYNC).map(|ids| {
        let text = format!(
            "{MIN_INSYNC} is 1 on {}, so a record that only one disk has can be acknowledged",
            named(&ids)
        );
        Finding::failed(text, Remedy::for_all_brokers(&setting))
    });

    let is_low = |topic: &Topic| {
        topic.own.contains_key(MIN_INSYNC) && topic.min_insync.is_some_and(|it| it < IN_SYNC)
    };
    let low = facts.topics_where(is_low).map(|names| Finding {
        level: Level::Failed,
        text: format!("{MIN_INSYNC} is set to 1 for {}", topics(&names)),
        remedies: alter_each(&names, &setting),
    });

    let is_high =
        |topic: &Topic| topic.factor() >= REPLICAS && topic.min_insync >= Some(topic.factor());
    let high = facts.topics_where(is_high).map(|names| Finding {
        level: Level::Warning,
        text: format!(
            "the restart of one broker stops the writes to {}, since all replicas must be in sync",
            topics(&names)
        ),
        remedies: alter_each(&names, &setting),
    });

    let internal = of_future_topics(facts, &INTERNAL_MINIMUMS, IN_SYNC);
    or_passed(
        [default, low, high].into_iter().flatten().chain(internal),
        "acks=all waits for at least two replicas",
    )
}

pub(super) fn durability(facts: &Facts) -> Vec<Finding> {
    let unsynced = facts.brokers_where(|it| it.config("quipu.durability") == "none").map(|ids| {
        let text =
            format!("quipu.durability is none on {}, so a power loss loses records", named(&ids));
        Finding::failed(text, Remedy::restart(&ids, &["quipu.durability=synced"]))
    });

    let setting = format!("{UNCLEAN}=false");
    let risk = "a replica that lacks acknowledged records may become the leader";
    let default = facts.brokers_where(|broker| broker.is_on(UNCLEAN)).map(|ids| {
        let text = format!("{UNCLEAN} is true on {}, so {risk}", named(&ids));
        Finding::failed(text, Remedy::for_all_brokers(&setting))
    });

    let chosen = facts.topics_where(|topic| topic.is_on(UNCLEAN)).map(|names| Finding {
        level: Level::Warning,
        text: format!("{UNCLEAN} is true for {}, so {risk}", topics(&names)),
        remedies: alter_each(&names, &setting),
    });

    let all = [unsynced, default, chosen].into_iter().flatten();
    or_passed(all, "no setting allows the loss of acknowledged records")
}

pub(super) fn racks(facts: &Facts) -> Vec<Finding> {
    let set_rack = |ids: &[i32]| Remedy::restart(ids, &["broker.rack=ZONE"]);
    if let Some(ids) = facts.brokers_where(|broker| broker.rack.is_none()) {
        let text = format!(
            "broker.rack is not set on {}, so all replicas of a partition may be in one zone",
            named(&ids)
        );
        return vec![Finding::warning(text, set_rack(&ids))];
    }

    let rack_of = BTreeMap::from_iter(facts.brokers.iter().map(|it| (it.id, &it.rack)));
    let racks = BTreeSet::from_iter(rack_of.values()).len();
    if racks + facts.unseen.len() < REPLICAS {
        let text = format!(
            "the brokers are in {}; with fewer than three, the loss of one can stop writes",
            counted(racks, "rack")
        );
        return vec![Finding::warning(text, Remedy::add_broker())];
    }

    // The rack of a dedicated controller, or of a broker that is down, is not known.
    let has_crowded_rack = |ids: &[i32]| {
        let known = || ids.iter().filter_map(|id| rack_of.get(id));
        known().any(|rack| known().filter(|other| *other == rack).count() * 2 > ids.len().max(2))
    };

    let voters =
        facts.voters.as_deref().filter(|voters| has_crowded_rack(voters)).map(|_| Finding {
            level: Level::Warning,
            text: "most voters are in one rack, so its loss stops the metadata quorum".into(),
            remedies: ["add-voter", "remove-voter"]
                .map(|it| Remedy::Run(format!("quipu cluster {it} ID")))
                .into(),
        });

    let is_crowded = |topic: &Topic| topic.replicas.iter().any(|ids| has_crowded_rack(ids));
    let replicas = facts.topics_where(is_crowded).map(|names| {
        let text = format!("one rack has most replicas of a partition in {}", topics(&names));
        Finding::warning(text, Remedy::Run("quipu cluster balance --apply".into()))
    });

    or_passed(
        voters.into_iter().chain(replicas),
        &format!("replicas are spread over {racks} racks"),
    )
}

/// Finds the settings that are too low for internal topics which do not exist yet.
fn of_future_topics(facts: &Facts, settings: &[(&str, &str)], least: usize) -> Vec<Finding> {
    let future =
        settings.iter().filter(|(topic, _)| facts.topics.iter().all(|it| it.name != *topic));

    let findings = future.filter_map(|(topic, config)| {
        let ids = is_below(facts, config, least)?;
        let text = format!(
            "{config} is below {least} on {}, and {topic} will be created with it",
            named(&ids)
        );

        Some(Finding::failed(text, Remedy::restart(&ids, &[&format!("{config}={least}")])))
    });
    findings.collect()
}

/// Returns the brokers on which a number of replicas is too low. In a cluster that is too small, the
/// defaults are lower too, and only a further broker helps.
fn is_below(facts: &Facts, config: &str, least: usize) -> Option<Vec<i32>> {
    let is_low = |broker: &Broker| broker.number(config).is_some_and(|it| it < least as i64);

    facts.brokers_where(is_low).filter(|_| facts.size() >= REPLICAS)
}

pub(super) fn alter_each(names: &[&str], setting: &str) -> Vec<Remedy> {
    let alter = |name| Remedy::Run(format!("quipu topic alter {name} --config {setting}"));

    names.iter().take(NAMED).map(alter).collect()
}

/// Names the first topics: `the topic a`, `the topics a, b and 3 more`.
pub(super) fn topics(names: &[&str]) -> String {
    let first = names[..names.len().min(NAMED)].join(", ");

    match names.len() {
        1 => format!("the topic {first}"),
        ..=NAMED => format!("the topics {first}"),
        count => format!("the topics {first} and {} more, which the next run names", count - NAMED),
    }
}
