// Dead-letter topics of share groups (KIP-1191), with the Java client.

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.Node;

final class DeadLetters {
    static final String REJECTED = "Offset rejected by client.";
    static final String EXCEEDED = "Offset delivery count exceeded the threshold.";
    static final Map<String, String> ENABLED = Map.of("errors.deadletterqueue.group.enable", "true");

    static void run() {
        Shares.check("records that are given up arrive in the dead-letter topic", DeadLetters::arrive,
            "share.delivery.count.limit=2", "errors.deadletterqueue.copy.record.enable=true");
        if (Brokers.canKill()) {
            Shares.check("a dead letter survives kill -9 of the leader, without a member", DeadLetters::survives);
        }
    }

    static void arrive(ShareGroup group) throws Exception {
        String topic = "dlq." + group.name;
        Client.configureGroup(group.name, "errors.deadletterqueue.topic.name=" + topic);
        Client.create(topic, 1, ENABLED);

        try (var producer = ShareGroup.producer("compression.type=zstd")) {
            group.send(producer, 0, Duration.ZERO, 3);
        }
        group.join().gets("0 1 2").answers(ACCEPT, REJECT, RELEASE).gets("2#2").answers(RELEASE);
        group.awaitLag(0);

        Check.same(letters(topic, 2), List.of(
            expected("value-0-1", group, 1, 1, REJECTED),
            expected("value-0-2", group, 2, 2, EXCEEDED)), "the dead letters");
    }

    // The topic is created only after the kill, so the first leader cannot have written the letter.
    static void survives(ShareGroup group) throws Exception {
        String topic = "dlq." + group.name;
        Client.configureGroup(group.name, "errors.deadletterqueue.topic.name=" + topic);
        Client.create(group.name + "-after-the-config", 1, Map.of());

        group.send(1);
        group.join().gets("0").answers(REJECT);
        group.leaveAll();

        Node leader = Client.describe(group.name).partitions().get(0).leader();
        Brokers.afterKill(leader, () -> group.awaitLag(1));
        Client.create(topic, 1, ENABLED);
        group.awaitLag(0);

        Check.same(letters(topic, 1), List.of(expected(null, group, 0, 1, REJECTED)), "the dead letters");
    }

    static String expected(String value, ShareGroup group, long offset, int deliveries, String reason) {
        return "%s topic=%s partition=0 offset=%d group=%s delivery.count=%d message=%s"
            .formatted(value, group.name, offset, group.name, deliveries, reason);
    }

    static List<String> letters(String topic, int count) {
        return Client.read(topic, 0, count).stream().map(DeadLetters::show).toList();
    }

    static String show(ConsumerRecord<byte[], byte[]> letter) {
        var text = new StringJoiner(" ").add(letter.value() == null ? null : new String(letter.value(), UTF_8));
        for (var header : letter.headers()) {
            text.add(header.key().replace("__dlq.errors.", "") + "=" + new String(header.value(), UTF_8));
        }
        return text.toString();
    }
}
