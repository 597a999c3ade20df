"""Hosts in network namespaces, and partitions between them. Needs root, iproute2 and nftables.

The calling process moves into a namespace of its own, with a bridge to the hosts, so nothing changes outside, and
everything disappears with the processes. Each host has a second address on an administrative subnet, which partitions
leave alone, so that the checker can still observe it.
"""

import contextlib
import ctypes
import os
import subprocess

from world import harness

CLONE_NEWNET = 0x40000000
SUBNET, ADMIN_SUBNET = "10.0.0", "10.0.1"
EVERY_HOST = f"{SUBNET}.0/24"
HUB = f"{SUBNET}.1"  # the address of the calling process and its children


def run(*command, text=None):
    subprocess.run(command, input=text, text=True, check=True)


def is_available():
    return subprocess.run(["unshare", "--net", "true"], capture_output=True).returncode == 0


def enter_hub():
    """Moves the calling thread, and the threads and processes that it starts from now on, into a new namespace."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "could not create a network namespace")
    run("ip", "link", "add", "hub", "type", "bridge")
    _set_up((), "hub", 1)


def _set_up(prefix, device, number):
    commands = [f"address add {subnet}.{number}/24 dev {device}" for subnet in (SUBNET, ADMIN_SUBNET)]
    run(*prefix, "ip", "-batch", "-", text="\n".join([*commands, "link set lo up", f"link set {device} up\n"]))


class Host:
    """A namespace that is attached to the hub. It has the attributes of patroni.Host."""

    listen_address = "0.0.0.0"

    def __init__(self, number):
        self.address, self.admin_address = f"{SUBNET}.{number}", f"{ADMIN_SUBNET}.{number}"
        self.holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"], preexec_fn=harness.die_with_parent)
        namespace = f"/proc/{self.holder.pid}/ns/net"
        harness.wait_until(lambda: os.readlink(namespace) != os.readlink("/proc/thread-self/ns/net"), what="unshare")
        self.prefix = ("nsenter", f"--net={namespace}")
        run("ip", "link", "add", f"host{number}", "type", "veth", "peer", "name", "eth0", "netns", str(self.holder.pid))
        run("ip", "link", "set", f"host{number}", "master", "hub", "up")
        _set_up(self.prefix, "eth0", number)

    def close(self):
        self.holder.kill()
        self.holder.wait()

    @contextlib.contextmanager
    def cut_off_from(self, *addresses):
        """Silently drops all packets between this host and these addresses."""
        peers = ", ".join(addresses)
        rules = f"""table ip partition {{
                      chain incoming {{ type filter hook input priority 0; ip saddr {{ {peers} }} drop; }}
                      chain outgoing {{ type filter hook output priority 0; ip daddr {{ {peers} }} drop; }}
                    }}"""
        run(*self.prefix, "nft", "-f", "-", text=rules)
        try:
            yield
        finally:
            run(*self.prefix, "nft", "flush", "ruleset")
