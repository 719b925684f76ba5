package quipu.suites;

import java.io.UncheckedIOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;

/** The methods of Kafka's metadata cache, answered by Metadata requests to one broker. */
public final class MetadataView {
    private final QuipuNode node;
    private volatile MetadataResponseData last = new MetadataResponseData();

    public MetadataView(QuipuNode node) {
        this.node = node;
    }

    /** Returns the broker's metadata. A broker that is down keeps its last answer, as Kafka's cache keeps its contents. */
    public MetadataResponseData refresh() {
        try {
            if (node.isServing()) {
                last = node.ask(new MetadataRequestData().setTopics(null), MetadataResponseData.class);
            }
        } catch (UncheckedIOException e) {
            System.err.println(e);
        }
        return last;
    }

    public boolean hasAliveBroker(int id) {
        return refresh().brokers().find(id) != null;
    }

    public List<Node> getAliveBrokerNodes(ListenerName listener) {
        return refresh().brokers().stream()
                .map(broker -> new Node(broker.nodeId(), broker.host(), port(broker.nodeId(), listener), broker.rack()))
                .toList();
    }

    public Optional<Node> getAliveBrokerNode(int id, ListenerName listener) {
        return getAliveBrokerNodes(listener).stream().filter(broker -> broker.id() == id).findFirst();
    }

    public Set<String> getAllTopics() {
        return topicNamesToIds().keySet();
    }

    public Map<String, Uuid> topicNamesToIds() {
        return refresh().topics().stream().collect(Collectors.toMap(MetadataResponseTopic::name, MetadataResponseTopic::topicId));
    }

    public Uuid getTopicId(String topic) {
        return topicNamesToIds().getOrDefault(topic, Uuid.ZERO_UUID);
    }

    public boolean contains(String topic) {
        return topic(topic).isPresent();
    }

    public boolean contains(TopicPartition partition) {
        return partition(partition.topic(), partition.partition()).isPresent();
    }

    public Optional<Integer> numPartitions(String topic) {
        return topic(topic).map(found -> found.partitions().size());
    }

    public Optional<LeaderAndIsr> getLeaderAndIsr(String topic, int index) {
        return partition(topic, index).map(found ->
                new LeaderAndIsr(found.leaderId(), found.leaderEpoch(), found.isrNodes(), LeaderRecoveryState.RECOVERED, -1));
    }

    public Optional<Node> getPartitionLeaderEndpoint(String topic, int index, ListenerName listener) {
        return partition(topic, index)
                .map(found -> getAliveBrokerNode(found.leaderId(), listener).orElse(Node.noNode()));
    }

    public Map<Integer, Node> getPartitionReplicaEndpoints(TopicPartition partition, ListenerName listener) {
        List<Integer> replicas = partition(partition.topic(), partition.partition())
                .map(MetadataResponsePartition::replicaNodes)
                .orElse(List.of());
        return getAliveBrokerNodes(listener).stream()
                .filter(broker -> replicas.contains(broker.id()))
                .collect(Collectors.toMap(Node::id, broker -> broker));
    }

    public Properties topicConfig(String topic) {
        return new ConfigView(node).overrides(ConfigResource.Type.TOPIC, topic);
    }

    public Properties groupConfig(String group) {
        return new ConfigView(node).overrides(ConfigResource.Type.GROUP, group);
    }

    Optional<MetadataResponsePartition> partition(String topic, int index) {
        return topic(topic).stream()
                .flatMap(found -> found.partitions().stream())
                .filter(each -> each.partitionIndex() == index)
                .findFirst();
    }

    /** Returns a broker's port on a listener. A response has only the ports of the listener that was asked. */
    private int port(int broker, ListenerName listener) {
        return node.cluster().node(broker).port(listener.value());
    }

    private Optional<MetadataResponseTopic> topic(String name) {
        return Optional.ofNullable(refresh().topics().find(name));
    }
}
