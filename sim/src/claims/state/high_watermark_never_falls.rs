//! S2: the high watermark and the log start offset never fall while a broker runs. After a restart,
//! the high watermark is not below what was committed before.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::LogId;
use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct HighWatermarkNeverFalls {
    /// High watermark and log start offset, by broker and log.
    seen: Vec<BTreeMap<LogId, (i64, i64)>>,
    /// Logs that may lack committed records, because of an unclean leader election or because disks
    /// have lost them.
    let_go: BTreeSet<LogId>,
    /// The falls in paused logs, by broker. A move between disks holds back the operation that
    /// replaces or restarts a log, so these falls are judged when the pause ends.
    paused_falls: Vec<Vec<Fall>>,
}

/// A step in which the high watermark or the start offset of a log has fallen.
#[derive(Clone)]
struct Fall {
    log: LogId,
    topic: String,
    before: (i64, i64),
    after: (i64, i64),
}

impl HighWatermarkNeverFalls {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> HighWatermarkNeverFalls {
        HighWatermarkNeverFalls {
            seen: vec![BTreeMap::new(); servers],
            let_go: BTreeSet::new(),
            paused_falls: vec![Vec::new(); servers],
        }
    }

    /// Forgets a log whose place another one takes.
    fn replaced(&mut self, server: usize, log: LogId) {
        self.seen[server].remove(&log);
        self.paused_falls[server].retain(|fall| fall.log != log);
    }

    fn restarted(&mut self, server: usize, log: LogId, at: i64) {
        let falls = self.paused_falls[server].iter_mut().filter(|fall| fall.log == log);
        let before_falls = falls.map(|fall| &mut fall.before);

        for marks in before_falls.chain(self.seen[server].get_mut(&log)) {
            *marks = begun_anew(*marks, at);
        }
    }

    /// Judges the falls in logs that are no longer paused.
    fn judge_falls(&mut self, server: usize, is_paused: impl Fn(LogId) -> bool) -> Verdict {
        self.paused_falls[server]
            .extract_if(.., |fall| !is_paused(fall.log))
            .try_for_each(|fall| advances(&fall.topic, fall.log.partition, fall.before, fall.after))
    }
}

impl Claim for HighWatermarkNeverFalls {
    fn id(&self) -> &'static str {
        "S2"
    }

    fn says(&self) -> &'static str {
        "high watermarks and log start offsets never fall"
    }

    fn let_go(&mut self, log: LogId) {
        self.let_go.insert(log);
    }

    fn lost(&mut self, log: LogId) {
        self.let_go.insert(log);
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        match effect {
            // A follower whose leader lacks committed records starts again from the leader's log.
            Effect::Store { op: StoreOp::Restart { log, .. }, .. } if self.let_go.contains(log) => {
                self.replaced(scene.server, *log);
            }
            // A partition that is moved away may come back. It then has a new log.
            // Another log takes its place.
            Effect::Store {
                op:
                    StoreOp::Remove { log }
                    | StoreOp::SetAside { log }
                    | StoreOp::BeginCopy { log }
                    | StoreOp::AbandonCopy { log },
                ..
            }
            | Effect::Placed { log, dir: None } => self.replaced(scene.server, *log),
            Effect::Store { op: StoreOp::Restart { log, at, .. }, .. } => {
                self.restarted(scene.server, *log, at.0);
            }
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        self.judge_falls(scene.server, |log| scene.broker.is_paused(log))?;

        let several = self.seen.len() > 1;
        let (mut new, mut seen) = (Vec::new(), self.seen[scene.server].iter_mut().peekable());
        for (log, topic, _) in scene.logs() {
            let now = (log.high_watermark().0, log.start().0);
            // Both lists are sorted, so no search is needed.
            while seen.next_if(|(id, _)| **id < log.id()).is_some() {}
            let before = match seen.next_if(|(id, _)| **id == log.id()) {
                Some((_, marks)) => std::mem::replace(marks, now),
                None => {
                    new.push((log.id(), now));
                    now
                }
            };
            match advances(topic, log.id().partition, before, now) {
                Err(_) if scene.broker.is_paused(log.id()) => {
                    let fall = Fall { log: log.id(), topic: topic.to_string(), before, after: now };
                    self.paused_falls[scene.server].push(fall);
                }
                verdict => verdict?,
            }

            // The high watermark must also cover what earlier runs of the process have committed,
            // unless the disk was damaged. For the metadata log it is known only once the quorum
            // has a leader again.
            let known = log.id() != LogId::METADATA || scene.broker.is_ready();
            // Where there are several brokers, none knows it before the leader of the log sends it.
            let known = known && !several;
            // A log whose disk is missing serves nothing, and is checked when the disk is back.
            let known = known && scene.broker.is_online(scene.broker.placement(log.id()).dir);
            if !scene.is_damaged(model, log.id()) && known {
                let committed = model.logs.get(&log.id()).map_or(0, |known| known.committed);
                advances(topic, log.id().partition, (committed, now.1), now)?;
            }
        }
        self.seen[scene.server].extend(new);
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.seen[server].clear();
        self.paused_falls[server].clear();
    }
}

/// Returns the high watermark and log start offset that a log must not fall below after it was
/// restarted at an offset. An empty log may go back to the first offset of the batch within which
/// its leader's log starts.
fn begun_anew((high, start): (i64, i64), at: i64) -> (i64, i64) {
    if high == start { (high.min(at), start.min(at)) } else { (high, start) }
}

fn advances(topic: &str, partition: i32, before: (i64, i64), now: (i64, i64)) -> Verdict {
    if now.0 < before.0 {
        return Err(format!(
            "{topic}-{partition}: the high watermark went from {} to {}",
            before.0, now.0
        ));
    }
    if now.1 < before.1 {
        return Err(format!(
            "{topic}-{partition}: the log start went from {} to {}",
            before.1, now.1
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn falling_high_watermark_breaks_the_claim() {
        assert!(advances("t", 0, (5, 0), (4, 0)).is_err());
        assert!(advances("t", 0, (5, 3), (5, 2)).is_err());
        assert!(advances("t", 0, (5, 3), (5, 3)).is_ok());
        assert!(advances("t", 0, (5, 3), (9, 5)).is_ok());
    }

    #[test]
    fn fall_in_a_paused_log_needs_its_restart_once_the_pause_ends() {
        let log = LogId::METADATA;
        let judged = |before, restarts: &[i64]| {
            let mut claim = HighWatermarkNeverFalls::new(1);
            claim.paused_falls[0].push(Fall { log, topic: "t".into(), before, after: (5, 5) });
            assert!(claim.judge_falls(0, |_| true).is_ok());

            restarts.iter().for_each(|at| claim.restarted(0, log, *at));
            claim.judge_falls(0, |_| false)
        };

        assert!(judged((7, 7), &[7, 5]).is_ok());
        assert!(judged((7, 7), &[7]).is_err());
        assert!(judged((8, 7), &[5]).is_err());
    }

    #[test]
    fn only_an_empty_log_may_start_lower() {
        assert!(advances("t", 0, begun_anew((7, 7), 5), (5, 5)).is_ok());
        assert!(advances("t", 0, begun_anew((7, 7), 5), (4, 4)).is_err());
        assert!(advances("t", 0, begun_anew((8, 7), 5), (5, 5)).is_err());
        assert!(advances("t", 0, begun_anew((7, 7), 9), (7, 7)).is_ok());
    }
}
