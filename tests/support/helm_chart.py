"""The Helm chart, and the examples in its README."""

import re

import yaml

import harness

CHART = harness.ROOT / "deploy/helm/pgcursus"
README = (CHART / "README.md").read_text()
FENCED_BLOCK = re.compile(r"^```yaml\n(.*?)^```", re.MULTILINE | re.DOTALL)


def programs():
    """Installs helm, and returns its directory."""
    return harness.conda_programs("kubernetes-helm=4.2.0")


def readme_values():
    return [yaml.safe_load(block) for block in FENCED_BLOCK.findall(README)]


def readme_commands():
    """Returns the commands under each heading that has any."""
    commands = {}
    for line in FENCED_BLOCK.sub("", README).splitlines():
        if line.startswith("#"):
            heading = line.lstrip("# ")
        elif line.startswith("    "):
            commands.setdefault(heading, []).append(line.strip())
    return commands
