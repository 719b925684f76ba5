// Log levels at run time and the metrics of clients (KIP-714), with Kafka's tools and its Java client.

import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.tools.ClientMetricsCommand;

final class Monitoring {
    static final String[] LOGGERS = {"--entity-type", "broker-loggers", "--entity-name", "1"};

    static void run() {
        Tools.catchExits();
        Check.check("kafka-configs describes log levels, and changes what the broker logs", Monitoring::loggers);
        Check.check("kafka-client-metrics alters, lists, describes and deletes a subscription", Monitoring::subscriptions);
        Check.check("the metrics of a producer that matches a subscription appear in /metrics", Monitoring::pushes);
    }

    static void loggers() throws Exception {
        Check.holds(Tools.config(Tools.join(LOGGERS, "--describe")), "root=INFO");

        Tools.config(Tools.join(LOGGERS, "--alter", "--add-config", "quipu_net=WARN"));
        Check.holds(Tools.config(Tools.join(LOGGERS, "--describe")), "quipu_net.dispatch=WARN");
        Client.create("audited", Client.PARTITIONS, Map.of());
        Client.produce("audited", new HashSet<>(), 1);

        Path log = Path.of(System.getenv("LOG"));
        Check.becomes(() -> Files.readString(log).contains("topic 'audited'"), true, "the audit log goes on");
        Check.same(Files.readString(log).contains("high_watermark"), false, "the first write is in the log");

        Tools.config(Tools.join(LOGGERS, "--alter", "--add-config", "quipu_net.dispatch=TRACE"));
        Client.produce("audited", new HashSet<>(), 1);
        Check.becomes(() -> Files.readString(log).contains("high_watermark"), true, "the second write is in the log");
        Tools.config(Tools.join(LOGGERS, "--alter", "--add-config", "quipu_net.dispatch=INFO"));
    }

    static String tool(String... args) throws Exception {
        // The tool catches the exception that stands for its exit, and prints it.
        return Tools.table(ClientMetricsCommand::main, args).split("the tool ended with 0")[0];
    }

    static void subscriptions() throws Exception {
        tool("--alter", "--name", "brief", "--metrics", "a.,b.", "--interval", "5000", "--match", "client_id=a.*,client_source_port=1");
        Check.same(tool("--list").strip(), "brief", "the subscriptions");

        String described = tool("--describe", "--name", "brief");
        for (String config : List.of("metrics=a.,b.", "interval.ms=5000", "match=client_id=a.*,client_source_port=1")) {
            Check.holds(described, config);
        }
        Check.holds(Tools.config("--entity-type", "client-metrics", "--describe"), "interval.ms=5000");

        tool("--delete", "--name", "brief");
        Check.same(tool("--list").strip(), "", "the subscriptions");
    }

    static void pushes() throws Exception {
        tool("--alter", "--name", "producers", "--metrics", "org.apache.kafka.producer.topic.", "--interval", "100",
            "--match", "client_id=watched,client_software_name=apache-kafka-java");

        try (var unwatched = producer("unwatched"); var watched = producer("watched")) {
            for (int count = 1; count <= 2; count++) {
                unwatched.send(new ProducerRecord<>("logged", "value")).get();
                watched.send(new ProducerRecord<>("logged", "value")).get();

                String labels = "client_id=\"watched\",client_instance_id=\"" + watched.clientInstanceId(java.time.Duration.ofSeconds(Check.WAIT_S));
                String series = "org_apache_kafka_producer_topic_record_send_total{" + labels + "\",topic=\"logged\"} " + count;
                Check.becomes(() -> page().lines().anyMatch(series::equals), true, series);
            }

            String page = page();
            Check.holds(page, "# TYPE org_apache_kafka_producer_topic_record_send_total counter");
            Check.same(page.contains("unwatched") || page.contains("producer_record_send"), false, "other metrics are shown");
        }
    }

    static KafkaProducer<String, String> producer(String clientId) {
        return new KafkaProducer<>(Client.connection(Map.of("client.id", clientId)), new StringSerializer(), new StringSerializer());
    }

    static String page() throws Exception {
        try (var body = URI.create(System.getenv("METRICS")).toURL().openConnection(Proxy.NO_PROXY).getInputStream()) {
            return new String(body.readAllBytes(), StandardCharsets.UTF_8);
        }
    }
}
