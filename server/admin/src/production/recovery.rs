//! Checks that the cluster finds damage, replaces a lost broker, and can be restored.

use quipu_base::config::balancer::BalancerMode;
use quipu_base::config::remote::{DELETE_DELAY, UPLOAD_INTERVAL};
use quipu_base::config::topic_defaults::REPLICAS;
use quipu_base::health::code::Code;
use quipu_base::text::{duration, size};

use crate::production::facts::{Broker, Facts, NO_COPY};
use crate::production::finding::{Finding, Level, Remedy, named, or_passed};
use crate::production::replication::{alter_each, topics};

const SCRUB_INTERVAL: &str = "quipu.scrub.interval.ms";

pub(super) fn room_to_heal(facts: &Facts) -> Vec<Finding> {
    let idle = facts.balancer.filter(|mode| *mode != BalancerMode::On).map(|_| {
        let text = "the balancer is not on, so it does not replace the replicas of a lost broker";
        Finding::warning(text, Remedy::for_all_brokers("quipu.balancer=on"))
    });

    let total_room: i64 = facts.brokers.iter().map(room).sum();
    let lack = |broker: &Broker| broker.log_bytes - (total_room - room(broker));
    let fullest = facts.brokers.iter().max_by_key(|broker| lack(broker));

    let cramped = if facts.size() <= REPLICAS {
        let text =
            "no broker is spare, so a lost broker's replicas are missing until it is replaced";
        Some(Finding::warning(text, Remedy::add_broker()))
    } else {
        fullest.filter(|broker| lack(broker) > 0 && facts.unseen.is_empty()).map(|broker| {
            let text = format!(
                "broker {} has {} of replicas, and the others have room for {} below quipu.balancer.disk.percent",
                broker.id,
                size(broker.log_bytes),
                size(total_room - room(broker))
            );
            Finding::warning(text, Remedy::add_broker())
        })
    };

    or_passed(
        idle.into_iter().chain(cramped),
        "the other brokers have room for the replicas of any one",
    )
}

/// Returns the bytes with which healing may fill a broker.
fn room(broker: &Broker) -> i64 {
    let percent = broker.number("quipu.balancer.disk.percent").unwrap_or(80);

    (broker.free_bytes - broker.disk_bytes / 100 * (100 - percent)).max(0)
}

pub(super) fn scrub(facts: &Facts) -> Vec<Finding> {
    let interval_ms = |broker: &Broker| broker.number(SCRUB_INTERVAL).unwrap_or(0);
    let age_ms = |broker: &Broker| broker.status.as_ref()?.scrub_age_ms;
    let faster = || Remedy::for_all_brokers("quipu.scrub.bytes.per.second=BYTES");

    // Apache Kafka has no such config.
    let without =
        facts.brokers_where(|broker| broker.number(SCRUB_INTERVAL).is_none()).map(|ids| {
            let place = "on each of them, after its upgrade; see docs/guides/upgrading.md".into();
            let remedy = Remedy::Start { command: "quipu --version".into(), place };

            Finding::warning(format!("the release of {} has no scrubber", named(&ids)), remedy)
        });

    let off = facts.brokers_where(|broker| broker.number(SCRUB_INTERVAL) == Some(0)).map(|ids| {
        let text = format!(
            "nothing scrubs {}, so damage stays unnoticed until all replicas have it",
            named(&ids)
        );
        Finding::failed(text, Remedy::restart(&ids, &[&format!("{SCRUB_INTERVAL}=604800000")]))
    });

    let is_new = |broker: &Broker| interval_ms(broker) > 0 && age_ms(broker).is_none();
    let never = facts.brokers_where(is_new).map(|ids| {
        let text = format!(
            "no scrub has ended yet on {}. The first begins a minute after a start; if it takes days, raise its rate",
            named(&ids)
        );
        Finding::warning(text, faster())
    });

    let is_late =
        |it: &Broker| interval_ms(it) > 0 && age_ms(it) > Some(interval_ms(it).saturating_mul(2));
    let oldest = duration(facts.brokers.iter().filter_map(age_ms).max().unwrap_or(0));
    let late = facts.brokers_where(is_late).map(|ids| {
        let text = format!(
            "the last scrub of {} ended up to {oldest} ago, more than twice {SCRUB_INTERVAL}",
            named(&ids)
        );
        Finding::failed(text, faster())
    });

    let all = [without, off, never, late].into_iter().flatten();
    or_passed(all, &format!("every broker has read all its replicas in the last {oldest}"))
}

pub(super) fn restore_point(facts: &Facts) -> Vec<Finding> {
    let interval = format!("{UPLOAD_INTERVAL}=60000");
    let all = facts.brokers_where(|_| true).unwrap_or_default();
    let statuses = || facts.brokers.iter().filter_map(|broker| broker.status.as_ref());
    let look = || Remedy::Run("quipu cluster health".into());

    let lacks = |config| facts.brokers.iter().all(|broker| broker.config(config).is_empty());
    let none =
        "so the cluster cannot be restored after the loss of all disks or the deletion of a topic";
    let is_late = statuses().any(|it| it.has(|problem| problem.code() == Code::RestorePointOld));

    let age = match statuses().filter_map(|status| status.restore_point_age_ms).max() {
        Some(age_ms) if is_late => Finding::failed(
            format!("the restore point is {} old: uploads are late", duration(age_ms)),
            look(),
        ),
        Some(age_ms) => Finding::passed(format!("the restore point is {} old", duration(age_ms))),
        None if lacks("quipu.remote.storage.url") => Finding::warning(
            format!("there is no bucket, {none}"),
            Remedy::restart(&all, &["quipu.remote.storage.url=s3://BUCKET/PREFIX"]),
        ),
        None if facts.brokers.iter().all(|it| it.number(UPLOAD_INTERVAL) < Some(0)) => {
            Finding::warning(
                format!("only old records of tiered topics go to the bucket, {none}"),
                Remedy::restart(&all, &[&interval]),
            )
        }
        None => Finding::warning("the first copies in the bucket are not complete yet", look()),
    };

    let no_delay = statuses().any(|status| status.delete_delay_ms == Some(0)).then(|| {
        let text =
            "deleted records leave the bucket at once, so a deleted topic cannot be restored";
        Finding::warning(text, Remedy::restart(&all, &[&format!("{DELETE_DELAY}=86400000")]))
    });

    let uncopied = facts.topics_where(|topic| topic.is_on(NO_COPY)).map(|names| Finding {
        level: Level::Warning,
        text: format!("a restore lacks the new records of {}: {NO_COPY} is true", topics(&names)),
        remedies: alter_each(&names, &format!("{NO_COPY}=false")),
    });

    [age].into_iter().chain(no_delay).chain(uncopied).collect()
}
