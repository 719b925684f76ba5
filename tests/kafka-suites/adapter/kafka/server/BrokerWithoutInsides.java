package kafka.server;

import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.server.common.NodeToControllerChannelManager;
import org.apache.kafka.server.log.remote.storage.RemoteLogManager;
import org.apache.kafka.server.metrics.KafkaMetricsGroup;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;
import org.apache.kafka.server.metrics.LinuxIoMetricsCollector;
import org.apache.kafka.server.util.Scheduler;
import org.apache.kafka.storage.internals.log.LogDirFailureChannel;
import org.apache.kafka.storage.log.metrics.BrokerTopicStats;
import quipu.suites.InsidesError;
import scala.Option;

/** The members of Kafka's broker that no request can answer. Names with dollar signs are the fields of a Scala trait. */
public abstract class BrokerWithoutInsides implements KafkaBroker {
    @Override
    public KafkaRequestHandlerPool dataPlaneRequestHandlerPool() {
        throw new InsidesError("dataPlaneRequestHandlerPool");
    }

    @Override
    public Scheduler kafkaScheduler() {
        throw new InsidesError("kafkaScheduler");
    }

    @Override
    public KafkaYammerMetrics kafkaYammerMetrics() {
        throw new InsidesError("kafkaYammerMetrics");
    }

    @Override
    public LogDirFailureChannel logDirFailureChannel() {
        throw new InsidesError("logDirFailureChannel");
    }

    @Override
    public Option<RemoteLogManager> remoteLogManagerOpt() {
        throw new InsidesError("remoteLogManagerOpt");
    }

    @Override
    public Metrics metrics() {
        throw new InsidesError("metrics");
    }

    @Override
    public QuotaFactory.QuotaManagers quotaManagers() {
        throw new InsidesError("quotaManagers");
    }

    @Override
    public BrokerTopicStats brokerTopicStats() {
        throw new InsidesError("brokerTopicStats");
    }

    @Override
    public NodeToControllerChannelManager clientToControllerChannelManager() {
        throw new InsidesError("clientToControllerChannelManager");
    }

    @Override
    public int NumFetchSessionCacheShards() {
        throw new InsidesError("NumFetchSessionCacheShards");
    }

    @Override
    public String logIdent() {
        throw new InsidesError("logIdent");
    }

    @Override
    public KafkaMetricsGroup kafka$server$KafkaBroker$$metricsGroup() {
        throw new InsidesError("metricsGroup");
    }

    @Override
    public LinuxIoMetricsCollector kafka$server$KafkaBroker$$linuxIoMetricsCollector() {
        throw new InsidesError("linuxIoMetricsCollector");
    }

    @Override
    public void logIdent_$eq(String value) {}

    @Override
    public void kafka$server$KafkaBroker$_setter_$NumFetchSessionCacheShards_$eq(int value) {}

    @Override
    public void kafka$server$KafkaBroker$_setter_$kafka$server$KafkaBroker$$metricsGroup_$eq(KafkaMetricsGroup value) {}

    @Override
    public void kafka$server$KafkaBroker$_setter_$kafka$server$KafkaBroker$$linuxIoMetricsCollector_$eq(
            LinuxIoMetricsCollector value) {}
}
