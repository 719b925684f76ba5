//! The flags with which `quipu acl` and `kafka-acls` name ACLs.

use clap::{Args, ValueEnum};
use quipu_base::security::acl::Operation::{self, *};
use quipu_base::security::acl::ResourceType::{self, *};
use quipu_base::security::acl::{ANY, CLUSTER, Permission, WILDCARD};
use quipu_protocol::wire::messages::create_acls::AclCreation;
use quipu_protocol::wire::messages::delete_acls::DeleteAclsFilter;

use crate::error::ArgumentError;
use crate::warning::without_effect;

// No doc comment: clap would show it as the description of each command.
#[derive(Args, Debug)]
pub(crate) struct AclFlags {
    /// A user to allow, as NAME or User:NAME; * for all
    #[arg(long, visible_alias = "allow", value_name = "USER", value_parser = principal)]
    allow_principal: Vec<String>,
    /// A user to deny
    #[arg(long, visible_alias = "deny", value_name = "USER", value_parser = principal)]
    deny_principal: Vec<String>,
    /// An address or network from which they are allowed
    #[arg(long, value_name = "IP[/BITS]", default_value = WILDCARD, requires = "allow_principal")]
    allow_host: Vec<String>,
    /// An address or network from which they are denied
    #[arg(long, value_name = "IP[/BITS]", default_value = WILDCARD, requires = "deny_principal")]
    deny_host: Vec<String>,
    /// Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs and so on
    /// [default: All]
    #[arg(long, value_delimiter = ',', value_parser = operation)]
    operation: Vec<Operation>,
    /// The operations that a producer needs
    #[arg(long, requires = "topic", conflicts_with_all = ["operation", "deny_principal"])]
    producer: bool,
    /// With --producer, also IdempotentWrite on the cluster, which only Kafka before 2.8 needs
    #[arg(long, requires = "producer")]
    idempotent: bool,
    /// The operations that a consumer needs
    #[arg(
        long,
        requires_all = ["topic", "group"],
        conflicts_with_all = ["operation", "deny_principal"]
    )]
    consumer: bool,
    /// A topic; * for all
    #[arg(long)]
    topic: Vec<String>,
    /// A consumer group; * for all
    #[arg(long)]
    group: Vec<String>,
    /// A transactional id; * for all
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster
    #[arg(long, num_args = 0..=1, default_missing_value = CLUSTER, value_name = CLUSTER)]
    cluster: Option<String>,
    /// A delegation token
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// The owner of delegation tokens, as User:NAME
    #[arg(long, value_name = "USER")]
    user_principal: Vec<String>,
    /// How the names of the resources are meant
    #[arg(
        long,
        visible_alias = "pattern",
        value_name = "TYPE",
        default_value = "literal",
        ignore_case = true
    )]
    resource_pattern_type: Pattern,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Pattern {
    /// Whole names
    Literal = 3,
    /// Beginnings of names
    Prefixed = 4,
    /// To list or remove: both
    Any = 1,
    /// To list or remove: all ACLs that apply to the name
    Match = 2,
}

pub(crate) fn principal(text: &str) -> Result<String, ArgumentError> {
    match text.trim() {
        "" => Err(ArgumentError::EmptyPrincipal),
        typed if typed.contains(':') => Ok(typed.into()),
        name => Ok(format!("User:{name}")),
    }
}

fn operation(text: &str) -> Result<Operation, ArgumentError> {
    let is_it = |known: &Operation| {
        format!("{known:?}").eq_ignore_ascii_case(&text.trim().replace(['_', '-'], ""))
    };
    Operation::VALUES
        .iter()
        .copied()
        .find(is_it)
        .ok_or(ArgumentError::UnknownOperation { known: Operation::VALUES })
}

fn operations_of(resource: ResourceType) -> &'static [Operation] {
    match resource {
        Topic => {
            &[All, Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
        }
        Group => &[All, Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        Cluster => &[
            All,
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
        TransactionalId => &[All, Write, Describe, TwoPhaseCommit],
        DelegationToken => &[All, Describe],
        User => &[All, CreateTokens, DescribeTokens],
    }
}

/// Returns the filter for all ACLs of a resource.
fn filter(
    resource_type_filter: i8,
    name: Option<&str>,
    pattern_type_filter: i8,
) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter,
        resource_name_filter: name.map(Into::into),
        pattern_type_filter,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    }
}

impl AclFlags {
    fn resources(&self) -> Vec<(ResourceType, DeleteAclsFilter)> {
        let named = [
            (Topic, &self.topic),
            (Group, &self.group),
            (TransactionalId, &self.transactional_id),
            (DelegationToken, &self.delegation_token),
            (User, &self.user_principal),
        ];

        let named = named.into_iter().flat_map(|(kind, names)| {
            names.iter().map(move |name| (kind, name.trim(), self.resource_pattern_type))
        });
        let cluster = (self.cluster.is_some() || self.idempotent).then_some((
            Cluster,
            CLUSTER,
            Pattern::Literal,
        ));

        named
            .chain(cluster)
            .map(|(kind, name, pattern)| (kind, filter(kind as i8, Some(name), pattern as i8)))
            .collect()
    }

    fn operations(&self, resource: ResourceType) -> Result<Vec<Operation>, ArgumentError> {
        let of_roles: &[Operation] = match (resource, self.producer, self.consumer) {
            (_, false, false) if self.operation.is_empty() => &[All],
            (_, false, false) => &self.operation,
            (Topic, true, true) => &[Read, Write, Create, Describe],
            (Topic, true, _) => &[Write, Create, Describe],
            (Topic, ..) => &[Read, Describe],
            (Group, _, true) => &[Read],
            (TransactionalId, true, _) => &[Write, Describe],
            (Cluster, ..) if self.idempotent => &[IdempotentWrite],
            _ => &[],
        };

        match of_roles.iter().all(|operation| operations_of(resource).contains(operation)) {
            true => Ok(of_roles.to_vec()),
            false => Err(ArgumentError::OperationOfOtherResource {
                resource,
                known: operations_of(resource),
            }),
        }
    }

    /// Returns each principal, with its permission and its hosts.
    fn principals(&self) -> Vec<(&String, i8, &[String])> {
        let allowed = self
            .allow_principal
            .iter()
            .map(|who| (who, Permission::Allow as i8, &self.allow_host[..]));
        allowed
            .chain(
                self.deny_principal
                    .iter()
                    .map(|who| (who, Permission::Deny as i8, &self.deny_host[..])),
            )
            .collect()
    }

    /// Returns filters by resource and principal.
    pub(crate) fn to_list(&self) -> Vec<DeleteAclsFilter> {
        let mut filters: Vec<_> = self.resources().into_iter().map(|(_, filter)| filter).collect();
        filters.extend(filters.is_empty().then(|| filter(ANY, None, ANY)));
        let narrowed = self.principals().into_iter().flat_map(|(who, permission_type, _)| {
            filters.iter().map(move |of| DeleteAclsFilter {
                principal_filter: Some(who.clone()),
                permission_type,
                ..of.clone()
            })
        });

        if self.principals().is_empty() { filters.clone() } else { narrowed.collect() }
    }

    /// Warns of flags by which a list is not filtered.
    pub(crate) fn warn_for_list(&self) {
        let flags = [
            ("--operation", !self.operation.is_empty()),
            ("--producer", self.producer),
            ("--consumer", self.consumer),
            ("--allow-host", self.allow_host != [WILDCARD]),
            ("--deny-host", self.deny_host != [WILDCARD]),
        ];

        for (flag, _) in flags.into_iter().filter(|(_, is_given)| *is_given) {
            without_effect(flag, "ACLs are listed by resource and user only");
        }
    }

    pub(crate) fn to_remove(&self) -> Result<Vec<DeleteAclsFilter>, ArgumentError> {
        if self.resources().is_empty() {
            return Err(ArgumentError::MissingResource);
        }
        if self.principals().is_empty() {
            let is_all = self.operation.is_empty() && !self.producer && !self.consumer;
            return if is_all { Ok(self.to_list()) } else { Err(ArgumentError::MissingPrincipal) };
        }

        let mut filters = Vec::new();
        for (resource, of) in self.resources() {
            let operations = self.operations(resource)?;
            if operations.is_empty() {
                let name = of.resource_name_filter.as_deref().unwrap_or_default();
                let reason = "--producer or --consumer, as given, needs no ACL for it";
                without_effect(format_args!("{resource:?} {name}"), reason);
            }

            for operation in operations {
                for (who, permission_type, hosts) in self.principals() {
                    let entry = DeleteAclsFilter {
                        principal_filter: Some(who.clone()),
                        operation: operation as i8,
                        permission_type,
                        ..of.clone()
                    };

                    filters.extend(hosts.iter().map(|host| DeleteAclsFilter {
                        host_filter: Some(host.clone()),
                        ..entry.clone()
                    }));
                }
            }
        }

        Ok(filters)
    }

    pub(crate) fn to_add(&self) -> Result<Vec<AclCreation>, ArgumentError> {
        if matches!(self.resource_pattern_type, Pattern::Any | Pattern::Match) {
            return Err(ArgumentError::PatternOfFilter);
        }

        let creation = |filter: DeleteAclsFilter| {
            Ok(AclCreation {
                resource_type: filter.resource_type_filter,
                resource_name: filter.resource_name_filter.unwrap_or_default(),
                resource_pattern_type: filter.pattern_type_filter,
                principal: filter.principal_filter.ok_or(ArgumentError::MissingPrincipal)?,
                host: filter.host_filter.unwrap_or_default(),
                operation: filter.operation,
                permission_type: filter.permission_type,
            })
        };

        self.to_remove()?.into_iter().map(creation).collect()
    }
}
