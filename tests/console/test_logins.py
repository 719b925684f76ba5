"""Three brokers with TLS, SASL and ACLs. The console of the first has TLS, and each visitor logs in."""

import fixtures
from launcher import free_port
from playwright.sync_api import expect
from server import make_certificates
from visitor import MARKUP, ConsoleTest

USERS = {"admin": "admins-secret", "alice": "alices-secret"}


class Logins(ConsoleTest):
    @classmethod
    def setUpClass(cls):
        cls.certificates = make_certificates(fixtures.directory())
        voters = ",".join(f"{node}@127.0.0.1:{free_port()}" for node in (1, 2, 3))
        addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        settings = [
            *fixtures.SETTINGS,
            "quipu.peer.tls=off",
            f"ssl.keystore.location={cls.certificates}/broker.pem",
            f"ssl.truststore.location={cls.certificates}/ca.crt",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "quipu.scram.initial.users=" + ";".join(f"SCRAM-SHA-256=[name={user},password={it}]" for user, it in USERS.items()),
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:admin",
        ]

        cls.brokers = []
        for node, address in enumerate(addresses, 1):
            own = [f"--node-id={node}", f"--voters={voters}", f"--listen=SASL_SSL://{address}"]
            own += ["--data-dir", fixtures.directory()]
            own += ["--console=0.0.0.0:0", "--set=quipu.console.tls=true"] if node == 1 else []
            cls.brokers.append(fixtures.Quipu("serve", *own, *(f"--set={setting}" for setting in settings)))
            cls.addClassCleanup(cls.brokers[-1].end)

        login = {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256"}
        login |= {"ssl.ca.location": f"{cls.certificates}/ca.crt"}
        login |= {"sasl.username": "admin", "sasl.password": USERS["admin"]}
        cls.cluster = fixtures.Cluster(",".join(addresses), cls.brokers[0].url, **login)

    def log_in(self, user, password=None, url=None):
        visitor = self.visit(url or self.cluster.url, ignore_https_errors=True)
        self.assertEqual(visitor.open("topics"), 401)
        self.assertEqual(visitor.submit("Log in", {"User": user, "Password": password or USERS[user]}), 200)
        expect(visitor.page.get_by_role("heading", level=1)).to_have_text("Topics")
        return visitor

    def allow(self, admin, user, operation, resource, name):
        admin.open("add-acl")
        admin.submit("Add", {"Principal": f"User:{user}", "Operation": operation, "Resource": resource, "Name": name})
        admin.sees("Added: Allow")

    def is_audited(self, *texts):
        lines = (line for broker in self.brokers for line in broker.log().splitlines())
        return any(all(text in line for text in texts) for line in lines)

    def test_login_and_logout(self):
        visitor = self.visit(self.cluster.url, ignore_https_errors=True)
        visitor.open("")
        visitor.submit("Log in", {"User": MARKUP, "Password": "wrong"})
        visitor.sees("refused this login")
        expect(visitor.field("User")).to_have_value(MARKUP)

        visitor = self.log_in("alice")
        (cookie,) = visitor.context.cookies()
        self.assertEqual((cookie["httpOnly"], cookie["secure"], cookie["sameSite"]), (True, True, "Strict"))

        visitor.submit("alice Log out")
        visitor.context.add_cookies([cookie])
        self.assertEqual(visitor.open("topics"), 401)

    def test_user_without_acls_sees_and_changes_nothing(self):
        admin = self.log_in("admin")
        alice = self.log_in("alice")
        hidden = self.cluster.topic(name="hidden")
        described = self.cluster.topic(name="described")
        for topic in hidden, described:
            self.cluster.produce(topic, ["confidential"])

        admin.open("reset-offsets", group="theirs", topic=described)
        admin.submit("Preview")
        admin.confirm("Reset offsets", "theirs")
        self.allow(admin, "alice", "Describe", "Topic", described)

        for route in "overview", "groups", "transactions", "security", "replicas", "topics":
            admin.open(route)
            self.assertEqual(alice.open(route), 200)
            if route in ("replicas", "topics"):
                alice.sees(described)
            self.assertNotRegex(alice.page.content(), "hidden-0|=hidden|theirs")

        self.assertEqual(alice.open("balancer"), 403)

        alice.open("replicas")
        expect(alice.card("Timeline")).to_contain_text("DescribeConfigs on the cluster")
        expect(alice.page.get_by_role("button", name="Kill")).to_have_count(0)

        for topic in hidden, described:
            for route in "records", "record", "download":
                self.assertEqual(alice.open(route, topic=topic, partition=0, offset=0), 403, (route, topic))
                self.assertNotIn("confidential", alice.page.content())

        for route, params, button, fields in [
            ("create-topic", {}, "Create", {"Name": "of-alice"}),
            ("produce", {"topic": described}, "Produce", {"Value": "a"}),
            ("reset-offsets", {"group": "theirs"}, "Preview", {"Topic": described}),
            ("elect-leaders", {}, "Elect", {}),
            ("delete-topic", {"topic": described}, "Delete topic", {f"Type {described} to confirm": described}),
            ("add-acl", {}, "Add", {"Principal": "User:alice", "Name": "*"}),
        ]:
            alice.open(route, **params)
            self.assertEqual(alice.submit(button, fields), 403, route)
            alice.sees("lacks an ACL")

        self.assertEqual(admin.open("control-broker", broker=1, command="Kill"), 403)
        fixtures.until("the denial is audited", lambda: self.is_audited("alice", "of-alice"))

    def test_admin_edits_users_acls_and_quotas(self):
        admin = self.log_in("admin")
        user = MARKUP.replace("=", "")
        admin.open("security")
        admin.follow("Add user")
        self.assertEqual(admin.submit("Save", {"User": user, "Password": "one", "The password again": "two"}), 400)
        admin.submit("Save", {"Password": "one", "The password again": "one"})
        self.allow(admin, user, "All", "Topic", "own")

        visitor = self.log_in(user, "one")
        visitor.open("create-topic")
        visitor.submit("Create", {"Name": "own"})
        fixtures.until("the change is audited", lambda: self.is_audited("own", "injected", "created"))

        admin.follow("Add quota")
        admin.submit("Save", {"User": user, "Client id": "<default>", "Value": 1048576})
        expect(admin.card("Quotas")).to_contain_text("1048576")

        for title, name, status in ("Quotas", user, 200), ("ACLs", f"User:{user}", 403), ("Users", user, 401):
            row = admin.card(title).get_by_role("row").filter(has_text="injected")
            admin.follow("Delete", row)
            admin.confirm("Delete", name)
            admin.sees("Deleted")
            fixtures.until("it is gone", lambda row=row: admin.open("security") and not row.count())
            fixtures.until("the visitor notices", lambda status=status: visitor.open("topic", topic="own") == status)

    def test_separate_console_has_logins_and_tls_too(self):
        file = fixtures.directory() / "client.properties"
        file.write_text(f"security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\nssl.ca.location={self.certificates}/ca.crt\n")
        tls = ["--tls-certificate", f"{self.certificates}/broker.crt", "--tls-key", f"{self.certificates}/broker.key"]
        console = fixtures.console(self.cluster.bootstrap, "--command-config", file, *tls)

        self.assertTrue(console.url.startswith("https://"))
        admin = self.log_in("admin", url=console.url)
        admin.open("overview")
        admin.sees("Healthy: 3 brokers")
