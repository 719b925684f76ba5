//! A Kafka client over sockets: handles for users, and one task that drives `quipu_client`.

mod broker_connection;
mod driver;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use quipu_client::{
    Address, CallError, Client, ClientSettings, Command, Event, Failure, NewRecord, Outcome,
    Placed, ProducerSettings, Target,
};
use quipu_protocol::record::build::record_bytes_bound;
use quipu_protocol::wire::{Request, Response};

use crate::client::driver::{Driver, Order};
use crate::rt::{self, Semaphore, Spawner, mpsc, oneshot};
use crate::security::Security;

pub use crate::connect_error::ConnectError;

/// The capacity of the queue of orders to the client's task.
const ORDERS: usize = 1024;

/// A Kafka client. Clones share its connections, which close when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Kafka {
    orders: mpsc::Sender<Order>,
}

/// The queue of events that answer no call: records, assignments, unreachable brokers.
#[derive(Debug)]
pub struct Events {
    queue: mpsc::UnboundedReceiver<Event>,
    waiting: Arc<AtomicUsize>,
}

/// The pending outcome of one produced record.
#[derive(Debug)]
pub struct Delivery {
    one: Deliveries,
}

/// The pending outcomes of records that were queued together.
#[derive(Debug)]
pub struct Deliveries {
    fates: oneshot::Receiver<Vec<Outcome<Placed>>>,
    count: usize,
}

/// The producer of a client, with a bounded buffer.
#[derive(Clone, Debug)]
pub struct Producer {
    kafka: Kafka,
    room: Arc<Semaphore>,
    room_bytes: u32,
}

impl Kafka {
    /// Creates a client that connects when it gets its first command, and secures each connection.
    /// Must be called within a runtime, in which its task runs.
    ///
    /// # Panics
    /// When `settings` name no bootstrap server.
    pub fn open_secured(settings: ClientSettings, security: Security) -> (Kafka, Events) {
        let (orders, incoming) = mpsc::channel(ORDERS);
        let (events, queue) = mpsc::unbounded_channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let driver = Driver::new(Client::new(settings), security, events, waiting.clone());
        Spawner::current().spawn(driver.run(incoming));
        (Kafka { orders }, Events { queue, waiting })
    }

    /// Sends one request to the broker that `target` selects, and waits for the response for at
    /// most `limit`.
    pub async fn call(
        &self,
        target: Target,
        request: impl Into<Request>,
        limit: Duration,
    ) -> Result<Response, CallError> {
        let (answer, answered) = oneshot::channel();
        let timeout_ms = i64::try_from(limit.as_millis()).unwrap_or(i64::MAX);
        let request = request.into();
        self.order(Order::Call { target, request, timeout_ms, answer }).await;
        answered.await.unwrap_or_else(|_| Err(CallError::Failed(ended())))
    }

    /// Returns a producer with these settings. A client has one producer: a second call replaces
    /// the settings of the first.
    pub async fn producer(&self, settings: ProducerSettings) -> Producer {
        let room_bytes = u32::try_from(settings.buffer_bytes).unwrap_or(u32::MAX).min(1 << 29);
        self.tell(Command::Producer(settings)).await;
        Producer {
            kafka: self.clone(),
            room: Arc::new(Semaphore::new(room_bytes as usize)),
            room_bytes,
        }
    }

    /// Sends a command. Its results appear in [`Events`]. A caller that sends commands with its own
    /// tags must not use any other method that waits for an answer.
    pub async fn tell(&self, command: Command) {
        self.order(Order::Tell(command)).await;
    }

    /// Commits the processed offsets and leaves the group. Returns when the coordinator has
    /// confirmed it or cannot be reached.
    pub async fn leave(&self) {
        let (answer, answered) = oneshot::channel();
        self.order(Order::Leave { answer }).await;
        // An error means that the client has ended, and its group membership with it.
        let _ = answered.await;
    }

    async fn order(&self, order: Order) {
        // The client's task ends only after the last handle, or by a panic that was reported.
        // Callers that wait see that.
        let _ = self.orders.send(order).await;
    }
}

impl Events {
    /// Returns the next event, or `None` after the client has ended.
    pub async fn next(&mut self) -> Option<Event> {
        let event = self.queue.recv().await;
        if event.is_some() {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
        }
        event
    }

    /// Returns the next event, or `None` if there is none within `limit`.
    pub async fn next_within(&mut self, limit: Duration) -> Option<Event> {
        rt::timeout(limit, self.next()).await.flatten()
    }
}

impl Delivery {
    /// Waits for the outcome of the record.
    pub async fn fate(mut self) -> Outcome<Placed> {
        self.one.fates().await.pop().expect("a delivery has one record")
    }
}

impl Deliveries {
    /// Waits for the outcomes of all records, and returns them in order. The future may be dropped
    /// and this method called again, until it has returned once.
    pub async fn fates(&mut self) -> Vec<Outcome<Placed>> {
        (&mut self.fates).await.unwrap_or_else(|_| vec![Outcome::Unknown(ended()); self.count])
    }
}

impl Producer {
    /// Queues a record for sending. Waits while the buffer is full.
    pub async fn send(&self, record: NewRecord) -> Delivery {
        let bytes = room_for(&record);
        Delivery { one: self.queue(vec![record], bytes).await }
    }

    /// Queues records for sending, at a much lower cost than one by one. Waits while the buffer is
    /// full. Returns their deliveries in order: several, if they do not fit into the buffer at
    /// once.
    pub async fn send_many(&self, mut records: Vec<NewRecord>) -> Vec<Deliveries> {
        let mut deliveries = Vec::new();
        while !records.is_empty() {
            let (count, bytes) = self.fitting(&records);
            let rest = records.split_off(count);
            deliveries.push(self.queue(records, bytes).await);
            records = rest;
        }

        deliveries
    }

    /// Sends lingering batches at once.
    pub async fn flush(&self) {
        self.kafka.tell(Command::Flush).await;
    }

    /// Returns how many of the first records fit into the buffer, at least one, and their bytes.
    fn fitting(&self, records: &[NewRecord]) -> (usize, usize) {
        let mut bytes = 0;
        for (count, record) in records.iter().enumerate() {
            let more = bytes + room_for(record);
            if count > 0 && more > self.room_bytes as usize {
                return (count, bytes);
            }
            bytes = more;
        }

        (records.len(), bytes)
    }

    async fn queue(&self, records: Vec<NewRecord>, bytes: usize) -> Deliveries {
        // A record larger than the whole buffer waits until the buffer is empty.
        let wanted = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.room_bytes);
        let room = self.room.clone().acquire_many_owned(wanted).await.ok();

        let (answer, fates) = oneshot::channel();
        let count = records.len();
        self.kafka.order(Order::Produce { records, room, answer }).await;
        Deliveries { fates, count }
    }
}

/// Returns the bytes that a record takes in the buffer.
fn room_for(record: &NewRecord) -> usize {
    let headers: Vec<(&[u8], Option<&[u8]>)> =
        record.headers.iter().map(|h| (h.key.as_ref(), h.value.as_deref())).collect();
    record_bytes_bound(record.key.as_deref(), record.value.as_deref(), &headers)
}

/// Opens a connection and closes it again. Returns how long it took to connect, or why it failed.
pub async fn dial(addr: &Address, limit: Duration) -> Result<Duration, ConnectError> {
    let clock = rt::Clock::start();
    let begun = clock.mono();
    match rt::timeout(limit, rt::connect(&addr.host, addr.port)).await {
        Some(Ok(_)) => Ok(clock.mono().since(begun)),
        Some(Err(error)) => Err(error.into()),
        None => Err(ConnectError::TimedOut(limit)),
    }
}

fn ended() -> Failure {
    Failure::local("the client has ended")
}
