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
        "How long a voter waits for votes or for a new leader. A random part makes it up to \
             twice as long.",
    ),
    def("controller.quorum.fetch.timeout.ms", Int, "1500").at_least(1).at_start().doc(
        "How long a voter waits for a response of the quorum's leader before it asks for \
             votes.",
    ),
    def("controller.quorum.request.timeout.ms", Int, "2000")
        .at_least(1)
        .at_start()
        .doc("How long a voter waits for the response of another one before it retries."),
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
        .doc("How often a broker sends a heartbeat to the active controller."),
    def("broker.session.timeout.ms", Int, "1500").at_least(1).at_start().doc(
        "A broker without a heartbeat for this long is fenced, and others lead its \
             partitions.",
    ),
    def("quipu.directory.mark.interval.ms", Int, "600000").at_least(1).at_start().doc(
        "How often a broker marks its data directory, so that the cluster recognizes an older \
             copy of it.",
    ),
    def("quipu.replica.crash.wait.ms", Int, "0").at_least(0).at_start().doc(
        "How long crashed replicas wait for absent ones before one leads. They wait for at \
             least a broker session.",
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
        .doc("The rack or zone of this broker; empty removes it. Replicas are spread over racks."),
    unset("replica.selector.class", String)
        .valid(Valid::OneOf(&["", LEADER_SELECTOR, RACK_SELECTOR]))
        .at_start()
        .doc(
            "Which replica consumers are told to read from: the leader, or one in sync in their \
             own rack (KIP-392).",
        ),
    def("replica.lag.time.max.ms", Long, "10000")
        .at_least(1)
        .at_start()
        .doc("A follower that has not caught up for this long leaves the in-sync replicas."),
    def("replica.fetch.wait.max.ms", Int, "500")
        .at_least(1)
        .at_start()
        .doc("How long a follower's fetch waits at the leader when there is nothing new."),
    def("replica.fetch.response.max.bytes", Int, "4194304")
        .valid(Valid::Between(1024, 64 << 20))
        .at_start()
        .doc("The most record bytes in one response to a follower. A larger batch is sent alone."),
    def("replica.fetch.backoff.ms", Int, "100")
        .at_least(1)
        .at_start()
        .doc("How long a follower waits before it retries a fetch that its leader has refused."),
    def("replica.high.watermark.checkpoint.interval.ms", Long, "5000")
        .at_least(1)
        .at_start()
        .doc("How often the high watermarks are kept on disk."),
    def("replica.socket.timeout.ms", Int, "3000")
        .at_least(1)
        .at_start()
        .doc("How long a follower waits for its leader's response before it fetches anew."),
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
        .doc("How often the active controller checks whether preferred leaders should be elected."),
    def("leader.imbalance.per.broker.percentage", Int, "0").at_least(0).doc(
        "Preferred leaders are elected when other brokers lead more than this percentage of a \
         broker's partitions.",
    ),
    def("quipu.clock.max.offset.ms", Long, "60000").at_least(1000).at_start().doc(
        "A broker deletes nothing by age while its clock differs from the cluster's median by \
             more than this.",
    ),
];

/// The balancer in the active controller.
pub(super) const BALANCER: &[ConfigDef] = &[
    unset("quipu.balancer", String).valid(Valid::OneOf(&["off", "advise", "on"])).doc(
        "Whether the controller moves replicas. The default is on, or advise in an upgraded \
             cluster.",
    ),
    def("quipu.balancer.interval.ms", Int, "15000").at_least(100).doc(
        "How often the balancer plans, and how long it waits after a broker has come or gone.",
    ),
    def("quipu.balancer.heal.after.ms", Long, "900000").at_least(1000).doc(
        "How long a broker or a disk may be gone before its replicas are copied to other \
             brokers.",
    ),
    def("quipu.balancer.disk.percent", Int, "80")
        .valid(Valid::Between(10, 100))
        .doc("The balancer moves replicas away from a disk that is fuller than this."),
    def("quipu.balancer.tolerance.bytes", Long, "8388608")
        .at_least(0)
        .doc("Brokers whose logs differ by fewer bytes count as even."),
    def("quipu.balancer.moves.per.broker", Int, "10")
        .valid(Valid::Between(1, 1000))
        .doc("The most replicas that the balancer copies from or to one broker at a time."),
];
