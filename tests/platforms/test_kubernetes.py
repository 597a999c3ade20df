"""Runs every command in the Helm chart's README on a real Kubernetes node, under load.

The tests share two releases: `managed`, a StatefulSet with TLS and a migration role, and `operated`, a Deployment.
"""

import contextlib
import json
import re
import shutil
import signal
import subprocess
import sys

import helm_chart
import kubernetes_release
import machine_state
import pytest
from certificates import CertificateAuthority
from harness import ROOT, processes_with, wait_until
from kubernetes_node import TIMEOUT, Node
from kubernetes_release import (
    HOSTS,
    MANAGED_ADDRESS,
    OPERATOR_ADDRESS,
    PASSWORD,
    HelmDeployment,
    Release,
    start_postgres,
)
from later_release import build_later_release
from upgrade_scenario import upgrade_with_faults

pytestmark = pytest.mark.platform

UPGRADE = "helm upgrade events . --reset-then-reuse-values"
COMMANDS = helm_chart.readme_commands()
SECTIONS = {}


class Section:
    """The commands under a heading of the README. A `with` block must take all of them, in their order."""

    def __init__(self, heading):
        self.heading, SECTIONS[heading] = heading, self

    def __enter__(self):
        self.remaining = list(COMMANDS[self.heading])
        return self.take

    def take(self, beginning):
        assert self.remaining[0].startswith(beginning)
        return self.remaining.pop(0)

    def __exit__(self, error, *_):
        assert error or not self.remaining, f"commands that were not run: {self.remaining}"


IMAGE = Section("The pgcursus Helm chart")
CLOUDNATIVEPG = Section("CloudNativePG")
MANAGED_DATABASE = Section("A managed database")
TIERED_STORAGE = Section("Tiered storage")
CHANGING_VALUES = Section("Changing values")
SCALING = Section("Scaling")
MIGRATIONS = Section("Migrations")
SECURITY = Section("Security")
AUTHENTICATION_OFF = Section("Turning authentication off")


def test_every_command_of_the_readme_belongs_to_a_test():
    assert COMMANDS.keys() == SECTIONS.keys()
    assert not re.findall(r"`(?:helm|kubectl|psql|docker)\s[^`]*`", helm_chart.README), "a command in running text"
    assert set(re.findall(r"```(\w+)", helm_chart.README)) == {"yaml"}


# ---- the node ------------------------------------------------------------------------------------


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL], ids=lambda number: number.name)
def test_a_node_leaves_nothing_behind_if_its_test_is_killed(number, tmp_path):
    before, marker = machine_state.read(), f"HOME={tmp_path}"
    script = f"import kubernetes_node, time\nwith kubernetes_node.Node('{tmp_path}'): time.sleep({TIMEOUT})"
    with subprocess.Popen([sys.executable, "-Bc", f"import sys; sys.path[:] = {sys.path}\n{script}"]) as test:
        try:
            wait_until((tmp_path / "log/kube-apiserver.log").exists, TIMEOUT)
            assert processes_with(marker) and machine_state.read() != before
        finally:
            test.send_signal(number)
    wait_until(lambda: not processes_with(marker), TIMEOUT, 0.2, "the node's processes to end")
    assert machine_state.read() ^ before == set()


@pytest.fixture(scope="module")
def authority(scratch):
    return CertificateAuthority(scratch / "certificates")


@pytest.fixture(scope="module")
def machine_before():
    return machine_state.read()


@pytest.fixture(scope="module")
def node(scratch, machine_before):
    (scratch / "bin").mkdir()
    kubernetes_release.write_docker(scratch / "bin")
    with Node(scratch / "node", HOSTS, [scratch / "bin", helm_chart.programs()]) as node:
        kubernetes_release.define_resource(node, "postgresql.cnpg.io", "Cluster")
        kubernetes_release.define_resource(node, "monitoring.coreos.com", "ServiceMonitor")
        with IMAGE as command:
            node.run(command("docker build"), directory=ROOT)
            node.run(command("docker push"))
        yield node
        node.attempt("{ kubectl get all --all-namespaces; kubectl events --all-namespaces; } >log/objects.log")
    assert machine_state.read() ^ machine_before == set()


@pytest.fixture(scope="module")
def operated(node, authority):
    release = Release(node, "operated", "deployment")
    with CLOUDNATIVEPG as command:
        release.run(command("kubectl apply"))

        # The operator's part.
        script = f"""CREATE ROLE pgcursus LOGIN PASSWORD '{PASSWORD}' IN ROLE pg_read_all_stats;
                     CREATE DATABASE events OWNER pgcursus"""
        certificate = authority.issue("operated", alternative="DNS:events-db-rw")
        start_postgres(node, OPERATOR_ADDRESS, *certificate, script, has_standby=True)
        status = json.dumps({"status": {"conditions": [{"type": "Ready", "status": "True"}]}})
        release.run(
            f"""kubectl create secret generic events-db-app --from-literal=uri=postgresql://pgcursus:{PASSWORD}@events-db-rw/events
            kubectl create secret generic events-db-ca --from-file=ca.crt={authority.certificate}
            kubectl patch clusters.postgresql.cnpg.io/events-db --type=merge --patch='{status}'"""
        )

        release.run(command("kubectl wait"))
        release.run(command("helm install"))
    release.wait_for_rollout(3)
    return release


@pytest.fixture(scope="module")
def managed(node, authority):
    release = Release(node, "managed", "statefulset", authority.certificate)
    script = f"""CREATE ROLE shop LOGIN CREATEROLE PASSWORD '{PASSWORD}'; CREATE DATABASE shop OWNER shop;
                 CREATE ROLE broker LOGIN PASSWORD '{PASSWORD}'"""
    start_postgres(node, MANAGED_ADDRESS, *authority.issue("managed", alternative="DNS:db.example.com"), script)
    names = "events-pgcursus.managed.svc", "*.events-pgcursus-brokers.managed.svc", "node.example.com", "localhost"
    files = authority.certificate, *authority.issue("broker", alternative=",".join(f"DNS:{name}" for name in names))
    for source, name in zip(files, ["provider-ca.pem", "broker.pem", "broker.key"]):
        shutil.copy(source, release.directory / name)
    with MANAGED_DATABASE as command:
        for _ in range(4):
            release.run(command("kubectl create"))
        release.run(command("helm install"))
        grant = command("psql")
        wait_for_log(release, "events-pgcursus-0", grant.split("'")[-2])
        release.run(grant)
        release.run(command("kubectl rollout status"))
        release.run(command("psql"))
    return release


def wait_for_log(release, pod, text):
    wait_until(lambda: text in release.run(f"kubectl logs {pod} || true"), TIMEOUT, 1, f"{text!r} from {pod}")


@contextlib.contextmanager
def unchanged(release):
    release.wait_for_rollout()
    before = release.objects()
    yield
    assert release.objects() == before


def test_a_node_with_pods_changes_nothing_on_the_machine_but_its_own_cgroups(node, managed, machine_before):
    own = f"/pgcursus-node-{node.supervisor.pid}"
    assert {line for line in machine_state.read() ^ machine_before if not line.endswith(own)} == set()


# ---- wrong values --------------------------------------------------------------------------------


def test_a_wrong_value_changes_nothing(managed):
    managed.run(
        "kubectl create secret generic mismatched --from-file=tls.crt=provider-ca.pem --from-file=tls.key=broker.key"
    )
    deadline = "--set configCheck.activeDeadlineSeconds=5"
    rejections = {
        "helm upgrade events . --set replicas=2": "--reset-then-reuse-values",
        f"{UPGRADE} --set config.max_storage_byte=5": "max_storage_byte",
        f"{UPGRADE} --set tls.existingsecret=other": "existingsecret",
        f"{UPGRADE} --set perBrokerAddresses=false,external.advertise=a:1": "first delete the StatefulSet",
        f"{UPGRADE} --set config.tls_ciphers=NONE": "cipher",
        f"{UPGRADE} --set tls.existingSecret=mismatched": "key does not match the certificate",
        f"{UPGRADE} --set tls.existingSecret=missing {deadline}": "events-pgcursus-check",
        f"{UPGRADE} --set image.tag=missing {deadline}": "events-pgcursus-check",
    }
    with managed.load("wrong-values"), unchanged(managed):
        for command, message in rejections.items():
            assert message in managed.fail(command)
        managed.run(UPGRADE)  # the rejected values are not reused


def test_old_pods_are_replaced_and_restored_after_an_upgrade_whose_pods_fail(operated):
    def upgrade_and_wait_for_failure(options, message):
        old = {pod["metadata"]["name"] for pod in operated.pods()}
        operated.run(f"{UPGRADE} {options}")
        [new] = wait_until(lambda: {pod["metadata"]["name"] for pod in operated.pods()} - old, TIMEOUT, 1)
        wait_for_log(operated, new, message)
        return old

    operated.run("kubectl create secret generic wrong --from-literal=uri=postgresql://pgcursus:wrong@events-db-rw")
    with operated.load("changing-values") as wait_for_progress, CHANGING_VALUES as command:
        operated.run(command("helm upgrade"))
        with unchanged(operated):
            assert "log_level: warn" in operated.pods()[0]["metadata"]["annotations"]["pgcursus/config"]
            operated.fail(f"{UPGRADE} --set config.console_url=ftp://a")
            assert "console_url must begin with" in operated.run(command("kubectl logs"))
            assert "events-pgcursus-check" in operated.run(command("kubectl events"))
        operated.run(UPGRADE)

        upgrade_and_wait_for_failure("--set database.existingSecret=wrong", "password authentication failed")
        operated.run(command("helm rollback"))
        operated.wait_for_rollout()

        unchecked = "--set configCheck.enabled=false,config.console_url=ftp://a"
        old = upgrade_and_wait_for_failure(unchecked, "console_url must begin with")
        operated.run(f"kubectl delete pod {' '.join(old)}")
        wait_for_progress()
        operated.run(command("kubectl rollout undo"))
        operated.wait_for_rollout(len(old))
        corrected = f"{UPGRADE} --set configCheck.enabled=true,config.console_url=null,config.log_level=null"
        operated.run(f"{corrected} --force-conflicts")
        operated.wait_for_rollout(len(old))


# ---- scaling and upgrades ------------------------------------------------------------------------


def test_helm_kubectl_and_an_autoscaler_scale_the_brokers(operated):
    def upgrade_keeps(replicas):
        operated.wait_for_rollout(replicas)
        with unchanged(operated):
            operated.run(UPGRADE)

    with operated.load("scaling"), SCALING as command:
        operated.run(command("helm upgrade"))
        with unchanged(operated):
            assert len(operated.pods()) == 2
            operated.run(command("helm upgrade"))
            operated.run(UPGRADE)
        operated.run(command("kubectl scale"))
        upgrade_keeps(3)
        operated.run("kubectl scale deployment/events-pgcursus --replicas=1")
        operated.run(command("kubectl autoscale"))
        upgrade_keeps(2)
        operated.run("kubectl delete horizontalpodautoscaler/events-pgcursus")

        assert "conflict with" in operated.fail(f"{UPGRADE} --set replicas=3")
        operated.run(f"{UPGRADE} --set replicas=3 --force-conflicts")
        operated.wait_for_rollout(3)


def test_scaling_keeps_the_external_services_of_the_remaining_brokers(managed):
    def services():
        return {each["metadata"]["name"]: each["metadata"]["uid"] for each in managed.get("services")["items"]}

    managed.run(f"{UPGRADE} --values -", data=json.dumps(helm_chart.readme_values()[0]))
    managed.wait_for_rollout(3)
    before = services()
    with managed.load("node-ports", "node.example.com:31000"):
        managed.run(COMMANDS[SCALING.heading][0])
        managed.wait_for_rollout(2)
        assert dict(before.items() - services().items()).keys() == {"events-pgcursus-external-2"}
        managed.run(f"{UPGRADE} --set replicas=3")
        managed.wait_for_rollout(3)


@pytest.fixture(scope="module")
def later_tag(node, scratch):
    name = f"{kubernetes_release.REPOSITORY}:later"
    kubernetes_release.write_broker_image(scratch / "later.tar", name, build_later_release(scratch))
    node.run(f"ctr --namespace k8s.io images import {scratch}/later.tar")
    return "later"


@pytest.mark.parametrize(
    "name, server, database", [("managed", MANAGED_ADDRESS, "shop"), ("operated", OPERATOR_ADDRESS, "events")]
)
def test_one_upgrade_changes_the_schema_under_load_and_faults(request, later_tag, name, server, database):
    release = request.getfixturevalue(name)
    release.wait_for_rollout()
    release.run(f"sed -i 's/^appVersion:.*/appVersion: {later_tag}/' Chart.yaml")
    with MIGRATIONS as command:
        deployment = HelmDeployment(release, server, database, command("helm upgrade"), command("kubectl logs"))
    with deployment.load() as load:
        upgrade_with_faults(deployment, load)


def test_the_secret_for_tiered_storage_is_accepted(operated):
    """The node has no object store, so only the Job gets these values: it fails on the setting that is checked last."""
    values = helm_chart.readme_values()[1] | {"config": {"remote_storage_class": "GLACIER"}}
    (operated.directory / "tiered.yaml").write_text(json.dumps(values))
    with TIERED_STORAGE as command, unchanged(operated):
        operated.run(command("kubectl create secret"))
        assert "remote_storage_class" in operated.fail(f"{UPGRADE} --values tiered.yaml")


# ---- security ------------------------------------------------------------------------------------


def test_the_password_the_console_and_a_restart(managed):
    with managed.load("security"), SECURITY as command:
        managed.run(f"PGCURSUS_PASSWORD=$({command('kubectl get secret')}) {managed.cli('--user=admin topic list')}")
        console = f"curl --cacert {managed.ca} --fail --retry {TIMEOUT} --retry-delay 1 --retry-connrefused --location"
        forward = f"{command('kubectl port-forward')} >/dev/null & trap 'kill $!' EXIT"
        assert "<html" in managed.run(f"{forward}; {console} https://localhost:9080/console/")

        old = {pod["metadata"]["uid"] for pod in managed.pods()}
        managed.run(command("kubectl rollout restart"))
        managed.wait_for_rollout()
        assert not old & {pod["metadata"]["uid"] for pod in managed.pods()}


def test_turning_authentication_off_locks_out_no_user(managed):
    password, anonymous = managed.password(), managed.cli("topic list")
    with managed.load("authentication") as wait_for_progress, AUTHENTICATION_OFF as command:
        assert "waive_authentication()" in managed.run(command("helm upgrade"))
        managed.run(command("kubectl rollout status"))
        wait_for_progress()
        managed.run(f"PGCURSUS_PASSWORD={password} {managed.cli('--user=admin topic list')}")
        assert "authenticat" in managed.fail(anonymous)
        managed.run(command("psql"))
        wait_until(lambda: managed.node.attempt(anonymous).returncode == 0, TIMEOUT, 1, "anonymous access")

        managed.run(f"{UPGRADE} --set auth.enabled=true")
        managed.wait_for_rollout()
        assert managed.password() == password and "authenticat" in managed.fail(anonymous)
