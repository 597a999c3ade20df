"""Reads the parts of the machine's state that a platform test must leave unchanged."""

import contextlib
import pathlib
import re
import shutil
import subprocess

from kubernetes_node import cgroup_mounts, parent_cgroups

# The kernel changes these by itself.
VOLATILE_SYSCTLS = {"ns_last_pid", "perf_event_max_sample_rate", "tainted", "stat_refresh"}
NETWORK_COMMANDS = (
    "ip -brief address",
    "ip route show table all",
    "ip rule",
    "nft --stateless list ruleset",
    "iptables-legacy-save",
    "ip6tables-legacy-save",
)


def read():
    """Returns a set of lines: addresses, routes, firewall rules, sysctls, modules, cgroups and mounts."""
    state = set()
    for command in NETWORK_COMMANDS:
        program, *arguments = command.split()
        output = subprocess.run([shutil.which(program) or f"/usr/sbin/{program}", *arguments], capture_output=True)
        text = re.sub(r"(?m)^#.*|\[\d+:\d+\]|expires \d+sec", "", output.stdout.decode())  # times and counters
        state |= {f"{command}: {line}" for line in text.splitlines() if line}
    for path in pathlib.Path("/proc/sys").rglob("*"):
        if path.is_file() and path.stat().st_mode & 0o200 and path.name not in VOLATILE_SYSCTLS:
            with contextlib.suppress(OSError):  # it can only be written
                state.add(f"{path} = {path.read_text(errors='replace')}")
    state |= {f"module {path.parent.name}" for path in pathlib.Path("/sys/module").glob("*/initstate")}
    for parent in parent_cgroups() + [path for path, _, _ in cgroup_mounts()]:
        state |= {f"cgroup {path}" for path in parent.iterdir() if path.is_dir()}
    return state | {f"mount {line}" for line in pathlib.Path("/proc/mounts").read_text().splitlines()}
