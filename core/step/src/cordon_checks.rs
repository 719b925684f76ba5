//! Checks of the paths in a cordon (KIP-1066), and what the controller must know of them: only this
//! broker knows its directories.

use quipu_base::caller::ReplyTo;
use quipu_base::config::AlterOp;
use quipu_base::config::cordon::{CORDONED_LOG_DIRS, cordons};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::cordon::{LOG_DIR_COUNT, STATIC_CORDON};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Request as Api};

use crate::authorization::request_parts;
use crate::config_requests::{self, AlteredConfig, AlteredResource};
use crate::step_context::StepContext;

/// Returns the configs that this broker reports about itself.
pub fn reported(metadata: &Metadata) -> [(&'static str, Option<String>); 2] {
    let settings = metadata.config().settings();
    let stored = metadata.draft().config_of(metadata.me(), CORDONED_LOG_DIRS);
    let dirs = settings.dirs_to_cordon(stored.unwrap_or_default());
    let is_cordoned = cordons(settings.static_cordon(), settings.log_dirs().len());

    [
        (LOG_DIR_COUNT, (dirs > 1).then(|| dirs.to_string())),
        (STATIC_CORDON, is_cordoned.then(|| "true".into())),
    ]
}

/// Returns the records with which a single broker stores them, if they have changed.
pub fn own_reports(metadata: &Metadata) -> Vec<MetadataRecord> {
    let record = |(name, value)| metadata.draft().record_reported(metadata.me(), name, value);

    reported(metadata).into_iter().filter_map(record).collect()
}

/// Refuses the resources of a request whose cordon is wrong, before the rest goes to the active
/// controller (Kafka: `ConfigAdminManager.preprocess`).
pub fn refuse_wrong_cordons(
    metadata: &Metadata,
    step: &mut StepContext,
    to: ReplyTo,
    api: &mut Api,
) {
    if !matches!(api, Api::AlterConfigs(_) | Api::IncrementalAlterConfigs(_)) {
        return;
    }

    let mut refused = Vec::new();
    let mut is_refused = Vec::new();
    for AlteredResource { kind, name, configs } in config_requests::resources(api) {
        let mut of_broker = configs.iter().filter(|_| kind == BROKER);
        let why = of_broker.find_map(|config| wrong_cordon(metadata, name, config));

        is_refused.push(why.is_some());
        refused.extend(why.map(|why| (kind, name.into(), Err((ErrorCode::INVALID_REQUEST, why)))));
    }

    if !refused.is_empty() {
        let mut is_refused = is_refused.into_iter();
        request_parts::take(api, &mut |_| is_refused.next() == Some(true));

        let response = config_requests::response(api.key(), refused);
        step.replies().amendments.entry(to).or_default().add_answered(response);
    }
}

/// Returns why a client may not give a config of a resource this value, as far as cordons are
/// concerned.
fn wrong_cordon(metadata: &Metadata, resource: &str, config: &AlteredConfig) -> Option<String> {
    let name = config.name;
    let added = config.value.filter(|_| matches!(config.op, Ok(AlterOp::Set | AlterOp::Append)));

    match (name, added) {
        (STATIC_CORDON | LOG_DIR_COUNT, _) => {
            Some(format!("{name} cannot be altered; alter {CORDONED_LOG_DIRS}"))
        }
        (CORDONED_LOG_DIRS, Some(_)) if resource.is_empty() => Some(format!(
            "Cannot update these configs at default cluster level, broker id must be specified: \
             [{name}]"
        )),
        (CORDONED_LOG_DIRS, Some(value)) if resource.parse() == Ok(metadata.me().0) => {
            metadata.config().settings().check_cordon(value).err().map(|why| why.to_string())
        }
        _ => None,
    }
}
