//! Checks of the paths in a cordon (KIP-1066), and what the controller must know of them: only this
//! broker knows its directories.

use quipu_base::caller::ReplyTo;
use quipu_base::config::AlterOp;
use quipu_base::config::cordon::{CORDONED_LOG_DIRS, cordons};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::cordon::{LOG_DIR_COUNT, STATIC_CORDON};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::wire::messages::{
    alter_configs as replacing, incremental_alter_configs as incremental,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Request as Api};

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
    let refused = match api {
        Api::IncrementalAlterConfigs(request) => {
            let responses = take_wrong_incremental(metadata, request);
            (!responses.is_empty()).then(|| {
                incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() }
                    .into()
            })
        }
        Api::AlterConfigs(request) => {
            let responses = take_wrong_replacing(metadata, request);
            (!responses.is_empty())
                .then(|| replacing::AlterConfigsResponse { responses, ..Default::default() }.into())
        }
        _ => None,
    };

    if let Some(refused) = refused {
        step.replies().amendments.entry(to).or_default().add_answered(refused);
    }
}

/// Returns why a client may not give a config of a resource this value, as far as cordons are
/// concerned.
fn wrong_cordon(
    metadata: &Metadata,
    resource: &str,
    name: &str,
    value: Option<&str>,
) -> Option<String> {
    match (name, value) {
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

/// Takes the resources with a wrong cordon out of a request, and returns their results.
fn take_wrong_incremental(
    metadata: &Metadata,
    request: &mut incremental::IncrementalAlterConfigsRequest,
) -> Vec<incremental::AlterConfigsResourceResponse> {
    let mut refused = Vec::new();
    request.resources.retain(|resource| {
        let why = resource.configs.iter().filter(|_| resource.resource_type == BROKER).find_map(
            |config| {
                let adds = matches!(
                    AlterOp::from_code(config.config_operation),
                    Some(AlterOp::Set | AlterOp::Append)
                );
                wrong_cordon(
                    metadata,
                    &resource.resource_name,
                    &config.name,
                    config.value.as_deref().filter(|_| adds),
                )
            },
        );
        let Some(why) = why else { return true };

        refused.push(incremental::AlterConfigsResourceResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            error_message: Some(why),
            resource_type: BROKER,
            resource_name: resource.resource_name.clone(),
        });
        false
    });

    refused
}

/// Does the same for a request that replaces all configs of its resources.
fn take_wrong_replacing(
    metadata: &Metadata,
    request: &mut replacing::AlterConfigsRequest,
) -> Vec<replacing::AlterConfigsResourceResponse> {
    let mut refused = Vec::new();
    request.resources.retain(|resource| {
        let why = resource.configs.iter().filter(|_| resource.resource_type == BROKER).find_map(
            |config| {
                wrong_cordon(
                    metadata,
                    &resource.resource_name,
                    &config.name,
                    config.value.as_deref(),
                )
            },
        );
        let Some(why) = why else { return true };

        refused.push(replacing::AlterConfigsResourceResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            error_message: Some(why),
            resource_type: BROKER,
            resource_name: resource.resource_name.clone(),
        });
        false
    });

    refused
}
