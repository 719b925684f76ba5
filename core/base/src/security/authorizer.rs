//! Decides whether a client may do an operation on a resource (Kafka: `StandardAuthorizer`).

use crate::caller::Client;
use crate::config::security::SecurityConfig;
use crate::security::acl::{CLUSTER, Operation, PatternType, Permission, ResourceType};
use crate::security::acl_index::Acls;
use crate::security::host;

/// The principal of an ACL for all users.
const EVERYONE: &str = "User:*";

/// The rights of one client.
#[derive(Debug)]
pub struct Access<'a> {
    acls: &'a Acls,
    /// The client's principals. Empty if ACLs do not apply: there is no authorizer, or the client
    /// is a super user.
    principals: Vec<String>,
    address: &'a str,
    allows_without_acl: bool,
}

impl<'a> Access<'a> {
    /// Returns the rights of a client.
    pub fn of(client: &'a Client, config: &SecurityConfig, acls: &'a Acls) -> Access<'a> {
        let principals = match is_restricted(client, config) {
            true => client.user_names().map(|user| ["User:", user].concat()).collect(),
            false => Vec::new(),
        };

        Access {
            acls,
            principals,
            address: client.address(),
            allows_without_acl: config.allows_without_acl,
        }
    }

    /// Returns whether ACLs apply to the client.
    pub fn is_restricted(&self) -> bool {
        !self.principals.is_empty()
    }

    /// Returns the principals whose ACLs apply to the client.
    fn principals(&self) -> impl Iterator<Item = &str> {
        self.principals.iter().map(String::as_str).chain([EVERYONE])
    }

    /// Returns whether the client may do this.
    pub fn allows(&self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        if !self.is_restricted() {
            return true;
        }

        let mut has_acls = false;
        let mut is_allowed = false;
        for entries in self.acls.of(resource, name) {
            has_acls = true;
            let own = self.principals().filter_map(|principal| entries.get(principal)).flatten();
            for (permission, named, _) in own.filter(|(.., host)| host::covers(host, self.address))
            {
                let is_named = [operation, Operation::All].contains(named);
                match permission {
                    Permission::Deny if is_named => return false,
                    Permission::Deny => {}
                    Permission::Allow => {
                        is_allowed |= is_named || implied(*named) == Some(operation)
                    }
                }
            }
        }
        is_allowed || !has_acls && self.allows_without_acl
    }

    /// Returns whether the client may do this to the cluster.
    pub fn allows_on_cluster(&self, operation: Operation) -> bool {
        self.allows(operation, ResourceType::Cluster, CLUSTER)
    }

    /// Returns whether there can be a resource on which the client may do this (KIP-679).
    pub fn allows_on_some(&self, operation: Operation, resource: ResourceType) -> bool {
        if !self.is_restricted() {
            return true;
        }

        let own = |pattern| {
            let all = self.acls.patterns((resource, pattern));
            all.filter(|(_, entries)| {
                self.principals().any(|principal| entries.contains_key(principal))
            })
        };
        // A name that ends with a zero stands for all that no other ACL names.
        let allows_below =
            |prefix: &str| self.allows(operation, resource, &[prefix, "\0"].concat());
        allows_below("")
            || own(PatternType::Prefixed).any(|(prefix, _)| allows_below(prefix))
            || own(PatternType::Literal).any(|(name, _)| self.allows(operation, resource, name))
    }

    /// Clears the bits of the operations that the client may not do (KIP-430). `i32::MIN` means
    /// that it has not asked.
    pub fn narrow(&self, operations: &mut i32, resource: ResourceType, name: &str) {
        for operation in Operation::VALUES {
            let bit = 1 << *operation as u8;
            if *operations & bit != 0 && !self.allows(*operation, resource, name) {
                *operations &= !bit;
            }
        }
    }
}

/// Returns whether ACLs apply to a client: there is an authorizer, and none of its names is a super
/// user.
pub fn is_restricted(client: &Client, config: &SecurityConfig) -> bool {
    config.has_authorizer && client.user_names().all(|user| config.restricts(user))
}

/// Returns the operation that is allowed along with another one. A denial implies nothing.
fn implied(by: Operation) -> Option<Operation> {
    match by {
        Operation::Read | Operation::Write | Operation::Delete | Operation::Alter => {
            Some(Operation::Describe)
        }
        Operation::AlterConfigs => Some(Operation::DescribeConfigs),
        _ => None,
    }
}
