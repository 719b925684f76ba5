package quipu.suites;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.stream.Collectors;
import kafka.server.SharedServer;

/** The nodes that have one cluster id. */
public final class Cluster {
    private static final Map<String, Cluster> BY_ID = new ConcurrentHashMap<>();

    private final Map<Integer, QuipuNode> nodes = new ConcurrentSkipListMap<>();
    private final Map<Integer, Integer> peerPorts = new ConcurrentHashMap<>();

    private Cluster() {}

    /** Returns the node of a server. The broker and the controller of a combined node have one server, and so one process. */
    public static QuipuNode nodeOf(SharedServer server) {
        Cluster cluster = BY_ID.computeIfAbsent(server.clusterId(), id -> new Cluster());
        return cluster.nodes.compute(server.nodeId(), (id, known) ->
                known != null && known.belongsTo(server) ? known : new QuipuNode(cluster, server));
    }

    /** Returns the nodes of all clusters that this JVM has made. */
    static List<QuipuNode> allNodes() {
        return BY_ID.values().stream().flatMap(cluster -> cluster.nodes.values().stream()).toList();
    }

    /** Returns the port between nodes for an id. It stays when a test replaces a broker by one with other configs. */
    int peerPort(int id) {
        return peerPorts.computeIfAbsent(id, unused -> Ports.takeForPeers());
    }

    QuipuNode node(int id) {
        return nodes.get(id);
    }

    List<QuipuNode> controllers() {
        return nodes.values().stream().filter(QuipuNode::isController).toList();
    }

    /** Returns the value of quipu.voters. */
    String voters() {
        return controllers().stream().map(node -> node.id() + "@" + node.peerAddress()).collect(Collectors.joining(","));
    }

    /** Returns a running broker. Quipu's controllers serve no clients, so the views of a controller ask a broker. */
    QuipuNode anyBroker() {
        return nodes.values().stream()
                .filter(QuipuNode::isServing)
                .findFirst()
                .orElseThrow(() -> new InsidesError("a controller that answers without a broker"));
    }
}
