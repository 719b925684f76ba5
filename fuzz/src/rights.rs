//! Fuzzes authorization. A user with few rights sends any requests to two brokers with different
//! secrets, and must neither learn nor change anything.

use quipu_sim::attacks::{Rights, Twins};

use crate::actions::{self, Action};
use crate::broken_claims;

/// Runs one input, which consists of [`actions`]. Only its requests count. Its length selects the
/// user.
pub fn run(data: &[u8]) {
    broken_claims::reporting(|| play(data));
}

fn play(data: &[u8]) {
    let user = data.len() % Rights::ALL.len();
    let mut twins = Twins::new(Rights::ALL[user]);

    for action in actions::decode(data) {
        if let Action::Request { form, twists } = action {
            twins.ask(&form.request(twins.topic_id(), &twists));
        }
    }
}
