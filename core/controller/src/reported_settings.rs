//! The active controller records the settings of brokers, and refuses a new one that protects less
//! than the cluster.

use quipu_base::config::topic_defaults::Safer;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::broker_registration::RegistrationRequest;
use quipu_metadata::cluster::broker_settings::BrokerSettings;
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_metadata::cluster::elect_leaders::{elect_leaderless, settle_eligible};
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::{ConfigOwner, MetadataRecord};
use quipu_metadata::cluster::remembered_settings::CopiesWouldEnd;
use quipu_protocol::ids::BrokerId;
use quipu_step::peer::known_peers::MAX_REMEMBERED;
use quipu_step::step_context::StepContext;

use crate::decide::{decide, is_registered_run};
use crate::{ActiveController, activation};

/// Why a broker is not registered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JoinRefusal {
    #[error("The controller has not received the settings of this broker yet.")]
    NotReported,
    #[error("The restored broker has not registered yet.")]
    RestoredIsAbsent,
    #[error(
        "This broker would protect less than the cluster: {}. Start it with the config file of the \
         other brokers.",
        .0.join("; ")
    )]
    ProtectsLess(Vec<String>),
    #[error("{0}.")]
    CopiesWouldEnd(#[from] CopiesWouldEnd),
}

/// Handles the settings of a broker. Those of a new run wait for its registration.
pub(crate) fn reported(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    settings: BrokerSettings,
) {
    if is_registered_run(metadata, from, run.0) {
        let records = Vec::from_iter(change(metadata.draft(), from, Some(settings)));
        decide(metadata, controller, step, records);
    } else if let Some(active) = &mut controller.active {
        if active.offered_settings.len() >= MAX_REMEMBERED {
            active.offered_settings.clear();
        }
        active.offered_settings.insert(from, (run.0, settings));
    }
}

/// Checks the settings of a broker that asks to be registered. Returns the record for them, if they
/// have changed.
pub(crate) fn admit(
    metadata: &Metadata,
    controller: &ActiveController,
    request: &RegistrationRequest,
) -> Result<Option<MetadataRecord>, JoinRefusal> {
    let image = metadata.draft();
    let broker = request.broker;
    if request.endpoints.is_empty() {
        return Ok(change(image, broker, None));
    }

    let offered = controller.active.as_ref().and_then(|it| it.offered_settings.get(&broker));
    let offered = offered.filter(|(run, _)| *run == request.incarnation).map(|(_, it)| it.clone());

    if let Some(settings) = &offered {
        image.check_copies_go_on(broker, settings)?;
    }

    // The first voters form the cluster together, and a known directory may be in a rolling change.
    let known = image.brokers().get(&broker);
    let is_member = image.voters().get(&broker) == Some(&request.directory)
        || known.is_some_and(|it| it.directory.is_none_or(|own| own == request.directory));
    if is_member || image.safeguards().settings.is_empty() {
        return Ok(offered.and_then(|settings| change(image, broker, Some(settings))));
    }

    let offered = offered.ok_or(JoinRefusal::NotReported)?;
    let earlier = image.safeguards().settings.of(broker).map(|it| beyond_others(image, broker, it));
    let settings = BrokerSettings { inherits: true, ..offered.remembering(earlier.as_ref()) };
    if image
        .safeguards()
        .settings
        .groups()
        .all(|(it, all)| it.listeners.is_empty() && !all.contains(&broker))
    {
        return Err(JoinRefusal::RestoredIsAbsent);
    }

    let weaknesses = weaknesses(image, broker, &settings);
    if !weaknesses.is_empty() {
        return Err(JoinRefusal::ProtectsLess(weaknesses));
    }

    Ok(Some(MetadataRecord::SettingsReported(broker, Some(settings.into()))))
}

/// Returns a joining broker's earlier settings without the defaults that another broker exceeds. It
/// inherits those: remembering one would get it refused for a line that it no longer has.
fn beyond_others(
    image: &MetadataImage,
    broker: BrokerId,
    earlier: &BrokerSettings,
) -> BrokerSettings {
    let cluster = &image.safeguards().settings;
    let mut kept = earlier.clone();

    for (other, _) in cluster.groups().filter(|(_, all)| all.iter().any(|id| *id != broker)) {
        kept.defaults.retain(|name, own| {
            let theirs = Safer::of(name).zip(cluster.value(other, name));
            theirs.is_none_or(|(rule, theirs)| rule.choose(own, &theirs) == *own)
        });
    }
    kept
}

/// Returns the record for the settings of a standalone broker, if they have changed. The first one is
/// written only for a manifest, or if there is something to remember.
pub(crate) fn of_standalone(metadata: &Metadata) -> Option<MetadataRecord> {
    let cluster = &metadata.draft().safeguards().settings;
    let own = BrokerSettings::new(metadata.config(), metadata.endpoints());

    let is_needed = !cluster.is_empty() || own.remote_storage.is_some() || own.is_memorable();
    change(metadata.draft(), metadata.me(), Some(own)).filter(|_| is_needed)
}

/// Follows a committed change of the cluster's defaults, such as a lower `min.insync.replicas`.
pub(crate) fn defaults_changed(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let Some(active) = controller.active.as_mut().filter(|_| !metadata.has_ended()) else { return };
    let config = activation::common_config(metadata, metadata.draft());
    if config == active.config {
        return;
    }

    active.config = config;
    let settled = settle_eligible(&controller.view(metadata));
    decide(metadata, controller, step, settled);

    let elected = elect_leaderless(&controller.view(metadata), MAX_PARTITIONS);
    decide(metadata, controller, step, elected);
}

/// Describes where settings protect less than those of the most similar other broker.
fn weaknesses(image: &MetadataImage, broker: BrokerId, settings: &BrokerSettings) -> Vec<String> {
    let cluster = &image.safeguards().settings;
    let dynamic = image.dynamic_configs(ConfigOwner::Cluster);
    let has_topics = image.topics().next().is_some();

    let others = cluster.groups().filter(|(_, brokers)| brokers.iter().any(|id| *id != broker));
    let compared = others.map(|(other, _)| {
        let theirs = |name: &str| {
            cluster.value(other, name).filter(|_| has_topics && !dynamic.contains_key(name))
        };
        [settings.weaker_than(other), settings.shorter_than(theirs)].concat()
    });
    compared.min_by_key(Vec::len).unwrap_or_default()
}

fn change(
    image: &MetadataImage,
    broker: BrokerId,
    settings: Option<BrokerSettings>,
) -> Option<MetadataRecord> {
    let earlier = image.safeguards().settings.of(broker);
    let settings = settings.map(|it| image.settings_to_record(broker, it));

    let is_news = settings.as_ref() != earlier;
    is_news.then(|| MetadataRecord::SettingsReported(broker, settings.map(Box::new)))
}
