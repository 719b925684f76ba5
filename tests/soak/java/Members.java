// The workloads that read: members of classic, consumer and share groups.

import java.time.*;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringDeserializer;

final class Members {
    private static final Duration POLL = Duration.ofSeconds(1);

    // The second member of a group stays for this long, and is then away for as long.
    private static final Duration VISIT = Duration.ofSeconds(30);

    static void resident(Workload workload) {
        member(workload, "resident", Instant.MAX);
    }

    static void visitor(Workload workload) {
        member(workload, "visitor", Instant.now().plus(VISIT));

        var back = Instant.now().plus(VISIT);
        while (workload.isRunning() && Instant.now().isBefore(back)) Workload.sleep(POLL.toMillis());
    }

    static void share(Workload workload) {
        var settings = workload.settings();
        settings.put("group.id", workload.name);

        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(workload.inputs);

            // Each poll accepts the records of the one before.
            while (workload.isRunning()) noteRecords(workload, "resident", consumer.poll(POLL));
        }
    }

    private static void member(Workload workload, String name, Instant until) {
        try (var consumer = workload.consumer(workload.kind)) {
            consumer.subscribe(workload.inputs, new ConsumerRebalanceListener() {
                @Override
                public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                    partitions.forEach(it -> workload.note("assigned", List.of(name, it.topic(), it.partition())));
                }

                @Override
                public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
            });

            while (workload.isRunning() && Instant.now().isBefore(until)) {
                var records = consumer.poll(POLL);
                if (records.isEmpty()) continue;

                noteRecords(workload, name, records);
                commit(workload, consumer, records.nextOffsets());
                Workload.sleep(POLL.toMillis());
            }
        }
    }

    private static void commit(Workload workload, Consumer<?, ?> consumer, Map<TopicPartition, OffsetAndMetadata> offsets) {
        try {
            consumer.commitSync(offsets);
            offsets.forEach((it, next) -> workload.note("committed", List.of(it.topic(), it.partition(), next.offset())));
        } catch (CommitFailedException | RebalanceInProgressException | TimeoutException error) {
            // The next owner of the partitions gets the records again.
            System.err.println(workload.name + ": " + error);
        }
    }

    private static void noteRecords(Workload workload, String name, ConsumerRecords<String, String> records) {
        for (var it : records) {
            workload.note("received", List.of(name, it.topic(), it.partition(), it.offset(), Workload.numberOf(it.value())));
        }
    }
}
