//! All ACLs, ordered so that a check looks only at those of its resource and principal.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Included, Unbounded};

use serde::{Deserialize, Serialize};

use crate::security::acl::{Acl, Operation, PatternType, Permission, ResourceType, WILDCARD};

/// The ACLs of one name or prefix, by principal. The text is the host.
pub(super) type Entries = BTreeMap<String, BTreeSet<(Permission, Operation, String)>>;

/// All ACLs. No map in it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acls {
    names: BTreeMap<(ResourceType, PatternType), BTreeMap<String, Entries>>,
    count: usize,
}

impl Acls {
    pub(super) fn insert(&mut self, acl: Acl) {
        let entries =
            self.names.entry((acl.resource, acl.pattern)).or_default().entry(acl.name).or_default();
        let is_new = entries.entry(acl.principal).or_default().insert((
            acl.permission,
            acl.operation,
            acl.host,
        ));

        self.count += usize::from(is_new);
    }

    pub(super) fn remove(&mut self, acl: &Acl) {
        let Some(names) = self.names.get_mut(&(acl.resource, acl.pattern)) else { return };
        let Some(entries) = names.get_mut(&acl.name) else { return };
        let Some(own) = entries.get_mut(&acl.principal) else { return };

        self.count -= usize::from(own.remove(&(acl.permission, acl.operation, acl.host.clone())));
        if own.is_empty() {
            entries.remove(&acl.principal);
        }

        if entries.is_empty() {
            names.remove(&acl.name);
        }
        self.names.retain(|_, names| !names.is_empty());
    }

    /// Returns the number of ACLs.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns all ACLs. Those of one resource follow each other.
    pub fn all(&self) -> impl Iterator<Item = Acl<&str>> {
        let names =
            self.names.iter().flat_map(|(kind, names)| names.iter().map(|named| (*kind, named)));
        let principals = names
            .flat_map(|(kind, (name, entries))| entries.iter().map(move |own| (kind, name, own)));
        principals.flat_map(|((resource, pattern), name, (principal, own))| {
            own.iter().map(move |&(permission, operation, ref host)| {
                let [name, principal, host] = [name, principal, host].map(String::as_str);
                Acl { resource, pattern, name, principal, host, operation, permission }
            })
        })
    }

    /// Returns the names or prefixes that have ACLs.
    pub(super) fn patterns(
        &self,
        kind: (ResourceType, PatternType),
    ) -> impl Iterator<Item = (&String, &Entries)> {
        self.names.get(&kind).into_iter().flatten()
    }

    /// Returns the entries of all patterns that match a resource.
    pub(super) fn of<'a>(
        &'a self,
        resource: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Entries> {
        let literal = self.names.get(&(resource, PatternType::Literal));
        let prefixed = self.names.get(&(resource, PatternType::Prefixed));
        let whole = [name, WILDCARD].into_iter().filter_map(move |name| literal?.get(name));
        whole.chain(prefixed.into_iter().flat_map(|prefixed| prefixes(prefixed, name)))
    }
}

/// Returns the entries of all keys that `name` begins with, the longest first. Each lookup shortens
/// the name.
fn prefixes<'a>(
    all: &'a BTreeMap<String, Entries>,
    mut name: &'a str,
) -> impl Iterator<Item = &'a Entries> {
    std::iter::from_fn(move || {
        loop {
            let (key, entries) = all.range::<str, _>((Unbounded, Included(name))).next_back()?;
            if name.starts_with(key.as_str()) {
                name = &key[..key.char_indices().next_back()?.0];
                return Some(entries);
            }
            let common = name.chars().zip(key.chars()).take_while(|(a, b)| a == b);
            name = &name[..common.map(|(same, _)| same.len_utf8()).sum()];
        }
    })
}

#[cfg(test)]
proptest::proptest! {
    #[test]
    fn lookup_finds_exactly_the_prefixes(keys in proptest::collection::vec("[aäö]{1,4}", 0..30), name in "[aäö]{0,5}") {
        let marked = |key: &String| (key.clone(), Entries::from([(key.clone(), BTreeSet::new())]));
        let all: BTreeMap<String, Entries> = keys.iter().map(marked).collect();
        let expected = all.keys().rev().filter(|key| name.starts_with(*key));
        assert!(prefixes(&all, &name).flat_map(Entries::keys).eq(expected));
    }
}
