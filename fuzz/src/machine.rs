//! Fuzzes a complete broker under all claims. One client sends it any requests, disconnects, waits,
//! and cuts its power.

use quipu_sim::scenarios::Solo;

use crate::actions::{self, Action, TOPIC};
use crate::broken_claims;

/// Runs one input, which consists of [`actions`].
pub fn run(data: &[u8]) {
    broken_claims::reporting(|| play(data));
}

fn play(data: &[u8]) {
    let mut solo = Solo::with_topic(TOPIC);
    let topic = solo.topic_id(TOPIC);

    for action in actions::decode(data) {
        match action {
            Action::Request { form, twists } => {
                solo.ask(&form.request(topic, &twists));
            }
            Action::HangUp => solo.hang_up(),
            Action::Wait { ms } => solo.pass(ms),
            Action::LosePower => solo.lose_power(),
        }
    }

    solo.goes_on();
}
