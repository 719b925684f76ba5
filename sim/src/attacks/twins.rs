//! Two brokers that differ only in what one user may not see. Whatever that user sends, both must
//! give the same answers, and neither may store anything. So the user learns nothing and changes
//! nothing.

use bytes::Bytes;
use quipu_base::config::security::AUTHORIZERS;
use quipu_base::security::acl::{Operation, PatternType, Permission, ResourceType};
use quipu_protocol::wire::{ApiKey, Response, messages as m};

use super::Form;
use super::values::TOPIC;
use crate::scenarios::Solo;

/// The user, and its ACLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rights {
    /// It has none.
    None,
    /// It may read the topic that requests name.
    ReadsTopic,
    /// It may read another topic.
    ReadsOther,
}

impl Rights {
    /// All users.
    pub const ALL: [Rights; 3] = [Rights::None, Rights::ReadsTopic, Rights::ReadsOther];
}

/// The broker without secrets, and the one with them.
pub struct Twins([Solo; 2]);

impl Twins {
    /// Starts both brokers.
    pub fn new(rights: Rights) -> Twins {
        Twins([false, true].map(|has_secrets| {
            // Each has a user, so that both draw the same random numbers and their topics get the
            // same ids.
            let name = if has_secrets { "t" } else { "unknown" };
            let users = format!("SCRAM-SHA-256=[name={name},salt=YWJj,saltedpassword=YWJj]");
            let mut solo = Solo::with_configs(
                TOPIC,
                &[
                    ("authorizer.class.name", AUTHORIZERS[0]),
                    ("super.users", "User:ANONYMOUS"),
                    ("transaction.state.log.num.partitions", "1"),
                    ("quipu.scram.initial.users", &users),
                ],
            );
            solo.create_topic("other");
            match rights {
                Rights::None => {}
                Rights::ReadsTopic => allow(&mut solo, "User:stranger", TOPIC),
                Rights::ReadsOther => allow(&mut solo, "User:stranger", "other"),
            }
            if has_secrets || rights == Rights::ReadsTopic {
                usual(&mut solo, &[ApiKey::Produce]);
            }
            if has_secrets {
                add_secrets(&mut solo);
            }
            solo.log_in(Some("stranger"));
            solo
        }))
    }

    /// Returns the id of the topic that requests name.
    pub fn topic_id(&self) -> [u8; 16] {
        self.0[0].topic_id(TOPIC)
    }

    /// Sends a frame to both brokers.
    ///
    /// # Panics
    /// Panics if the user has learned or changed anything.
    pub fn ask(&mut self, frame: &Bytes) {
        let [plain, secret] = self.0.each_mut().map(|solo| {
            let before = solo.stored();
            solo.ask(frame);
            let mut responses = std::mem::take(&mut solo.sent);
            assert!(
                solo.stored() == before,
                "a user without the right has changed something: {responses:?}"
            );
            solo.hang_up();
            // This response has a random id, and nothing else.
            responses
                .retain(|response| !matches!(response, Response::GetTelemetrySubscriptions(_)));
            responses
        });
        assert!(plain == secret, "a user without the right sees {secret:?} in place of {plain:?}");
    }
}

fn allow(solo: &mut Solo, principal: &str, topic: &str) {
    let acl = m::create_acls::AclCreation {
        resource_type: ResourceType::Topic as i8,
        resource_name: topic.into(),
        resource_pattern_type: PatternType::Literal as i8,
        principal: principal.into(),
        host: "*".into(),
        operation: Operation::Read as i8,
        permission_type: Permission::Allow as i8,
    };
    solo.request(m::create_acls::CreateAclsRequest { creations: vec![acl] });
}

/// Sends requests as the attacks do, but unchanged. Each must store something.
fn usual(solo: &mut Solo, keys: &[ApiKey]) {
    for key in keys {
        let before = solo.stored();
        solo.ask(&Form::of(*key, *key.accepted().start()).request(solo.topic_id(TOPIC), &[]));
        assert!(solo.stored() != before, "{key} has stored nothing: {:?}", solo.sent);
    }
}

/// Adds a topic, an ACL, a group with offsets and a transactional id, under the names that attacks
/// use.
fn add_secrets(solo: &mut Solo) {
    solo.create_topic("x");
    allow(solo, "User:x", "x");
    usual(solo, &[ApiKey::FindCoordinator, ApiKey::OffsetCommit]);
    solo.request(m::find_coordinator::FindCoordinatorRequest { key_type: 1, ..Default::default() });
    let transactional_id = Some("x".into());
    solo.request(m::init_producer_id::InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms: 1_000,
        ..Default::default()
    });
}

#[test]
fn twins_differ_for_a_super_user() {
    use ApiKey::*;
    for key in [
        Fetch,
        Produce,
        ListOffsets,
        OffsetFetch,
        DescribeGroups,
        DescribeTransactions,
        DeleteTopics,
    ] {
        let mut twins = Twins::new(Rights::None);
        let frame = Form::of(key, *key.accepted().start()).request(twins.topic_id(), &[]);
        twins.ask(&frame);
        twins.0.iter_mut().for_each(|solo| solo.log_in(None));
        assert!(
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| twins.ask(&frame))).is_err(),
            "{key}"
        );
    }
}
