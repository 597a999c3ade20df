"""Runs the OAuth examples of docs/operations/security.md against Keycloak, with the Java client and librdkafka.

Only the issuer's address, the path of its CA and the client's name are replaced. The broker has another CA than the
issuer, so that a setting for one connection cannot stand in for the setting for the other.
"""

import contextlib
import json
import os
import re
import subprocess
import textwrap
import urllib.parse

import pytest

import java_programs
from api_client import Api
from certificates import CertificateAuthority
from fleet import Fleet
from harness import BUILD, ROOT, SLOWNESS, metric_of, sql, wait_until
from keycloak import Keycloak
from programs import output_of

pytestmark = pytest.mark.platform

GUIDE = (ROOT / "docs/operations/security.md").read_text()
DEADLINE = 30 * SLOWNESS
ADMIN = {"principal": "root", "password": "secret", "permissions": ["*"]}


class Site:
    """Keycloak and a broker, set up as in the guide."""

    def __init__(self, directory, keycloak, issuer_ca, fleet, dsn):
        self.directory, self.keycloak, self.issuer_ca, self.dsn = directory, keycloak, issuer_ca, dsn
        self.broker_ca = CertificateAuthority(directory, "broker-ca")
        self.environment = os.environ | keycloak.environment
        self.environment["PATH"] = f"{BUILD}{os.pathsep}{self.environment['PATH']}"

        login, _, self.client_command = self.examples("Keycloak clients")[0].partition("\n")
        self.run(f"{login}\nkcadm.sh create realms --set realm=main --set enabled=true\n{self.client_command}")

        [settings] = self.examples("Broker settings")
        config, (certificate, key) = directory / "broker.yaml", self.broker_ca.issue("broker")
        config.write_text(f"{settings}sasl_users: {json.dumps([ADMIN])}\n")
        self.broker = fleet.start(dsn, config=config, use_tls=True, tls_cert_path=certificate, tls_key_path=key)
        self.environment |= {
            "PGCURSUS_BROKER": self.broker.listen,
            "PGCURSUS_TLS_CA": str(self.broker_ca.certificate),
            "PGCURSUS_USER": ADMIN["principal"],
            "PGCURSUS_PASSWORD": ADMIN["password"],
        }
        self.run("pgcursus topic create orders --partitions 1\npgcursus topic create salaries --partitions 1")
        self.run(self.examples("Keycloak clients")[1])

    def examples(self, heading, client="billing"):
        """The indented blocks in a section of the guide."""
        section = GUIDE.partition(f"\n### {heading}\n")[2].partition("\n#")[0]
        section = section.replace("https://login.example.com", self.keycloak.url).replace("billing", client)
        section = section.replace("/etc/ssl/login-ca.pem", str(self.issuer_ca.certificate))
        return [textwrap.dedent(block) for block in re.findall(r"(?m)(?:^    .*\n)+", section)]

    def run(self, script):
        output_of("bash", "-ec", script, env=self.environment)

    def add_client(self, name, **changes):
        """Creates a client like the guide's, with other values for some fields."""
        command, fields, end = re.fullmatch(r"(?s)(.*?\n)(.*)(\nEND\n)", self.client_command).groups()
        self.run(command + json.dumps(json.loads(fields) | {"clientId": name} | changes) + end)

    def token(self, client, **form):
        form = {"grant_type": "client_credentials", "client_id": client, "client_secret": "SECRET"} | form
        path = "/realms/main/protocol/openid-connect/token"
        return json.loads(self.keycloak.request(path, urllib.parse.urlencode(form).encode()))["access_token"]

    def http_status(self, token):
        return Api(self.broker, Authorization=f"Bearer {token}").request("GET", "/subjects")[0]

    def values(self, topic):
        rows = sql(self.dsn, f"SELECT convert_from(payload, 'UTF8') FROM pgcursus.records WHERE topic = '{topic}'")
        return [value for [value] in rows]


@pytest.fixture(scope="module")
def site(cluster, tmp_path_factory):
    directory = tmp_path_factory.mktemp("keycloak")
    issuer_ca, fleet = CertificateAuthority(directory, "issuer-ca"), Fleet(directory)
    with Keycloak(directory, issuer_ca) as keycloak:
        keycloak.wait_ready()
        try:
            yield Site(directory, keycloak, issuer_ca, fleet, cluster.create_database())
        finally:
            fleet.stop()


class Rejected(Exception):
    """A client has failed. The argument is its error output."""


class Java:
    """Kafka's console producer and consumer."""

    def __init__(self, site, client="billing"):
        self.site, self.file, self.log = site, site.directory / "client.properties", site.directory / "client.log"
        properties, self.option = site.examples("Java clients", client)
        properties += f"ssl.truststore.type=PEM\nssl.truststore.location={site.broker_ca.certificate}\n"
        self.file.write_text(properties, encoding="latin-1")  # as java.util.Properties reads it

    def command(self, tool, topic, *arguments):
        common = "--bootstrap-server", self.site.broker.listen, "--command-config", self.file, "--topic", topic
        options = *java_programs.QUICK_START, self.option.strip()
        return java_programs.command(f"org.apache.kafka.tools.{tool}", *common, *arguments, options=options)

    @contextlib.contextmanager
    def producer(self, topic):
        """Yields a function that sends a value and returns when it is in the topic."""

        def send(value):
            process.stdin.write(f"{value}\n".encode())
            wait_until(lambda: value in self.site.values(topic) or process.poll() is not None, DEADLINE, every=0.2)
            if process.poll() is not None:
                raise Rejected(self.log.read_text())

        command = self.command("ConsoleProducer", topic, "--sync")
        with open(self.log, "w") as log:
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log, bufsize=0) as process:
                try:
                    yield send
                finally:
                    process.kill()

    def consume(self, topic, group, count):
        command = self.command("consumer.ConsoleConsumer", topic, "--group", group, "--from-beginning")
        done = subprocess.run(
            [*command, "--max-messages", str(count)], capture_output=True, text=True, timeout=DEADLINE
        )
        if len(done.stdout.splitlines()) < count:
            raise Rejected(done.stderr)
        return done.stdout.splitlines()


class Librdkafka:
    def __init__(self, site, client="billing"):
        [properties] = site.examples("librdkafka clients", client)
        self.errors = []
        self.settings = dict(line.split("=", 1) for line in properties.splitlines() if not line.startswith("#")) | {
            "bootstrap.servers": site.broker.listen,
            "ssl.ca.location": str(site.broker_ca.certificate),
            "error_cb": self.errors.append,
        }

    def check(self):
        if errors := [error for error in self.errors if "AUTH" in error.name()]:
            raise Rejected(str(errors))

    @contextlib.contextmanager
    def producer(self, topic):
        from confluent_kafka import Producer

        def send(value):
            results = []
            producer.produce(topic, value, on_delivery=lambda error, _: results.append(error))

            def is_reported():
                producer.poll(0.1)
                self.check()
                return results

            wait_until(is_reported, DEADLINE, what="a delivery report")
            if results[0]:
                raise Rejected(str(results[0]))

        producer = Producer(self.settings)
        try:
            yield send
        finally:
            producer.purge()
            producer.close()

    def consume(self, topic, group, count):
        from confluent_kafka import Consumer

        def poll():
            for message in consumer.consume(count - len(values), 0.1):
                if message.error():
                    raise Rejected(str(message.error()))
                values.append(message.value().decode())
            self.check()
            return len(values) == count

        values = []
        with contextlib.closing(
            Consumer(self.settings | {"group.id": group, "auto.offset.reset": "earliest"})
        ) as consumer:
            consumer.subscribe([topic])
            wait_until(poll, DEADLINE, what=f"{count} records")
        return values


each_library = pytest.mark.parametrize("library", [Java, Librdkafka])


@each_library
def test_the_guides_client_produces_and_consumes(site, library):
    site.run("pgcursus group delete billing || true")
    with library(site).producer("orders") as send:
        send(library.__name__)
    written = site.values("orders")
    assert sorted(library(site).consume("orders", "billing", len(written))) == sorted(written)
    assert library.__name__ in written


@each_library
def test_acls_apply_to_the_clients_name(site, library):
    with pytest.raises(Rejected, match="(?i)topic_?authorization"), library(site).producer("salaries") as send:
        send("forbidden")
    with pytest.raises(Rejected, match="(?i)group_?authorization"):
        library(site).consume("orders", "payroll", 1)
    assert site.values("salaries") == []


@each_library
def test_a_token_of_another_audience_is_rejected(site, library):
    name = f"unmapped-{library.__name__}"
    site.add_client(name, protocolMappers=[])
    site.run(site.examples("Keycloak clients", name)[1])
    with pytest.raises(Rejected, match="audience|invalid_token"), library(site, name).producer("orders") as send:
        send(name)
    assert name not in site.values("orders")
    assert metric_of(site.broker, 'pgcursus_oauth_tokens_total{outcome="audience"}') > 0


def test_the_token_of_a_user_does_not_have_the_rights_of_its_client(site):
    site.add_client("portal", directAccessGrantsEnabled=True)
    user = {"username": "ann", "enabled": True, "firstName": "Ann", "lastName": "Lee", "email": "ann@example.com"}
    user["credentials"] = [{"type": "password", "value": "secret"}]
    site.run(f"kcadm.sh create users --target-realm main --body '{json.dumps(user)}'")
    assert site.http_status(site.token("portal")) == 200
    assert site.http_status(site.token("portal", grant_type="password", username="ann", password="secret")) == 401
    assert metric_of(site.broker, 'pgcursus_oauth_tokens_total{outcome="subject"}') == 1


@each_library
def test_a_client_may_have_a_name_that_is_not_ascii(site, library):
    name = f"zürich-{library.__name__}"
    site.add_client(name)
    site.run(site.examples("Keycloak clients", name)[1])
    with library(site, name).producer("orders") as send:
        send(f"from Zurich with {library.__name__}")


def test_the_java_client_needs_the_system_property(site):
    client = Java(site)
    client.option = "-Dunrelated"
    with pytest.raises(Rejected, match="allowed.urls"), client.producer("orders") as send:
        send("without the property")


@each_library
def test_a_producer_continues_through_a_key_rotation(site, library):
    name = f"steady-{library.__name__}"
    site.add_client(name, attributes={"access.token.lifespan": "15"})
    site.run(site.examples("Keycloak clients", name)[1])
    keys, sent = site.broker.metric("pgcursus_oauth_jwks_keys"), []
    provider = {"name": name, "providerId": "rsa-generated", "providerType": "org.keycloak.keys.KeyProvider"}
    provider["config"] = {"priority": [str(1000 + int(keys))]}

    def has_new_key():
        """The broker fetches the key set before its hourly refresh only if a token has an unknown key."""
        is_known = site.broker.metric("pgcursus_oauth_jwks_keys") > keys
        sent.append(f"{name} {len(sent)}")
        send(sent[-1])
        return is_known

    with library(site, name).producer("orders") as send:
        assert not has_new_key()
        site.run(f"kcadm.sh create components --target-realm main --body '{json.dumps(provider)}'")
        wait_until(has_new_key, DEADLINE, every=0.5, what="a token with the new key")
    assert {value for value in site.values("orders") if value.startswith(name)} == set(sent)
