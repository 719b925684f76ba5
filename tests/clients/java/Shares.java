// The Java client and the tools on share groups (KIP-932). "1#2" is the second delivery of offset 1.

import static org.apache.kafka.clients.consumer.AcknowledgeType.*;

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.tools.GroupsCommand;
import org.apache.kafka.tools.consumer.ConsoleShareConsumer;
import org.apache.kafka.tools.consumer.group.ShareGroupCommand;

final class Shares {
    interface Story {
        void run(ShareGroup group) throws Exception;
    }

    static final String IMPLICIT = "share.acknowledgement.mode=implicit";
    static final String[] TWO_AT_A_TIME = {"share.acquire.mode=record_limit", "max.poll.records=2"};

    static void run() {
        Tools.catchExits();
        runAnywhere();
        check("polls and commits accept records in implicit mode", Shares::implicit);
        check("a worker that closes releases the records it has not acknowledged", Shares::closes);
        check("an expired lock frees the record, and a late answer is refused", Shares::expires, "share.record.lock.duration.ms=1000");
        check("a renewed lock outlasts a younger one", Shares::renews, "share.record.lock.duration.ms=4000");
        check("a record is given up at the delivery limit", Shares::limit, "share.delivery.count.limit=3");
        check("a worker gets a whole batch by default", Shares::wholeBatch);
        check("record_limit splits batches of every codec among workers", Shares::splits);
        check("latest skips the existing records", Shares::latest, "share.auto.offset.reset=latest");
        check("by_duration skips older records", Shares::byDuration, "share.auto.offset.reset=by_duration:PT1H");
        check("read_committed skips aborted records", Shares::committed, "share.isolation.level=read_committed");
        check("by default, open and aborted transactions are delivered", Shares::uncommitted);
        check("deleted records are skipped", Shares::deletedRecords);
        check("invalid group configs are refused", Shares::invalidConfigs);
        check("kafka-console-share-consumer, kafka-share-groups and kafka-groups work", Shares::tools);
    }

    static void runOnCluster() {
        runAnywhere();
        if (Brokers.canKill()) check("acknowledgements survive kill -9 of the coordinator", group -> survives(group, false));
    }

    static void runAnywhere() {
        check("three workers hold different records of one partition", Shares::workers);
        check("a released record is delivered again, accepted and rejected ones are not", Shares::explicit);
        check("the new partitions of a topic are delivered", Shares::grows);
        check("Admin describes a group, and deletes it with its state once it is empty", Shares::admin);
        check("Admin lists offsets with lag, and alters and deletes them once the group is empty", Shares::offsets);
        if (Brokers.canKill()) check("acknowledgements survive kill -9 of the leader", group -> survives(group, true));
        DeadLetters.run();
    }

    static void check(String sentence, Story story, String... configs) {
        Check.check("share group: " + sentence, () -> {
            try (var group = new ShareGroup(configs)) {
                story.run(group);
            }
        });
    }

    static void workers(ShareGroup group) throws Exception {
        for (int i = 0; i < 3; i++) group.send(2);
        var first = group.join("max.poll.records=2").gets("0 1");
        var second = group.join("max.poll.records=2").gets("2 3");
        var third = group.join("max.poll.records=2").gets("4 5");
        second.answers(ACCEPT);
        first.answers(RELEASE);
        third.answers(ACCEPT).gets("0#2 1#2").answers(ACCEPT);
        group.awaitLag(0);
    }

    static void explicit(ShareGroup group) throws Exception {
        group.send(4);
        group.join().gets("0 1 2 3").answers(ACCEPT, RELEASE, REJECT, RELEASE).gets("1#2 3#2").answers(ACCEPT).close();
        group.join().getsOnlyNew();
    }

    static void implicit(ShareGroup group) throws Exception {
        group.send(3);
        group.join(IMPLICIT).gets("0 1 2").getsOnlyNew().commits().close();
        group.join(IMPLICIT).getsOnlyNew();
    }

    static void closes(ShareGroup group) throws Exception {
        group.send(3);
        var worker = group.join().gets("0 1 2");
        worker.acknowledge(worker.held.get(0));
        worker.close();
        group.join(IMPLICIT).gets("1#2 2#2");
    }

    static void expires(ShareGroup group) throws Exception {
        var slow = group.join().getsOnlyNew();
        Check.same(slow.acquisitionLockTimeoutMs(), Optional.of(1000), "the lock duration");
        group.join().gets("0#2");
        Check.fails(InvalidRecordStateException.class, () -> slow.answers(ACCEPT));
    }

    static void renews(ShareGroup group) throws Exception {
        group.send(3);
        var renewing = group.join(TWO_AT_A_TIME).gets("0 1");
        group.join().gets("2");
        var waiting = group.join();
        List<String> found = new ArrayList<>();
        Check.until("a lock expires", Check.WAIT_S, () -> {
            Check.same(renewing.answers(RENEW).deliveries(Duration.ofSeconds(Check.WAIT_S)), List.of("0", "1"), "renewed records");
            return found.addAll(waiting.deliveries(ShareGroup.BRIEFLY));
        });
        Check.same(found, List.of("2#2"), "deliveries");
        renewing.answers(ACCEPT);
    }

    static void limit(ShareGroup group) throws Exception {
        group.send(1);
        var worker = group.join();
        for (String delivery : List.of("0", "0#2", "0#3")) worker.gets(delivery).answers(RELEASE);
        worker.getsOnlyNew().answers(ACCEPT);
        group.awaitLag(0);
    }

    static void wholeBatch(ShareGroup group) throws Exception {
        group.send(5);
        group.send(1);
        group.join("max.poll.records=2").gets("0 1 2 3 4");
        group.join().gets("5");
    }

    static void splits(ShareGroup group) throws Exception {
        var first = group.join(TWO_AT_A_TIME);
        var second = group.join(TWO_AT_A_TIME);
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            try (var producer = ShareGroup.producer("compression.type=" + codec)) {
                long offset = group.send(producer, 0, Duration.ZERO, 4);
                first.gets(offset + " " + (offset + 1));
                second.gets((offset + 2) + " " + (offset + 3)).answers(ACCEPT);
                first.answers(ACCEPT);
            }
        }
        group.awaitLag(0);
    }

    static void latest(ShareGroup group) throws Exception {
        group.send(3);
        var worker = group.join();
        // A client cannot see when the broker chooses the start offset, so records are sent until one arrives.
        Check.becomes(() -> {
            group.send(1);
            return worker.deliveries(ShareGroup.BRIEFLY).isEmpty();
        }, false, "no delivery");
        Check.same(worker.held.get(0).offset() >= 3, true, "the first delivery is a new record");
    }

    static void byDuration(ShareGroup group) throws Exception {
        group.send(group.producer, 0, Duration.ofHours(2), 2);
        group.send(group.producer, 0, Duration.ofMinutes(30), 2);
        group.join().gets("2 3");
    }

    // Offsets 2, 5 and 8 are transaction markers.
    static void committed(ShareGroup group) throws Exception {
        try (var producer = ShareGroup.producer("transactional.id=" + group.name)) {
            producer.initTransactions();
            producer.beginTransaction();
            group.send(producer, 0, Duration.ZERO, 2);
            producer.commitTransaction();
            producer.beginTransaction();
            group.send(producer, 0, Duration.ZERO, 2);
            var worker = group.join(IMPLICIT).gets("0 1");
            producer.abortTransaction();
            producer.beginTransaction();
            group.send(producer, 0, Duration.ZERO, 2);
            producer.commitTransaction();
            worker.gets("6 7").getsOnlyNew().commits();
            group.awaitLag(0);
        }
    }

    static void uncommitted(ShareGroup group) throws Exception {
        try (var producer = ShareGroup.producer("transactional.id=" + group.name)) {
            producer.initTransactions();
            producer.beginTransaction();
            group.send(producer, 0, Duration.ZERO, 2);
            producer.abortTransaction();
            producer.beginTransaction();
            group.send(producer, 0, Duration.ZERO, 2);
            group.join(IMPLICIT).gets("0 1 3 4");
        }
    }

    static void deletedRecords(ShareGroup group) throws Exception {
        group.join().getsOnlyNew().answers(RELEASE).close();
        group.send(2);
        group.send(2);
        Client.ADMIN.deleteRecords(Map.of(group.partition, RecordsToDelete.beforeOffset(3))).all().get();
        group.join().gets("3 4").answers(ACCEPT);
        group.awaitLag(0);
    }

    static void invalidConfigs(ShareGroup group) {
        for (String config : List.of("auto.offset.reset=none", "auto.offset.reset=by_duration:1h", "isolation.level=none",
                "record.lock.duration.ms=60001", "delivery.count.limit=1", "delivery.count.limit=11")) {
            Check.fails(InvalidConfigurationException.class, () -> Client.configureGroup(group.name, "share." + config));
        }
    }

    static void grows(ShareGroup group) throws Exception {
        var worker = group.join(IMPLICIT).getsOnlyNew();
        Client.ADMIN.createPartitions(Map.of(group.name, NewPartitions.increaseTo(3))).all().get();
        for (int index : List.of(1, 2)) group.send(group.producer, index, Duration.ZERO, 1);
        worker.gets("0 0").commits();
        Check.becomes(() -> group.offsets().values().stream().map(found -> found.lag().orElseThrow()).toList(),
            List.of(0L, 0L, 0L), "the lags");
    }

    static void admin(ShareGroup group) throws Exception {
        group.join("client.id=worker", "client.rack=east").getsOnlyNew().answers(ACCEPT);
        var found = group.describe();
        var member = found.members().iterator().next();
        Check.same(found.groupState(), GroupState.STABLE, "the state");
        Check.same(List.of(member.clientId(), member.rackId()), List.of("worker", Optional.of("east")), "client id and rack");
        Check.same(member.assignment().topicPartitions(), Set.of(group.partition), "the assignment");
        var names = List.of(group.name);
        Check.fails(GroupIdNotFoundException.class, () -> Client.ADMIN.describeConsumerGroups(names).all().get());
        Check.fails(GroupNotEmptyException.class, () -> Client.ADMIN.deleteShareGroups(names).all().get());
        group.leaveAll();
        Client.ADMIN.deleteShareGroups(names).all().get();
        Check.fails(GroupIdNotFoundException.class, group::describe);
        group.join().gets("0");
    }

    static void offsets(ShareGroup group) throws Exception {
        Brokers.Work alter = () -> Client.ADMIN.alterShareGroupOffsets(group.name, Map.of(group.partition, 2L)).all().get();
        Brokers.Work delete = () -> Client.ADMIN.deleteShareGroupOffsets(group.name, Set.of(group.name)).all().get();
        group.send(4);
        var worker = group.join().gets("0 1 2 3").answers(ACCEPT, RELEASE, REJECT, ACCEPT);
        group.awaitLag(1);
        // Kafka stores the start offset with the acknowledgement after the one that moved it.
        worker.gets("1#2").answers(RELEASE);
        Check.becomes(() -> group.offsets().get(group.partition).startOffset(), 1L, "the start offset");
        Check.fails(GroupNotEmptyException.class, alter::run);
        Check.fails(GroupNotEmptyException.class, delete::run);
        group.leaveAll();
        alter.run();
        Check.same(group.offsets().get(group.partition).startOffset(), 2L, "the altered start offset");
        group.join().gets("2 3").answers(ACCEPT);
        group.leaveAll();
        delete.run();
        Check.same(group.offsets(), Map.of(), "the deleted offsets");
        group.join().gets("0 1 2 3");
    }

    static void tools(ShareGroup group) throws Exception {
        group.send(2);
        String[] console = {"--topic", group.name, "--group", group.name, "--max-messages", "2", "--timeout-ms", "30000"};
        Check.holds(Tools.table(ConsoleShareConsumer::main, console), "value-0-0\nvalue-0-1\n");
        group.join("client.id=worker").getsOnlyNew().answers(RELEASE);
        group.awaitLag(1);
        Check.holds(Tools.table(GroupsCommand::main, "--list", "--share"), group.name + " Share share");
        Check.holds(Tools.table(ShareGroupCommand::main, "--list", "--state"), group.name + " Stable");
        Check.holds(tool(group, "--describe"), group.name + " 0 2 1");
        Check.holds(tool(group, "--describe", "--members"), "worker 1 " + group.name + ":0");
        Check.holds(tool(group, "--describe", "--state"), "Stable 1");
        group.leaveAll();
        tool(group, "--reset-offsets", "--all-topics", "--to-earliest", "--execute");
        Check.holds(tool(group, "--describe"), group.name + " 0 0 3");
        Check.holds(tool(group, "--delete-offsets", "--topic", group.name), "Successful");
        Check.holds(tool(group, "--delete"), "was successful");
    }

    static String tool(ShareGroup group, String... args) throws Exception {
        return Tools.table(ShareGroupCommand::main, Tools.join(args, "--group", group.name));
    }

    static void survives(ShareGroup group, boolean killsLeader) throws Exception {
        group.send(4);
        var worker = group.join().gets("0 1 2 3").answers(ACCEPT, RELEASE, REJECT, ACCEPT);
        Node leader = Client.describe(group.name).partitions().get(0).leader();
        Brokers.afterKill(killsLeader ? leader : group.describe().coordinator(), () -> {
            group.awaitLag(1);
            worker.gets("1#2").answers(ACCEPT).getsOnlyNew().answers(ACCEPT).close();
        });
        group.join().getsOnlyNew();
    }
}
