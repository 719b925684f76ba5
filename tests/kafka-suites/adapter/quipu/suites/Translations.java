package quipu.suites;

import java.net.InetAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import kafka.security.JaasTestUtils;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.metadata.UserScramCredentialRecord;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.metadata.bootstrap.BootstrapMetadata;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/**
 * Turns the configs that a test gives a JVM broker into Quipu's. Configs that this table does not name stay as they are.
 *
 * <pre>
 * the test's config                                 what Quipu gets
 * ------------------------------------------------  ---------------------------------------------------------------------------
 * a name in JVM_ONLY                                nothing
 * a name that Kafka does not define                 nothing: Kafka ignores it too, or hands it to a plug-in
 * controller.quorum.voters, .bootstrap.servers      quipu.voters with all controllers, and quipu.peer.listen
 * a controller's listener and its security          nothing, and quipu.peer.tls=off: nodes have their own protocol
 * port 0                                            a reserved port, which the listener keeps when it restarts
 * advertised.listeners                              localhost, with the ports that clients connect to
 * directories that the test has formatted           the same directories, emptied
 * principal.builder.class, on a plain listener      SASL/PLAIN behind a Relay, as the builder's user for the listener
 * a principal builder or an authorizer in PLUG_INS  mapping rules, or Kafka's standard authorizer
 * a SCRAM user from formatting the controller       quipu.scram.initial.users
 * a broker's settings for internal topics           also given to its controller, which creates these topics in Quipu
 * no broker.heartbeat.interval.ms                   25 ms, because each start and each stop takes a few heartbeats
 * controlled.shutdown.enable=false                  SIGKILL instead of SIGTERM
 * (none)                                            the listener ADAPTER and its super user, through which the views ask
 * </pre>
 */
final class Translations {
    static final String ADAPTER_LISTENER = "ADAPTER";
    static final String ADAPTER_USER = "adapter";

    /** Switches for Kafka's own tests and the JVM's start, which are not among its documented configs. */
    private static final Set<String> JVM_ONLY =
            Set.of("unstable.api.versions.enable", "unstable.feature.versions.enable", "server.max.startup.time.ms");

    /** Configs that Kafka's authorizer defines, and not its broker. */
    private static final Set<String> OF_THE_AUTHORIZER = Set.of("super.users", "allow.everyone.if.no.acl.found");

    private static final String AUTHORIZER = "authorizer.class.name";
    private static final String STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    private static final String PRINCIPAL_BUILDER = "principal.builder.class";
    private static final String RULES = "ssl.principal.mapping.rules";

    /** The plug-ins of tests, and the settings that decide as they do. Quipu refuses any other plug-in. */
    private static final Map<String, Map<String, String>> PLUG_INS = Map.of(
            "kafka.api.SslEndToEndAuthorizationTest$TestPrincipalBuilder",
            Map.of(RULES, "RULE:^O=A server,CN=.*$/server/,RULE:^O=A .*,CN=super-user$/server/,DEFAULT"),
            "kafka.api.SslAdminIntegrationTest$TestPrincipalBuilder",
            Map.of(RULES, "RULE:^O=A server,CN=.*$/server/,RULE:^.*,CN=super-user$/server/,RULE:^.*,CN=client$/client/,"
                    + "RULE:^.*$/ANONYMOUS/"),
            "kafka.api.SslAdminIntegrationTest$TestableStandardAuthorizer",
            Map.of(AUTHORIZER, STANDARD_AUTHORIZER),
            "kafka.server.AlterCredentialsTest$TestStandardAuthorizer",
            Map.of(AUTHORIZER, STANDARD_AUTHORIZER, "allow.everyone.if.no.acl.found", "true"));

    private static final List<String> INTERNAL_TOPICS =
            List.of("offsets.topic.", "transaction.state.log.", "share.coordinator.state.topic.");

    private final KafkaConfig config;
    private final Map<String, String> settings = new TreeMap<>();
    private final List<Listener> listeners = new ArrayList<>();

    Translations(KafkaConfig config) {
        this.config = config;
        config.originals().forEach((name, value) -> {
            if (value != null && isForQuipu(name)) {
                settings.put(name, text(value));
            }
        });

        settings.keySet().removeAll(List.of("controller.quorum.voters", "controller.quorum.bootstrap.servers"));
        settings.put("quipu.peer.tls", "off");
        settings.putIfAbsent("broker.heartbeat.interval.ms", "25");

        // Kafka's defaults. A dedicated controller inherits them from the brokers.
        if (settings.getOrDefault("process.roles", "broker").contains("broker")) {
            settings.putIfAbsent("default.replication.factor", "1");
            settings.putIfAbsent("min.insync.replicas", "1");
        }

        if (settings.containsKey(AUTHORIZER)) {
            settings.merge("super.users", "User:" + ADAPTER_USER, (users, adapter) -> users + ";" + adapter);
        }

        // Quipu starts without this plug-in, and the test would wait for its uploads until it times out.
        if (settings.getOrDefault("remote.log.storage.manager.class.name", "").endsWith(".LocalTieredStorage")) {
            throw new InsidesError("a plug-in for remote storage");
        }

        translatePlugIn(AUTHORIZER);
        translatePlugIn(PRINCIPAL_BUILDER);
        translateListeners();
    }

    Map<String, String> settings() {
        return settings;
    }

    boolean hasControlledShutdown() {
        return config.controlledShutdownEnable();
    }

    /** Returns the listeners for clients. A dedicated controller has none. */
    List<Listener> listeners() {
        return listeners;
    }

    /** Takes over a broker's settings for internal topics, unless this controller has its own. */
    void addInternalTopicsOf(Translations broker) {
        broker.settings.forEach((name, value) -> {
            if (INTERNAL_TOPICS.stream().anyMatch(name::startsWith)) {
                settings.putIfAbsent(name, value);
            }
        });
    }

    /** Adds the user that a test has formatted its controller with. The record has only hashes, and Quipu needs the password. */
    void addScramUserOf(BootstrapMetadata bootstrap) {
        for (ApiMessageAndVersion record : bootstrap.records()) {
            if (record.message() instanceof UserScramCredentialRecord user
                    && user.name().equals(JaasTestUtils.KAFKA_SCRAM_ADMIN)) {
                String mechanism = ScramMechanism.fromType(user.mechanism()).mechanismName();
                String login = "[name=" + user.name() + ",password=" + JaasTestUtils.KAFKA_SCRAM_ADMIN_PASSWORD + "]";
                settings.put("quipu.scram.initial.users", mechanism + "=" + login);
            }
        }
    }

    private static boolean isForQuipu(String name) {
        if (name.startsWith("listener.name.")) {
            return !name.startsWith("listener.name.controller.");
        }
        return !JVM_ONLY.contains(name) && (KafkaConfig.configDef().names().contains(name) || OF_THE_AUTHORIZER.contains(name));
    }

    private static String text(Object value) {
        if (value instanceof List<?> list) {
            return list.stream().map(Translations::text).collect(Collectors.joining(","));
        }
        if (value instanceof Password password) {
            return password.value();
        }
        return value instanceof Class<?> type ? type.getName() : value.toString();
    }

    private void translateListeners() {
        settings.keySet().removeAll(
                List.of("listeners", "advertised.listeners", "listener.security.protocol.map", "controller.listener.names"));

        config.dataPlaneListeners().foreach(endpoint -> {
            int port = endpoint.port() == 0 ? Ports.take() : endpoint.port();
            String user = endpoint.securityProtocol() == SecurityProtocol.PLAINTEXT ? fixedUser(endpoint.listener()) : null;
            return listeners.add(user == null
                    ? new Listener(endpoint.listener(), endpoint.securityProtocol(), port, port, null)
                    : new Listener(endpoint.listener(), SecurityProtocol.SASL_PLAINTEXT, port, Ports.take(), user));
        });
        if (listeners.stream().allMatch(Listener::hasRelay)) {
            settings.remove(PRINCIPAL_BUILDER);
        }
        if (listeners.isEmpty()) {
            settings.remove("inter.broker.listener.name");
            return;
        }

        int adapterPort = Ports.take();
        listeners.add(new Listener(ADAPTER_LISTENER, SecurityProtocol.SASL_PLAINTEXT, adapterPort, adapterPort, null));
        addPlainUser(ADAPTER_LISTENER, ADAPTER_USER);

        for (Listener listener : listeners) {
            append("listeners", listener.name() + "://localhost:" + listener.brokerPort());
            append("advertised.listeners", listener.name() + "://localhost:" + listener.port());
            append("listener.security.protocol.map", listener.name() + ":" + listener.protocol());
            if (listener.hasRelay()) {
                addPlainUser(listener.name(), listener.user());
                settings.remove(prefix(listener.name()) + PRINCIPAL_BUILDER);
            }
        }
    }

    /** Returns the user that the test's principal builder gives the clients of a plain listener, or null if it has no builder. */
    private String fixedUser(String listener) {
        String builder = settings.getOrDefault(prefix(listener) + PRINCIPAL_BUILDER, settings.get(PRINCIPAL_BUILDER));
        if (builder == null) {
            return null;
        }

        try {
            var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), listener);
            KafkaPrincipal principal = Utils.newInstance(builder, KafkaPrincipalBuilder.class).build(context);
            if (!principal.getPrincipalType().equals(KafkaPrincipal.USER_TYPE)) {
                throw new InsidesError("a plug-in for the principal " + principal);
            }
            return principal.getName();
        } catch (ClassNotFoundException e) {
            throw new IllegalArgumentException(e);
        }
    }

    private void translatePlugIn(String name) {
        Map<String, String> replacement = PLUG_INS.get(settings.getOrDefault(name, ""));
        if (replacement != null) {
            settings.remove(name);
            settings.putAll(replacement);
        }
    }

    private void addPlainUser(String listener, String user) {
        String module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        String login = "user_" + user + "=\"" + Connection.PASSWORD + "\"";

        settings.put(prefix(listener) + "sasl.enabled.mechanisms", "PLAIN");
        settings.put(prefix(listener) + "plain.sasl.jaas.config", module + " required " + login + ";");
    }

    private void append(String name, String item) {
        settings.merge(name, item, (list, last) -> list + "," + last);
    }

    private static String prefix(String listener) {
        return "listener.name." + listener.toLowerCase(Locale.ROOT) + ".";
    }
}
