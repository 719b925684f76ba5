// The Java client and the tools on groups with the consumer protocol (KIP-848).

import static org.apache.kafka.common.GroupType.CLASSIC;
import static org.apache.kafka.common.GroupType.CONSUMER;

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;

final class Groups {
    interface Story {
        void run(WatchedGroup group) throws Exception;
    }

    static void run() {
        Tools.catchExits();
        check("members join and leave, few partitions move, and each record is read once", Groups::shares);
        check("the new partitions of a topic are assigned", Groups::grows);
        check("a regex subscription follows topics that are created and deleted", Groups::regex);
        check("the range assignor assigns adjacent partitions", Groups::range);
        check("an unknown assignor, a used instance id and an invalid regex are refused", Groups::refusals);
        check("a static member gets its partitions back without a rebalance", Groups::rejoins);
        check("a static member that stays away is removed after the group's session timeout", Groups::expires);
        check("eager members migrate to the consumer protocol and back", group -> migrates(group, RangeAssignor.class));
        check("cooperative members migrate and back", group -> migrates(group, CooperativeStickyAssignor.class));
        check("Admin lists and describes a group, and deletes it once it is empty", Groups::admin);
        check("kafka-consumer-groups shows offsets, members and state, and resets offsets", Groups::tool);
        check("kafka-configs sets, describes and deletes a group's config", Groups::configs);
        if (System.getenv("SERVER") == null) {
            Check.skip("a group's history, and a restart of the broker", "they need --server");
            return;
        }
        check("quipu group describe shows the members and the history", Groups::history);
        check("members keep their partitions when the broker restarts after kill -9", Groups::restarts);
    }

    static void runOnCluster() {
        Tools.catchExits();
        check("consumer group: members join and leave, and each record is read once", Groups::shares);
        if (Brokers.canKill()) check("consumer group: members keep their partitions after kill -9 of the coordinator", Groups::restarts);
    }

    static void check(String sentence, Story story) {
        Check.check(sentence, () -> {
            try (var group = new WatchedGroup("groups-" + UUID.randomUUID().toString().substring(0, 8))) {
                story.run(group);
            }
        });
    }

    static void shares(WatchedGroup group) throws Exception {
        var first = group.join();
        group.settle(CONSUMER);
        var second = group.join();
        group.settle(CONSUMER);
        var third = group.join();
        group.settle(CONSUMER);
        second.leave();
        group.settle(CONSUMER);
        Check.same(List.of(first.revoked.get(), third.revoked.get()), List.of(4, 0), "revoked partitions");
        first.leave();
        third.leave();
        group.join();
        group.settle(CONSUMER);
        Check.same(group.rereads.get(), 0, "records that were read again");
    }

    static void grows(WatchedGroup group) throws Exception {
        group.join();
        group.settle(CONSUMER);
        group.partitions += 2;
        Client.ADMIN.createPartitions(Map.of(group.name, NewPartitions.increaseTo(group.partitions))).all().get();
        group.settle(CONSUMER);
    }

    static void regex(WatchedGroup group) throws Exception {
        Client.create(group.name + "-unmatched", 1, Map.of());
        group.pattern = new SubscriptionPattern(group.name + "(-\\d+)?");
        group.join();
        group.settle(CONSUMER);
        Client.create(group.name + "-1", 2, Map.of());
        group.partitions += 2;
        group.settle(CONSUMER);
        // The member must learn of the deletion from its heartbeat. If Java 4.3 asks for the metadata of a deleted topic's id, it
        // throws in its network thread and drops other responses. A commit for that topic would be retried for a minute.
        var second = group.join("metadata.max.age.ms=300000");
        group.members.get(0).leave();
        group.settle(CONSUMER);
        second.stopReading(group.name + "-1");
        Client.ADMIN.deleteTopics(List.of(group.name + "-1")).all().get();
        group.partitions -= 2;
        group.settle(CONSUMER);
    }

    static void range(WatchedGroup group) throws Exception {
        for (int i = 0; i < 3; i++) group.join("group.remote.assignor=range");
        group.settle(CONSUMER);
        Check.same(group.describe().partitionAssignor(), "range", "the assignor");
        for (var member : group.members) {
            var indexes = member.owned().stream().mapToInt(TopicPartition::partition).summaryStatistics();
            Check.same(indexes.getMax() - indexes.getMin(), 1, "the distance between a member's two partitions");
        }
    }

    static void refusals(WatchedGroup group) throws Exception {
        var owner = group.join("group.instance.id=a");
        group.settle(CONSUMER);
        Check.fails(UnsupportedAssignorException.class, () -> poll(group, group.name, "group.remote.assignor=none"));
        Check.fails(UnreleasedInstanceIdException.class, () -> poll(group, group.name, "group.instance.id=a"));
        Check.fails(InvalidRegularExpression.class, () -> poll(group, "("));
        group.settle(CONSUMER);
        Check.same(owner.revoked.get(), 0, "revoked partitions");
    }

    static void poll(WatchedGroup group, String regex, String... settings) throws Exception {
        try (var consumer = group.consumer(settings)) {
            consumer.subscribe(new SubscriptionPattern(regex));
            Check.until("an answer", Check.WAIT_S, () -> !consumer.poll(Duration.ofMillis(50)).isEmpty());
        }
    }

    static void rejoins(WatchedGroup group) throws Exception {
        var first = group.join("group.instance.id=a");
        group.join("group.instance.id=b");
        group.settle(CONSUMER);
        var before = List.of(first.owned(), group.describe().groupEpoch());
        first.leave();
        var again = group.join("group.instance.id=a");
        group.settle(CONSUMER);
        Check.same(List.of(again.owned(), group.describe().groupEpoch()), before, "partitions and group epoch");
        Check.same(group.rereads.get(), 0, "records that were read again");
    }

    static void expires(WatchedGroup group) throws Exception {
        config(group, "--alter", "--add-config", "consumer.session.timeout.ms=3000");
        var away = group.join("group.instance.id=a");
        group.settle(CONSUMER);
        away.leave();
        group.join();
        group.settle(CONSUMER);
    }

    static void migrates(WatchedGroup group, Class<?> assignor) throws Exception {
        String[] classic = {"group.protocol=classic", "heartbeat.interval.ms=100",
            "partition.assignment.strategy=" + assignor.getName()};
        group.join(classic);
        group.join(classic);
        group.settle(CLASSIC);
        replaceOldest(group, CONSUMER);
        replaceOldest(group, CONSUMER);
        replaceOldest(group, CONSUMER, classic);
        replaceOldest(group, CLASSIC, classic);
    }

    static void replaceOldest(WatchedGroup group, GroupType typeAfter, String... settings) throws Exception {
        group.members.get(0).leave();
        group.join(settings);
        group.settle(typeAfter);
    }

    static void admin(WatchedGroup group) throws Exception {
        var member = group.join("client.id=reader");
        group.settle(CONSUMER);
        Check.same(List.of(isListed(group, CONSUMER), isListed(group, CLASSIC)), List.of(true, false), "listed");
        var found = group.describe();
        var described = found.members().iterator().next();
        Check.same(described.clientId(), "reader", "the client id");
        Check.same(described.memberEpoch(), found.groupEpoch(), "the member epoch");
        Check.same(described.targetAssignment(), Optional.of(described.assignment()), "the target assignment");
        Check.same(described.upgraded(), Optional.of(true), "uses the consumer protocol");
        var names = List.of(group.name);
        Check.fails(GroupNotEmptyException.class, () -> Client.ADMIN.deleteConsumerGroups(names).all().get());
        member.leave();
        Client.ADMIN.deleteConsumerGroups(names).all().get();
        Check.fails(GroupIdNotFoundException.class, group::describe);
    }

    static boolean isListed(WatchedGroup group, GroupType type) throws Exception {
        var listed = Client.ADMIN.listGroups(new ListGroupsOptions().withTypes(Set.of(type))).all().get();
        return listed.stream().anyMatch(listing -> listing.groupId().equals(group.name));
    }

    static void tool(WatchedGroup group) throws Exception {
        var member = group.join("client.id=reader");
        group.settle(CONSUMER);
        String[] describe = {"--describe", "--group", group.name};
        Check.same(Tools.group(describe).lines().filter(line -> line.contains("reader")).count(), 6L, "rows");
        Check.holds(Tools.group(Tools.join(describe, "--members", "--verbose")), group.name + ":0,1,2,3,4,5");
        Check.holds(Tools.group(Tools.join(describe, "--state")).replaceAll(" +", " "), "uniform Stable 1");
        member.leave();
        Tools.group("--reset-offsets", "--group", group.name, "--all-topics", "--to-earliest", "--execute");
        group.join();
        group.settle(CONSUMER);
        Check.same(group.rereads.get() >= group.partitions, true, "records are read again after the reset");
    }

    static void configs(WatchedGroup group) throws Exception {
        String name = "consumer.session.timeout.ms";
        config(group, "--alter", "--add-config", name + "=50000");
        Check.holds(config(group, "--describe"), name + "=50000");
        config(group, "--alter", "--delete-config", name);
        Check.holds(config(group, "--describe", "--all"), name + "=45000");
    }

    static String config(WatchedGroup group, String... args) throws Exception {
        return Tools.config(Tools.join(args, "--entity-type", "groups", "--entity-name", group.name));
    }

    static void history(WatchedGroup group) throws Exception {
        var member = group.join("client.id=reader");
        group.settle(CONSUMER);
        String id = group.describe().members().iterator().next().consumerId();
        Check.holds(quipu("group", "describe", group.name), id);
        member.leave();
        String history = quipu("group", "describe", group.name, "--history");
        Check.holds(history, id);
        Check.holds(history, "closed or unsubscribed");
    }

    static String quipu(String... args) throws Exception {
        String[] command = Tools.join(new String[] {System.getenv("SERVER")}, Tools.join(args, "-b", Check.BROKER));
        var process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes());
        Check.same(process.waitFor(), 0, "the exit code after " + output);
        return output;
    }

    static void restarts(WatchedGroup group) throws Exception {
        config(group, "--alter", "--add-config", "consumer.session.timeout.ms=50000");
        // A Java consumer reports no partitions until it knows their topic, and then takes them although another member got them meanwhile.
        group.join();
        group.settle(CONSUMER);
        group.join("group.instance.id=a");
        group.settle(CONSUMER);
        var before = Map.copyOf(group.owners);
        Brokers.afterKill(group.describe().coordinator(), () -> group.settle(CONSUMER));
        Check.same(group.owners, before, "the owners");
        Check.holds(config(group, "--describe"), "consumer.session.timeout.ms=50000");
        group.join();
        group.settle(CONSUMER);
        Check.same(group.rereads.get(), 0, "records that were read again");
    }
}
