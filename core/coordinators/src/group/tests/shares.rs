//! Heartbeats of share groups.

use quipu_protocol::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use quipu_protocol::wire::{ErrorCode, Response};

use super::World;

/// Returns the member's new epoch, and whether the response has its assignment.
fn heartbeat(world: &mut World, member: &str, epoch: i32, topic: Option<&str>) -> (i32, bool) {
    let number = world.ask(ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member.into(),
        member_epoch: epoch,
        rack_id: None,
        subscribed_topic_names: topic.map(|name| vec![name.into()]),
    });
    let Response::ShareGroupHeartbeat(response) = world.answer(number) else { panic!() };

    assert_eq!(response.error_code, ErrorCode::NONE);
    (response.member_epoch, response.assignment.is_some())
}

#[test]
fn assignment_is_sent_only_if_the_member_may_not_know_it() {
    let mut world = World::quick();
    let (first, is_sent) = heartbeat(&mut world, "a", 0, Some("t"));
    assert!(is_sent, "at the join");

    heartbeat(&mut world, "b", 0, Some("u"));
    let (second, is_sent) = heartbeat(&mut world, "a", first, None);
    assert!(second > first && !is_sent, "another topic's member has joined");

    assert_eq!(heartbeat(&mut world, "a", first, None), (second, true), "a response was lost");
    assert_eq!(heartbeat(&mut world, "a", second, Some("t")), (second, true), "a full heartbeat");

    heartbeat(&mut world, "c", 0, Some("t"));
    let (third, is_sent) = heartbeat(&mut world, "a", second, None);
    assert!(third > second && is_sent, "its partitions have changed");
}
