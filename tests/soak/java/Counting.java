// A Kafka Streams application that counts records exactly once, in a streams group (KIP-1071).

import java.time.*;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers;

final class Counting {
    // Each instance is replaced after this time, so that its successor restores the counts from the changelog.
    private static final Duration LIFETIME = Duration.ofMinutes(3);

    static void count(Workload workload) throws Exception {
        var config = config(workload);
        var builder = new StreamsBuilder(new TopologyConfig(config));

        builder.<String, String>stream(workload.inputs)
            .groupBy((key, value) -> String.valueOf(Workload.numberOf(value) % Workload.COUNTERS))
            .count(Materialized.as("counts"))
            .toStream()
            .mapValues(count -> count.toString())
            .to(workload.output);

        var failure = new AtomicReference<Throwable>();
        var instance = new KafkaStreams(builder.build(), config);
        instance.setUncaughtExceptionHandler(error -> {
            failure.set(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });

        try {
            instance.start();

            var until = Instant.now().plus(LIFETIME);
            while (workload.isRunning() && failure.get() == null && Instant.now().isBefore(until)) Workload.sleep(500);
        } finally {
            var leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
            instance.close(leave.withTimeout(Duration.ofMinutes(2)));
        }

        if (failure.get() != null) throw new Exception("the instance has failed", failure.get());
    }

    // Notes the committed output, which is the application's progress.
    static void watch(Workload workload) {
        try (var consumer = workload.consumer(null)) {
            var partitions = IntStream.range(0, Workload.PARTITIONS).mapToObj(it -> new TopicPartition(workload.output, it));
            consumer.assign(partitions.toList());

            while (workload.isRunning()) {
                for (var it : consumer.poll(Duration.ofSeconds(1))) {
                    workload.note("received", List.of("watcher", it.topic(), it.partition(), it.offset(), it.value()));
                }
            }
        }
    }

    private static StreamsConfig config(Workload workload) {
        var settings = workload.settings();
        settings.put("application.id", workload.name);
        settings.put("group.protocol", "streams");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("commit.interval.ms", "2000");
        settings.put("poll.ms", "500");
        settings.put("producer.transaction.timeout.ms", "30000");
        settings.put("state.dir", workload.work.resolve("streams").toString());
        settings.put("dsl.store.suppliers.class", InMemoryDslStoreSuppliers.class);
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);

        // Without a cache, each input record has one output record.
        settings.put("statestore.cache.max.bytes", "0");
        return new StreamsConfig(settings);
    }
}
