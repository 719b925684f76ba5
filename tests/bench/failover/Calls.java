import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The calls of Kafka's Java client for run.py: Calls BROKERS GROUP. */
public class Calls {
    private static final long PAUSE_MS = 10;
    private static final TopicPartition OUT = new TopicPartition("out", 0);

    private interface Call {
        void run() throws Exception;
    }

    public static void main(String[] args) {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0]);
        Map<String, Object> consumerConfig =
            Map.of("bootstrap.servers", args[0], "group.id", args[1], "enable.auto.commit", false);

        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        repeat("produce", () -> producer.send(new ProducerRecord<>(OUT.topic(), "record")).get());

        var committer = consumer(consumerConfig);
        committer.assign(List.of(OUT));
        repeat("commit", () -> committer.commitSync(Map.of(OUT, new OffsetAndMetadata(1))));

        var admin = Admin.create(config);
        repeat("listOffsets", () -> admin.listOffsets(Map.of(OUT, OffsetSpec.latest())).all().get());

        var consumer = consumer(config);
        consumer.assign(List.of(new TopicPartition("in", 0)));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                report("consume", Long.parseLong(record.value()));
            }
        }
    }

    private static KafkaConsumer<String, String> consumer(Map<String, Object> config) {
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    private static void repeat(String kind, Call call) {
        Runnable calls = () -> {
            while (true) {
                try {
                    Thread.sleep(PAUSE_MS);

                    long beganMs = System.currentTimeMillis();
                    call.run();
                    report(kind, beganMs);
                } catch (Exception error) {
                    System.err.println(kind + " " + error);
                }
            }
        };

        new Thread(calls).start();
    }

    private static void report(String kind, long beganMs) {
        System.out.println(kind + " " + beganMs + " " + System.currentTimeMillis());
    }
}
