//! Requests that alter this broker's log levels (KIP-412; Kafka: `RuntimeLoggerManager`). The levels
//! are not stored, and changing them needs no controller.

use quipu_base::config::AlterOp;
use quipu_base::config::log_levels::{LogLevelError, LogLevels};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::resource_type::BROKER_LOGGER;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::config_requests;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;

/// Takes the loggers out of a request, and alters them. Returns their results, if it has any.
pub(crate) fn alter_loggers(
    metadata: &Metadata,
    log_levels: &mut LogLevels,
    step: &mut StepContext,
    request: &mut IncrementalAlterConfigsRequest,
) -> Option<Response> {
    let before = log_levels.clone();
    let mut outcomes = Vec::new();

    for resource in request.resources.extract_if(.., |asked| asked.resource_type == BROKER_LOGGER) {
        let result = altered(metadata, log_levels, &resource).map(|levels| {
            if !request.validate_only {
                *log_levels = levels;
            }
        });

        outcomes.push((BROKER_LOGGER, resource.resource_name, result));
    }

    if *log_levels != before {
        step.emit(Effect::LogLevels(log_levels.clone()));
    }
    (!outcomes.is_empty())
        .then(|| config_requests::response(ApiKey::IncrementalAlterConfigs, outcomes))
}

/// Checks that a request about loggers names this broker.
pub(crate) fn check_broker(metadata: &Metadata, name: &str) -> Result<(), ApiError> {
    if name.parse() == Ok(metadata.me().0) {
        return Ok(());
    }

    let why = format!(
        "Unexpected broker id, expected {}, but received '{}'; only a broker itself knows its \
         loggers",
        metadata.me(),
        quoted(name)
    );
    Err((ErrorCode::INVALID_REQUEST, why))
}

/// Returns the levels after all alterations of a resource.
fn altered(
    metadata: &Metadata,
    log_levels: &LogLevels,
    resource: &AlterConfigsResource,
) -> Result<LogLevels, ApiError> {
    check_broker(metadata, &resource.resource_name)?;
    let mut levels = log_levels.clone();

    for config in &resource.configs {
        let op = AlterOp::from_code(config.config_operation).ok_or(LogLevelError::Operation);
        op.and_then(|op| levels.alter(&config.name, op, config.value.as_deref()))
            .map_err(refusal)?;
    }
    Ok(levels)
}

/// Returns the error with the code that Kafka has for it.
fn refusal(error: LogLevelError) -> ApiError {
    let code = match error {
        LogLevelError::UnknownLogger(_) | LogLevelError::UnknownLevel(_) => {
            ErrorCode::INVALID_CONFIG
        }
        LogLevelError::RootDeleted | LogLevelError::Operation => ErrorCode::INVALID_REQUEST,
    };

    (code, error.to_string())
}
