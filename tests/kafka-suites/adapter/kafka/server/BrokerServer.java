package kafka.server;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import kafka.log.LogManager;
import kafka.network.SocketServer;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.coordinator.group.GroupConfigManager;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.security.CredentialProvider;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.authorizer.Authorizer;
import quipu.suites.AclView;
import quipu.suites.BrokerConfigView;
import quipu.suites.Cluster;
import quipu.suites.CredentialView;
import quipu.suites.GroupView;
import quipu.suites.MetadataView;
import quipu.suites.QuipuNode;
import quipu.suites.QuorumView;
import quipu.suites.ReplicaView;
import quipu.suites.StandIn;
import scala.Option;

/**
 * Stands in for Kafka's broker, with a Quipu process. It comes before Kafka's class on the class path.
 *
 * <p>Tests look into a broker mostly to wait until it knows a topic, a leader or an ACL. The views answer that by requests.
 */
public final class BrokerServer extends BrokerWithoutInsides {
    private final SharedServer sharedServer;
    private final QuipuNode node;
    private final MetadataView metadata;
    private final BrokerConfigView config;

    private volatile boolean wasShutDown;

    public BrokerServer(SharedServer sharedServer) {
        this.sharedServer = sharedServer;
        node = Cluster.nodeOf(sharedServer);
        metadata = new MetadataView(node);
        config = new BrokerConfigView(node, sharedServer.brokerConfig());

        QuorumView quorum = new QuorumView(node);
        sharedServer.loader_$eq(StandIn.of(MetadataLoader.class, quorum));
        sharedServer.raftManager_$eq(quorum.raftManager());
    }

    @Override
    public void startup() {
        node.startBroker();
    }

    @Override
    public void shutdown(Duration timeout) {
        metadata.refresh();
        wasShutDown = true;
        node.stop(timeout);
    }

    @Override
    public void awaitShutdown() {}

    @Override
    public boolean isShutdown() {
        return !node.isServing();
    }

    @Override
    public BrokerState brokerState() {
        if (node.isServing()) {
            return BrokerState.RUNNING;
        }

        // Kafka's broker stays in this state after its shutdown.
        return wasShutDown ? BrokerState.SHUTTING_DOWN : BrokerState.NOT_RUNNING;
    }

    @Override
    public BrokerLifecycleManager lifecycleManager() {
        return StandIn.of(BrokerLifecycleManager.class, this);
    }

    /** Stands for the method of Kafka's lifecycle manager. A start returns only once the broker is unfenced. */
    public CompletableFuture<Void> initialUnfenceFuture() {
        return node.isServing() ? CompletableFuture.completedFuture(null) : new CompletableFuture<>();
    }

    public SharedServer sharedServer() {
        return sharedServer;
    }

    @Override
    public KafkaConfig config() {
        return config.current();
    }

    @Override
    public String clusterId() {
        return sharedServer.clusterId();
    }

    @Override
    public int boundPort(ListenerName listener) {
        return node.port(listener.value());
    }

    @Override
    public SocketServer socketServer() {
        return StandIn.of(SocketServer.class, this);
    }

    @Override
    public KafkaApis dataPlaneRequestProcessor() {
        return StandIn.of(KafkaApis.class, this);
    }

    /** Stands for the method of Kafka's request processor. */
    public int brokerId() {
        return node.id();
    }

    /** Stands for the method of Kafka's request processor, from which tests learn the group protocols to try. */
    public boolean isConsumerGroupProtocolEnabled() {
        return config().getList("group.coordinator.rebalance.protocols").contains("consumer");
    }

    @Override
    public KRaftMetadataCache metadataCache() {
        return StandIn.of(KRaftMetadataCache.class, metadata);
    }

    @Override
    public ReplicaManager replicaManager() {
        return StandIn.of(ReplicaManager.class, new ReplicaView(node, metadata));
    }

    @Override
    public LogManager logManager() {
        return new ReplicaView(node, metadata).logManager();
    }

    @Override
    public GroupCoordinator groupCoordinator() {
        return StandIn.of(GroupCoordinator.class, new GroupView(node, config()));
    }

    public GroupConfigManager groupConfigManager() {
        return StandIn.of(GroupConfigManager.class, new GroupView(node, config()));
    }

    @Override
    public Option<Plugin<Authorizer>> authorizerPlugin() {
        return new AclView(() -> node).plugin(config());
    }

    @Override
    public CredentialProvider credentialProvider() {
        return new CredentialView(node).provider();
    }

    @Override
    public DelegationTokenCache tokenCache() {
        return StandIn.of(DelegationTokenCache.class, new CredentialView(node));
    }
}
