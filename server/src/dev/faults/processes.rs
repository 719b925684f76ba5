//! Kills, stops, pauses and restarts brokers. Each function returns when the process has its new state.

use quipu_console::processes::{ProcessCommand, ProcessState};
use tokio::time::timeout;

use super::error::FaultError;
use crate::dev::readiness::PATIENCE;
use crate::dev::supervisor::Controls;

/// The processes of the brokers.
pub(super) struct Brokers(pub(super) Controls);

impl Brokers {
    /// Returns the ids of all brokers, in any state.
    pub(super) fn ids(&self) -> Vec<u16> {
        self.0.processes.states.borrow().keys().map(|id| *id as u16).collect()
    }

    /// Returns the brokers that are neither paused nor stopped.
    pub(super) fn running(&self) -> Vec<u16> {
        let is_running = |id: &u16| self.state(*id).is_ok_and(|it| it == ProcessState::Running);
        self.ids().into_iter().filter(is_running).collect()
    }

    /// Fails if the cluster has no such broker.
    pub(super) fn state(&self, broker: u16) -> Result<ProcessState, FaultError> {
        let states = self.0.processes.states.borrow();
        states.get(&broker.into()).copied().ok_or_else(|| {
            let ids: Vec<String> = states.keys().map(ToString::to_string).collect();
            FaultError::Invalid(format!(
                "there is no broker {broker}; this cluster has {}",
                ids.join(", ")
            ))
        })
    }

    pub(super) async fn kill(&self, broker: u16) -> Result<(), FaultError> {
        self.check_alive(broker)?;
        self.command(broker, ProcessCommand::Kill, ProcessState::Stopped).await
    }

    pub(super) async fn stop(&self, broker: u16) -> Result<(), FaultError> {
        self.check_alive(broker)?;
        let _ = self.0.stops.send(broker).await;
        self.reach(broker, ProcessState::Stopped).await
    }

    pub(super) async fn pause(&self, broker: u16) -> Result<(), FaultError> {
        self.check_alive(broker)?;
        self.command(broker, ProcessCommand::Pause, ProcessState::Paused).await
    }

    pub(super) async fn resume(&self, broker: u16) -> Result<(), FaultError> {
        self.check_alive(broker)?;
        self.command(broker, ProcessCommand::Resume, ProcessState::Running).await
    }

    pub(super) async fn restart(&self, broker: u16) -> Result<(), FaultError> {
        if self.state(broker)? != ProcessState::Stopped {
            self.stop(broker).await?;
        }
        self.command(broker, ProcessCommand::Restart, ProcessState::Running).await
    }

    /// Lets all brokers run.
    pub(super) async fn heal(&self) -> Result<(), FaultError> {
        for broker in self.ids() {
            match self.state(broker)? {
                ProcessState::Running => {}
                ProcessState::Paused => self.resume(broker).await?,
                ProcessState::Stopped => self.restart(broker).await?,
            }
        }
        Ok(())
    }

    fn check_alive(&self, broker: u16) -> Result<(), FaultError> {
        match self.state(broker)? {
            ProcessState::Stopped => Err(FaultError::NotNow(format!(
                "broker {broker} has ended; `restart` starts it again"
            ))),
            ProcessState::Running | ProcessState::Paused => Ok(()),
        }
    }

    async fn command(
        &self,
        broker: u16,
        command: ProcessCommand,
        then: ProcessState,
    ) -> Result<(), FaultError> {
        let _ = self.0.processes.commands.send((broker.into(), command)).await;
        self.reach(broker, then).await
    }

    async fn reach(&self, broker: u16, state: ProcessState) -> Result<(), FaultError> {
        let mut states = self.0.processes.states.clone();
        let reached = states.wait_for(|all| all.get(&broker.into()) == Some(&state));

        match timeout(PATIENCE, reached).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(FaultError::NotNow(format!(
                "broker {broker} has not reacted within 30 s; `kill` ends it"
            ))),
        }
    }
}
