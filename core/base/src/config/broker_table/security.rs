//! The broker configs of authorization, quotas and delegation tokens.

use crate::config::definition::Kind::{Boolean, Int, Long, Password, String};
use crate::config::definition::{ConfigDef, def, unset};

/// Authorization, delegation tokens, quotas and the first users.
pub(super) const SECURITY: &[ConfigDef] = &[
    def("authorizer.class.name", String, "")
        .at_start()
        .doc("Kafka's StandardAuthorizer enables ACLs."),
    unset("super.users", String)
        .at_start()
        .hidden()
        .doc("The principals that ACLs do not apply to, as User:a;User:b."),
    def("allow.everyone.if.no.acl.found", Boolean, "false")
        .at_start()
        .hidden()
        .doc("Whether a resource without any ACL is open to all."),
    unset("delegation.token.secret.key", Password)
        .at_start()
        .doc("Enables delegation tokens; the same on all nodes."),
    def("delegation.token.expiry.time.ms", Long, "86400000")
        .at_start()
        .doc("How long a token lasts until it must be renewed."),
    def("delegation.token.max.lifetime.ms", Long, "604800000")
        .at_start()
        .doc("How long a token lasts at most."),
    def("quota.window.num", Int, "11")
        .at_start()
        .doc("A client may use its quota of so many windows at once."),
    def("quota.window.size.seconds", Int, "1").at_start().doc("The length of such a window."),
    def("controller.quota.window.num", Int, "11")
        .at_start()
        .doc("The same for controller_mutation_rate."),
    def("controller.quota.window.size.seconds", Int, "1")
        .at_start()
        .doc("The length of its windows."),
    def("quipu.acl.max.staleness.ms", Long, "60000").at_least(1000).at_start().doc(
        "How long a broker with an authorizer serves others than super users without the \
         controller.",
    ),
    unset("quipu.scram.initial.users", Password)
        .at_start()
        .doc("The first users, as SCRAM-SHA-256=[name=NAME,password=PASSWORD]."),
];
