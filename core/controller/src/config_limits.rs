//! Limits on the resources that have configs. They hold for the state after a request, however many
//! resources it names.

use quipu_base::config::client_metrics::MAX_SUBSCRIPTIONS;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::resource_type::CLIENT_METRICS;

/// The most groups with configs. Configs outlive their group.
const MAX_GROUPS: usize = 100_000;
/// The most resources in one request, as many as Kafka's controller takes records.
const MAX_RESOURCES: usize = 10_000;
/// The most subscriptions in one request. Their patterns are compiled to check them.
const MAX_NAMED_SUBSCRIPTIONS: usize = 2 * MAX_SUBSCRIPTIONS;

/// Checks that a request with resources of these types takes a bounded time.
pub(crate) fn check_request(types: impl ExactSizeIterator<Item = i8>) -> Result<(), ApiError> {
    if types.len() <= MAX_RESOURCES
        && types.filter(|kind| *kind == CLIENT_METRICS).count() <= MAX_NAMED_SUBSCRIPTIONS
    {
        return Ok(());
    }

    let why = format!(
        "A request may alter {MAX_RESOURCES} resources, or {MAX_NAMED_SUBSCRIPTIONS} \
         subscriptions; send it in parts."
    );
    Err((ErrorCode::POLICY_VIOLATION, why))
}

/// The resources to which a request has given their first configs so far.
#[derive(Default)]
pub(crate) struct Added {
    groups: usize,
    subscriptions: usize,
}

impl Added {
    /// Counts the records for one resource, unless they take `before` beyond a limit.
    pub(crate) fn count(
        &mut self,
        before: &MetadataImage,
        records: &[MetadataRecord],
    ) -> Result<(), ApiError> {
        match records {
            [MetadataRecord::GroupConfigured { group, configs }]
                if !configs.is_empty() && !before.group_configs().contains_key(group) =>
            {
                let existing = before.group_configs().len();
                add(&mut self.groups, existing, MAX_GROUPS, "groups with configs")
            }
            [MetadataRecord::ClientMetricsConfigured { name, configs }]
                if !configs.is_empty() && !before.client_metrics().contains_key(name) =>
            {
                let existing = before.client_metrics().len();
                add(&mut self.subscriptions, existing, MAX_SUBSCRIPTIONS, "subscriptions")
            }
            _ => Ok(()),
        }
    }
}

fn add(added: &mut usize, existing: usize, most: usize, what: &str) -> Result<(), ApiError> {
    if existing + *added >= most {
        let why = format!("A cluster can have {most} {what}; delete some first.");
        return Err((ErrorCode::INVALID_REQUEST, why));
    }

    *added += 1;
    Ok(())
}
