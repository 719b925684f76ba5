//! P11: no broker logs the same line over and over, and no two brokers exchange the same messages
//! without any progress.

use std::collections::BTreeMap;

use quipu_log::replica::messages::FetchResult;
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_step::interface::{Effect, Note};
use quipu_step::peer::message::PeerMessage;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// A second, in microseconds.
const SECOND: u64 = 1_000_000;
/// How often the same thing may be logged or sent within a second.
const MOST: u32 = 100;

/// The claim.
pub struct NoEndlessRepetition {
    brokers: Vec<Said>,
}

/// What a broker has logged and refused within the current second.
#[derive(Clone, Default)]
struct Said {
    since: u64,
    lines: BTreeMap<String, u32>,
    /// By follower and by the end of its log. One that works off old answers is refused at each new end.
    refusals: BTreeMap<(BrokerId, Option<Offset>), u32>,
}

impl NoEndlessRepetition {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> NoEndlessRepetition {
        NoEndlessRepetition { brokers: vec![Said::default(); servers] }
    }
}

impl Claim for NoEndlessRepetition {
    fn id(&self) -> &'static str {
        "P11"
    }

    fn says(&self) -> &'static str {
        "no broker repeats a log line or a message without end"
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        self.brokers[scene.server].told(scene.now.mono.0, effect)
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.brokers[server] = Said::default();
    }
}

impl Said {
    fn told(&mut self, now: u64, effect: &Effect) -> Verdict {
        let (times, what) = match effect {
            Effect::Note(Note::Warn(line) | Note::LeaderLacksCommitted(line)) => {
                self.begin_second(now);
                (self.lines.entry(line.to_string()).or_default(), line.to_string())
            }
            Effect::Send { to, message: PeerMessage::ReplicaAnswer(answer) } => {
                let refused = |news: &FetchResult<_>| matches!(news, FetchResult::Refused(_));
                if answer.partitions.is_empty()
                    || !answer.partitions.iter().all(|(_, of)| refused(&of.news))
                {
                    return Ok(());
                }
                let end = answer.partitions[0].1.about.map(|about| about.end);

                self.begin_second(now);
                (
                    self.refusals.entry((*to, end)).or_default(),
                    format!("a refusal to follower {to}"),
                )
            }
            _ => return Ok(()),
        };
        *times += 1;
        if *times > MOST {
            Err(format!("more than {MOST} times within a second: {what}"))
        } else {
            Ok(())
        }
    }

    fn begin_second(&mut self, now: u64) {
        if now.saturating_sub(self.since) >= SECOND {
            *self = Said { since: now, ..Said::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs the same line `times` times, once every `every` microseconds.
    fn told(times: u64, every: u64) -> Verdict {
        let (mut said, line) =
            (Said::default(), Effect::Note(Note::Warn("it cannot be read".into())));
        (0..times).try_for_each(|at| said.told(at * every, &line))
    }

    #[test]
    fn line_may_repeat_slowly() {
        assert!(told(100, 100).is_ok());
        assert!(told(101, 100).is_err());
        assert!(told(10_000, 20_000).is_ok(), "fifty a second");
    }
}
