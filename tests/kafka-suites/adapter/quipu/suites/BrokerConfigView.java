package quipu.suites;

import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigResource;

/** A broker's config object, which follows the changes that the broker reports, as Kafka's does. */
public final class BrokerConfigView {
    /** Tests read a broker's id from its config all the time, so not every call sends a request. */
    private static final long REFRESH_NANOS = TimeUnit.MILLISECONDS.toNanos(200);

    private final QuipuNode node;
    private final KafkaConfig config;
    private final Map<String, Object> atStart;

    private Properties overrides = new Properties();
    private long refreshedNanos = System.nanoTime();

    public BrokerConfigView(QuipuNode node, KafkaConfig config) {
        this.node = node;
        atStart = new HashMap<>(config.originals());

        // Quipu has no unreleased versions, and tests choose their versions by this config.
        atStart.put("unstable.api.versions.enable", "false");
        this.config = new KafkaConfig(atStart, false);
    }

    public synchronized KafkaConfig current() {
        if (node.isServing() && System.nanoTime() - refreshedNanos > REFRESH_NANOS) {
            try {
                apply(new ConfigView(node).overrides(ConfigResource.Type.BROKER, String.valueOf(node.id())));
            } catch (UncheckedIOException e) {
                // A test may have used up the broker's connections.
                System.err.println(e);
            }
            refreshedNanos = System.nanoTime();
        }
        return config;
    }

    private void apply(Properties newOverrides) {
        if (!newOverrides.equals(overrides)) {
            Map<Object, Object> merged = new HashMap<>(atStart);
            merged.putAll(newOverrides);
            config.updateCurrentConfig(new KafkaConfig(merged, false));
            overrides = newOverrides;
        }
    }
}
