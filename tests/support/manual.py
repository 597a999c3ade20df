"""Extracts the examples of the manual, and runs them as a reader would."""

import os
import re
import subprocess

import compiler
from harness import BUILD, ROOT, SANITIZED, make, sql, wait_until

DOCS = ROOT / "docs"


def indented(page, heading):
    """The lines of the indented examples in one section."""
    section = (ROOT / page).read_text().partition(f"# {heading}\n")[2].partition("\n## ")[0]
    return [line[4:] for line in section.splitlines() if line.startswith("    ")]


def sql_statements(page, heading):
    """The statements of the fenced SQL examples in one section, without its subsections."""
    section = (ROOT / page).read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]
    code = "".join(re.findall(r"(?ms)^```sql\n(.*?)^```", section))
    return [statement.strip() for statement in code.split(";\n")[:-1]]


class Checkout:
    """A reader's environment: a source directory, a running broker and an installed libpgcursus."""

    # The shell command that runs a code block of each language.
    entered = {"sh": "{}", "python": "python3 - <<'END'\n{}END"}

    def __init__(self, directory, cluster, broker):
        self.directory, self.broker, self.dsn = directory, broker, cluster.dsn
        (directory / ".run").mkdir(parents=True)
        links = {
            "build": BUILD,
            "examples": ROOT / "examples",
            "tools": ROOT / "tools",
            ".run/postgres": cluster.directory,
        }
        for name, target in links.items():
            (directory / name).symlink_to(target)
        installed = directory / "installed"
        make("install", PREFIX=installed)
        environment = os.environ | {
            "PKG_CONFIG_PATH": str(installed / "lib/pkgconfig"),
            "LD_LIBRARY_PATH": str(installed / "lib"),
            "PGCURSUS_BROKER": broker.listen,
            "PSQLRC": "/dev/null",
        }
        self.shell = subprocess.Popen(
            ["bash"], cwd=directory, env=environment, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        sanitizers = "-fsanitize=address,undefined" if SANITIZED else ""
        self.enter("sh", f'cc() {{ command {compiler.command()} {sanitizers} "$@"; }}\n')

    def enter(self, language, code):
        """Runs a code block and returns its output, after waiting for the outbox to empty and open transactions to
        end.
        """
        wait_until(
            lambda: sql(
                self.dsn,
                """SELECT FROM pgcursus_internal.outbox_records
                                             UNION ALL
                                            SELECT FROM pg_stat_activity
                                             WHERE datname = current_database() AND state LIKE 'idle in transaction%'""",
            )
            == [],
            what="an empty outbox and no open transaction",
        )
        code = code.replace("127.0.0.1:9080", self.broker.http)
        code = code.replace("127.0.0.1:9000", self.broker.listen).replace(
            '"9000"', f'"{self.broker.listen.split(":")[1]}"'
        )
        self.shell.stdin.write(self.entered[language].format(code) + "\necho =done=\n")
        self.shell.stdin.flush()
        return "".join(iter(self.shell.stdout.readline, "=done=\n"))
