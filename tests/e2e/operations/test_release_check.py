"""The bookkeeping of tools/release-check, in a repository whose Makefile only notes its targets."""

import shutil
import subprocess

import pytest

from harness import ROOT

MAKEFILE = """
analyze lint site:
\t@echo $@ >>.run/targets; test ! -e .run/fail-$@
"""


@pytest.mark.slow
def test_a_step_is_repeated_only_after_a_failure_or_a_change_of_its_code(tmp_path):
    def commit(path, text="changed"):
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(text)
        script = "git init -q && git add -A && git -c user.name=t -c user.email=t@localhost commit -qm change"
        subprocess.run(script, shell=True, cwd=tmp_path, check=True)

    def check(*arguments):
        return subprocess.run([tmp_path / "tools/release-check", *arguments], capture_output=True, text=True)

    def states():
        return [line.split()[1] for line in check("--list", "lint", "analyze").stdout.splitlines()]

    for path in "tools/release-check", "docs/testing.md", ".gitignore":
        (tmp_path / path).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / path, tmp_path / path)
    commit("Makefile", MAKEFILE)
    assert check("lint", "analyze").returncode == 0 and states() == ["passed", "passed"]
    commit("docs/testing.md", (tmp_path / "docs/testing.md").read_text())
    shutil.rmtree(tmp_path / ".run/release-check")  # as in another clone
    assert states() == ["passed", "passed"]
    commit("broker/README.md")
    commit("sql/function.sql")
    assert states() == ["stale", "passed"]

    (tmp_path / ".run/targets").unlink()
    assert check().returncode == 1  # the Makefile lacks the other targets
    assert (tmp_path / ".run/targets").read_text().split() == ["lint", "site"]
    (tmp_path / ".run/fail-analyze").touch()
    assert check("analyze").returncode == 1 and states() == ["passed", "failed"]
    head = subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD"], cwd=tmp_path, text=True).strip()
    assert f"| `analyze` | `{head}` | **failed** |" in (tmp_path / "docs/testing.md").read_text()

    (tmp_path / "docs/pictures").mkdir()
    (tmp_path / "docs/pictures/soak-volume.svg").write_text("a step has drawn it")
    assert check("lint").returncode == 0
    (tmp_path / "sql/function.sql").write_text("not committed")
    assert "sql/function.sql" in check("lint").stderr
