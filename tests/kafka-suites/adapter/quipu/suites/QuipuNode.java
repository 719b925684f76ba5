package quipu.suites;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.io.Writer;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import kafka.server.SharedServer;
import org.apache.kafka.common.errors.InterruptException;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;

/** One Quipu process, which a test may stop and start again. */
public final class QuipuNode {
    private static final Duration PATIENCE = Duration.ofSeconds(60);
    private static final long LONGEST_BACKOFF_MS = 1200;
    private static final String JAAS_FILE = "java.security.auth.login.config";
    private static final String METRICS_REQUEST = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

    private final Cluster cluster;
    private final SharedServer server;
    private final Translations translations;
    private final int peerPort;
    private final int httpPort = Ports.take();
    private final Path home;
    private final List<Relay> relays = new ArrayList<>();

    private volatile Process process;
    private volatile boolean isController;
    private volatile boolean isServing;
    private volatile long lastRunningNanos = Long.MIN_VALUE;

    QuipuNode(Cluster cluster, SharedServer server) {
        this.cluster = cluster;
        this.server = server;
        peerPort = cluster.peerPort(id());
        translations = new Translations(server.brokerConfig());
        try {
            home = Files.createTempDirectory("quipu-" + id() + "-");
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    public int id() {
        return server.nodeId();
    }

    public int peerPort() {
        return peerPort;
    }

    /** Returns the port of a listener for clients. */
    public int port(String listener) {
        return translations.listeners().stream()
                .filter(each -> each.name().equals(listener))
                .findFirst()
                .orElseThrow(() -> new IllegalArgumentException("node " + id() + " has no listener " + listener))
                .port();
    }

    /** Returns whether the node is a broker that has started, and has not been stopped. */
    public boolean isServing() {
        return isServing && isRunning();
    }

    /** Makes the node a voter. */
    public void makeController(BootstrapMetadata bootstrap) {
        isController = true;
        translations.addScramUserOf(bootstrap);
    }

    /** Starts a controller. Its first start waits for the first broker, whose settings for internal topics it needs. */
    public void startController() {
        if (process != null) {
            launch();
        }
    }

    /** Starts a broker, and waits until it lists itself as alive, as Kafka's broker does. */
    public void startBroker() {
        for (QuipuNode controller : cluster.controllers()) {
            controller.startFor(this);
        }

        boolean isRestart = process != null && !isRunning();
        long stoppedNanos = lastRunningNanos;

        launch();
        await("it serves clients", this::listsItself);
        isServing = true;

        if (isRestart) {
            outwaitReconnectBackoff(Duration.ofNanos(System.nanoTime() - stoppedNanos));
        }
    }

    /**
     * Stops the process with SIGTERM, and kills it if that takes longer than {@code timeout}. On SIGTERM, Quipu always hands its
     * partitions over, so it is killed at once if the test wants no controlled shutdown.
     */
    public synchronized void stop(Duration timeout) {
        isServing = false;
        if (process == null) {
            return;
        }

        try {
            if (isRunning()) {
                if (translations.hasControlledShutdown()) {
                    process.destroy();
                    process.waitFor(Math.min(timeout.toMillis(), PATIENCE.toMillis()), TimeUnit.MILLISECONDS);
                }
                lastRunningNanos = System.nanoTime();
            }
            process.destroyForcibly().waitFor();

            while (!relays.isEmpty()) {
                relays.remove(0).close();
            }
        } catch (InterruptedException e) {
            process.destroyForcibly();
            throw new InterruptException(e);
        }
    }

    /** Sends a request as a super user, and returns the response. */
    <T extends ApiMessage> T ask(ApiMessage request, Class<T> responseType) {
        try (Connection connection = new Connection(port(Translations.ADAPTER_LISTENER), Translations.ADAPTER_USER)) {
            return responseType.cast(connection.send(request));
        } catch (IOException e) {
            throw new UncheckedIOException("broker " + id() + " does not answer", e);
        }
    }

    /** Returns a gauge of the node, which may be a second old. It is empty while the node has no metrics. */
    OptionalLong gauge(String name) {
        try (Socket socket = new Socket(InetAddress.getLoopbackAddress(), httpPort)) {
            socket.setSoTimeout((int) PATIENCE.toMillis());
            socket.getOutputStream().write(METRICS_REQUEST.getBytes(StandardCharsets.UTF_8));

            return new String(socket.getInputStream().readAllBytes(), StandardCharsets.UTF_8)
                    .lines()
                    .filter(line -> line.startsWith(name + " "))
                    .mapToLong(line -> Long.parseLong(line.substring(name.length() + 1)))
                    .findFirst();
        } catch (IOException e) {
            throw new UncheckedIOException("broker " + id() + " has no metrics", e);
        }
    }

    Cluster cluster() {
        return cluster;
    }

    boolean belongsTo(SharedServer other) {
        return server == other;
    }

    boolean isController() {
        return isController;
    }

    boolean isRunning() {
        return process != null && process.isAlive();
    }

    /** Returns whether the process has run, or has tried to, since a time of {@link System#nanoTime}. */
    boolean hasRunSince(long nanos) {
        return isRunning() || lastRunningNanos >= nanos;
    }

    String peerAddress() {
        return "127.0.0.1:" + peerPort;
    }

    /** Returns the last lines of the process's output. */
    String log(int count) {
        try {
            List<String> lines = Files.readAllLines(home.resolve("log"));
            return String.join("\n", lines.subList(Math.max(0, lines.size() - count), lines.size()));
        } catch (IOException e) {
            return "no log: " + e;
        }
    }

    private synchronized void startFor(QuipuNode broker) {
        if (process == null) {
            translations.addInternalTopicsOf(broker.translations);
            launch();
            await("it listens", () -> Ports.accepts(peerPort));
        }
    }

    private synchronized void launch() {
        if (isRunning()) {
            return;
        }

        try {
            removeKafkasFormat();
            process = command().start();
            lastRunningNanos = System.nanoTime();

            for (Listener listener : translations.listeners()) {
                if (listener.hasRelay()) {
                    relays.add(new Relay(listener));
                }
            }
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    private ProcessBuilder command() throws IOException {
        Properties properties = new Properties();
        properties.putAll(translations.settings());
        properties.put("quipu.cluster.id", server.clusterId());
        properties.put("quipu.producer.ids.from.zero", "true");
        properties.put("quipu.voters", cluster.voters());
        properties.put("quipu.peer.listen", peerAddress());
        properties.put("quipu.http.listen", "127.0.0.1:" + httpPort);
        if (!properties.containsKey("log.dirs")) {
            properties.putIfAbsent("log.dir", home.resolve("data").toString());
        }

        Path file = home.resolve("server.properties");
        try (Writer writer = Files.newBufferedWriter(file)) {
            properties.store(writer, null);
        }

        String binary = System.getProperty("suites.binary");
        ProcessBuilder builder = new ProcessBuilder(binary, "serve", "--log-format", "text", "--config", file.toString());
        if (isController && process == null) {
            builder.command().add("--new-cluster");
        }
        if (System.getProperty(JAAS_FILE) != null) {
            builder.environment().put("KAFKA_OPTS", "-D" + JAAS_FILE + "=" + System.getProperty(JAAS_FILE));
        }
        return builder.redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(home.resolve("log").toFile()));
    }

    /** Empties the directories that the test has formatted for Kafka, which Quipu would refuse. Quipu's own have a checksum. */
    private void removeKafkasFormat() throws IOException {
        for (String name : List.of("log.dirs", "log.dir")) {
            for (String directory : translations.settings().getOrDefault(name, "").split(",")) {
                Path identity = Path.of(directory, "meta.properties");
                if (!directory.isEmpty() && Files.exists(identity) && !Files.readString(identity).contains("crc32c=")) {
                    for (String file : List.of("meta.properties", "bootstrap.checkpoint", "__cluster_metadata-0")) {
                        Utils.delete(Path.of(directory, file).toFile());
                    }
                }
            }
        }
    }

    /**
     * Waits until clients may connect again. Quipu restarts within their backoff, during which a consumer fails its requests
     * without sending them. Tests rely on the slower start of a JVM broker. The backoff begins at 50 ms and doubles up to a
     * second, with 20% of jitter.
     */
    private static void outwaitReconnectBackoff(Duration downtime) {
        Utils.sleep(Math.min(100 + 2 * downtime.toMillis(), LONGEST_BACKOFF_MS));
    }

    private boolean listsItself() {
        try {
            return ask(new MetadataRequestData(), MetadataResponseData.class).brokers().find(id()) != null;
        } catch (UncheckedIOException e) {
            return false;
        }
    }

    private void await(String goal, BooleanSupplier isReached) {
        long deadline = System.nanoTime() + PATIENCE.toNanos();

        while (!isReached.getAsBoolean()) {
            if (!isRunning() || System.nanoTime() > deadline) {
                String lastWords = log(1);
                stop(Duration.ZERO);
                throw new IllegalStateException("node " + id() + " has failed before " + goal + ": " + lastWords);
            }
            Utils.sleep(10);
        }
    }
}
