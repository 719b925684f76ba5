//! Properties of the broker configs that have no effect here, as in Kafka 4.4: which of them can be
//! altered while a broker runs, and which of them it does not show. For configs with effect, the
//! config tables contain this.

use super::definition::{ConfigDef, ConfigEffect};

/// Configs without effect that Kafka alters while a broker runs (`DynamicBrokerConfig`). They are
/// accepted so that scripts which tune them keep working. Configs that protect something are not
/// among them, because accepting one would not make anything safer.
const ALTERED: &[&str] = &[
    "background.threads",
    "compression.lz4.level",
    "follower.fetch.last.tiered.offset.enable",
    "group.coordinator.cached.buffer.max.bytes",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.threads",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.index.size.max.bytes",
    "log.preallocate",
    "log.segment.delete.delay.ms",
    "metric.reporters",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.fetch.max.bytes.per.second",
    "remote.log.manager.follower.thread.pool.size",
    "sasl.kerberos.min.time.before.relogin",
    "share.coordinator.cached.buffer.max.bytes",
    "transaction.partition.verification.enable",
];

/// Configs that Kafka 4.4 does not show or no longer has. They are shown only if they are set.
const UNSHOWN: &[&str] = &[
    "auto.include.jmx.reporter",
    "broker.id.generation.enable",
    "control.plane.listener.name",
    "controlled.shutdown.max.retries",
    "controlled.shutdown.retry.backoff.ms",
    "controller.performance.always.log.threshold.ms",
    "controller.performance.sample.period.ms",
    "group.consumer.assignor.offload.enable",
    "group.consumer.regex.refresh.interval.ms",
    "group.share.assignor.offload.enable",
    "group.share.dlq.manager.class.name",
    "group.share.enable",
    "group.share.initialize.retry.interval.ms",
    "group.share.persister.class.name",
    "group.streams.assignor.offload.enable",
    "group.streams.max.warmup.replicas",
    "group.streams.min.task.offset.interval.ms",
    "group.streams.num.warmup.replicas",
    "inter.broker.protocol.version",
    "internal.metadata.delete.delay.millis",
    "internal.metadata.log.segment.bytes",
    "internal.metadata.max.batch.size.in.bytes",
    "log.initial.task.delay.ms",
    "log.message.downconversion.enable",
    "log.message.format.version",
    "log.message.timestamp.difference.max.ms",
    "offsets.commit.required.acks",
    "password.encoder.cipher.algorithm",
    "password.encoder.iterations",
    "password.encoder.key.length",
    "password.encoder.keyfactory.algorithm",
    "password.encoder.old.secret",
    "password.encoder.secret",
    "remote.log.index.file.cache.ttl.ms",
    "remote.log.manager.task.retry.backoff.max.ms",
    "remote.log.manager.task.retry.backoff.ms",
    "remote.log.manager.task.retry.jitter",
    "reserved.broker.max.id",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
    "sasl.oauthbearer.header.urlencode",
    "server.max.startup.time.ms",
    "share.coordinator.cold.partition.snapshot.interval.ms",
    "share.coordinator.state.topic.prune.interval.ms",
    "unclean.leader.election.interval.ms",
    "unstable.api.versions.enable",
    "unstable.feature.versions.enable",
];

/// Returns true if a config can be altered while a broker runs.
pub(super) fn is_alterable(def: &ConfigDef) -> bool {
    match def.effect {
        ConfigEffect::Live => true,
        ConfigEffect::AtStart => false,
        ConfigEffect::Ignored => ALTERED.contains(&def.name),
    }
}

/// Returns true if a config is shown even if it is not set.
pub(super) fn is_shown(def: &ConfigDef) -> bool {
    !def.hidden && !UNSHOWN.contains(&def.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::broker_table::broker_def;

    #[test]
    fn every_name_is_one_of_a_config_without_effect_in_order() {
        for list in [ALTERED, UNSHOWN] {
            assert!(list.windows(2).all(|two| two[0] < two[1]));
            for name in list {
                assert!(
                    broker_def(name).is_none_or(|def| def.effect == ConfigEffect::Ignored),
                    "{name}"
                );
            }
        }
    }
}
