//! The faults, and their words for `quipu dev fault`.

/// A fault. Brokers have the ids from 1.
#[derive(Clone, Copy, Debug)]
pub enum Fault<'a> {
    /// Ends a broker with `kill -9`.
    Kill(u16),
    /// Stops a broker in order.
    Stop(u16),
    /// Freezes a broker. Its connections stay open.
    Pause(u16),
    /// Lets a paused broker continue.
    Resume(u16),
    /// Starts a broker again. One that runs is stopped in order first.
    Restart(u16),
    /// Gives the partitions of a topic other leaders.
    MoveLeader {
        /// The topic.
        topic: &'a str,
        /// Only this partition.
        partition: Option<i32>,
        /// The new leader, instead of the next in-sync replica.
        to: Option<u16>,
    },
    /// Gives a group another coordinator.
    MoveGroupCoordinator(&'a str),
    /// Gives a transactional id another coordinator.
    MoveTransactionCoordinator(&'a str),
    /// Lets the next requests succeed, and closes their connections in place of the answers. The
    /// default API is `produce`.
    LoseAnswer(Requests<'a>),
    /// Answers the next requests with an error such as `NOT_ENOUGH_REPLICAS`.
    Error(&'a str, Requests<'a>),
    /// Holds back all bytes on a link.
    Cut(End<'a>, End<'a>),
    /// Makes each round trip on a link longer by so many milliseconds.
    Delay(End<'a>, End<'a>, u32),
    /// Lets a member join a group and leave again.
    Rebalance(&'a str),
    /// Removes the members of a group.
    ExpireMember {
        /// The group.
        group: &'a str,
        /// Only members with this client id.
        client: Option<&'a str>,
    },
    /// Aborts the open transaction of one id, or all, and fences the producers.
    ExpireTransaction(Option<&'a str>),
    /// Leaves no free space on one broker's disk, or on all.
    FillDisk(Option<u16>),
    /// Causes one fault after another in the background, drawn from this seed or a new one.
    Mix(Option<u64>),
    /// Ends all faults, and waits until all replicas are in sync.
    Heal,
}

/// The requests that a fault waits for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Requests<'a> {
    /// `produce`, `commit`, or Kafka's name of any API.
    pub api: Option<&'a str>,
    /// Only requests about this topic.
    pub topic: Option<&'a str>,
    /// Only requests with this client id.
    pub client: Option<&'a str>,
    /// Their number, instead of one.
    pub count: Option<u32>,
}

/// One end of a link.
#[derive(Clone, Copy, Debug)]
pub enum End<'a> {
    /// One broker.
    Broker(u16),
    /// All brokers.
    Brokers,
    /// The connections with this client id.
    Client(&'a str),
    /// All clients.
    Clients,
}

/// The words of a command.
struct Words(Vec<String>);

impl Fault<'_> {
    pub(crate) fn words(self) -> Vec<String> {
        let named = |name: &str| Words(vec![name.into()]);

        let words = match self {
            Fault::Kill(broker) => named("kill").values([broker]),
            Fault::Stop(broker) => named("stop").values([broker]),
            Fault::Pause(broker) => named("pause").values([broker]),
            Fault::Resume(broker) => named("resume").values([broker]),
            Fault::Restart(broker) => named("restart").values([broker]),
            Fault::MoveLeader { topic, partition, to } => {
                named("move-leader").flag("partition", partition).flag("to", to).values([topic])
            }
            Fault::MoveGroupCoordinator(id) => named("move-coordinator").flag("group", Some(id)),
            Fault::MoveTransactionCoordinator(id) => {
                named("move-coordinator").flag("transactional-id", Some(id))
            }
            Fault::LoseAnswer(requests) => {
                named("lose-answer").requests(requests).values(requests.api)
            }
            Fault::Error(code, requests) => {
                named("error").requests(requests).flag("api", requests.api).values([code])
            }
            Fault::Cut(one, other) => named("cut").values([one.word(), other.word()]),
            Fault::Delay(one, other, ms) => {
                named("delay").values([one.word(), other.word(), ms.to_string()])
            }
            Fault::Rebalance(group) => named("rebalance").values([group]),
            Fault::ExpireMember { group, client } => {
                named("expire-member").flag("client", client).values([group])
            }
            Fault::ExpireTransaction(id) => named("expire-transaction").values(id),
            Fault::FillDisk(broker) => named("fill-disk").values(broker),
            Fault::Mix(seed) => named("mix").flag("seed", seed),
            Fault::Heal => named("heal"),
        };
        words.0
    }
}

impl End<'_> {
    fn word(self) -> String {
        match self {
            End::Broker(id) => id.to_string(),
            End::Brokers => "brokers".into(),
            End::Client(id) => format!("client:{id}"),
            End::Clients => "clients".into(),
        }
    }
}

impl Words {
    fn flag(mut self, name: &str, value: Option<impl ToString>) -> Words {
        self.0.extend(value.map(|value| format!("--{name}={}", value.to_string())));
        self
    }

    fn requests(self, requests: Requests<'_>) -> Words {
        self.flag("topic", requests.topic)
            .flag("client", requests.client)
            .flag("count", requests.count)
    }

    fn values(mut self, values: impl IntoIterator<Item = impl ToString>) -> Words {
        self.0.push("--".into());
        self.0.extend(values.into_iter().map(|value| value.to_string()));
        self
    }
}
