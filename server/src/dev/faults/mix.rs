//! Draws the faults of a mix. A correct application outlasts all of them: they strike one broker at a
//! time, and their errors are retriable.

use std::time::Duration;

use quipu_protocol::mix::mix;

use super::fault::{End, Fault};

/// The errors that brokers really send, each with its API.
const ERRORS: [(&str, &str); 6] = [
    ("Produce", "NOT_LEADER_OR_FOLLOWER"),
    ("Produce", "NOT_ENOUGH_REPLICAS"),
    ("Produce", "REQUEST_TIMED_OUT"),
    ("Fetch", "NOT_LEADER_OR_FOLLOWER"),
    ("OffsetCommit", "NOT_COORDINATOR"),
    ("OffsetCommit", "COORDINATOR_LOAD_IN_PROGRESS"),
];

/// What the faults can strike. The names are sorted.
pub(super) struct Targets {
    pub(super) brokers: u16,
    pub(super) topics: Vec<String>,
    pub(super) groups: Vec<String>,
}

/// One step of a mix.
#[derive(Debug, PartialEq)]
pub(super) struct Step {
    pub(super) fault: Fault,
    /// How long it lasts, and the calm after it.
    pub(super) lasts: Duration,
    pub(super) calm: Duration,
}

/// Returns the step with this number. It depends only on the seed and the targets.
pub(super) fn step(seed: u64, number: u64, targets: &Targets) -> Step {
    let draw = |what: u64, below: usize| {
        (mix(mix(mix(seed) ^ number) ^ what) % below.max(1) as u64) as usize
    };

    let broker = 1 + draw(1, targets.brokers.into()) as u16;
    let topic = targets.topics.get(draw(2, targets.topics.len())).cloned();
    let group = targets.groups.get(draw(3, targets.groups.len())).cloned();
    let (api, code) = ERRORS[draw(4, ERRORS.len())];
    let count = Some(1 + draw(5, 3) as u32);
    let ms = 20 + draw(6, 400) as u32;
    let has_others = targets.brokers > 1;
    let lose =
        |api: &str| Fault::LoseAnswer { api: Some(api.into()), topic: None, client: None, count };

    let fault = match draw(0, 15) {
        0 => Some(Fault::Kill { broker }),
        1 => Some(Fault::Stop { broker }),
        2 => Some(Fault::Pause { broker }),
        3 => topic.filter(|_| has_others).map(|topic| Fault::MoveLeader {
            topic,
            partition: None,
            to: None,
        }),
        4 => group.filter(|_| has_others).map(|id| Fault::MoveCoordinator {
            group: Some(id),
            transactional_id: None,
            to: None,
        }),
        5 => Some(lose("commit")),
        6 => Some(Fault::Error {
            code: code.into(),
            api: Some(api.into()),
            topic: None,
            client: None,
            count,
        }),
        7 => Some(Fault::Cut { from: End::Clients, to: End::Broker(broker) }),
        8 => has_others.then_some(Fault::Cut { from: End::Broker(broker), to: End::Brokers }),
        9 => Some(Fault::Delay { from: End::Clients, to: End::Brokers, ms }),
        10 => {
            has_others.then_some(Fault::Delay { from: End::Broker(broker), to: End::Brokers, ms })
        }
        11 => group.map(|group| Fault::Rebalance { group }),
        12 => group.map(|group| Fault::ExpireMember { group, client: None }),
        13 => Some(Fault::FillDisk { broker: Some(broker) }),
        _ => None,
    };

    Step {
        fault: fault.unwrap_or_else(|| lose("produce")),
        lasts: Duration::from_millis(200 + draw(7, 2_800) as u64),
        calm: Duration::from_millis(200 + draw(8, 800) as u64),
    }
}

#[test]
fn seed_draws_every_kind_of_fault_and_differs_from_another() {
    let targets = Targets { brokers: 3, topics: vec!["t".into()], groups: vec!["g".into()] };
    let steps = |seed| (0..200).map(|number| step(seed, number, &targets)).collect::<Vec<_>>();

    let kind = |step: &Step| serde_json::to_value(&step.fault).unwrap()["fault"].to_string();
    let kinds: std::collections::BTreeSet<String> = steps(1).iter().map(kind).collect();
    assert_eq!(kinds.len(), 12, "{kinds:?}");
    assert_ne!(steps(1), steps(2));
}
