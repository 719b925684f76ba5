//! The broker configs of a node: its identity, its listeners and the limits of its resources.

use crate::config::definition::Kind::{Boolean, Int, List, Long, String};
use crate::config::definition::{ConfigDef, Valid, def, unset};

const NOT_ALONE: &[(&str, &str)] = &[(
    "replicated",
    "acknowledging what only other brokers' memory holds needs a cluster and a replication factor \
     of at least 2; use synced",
)];

/// The id, the listeners, the data directory and the roles.
pub(super) const IDENTITY: &[ConfigDef] = &[
    def("node.id", Int, "1").at_least(0).at_start().doc("The id of this broker in its cluster."),
    def("broker.id", Int, "-1").at_least(-1).at_start().doc("The old name of node.id."),
    def("listeners", List, "PLAINTEXT://127.0.0.1:9092").valid(Valid::NonEmpty).at_start().doc(
        "Where clients are served. Kafka's default is every address; Quipu's is this machine \
         only.",
    ),
    unset("advertised.listeners", List)
        .at_start()
        .doc("The addresses that clients are told to connect to. The default is listeners."),
    def("log.dir", List, "./quipu-data")
        .valid(Valid::NonEmpty)
        .at_start()
        .doc("The data directory."),
    unset("log.dirs", List).at_start().doc("The log directories, one on each disk, when log.dir is not used. The first has the metadata."),
    def("cordoned.log.dirs", List, "")
        .doc("Log directories that get no new replicas, or * for all (KIP-1066)."),
    def("log.dir.failure.timeout.ms", Long, "30000").at_least(1).at_start().doc("One of several log directories goes offline after it has hung for so long."),
    def("replica.alter.log.dirs.io.max.bytes.per.second", Long, "9223372036854775807").at_least(0).hidden().doc("The rate at which replicas are copied between log directories."),
    unset("process.roles", List)
        .at_start()
        .doc("With only 'controller', this node votes and holds no partitions."),
    unset("controller.listener.names", List)
        .at_start()
        .doc("The listener at which other nodes connect."),
    def("controller.quorum.voters", List, "")
        .at_start()
        .doc("The voters as id@host:port, unless quipu.voters is set."),
    def("controller.quorum.bootstrap.servers", List, "")
        .at_start()
        .doc("The voters as host:port, if no other config names them."),
    unset("quipu.cluster.id", String)
        .at_start()
        .doc("The id that the cluster must have. A new cluster gets a random one without it."),
];

/// Connections, requests and memory.
pub(super) const REQUESTS: &[ConfigDef] = &[
    def("socket.request.max.bytes", Int, "104857600")
        .at_least(1)
        .at_start()
        .doc("The largest request."),
    def("telemetry.max.bytes", Int, "1048576")
        .at_least(1)
        .at_start()
        .doc("The largest push of a client's metrics, also after decompression."),
    def("connections.max.idle.ms", Long, "600000")
        .at_start()
        .doc("After this silence a connection is closed; negative is never."),
    def("max.connections", Int, "2147483647")
        .at_least(1)
        .doc("The most connections in all; never more than the file descriptors allow."),
    def("max.connections.per.ip", Int, "2147483647")
        .at_least(0)
        .doc("The most connections of one address."),
    def("max.connections.per.ip.overrides", String, "")
        .doc("max.connections.per.ip by address: address:limit,..."),
    def("queued.max.request.bytes", Long, "268435456").at_least(-1).at_start().doc(
        "The most bytes of requests under way, in all; -1 is no limit, as in Kafka by default.",
    ),
    def("fetch.max.bytes", Int, "57671680")
        .at_least(1024)
        .doc("The most bytes in the response to one fetch."),
    def("max.incremental.fetch.session.cache.slots", Int, "1000")
        .at_least(0)
        .doc("The most fetch sessions of a broker."),
    def("max.request.partition.size.limit", Int, "2000")
        .at_least(1)
        .doc("The most partitions in one page of DescribeTopicPartitions."),
];

/// Quipu's own configs for durability, validation, the disk and connections.
pub(super) const RESOURCES: &[ConfigDef] = &[
    def("quipu.durability", String, "synced")
        .valid(Valid::OneOf(&["synced", "none"]))
        .refuse(NOT_ALONE)
        .at_start()
        .doc(
            "synced: records are acknowledged once they are on disk. none: at once; a power loss \
             takes the last ones.",
        ),
    def("quipu.validate.records", String, "full")
        .valid(Valid::OneOf(&["full", "header"]))
        .at_start()
        .doc(
            "full: check every record of a batch, as Kafka. header: trust producers, check header \
             and checksum only.",
        ),
    def("quipu.max.decompressed.bytes", Int, "134217728")
        .at_least(1)
        .at_start()
        .doc("The largest size of a compressed batch after decompression."),
    def("quipu.hot.tail.bytes", Long, "16777216")
        .at_least(0)
        .at_start()
        .doc("Memory for the newest records of all partitions, served without reading the disk."),
    def("quipu.disk.reserve.bytes", Long, "67108864").at_least(0).at_start().doc(
        "Below this much free space on the volume, produce requests are refused until there is \
         more.",
    ),
    def("quipu.disk.timeout.ms", Int, "5000")
        .at_least(100)
        .at_start()
        .doc("A disk that hangs or fails for longer is reported, and other brokers take over."),
    def("quipu.disk.lanes", Int, "0").valid(Valid::Between(0, 64)).at_start().doc("The threads that write to each log directory; with 0, half of the processors write, at most 8 to each."),
    def("quipu.network.threads", Int, "0").valid(Valid::Between(0, 1_024)).at_start().doc("The threads that serve connections; with 0, one less than there are processors."),
    def("quipu.connection.max.requests", Int, "128")
        .valid(Valid::Between(1, 65_536))
        .at_start()
        .doc("The most requests in progress on one connection. Further ones wait in the socket."),
    def("quipu.connection.max.bytes", Int, "16777216").at_least(1).at_start().doc(
            "The most bytes of requests in progress on one connection. A larger request is \
             handled alone.",
        ),
];

/// The HTTP endpoint, the console, TLS and the addresses of the other brokers.
pub(super) const ENDPOINTS: &[ConfigDef] = &[
    unset("quipu.http.listen", String)
        .at_start()
        .doc("The host:port of /metrics and /health. Without it, they are off."),
    def("quipu.http.tls", Boolean, "false")
        .at_start()
        .doc("Whether /metrics and /health are served with TLS."),
    unset("quipu.console.listen", String)
        .at_start()
        .doc("The host:port of the web console. Without it, the console is off."),
    unset("quipu.console.url", String)
        .at_start()
        .doc("The URLs at which browsers reach the console by a name or through a proxy."),
    def("quipu.console.tls", Boolean, "false")
        .at_start()
        .doc("Whether the console is served with TLS."),
    def("quipu.console.read.only", Boolean, "false")
        .at_start()
        .doc("Whether the console refuses all changes."),
    def("quipu.console.allow.anonymous", Boolean, "false")
        .at_start()
        .doc("Whether the console may listen beyond loopback without authentication."),
    unset("quipu.console.listener", String).at_start().doc(
        "The listener that the console connects to. By default, it prefers the first one with \
             SASL.",
    ),
    unset("quipu.console.client.config", String)
        .at_start()
        .doc("A file of client properties with which the console connects."),
    unset("quipu.console.schema.registry", String)
        .at_start()
        .doc("The URL of the schema registry with which the console decodes records."),
    unset("quipu.schema.registry.listen", String)
        .at_start()
        .doc("The host:port of the schema registry. Without it, the registry is off."),
    def("quipu.schema.registry.allow.anonymous", Boolean, "false").at_start().doc(
        "Whether the schema registry skips authentication, and may still listen beyond \
             loopback.",
    ),
    def("quipu.schema.registry.tls", Boolean, "false")
        .at_start()
        .doc("Whether the schema registry is served with TLS."),
    unset("quipu.schema.registry.client.config", String)
        .at_start()
        .doc("A file of client properties with which the schema registry connects."),
    def("quipu.schema.registry.topic", String, "_schemas")
        .at_start()
        .doc("The topic in which the schema registry keeps the schemas."),
    def("quipu.schema.registry.foreign.group", String, "schema-registry").at_start().doc(
        "The group of another make of schema registry. While it has members, this registry \
             only reads.",
    ),
    def("quipu.schema.registry.compatibility", String, "BACKWARD")
        .at_start()
        .doc("The compatibility level of the schema registry, until one is set in its topic."),
    def("quipu.metrics.max.series", Int, "200000")
        .at_least(0)
        .at_start()
        .doc("The most series about topics, partitions and groups."),
    unset("quipu.peer.tls", String)
        .valid(Valid::OneOf(&["off", "allow", "prefer", "require"]))
        .at_start()
        .doc(
            "Mutual TLS between nodes. The default is require if the controller or inter-broker \
             listener has TLS, or else off.",
        ),
    unset("quipu.ssl.crl.location", String)
        .at_start()
        .doc("A PEM file with lists of revoked certificates."),
    def("quipu.ssl.dynamic.enable", Boolean, "true")
        .at_start()
        .doc("Whether dynamic configs can replace keystores and truststores."),
    unset("quipu.peer.listen", String)
        .at_start()
        .doc("The address at which a broker of a cluster listens for other brokers."),
    unset("quipu.peer.advertised", String).at_start().doc(
        "The address at which other brokers reach a broker that is not in the list of voters.",
    ),
    unset("quipu.join", List)
        .at_start()
        .doc("Peer addresses of members of the cluster to join, in place of quipu.voters."),
    unset("quipu.voters", List).at_start().doc(
        "The voters of the metadata quorum, as id@host:port. Without it or quipu.join, the \
             broker runs alone.",
    ),
];
