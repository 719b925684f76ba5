//! The active controller's handling of registrations. A broker that returns after a crash leaves
//! the ISR together with the others that have crashed, so that all of them stay eligible to lead.

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::{heartbeats, membership};
use crate::ids::BrokerId;
use crate::peer::message::FromController;
use crate::time::Instant;

impl Cluster {
    /// Handles a broker's request to be registered.
    pub(super) fn register(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        from: BrokerId,
        request: &membership::RegistrationRequest,
    ) {
        // A broker may only register itself.
        if request.broker != from {
            return;
        }
        if self.is_older_copy(from) {
            return self.tell_of_later_run(step, from);
        }
        // The request was sent before the broker took a new directory id, since this directory is
        // an older copy.
        if self.greeted_directory(from).is_some_and(|directory| directory != request.directory) {
            return;
        }
        if request.lost_tail {
            // Other replicas may have the records that this broker lost, and must not leave the ISR
            // before it does.
            self.decide_registration(logs, step, from, request);
            return self.let_return(logs, step);
        }
        if self.is_another_run(request)
            && let Some(active) = &mut self.active
        {
            active.returning.insert(from, request.clone());
            // Brokers that are gone leave the ISR first.
            self.wake_active(logs, step);
            return self.let_return(logs, step);
        }
        self.decide_registration(logs, step, from, request);
    }

    /// Registers the returning brokers. If only silent replicas would remain in an ISR without
    /// them, they wait until those are heard from or fenced.
    pub(super) fn let_return(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let ended = self.ended_runs();
        let leaving: Vec<BrokerId> = ended.iter().map(|(broker, _)| *broker).collect();
        if self.view().leaves_only_silent(&leaving, &self.silent_brokers(step.now.mono)) {
            return;
        }

        if ended.len() > 1 {
            let records = heartbeats::fence_together(&self.view(), &ended);
            self.decide_some(logs, step, records);
        }

        let returning = self.active.as_mut().map(|active| std::mem::take(&mut active.returning));
        for (broker, request) in returning.unwrap_or_default() {
            self.decide_registration(logs, step, broker, &request);
        }
    }

    /// Returns the registered runs of the brokers that wait to return as another run.
    pub(super) fn ended_runs(&self) -> Vec<(BrokerId, u64)> {
        let returning = self.active.iter().flat_map(|active| active.returning.values());
        let brokers = self.controller.draft().brokers();

        returning
            .filter(|request| self.is_another_run(request))
            .map(|request| (request.broker, brokers[&request.broker].incarnation))
            .collect()
    }

    /// Returns the brokers that may be gone. A broker that waits to return is alive. The registered
    /// run of this broker is gone if it is an earlier one.
    pub(super) fn silent_brokers(&self, now: Instant) -> Vec<BrokerId> {
        let Some(active) = &self.active else { return Vec::new() };

        let mut silent = active.liveness.silent(now);
        silent.extend(self.is_another_run(&self.registration()).then_some(self.me));
        silent.retain(|broker| !active.returning.contains_key(broker));
        silent
    }

    /// Returns whether a broker that is not fenced registers as another run, with the same
    /// directory.
    fn is_another_run(&self, request: &membership::RegistrationRequest) -> bool {
        let known =
            self.controller.draft().brokers().get(&request.broker).filter(|known| !known.fenced);
        known.is_some_and(|known| {
            known.directory == Some(request.directory) && known.incarnation != request.incarnation
        })
    }

    fn decide_registration(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        from: BrokerId,
        request: &membership::RegistrationRequest,
    ) {
        self.set_first_feature_level(logs, step);

        let now = step.now.mono;
        match self.deciding(logs, now, |view, liveness, (now, at)| {
            membership::register(view, liveness, request, now, at)
        }) {
            Some(Ok(records)) if records.is_empty() => {}
            Some(Ok(records)) => {
                step.cluster_changed(format!("broker {from} registers"));
                self.decide(logs, step, records);
                if !request.lost_tail {
                    let held = self.controller.draft().returned(
                        from,
                        request.directory,
                        self.runs_of(from),
                    );
                    self.decide_some(logs, step, held);
                }
            }
            Some(Err((_, why))) => {
                self.tell_as_controller(step, from, FromController::NotRegistered(why));
            }
            None => {}
        }
    }
}
