package quipu.suites;

import java.io.File;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchRequestData.FetchPartition;
import org.apache.kafka.common.message.FetchRequestData.FetchTopic;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsTopic;
import org.apache.kafka.common.message.ListOffsetsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.ListOffsetsRequest;
import org.apache.kafka.storage.internals.log.LogConfig;

/** The methods of Kafka's log of one replica, answered by ListOffsets, Fetch and DescribeConfigs. */
record LogView(QuipuNode node, MetadataView metadata, TopicPartition topicPartition, String parentDir) {
    public File dir() {
        return new File(parentDir, topicPartition.toString());
    }

    public LogConfig config() {
        Properties all = new ConfigView(node).all(ConfigResource.Type.TOPIC, topicPartition.topic());
        return new LogConfig(all, metadata.topicConfig(topicPartition.topic()).stringPropertyNames());
    }

    public long logStartOffset() {
        return listOffset(ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.EARLIEST_TIMESTAMP);
    }

    public long logEndOffset() {
        return listOffset(ListOffsetsRequest.DEBUGGING_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
    }

    /** Returns the high watermark. A follower tells it only in the response to a fetch, which fails if offset 0 is deleted. */
    public long highWatermark() {
        var partition = new FetchPartition().setPartition(topicPartition.partition()).setPartitionMaxBytes(1);
        var topic = new FetchTopic().setTopicId(metadata.getTopicId(topicPartition.topic())).setPartitions(List.of(partition));
        var response = node.ask(new FetchRequestData().setTopics(List.of(topic)), FetchResponseData.class);

        var result = response.responses().get(0).partitions().get(0);
        if (result.errorCode() == 0) {
            return result.highWatermark();
        }
        return listOffset(ListOffsetsRequest.CONSUMER_REPLICA_ID, ListOffsetsRequest.LATEST_TIMESTAMP);
    }

    private long listOffset(int replicaId, long timestamp) {
        var partition = new ListOffsetsPartition().setPartitionIndex(topicPartition.partition()).setTimestamp(timestamp);
        var topic = new ListOffsetsTopic().setName(topicPartition.topic()).setPartitions(List.of(partition));
        var request = new ListOffsetsRequestData().setReplicaId(replicaId).setTopics(List.of(topic));

        var result = node.ask(request, ListOffsetsResponseData.class).topics().get(0).partitions().get(0);
        if (result.errorCode() != 0) {
            throw Errors.forCode(result.errorCode()).exception("ListOffsets of replica " + replicaId + " at broker " + node.id());
        }
        return result.offset();
    }
}
