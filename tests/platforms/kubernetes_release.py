"""The surroundings that the chart's README assumes, on a Kubernetes node: a registry, databases and clients."""

import contextlib
import json

from harness import BROKER, CLI, ROOT, wait_until
from helm_chart import CHART
from kubernetes_node import ADDRESS, TIMEOUT, write_image
from steady_load import SteadyLoad

PASSWORD = "..."  # of the database roles, as the README prints it
MANAGED_ADDRESS, OPERATOR_ADDRESS = "10.20.0.5", "10.20.0.6"
HOSTS = {"db.example.com": MANAGED_ADDRESS, "events-db-rw": OPERATOR_ADDRESS, "node.example.com": ADDRESS}
BROKERS = "app.kubernetes.io/instance=events,app.kubernetes.io/component=broker"
REPOSITORY = "registry.example.com/pgcursus"
# Kafka clients whose timeouts exceed a stop of all brokers. An expired session would repeat records, as it does with Kafka.
TOLERANT_CLIENTS = {
    "reconnect.backoff.max.ms": 1000,
    "session.timeout.ms": 300000,
    "heartbeat.interval.ms": 500,
    "partition.assignment.strategy": "cooperative-sticky",
}


def write_broker_image(archive, name, broker):
    environment = ["PGCURSUS_LISTEN=*:9000", "PGCURSUS_HTTP=*:9080"]
    write_image(archive, name, [broker, CLI, "/bin/sleep"], Entrypoint=[broker.name], Env=environment)


def write_docker(directory):
    """Writes a stand-in for `docker`, because the Dockerfile needs base images. Its image has the programs under test."""
    name = f"{REPOSITORY}:{(ROOT / 'VERSION').read_text().strip()}"
    write_broker_image(directory / "image.tar", name, BROKER)
    (directory / "docker").write_text(
        f"""#!/bin/sh
        case "$*" in
          "build --tag {name} .") test -f Dockerfile ;;
          "push {name}") ctr --namespace k8s.io images import {directory}/image.tar ;;
          *) echo "unexpected arguments: $*" >&2 && false ;;
        esac
        """
    )
    (directory / "docker").chmod(0o755)


def define_resource(node, group, kind):
    """Lets the API server store an operator's objects."""
    plural, schema = f"{kind.lower()}s", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [version],
        },
    }
    node.run("kubectl create -f -", data=json.dumps(definition))
    wait_until(lambda: node.attempt(f"kubectl get {plural}.{group}").returncode == 0, TIMEOUT, 1)


def start_postgres(node, address, certificate, key, script, has_standby=False):
    """Starts a server that requires TLS and passwords, and runs `script` on it.

    Its data is in the node's /run. Elsewhere, the test runner would take the process ID in it for one of the machine.
    """
    standby = """
        pg_basebackup -h $PWD -D standby --checkpoint=fast --no-sync --write-recovery-conf
        pg_ctl start -D standby -l standby.log -o "-h '' -p 5433"
        psql -h $PWD -c "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'" -c 'SELECT pg_reload_conf()'
        """
    as_postgres = f"""
        initdb --no-sync --encoding=UTF8 --locale=C data
        printf '%s\\n' 'local all,replication all trust' 'hostssl all all all scram-sha-256' >data/pg_hba.conf
        printf '%s\\n' ssl=on "ssl_cert_file='$PWD/tls.crt'" "ssl_key_file='$PWD/tls.key'" fsync=off \\
          "unix_socket_directories='$PWD'" max_connections=200 >>data/postgresql.conf
        pg_ctl start -D data -l log -o '-h {address}'
        psql -h $PWD -v ON_ERROR_STOP=1 <<<"ALTER ROLE postgres PASSWORD '{PASSWORD}'; {script}"
        {standby if has_standby else ""}
        """
    node.run(
        f"""install -d -o postgres /run/postgres-{address} && cd /run/postgres-{address}
        install -o postgres {certificate} tls.crt && install -o postgres -m 600 {key} tls.key
        HOME=$PWD setpriv --reuid=postgres --regid=postgres --clear-groups bash -e""",
        data=as_postgres,
    )


class Release:
    """The release `events` in a namespace of its own. Commands run in a copy of the chart's directory."""

    def __init__(self, node, namespace, workload, ca=None):
        self.node, self.namespace, self.workload, self.ca = node, namespace, f"{workload}/events-pgcursus", ca
        self.address = f"events-pgcursus.{namespace}.svc:9000"
        self.directory, kubeconfig = node.home / namespace, node.home / f"kubeconfig-{namespace}"
        self.options = {"directory": self.directory, "environment": {"KUBECONFIG": kubeconfig, "PGPASSWORD": PASSWORD}}
        node.run(f"cp -r {CHART} {self.directory} && cp $KUBECONFIG {kubeconfig}")
        self.run(
            f"""kubectl create namespace {namespace}
            kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted
            kubectl config set-context --current --namespace={namespace}"""
        )

    def run(self, command, data=""):
        return self.node.run(command, data=data, **self.options)

    def fail(self, command):
        """Runs a command that must fail, and returns its output."""
        done = self.node.attempt(command, **self.options)
        assert done.returncode != 0, f"{command}\n{done.stdout}"
        return done.stdout + done.stderr

    def get(self, arguments):
        return json.loads(self.run(f"kubectl get --output=json {arguments}"))

    def pods(self):
        return self.get(f"pods --selector={BROKERS}")["items"]

    def objects(self):
        """Returns the identity and content of the release's objects and pods."""
        found = self.get("deployments,statefulsets,services,secrets,configmaps,networkpolicies,pdb,servicemonitors")
        own = [each for each in found["items"] if each["metadata"]["name"].startswith("events-pgcursus")]
        return {each["metadata"]["uid"]: each.get("spec", each.get("data")) for each in own + self.pods()}

    def wait_for_rollout(self, replicas=None):
        """Waits until exactly the wanted pods exist, and are up to date and ready."""

        def is_complete():
            workload = self.get(self.workload)
            wanted, status = workload["spec"]["replicas"], workload["status"]
            is_current = status.get("observedGeneration") == workload["metadata"]["generation"]
            counts = {status.get("updatedReplicas"), status.get("readyReplicas"), replicas or wanted}
            return is_current and counts == {wanted} and len(self.pods()) == wanted

        wait_until(is_complete, TIMEOUT, 1, f"the rollout of {self.workload}")

    def password(self):
        return self.run("kubectl get secret events-pgcursus-users -o jsonpath='{.data.password}' | base64 -d")

    def cli(self, arguments):
        return f"{CLI} --broker={self.address} {f'--tls-ca={self.ca}' if self.ca else ''} {arguments}"

    def kafka_settings(self, address=None):
        return {
            "bootstrap.servers": address or self.address,
            "security.protocol": "SASL_SSL" if self.ca else "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": "admin",
            "sasl.password": self.password(),
        } | ({"ssl.ca.location": str(self.ca)} if self.ca else {})

    @contextlib.contextmanager
    def load(self, topic, address=None):
        """Runs the Kafka clients of steady_load.py. Yields a function that waits for progress."""
        with SteadyLoad(topic, self.kafka_settings(address) | TOLERANT_CLIENTS, start=self.node.start) as load:
            yield load.wait_for_progress


class HelmDeployment:
    """A release for upgrade_scenario.py. `upgrade` and `logs` are the README's commands."""

    disconnects_frozen_brokers = False

    def __init__(self, release, server, database, upgrade, logs):
        self.release, self.upgrade, self.logs = release, upgrade, logs
        node_root = f"/proc/{(release.node.home / 'pid').read_text()}/root"
        self.superuser = f"host={node_root}/run/postgres-{server} dbname={database} user=postgres"
        self.old = {pod["metadata"]["uid"] for pod in release.pods()}
        self.application = f"host={server} dbname={database} user=postgres password={PASSWORD}"

    def load(self):
        release = self.release
        cli = f"env PGCURSUS_PASSWORD={release.password()} {release.cli('--user=admin')}"
        return SteadyLoad("upgrade", release.kafka_settings(), cli, self.application, release.node.start)

    def _containers(self, is_old):
        """Returns the IDs of the running containers in the old or the new pods."""
        pods = [pod["status"] for pod in self.release.pods() if (pod["metadata"]["uid"] in self.old) == is_old]
        kinds = "initContainerStatuses", "containerStatuses"
        containers = [each for pod in pods for kind in kinds for each in pod.get(kind, [])]
        return [each["containerID"].split("/")[-1] for each in containers if "running" in each["state"]]

    def _signal(self, container, name):
        return self.release.node.attempt(f"ctr --namespace k8s.io tasks kill --signal={name} {container}")

    def start_new_brokers(self):
        self.migrators = []
        self.release.run(self.upgrade)

    def start_migrator(self):
        """Waits until Kubernetes has started it, or restarted it."""
        self.migrators += wait_until(lambda: set(self._containers(is_old=False)) - set(self.migrators), TIMEOUT, 1)

    def migrator_log(self):
        return self.release.run(f"sleep 1; {self.logs} --previous || true; {self.logs}")

    def kill_migrator(self):
        self._signal(self.migrators[-1], "SIGKILL").check_returncode()

    @contextlib.contextmanager
    def frozen_old_broker(self):
        container = self._containers(is_old=True)[0]
        self._signal(container, "SIGSTOP").check_returncode()
        try:
            yield
        finally:
            self._signal(container, "SIGCONT")  # Kubernetes may have removed it

    def remove_old_brokers(self):
        self.release.wait_for_rollout(len(self.old))
