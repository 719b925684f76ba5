//! The histories of all brokers as one timeline, and their traffic. Only Quipu has these.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use quipu_admin::broker_activity;
use quipu_base::status::ClusterEvent;
use quipu_transport::traffic::Traffic;

use crate::cluster::client::Client;
use crate::error::ConsoleError;

/// The most events that are kept.
const EVENTS: usize = 200;
/// How long nothing is asked of a cluster that has no history, or denies it. Each denial is a line
/// in the audit log.
const REFUSAL_LIFE: Duration = Duration::from_secs(60);

/// What the brokers have reported.
#[derive(Default)]
pub(crate) struct Activity {
    /// Why there is nothing.
    pub(crate) refusal: Option<Refusal>,
    /// The events, oldest first.
    pub(crate) events: Vec<ClusterEvent>,
    /// The counters of the brokers that have answered.
    pub(crate) traffic: BTreeMap<i32, Traffic>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refusal {
    NotQuipu,
    Denied,
}

impl Activity {
    /// Asks all brokers. `known` are earlier events, which stay when their broker is gone.
    pub(crate) async fn load(
        client: &Client,
        known: Vec<ClusterEvent>,
    ) -> Result<Activity, ConsoleError> {
        let brokers = client.broker_ids();
        let answers = brokers.iter().map(|broker| broker_activity::read(&client.quick, *broker));
        let mut activity = Activity { events: known, ..Activity::default() };

        for (broker, answer) in brokers.iter().zip(join_all(answers).await) {
            match answer {
                Ok(Some(reported)) => {
                    activity.events.extend(reported.events);
                    activity.traffic.extend(reported.traffic.map(|traffic| (*broker, traffic)));
                }
                Ok(None) => activity.refusal = Some(Refusal::NotQuipu),
                Err(error) if error.is_denial() => activity.refusal = Some(Refusal::Denied),
                Err(_) => {}
            }
        }

        // During an upgrade, only some brokers report.
        activity.refusal = activity.refusal.filter(|_| activity.traffic.is_empty());
        activity.events = merged(activity.events);
        Ok(activity)
    }

    pub(crate) fn life(&self) -> Duration {
        let usual = Duration::from_millis(600 + 50 * self.traffic.len() as u64);
        if self.refusal.is_some() { REFUSAL_LIFE } else { usual }
    }
}

/// Returns the newest events, each once. A change of the metadata gets the time of the broker that
/// has seen it first: one that was frozen sees it late.
fn merged(mut events: Vec<ClusterEvent>) -> Vec<ClusterEvent> {
    events.sort_by(|a, b| (a.position, &a.text, a.at).cmp(&(b.position, &b.text, b.at)));
    events.dedup_by(|later, first| {
        let is_same = later.position == first.position && later.text == first.text;
        is_same && (later.position.is_some() || later.at == first.at)
    });

    events.sort_by_key(|event| (event.at, event.position, event.kind));
    events.split_off(events.len().saturating_sub(EVENTS))
}

#[test]
fn change_that_all_brokers_report_is_listed_once_with_its_first_time() {
    let lines = ["9 7 isr left", "5 7 isr left", "3 - broker fenced", "3 - broker fenced"];
    let lines = lines.into_iter().chain(["8 - broker fenced", "6 8 isr left"]);

    let events = merged(lines.filter_map(ClusterEvent::parse).collect());
    let events: Vec<String> = events.iter().map(ClusterEvent::to_string).collect();
    assert_eq!(events, ["3 - broker fenced", "5 7 isr left", "6 8 isr left", "8 - broker fenced"]);
}
