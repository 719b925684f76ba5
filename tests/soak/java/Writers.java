// The workloads that write: idempotent and transactional producers, and a consume-transform-produce loop.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;

final class Writers {
    private static final int RECORD_PAUSE_MS = 300;
    private static final int TRANSACTION_PAUSE_MS = 1000;
    private static final int TRANSACTION_RECORDS = 5;
    private static final int ABORT_EVERY = 4;
    private static final String PADDING = ".".repeat(200);

    static void idempotent(Workload workload) {
        try (var producer = workload.producer(false)) {
            while (workload.isRunning()) {
                var numbers = workload.nextNumbers(1);

                producer.send(record(workload, numbers.get(0)), (metadata, error) -> {
                    if (error == null) workload.note("acked", numbers);
                    else error.printStackTrace();
                });
                Workload.sleep(RECORD_PAUSE_MS);
            }
        }
    }

    static void transactional(Workload workload) {
        try (var producer = workload.producer(true)) {
            producer.initTransactions();

            for (int count = 1; workload.isRunning(); count++) {
                var numbers = workload.nextNumbers(TRANSACTION_RECORDS);
                Runnable send = () -> numbers.forEach(number -> producer.send(record(workload, number)));

                var isCommitted = transact(producer, send, count % ABORT_EVERY == 0);
                workload.note(isCommitted ? "acked" : "aborted", numbers);
                Workload.sleep(TRANSACTION_PAUSE_MS);
            }
        }
    }

    static void transform(Workload workload) {
        try (var producer = workload.producer(true); var consumer = workload.consumer("consumer")) {
            producer.initTransactions();
            consumer.subscribe(workload.inputs);
            int count = 0;

            while (workload.isRunning()) {
                var records = consumer.poll(Duration.ofSeconds(1));
                if (records.isEmpty()) continue;

                var numbers = new ArrayList<Long>();
                records.forEach(it -> numbers.add(Workload.numberOf(it.value())));

                Runnable send = () -> {
                    for (var it : records) {
                        producer.send(new ProducerRecord<>(workload.output, it.partition(), it.key(), it.value()));
                    }
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                };

                count++;
                if (transact(producer, send, count % ABORT_EVERY == 0)) workload.note("acked", numbers);
                else rewind(consumer, records);
                Workload.sleep(TRANSACTION_PAUSE_MS);
            }
        }
    }

    // Returns whether the transaction is committed. Throws if its outcome is unknown.
    private static boolean transact(Producer<String, String> producer, Runnable send, boolean wantsAbort) {
        producer.beginTransaction();

        try {
            send.run();
            if (!wantsAbort) {
                producer.commitTransaction();
                return true;
            }

            // An abort drops the records that have not reached the log.
            producer.flush();
        } catch (TimeoutException error) {
            throw error;
        } catch (KafkaException error) {
            // After a fatal error, the abort throws too.
            error.printStackTrace();
        }

        producer.abortTransaction();
        return false;
    }

    private static void rewind(Consumer<String, String> consumer, ConsumerRecords<String, String> records) {
        for (var partition : records.partitions()) {
            consumer.seek(partition, records.records(partition).get(0).offset());
        }
    }

    private static ProducerRecord<String, String> record(Workload workload, long number) {
        var partition = (int) (number % Workload.PARTITIONS);
        return new ProducerRecord<>(workload.output, partition, String.valueOf(number % Workload.KEYS), number + " " + PADDING);
    }
}
