//! The broker configs of the metadata quorum and of replication.

use crate::config::definition::Kind::{Boolean, Int, Long, String};
use crate::config::definition::{ConfigDef, FOREVER, Valid, def, unset};

/// The valid values of `replica.selector.class`: names of Kafka's classes.
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
/// The `replica.selector.class` with which consumers fetch from their own rack.
pub const RACK_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The metadata quorum and its snapshots.
pub(super) const QUORUM: &[ConfigDef] = &[
    def("controller.quorum.election.timeout.ms", Int, "1000").at_least(1).at_start().doc(
        "How long votes are waited for, and a leader when there is none; by chance up to twice as \
         long.",
    ),
    def("controller.quorum.fetch.timeout.ms", Int, "1500").at_least(1).at_start().doc(
        "How long a voter may be without an answer of the quorum's leader before it asks for \
         votes.",
    ),
    def("controller.quorum.request.timeout.ms", Int, "2000")
        .at_least(1)
        .at_start()
        .doc("How long an answer of another voter is waited for before it is asked anew."),
    def("metadata.log.max.record.bytes.between.snapshots", Long, "1048576")
        .at_least(1)
        .at_start()
        .doc(
            "Bytes of metadata records after which the metadata is kept as a snapshot. Kafka's \
             default is 20971520.",
        ),
];

/// Broker sessions, replica fetches and the balance of leaders.
pub(super) const REPLICAS: &[ConfigDef] = &[
    def("broker.heartbeat.interval.ms", Int, "200")
        .at_least(1)
        .at_start()
        .doc("How often a broker of a cluster tells the active controller that it lives."),
    def("broker.session.timeout.ms", Int, "1500")
        .at_least(1)
        .at_start()
        .doc("A broker that is silent for longer is fenced: others lead what it led."),
    def("quipu.directory.mark.interval.ms", Int, "600000").at_least(1).at_start().doc(
        "How often a broker of a cluster marks its data directory, so that an older copy of it is \
         known as one.",
    ),
    def("quipu.replica.crash.wait.ms", Int, "0").at_least(0).at_start().doc(
        "How long replicas that have crashed wait for absent ones before one leads; at least one \
         session.",
    ),
    def("quipu.quorum.recovery.wait.ms", Int, "15000")
        .at_least(1_000)
        .at_start()
        .doc("How long --recover-quorum looks for a working quorum, and for newer metadata."),
    def("quipu.voter.crash.wait.ms", Int, "5000").at_least(0).at_start().doc(
        "How long a voter that has crashed waits for absent voters before it helps to elect a \
         controller.",
    ),
    unset("broker.rack", String)
        .at_start()
        .doc("Where this broker stands; replicas are spread over racks."),
    unset("replica.selector.class", String)
        .valid(Valid::OneOf(&["", LEADER_SELECTOR, RACK_SELECTOR]))
        .at_start()
        .doc(
            "Which replica consumers are told to read from: the leader, or one in sync in their \
             own rack (KIP-392).",
        ),
    def("replica.lag.time.max.ms", Long, "10000").at_least(1).at_start().doc(
        "A follower whose log or disk has not had everything for longer leaves the in-sync \
         replicas.",
    ),
    def("replica.fetch.wait.max.ms", Int, "500")
        .at_least(1)
        .at_start()
        .doc("How long a follower's fetch waits at the leader when there is nothing new."),
    def("replica.fetch.response.max.bytes", Int, "4194304")
        .valid(Valid::Between(1024, 64 << 20))
        .at_start()
        .doc("Record bytes in one answer to a follower; a larger batch goes alone."),
    def("replica.fetch.backoff.ms", Int, "100")
        .at_least(1)
        .at_start()
        .doc("How long a follower waits when its leader does not know it yet."),
    def("replica.high.watermark.checkpoint.interval.ms", Long, "5000")
        .at_least(1)
        .at_start()
        .doc("How often the high watermarks are kept on disk."),
    def("replica.socket.timeout.ms", Int, "3000").at_least(1).at_start().doc(
        "How long a follower waits for its leader's answer before it asks for everything anew.",
    ),
    def("leader.replication.throttled.rate", Long, FOREVER).at_least(0).hidden().doc(
        "Bytes a second that leaders here send to throttled replicas that are not in sync \
         (KIP-73).",
    ),
    def("follower.replication.throttled.rate", Long, FOREVER).at_least(0).hidden().doc(
        "Bytes a second that throttled replicas here take while they are not in sync (KIP-73).",
    ),
    def("auto.leader.rebalance.enable", Boolean, "true")
        .doc("Whether the active controller puts preferred leaders back by itself."),
    def("leader.imbalance.check.interval.seconds", Long, "300")
        .at_least(1)
        .doc("How often the active controller looks whether leaders are to be put back."),
    def("leader.imbalance.per.broker.percentage", Int, "10").at_least(0).doc(
        "Preferred leaders are elected when other brokers lead more than this percentage of a \
         broker's partitions.",
    ),
    def("quipu.clock.max.offset.ms", Long, "60000").at_least(1000).at_start().doc(
        "How far a wall clock may be from the median of all before the broker deletes nothing by \
         age.",
    ),
];

/// The balancer in the active controller.
pub(super) const BALANCER: &[ConfigDef] = &[
    unset("quipu.balancer", String).valid(Valid::OneOf(&["off", "advise", "on"])).doc(
        "Whether the controller moves replicas by itself; on in a new cluster, advise in an \
         upgraded one.",
    ),
    def("quipu.balancer.interval.ms", Int, "15000").at_least(100).doc(
        "How often the balancer plans, and how long it waits after a broker has come or gone.",
    ),
    def("quipu.balancer.heal.after.ms", Long, "900000")
        .at_least(1000)
        .doc("How long a broker may be gone before its replicas are made again on others."),
    def("quipu.balancer.disk.percent", Int, "80")
        .valid(Valid::Between(10, 100))
        .doc("The balancer moves replicas away from a disk that is fuller than this."),
    def("quipu.balancer.tolerance.bytes", Long, "8388608")
        .at_least(0)
        .doc("Brokers whose logs differ by fewer bytes count as even."),
    def("quipu.balancer.moves.per.broker", Int, "10")
        .valid(Valid::Between(1, 1000))
        .doc("The most replicas that the balancer has copied from or to one broker at once."),
];
