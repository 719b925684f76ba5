//! Disks that hang, fill up or fail reads: the broker notices, others take over, and it comes back
//! by itself.

use quipu_base::balancer::reasons::Exclusion;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::partition::PartitionChange;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::{ErrorCode, Response};
use quipu_step::interface::{Input, Note};

use super::groups::{commit, committed, offset};
use super::replicas::{create, ends, leader_of};
use super::start::restart;
use super::trio::Trio;
use super::{Rig, batch};

fn has_warned(rig: &Rig, part: &str) -> bool {
    rig.notes.iter().any(|note| matches!(note, Note::Warn(line) if line.contains(part)))
}

fn is_fenced(trio: &Trio, seen_by: usize, at: usize) -> bool {
    trio.rigs[seen_by].broker.image().brokers()[&BrokerId(at as i32 + 1)].fenced
}

fn in_sync(trio: &Trio, seen_by: usize, log: LogId) -> usize {
    trio.rigs[seen_by].broker.image().partition(log).unwrap().isr.len()
}

/// Creates the topic `t` on all three brokers, led by `leader`.
fn led_by(trio: &mut Trio, leader: usize) -> LogId {
    trio.create_on("t", &[0, 1, 2].map(|step| (leader as i32 + step) % 3 + 1));
    trio.rigs[0].log("t", 0)
}

fn resume(rig: &mut Rig) {
    rig.prompt = true;
    rig.complete(&[]);
}

fn write(trio: &mut Trio, at: usize) -> ErrorCode {
    let to = trio.rigs[at].produce("t", -1, batch(&["a"]));
    trio.run(100);
    trio.rigs[at].produced(to).error_code
}

#[test]
fn stopping_leader_commits_nothing_after_it_was_replaced() {
    let mut trio = Trio::new();
    let slow = trio.others()[0];
    let log = led_by(&mut trio, slow);

    trio.rigs[slow].prompt = false;
    trio.rigs[slow].produce("t", -1, batch(&["a"]));
    trio.run(100);

    // The first stop hands the partition over, and the second one does not wait for the disk.
    for _ in 0..2 {
        trio.rigs[slow].now.mono = trio.now;
        trio.rigs[slow].step(Input::Stop);
        trio.run(500);
    }
    assert_eq!(leader_of(&trio, slow, log), Some(slow));

    resume(&mut trio.rigs[slow]);
    assert_ne!(leader_of(&trio, slow, log), Some(slow));
    assert_eq!(ends(&trio, log)[slow], (Offset(0), Offset(1)));
}

#[test]
fn freed_space_is_noticed_without_a_write() {
    let mut rig = Rig::new(&[]);
    rig.free_bytes = 0;
    rig.create("t", 1, &[]);
    rig.pass_ms(300_000);
    let refused = rig.produce("t", -1, batch(&["a"]));
    assert_eq!(rig.produced(refused).error_code, ErrorCode::KAFKA_STORAGE_ERROR);

    rig.free_bytes = 1 << 40;
    rig.pass_ms(1_000);
    let accepted = rig.produce("t", -1, batch(&["a"]));
    assert_eq!(rig.produced(accepted).error_code, ErrorCode::NONE);
}

#[test]
fn failed_load_of_each_coordinator_is_retried() {
    for topic in ["__consumer_offsets", "__transaction_state", "__share_group_state"] {
        let mut rig = Rig::new(&[]);
        rig.create(topic, 1, &[]);
        let shard = rig.log(topic, 0);
        rig.disk.insert(shard, vec![batch(&["a"])]);

        let mut rig = restart(rig);
        rig.unreadable = Some((shard, 0));
        rig.wake();
        rig.pass_ms(20_000);
        let (_, tries) = rig.unreadable.take().unwrap();
        assert!((10..20).contains(&tries), "{topic} was tried {tries} times");
        assert_eq!(rig.broker.router.replicas.failing_logs(), [rig.log(topic, 0)].into());

        rig.pass_ms(2_000);
        assert_eq!(rig.broker.summary().failing_logs, 0, "{topic} is loaded");
    }
}

#[test]
fn unreadable_coordinator_does_not_hide_a_producer() {
    let mut rig = Rig::new(&[]);
    rig.create("__transaction_state", 1, &[]);
    let shard = rig.log("__transaction_state", 0);
    rig.disk.insert(shard, vec![batch(&["a"])]);

    let list = |rig: &mut Rig| {
        let request =
            ListTransactionsRequest { producer_id_filters: vec![7], ..Default::default() };
        let Response::ListTransactions(listed) = rig.ask(request) else { panic!("not a list") };
        listed.error_code
    };

    let mut rig = restart(rig);
    rig.unreadable = Some((shard, 0));
    rig.wake();
    assert_eq!(list(&mut rig), ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);

    rig.unreadable = None;
    rig.pass_ms(100);
    assert_eq!(list(&mut rig), ErrorCode::NONE);
}

#[test]
fn offsets_are_served_after_a_failed_load() {
    let (mut rig, shard) = super::groups::rig();
    assert_eq!(committed(rig.ask(commit(3))), ErrorCode::NONE);
    let mut rig = restart(rig);
    rig.unreadable = Some((shard, 0));
    rig.wake();
    assert_eq!(offset(&mut rig).0, ErrorCode::NOT_COORDINATOR);

    rig.unreadable = None;
    rig.pass_ms(100);
    assert_eq!(offset(&mut rig), (ErrorCode::NONE, Some(3)));
}

#[test]
fn single_broker_reports_a_stall_until_its_disk_is_quick() {
    let mut rig = Rig::new(&[]);
    rig.create("t", 1, &[]);
    rig.prompt = false;
    let waiting = rig.produce("t", 1, batch(&["a"]));
    rig.pass_ms(4_999);
    assert!(!rig.broker.summary().is_disk_stalled);
    rig.pass_ms(1);
    assert!(rig.broker.summary().is_disk_stalled && has_warned(&rig, "the disk is stalled"));

    rig.complete(&[]);
    assert!(rig.replies.contains_key(&waiting));
    rig.pass_ms(6_000);
    rig.complete(&[]);
    assert!(rig.broker.summary().is_disk_stalled, "each round takes too long");

    resume(&mut rig);
    assert!(!rig.broker.summary().is_disk_stalled);
}

#[test]
fn stalled_leader_hands_over_and_comes_back() {
    for is_controller in [false, true] {
        let mut trio = Trio::new();
        let sick = if is_controller { trio.leader() } else { trio.others()[0] };
        let other = (sick + 1) % 3;
        let log = led_by(&mut trio, sick);
        trio.rigs[sick].prompt = false;
        trio.rigs[sick].produce("t", -1, batch(&["a"]));
        trio.run(9_000);

        assert_ne!(trio.leader(), sick);
        assert_eq!((leader_of(&trio, other, log), in_sync(&trio, other, log)), (Some(other), 2));
        assert_eq!(write(&mut trio, other), ErrorCode::NONE);

        let asked = trio.rigs[sick].send(MetadataRequest { topics: None, ..Default::default() });
        assert!(
            !trio.rigs[sick].replies.contains_key(&asked),
            "it would name itself as the leader"
        );
        assert!(
            trio.rigs[sick].closed.last().is_some_and(|why| why.contains("until its disk works"))
        );

        resume(&mut trio.rigs[sick]);
        trio.run(5_000);
        assert_eq!(
            (in_sync(&trio, sick, log), ends(&trio, log)),
            (3, vec![(Offset(2), Offset(2)); 3])
        );
    }
}

#[test]
fn stalled_follower_leaves_the_isr_and_stops_fetching() {
    let mut trio = Trio::with(&[("replica.lag.time.max.ms", "60000")]);
    let leader = trio.leader();
    let sick = trio.others()[0];
    let log = led_by(&mut trio, leader);
    trio.rigs[sick].prompt = false;
    trio.rigs[leader].produce("t", -1, batch(&["a"]));
    trio.run(7_000);

    assert_eq!(write(&mut trio, leader), ErrorCode::NONE);
    trio.run(10_000);
    assert_eq!(ends(&trio, log)[sick].1, Offset(1), "records would pile up in its memory");
}

#[test]
fn disks_that_stall_together_cause_no_failover() {
    let mut trio = Trio::new();
    let controller = trio.leader();
    let log = led_by(&mut trio, controller);
    let before = trio.rigs[0].broker.image().partition(log).cloned();
    trio.rigs.iter_mut().for_each(|rig| rig.prompt = false);

    // First every round takes seven seconds, and then the disks recover one shortly after the
    // other.
    for _ in 0..6 {
        trio.rigs[controller].produce("t", -1, batch(&["a"]));
        trio.run(7_000);
        trio.rigs.iter_mut().for_each(|rig| rig.complete(&[]));
    }
    trio.run(30_000);
    for at in 0..3 {
        resume(&mut trio.rigs[at]);
        trio.run(200);
    }
    trio.run(5_000);

    assert!(
        trio.rigs
            .iter()
            .all(|rig| has_warned(rig, "the disk is stalled") && !has_warned(rig, "fenced"))
    );
    assert_eq!(
        (trio.leader(), trio.rigs[0].broker.image().partition(log).cloned()),
        (controller, before)
    );
    assert_eq!(write(&mut trio, controller), ErrorCode::NONE);
}

#[test]
fn leader_keeps_followers_that_wait_for_its_reads() {
    let mut trio =
        Trio::with(&[("quipu.hot.tail.bytes", "1"), ("replica.lag.time.max.ms", "1000")]);
    create(&mut trio, 0, "t", 1);
    let log = trio.rigs[0].log("t", 0);
    let leader = leader_of(&trio, 0, log).unwrap();
    trio.rigs[leader].hold_loads = true;
    // The second record has left the memory when the followers ask for it.
    for value in ["a", "b"] {
        trio.rigs[leader].produce("t", -1, batch(&[value]));
    }
    trio.run(4_000);
    assert!(!trio.rigs[leader].loads.is_empty());

    trio.rigs[leader].release_loads();
    trio.run(4_000);
    assert_eq!(trio.rigs[leader].broker.summary().changes.isr_shrinks, 0);
}

#[test]
fn broker_that_does_not_hear_the_controller_is_fenced() {
    let mut trio = Trio::new();
    let controller = trio.leader();
    let deaf = trio.others()[0];
    trio.unheard = Some((controller, deaf));
    trio.run(8_000);
    assert!(is_fenced(&trio, controller, deaf));

    trio.unheard = None;
    trio.run(5_000);
    assert!(!is_fenced(&trio, controller, deaf));
}

#[test]
fn broker_that_cannot_register_again_sends_clients_away() {
    let mut trio = Trio::new();
    let stranded = trio.others()[0];
    trio.cut_off.insert(stranded);
    trio.run(8_000);

    trio.act(stranded, |router, step| {
        router.membership.begin_new_run(&mut router.metadata, &mut router.replicas, step)
    });
    for _ in 0..2 {
        trio.rigs[stranded].send(MetadataRequest::default());
        trio.run(2_000);
    }
    assert!(matches!(&trio.rigs[stranded].closed[..], [why] if why.contains("ask another one")));
}

#[test]
fn stalled_controller_resigns_although_nothing_is_in_its_memory() {
    let mut trio = Trio::with(&[("quipu.hot.tail.bytes", "0")]);
    let sick = trio.leader();
    let log = led_by(&mut trio, sick);
    (trio.rigs[sick].prompt, trio.rigs[sick].hold_loads) = (false, true);
    trio.decide(1_000);
    trio.decide(2_000);
    trio.run(15_000);

    let other = (sick + 1) % 3;
    assert_ne!(trio.leader(), sick);
    assert_eq!(leader_of(&trio, other, log), Some(other));
}

#[test]
fn broker_that_stalls_while_it_starts_holds_no_requests() {
    let mut trio = Trio::new();
    let sick = trio.others()[0];
    trio.crash(sick);
    trio.run(3_000);
    trio.restart(sick);
    trio.rigs[sick].prompt = false;
    trio.rigs[sick].send(MetadataRequest::default());
    trio.run(7_000);
    assert!(trio.rigs[sick].closed.last().is_some_and(|why| why.contains("until its disk works")));

    resume(&mut trio.rigs[sick]);
    trio.run(5_000);
    assert!(trio.rigs[sick].broker.is_ready());
}

#[test]
fn full_leader_hands_over_while_another_disk_has_room() {
    let mut trio = Trio::with(&[("min.insync.replicas", "1")]);
    let log = led_by(&mut trio, 0);
    for full in 0..3 {
        trio.rigs[full].free_bytes = 0;
        // Any round of writes measures the space.
        trio.decide(1_000 * (full as i64 + 1));
        trio.run(10_000);
        assert_eq!(
            (leader_of(&trio, 0, log), in_sync(&trio, 0, log)),
            (Some((full + 1).min(2)), 3)
        );
    }
    assert_eq!(trio.rigs[0].broker.image().partition(log).unwrap().leader_epoch.0, 2);

    trio.rigs[0].free_bytes = 1 << 40;
    trio.run(6_000);
    assert_eq!(write(&mut trio, 0), ErrorCode::NONE);
}

#[test]
fn broker_in_maintenance_is_the_last_to_take_over_from_a_full_leader() {
    let mut trio = Trio::new();
    let log = led_by(&mut trio, 0);
    let maintain = |id| BalancerRecord::ExclusionSet(BrokerId(id), Some(Exclusion::Maintenance));
    trio.decide_records(vec![maintain(2).into()]);

    for (full, successor) in [(0, 2), (2, 1)] {
        trio.rigs[full].free_bytes = 0;
        trio.decide(1_000 * (full as i64 + 1));
        trio.run(10_000);
        assert_eq!(leader_of(&trio, 1, log), Some(successor));
    }

    // The leadership does not go back and forth between brokers in maintenance.
    trio.decide_records(vec![maintain(1).into()]);
    trio.rigs[0].free_bytes = 1 << 40;
    trio.run(60_000);
    assert_eq!(trio.rigs[1].broker.image().partition(log).unwrap().leader_epoch.0, 2);

    trio.rigs[2].free_bytes = 1 << 40;
    trio.run(60_000);
    assert_eq!(leader_of(&trio, 1, log), Some(2));
}

#[test]
fn followers_without_room_leave_the_isr_while_enough_others_remain() {
    let mut trio = Trio::with(&[("min.insync.replicas", "2")]);
    let log = led_by(&mut trio, 0);

    for full in 1..=2 {
        trio.rigs[full].prompt = false;
        trio.rigs[0].produce("t", 1, batch(&["a"]));

        for _ in 0..200 {
            trio.run(10);
            (1..=full).for_each(|at| trio.rigs[at].complete(&[log]));
        }
        assert_eq!(in_sync(&trio, 0, log), 2, "with {full} full followers");
        assert_eq!(trio.rigs[0].broker.log(log).unwrap().high_watermark(), Offset(1));
    }
}

#[test]
fn coordinator_that_cannot_load_hands_over() {
    let mut trio = Trio::new();
    trio.create_on("__consumer_offsets", &[1, 2, 3]);
    trio.create_on("t", &[1]);
    let shard = trio.rigs[0].log("__consumer_offsets", 0);
    let asked = trio.rigs[0].send(commit(7));
    trio.run(100);
    assert_eq!(committed(trio.rigs[0].answer(asked)), ErrorCode::NONE);

    trio.rigs[0].unreadable = Some((shard, 0));
    trio.act(0, |router, step| {
        router.coordinators.reload_shard(&router.metadata, &mut router.replicas, step, shard)
    });
    trio.run(10_000);
    assert_eq!(offset(&mut trio.rigs[1]), (ErrorCode::NONE, Some(7)));
    assert_eq!(trio.rigs[0].broker.summary().failing_logs, 0);
}

#[test]
fn leader_of_an_offline_log_resigns_in_the_next_epoch() {
    let mut trio = Trio::new();
    trio.run(5_000);
    let at = trio.others()[0];
    let log = led_by(&mut trio, at);

    trio.rigs[at].fail(log);
    let change = PartitionChange { leader: Some(None), ..PartitionChange::default() };
    trio.decide_records(vec![MetadataRecord::PartitionChanged {
        topic: log.topic,
        partition: log.partition,
        change,
    }]);
    trio.run(100);

    assert!(!trio.rigs[at].broker.leads(log));
}

/// Takes a leader's log offline while its follower is away and has missed so many records. Returns
/// the leader after the follower's return.
fn leader_after_offline_log(missed: usize) -> Option<usize> {
    let mut trio = Trio::with(&[("min.insync.replicas", "1")]);
    trio.create_on("t", &[1, 2]);
    let log = trio.rigs[0].log("t", 0);
    trio.rigs[0].produce("t", -1, batch(&["a"]));
    trio.run(300);

    trio.crash(1);
    trio.run(10_000);
    for _ in 0..missed {
        trio.rigs[0].produce("t", -1, batch(&["b"]));
        trio.run(300);
    }

    trio.rigs[0].fail(log);
    trio.restart(1);
    trio.run(10_000);

    leader_of(&trio, 2, log)
}

#[test]
fn offline_leader_gives_way_only_to_a_replica_with_all_records() {
    assert_eq!(leader_after_offline_log(0), Some(1));
    assert_eq!(leader_after_offline_log(1), None);
}
