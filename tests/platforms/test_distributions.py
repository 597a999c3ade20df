"""The README's commands and `make dist`, each in a new root of Debian that has only Git, make and micromamba."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

from harness import ROOT, SLOWNESS, free_port, wait_until

pytestmark = pytest.mark.platform

RELEASES = ("bookworm", "trixie")  # Debian 12 and 13
# The root reaches the package indexes in the same way as this machine.
HOST_FILES = "/etc/hosts /etc/resolv.conf /etc/pip.conf /usr/local/share/ca-certificates"
HOST_VARIABLES = re.compile(r"(?i)(https?|no)_proxy|PIP_INDEX_URL")
# Mounts and processes end with the namespace. The shell stays as process 1, and reaps orphans.
ENTER = """
mount --bind "$0" "$0" && mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && mount -t tmpfs shm "$0/dev/shm"
chroot "$0" "$@"; exit
"""


class System:
    """A root directory with a clone of this repository's last commit."""

    def __init__(self, release, directory):
        self.root = pathlib.Path(directory) / release
        create = ["mmdebstrap", "--quiet", "--variant=apt", "--include=git,make,ca-certificates", release, self.root]
        subprocess.run(["unshare", "--mount", *create], check=True)
        subprocess.run(["cp", "-rL", "--parents", *filter(os.path.exists, HOST_FILES.split()), self.root], check=True)
        policy = self.root / "usr/sbin/policy-rc.d"  # as in a container, packages start no services
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        shutil.copy(shutil.which("micromamba"), self.root / "usr/bin")
        self.clone = self.root / "root/pgcursus"
        subprocess.run(["git", "clone", "--quiet", ROOT, self.clone], check=True)

    def command(self, script, **variables):
        variables |= {name: value for name, value in os.environ.items() if HOST_VARIABLES.fullmatch(name)}
        variables |= {"HOME": "/root", "PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "WERROR": "1"}
        environment = ["env", "-i", "-C", "/root/pgcursus", *(f"{name}={value}" for name, value in variables.items())]
        namespaces = "setpriv --pdeathsig KILL unshare --mount --pid --ipc --kill-child".split()
        return [*namespaces, "sh", "-c", ENTER, self.root, *environment, "bash", "-ec", script]

    def run(self, script):
        done = subprocess.run(self.command(script), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert done.returncode == 0, done.stdout[-20000:]
        return done.stdout

    @contextlib.contextmanager
    def running(self, script, log, **variables):
        with open(log, "w") as output:
            process = subprocess.Popen(self.command(script, **variables), stdout=output, stderr=output)
        try:
            yield process
        finally:
            process.kill()
            process.wait()


@pytest.fixture(scope="module", params=RELEASES)
def system(request):
    with tempfile.TemporaryDirectory(prefix="pgcursus-root-", dir="/var/tmp") as directory:
        yield System(request.param, directory)


def readme_command(target):
    return re.search(rf"^    (make {target}) +#", (ROOT / "README.md").read_text(), re.MULTILINE)[1]


def test_make_run_serves_records_that_are_not_ascii(system, tmp_path):
    log, address = tmp_path / "run.log", f"127.0.0.1:{free_port()}"
    addresses = {"PGCURSUS_LISTEN": address, "PGCURSUS_HTTP": f"127.0.0.1:{free_port()}"}
    with system.running(readme_command("run"), log, **addresses) as process:
        wait_until(
            lambda: process.poll() is not None or "Ctrl-C" in log.read_text(), 300 * SLOWNESS, 1, what="the broker"
        )
        assert process.poll() is None, log.read_text()
        cli = f"build/pgcursus --broker {address}"
        output = system.run(
            f"""{cli} topic create orders
                echo '{{"key": "é", "payload": "crème"}}' | {cli} produce orders --json
                {cli} consume orders --offset earliest --count 1"""
        )
    assert output.endswith("crème\n")


def test_make_test_passes(system):
    output = system.run(readme_command("test"))
    print(output)
    assert re.search(r"(?m)^\d{4,} passed, 0 failed\n\Z", output)
    assert "SKIPPED" not in output


def test_make_dist_builds_packages_that_the_same_system_can_install(system):
    output = system.run("make dist; apt-get install -y ./build/dist/*.deb; pgcursusd --version; pgcursus --version")
    version = (ROOT / "VERSION").read_text().strip()
    assert output.endswith(f"pgcursusd {version}\npgcursus {version}\n")
