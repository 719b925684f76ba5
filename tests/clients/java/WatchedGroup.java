// A group of Java consumers on a topic that is written all the time. Notes double owners and skipped records.

import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

final class WatchedGroup implements AutoCloseable {
    // The name of both the group and its topic.
    final String name;
    final List<Member> members = new ArrayList<>();
    final Map<TopicPartition, Member> owners = new ConcurrentHashMap<>();
    final AtomicInteger rereads = new AtomicInteger();
    int partitions = Client.PARTITIONS;
    SubscriptionPattern pattern;

    private final Map<TopicPartition, Long> nextOffsets = new ConcurrentHashMap<>();
    private final Queue<Throwable> errors = new ConcurrentLinkedQueue<>();
    private final KafkaProducer<byte[], byte[]> producer = Client.producer("none");
    private final ScheduledExecutorService writer = Executors.newSingleThreadScheduledExecutor();

    WatchedGroup(String name) throws Exception {
        this.name = name;
        Client.create(name, partitions, Map.of());
        Runnable write = () -> send(new TopicPartition(name, new Random().nextInt(Client.PARTITIONS)));
        writer.scheduleWithFixedDelay(write, 0, 10, TimeUnit.MILLISECONDS);
    }

    // Each setting is NAME=VALUE.
    KafkaConsumer<byte[], byte[]> consumer(String... settings) {
        var configs = Client.connection(Map.of("group.id", name, "group.protocol", "consumer",
            "enable.auto.commit", "false", "auto.offset.reset", "earliest", "fetch.max.wait.ms", "50",
            "metadata.max.age.ms", "1000"));
        configs.putAll(Client.parse(settings));
        return new KafkaConsumer<>(configs, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    Member join(String... settings) {
        var member = new Member(settings);
        members.add(member);
        member.start();
        return member;
    }

    ConsumerGroupDescription describe() {
        return Client.await(Client.ADMIN.describeConsumerGroups(List.of(name)).all()).get(name);
    }

    // Waits until the members have even shares, the broker agrees, and a new record of each partition is read.
    void settle(GroupType type) throws Exception {
        Check.until("even shares of " + partitions + " partitions among " + members.size(), Check.WAIT_S, this::isEven);
        Check.until("a stable group of type " + type, Check.WAIT_S, () -> isStable(type) && isEven());
        Map<TopicPartition, Future<RecordMetadata>> sent = new HashMap<>();
        owners.keySet().forEach(partition -> sent.put(partition, send(partition)));
        for (var partition : sent.keySet()) {
            long offset = sent.get(partition).get().offset();
            Check.until(partition + " is read", Check.WAIT_S, () -> nextOffsets.getOrDefault(partition, 0L) > offset);
        }
    }

    @Override
    public void close() throws InterruptedException {
        writer.shutdown();
        producer.close();
        members.forEach(member -> member.isLeaving = true);
        for (var member : List.copyOf(members)) member.leave();
        throwFirstError();
    }

    private boolean isEven() {
        throwFirstError();
        return owners.size() == partitions
            && members.stream().allMatch(member -> member.owned().size() >= partitions / members.size());
    }

    private boolean isStable(GroupType type) {
        var found = describe();
        var shares = found.members().stream().map(member -> member.assignment().topicPartitions()).toList();
        return found.type() == type && found.groupState() == GroupState.STABLE && shares.size() == members.size()
            && members.stream().allMatch(member -> shares.contains(member.owned()));
    }

    private void throwFirstError() {
        if (!errors.isEmpty()) throw new AssertionError("a member failed", errors.peek());
    }

    private Future<RecordMetadata> send(TopicPartition to) {
        return producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, new byte[1]));
    }

    private void noteRead(ConsumerRecord<?, ?> record) {
        var partition = new TopicPartition(record.topic(), record.partition());
        long next = nextOffsets.getOrDefault(partition, 0L);
        if (record.offset() < next) {
            rereads.incrementAndGet();
            return;
        }
        Check.same(record.offset(), next, "the next offset of " + partition);
        nextOffsets.put(partition, next + 1);
    }

    // A consumer that commits before it releases partitions.
    final class Member extends Thread implements ConsumerRebalanceListener {
        final AtomicInteger revoked = new AtomicInteger();
        private final KafkaConsumer<byte[], byte[]> consumer;
        private final Map<TopicPartition, OffsetAndMetadata> uncommitted = new HashMap<>();
        private final boolean isClassic;
        private volatile boolean isLeaving;
        private final Queue<Runnable> tasks = new ConcurrentLinkedQueue<>();

        Member(String... settings) {
            consumer = consumer(settings);
            isClassic = List.of(settings).contains("group.protocol=classic");
        }

        @Override
        public void run() {
            try (consumer) {
                if (pattern == null) consumer.subscribe(List.of(name), this);
                else consumer.subscribe(pattern, this);
                while (!isLeaving) {
                    var records = consumer.poll(Duration.ofMillis(50));
                    records.forEach(WatchedGroup.this::noteRead);
                    uncommitted.putAll(records.nextOffsets());
                    for (Runnable task; (task = tasks.poll()) != null; ) task.run();
                }
            } catch (Throwable error) {
                errors.add(error);
            }
        }

        // Keeps a topic's partitions, but neither fetches nor commits them any more. Returns once no fetch of them is under way.
        void stopReading(String topic) throws Exception {
            var paused = new FutureTask<Void>(() -> {
                var partitions = owned().stream().filter(partition -> partition.topic().equals(topic)).toList();
                consumer.pause(partitions);
                partitions.forEach(uncommitted::remove);
            }, null);
            tasks.add(paused);
            paused.get(Check.WAIT_S, TimeUnit.SECONDS);

            // The first record may still arrive with a fetch from before.
            var other = new TopicPartition(name, 0);
            for (int i = 0; i < 2; i++) {
                long offset = send(other).get().offset();
                Check.until(other + " is read", Check.WAIT_S, () -> nextOffsets.getOrDefault(other, 0L) > offset);
            }
        }

        Set<TopicPartition> owned() {
            var owned = new HashSet<>(owners.keySet());
            owned.removeIf(partition -> owners.get(partition) != this);
            return owned;
        }

        void leave() throws InterruptedException {
            isLeaving = true;
            join(Check.WAIT_S * 1000L);
            Check.same(isAlive(), false, "a member that was closed still runs");
            members.remove(this);
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
            for (var partition : assigned) {
                if (owners.put(partition, this) != null) errors.add(new AssertionError(partition + " has two owners"));
            }
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> released) {
            try {
                consumer.commitSync(uncommitted);
            } catch (RebalanceInProgressException error) {
                // Only the classic protocol refuses commits during a rebalance.
                if (!isClassic) throw error;
            }
            uncommitted.clear();
            revoked.addAndGet(released.size());
            released.forEach(partition -> owners.remove(partition, this));
        }

        @Override
        public void onPartitionsLost(Collection<TopicPartition> lost) {
            // A classic consumer also reports a loss when it is closed during a rebalance.
            if (!(isClassic && isLeaving)) errors.add(new AssertionError("a fenced member lost " + lost));
            lost.forEach(partition -> owners.remove(partition, this));
        }
    }
}
