"""Renders the Helm chart with helm, and runs its containers as local processes against PostgreSQL."""

import base64
import collections
import contextlib
import functools
import http.client
import json
import os
import re
import shutil
import ssl
import subprocess
import urllib.request

import helm_chart
import pytest
import tiering
import yaml
from certificates import CertificateAuthority
from deployment import Process
from harness import BROKER, CLI, SLOWNESS, dsn_with, free_port, sql, wait_until
from helm_chart import CHART
from programs import output_of

pytestmark = pytest.mark.slow

REQUIRED = {"image": {"repository": "pgcursus"}, "database": {"existingSecret": "pgcursus-database"}}
EXTERNAL = {
    "external": {"enabled": True, "advertise": "events.example.com:9000", "allowPlaintext": True},
    "networkPolicy": {"externalFrom": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]},
}
ROLE = {"eks.amazonaws.com/role-arn": "arn:aws:iam::123456789012:role/pgcursus"}
WEB_IDENTITY = {"url": "s3://events/history", "serviceAccountAnnotations": ROLE}
EXTRAS = {
    "extraEnv": [{"name": "PGPASSFILE", "value": "/extra/pgpass"}],
    "extraEnvFrom": [{"secretRef": {"name": "more"}}],
    "extraVolumes": [{"name": "extra", "secret": {"secretName": "pgpass"}}],
    "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}],
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"operator": "Exists"}],
    "serviceAccountName": "events",
}


def example(name):
    return yaml.safe_load((CHART / "examples" / f"{name}-values.yaml").read_text())


@functools.cache
def helm():
    try:
        return shutil.which("helm") or helm_chart.programs() / "helm"
    except RuntimeError:
        pytest.skip("helm is not on the path, and micromamba is missing or cannot install it")


def render(values, *options, release="demo", required=REQUIRED):
    """Returns the chart's objects. Raises ValueError with helm's message if it rejects the values."""
    values = values | {name: fields | values.get(name, {}) for name, fields in required.items()}
    command = [helm(), "template", release, CHART, "--namespace", "events", "--values", "-", *options]
    done = subprocess.run(command, input=yaml.safe_dump(values), capture_output=True, text=True)
    if done.returncode:
        raise ValueError(done.stderr)
    return [document for document in yaml.safe_load_all(done.stdout) if document]


def of_kind(objects, *kinds):
    return [each for each in objects if each["kind"] in kinds]


def template_of(objects, component="broker"):
    workloads = of_kind(objects, "Deployment", "StatefulSet", "Job")
    [workload] = [each for each in workloads if each["metadata"]["labels"]["app.kubernetes.io/component"] == component]
    return workload["spec"]["template"]


class Pod:
    """Does the kubelet's work for one container: writes its volumes to `directory` and builds its environment.

    `data` maps the names of Secrets and ConfigMaps to their contents. Ports are moved to free ones on 127.0.0.1.
    """

    def __init__(self, template, data, directory, index=0, kind="containers"):
        [container] = template["spec"][kind]
        self.data, self.directory, self.index = data, directory, index
        self.annotations, self.ports = template["metadata"].get("annotations"), collections.defaultdict(free_port)
        volumes = {volume["name"]: volume for volume in template["spec"].get("volumes", [])}
        for mount in container.get("volumeMounts", []):
            self._mount(volumes[mount["name"]], directory / mount["mountPath"].lstrip("/"))
        self.environment = {}
        for variable in container["env"]:
            self.environment[variable["name"]] = self._value(variable)
        self.command = [BROKER, *map(self._relocate, container["args"])]

    def _mount(self, volume, path):
        path.mkdir(parents=True)
        if "downwardAPI" in volume:
            [item] = volume["downwardAPI"]["items"]
            (path / item["path"]).write_text(self.annotations[item["fieldRef"]["fieldPath"].split("'")[1]])
            return
        source = volume.get("secret") or volume["configMap"]
        contents = self.data[source.get("secretName") or source["name"]]
        for item in source.get("items") or [{"key": key, "path": key} for key in contents]:
            (path / item["path"]).write_text(contents[item["key"]])
            (path / item["path"]).chmod(source.get("defaultMode", 0o644))

    def _value(self, variable):
        match variable.get("valueFrom"):
            case {"secretKeyRef": {"name": name, "key": key}}:
                return self.data[name][key]
            case {"fieldRef": {"fieldPath": "metadata.name"}}:
                return f"demo-pgcursus-{self.index}"
            case {"fieldRef": {"fieldPath": "metadata.labels['apps.kubernetes.io/pod-index']"}}:
                return str(self.index)
        return self._relocate(re.sub(r"\$\((\w+)\)", lambda name: self.environment[name[1]], variable["value"]))

    def _relocate(self, text):
        text = re.sub(r"\*:(\d+)", lambda port: f"127.0.0.1:{self.ports[int(port[1])]}", text)
        return f"{self.directory}{text}" if text.startswith("/") else text

    def run(self):
        return subprocess.run(self.command, env=self.environment, capture_output=True, text=True, timeout=60 * SLOWNESS)

    @contextlib.contextmanager
    def serving(self):
        with Process(self.command, self.directory / "log", env=self.environment) as broker:
            wait_until(lambda: broker.check() or '"message":"ready"' in broker.log_text(), 30 * SLOWNESS)
            yield broker


def data_of(objects):
    data = {}
    for secret in of_kind(objects, "Secret"):
        data[secret["metadata"]["name"]] = {k: base64.b64decode(v).decode() for k, v in secret["data"].items()}
    return data


def as_admin(pod, port, *arguments, data=""):
    password = pod.data["demo-pgcursus-users"]["password"]
    command = [CLI, "-b", f"127.0.0.1:{pod.ports[port]}", "--user", "admin", *arguments]
    return output_of(*command, input=data, env=os.environ | {"PGCURSUS_PASSWORD": password})


@pytest.fixture(scope="module")
def authority(scratch):
    return CertificateAuthority(scratch / "helm")


@pytest.fixture(scope="module")
def server(make_shared_cluster, authority):
    server = make_shared_cluster(is_new=True)
    server.enable_tls(*authority.issue("postgres"))
    return server


def create_database(server, owner, attributes):
    """Returns the connection string of a new role, for a new database that it owns."""
    sql(server.dsn, f"CREATE ROLE {owner} LOGIN {attributes}; CREATE DATABASE {owner} OWNER {owner}")
    return dsn_with(server.dsn, user=owner, dbname=owner)


def test_a_broker_runs_with_the_secrets_and_the_role_of_cloudnativepg(server, authority, tmp_path):
    objects = render(example("cloudnativepg"))
    uri = create_database(server, "app", "IN ROLE pg_read_all_stats")
    ca = {"ca.crt": authority.certificate.read_text(), "ca.key": authority.key.read_text()}
    data = data_of(objects) | {"events-db-app": {"uri": uri}, "events-db-ca": ca}
    pod = Pod(template_of(objects), data, tmp_path / "trusting")
    assert not list(pod.directory.rglob("ca.key"))
    with pod.serving() as broker:
        as_admin(pod, 9000, "topic", "create", "t")
        as_admin(pod, 9000, "produce", "t", "--acks", "1", data="one\n")
        assert as_admin(pod, 9000, "consume", "t", "-e") == "one\n"
        anonymous = subprocess.run([CLI, "-b", f"127.0.0.1:{pod.ports[9000]}", "topic", "list"], capture_output=True)
        assert anonymous.returncode != 0
        assert sql(uri, "SELECT address FROM pgcursus.brokers") == [["demo-pgcursus.events.svc:9000"]]
        assert "ignored" not in broker.log_text()

    ca["ca.crt"] = CertificateAuthority(tmp_path, "other").certificate.read_text()
    assert "certificate verify failed" in Pod(template_of(objects), data, tmp_path / "distrusting").run().stderr


def test_the_init_container_migrates_for_unprivileged_brokers_with_their_own_addresses(server, authority, tmp_path):
    objects = render(example("managed"))
    owner = create_database(server, "shop", "CREATEROLE")
    certificate, key = authority.issue("broker")
    existing = {
        "pgcursus-database-owner": {"dsn": owner},
        "pgcursus-database": {"dsn": dsn_with(owner, user="broker")},
        "provider-ca": {"ca.crt": authority.certificate.read_text()},
        "pgcursus-tls": {"tls.crt": certificate.read_text(), "tls.key": key.read_text()},
    }
    sql(owner, "CREATE ROLE broker LOGIN")
    pods = [Pod(template_of(objects), existing | data_of(objects), tmp_path / str(index), index) for index in (0, 1)]
    assert "the database has no pgcursus schema" in pods[0].run().stderr

    migration = Pod(template_of(objects), existing, tmp_path / "init", kind="initContainers").run()
    assert migration.returncode == 0, migration.stderr
    sql(owner, "GRANT pgcursus_broker TO broker")
    with pods[0].serving(), pods[1].serving():
        tls = ["--tls-ca", authority.certificate]
        as_admin(pods[0], 9000, *tls, "topic", "create", "t")
        as_admin(pods[0], 9000, *tls, "produce", "t", data="one\n")
        assert as_admin(pods[1], 9001, *tls, "consume", "t", "-e") == "one\n"
        [container] = template_of(objects)["spec"]["containers"]
        context, address = ssl.create_default_context(cafile=authority.certificate), f"127.0.0.1:{pods[0].ports[9080]}"
        for probe in (container[f"{kind}Probe"]["httpGet"] for kind in ("startup", "liveness", "readiness")):
            assert probe["scheme"] == "HTTPS"
            urllib.request.urlopen(f"https://{address}{probe['path']}", context=context).close()
        with pytest.raises(urllib.request.HTTPError, match="400"):
            urllib.request.urlopen(f"http://{address}/subjects")
        rows = sql(owner, "SELECT listeners FROM pgcursus.brokers ORDER BY broker_id")
        assert [json.loads(listeners) for [listeners] in rows] == [
            {
                "internal": f"demo-pgcursus-{index}.demo-pgcursus-brokers.events.svc:9000",
                "external": f"broker-{index}.events.example.com:9000",
            }
            for index in (0, 1)
        ]


def test_a_broker_offloads_with_the_keys_of_a_secret(server, bucket, tmp_path):
    keys = bucket.store.environment
    store = {"url": bucket.url, "endpoint": bucket.endpoint, "region": keys["AWS_REGION"], "existingSecret": "s3"}
    objects = render({"tieredStorage": store, "config": tiering.PROMPT, "migration": {"enabled": True}})
    dsn = server.create_database()
    secrets = {"pgcursus-database": {"dsn": dsn}}
    assert Pod(template_of(objects), secrets, tmp_path / "init", kind="initContainers").run().returncode == 0
    pod = Pod(template_of(objects), data_of(objects) | secrets | {"s3": keys}, tmp_path / "broker")
    assert pod.environment["AWS_REGION"] == keys["AWS_REGION"]
    with pod.serving():
        as_admin(pod, 9000, "topic", "create", "t", *map("=".join, tiering.OFFLOAD_ALL.items()))
        as_admin(pod, 9000, "produce", "t", data="one\n")
        tiering.wait_offloaded(dsn, "t")
        assert as_admin(pod, 9000, "consume", "t", "-e") == "one\n"


def test_only_the_service_monitor_reads_the_metrics_if_authentication_is_on(server, tmp_path):
    def start(name, values):
        objects = render(values | {"serviceMonitor": {"enabled": True}})
        data = data_of(objects) | {"pgcursus-database": {"dsn": server.create_database()}}
        [monitor] = of_kind(objects, "ServiceMonitor")
        return Pod(template_of(objects), data, tmp_path / name), monitor["spec"]["endpoints"][0]

    def status_of(pod, path, **headers):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", pod.ports[9080])) as connection:
            connection.request("GET", path, headers=headers)
            return connection.getresponse().status

    pod, endpoint = start("default", {})
    with pod.serving():
        assert [status_of(pod, path) for path in ("/metrics", "/health", "/live", "/ready")] == [401, 401, 200, 200]
        keys = (endpoint["basicAuth"][field] for field in ("username", "password"))
        login = ":".join(pod.data[key["name"]][key["key"]] for key in keys)
        assert pod.data["demo-pgcursus-users"]["password"] not in login
        scraper = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}", "Host": "10.0.0.7:9080"}
        assert status_of(pod, endpoint["path"], **scraper) == 200
    for name, values in {"auth": {"enabled": False}, "config": {"require_metrics_auth": False}}.items():
        pod, endpoint = start(name, {name: values})
        with pod.serving():
            assert "basicAuth" not in endpoint and status_of(pod, endpoint["path"]) == 200


@pytest.mark.parametrize("field", ["basicAuth", "authorization", "oauth2"])
@pytest.mark.parametrize("users", ["", "users"])
def test_the_service_monitor_keeps_its_own_credentials(field, users):
    own = {field: {"name": "own"}}
    objects = render({"auth": {"existingSecret": users}, "serviceMonitor": {"enabled": True, "endpoint": own}})
    [monitor] = of_kind(objects, "ServiceMonitor")
    [endpoint] = monitor["spec"]["endpoints"]
    del endpoint["relabelings"]
    assert endpoint == {"port": "http", "path": "/metrics", "interval": "15s"} | own


@pytest.mark.parametrize("own", [{}, {"relabelings": [{"targetLabel": "team", "replacement": "shop"}]}])
def test_the_service_monitor_labels_the_installation_before_other_relabelings(own):
    [monitor] = of_kind(render({"serviceMonitor": {"enabled": True, "endpoint": own}}), "ServiceMonitor")
    label = {"action": "replace", "targetLabel": "pgcursus_installation", "replacement": "events/demo"}
    assert monitor["spec"]["endpoints"][0]["relabelings"] == [label, *own.get("relabelings", [])]


def test_only_the_brokers_get_the_service_account_of_a_web_identity():
    assert not of_kind(render({"tieredStorage": {"url": WEB_IDENTITY["url"]}}), "ServiceAccount")
    objects = render({"tieredStorage": WEB_IDENTITY})
    [account], brokers = of_kind(objects, "ServiceAccount"), template_of(objects)
    assert account["metadata"]["annotations"] == ROLE
    assert brokers["spec"]["serviceAccountName"] == account["metadata"]["name"]
    assert brokers["spec"]["automountServiceAccountToken"] is False
    assert (
        "serviceAccountName" not in template_of(objects, "config-check")["spec"]
    ), "the Job runs before the account exists"
    other_role = WEB_IDENTITY | {"serviceAccountAnnotations": dict.fromkeys(ROLE, "other")}
    assert template_of(render({"tieredStorage": other_role}))["metadata"] != brokers["metadata"], "no restart"


@pytest.mark.parametrize(
    "values",
    [{}, EXTERNAL, example("cloudnativepg"), example("managed")],
    ids=["default", "external", "cloudnativepg", "managed"],
)
def test_selectors_and_ports_match_the_brokers_and_not_the_job(values):
    objects = render(values, release="r" * 53)
    brokers, job = template_of(objects), template_of(objects, "config-check")
    ports = {port["name"] for port in brokers["spec"]["containers"][0]["ports"]}
    [policy], [budget] = of_kind(objects, "NetworkPolicy"), of_kind(objects, "PodDisruptionBudget")
    services = [service["spec"] for service in of_kind(objects, "Service")]
    selectors = [policy["spec"]["podSelector"]["matchLabels"], budget["spec"]["selector"]["matchLabels"]]
    for selector in selectors + [service["selector"] for service in services]:
        selector.pop("statefulset.kubernetes.io/pod-name", None)
        assert selector.items() <= brokers["metadata"]["labels"].items()
        assert not selector.items() <= job["metadata"]["labels"].items()
    assert {port["targetPort"] for service in services for port in service["ports"]} == ports
    assert {rule["ports"][0]["port"] for rule in policy["spec"]["ingress"]} == ports
    assert all(rule["from"] for rule in policy["spec"]["ingress"]), "a port is open to all peers"
    assert all(len(each["metadata"]["name"]) <= 63 for each in objects)


def test_each_broker_has_its_own_external_service():
    values = example("managed")
    values["external"]["service"] |= {"type": "NodePort", "nodePort": "3100{index}"}
    services = [each for each in of_kind(render(values), "Service") if each["spec"].get("type") == "NodePort"]
    assert [
        (
            service["spec"]["selector"]["statefulset.kubernetes.io/pod-name"],
            service["spec"]["ports"][0]["nodePort"],
            *service["metadata"]["annotations"].values(),
        )
        for service in services
    ] == [(f"demo-pgcursus-{index}", 31000 + index, f"broker-{index}.events.example.com") for index in range(3)]


def test_prometheus_scrapes_over_verified_tls_if_the_brokers_have_a_certificate():
    def endpoint(secret, **fields):
        values = {"tls": {"existingSecret": secret}, "serviceMonitor": {"enabled": True, "endpoint": fields}}
        [monitor] = of_kind(render(values), "ServiceMonitor")
        return monitor["spec"]["endpoints"][0]

    assert not endpoint("").keys() & {"scheme", "tlsConfig"}
    default = {"serverName": "demo-pgcursus.events.svc", "ca": {"secret": {"name": "tls", "key": "tls.crt"}}}
    assert endpoint("tls") == endpoint("") | {"scheme": "https", "tlsConfig": default}
    assert endpoint("tls", tlsConfig={"serverName": "a"})["tlsConfig"] == {"serverName": "a"}


@pytest.mark.parametrize("kind", ["LoadBalancer", "NodePort", "ClusterIP"])
def test_an_external_service_needs_tls_or_consent(kind):
    external = {"enabled": True, "advertise": "events.example.com:9000", "service": {"type": kind}}
    with pytest.raises(ValueError, match="requires tls.existingSecret"):
        render(EXTERNAL | {"external": external})
    render(EXTERNAL | {"external": external, "tls": {"existingSecret": "tls"}})
    render(EXTERNAL | {"external": external | {"allowPlaintext": True}})


def test_extra_values_reach_every_container():
    objects = render(EXTRAS | {"migration": {"enabled": True}})
    for component, kind in ("broker", "containers"), ("broker", "initContainers"), ("config-check", "containers"):
        pod = template_of(objects, component)["spec"]
        [container] = pod[kind]
        assert container["env"][-1:] == EXTRAS["extraEnv"] and container["envFrom"] == EXTRAS["extraEnvFrom"]
        assert container["volumeMounts"][-1:] == EXTRAS["extraVolumeMounts"]
        assert pod["volumes"][-1:] == EXTRAS["extraVolumes"]
        assert all(pod[field] == EXTRAS[field] for field in ("nodeSelector", "tolerations", "serviceAccountName"))


def test_an_existing_secret_replaces_the_generated_user():
    objects = render({"auth": {"existingSecret": "users"}})
    assert not of_kind(objects, "Secret")
    assert "users" in [volume.get("secret", {}).get("secretName") for volume in template_of(objects)["spec"]["volumes"]]


@pytest.mark.parametrize(
    "values, message",
    [
        ({"config": {"database": "password=secret"}}, "use database.existingSecret"),
        ({"config": {"standby_database": "password=secret"}}, "in extraEnv"),
        ({"config": {"replace_brokers": False}}, "set by the chart"),
        ({"config": {"sasl_users": []}}, "use auth.existingSecret"),
        ({"config": {"http_use_tls": False}}, "use tls.existingSecret"),
        ({"config": {"advertise": "a:1"}}, "use external.advertise"),
        ({"database": {"ca": {"existingSecret": "a", "existingConfigMap": "b"}}}, "cannot be combined"),
        ({"migration": {"existingSecret": "owner"}}, "requires migration.enabled"),
        ({"config": {"remote_storage_url": "s3://a/b"}}, "use tieredStorage.url"),
        ({"tieredStorage": {"existingSecret": "s3"}}, "require tieredStorage.url"),
        ({"tieredStorage": WEB_IDENTITY | {"existingSecret": "s3"}}, "existingSecret cannot be combined"),
        ({"tieredStorage": WEB_IDENTITY, "serviceAccountName": "events"}, "annotate that ServiceAccount"),
        ({"auth": {"existingSecret": "users"}, "serviceMonitor": {"enabled": True}}, "endpoint.basicAuth"),
        ({"external": {"enabled": True}}, "requires external.advertise"),
        ({"external": EXTERNAL["external"]}, "requires networkPolicy.externalFrom"),
        (EXTERNAL | {"perBrokerAddresses": True}, "must contain {index}"),
        ({"config": {"tls_cert_path": "/a"}}, "use tls.existingSecret"),
        ({"config": {"remote_storage_class": "STANDARD_IA"}}, "requires tieredStorage.url"),
        ({"config": {"drain_timeout_ms": 25000}}, "terminationGracePeriodSeconds must exceed"),
        ({"config": {"require_metrics_auth": True}, "auth": {"enabled": False}}, "requires auth.enabled"),
        ({"config": {"enable_exporter": False}, "serviceMonitor": {"enabled": True}}, "config.enable_exporter"),
        ({"extraEnv": [{"name": "PGCURSUS_LOG_FORMAT", "value": "text"}]}, "would override"),
        ({"extraEnv": [{"name": "PGCURSUS_ENABLE_SASL", "value": "false"}]}, "would override"),
        ({"database": {"ca": {"key": "root.pem"}}}, "database.ca.key requires"),
        ({"migration": {"enabled": True, "key": "owner"}}, "requires migration.existingSecret"),
        ({"config": {"exporter_port": 9080}}, "used by another listener"),
        ({"external": {"advertise": "a:1"}}, "requires external.enabled"),
        ({"networkPolicy": EXTERNAL["networkPolicy"]}, "requires external.enabled"),
        ({"networkPolicy": {"enabled": False, "egress": [{"ports": [{"port": 1}]}]}}, "requires networkPolicy.enabled"),
        ({"serviceMonitor": {"labels": {"a": "b"}}}, "requires serviceMonitor.enabled"),
        (EXTERNAL | {"tls": {"existingSecret": "tls"}}, "allowPlaintext requires"),
        (example("managed") | {"replicas": "auto"}, "a Service for each broker"),
    ],
)
def test_values_that_cannot_work_are_rejected(values, message):
    with pytest.raises(ValueError, match=re.escape(message)):
        render(values)


@pytest.mark.parametrize(
    "assignment",
    [
        "replica=2",
        "replicas=many",
        "tls.existingsecret=tls",
        "tls=null",
        "database.ca.existingConfigmap=ca",
        "external.service.nodeport=31000",
        "external.service.type=nodeport",
        "external.allowPlaintext=no",
        "networkPolicy.clientsFrom[0].podSelector.matchLabel.app=shop",
        "networkPolicy.clientsFrom[0].ipBlock.cidr=10.0.0.0",
        "networkPolicy.egress[0].ports[0].protocol=tcp",
        "resources.limit.memory=1Gi",
        "podAnnotations.pgcursus/config=a",
        "config.max_storage_byte=5",
        "config.max_storage_bytes=5GB",
        "config.max_database_connections=7",
        "config.log_retention_hours=0",
        "config.max_database_connections=1001",
        "config.log_level=verbose",
        "config.log_cleanup_policy=keep",
        "config.log_min_cleanable_dirty_ratio=1.5",
        "config.stream_timeout=0s",
        "config.raft_port=1",  # the broker would ignore it
        "config.broker_port=1",
    ],
)
def test_the_schema_rejects_unknown_names_and_invalid_values(assignment):
    with pytest.raises(ValueError, match="specifications of the schema"):
        render({}, "--set", assignment)


@pytest.mark.parametrize("omitted", REQUIRED)
def test_an_upgrade_that_omits_the_values_is_rejected(omitted):
    required = {name: fields for name, fields in REQUIRED.items() if name != omitted}
    with pytest.raises(ValueError, match=f"{omitted}.* is required: .*--reset-then-reuse-values"):
        render({"replicas": 2}, "--is-upgrade", required=required)


def test_the_job_may_run_beside_a_broker():
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": []}}
    assert str(render({"affinity": affinity})).count("podAntiAffinity") == 1


def test_settings_change_only_the_pod_templates():
    def shared_objects(config):
        objects = render(example("managed") | {"config": config, "auth": {"existingSecret": "users"}}, *options)
        return [each for each in objects if "template" not in each.get("spec", {})]

    options = "--set", "serviceMonitor.endpoint.basicAuth.username.name=own"
    assert shared_objects({}) == shared_objects({"log_level": "warn"})


def check_config(objects, directory):
    data = {"pgcursus-database": {"dsn": "host=nowhere password=hidden"}}
    return Pod(template_of(objects, "config-check"), data, directory).run()


def test_settings_of_every_kind_reach_the_broker_unchanged(tmp_path):
    from_file = {"max_storage_bytes": 429496729600, "max_topics": 1000000, "http_allowed_hosts": "$(POD_NAME)"}
    from_flags = {"log_min_cleanable_dirty_ratio": "0.25", "tls_min_version": "1.3", "stream_timeout": "1h30m"}
    from_flags |= {"enable_console": "false", "log_cleanup_policy": "compact"}
    options = [f"--set=config.{name}={value}" for name, value in (from_flags | {"log_level": "null"}).items()]
    done = check_config(render({"config": from_file, "perBrokerAddresses": True}, *options), tmp_path)
    assert done.returncode == 0 and "warning" not in done.stdout and "hidden" not in done.stdout, done.stderr
    effective = yaml.load(done.stdout, yaml.BaseLoader)
    assert {name: str(value) for name, value in (from_file | from_flags).items()}.items() <= effective.items()


def test_new_pods_replace_the_old_brokers_and_only_the_init_container_has_the_owner_s_secret():
    pod = template_of(render(example("managed")))["spec"]
    [migrator] = pod.pop("initContainers")
    assert "--replace-brokers" in migrator["args"]
    assert "pgcursus-database-owner" in str(migrator) and "pgcursus-database-owner" not in str(pod)

    [broker] = template_of(render({}))["spec"]["containers"]
    assert {"name": "PGCURSUS_REPLACE_BROKERS", "value": "true"} in broker["env"]
    probe = broker["startupProbe"]
    assert probe["periodSeconds"] * probe["failureThreshold"] >= 86400, "shorter than migration_wait_ms"


def test_the_configuration_is_checked_once_before_any_pod_changes(tmp_path):
    objects = render({"config": {"console_url": "ftp://a"}})
    [job] = of_kind(objects, "Job")
    assert "pre-upgrade" in job["metadata"]["annotations"]["helm.sh/hook"] and job["spec"]["backoffLimit"] == 0
    done = check_config(objects, tmp_path)
    assert done.returncode != 0 and "console_url must begin with" in done.stderr


@pytest.mark.parametrize("replicas, rendered", [(0, 0), (2, 2), ("auto", None)])
def test_the_number_of_replicas_can_be_left_to_an_autoscaler(replicas, rendered):
    [deployment] = of_kind(render({"replicas": replicas}), "Deployment")
    assert deployment["spec"].get("replicas") == rendered


def test_the_readme_s_values_are_accepted():
    node_ports, keys = helm_chart.readme_values()
    identity = {"serviceAccountAnnotations": {"eks.amazonaws.com/role-arn": "arn:aws:iam::123456789012:role/pgcursus"}}
    encryption = {"config": {"remote_storage_encryption": "aws:kms:alias/a", "remote_storage_class": "STANDARD_IA"}}
    for values in keys, keys | encryption, {"tieredStorage": keys["tieredStorage"] | {"existingSecret": ""} | identity}:
        render(values)
    render(example("managed") | {"external": node_ports["external"] | {"enabled": True}})
