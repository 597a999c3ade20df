"""The bookkeeping of tools/release-check, in a repository whose Makefile only notes its targets."""

import os
import pathlib
import runpy
import shutil
import subprocess
import sys
import tempfile

import pytest

from harness import BUILD, ROOT

pytestmark = pytest.mark.gate

MAKEFILE = """
lint site test test-full test-platforms:
\t@echo $@ $(TESTS) >>.run/targets; cat .run/output-$@ || true; ! cat .run/fail-$@
"""
STEPS = "lint", "postgres-15", "faults", "kubernetes"


@pytest.mark.slow
def test_a_step_is_repeated_only_after_a_failure_or_a_change_of_its_subject(tmp_path):
    def commit(path, text="changed"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
        script = "git init -q && git add -A && git -c user.name=t -c user.email=t@localhost commit -qm change"
        subprocess.run(script, shell=True, cwd=tmp_path, check=True)

    def check(*arguments):
        return subprocess.run([tmp_path / "tools/release-check", *arguments], capture_output=True, text=True)

    def steps_in(state):
        return [line.split()[0] for line in check("--list", *STEPS).stdout.splitlines() if line.endswith(state)]

    for path in "tools/release-check", "docs/internals/releasing.md", ".gitignore":
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, tmp_path / path)
    commit("tools/conda-environment", "#!/bin/sh\n")
    (tmp_path / "tools/conda-environment").chmod(0o755)
    commit("Makefile", MAKEFILE)
    assert check(*STEPS).returncode == 0
    commit("docs/internals/releasing.md", (tmp_path / "docs/internals/releasing.md").read_text())
    shutil.rmtree(tmp_path / ".run/release-check")  # as in another clone
    assert steps_in("passed") == list(STEPS)

    for path, stale in {
        "broker/README.md": ["lint"],
        "client/cli/main.c": ["lint", "postgres-15"],
        "sql/function.sql": ["lint", "postgres-15", "faults"],
        "deploy/helm/values.yaml": ["lint", "kubernetes"],
        "VERSION": list(STEPS),
    }.items():
        commit(path)
        assert steps_in("stale") == stale, path
        assert check(*stale).returncode == 0

    assert check().returncode == 1  # the Makefile lacks the other targets
    (tmp_path / ".run/targets").unlink()
    assert check().returncode == 1
    assert not (tmp_path / ".run/targets").exists(), "the steps that have passed are not repeated"

    (tmp_path / ".run/fail-test-full").write_text("    tests/run 'tests/a.py::test_b[c d]'\n7 passed, 1 failed\n")
    assert check("faults").returncode == 1 and steps_in("failed") == ["faults"]
    head = subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD"], cwd=tmp_path, text=True).strip()
    assert (
        f"| `faults` | `{head}` | 0 | **failed** 7 passed, 1 failed |"
        in (tmp_path / "docs/internals/releasing.md").read_text()
    )
    assert (tmp_path / ".run/release-check/history").read_text().endswith(f"faults: failed at {head} after 0 min\n")
    (tmp_path / ".run/fail-test-full").unlink()
    for expected in "tests/a.py::test_b", "fault-transactions":  # the failed test, and then the whole step
        assert check("faults").returncode == 0
        assert (tmp_path / ".run/targets").read_text().split()[-1] == expected

    (tmp_path / ".run/output-test-full").write_text("1 skipped: the Patroni cluster\n7 passed, 0 failed\n")
    assert check("faults").returncode == 1, "a step that has skipped a part has not passed"

    (tmp_path / "sql/function.sql").write_text("not committed")
    assert "sql/function.sql" in check("lint").stderr


def test_a_file_that_has_timed_out_is_repeated_as_a_whole():
    """Its later tests have not run, so repeating only the interrupted one would let the step pass without them."""
    program = "import jobs, pathlib, sys; print(*dict(jobs.PytestFile(pathlib.Path(sys.argv[1])).run().failures))"
    with tempfile.TemporaryDirectory(dir=BUILD) as folder:
        path = pathlib.Path(folder) / "test_hanging.py"
        path.write_text("import signal\ndef test_hangs(): signal.raise_signal(signal.SIGALRM)\n")
        environment = os.environ | {"PYTHONPATH": str(ROOT / "tests/support"), "TMPDIR": folder}
        output = subprocess.check_output([sys.executable, "-Bc", program, path], cwd=ROOT, env=environment, text=True)
    assert str(path.relative_to(ROOT)) in output.splitlines()[-1].split()


def test_every_subject_exists_and_every_long_suite_has_a_step():
    steps = runpy.run_path(str(ROOT / "tools/release-check"))["STEPS"]
    for pattern in {pattern for step in steps for pattern in step.subject if not pattern.startswith((":!", "."))}:
        assert list(ROOT.glob(pattern)), pattern
    words = " ".join(step.command for step in steps).replace("'", " ").split()
    [suites] = [
        line.split()[2:] for line in (ROOT / "Makefile").read_text().splitlines() if line.startswith("FULL_SUITES")
    ]
    assert set(suites) <= set(words)
    for path in (ROOT / "tests/platforms").glob("test_*.py"):
        assert f"TESTS={path.relative_to(ROOT)}" in words
