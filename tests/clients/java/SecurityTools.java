// Kafka's tools for users, ACLs, delegation tokens and quotas, and the effect of each change on the Java client.

import java.net.*;
import java.nio.channels.*;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.*;

final class SecurityTools {
    static final String SCRAM = "SCRAM-SHA-512";

    static void run() {
        Tools.catchExits();
        Check.check("kafka-configs creates, describes and deletes a SCRAM user", SecurityTools::users);
        Check.check("kafka-acls allows, denies, lists and removes", SecurityTools::acls);
        Check.check("kafka-delegation-tokens creates and renews a token, which has its owner's rights until it expires", SecurityTools::tokens);
        quota("--user alice", "producer_byte_rate", "100000", () -> produces(150_000));
        quota("--user alice --client-defaults", "consumer_byte_rate", "10000", SecurityTools::fetches);
        quota("--user alice", "request_percentage", "0.05", () -> produces(400_000));
        quota("--client creator", "controller_mutation_rate", "0.1", SecurityTools::mutates);
        quota("--ip 127.0.0.1", "connection_creation_rate", "5", SecurityTools::connects);
    }

    static Properties admin() {
        return Secured.login("PLAIN", "admin", "admins-secret");
    }

    static String tool(Tools.Main main, String words) throws Exception {
        List<String> args = new ArrayList<>(List.of(words.split(" ")));
        args.addAll(List.of("--command-config", Secured.HOME + "/admin.properties"));
        return Tools.tool(main, "", Tools.with(args.toArray(String[]::new)));
    }

    static String config(String words) throws Exception {
        return tool(org.apache.kafka.tools.ConfigCommand::main, words);
    }

    static void users() throws Exception {
        Properties bob = Secured.login(SCRAM, "bob", "bobs-secret");
        config("--user bob --alter --add-config " + SCRAM + "=[iterations=5000,password=bobs-secret]");
        Check.holds(config("--user bob --describe"), SCRAM + "=iterations=5000");
        try (var client = Admin.create(bob)) {
            Check.same(client.listTopics().names().get(), Set.of(), "the topics that a user without ACLs sees");
        }
        config("--user bob --alter --delete-config " + SCRAM);
        Secured.refused(bob);
    }

    static void acls() throws Exception {
        Tools.Main acls = org.apache.kafka.tools.AclCommand::main;
        Properties alice = Secured.alice("PLAIN", "");
        String allow = "--allow-principal User:alice --producer --topic den --resource-pattern-type prefixed";
        String deny = "--deny-principal User:* --deny-host 127.0.0.1 --operation Write --topic denied";
        tool(acls, "--add " + allow);
        tool(acls, "--add " + deny);
        String listed = tool(acls, "--list --topic denied --resource-pattern-type match");
        Check.holds(listed, "principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW");
        Check.holds(listed, "principal=User:*, host=127.0.0.1, operation=WRITE, permissionType=DENY");
        Check.fails(TopicAuthorizationException.class, () -> Secured.send(alice, "denied"));
        tool(acls, "--remove --force " + deny);
        Secured.send(alice, "denied");
        tool(acls, "--remove --force " + allow);
        Check.fails(TopicAuthorizationException.class, () -> Secured.send(alice, "denied"));
    }

    static void tokens() throws Exception {
        Tools.Main tokens = org.apache.kafka.tools.DelegationTokenCommand::main;
        String created = tool(tokens, "--create --max-life-time-period -1 --owner-principal User:alice --renewer-principal User:admin");
        String[] row = created.substring(created.strip().lastIndexOf('\n')).strip().split("\\s+");
        Properties login = Secured.login(SCRAM, row[0], row[1], "tokenauth=true");
        Check.holds(tool(tokens, "--describe --owner-principal User:alice"), row[0]);
        Check.holds(tool(tokens, "--renew --renew-time-period -1 --hmac " + row[1]), "Completed renew");
        Secured.send(login, SCRAM);
        Check.fails(TopicAuthorizationException.class, () -> Secured.send(login, "denied"));
        try (var client = Admin.create(login)) {
            Check.fails(UnsupportedByAuthenticationException.class, () -> client.createDelegationToken().delegationToken().get());
        }
        // A period of -1 would delete the token. This one leaves it to the broker's clock.
        tool(tokens, "--expire --expiry-time-period 1 --hmac " + row[1]);
        Thread.sleep(50);
        Secured.refused(login);
    }

    static void quota(String entity, String name, String value, Check.Work throttled) {
        Check.check("kafka-configs sets, describes and deletes " + name + ", which throttles", () -> {
            config(entity + " --alter --add-config " + name + "=" + value);
            try {
                Check.holds(config(entity + " --describe"), name + "=" + value);
                throttled.run();
            } finally {
                config(entity + " --alter --delete-config " + name);
            }
            Check.same(config(entity + " --describe").contains(name), false, "it is still set");
        });
    }

    static void produces(int bytes) throws Exception {
        try (var producer = Secured.producer(Secured.alice("PLAIN", ""))) {
            for (int sent = 0; !Secured.reaches(producer.metrics(), "produce-throttle-time-max", 1); sent++) {
                if (sent == 1000) throw new AssertionError("no response has a throttle time");
                producer.send(new ProducerRecord<>("PLAIN", "x".repeat(bytes))).get();
            }
        }
    }

    static void fetches() throws Exception {
        try (var producer = Secured.producer(admin()); var consumer = Secured.consumer(Secured.alice("PLAIN", ""), SCRAM, SCRAM)) {
            producer.send(new ProducerRecord<>(SCRAM, "x".repeat(15_000))).get();
            Check.until("a throttle time", 30, () -> {
                consumer.poll(java.time.Duration.ofMillis(50));
                return Secured.reaches(consumer.metrics(), "fetch-throttle-time-max", 1);
            });
        }
    }

    static void mutates() throws Exception {
        Properties login = admin();
        login.put("client.id", "creator");
        var once = new CreateTopicsOptions().retryOnQuotaViolation(false);
        // One topic uses the quota up, and the other is refused.
        var topics = List.of(new NewTopic("first", 3, (short) 1), new NewTopic("second", 3, (short) 1));
        try (var client = Admin.create(login)) {
            Check.fails(ThrottlingQuotaExceededException.class, () -> client.createTopics(topics, once).all().get());
        }
    }

    // The broker closes connections beyond the quota after a second. Otherwise it waits 30 s for a login.
    static void connects() throws Exception {
        URI broker = URI.create("kafka://" + Check.BROKER);
        try (var closed = Selector.open()) {
            for (int i = 0; i < 60; i++) {
                SocketChannel.open(new InetSocketAddress(broker.getHost(), broker.getPort()))
                    .configureBlocking(false).register(closed, SelectionKey.OP_READ);
            }
            Check.same(closed.select(20_000) > 0, true, "a connection was closed");
            for (var key : closed.keys()) key.channel().close();
        }
    }
}
