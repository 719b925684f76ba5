package quipu.suites;

import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import kafka.raft.KafkaRaftManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Topic;
import org.apache.kafka.common.message.DescribeQuorumResponseData;
import org.apache.kafka.common.message.DescribeQuorumResponseData.PartitionData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.ApiError;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.controller.ControllerRequestContext;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/** The methods of Kafka's controller, metadata log and metadata loader, answered by requests and metrics. */
public record QuorumView(QuipuNode node) {
    /** Returns the broker that answers for this node. */
    public Supplier<QuipuNode> broker() {
        return () -> node.isServing() ? node : node.cluster().anyBroker();
    }

    public boolean isActive() {
        return describe().leaderId() == node.id();
    }

    public CompletableFuture<Void> waitForReadyBrokers(int count) {
        while (metadata().refresh().brokers().size() < count) {
            Utils.sleep(10);
        }
        return CompletableFuture.completedFuture(null);
    }

    public CompletableFuture<Map<String, Uuid>> findAllTopicIds(ControllerRequestContext context) {
        return CompletableFuture.completedFuture(metadata().topicNamesToIds());
    }

    public CompletableFuture<Map<String, ResultOrError<Uuid>>> findTopicIds(
            ControllerRequestContext context, Collection<String> names) {
        Map<String, Uuid> ids = metadata().topicNamesToIds();
        ResultOrError<Uuid> unknown = ResultOrError.of(new ApiError(Errors.UNKNOWN_TOPIC_OR_PARTITION));

        Map<String, ResultOrError<Uuid>> results = new HashMap<>();
        names.forEach(name -> results.put(name, ids.containsKey(name) ? ResultOrError.of(ids.get(name)) : unknown));
        return CompletableFuture.completedFuture(results);
    }

    @SuppressWarnings("unchecked")
    public KafkaRaftManager<ApiMessageAndVersion> raftManager() {
        return StandIn.of(KafkaRaftManager.class, this);
    }

    public KafkaRaftClient<?> client() {
        return StandIn.of(KafkaRaftClient.class, this);
    }

    public LeaderAndEpoch leaderAndEpoch() {
        PartitionData quorum = describe();
        OptionalInt leader = quorum.leaderId() < 0 ? OptionalInt.empty() : OptionalInt.of(quorum.leaderId());
        return new LeaderAndEpoch(leader, quorum.leaderEpoch());
    }

    public RaftLog raftLog() {
        return StandIn.of(RaftLog.class, this);
    }

    /** Returns the end of the committed metadata. Tests wait until all brokers have come so far. */
    public LogOffsetMetadata endOffset() {
        return new LogOffsetMetadata(describe().highWatermark());
    }

    /** Returns the last offset of the metadata log that this broker has applied. */
    public long lastAppliedOffset() {
        // A broker of Kafka that is down has no loader, and tests do not wait for it.
        if (!node.isServing()) {
            return Long.MAX_VALUE;
        }

        // DescribeQuorum only tells what the broker has fetched, which it may not know to be committed yet.
        return node.gauge("kafka_server_raftmetrics_high_watermark").orElse(0) - 1;
    }

    private MetadataView metadata() {
        return new MetadataView(broker().get());
    }

    private PartitionData describe() {
        TopicPartition log = Topic.CLUSTER_METADATA_TOPIC_PARTITION;
        var response = broker().get().ask(DescribeQuorumRequest.singletonRequest(log), DescribeQuorumResponseData.class);
        Errors.forCode(response.errorCode()).maybeThrow();
        return response.topics().get(0).partitions().get(0);
    }
}
