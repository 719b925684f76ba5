// The settings, the journal and the stop signal of one workload; history.py describes the journal.

import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.stream.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.*;

final class Workload {
    interface Client {
        void run(Workload workload) throws Exception;
    }

    // workloads.py has the same numbers.
    static final int PARTITIONS = 3;
    static final int KEYS = 24;
    static final int COUNTERS = 10;

    final Path work;
    final String name;
    final String kind;
    final List<String> inputs;
    final String output;

    private final Properties connection = new Properties();
    private final PrintStream journal;
    private long lastNumber;

    Workload(Path work, String bootstrap, String description) throws IOException {
        var fields = description.split(":", -1);
        this.work = work;
        name = fields[0];
        kind = fields[1];
        inputs = List.of(fields[2].split(","));
        output = fields[3];

        try (var reader = Files.newBufferedReader(work.resolve("users/" + name + ".properties"))) {
            connection.load(reader);
        }
        connection.put("bootstrap.servers", bootstrap);
        connection.put("request.timeout.ms", "15000");

        journal = new PrintStream(new FileOutputStream(work.resolve("history/" + name + ".log").toFile(), true));
    }

    boolean isRunning() {
        return !Files.exists(work.resolve("history/" + name + ".stop"));
    }

    // Runs a client until the workload stops, and creates a new one after each error.
    void keepRunning(Client client) {
        while (isRunning()) {
            try {
                client.run(this);
            } catch (Exception error) {
                error.printStackTrace();
                note("recreated", List.of(error, String.valueOf(error.getCause())));
                sleep(1000);
            }
        }
    }

    synchronized void note(String event, List<?> words) {
        var text = words.stream().map(Object::toString).collect(Collectors.joining(" ")).replace('\n', ' ');
        journal.print(System.currentTimeMillis() + " " + event + " " + text + "\n");
    }

    // Returns the numbers of new records, and notes that they are sent.
    List<Long> nextNumbers(int count) {
        var numbers = LongStream.rangeClosed(lastNumber + 1, lastNumber + count).boxed().toList();
        lastNumber += count;

        note("sent", numbers);
        return numbers;
    }

    Properties settings() {
        var settings = new Properties();
        settings.putAll(connection);
        return settings;
    }

    KafkaProducer<String, String> producer(boolean isTransactional) {
        var settings = settings();
        settings.put("buffer.memory", "4194304");
        settings.put("max.block.ms", "120000");
        if (isTransactional) settings.put("transactional.id", name);

        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    // Returns a consumer of committed records, which has no group if the protocol is null.
    KafkaConsumer<String, String> consumer(String protocol) {
        var settings = settings();
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        settings.put("isolation.level", "read_committed");

        if (protocol != null) {
            settings.put("group.id", name);
            settings.put("group.protocol", protocol);
        }
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static long numberOf(String value) {
        return Long.parseLong(value.split(" ")[0]);
    }

    static void sleep(long milliseconds) {
        try {
            Thread.sleep(milliseconds);
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
