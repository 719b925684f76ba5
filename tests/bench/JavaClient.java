import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Loads with the default settings of Java's clients. Reads one command a line, and prints the seconds that each took.
 *
 * <pre>
 * producer ADDRESS TOPIC PARTITIONS BYTES   connects, and writes a first record to each partition
 * keyless COUNT, keyed COUNT                sends records, and waits for their acknowledgements
 * consumer ADDRESS TOPIC PARTITIONS         connects, and seeks to the start of each partition
 * consume COUNT                             reads records
 * close                                     closes the client
 * </pre>
 */
public final class JavaClient {
    private static final Duration PATIENCE = Duration.ofSeconds(60);

    private KafkaProducer<byte[], byte[]> producer;
    private KafkaConsumer<byte[], byte[]> consumer;
    private AutoCloseable open;
    private String topic;
    private byte[] value;

    private JavaClient() {}

    public static void main(String[] arguments) throws Exception {
        var client = new JavaClient();
        var input = new BufferedReader(new InputStreamReader(System.in));

        // The clients log to the standard output.
        var output = System.out;
        System.setOut(System.err);

        for (String line = input.readLine(); line != null; line = input.readLine()) {
            long begin = System.nanoTime();
            client.execute(line.split(" "));
            output.println((System.nanoTime() - begin) / 1e9);
        }
    }

    private void execute(String[] words) throws Exception {
        switch (words[0]) {
            case "producer" -> openProducer(words[1], words[2], Integer.parseInt(words[3]), Integer.parseInt(words[4]));
            case "keyless", "keyed" -> produce(Integer.parseInt(words[1]), words[0].equals("keyed"));
            case "consumer" -> openConsumer(words[1], words[2], Integer.parseInt(words[3]));
            case "consume" -> consume(Integer.parseInt(words[1]));
            case "close" -> open.close();
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
    }

    private void openProducer(String address, String name, int partitions, int bytes) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address);
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        open = producer;
        topic = name;
        value = new byte[bytes];

        for (int partition = 0; partition < partitions; partition++) {
            producer.send(new ProducerRecord<>(topic, partition, null, value), JavaClient::acknowledged);
        }
        producer.flush();
    }

    private void produce(int count, boolean hasKeys) {
        for (int number = 0; number < count; number++) {
            byte[] key = hasKeys ? ByteBuffer.allocate(Integer.BYTES).putInt(number).array() : null;
            producer.send(new ProducerRecord<>(topic, key, value), JavaClient::acknowledged);
        }
        producer.flush();
    }

    private static void acknowledged(RecordMetadata place, Exception failure) {
        if (failure != null) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private void openConsumer(String address, String name, int partitions) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address);
        consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        open = consumer;

        var all = IntStream.range(0, partitions).mapToObj(partition -> new TopicPartition(name, partition)).toList();
        consumer.assign(all);
        consumer.seekToBeginning(all);
        all.forEach(consumer::position);
    }

    private void consume(int count) {
        int missing = count;

        while (missing > 0) {
            int received = consumer.poll(PATIENCE).count();
            if (received == 0) {
                throw new IllegalStateException(missing + " records are missing");
            }
            missing -= received;
        }
    }
}
