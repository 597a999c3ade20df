"""One real Kubernetes node: etcd, the control plane, the kubelet, kube-proxy and containerd. It needs root, but no registry.

The node has its own network, mount, PID, IPC, UTS and cgroup namespaces, and no route to the machine. Three processes
manage it:

* The test holds a `Node`, and runs commands in the namespaces.
* The supervisor (`supervise`) creates the cgroups. When the test closes its pipe or dies, it kills the node and removes them.
* The node's PID 1 (`initialize`) starts the servers. The kernel ends all of the node's processes with it.
"""

import contextlib
import hashlib
import io
import json
import os
import pathlib
import re
import secrets
import select
import signal
import subprocess
import sys
import tarfile
import tempfile

import harness
from certificates import CertificateAuthority
from harness import BUILD, SLOWNESS, wait_until

KUBERNETES = [f"kubernetes-{part}=1.34.3" for part in ("server", "node", "client")]
ETCD = "etcd=3.4.16"
ADDRESS = "10.99.0.1"
POD_NETWORK = "10.244.0.0/24"
PAUSE_IMAGE = "localhost/pause:1"
TIMEOUT = 60 * SLOWNESS  # seconds
CGROUPS = pathlib.Path("/sys/fs/cgroup")
# The kubelet sets these unless they have these values. They have no namespace, so it gets files in their place.
KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}


def container_runtime():
    """Returns the directories with containerd and runc.

    Debian's packages are unpacked and not installed, which would start a service and remove Docker's own packages.
    """
    folder = BUILD / "container-runtime"
    if not folder.exists():
        with tempfile.TemporaryDirectory(dir=BUILD) as download:
            subprocess.run(["apt-get", "-qq", "download", "containerd", "runc"], cwd=download, check=True)
            for package in list(pathlib.Path(download).glob("*.deb")):
                subprocess.run(["dpkg-deb", "--extract", package, f"{download}/files"], check=True)
            os.rename(f"{download}/files", folder)
    return [folder / "usr/bin", folder / "usr/sbin"]


def write_image(archive, name, programs, **config):
    """Writes an image with these programs of the machine in /usr/local/bin, and the libraries that they load."""
    listing = subprocess.check_output(["ldd", *programs], text=True)
    libraries = set(map(os.path.normpath, re.findall(r"(/\S+) \(0x", listing)))
    # The image has no ld.so.cache, through which the machine finds libraries outside the standard directories.
    library_path = ":".join(sorted({os.path.dirname(library) for library in libraries}))
    environment = ["PATH=/usr/local/bin", f"LD_LIBRARY_PATH={library_path}", *config.get("Env", [])]
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as tar:
        for program in programs:
            tar.add(program, f"usr/local/bin/{os.path.basename(program)}")
        for library in libraries:
            tar.add(library)
    image = {
        "architecture": subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip(),
        "os": "linux",
        "config": config | {"Env": environment},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    members = {"config.json": json.dumps(image).encode(), "manifest.json": json.dumps(manifest).encode()}
    with tarfile.open(archive, "w") as tar:
        for member, data in (members | {"layer.tar": layer.getvalue()}).items():
            info = tarfile.TarInfo(member)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))


class Node:
    """A node that runs during its `with` block. Its logs are in `home`/log.

    `hosts` maps DNS names to further addresses of the node. `programs` are directories for the commands' PATH.
    """

    def __init__(self, home, hosts=None, programs=()):
        self.home, self.hosts = pathlib.Path(home), hosts or {}
        path = [*programs, harness.conda_programs(*KUBERNETES), harness.conda_programs(ETCD), *container_runtime()]
        self.environment = {
            "PATH": os.pathsep.join(map(str, [*path, os.environ["PATH"], "/usr/sbin"])),
            "HOME": str(self.home),
            "KUBECONFIG": str(self.home / "kubeconfig"),
            "PYTHONPATH": str(harness.ROOT / "tests/support"),
            "PYTHONDONTWRITEBYTECODE": "1",
        }

    def __enter__(self):
        self._configure()
        with open(self.home / "log/node.log", "w") as log:
            self.supervisor = subprocess.Popen(
                [sys.executable, __file__, "supervise"],
                cwd=self.home,
                env=self.environment,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            wait_until(self._is_ready, TIMEOUT, 1, f"the node, whose logs are in {self.home}/log")
            write_image(self.home / "pause.tar", PAUSE_IMAGE, ["/bin/sleep"], Entrypoint=["sleep", "infinity"])
            self.run(f"ctr --namespace k8s.io images import {self.home}/pause.tar")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.supervisor.stdin.close()
        assert self.supervisor.wait(TIMEOUT) == 0, (self.home / "log/node.log").read_text()

    def _configure(self):
        for folder in "cni", "lib", "log":
            (self.home / folder).mkdir(parents=True)
        authority, token = CertificateAuthority(self.home), secrets.token_hex()
        authority.issue("api", kind="rsa", alternative=f"IP:{ADDRESS}")
        cluster = {"server": f"https://{ADDRESS}:6443", "certificate-authority": str(authority.certificate)}
        addresses = {"type": "host-local", "subnet": POD_NETWORK, "routes": [{"dst": "0.0.0.0/0"}]}
        files = {
            "tokens.csv": f"{token},admin,admin,system:masters\n",
            "resolv.conf": f"nameserver {ADDRESS}\n",
            "hosts.json": self.hosts,
            "kubeconfig": {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "node",
                "contexts": [{"name": "node", "context": {"cluster": "node", "user": "admin"}}],
                "clusters": [{"name": "node", "cluster": cluster}],
                "users": [{"name": "admin", "user": {"token": token}}],
            },
            "cni/10.conflist": {"cniVersion": "0.3.1", "name": "pods", "plugins": [{"type": "ptp", "ipam": addresses}]},
            "containerd.toml": f"""
                version = 2
                disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
                [plugins."io.containerd.grpc.v1.cri"]
                sandbox_image = "{PAUSE_IMAGE}"
                restrict_oom_score_adj = true  # lowering the score needs CAP_SYS_RESOURCE
                disable_apparmor = true  # a profile would be loaded into the kernel
                cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.home}/cni"}}
                """,
            "kubelet.json": {
                "apiVersion": "kubelet.config.k8s.io/v1beta1",
                "kind": "KubeletConfiguration",
                "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
                "authorization": {"mode": "AlwaysAllow"},
                "failCgroupV1": False,
                "failSwapOn": False,
                "oomScoreAdj": 0,
                "maxOpenFiles": 0,
                "clusterDNS": [ADDRESS],
                "clusterDomain": "cluster.local",
                "resolvConf": "",
                "volumePluginDir": "/var/lib/volume-plugins",
                "imageGCHighThresholdPercent": 100,  # a removed image could not be pulled again
                "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%", "nodefs.inodesFree": "0%"},
            },
        }
        for name, content in files.items():
            (self.home / name).touch(0o644 if name == "resolv.conf" else 0o600)
            (self.home / name).write_text(content if isinstance(content, str) else json.dumps(content))

    def _is_ready(self):
        assert self.supervisor.poll() is None, (self.home / "log/node.log").read_text()
        if not (self.home / "started").exists():
            return False
        ready = "kubectl wait --for=condition=Ready node/node && kubectl get serviceaccount default"
        return self.attempt(ready).returncode == 0

    def start(self, command, directory=None, environment=None, **options):
        """Starts a shell command on the node, where the names of Services resolve. Returns a Popen."""
        namespaces = f"--target={(self.home / 'pid').read_text()}", "--net", "--mount", "--pid", "--ipc", "--uts"
        shell = ["env", f"--chdir={directory or self.home}", "bash", "-e", "-o", "pipefail", "-c", command]
        environment = self.environment | (environment or {})
        return subprocess.Popen(["nsenter", *namespaces, *shell], env=environment, text=True, **options)

    def attempt(self, command, data="", **options):
        """Runs a shell command, and returns a CompletedProcess."""
        process = self.start(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)
        output, errors = process.communicate(data, TIMEOUT)
        return subprocess.CompletedProcess(command, process.returncode, output, errors)

    def run(self, command, **options):
        """Runs a shell command that must succeed, and returns its output."""
        done = self.attempt(command, **options)
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout


# ---- the supervisor ------------------------------------------------------------------------------


def cgroup_mounts():
    """Returns (path, type, options) for each hierarchy."""
    mounts = (line.split()[1:4] for line in pathlib.Path("/proc/mounts").read_text().splitlines())
    return [(pathlib.Path(path), kind, options) for path, kind, options in mounts if kind.startswith("cgroup")]


def parent_cgroups():
    """Returns the cgroup in each hierarchy that gets the node's as a child.

    With cgroup v1, it is the caller's, whose limits then include the pods. With v2, it is the root, because no other cgroup
    can both contain processes and delegate controllers.
    """
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    parents = []
    for path, kind, options in cgroup_mounts():
        found = [cgroup for names, cgroup in own.items() if set(names.split(",")) <= set(options.split(","))]
        parents.append(path / found[0].lstrip("/") if kind == "cgroup" else path)
    return parents


def remove_cgroup(cgroup):
    """Returns False while a process is still exiting."""
    with contextlib.suppress(OSError):
        for folder, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(folder)
    return not cgroup.exists()


def supervise():
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)
    cgroups = [parent / f"pgcursus-node-{os.getpid()}" for parent in parent_cgroups()]

    def enter_cgroups():
        harness.die_with_parent()
        for cgroup in cgroups:
            (cgroup / "cgroup.procs").write_text("0")

    with contextlib.ExitStack() as cleanup:
        for cgroup in cgroups:
            cleanup.callback(wait_until, lambda cgroup=cgroup: remove_cgroup(cgroup), TIMEOUT, 0.1, f"{cgroup} to end")
            cgroup.mkdir()
            if (cgroup / "cpuset.cpu_exclusive").exists():  # v1
                for name in "cpuset.cpus", "cpuset.mems":
                    (cgroup / name).write_text((cgroup.parent / name).read_text())
        namespaces = "--net", "--mount", "--pid", "--ipc", "--uts", "--cgroup"
        command = ["unshare", *namespaces, "--kill-child", "--mount-proc", sys.executable, __file__, "initialize"]
        unshare = subprocess.Popen(command, stdin=subprocess.DEVNULL, preexec_fn=enter_cgroups)
        cleanup.callback(unshare.wait)
        cleanup.callback(unshare.kill)
        children = pathlib.Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children")
        pathlib.Path("pid").write_text(wait_until(children.read_text).strip())
        while not select.select([sys.stdin], [], [], 1)[0]:
            assert unshare.poll() is None, "the node has exited"


# ---- the node's PID 1 ----------------------------------------------------------------------------


def shell(command):
    subprocess.run(["sh", "-ec", command], check=True)


def isolate():
    """Replaces the directories and settings that the servers change, and creates the network."""
    shell("hostname node; mount --make-rshared /; mount -t tmpfs tmpfs /run")
    resolver = pathlib.Path("/etc/resolv.conf").resolve()
    if resolver.is_relative_to("/run"):  # systemd-resolved
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.touch()
    shell(f"mount --bind lib /var/lib; mount --bind log /var/log; mount --bind resolv.conf {resolver}")
    for path, kind, options in cgroup_mounts():  # mounted again, a hierarchy has the node's cgroup as its root
        shell(f"umount --lazy {path}; mount -t {kind} -o {options} cgroup {path}")
    if (CGROUPS / "cgroup.controllers").exists():  # v2: the kubelet delegates the root's controllers
        shell(f"cd {CGROUPS}; mkdir init; for pid in $(cat cgroup.procs); do echo $pid >init/cgroup.procs || :; done")
    for name, value in KUBELET_SYSCTLS.items():
        if os.path.exists(f"/proc/sys/{name}"):
            shell(f"file=$(mktemp -p /run); echo {value} >$file; mount --bind $file /proc/sys/{name}")
    # The addresses of Services need a default route. It ends in a bridge without ports.
    shell(f"ip link set lo up; ip link add eth0 up type bridge; ip address add {ADDRESS}/24 dev eth0")
    shell("ip route add default via 10.99.0.254; echo 1 >/proc/sys/net/ipv4/ip_forward")
    for address in set(json.loads(pathlib.Path("hosts.json").read_text()).values()):
        shell(f"ip address add {address}/32 dev eth0")


def initialize():
    assert os.getpid() == 1, "not in the node's namespaces"
    isolate()

    def start(command, name=None):
        shell(f"{command} >log/{name or command.split()[0]}.log 2>&1 &")

    start("containerd --config=containerd.toml")
    start("etcd --data-dir=/run/etcd")
    start(
        f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={ADDRESS} --token-auth-file=tokens.csv"
        " --service-cluster-ip-range=10.96.0.0/16 --tls-cert-file=ca-api.pem --tls-private-key-file=ca-api.key"
        " --service-account-key-file=ca-api.key --service-account-signing-key-file=ca-api.key"
        " --service-account-issuer=https://kubernetes.default.svc --kubelet-preferred-address-types=InternalIP"
    )
    shell("until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 1; done")
    controller = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
    start(f"kube-controller-manager {controller} --root-ca-file=ca.pem --service-account-private-key-file=ca-api.key")
    start(f"kube-scheduler {controller}")
    start(f"kubelet --kubeconfig=$KUBECONFIG --config=kubelet.json --node-ip={ADDRESS}")
    # The zeros keep kube-proxy from changing the limits of conntrack, which have no namespace.
    start(
        f"kube-proxy --kubeconfig=kubeconfig --proxy-mode=iptables --cluster-cidr={POD_NETWORK} --oom-score-adj=0"
        " --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0"
    )
    start(f"{sys.executable} {pathlib.Path(__file__).with_name('cluster_dns.py')} {ADDRESS}", "dns")
    pathlib.Path("started").touch()
    while True:
        os.wait()


if __name__ == "__main__":
    {"supervise": supervise, "initialize": initialize}[sys.argv[1]]()
