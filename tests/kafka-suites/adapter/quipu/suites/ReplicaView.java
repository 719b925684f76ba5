package quipu.suites;

import java.io.File;
import java.util.List;
import java.util.Optional;
import kafka.cluster.Partition;
import kafka.log.LogManager;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DescribeLogDirsRequestData;
import org.apache.kafka.common.message.DescribeLogDirsResponseData;
import org.apache.kafka.common.message.DescribeLogDirsResponseData.DescribeLogDirsResult;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.metadata.MetadataCache;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;
import scala.collection.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/** The methods of Kafka's replica manager and log manager, answered by DescribeLogDirs and Metadata. */
public record ReplicaView(QuipuNode node, MetadataView metadata) {
    public LogManager logManager() {
        return StandIn.of(LogManager.class, this);
    }

    public MetadataCache metadataCache() {
        return StandIn.of(MetadataCache.class, metadata);
    }

    public Seq<File> liveLogDirs() {
        return CollectionConverters.asScala(
                directories().stream().filter(each -> each.errorCode() == 0).map(each -> new File(each.logDir())).toList());
    }

    public boolean isLogDirOnline(String path) {
        return liveLogDirs().contains(new File(path));
    }

    public Option<UnifiedLog> getLog(TopicPartition partition, boolean isFuture) {
        return OptionConverters.toScala(find(partition, isFuture).map(log -> StandIn.of(UnifiedLog.class, log)));
    }

    public Option<UnifiedLog> getLog(TopicPartition partition) {
        return getLog(partition, false);
    }

    public Option<UnifiedLog> localLog(TopicPartition partition) {
        return getLog(partition);
    }

    public UnifiedLog localLogOrException(TopicPartition partition) {
        return getLog(partition).get();
    }

    public Option<Partition> onlinePartition(TopicPartition partition) {
        return getLog(partition).map(log -> StandIn.of(Partition.class, new PartitionView(this, partition)));
    }

    private List<DescribeLogDirsResult> directories() {
        if (!node.isServing()) {
            throw new InsidesError("the logs after the shutdown");
        }
        return node.ask(new DescribeLogDirsRequestData().setTopics(null), DescribeLogDirsResponseData.class).results();
    }

    private Optional<LogView> find(TopicPartition partition, boolean isFuture) {
        for (DescribeLogDirsResult directory : node.isServing() ? directories() : List.<DescribeLogDirsResult>of()) {
            boolean hasLog = directory.topics().stream()
                    .filter(topic -> topic.name().equals(partition.topic()))
                    .flatMap(topic -> topic.partitions().stream())
                    .anyMatch(log -> log.partitionIndex() == partition.partition() && log.isFutureKey() == isFuture);
            if (hasLog) {
                return Optional.of(new LogView(node, metadata, partition, directory.logDir()));
            }
        }
        return Optional.empty();
    }

    /** The methods of Kafka's partition. */
    record PartitionView(ReplicaView replicas, TopicPartition topicPartition) {
        public Option<Integer> leaderReplicaIdOpt() {
            return OptionConverters.toScala(state().map(MetadataResponsePartition::leaderId).filter(id -> id >= 0));
        }

        public int getLeaderEpoch() {
            return state().orElseThrow().leaderEpoch();
        }

        public boolean isLeader() {
            return leaderReplicaIdOpt().contains(replicas.node.id());
        }

        public Option<Integer> leaderIdIfLocal() {
            return isLeader() ? leaderReplicaIdOpt() : Option.empty();
        }

        public Option<UnifiedLog> leaderLogIfLocal() {
            return isLeader() ? replicas.getLog(topicPartition) : Option.empty();
        }

        private Optional<MetadataResponsePartition> state() {
            return replicas.metadata.partition(topicPartition.topic(), topicPartition.partition());
        }
    }
}
