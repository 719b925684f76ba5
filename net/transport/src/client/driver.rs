//! The task that owns a client: passes inputs to the machine, and its effects to connections and
//! waiting callers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::{FutureExt, select_biased};
use quipu_client::{
    CallError, Client, ClientEffect, ClientInput, Command, Event, NewRecord, Outcome, Placed,
    Target,
};
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::{Request, Response};

use crate::client::broker_connection::BrokerConnection;
use crate::rt::{Clock, OwnedSemaphorePermit, mpsc, oneshot};
use crate::security::Security;

/// The capacity of the queue of inputs from connections. Connections stop reading while it is full.
const INPUTS: usize = 256;
/// The most orders handled before inputs from connections are read again.
const BURST: usize = 256;
/// The most events that wait in the queue before reports about unreachable brokers are dropped.
const UNREACHABLE_KEPT: usize = 64;

/// An order from a [`Kafka`](super::Kafka) handle.
#[derive(Debug)]
pub(super) enum Order {
    /// A command without an answer.
    Tell(Command),
    /// Records to produce, at least one. Their room in the buffer is freed when all outcomes are
    /// known.
    Produce {
        records: Vec<NewRecord>,
        room: Option<OwnedSemaphorePermit>,
        answer: oneshot::Sender<Vec<Outcome<Placed>>>,
    },
    /// A request to a broker.
    Call {
        target: Target,
        request: Request,
        timeout_ms: i64,
        answer: oneshot::Sender<Result<Response, CallError>>,
    },
    /// A request to leave the group.
    Leave { answer: oneshot::Sender<()> },
}

/// The callers that wait for an outcome, by tag.
#[derive(Debug, Default)]
struct Waiters {
    next_tag: u64,
    /// By the tag of the first record.
    produced: BTreeMap<u64, Producing>,
    answered: BTreeMap<u64, oneshot::Sender<Result<Response, CallError>>>,
    left: Vec<oneshot::Sender<()>>,
}

/// The records of one order, until all of them have an outcome.
#[derive(Debug)]
struct Producing {
    outcomes: Vec<Option<Outcome<Placed>>>,
    missing: usize,
    room: Option<OwnedSemaphorePermit>,
    answer: oneshot::Sender<Vec<Outcome<Placed>>>,
}

/// The state of the task.
pub(super) struct Driver {
    client: Client,
    security: Security,
    clock: Clock,
    connections: BTreeMap<ConnId, BrokerConnection>,
    waiters: Waiters,
    events: mpsc::UnboundedSender<Event>,
    waiting: Arc<AtomicUsize>,
    inputs: mpsc::Receiver<ClientInput>,
    input_sender: mpsc::Sender<ClientInput>,
    effects: Vec<ClientEffect>,
}

impl Driver {
    pub(super) fn new(
        client: Client,
        security: Security,
        events: mpsc::UnboundedSender<Event>,
        waiting: Arc<AtomicUsize>,
    ) -> Driver {
        let (input_sender, inputs) = mpsc::channel(INPUTS);
        Driver {
            client,
            security,
            clock: Clock::start(),
            connections: BTreeMap::new(),
            waiters: Waiters::default(),
            events,
            waiting,
            inputs,
            input_sender,
            effects: Vec::new(),
        }
    }

    /// Runs until the last handle is dropped.
    pub(super) async fn run(mut self, mut orders: mpsc::Receiver<Order>) {
        loop {
            select_biased! {
                input = self.inputs.recv().fuse() => {
                    self.step(input.expect("this task holds a sender itself"));
                }
                order = orders.recv().fuse() => match order {
                    Some(order) => self.handle_order(order),
                    None => return,
                },
                () = self.clock.alarm(self.client.next_wake()).fuse() => {
                    self.step(ClientInput::Wake);
                }
            }

            for _ in 0..BURST {
                let Ok(order) = orders.try_recv() else { break };
                self.handle_order(order);
            }
            self.dispatch();
        }
    }

    fn step(&mut self, input: ClientInput) {
        if let ClientInput::Disconnected { conn, .. } = &input {
            self.connections.remove(conn);
        }
        self.client.step(self.clock.now(), input, &mut self.effects);
    }

    fn handle_order(&mut self, order: Order) {
        let tag = self.waiters.next_tag;
        self.waiters.next_tag += 1;
        let command = match order {
            Order::Tell(command) => command,
            Order::Produce { records, room, answer } => {
                let missing = records.len();
                let outcomes = vec![None; missing];
                self.waiters.next_tag = tag + missing as u64;
                self.waiters.produced.insert(tag, Producing { outcomes, missing, room, answer });
                Command::ProduceMany { first_tag: tag, records }
            }
            Order::Call { target, request, timeout_ms, answer } => {
                self.waiters.answered.insert(tag, answer);
                Command::Call { tag, target, request, timeout_ms }
            }
            Order::Leave { answer } => {
                self.waiters.left.push(answer);
                Command::Leave
            }
        };

        self.step(ClientInput::Command(command));
    }

    fn dispatch(&mut self) {
        let frame_max = self.client.frame_max_bytes();
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            match effect {
                ClientEffect::Connect { conn, addr } => {
                    let connection = BrokerConnection::open(
                        conn,
                        addr,
                        self.security.clone(),
                        frame_max,
                        self.input_sender.clone(),
                    );

                    self.connections.insert(conn, connection);
                }
                ClientEffect::Send { conn, chunks } => {
                    if let Some(connection) = self.connections.get(&conn) {
                        connection.write(chunks);
                    }
                }
                ClientEffect::Close { conn } => {
                    if let Some(connection) = self.connections.remove(&conn) {
                        connection.abort();
                    }
                }
                ClientEffect::Event(event) => self.deliver(event),
            }
        }

        // The next step uses the same memory.
        self.effects = effects;
    }

    /// Sends an event to the caller that waits for it, else to the user's queue. A caller that no
    /// longer waits is ignored.
    fn deliver(&mut self, event: Event) {
        match event {
            Event::Produced { tag, outcome } => self.produced(tag, outcome),
            Event::Answered { tag, result } => match self.waiters.answered.remove(&tag) {
                Some(answer) => drop(answer.send(result)),
                None => self.queue(Event::Answered { tag, result }),
            },
            Event::Left if !self.waiters.left.is_empty() => {
                for answer in self.waiters.left.drain(..) {
                    let _ = answer.send(());
                }
            }
            Event::Unreachable { .. } | Event::Astray { .. }
                if self.waiting.load(Ordering::Relaxed) >= UNREACHABLE_KEPT => {}
            event => self.queue(event),
        }
    }

    /// Keeps the outcome of a record, and answers its order if it was the last one.
    fn produced(&mut self, tag: u64, outcome: Outcome<Placed>) {
        let order = self.waiters.produced.range_mut(..=tag).next_back();
        let order = order.filter(|(first, order)| tag - **first < order.outcomes.len() as u64);
        let Some((&first, order)) = order else {
            return self.queue(Event::Produced { tag, outcome });
        };

        order.outcomes[(tag - first) as usize] = Some(outcome);
        order.missing -= 1;
        if order.missing == 0
            && let Some(order) = self.waiters.produced.remove(&first)
        {
            drop(order.room);
            let _ = order.answer.send(order.outcomes.into_iter().flatten().collect());
        }
    }

    fn queue(&mut self, event: Event) {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _ = self.events.send(event);
    }
}
