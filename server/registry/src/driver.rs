//! Steps the registry's machine, and carries out its effects.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use quipu_client::ClientSettings;
use quipu_protocol::time::Instant;
use quipu_registry::error::ApiError;
use quipu_registry::interface::{Answer, Effect, Input, RequestId, client_settings};
use quipu_registry::machine::Registry;
use quipu_registry::request::Request;
use quipu_schemas::AllLanguages;
use quipu_transport::client::Kafka;
use quipu_transport::rt::Clock;
use tokio::sync::{Notify, oneshot};
use tokio::task::spawn_local;

use crate::options::RegistryOptions;

/// The machine, and everything that its effects need.
pub(crate) struct Driver {
    machine: RefCell<Registry>,
    kafka: Kafka,
    clock: Clock,
    last_request: Cell<u64>,
    waiting: RefCell<BTreeMap<RequestId, oneshot::Sender<Answer>>>,
    /// When the timer task will wake the machine.
    armed: Cell<Option<Instant>>,
    rearm: Notify,
}

impl Driver {
    pub(crate) fn start(options: RegistryOptions) -> Rc<Driver> {
        let RegistryOptions { bootstrap, security, settings, is_lazy, .. } = options;
        let client = ClientSettings { seed: settings.seed, ..client_settings(bootstrap) };
        let (kafka, mut events) = Kafka::open_secured(client, security);

        let driver = Rc::new(Driver {
            machine: RefCell::new(Registry::new(settings, Box::new(AllLanguages))),
            kafka,
            clock: Clock::start(),
            last_request: Cell::new(0),
            waiting: RefCell::default(),
            armed: Cell::new((!is_lazy).then(Instant::default)),
            rearm: Notify::new(),
        });

        // Each failure also reaches the call that it affects.
        spawn_local(async move { while events.next().await.is_some() {} });
        spawn_local(Rc::clone(&driver).keep_time());
        driver
    }

    pub(crate) async fn answer(self: &Rc<Driver>, request: Request) -> Answer {
        let id = RequestId(self.last_request.get() + 1);
        let (sender, answer) = oneshot::channel();
        self.last_request.set(id.0);
        self.waiting.borrow_mut().insert(id, sender);

        self.step(Input::Request(id, request));
        answer.await.unwrap_or_else(|_| Err(ApiError::unavailable("The registry is stopping")))
    }

    fn step(self: &Rc<Driver>, input: Input) {
        let mut effects = Vec::new();
        self.machine.borrow_mut().step(self.clock.now(), input, &mut effects);
        effects.into_iter().for_each(|effect| self.carry_out(effect));

        let next = self.machine.borrow().next_wake();
        if next.is_some_and(|next| self.armed.get().is_none_or(|armed| next < armed)) {
            self.armed.set(next);
            self.rearm.notify_one();
        }
    }

    fn carry_out(self: &Rc<Driver>, effect: Effect) {
        match effect {
            Effect::Reply(id, answer) => {
                let client = self.waiting.borrow_mut().remove(&id).expect("it is answered once");

                // A client that has gone needs no answer.
                let _ = client.send(answer);
            }
            Effect::Call { tag, target, request, timeout_ms } => {
                let driver = Rc::clone(self);
                let limit = Duration::from_millis(timeout_ms as u64);

                spawn_local(async move {
                    let result = driver.kafka.call(target, request, limit).await;
                    driver.step(Input::Answered { tag, result });
                });
            }
            Effect::Warn(what) => tracing::warn!("schema registry: {}", what.escape_debug()),
        }
    }

    async fn keep_time(self: Rc<Driver>) {
        loop {
            tokio::select! {
                biased;
                () = self.rearm.notified() => {}
                () = self.clock.alarm(self.armed.get()) => {
                    self.armed.set(None);
                    self.step(Input::Wake);
                }
            }
        }
    }
}
