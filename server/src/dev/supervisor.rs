//! Runs the brokers of `quipu dev`: shows their output, carries out the console's commands, and stops
//! them together.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use quipu_console::processes::{ProcessCommand, ProcessState, Processes};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::watch;
use tokio::time::Instant;

use super::error::DevError;
use super::layout::Member;
use super::process::{Broker, Event, Stream, say};
use crate::signals::{Signals, StopRequest};

/// How long the brokers may take to stop before they are killed.
const PATIENCE: Duration = Duration::from_secs(20);
/// The most lines that wait to be shown. Beyond it, the brokers' output blocks.
const LINES: usize = 256;
/// The most commands of the console that wait.
const COMMANDS: usize = 16;

/// The running brokers.
pub(super) struct Supervisor<'a> {
    members: &'a [Member],
    brokers: BTreeMap<u16, Broker>,
    /// The brokers that the console has killed. It may start them again, so they keep the command running.
    killed: BTreeSet<u16>,
    /// The brokers that are started again once they have ended.
    restarting: BTreeSet<u16>,
    /// The deadline for all brokers to end, once they were asked to stop.
    until: Option<Instant>,
    failed: Option<DevError>,
    sender: Sender<Event>,
    events: Receiver<Event>,
    commands: Receiver<(i32, ProcessCommand)>,
    states: watch::Sender<BTreeMap<i32, ProcessState>>,
}

impl<'a> Supervisor<'a> {
    /// Returns a supervisor without brokers, and the console's link to it.
    pub(super) fn new(members: &'a [Member]) -> (Supervisor<'a>, Processes) {
        let (sender, events) = channel(LINES);
        let (commander, commands) = channel(COMMANDS);
        let (states, watched) = watch::channel(BTreeMap::new());

        let supervisor = Supervisor {
            members,
            brokers: BTreeMap::new(),
            killed: BTreeSet::new(),
            restarting: BTreeSet::new(),
            until: None,
            failed: None,
            sender,
            events,
            commands,
            states,
        };
        (supervisor, Processes { commands: commander, states: watched })
    }

    pub(super) fn start_all(&mut self) -> Result<(), DevError> {
        self.members.iter().try_for_each(|member| self.start(member))
    }

    fn start(&mut self, member: &Member) -> Result<(), DevError> {
        self.brokers.insert(member.id, Broker::start(member, &self.sender)?);
        self.killed.remove(&member.id);
        self.report(member.id, ProcessState::Running);
        Ok(())
    }

    fn start_again(&mut self, id: u16) {
        let member = self.members.iter().find(|member| member.id == id);
        if let Some(Err(why)) = member.map(|member| self.start(member)) {
            self.fail(why);
        }
    }

    fn report(&self, id: u16, state: ProcessState) {
        self.states.send_modify(|states| _ = states.insert(id.into(), state));
    }

    fn carry_out(&mut self, id: u16, command: ProcessCommand) {
        match (command, self.brokers.get_mut(&id)) {
            (ProcessCommand::Kill, Some(broker)) => {
                broker.kill();
                self.killed.insert(id);
                self.restarting.remove(&id);
            }
            (ProcessCommand::Pause, Some(broker)) => {
                broker.pause();
                self.report(id, ProcessState::Paused);
            }
            (ProcessCommand::Resume, Some(broker)) => {
                broker.resume();
                self.report(id, ProcessState::Running);
            }
            (ProcessCommand::Restart, Some(broker)) => {
                broker.stop();
                self.restarting.insert(id);
            }
            (ProcessCommand::Restart, None) => self.start_again(id),
            (_, None) => {}
        }
    }

    /// Shows the output of the brokers until the last one has ended.
    pub(super) async fn live(mut self, mut signals: Signals) -> Result<(), DevError> {
        while !self.brokers.is_empty() || (self.until.is_none() && !self.killed.is_empty()) {
            let until = self.until;
            let overdue = async {
                match until {
                    Some(until) => tokio::time::sleep_until(until).await,
                    None => std::future::pending().await,
                }
            };

            tokio::select! {
                biased;
                request = signals.next() => self.signalled(request),
                Some((id, command)) = self.commands.recv(), if until.is_none() => {
                    u16::try_from(id).into_iter().for_each(|id| self.carry_out(id, command));
                }
                Some(event) = self.events.recv() => self.take(event),
                () = overdue => self.kill(&format!("not stopped within {} s", PATIENCE.as_secs())),
            }
        }

        self.failed.map_or(Ok(()), Err)
    }

    fn signalled(&mut self, request: StopRequest) {
        match request {
            StopRequest::Immediate => self.kill("Ctrl-C pressed twice"),
            // The brokers are stopping already.
            StopRequest::Graceful(_) if self.until.is_some() => {}
            StopRequest::Graceful(name) => {
                say(
                    Stream::Error,
                    &format!(
                        "{name}: stopping all brokers; Ctrl-C pressed twice ends them at once"
                    ),
                );
                self.stop();
            }
        }
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Line { id, stream, line } => say(stream, &format!("{id} | {line}")),
            Event::Closed { id } => {
                let ended = self.brokers.get_mut(&id).and_then(Broker::closed);
                if let Some(status) = ended
                    && let Some(broker) = self.brokers.remove(&id)
                {
                    self.ended(id, &status, &broker.command);
                }
            }
        }
    }

    /// Handles the end of a broker. If a user has stopped or killed it, that may be an experiment,
    /// so the others continue.
    fn ended(&mut self, id: u16, status: &io::Result<ExitStatus>, command: &str) {
        let outcome = match status {
            Ok(status) if status.code().is_some_and(|code| code != 0) => {
                return self.fail(DevError::BrokerFailed { id, status: *status });
            }
            Ok(status) => status.to_string(),
            Err(why) => why.to_string(),
        };

        self.report(id, ProcessState::Stopped);
        if self.until.is_none() && self.restarting.remove(&id) {
            self.start_again(id);
        } else if self.until.is_none() {
            say(
                Stream::Error,
                &format!(
                    "broker {id} has ended ({outcome}); the others continue. To start it again, \
                     run\n  {command}"
                ),
            );
        }
    }

    pub(super) fn fail(&mut self, why: DevError) {
        self.failed.get_or_insert(why);
        if self.until.is_none() && !self.brokers.is_empty() {
            say(Stream::Error, "stopping the other brokers");
        }
        self.stop();
    }

    fn stop(&mut self) {
        self.until.get_or_insert(Instant::now() + PATIENCE);
        self.brokers.values_mut().for_each(Broker::stop);
    }

    fn kill(&mut self, why: &str) {
        let ids: Vec<String> = self.brokers.keys().map(ToString::to_string).collect();
        self.failed
            .get_or_insert(DevError::Killed { reason: why.to_string(), brokers: ids.join(", ") });
        self.until = Some(Instant::now() + PATIENCE);
        self.brokers.values_mut().for_each(Broker::kill);
    }
}
