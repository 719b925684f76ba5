//! UnregisterController.

use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use quipu_protocol::wire::messages::unregister_controller::UnregisterControllerRequest;
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::transaction_failover::greet;
use super::trio::Trio;

fn ask(trio: &mut Trio, at: usize, request: impl Into<Request>) -> Response {
    let to = trio.rigs[at].send(request);
    trio.run(1_000);
    trio.rigs[at].answer(to)
}

fn unregister(trio: &mut Trio, at: usize, controller_id: i32) -> ErrorCode {
    let response = ask(trio, at, UnregisterControllerRequest { controller_id });
    let Response::UnregisterController(r) = response else { panic!("{response:?}") };
    r.error_code
}

#[test]
fn controller_is_unregistered_after_its_vote_and_a_broker_stays() {
    for (roles, stays) in [("controller", false), ("broker,controller", true)] {
        let mut trio = Trio::with(&[("process.roles", roles)]);
        greet(&mut trio, 0..3);
        let [at, other] = trio.others()[..] else { panic!("two nodes follow") };
        let active = trio.leader() as i32 + 1;
        let leaving = other as i32 + 1;

        assert_eq!(unregister(&mut trio, at, 9), ErrorCode::CONTROLLER_ID_NOT_REGISTERED);
        assert_eq!(unregister(&mut trio, at, active), ErrorCode::INVALID_REQUEST);
        assert_eq!(unregister(&mut trio, at, leaving), ErrorCode::INVALID_REQUEST);

        let voter_directory_id = trio.rigs[at].broker.image().voters()[&BrokerId(leaving)];
        let removal =
            RemoveRaftVoterRequest { voter_id: leaving, voter_directory_id, ..Default::default() };
        ask(&mut trio, at, removal);

        assert_eq!(unregister(&mut trio, at, leaving), ErrorCode::NONE);
        let brokers = trio.rigs[at].broker.image().brokers();
        assert_eq!(brokers.contains_key(&BrokerId(leaving)), stays, "{roles}");
    }
}
