//! The broker configs of authorization, quotas and delegation tokens.

use crate::config::definition::Kind::{Boolean, Int, Long, Password, String};
use crate::config::definition::{ConfigDef, def, unset};

/// Authorization, delegation tokens, quotas and the first users.
pub(super) const SECURITY: &[ConfigDef] = &[
    def("authorizer.class.name", String, "")
        .at_start()
        .doc("Kafka's StandardAuthorizer enables ACLs. Only an empty value disables them again."),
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
        .doc("The number of windows of its quota that a client may use at once."),
    def("quota.window.size.seconds", Int, "1")
        .at_start()
        .doc("The length of a window of client quotas."),
    def("controller.quota.window.num", Int, "11")
        .at_start()
        .doc("The number of windows of controller_mutation_rate that a client may use at once."),
    def("controller.quota.window.size.seconds", Int, "1")
        .at_start()
        .doc("The length of a window of controller_mutation_rate."),
    def("quipu.acl.max.staleness.ms", Long, "60000").at_least(1000).at_start().doc(
        "How long a broker that cannot reach the controller applies its ACLs. Then it serves \
             only super users.",
    ),
    unset("quipu.scram.initial.users", Password)
        .at_start()
        .doc("The first users, as SCRAM-SHA-256=[name=NAME,password=PASSWORD]."),
];
