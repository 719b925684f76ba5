// Kafka Streams and the tools on streams groups (KIP-1071).

import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.tools.GroupsCommand;
import org.apache.kafka.tools.streams.StreamsGroupCommand;

final class Streams {
    interface Story {
        void run(StreamsApp app) throws Exception;
    }

    static final String EXACTLY_ONCE = "processing.guarantee=exactly_once_v2";

    static void run() {
        Tools.catchExits();
        runAnywhere();
        check("a repartition topic gets the partition count of the table it is joined with", Streams::joins);
        check("a join of topics with different partition counts is refused", Streams::mismatched);
        // An instance that fails may not leave its group, and then keeps its tasks until its session ends.
        check("a missing source topic is reported, and the application runs once it exists", Streams::missing,
            "streams.session.timeout.ms=3000");
        check("queries find the active and the standby copy of each key, and the standby takes over", Streams::standbys,
            "streams.num.standby.replicas=1");
        check("a stopped application switches from the classic protocol and back, and keeps its offsets", Streams::switches);
        check("kafka-streams-groups and kafka-groups list, describe, reset and delete", Streams::tools);
    }

    static void runAnywhere() {
        check("the broker creates the repartition and changelog topics", Streams::creates);
        check("with exactly_once_v2, counts stay exact while an instance joins and one leaves", Streams::scales);
        if (Brokers.canKill()) check("instances keep their tasks after kill -9 of the coordinator", Streams::survives);
    }

    static void check(String sentence, Story story, String... configs) {
        Check.check("streams group: " + sentence, () -> {
            try (var app = new StreamsApp(configs)) {
                story.run(app);
            }
        });
    }

    static void creates(StreamsApp app) throws Exception {
        app.start();
        app.countsOn();
        Map.of(app.changelog, "compact", app.repartition, "delete").forEach((topic, policy) -> {
            var replicas = Client.describe(topic).partitions().stream().map(partition -> (short) partition.replicas().size());
            Check.same(replicas.toList(), Collections.nCopies(StreamsApp.PARTITIONS, Brokers.REPLICAS), "replicas of " + topic);
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            var configs = Client.await(Client.ADMIN.describeConfigs(List.of(resource)).all()).get(resource);
            Check.same(configs.get("cleanup.policy").value(), policy, "cleanup.policy of " + topic);
        });
        var parts = app.describe().subtopologies().stream().collect(Collectors.toMap(part -> part.subtopologyId(), part -> part));
        Check.same(parts.get("0").sourceTopics(), List.of(app.input), "source topics");
        Check.same(parts.get("0").repartitionSinkTopics(), List.of(app.repartition), "sink topics");
        Check.same(parts.get("1").stateChangelogTopics().get(app.changelog).partitions(), StreamsApp.PARTITIONS, "changelog partitions");
    }

    static void scales(StreamsApp app) throws Exception {
        var first = app.start(EXACTLY_ONCE);
        app.countsOn();
        app.start(EXACTLY_ONCE);
        app.countsOn();
        app.settle();
        app.countsOn();
        app.stop(first);
        app.countsOn();
        app.settle();
    }

    static void survives(StreamsApp app) throws Exception {
        var first = app.start();
        app.start();
        app.settle();
        app.countsOn();
        var before = tasks(app);
        Brokers.afterKill(app.describe().coordinator(), () -> {
            app.countsOn();
            Check.same(tasks(app), before, "the tasks of each member");
            app.stop(first);
            app.countsOn();
        });
    }

    static Map<String, ?> tasks(StreamsApp app) {
        return app.describe().members().stream().collect(Collectors.toMap(member -> member.memberId(), member -> member.assignment()));
    }

    static void joins(StreamsApp app) throws Exception {
        String table = app.name + "-table";
        Client.create(table, 3, Map.of());
        app.topology = builder -> builder.<String, String>stream(app.input).selectKey((key, word) -> word)
            .join(builder.<String, String>table(table), String::concat);
        app.sendWords(table);
        app.start();
        Check.becomes(() -> app.committed(table), (long) StreamsApp.WORDS.size(), "records in the table");
        app.sendWords(app.input);
        app.emits(StreamsApp.WORDS.stream().map(word -> word + "=" + word + word).toList());
        var topics = Client.names().stream().filter(topic -> topic.matches(app.name + ".*-(repartition|changelog)"));
        Check.same(topics.map(topic -> Client.describe(topic).partitions().size()).toList(), List.of(3, 3), "partitions");
    }

    static void mismatched(StreamsApp app) throws Exception {
        String table = app.name + "-table";
        Client.create(table, 3, Map.of());
        app.topology = builder -> builder.<String, String>stream(app.input).join(builder.<String, String>table(table), String::concat);
        String error = app.failsToStart();
        Check.holds(error, "TopologyException");
        Check.holds(error, table);
    }

    static void missing(StreamsApp app) throws Exception {
        String source = app.name + "-late";
        app.topology = builder -> builder.stream(source);
        String error = app.failsToStart();
        Check.holds(error, "MissingSourceTopicException");
        Check.holds(error, source);
        Client.create(source, 1, Map.of());
        app.sendWords(source);
        app.start();
        app.emits(StreamsApp.WORDS.stream().map(word -> word + "=" + word).toList());
    }

    static void standbys(StreamsApp app) throws Exception {
        // The endpoints are only labels: nothing connects to them.
        var first = app.start("application.server=localhost:1");
        var second = app.start("application.server=localhost:2");
        app.settle();
        app.countsOn();
        for (String word : StreamsApp.WORDS) {
            Check.becomes(() -> ports(first, word).stream().sorted().toList(), List.of(1, 2), "instances with " + word);
            Check.becomes(() -> ports(second, word).equals(ports(first, word)), true, "both instances agree on " + word);
            var query = StoreQueryParameters.fromNameAndType(StreamsApp.STORE, QueryableStoreTypes.keyValueStore());
            var copies = ports(first, word).stream().map(port -> app.instances.get(port - 1)).toList();
            Check.becomes(() -> copies.get(0).store(query).get(word), 1L, "the active count");
            Check.becomes(() -> copies.get(1).store(query.enableStaleStores()).get(word), 1L, "the standby count");
        }
        int standbys = app.describe().members().stream().mapToInt(member -> StreamsApp.count(member.assignment().standbyTasks())).sum();
        Check.same(standbys, StreamsApp.PARTITIONS, "standby tasks");
        app.stop(first);
        app.countsOn();
        for (String word : StreamsApp.WORDS) Check.becomes(() -> ports(second, word), List.of(2), "instances with " + word);
    }

    // Returns the ports of the instances that store a word, the active one first.
    static List<Integer> ports(KafkaStreams instance, String word) {
        var found = instance.queryMetadataForKey(StreamsApp.STORE, word, new StringSerializer());
        var ports = new ArrayList<>(List.of(found.activeHost().port()));
        found.standbyHosts().forEach(host -> ports.add(host.port()));
        return ports;
    }

    static void switches(StreamsApp app) throws Exception {
        for (String type : List.of("Classic", "Streams", "Classic")) {
            var instance = app.start("group.protocol=" + type.toLowerCase());
            app.countsOn();
            Check.holds(Tools.table(GroupsCommand::main, "--list"), app.name + " " + type);
            app.stop(instance);
        }
    }

    static void tools(StreamsApp app) throws Exception {
        var instance = app.start();
        app.countsOn();
        app.settle();
        Check.holds(Tools.table(GroupsCommand::main, "--list", "--streams"), app.name + " Streams streams");
        Check.holds(Tools.table(StreamsGroupCommand::main, "--list", "--state"), app.name + " Stable");
        Check.holds(tool(app, "--describe"), app.input + " 1 0");
        Check.holds(tool(app, "--describe", "--members"), "ACTIVE: 0:[0,1]; 1:[0,1];");
        Check.holds(tool(app, "--describe", "--state"), "Stable 1");
        Check.becomes(() -> tool(app, "--describe", "--topology").contains("(stores: [counts])"), true, "the topology is described");
        Check.fails(GroupNotEmptyException.class, () -> Client.ADMIN.deleteStreamsGroups(List.of(app.name)).all().get());
        app.stop(instance);
        Check.becomes(() -> app.describe().groupState(), GroupState.EMPTY, "the state");
        tool(app, "--reset-offsets", "--input-topic", app.input, "--to-offset", "1", "--execute");
        Check.same(app.committed(app.input), (long) StreamsApp.PARTITIONS, "the sum of the offsets after the reset");
        tool(app, "--delete-offsets", "--input-topic", app.input);
        Check.same(app.committed(app.input), 0L, "the sum of the offsets after their deletion");
        Check.holds(tool(app, "--delete", "--delete-all-internal-topics"), "was successful");
        Check.fails(GroupIdNotFoundException.class, app::describe);
        Check.becomes(() -> Client.names().contains(app.changelog), false, "the changelog exists");
    }

    static String tool(StreamsApp app, String... args) throws Exception {
        return Tools.table(StreamsGroupCommand::main, Tools.join(args, "--group", app.name));
    }
}
