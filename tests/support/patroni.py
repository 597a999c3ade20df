"""Three PostgreSQL servers under Patroni with three etcd members, for `make cluster` and the combined fault checker.

The members run deploy/patroni/patroni.yml, in which only addresses, certificates, paths and memory sizes are replaced.
"""

import contextlib
import ctypes
import json
import os
import pathlib
import secrets
import shutil
import signal
import subprocess
import urllib.request

import harness
import yaml
from certificates import CertificateAuthority
from harness import ROOT, SLOWNESS, free_port, wait_until

SHIPPED = ROOT / "deploy" / "patroni" / "patroni.yml"
NAMES = ("db1", "db2", "db3")
DATABASE = ROLE = "pgcursus"
SIZES = dict(shared_buffers="64MB", min_wal_size="80MB", max_wal_size="256MB", wal_keep_size="512MB")
TIMEOUT = 30 * SLOWNESS  # seconds


class Host:
    """The machine of a server: its address, and the prefix of the commands that run on it. By default this one."""

    address = admin_address = listen_address = "127.0.0.1"
    prefix = ()


def _spawn(command, log_path, environment=None):
    """Starts a process in its own session. It gets SIGTERM if this process dies, so Patroni then stops PostgreSQL."""
    with open(log_path, "ab") as log:
        return subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            env=os.environ | (environment or {}),
            start_new_session=True,
            preexec_fn=lambda: ctypes.CDLL(None).prctl(1, signal.SIGTERM),
        )


def _give_to_server(*paths):
    for path in paths if os.geteuid() == 0 else ():
        shutil.chown(path, "postgres", "postgres")


def _with_descendants(pid):
    try:
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    except OSError:
        return []
    return [pid, *(descendant for child in children for descendant in _with_descendants(int(child)))]


class Etcd:
    """Requires client certificates, because the configuration in etcd can make PostgreSQL run any program."""

    def __init__(self, directory, host):
        self.directory, self.host, self.processes = directory, host, []
        self.authority = CertificateAuthority(directory, "etcd-ca")
        self.certificate, self.key = self.authority.issue("etcd", alternative=f"IP:{host.address},IP:127.0.0.1")
        _give_to_server(self.key)
        self.addresses = [f"{host.address}:{free_port()}" for _ in range(3)]
        self.peer_urls = {f"etcd{number}": f"https://127.0.0.1:{free_port()}" for number in (1, 2, 3)}

    def start(self):
        peers = ",".join(f"{name}={url}" for name, url in self.peer_urls.items())
        for (name, peer_url), address in zip(self.peer_urls.items(), self.addresses):
            options = {
                "name": name,
                "data-dir": self.directory / name,
                "initial-cluster": peers,
                "listen-peer-urls": peer_url,
                "initial-advertise-peer-urls": peer_url,
                "listen-client-urls": f"https://{address}",
                "advertise-client-urls": f"https://{address}",
            }
            tls = {"cert-file": self.certificate, "key-file": self.key, "trusted-ca-file": self.authority.certificate}
            for option, value in (tls | {"client-cert-auth": "true"}).items():
                options[option] = options[f"peer-{option}"] = value
            command = ["etcd", *(f"--{option}={value}" for option, value in options.items())]
            self.processes.append(_spawn([*self.host.prefix, *command], self.directory / f"{name}.log"))

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait()


class Member:
    """Patroni and its PostgreSQL server. Its configuration, log and data are in `directory`."""

    def __init__(self, cluster, name, host):
        self.cluster, self.name, self.host = cluster, name, host
        self.directory = cluster.directory / name
        self.config, self.log = self.directory / "patroni.yml", self.directory / "patroni.log"
        self.port, self.rest_port = free_port(), free_port()
        self.process = None

    def configure(self, authority):
        self.directory.mkdir()
        certificate, key = authority.issue(self.name, alternative=f"IP:{self.host.address}")
        key.chmod(0o600)
        _give_to_server(self.directory, key)
        config = yaml.safe_load(SHIPPED.read_text())
        config["name"] = self.name
        etcd = self.cluster.etcd
        config["etcd3"].update(hosts=",".join(etcd.addresses), protocol="https", cacert=str(etcd.authority.certificate))
        config["etcd3"].update(cert=str(etcd.certificate), key=str(etcd.key))
        for section, port in (("restapi", self.rest_port), ("postgresql", self.port)):
            config[section]["listen"] = f"{self.host.listen_address}:{port}"
            config[section]["connect_address"] = f"{self.host.address}:{port}"
        programs = subprocess.check_output([harness.Cluster.tool, "programs"], text=True).strip()
        config["postgresql"].update(
            data_dir=f"{self.directory}/data", pgpass=f"{self.directory}/pgpass", bin_dir=programs
        )
        config["postgresql"]["parameters"].update(
            unix_socket_directories="", ssl_cert_file=str(certificate), ssl_key_file=str(key)
        )
        config["bootstrap"]["dcs"]["postgresql"]["parameters"].update(SIZES)
        config["watchdog"]["device"] = f"{self.directory}/no-watchdog"  # it would reset this machine
        self.config.write_text(yaml.safe_dump(config))

    def start(self):
        command = [*self.host.prefix, harness.Cluster.tool, "exec", "patroni", self.config]
        self.process = _spawn(command, self.log, self.cluster.environment | {"MEMBER_DIRECTORY": str(self.directory)})

    def kill(self):
        """Ends Patroni and PostgreSQL as a power failure does: no process sees another one exit."""
        stopped = set()
        while running := self._processes() - stopped:
            self._signal(running, signal.SIGSTOP)
            stopped |= running
        self._signal(stopped, signal.SIGKILL)
        if self.process:
            self.process.wait()

    def _processes(self):
        # Patroni detaches the server, which writes its ID to a file only later, so the environment identifies both.
        # The server's children overwrite theirs.
        roots = harness.processes_with(f"MEMBER_DIRECTORY={self.directory}")
        if self.process and self.process.poll() is None:
            roots.append(self.process.pid)
        return {pid for root in roots for pid in _with_descendants(root)}

    @staticmethod
    def _signal(pids, number):
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def status(self):
        """The response to GET /patroni, or {} if there is none."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://{self.host.admin_address}:{self.rest_port}/patroni", timeout=2) as response:
                return json.load(response)
        except (OSError, ValueError):
            return {}


class PatroniCluster:
    """`hosts` maps "etcd" and each of NAMES to a Host. `directory` must be empty."""

    def __init__(self, directory, hosts=None):
        hosts = hosts or dict.fromkeys(("etcd", *NAMES), Host())
        self.directory, self.password = directory.resolve(), secrets.token_hex(12)
        self.environment = {"PATRONI_RESTAPI_USERNAME": "patroni"} | {
            f"PATRONI_{user}_PASSWORD": self.password for user in ("SUPERUSER", "REPLICATION", "REWIND", "RESTAPI")
        }
        self.passfile = self.directory / "pgpass"  # keeps the password out of the process list
        self.passfile.touch(0o600)
        self.passfile.write_text(f"*:*:*:*:{self.password}\n")
        self.etcd = Etcd(self.directory, hosts["etcd"])
        self.members = [Member(self, name, hosts[name]) for name in NAMES]
        self.authority = CertificateAuthority(self.directory)

    def start(self):
        """Returns when the cluster is healthy and has the brokers' role and database."""
        self.etcd.start()
        for member in self.members:
            member.configure(self.authority)
            member.start()
        self.wait_until_healthy()
        harness.sql(
            self.admin_dsn(database="postgres"),
            f"CREATE ROLE {ROLE} LOGIN CREATEROLE PASSWORD '{self.password}'; CREATE DATABASE {DATABASE} OWNER {ROLE}",
        )

    def stop(self):
        for member in self.members:
            member.kill()
        self.etcd.stop()

    def dsn(self):
        """The connection string for brokers and applications."""
        return (
            f"host={','.join(member.host.address for member in self.members)}"
            f" port={','.join(str(member.port) for member in self.members)}"
            f" dbname={DATABASE} user={ROLE} passfile='{self.passfile}' target_session_attrs=read-write"
            f" sslmode=verify-full sslrootcert='{self.authority.certificate}'"
        )

    def admin_dsn(self, member=None, database=DATABASE):
        """The superuser's connection string for one member, or by default for the current primary."""
        members = [member] if member else self.members
        return (
            f"host={','.join(each.host.admin_address for each in members)}"
            f" port={','.join(str(each.port) for each in members)}"
            f" dbname={database} user=postgres passfile='{self.passfile}'"
            f" target_session_attrs={'any' if member else 'read-write'}"
        )

    def primary(self):
        """The member that accepts writes, or None."""
        for member in self.members:
            status = member.status()
            if status.get("state") == "running" and status.get("role") in ("master", "primary"):
                return member
        return None

    def synchronous_standbys(self):
        """The members that Patroni may promote."""
        opener, found = urllib.request.build_opener(urllib.request.ProxyHandler({})), []
        for member in self.members:
            with contextlib.suppress(OSError):  # the status is 503 for the others
                opener.open(f"http://{member.host.admin_address}:{member.rest_port}/sync", timeout=2).close()
                found.append(member)
        return found

    def wait_until_healthy(self):
        """Waits until both standbys stream from the primary, and Patroni has recorded them as synchronous."""

        def is_healthy():
            primary = self.primary()
            standbys = primary.status().get("replication", []) if primary else []
            states = [(standby["state"], standby["sync_state"]) for standby in standbys]
            return states == [("streaming", "sync")] * 2 and len(self.synchronous_standbys()) == 2

        wait_until(is_healthy, TIMEOUT, 0.3, f"a primary with two standbys (see the logs in {self.directory})")

    def patronictl(self, *arguments):
        """Starts a command and returns its process."""
        command = ["patronictl", "-c", self.members[0].config, *arguments]
        return _spawn(command, self.directory / "patronictl.log", self.environment)
