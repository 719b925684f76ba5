package kafka.server;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.metadata.KafkaConfigSchema;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.authorizer.Authorizer;
import quipu.suites.AclView;
import quipu.suites.Cluster;
import quipu.suites.QuipuNode;
import quipu.suites.QuorumView;
import quipu.suites.StandIn;
import scala.Option;

/**
 * Stands in for Kafka's controller, with a Quipu process that is a voter.
 *
 * <p>A test that calls another method of Kafka's class fails with a NoSuchMethodError.
 */
public final class ControllerServer {
    private final SharedServer sharedServer;
    private final QuipuNode node;
    private final QuorumView quorum;

    public ControllerServer(SharedServer sharedServer, KafkaConfigSchema schema, BootstrapMetadata bootstrap) {
        this.sharedServer = sharedServer;
        node = Cluster.nodeOf(sharedServer);
        node.makeController(bootstrap);
        quorum = new QuorumView(node);
        sharedServer.raftManager_$eq(quorum.raftManager());
    }

    public void startup() {
        node.startController();
    }

    /** Kills the process. A test stops its controllers last, when an orderly stop would only wait for the others. */
    public void shutdown() {
        node.stop(Duration.ZERO);
    }

    public void awaitShutdown() {}

    public SharedServer sharedServer() {
        return sharedServer;
    }

    public KafkaConfig config() {
        return sharedServer.controllerConfig();
    }

    public String clusterId() {
        return sharedServer.clusterId();
    }

    public CompletableFuture<Integer> socketServerFirstBoundPortFuture() {
        return CompletableFuture.completedFuture(node.peerPort());
    }

    public SocketServer socketServer() {
        return StandIn.of(SocketServer.class, this);
    }

    /** Returns the port between nodes, which is all that a controller of Quipu listens on. */
    public int boundPort(ListenerName listener) {
        return node.peerPort();
    }

    public Controller controller() {
        return StandIn.of(Controller.class, quorum);
    }

    public KafkaRaftManager<?> raftManager() {
        return sharedServer.raftManager();
    }

    public Option<Plugin<Authorizer>> authorizerPlugin() {
        return new AclView(quorum.broker()).plugin(config());
    }
}
