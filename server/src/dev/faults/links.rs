//! The links that are cut or delayed.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::fault::End;

/// The most faults of links at once.
pub(super) const MAX_FAULTS: usize = 1_000;

/// What happens to the bytes on a link, in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    /// A round trip takes so much longer.
    Delay(Duration),
    Cut,
}

/// The troubles, each with the ends of the links that have it.
#[derive(Default)]
pub(super) struct Links {
    troubles: watch::Sender<Vec<([End; 2], Trouble)>>,
    /// The client ids that faults have named, and that no request has had while they lasted.
    unmet: RefCell<BTreeSet<String>>,
}

impl Links {
    /// Replaces the trouble between two ends. Returns false if there are too many.
    pub(super) fn set(&self, ends: [End; 2], trouble: Trouble) -> bool {
        let mut unmet = self.unmet.borrow_mut();
        if let [End::Client(id), _] | [_, End::Client(id)] = &ends
            && trouble != Trouble::Delay(Duration::ZERO)
            && unmet.len() < MAX_FAULTS
        {
            unmet.insert(id.clone());
        }

        let reversed = [ends[1].clone(), ends[0].clone()];
        self.troubles
            .send_modify(|all| all.retain(|(known, _)| *known != ends && *known != reversed));

        trouble == Trouble::Delay(Duration::ZERO)
            || self.troubles.send_if_modified(|all| {
                let has_room = all.len() < MAX_FAULTS;
                all.extend(has_room.then_some((ends, trouble)));
                has_room
            })
    }

    pub(super) fn heal(&self) {
        self.troubles.send_replace(Vec::new());
    }

    /// Describes the faults of clients that have sent nothing meanwhile.
    pub(super) fn never_struck(&self) -> Vec<String> {
        let unmet = self.unmet.borrow();
        unmet.iter().map(|id| format!("a cut or a delay of the client {id:?}")).collect()
    }

    pub(super) fn has_cuts(&self) -> bool {
        self.troubles.borrow().iter().any(|(_, trouble)| *trouble == Trouble::Cut)
    }

    /// Returns how many of these brokers a broker reaches, itself included.
    pub(super) fn reached_by(&self, broker: u16, brokers: &[u16]) -> usize {
        let is_cut = |other: u16| {
            worst(&self.troubles.borrow(), &[broker, other].map(End::Broker)) == Some(Trouble::Cut)
        };
        brokers.iter().filter(|other| **other == broker || !is_cut(**other)).count()
    }

    /// Waits until bytes that have entered the link between two single ends may leave it.
    pub(super) async fn cross(&self, link: &[End; 2], entered: Instant) {
        let mut changes = self.troubles.subscribe();
        loop {
            let trouble = worst(&changes.borrow_and_update(), link);
            if let (Some(_), End::Client(id)) = (trouble, &link[0]) {
                self.unmet.borrow_mut().remove(id);
            }

            match trouble {
                None => return,
                Some(Trouble::Cut) => _ = changes.changed().await,
                Some(Trouble::Delay(round_trip)) => tokio::select! {
                    biased;
                    _ = changes.changed() => {}
                    () = sleep_until(entered + round_trip / 2) => return,
                },
            }
        }
    }
}

fn worst(all: &[([End; 2], Trouble)], link: &[End; 2]) -> Option<Trouble> {
    let joins = |ends: &[End; 2]| {
        (covers(&ends[0], &link[0]) && covers(&ends[1], &link[1]))
            || (covers(&ends[0], &link[1]) && covers(&ends[1], &link[0]))
    };

    all.iter().filter(|(ends, _)| joins(ends)).map(|(_, trouble)| *trouble).max()
}

fn covers(named: &End, single: &End) -> bool {
    matches!((named, single), (End::Brokers, End::Broker(_)) | (End::Clients, End::Client(_)))
        || named == single
}

#[test]
fn link_has_the_worst_trouble_that_covers_it() {
    let end = |text: &str| text.parse::<End>().unwrap();
    let delay = Trouble::Delay(Duration::from_millis(20));
    let all =
        [([end("clients"), end("brokers")], delay), ([end("2"), end("client:a")], Trouble::Cut)];

    assert_eq!(worst(&all, &[end("client:a"), end("2")]), Some(Trouble::Cut));
    assert_eq!(worst(&all, &[end("client:a"), end("1")]), Some(delay));
    assert_eq!(worst(&all, &[end("1"), end("2")]), None);
}

#[tokio::test]
async fn fault_of_a_client_that_sends_nothing_has_never_struck() {
    let links = Links::default();
    let link = |id: &str| [End::Client(id.into()), End::Broker(1)];
    for id in ["app", "misspelt"] {
        links.set(link(id), Trouble::Delay(Duration::from_millis(1)));
    }

    links.cross(&link("app"), Instant::now()).await;
    links.heal();
    assert_eq!(links.never_struck(), [r#"a cut or a delay of the client "misspelt""#]);
}
