//! Runs the brokers of `quipu dev`: shows their output, carries out the commands of the console and
//! of faults, and stops them together.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::process::ExitStatus;
use std::rc::Rc;
use std::time::Duration;

use quipu_cli::signals::{Signals, StopRequest};
use quipu_console::processes::{ProcessCommand, ProcessState, Processes};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::watch;
use tokio::time::Instant;

use super::error::DevError;
use super::journal::Journal;
use super::layout::Member;
use super::process::{Broker, Event};
use super::terminal::{Stream, say};

/// How long the brokers may take to stop before they are killed.
const PATIENCE: Duration = Duration::from_secs(20);
/// The most lines that wait to be shown. Beyond it, the brokers' output blocks.
const LINES: usize = 256;
/// The most commands of the console that wait.
const COMMANDS: usize = 16;

/// The link to the supervisor.
#[derive(Clone)]
pub(super) struct Controls {
    pub(super) processes: Processes,
    /// Takes the id of a broker that is to stop in order, and to stay away.
    pub(super) stops: Sender<u16>,
}

/// The running brokers.
pub(super) struct Supervisor<'a> {
    members: &'a [Member],
    brokers: BTreeMap<u16, Broker>,
    /// The brokers that were ended on purpose. They may be started again, so they keep the command running.
    killed: BTreeSet<u16>,
    /// The brokers that are started again once they have ended.
    restarting: BTreeSet<u16>,
    /// The deadline for all brokers to end, once they were asked to stop.
    until: Option<Instant>,
    failed: Option<DevError>,
    sender: Sender<Event>,
    events: Receiver<Event>,
    commands: Receiver<(i32, ProcessCommand)>,
    stops: Receiver<u16>,
    states: watch::Sender<BTreeMap<i32, ProcessState>>,
    /// Where the output goes in a cluster for tests.
    journal: Option<Rc<Journal>>,
    /// Whether the brokers are killed at the end, since their data is not kept.
    pub(super) is_ephemeral: bool,
}

impl<'a> Supervisor<'a> {
    /// Returns a supervisor without brokers, and the link to it.
    pub(super) fn new(
        members: &'a [Member],
        journal: Option<Rc<Journal>>,
    ) -> (Supervisor<'a>, Controls) {
        let (sender, events) = channel(LINES);
        let (commander, commands) = channel(COMMANDS);
        let (stopper, stops) = channel(COMMANDS);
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
            stops,
            states,
            journal,
            is_ephemeral: false,
        };
        let processes = Processes { commands: commander, states: watched };
        (supervisor, Controls { processes, stops: stopper })
    }

    pub(super) fn start_all(&mut self) -> Result<(), DevError> {
        self.members.iter().try_for_each(|member| {
            self.start(member, if member.is_founder { &["--new-cluster"] } else { &[] })
        })
    }

    fn start(&mut self, member: &Member, more: &[&str]) -> Result<(), DevError> {
        self.brokers.insert(member.id, Broker::start(member, more, &self.sender)?);
        self.killed.remove(&member.id);
        self.report(member.id, ProcessState::Running);
        Ok(())
    }

    fn start_again(&mut self, id: u16) {
        let member = self.members.iter().find(|member| member.id == id);
        if let Some(Err(why)) = member.map(|member| self.start(member, &[])) {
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

    fn stop_one(&mut self, id: u16) {
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.stop();
            self.killed.insert(id);
            self.restarting.remove(&id);
        }
    }

    /// Shows the output of the brokers until the last one has ended. They are stopped when `purpose`
    /// ends.
    pub(super) async fn live(
        mut self,
        mut signals: Signals,
        purpose: impl Future<Output = Result<(), DevError>>,
    ) -> Result<(), DevError> {
        let mut purpose = std::pin::pin!(purpose);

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
                Some(id) = self.stops.recv(), if until.is_none() => self.stop_one(id),
                outcome = &mut purpose, if until.is_none() => match outcome {
                    Ok(()) => self.stop(),
                    Err(why) => self.fail(why),
                },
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
            StopRequest::Graceful(_) if self.is_ephemeral => self.stop(),
            StopRequest::Graceful(name) => {
                self.say(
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
            Event::Line { id, stream, line } => self.say(stream, &format!("{id} | {line}")),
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
        } else if self.until.is_none() && self.journal.is_some() {
            self.killed.insert(id);
            self.say(Stream::Error, &format!("broker {id} has ended ({outcome})"));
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
            self.say(Stream::Error, "stopping the other brokers");
        }
        self.stop();
    }

    fn stop(&mut self) {
        self.until.get_or_insert(Instant::now() + PATIENCE);
        let end = if self.is_ephemeral { Broker::kill } else { Broker::stop };
        self.brokers.values_mut().for_each(end);
    }

    fn say(&self, stream: Stream, line: &str) {
        match (&self.journal, stream) {
            (None, _) => say(stream, line),
            (Some(journal), Stream::Error) => journal.log(line),
            // The banners have the addresses behind the proxies.
            (Some(_), Stream::Output) => {}
        }
    }

    fn kill(&mut self, why: &str) {
        let ids: Vec<String> = self.brokers.keys().map(ToString::to_string).collect();
        self.failed
            .get_or_insert(DevError::Killed { reason: why.to_string(), brokers: ids.join(", ") });
        self.until = Some(Instant::now() + PATIENCE);
        self.brokers.values_mut().for_each(Broker::kill);
    }
}
