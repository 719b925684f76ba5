//! The configs of groups, and their history. Kafka has no request for that, so it is a config that
//! must be asked for by name.

use crate::broker::cluster::Cluster;
use crate::cluster::api_error::ApiError;
use crate::cluster::image::Configs;
use crate::cluster::records::MetadataRecord;
use crate::config::{AlterOp, Kind, Source};
use crate::group::{Groups, HISTORY};
use crate::wire::ErrorCode;
use crate::wire::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult,
};

/// The most groups with configs, and the longest id of one. Configs outlive their group.
const MAX_GROUPS: usize = 100_000;
const MAX_ID_BYTES: usize = 1_000;

impl Cluster {
    pub(super) fn describe_group_configs(
        &self,
        groups: &Groups,
        asked: &DescribeConfigsResource,
    ) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
        let id = &asked.resource_name;
        let own = self.image().group_configs().get(id);
        let entry = |name: &str, value, kind: Kind| DescribeConfigsResourceResult {
            name: name.into(),
            value: Some(value),
            read_only: name == HISTORY,
            config_source: if own.is_some_and(|own| own.contains_key(name)) {
                Source::Group
            } else {
                Source::Default
            }
            .code(),
            config_type: kind.code(),
            documentation: None,
            ..Default::default()
        };
        let config = &self.config.groups.consumer;
        let mut all: Vec<_> = config
            .defs
            .iter()
            .map(|(name, def)| entry(name, config.text(own, name).to_owned(), def.kind()))
            .collect();
        if asked.configuration_keys.iter().flatten().any(|name| name == HISTORY) {
            let events = groups
                .history(id)
                .map_err(|code| (code, "Only the coordinator has the history.".into()))?;
            all.push(entry(
                HISTORY,
                events.iter().map(|(at, event)| format!("{} {event}\n", at.0)).collect(),
                Kind::String,
            ));
        }
        Ok(all)
    }

    pub(super) fn alter_group_configs(
        &self,
        group: &str,
        alterations: Vec<(String, AlterOp, Option<String>)>,
        replace: bool,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        self.check_consumer_groups()?;
        let all = self.controller.draft().group_configs();
        if !(1..=MAX_ID_BYTES).contains(&group.len())
            || all.len() >= MAX_GROUPS && !all.contains_key(group)
        {
            return Err((
                ErrorCode::INVALID_REQUEST,
                format!(
                    "{MAX_GROUPS} groups can have configs, with ids of 1 to {MAX_ID_BYTES} bytes."
                ),
            ));
        }
        let mut configs: Configs = all.get(group).filter(|_| !replace).cloned().unwrap_or_default();
        for (name, op, value) in alterations {
            match (op, value) {
                (AlterOp::Delete, _) => configs.remove(&name),
                (AlterOp::Set, Some(value)) => {
                    let value = self
                        .config
                        .groups
                        .consumer
                        .check(&name, &value)
                        .map_err(|why| (ErrorCode::INVALID_CONFIG, why.to_string()))?;
                    configs.insert(name, value)
                }
                _ => {
                    return Err((
                        ErrorCode::INVALID_CONFIG,
                        "A group's config can only be set or deleted.".into(),
                    ));
                }
            };
        }
        Ok(vec![MetadataRecord::GroupConfigured { group: group.into(), configs }])
    }
}
