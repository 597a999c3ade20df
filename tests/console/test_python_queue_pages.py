"""Resetting and deleting a queue whose workers use the Python package, and are therefore not members."""

import contextlib
import pathlib
from collections.abc import Callable, Iterator

import pytest

from browser import Browser
from harness import ROOT, Broker, sql, wait_until
from python_project import Project

pytestmark = pytest.mark.slow

TASKS = """
import os
import time

import pgcursus

mails = pgcursus.Queue("mails")

@mails.task()
def send(to, waits=False):
    with open("notes", "a") as file:
        print(to, file=file)
    while waits and not os.path.exists("go"):
        time.sleep(0.05)
"""


@pytest.fixture
def site(start_broker: Callable[..., Broker], database: str) -> Broker:
    return start_broker(database)


@pytest.fixture
def project(site: Broker, tmp_path: pathlib.Path) -> Iterator[Project]:
    """Its worker has completed the job "done"."""
    with contextlib.closing(Project(tmp_path).connect_to(site.dsn)) as project:
        project.environment["PYTHONPATH"] = str(ROOT / "client/python")
        project.append("tasks.py", TASKS)
        project.run("-m", "pgcursus", "setup", "tasks")
        project.start("-m", "pgcursus", "worker", "tasks")
        project.wait_for(project.publish("tasks.send", queue="mails", to="done"), "completed", "mails")
        yield project
        project.append("go", "")


def test_a_reset_counts_the_running_jobs_and_needs_a_confirmation(
    browser: Browser, site: Broker, project: Project
) -> None:
    job = project.publish("tasks.send", queue="mails", to="long", waits=True)
    project.notes(2)
    browser.open(site, "groups/mails")
    browser.open_dialog("Reset offsets")
    browser.click("latest offset")
    browser.see("up to 1 job skipped, including 1 running")
    browser.click("specific offset")
    browser.fill("Offset", "1")  # the current one
    browser.see("up to 1 job replayed, including 1 running")
    browser.click("earliest offset")
    browser.see("up to 2 jobs replayed, including 1 running")
    assert browser.texts("dialog button:disabled") == ["Reset 1 partition"]
    browser.check_page("reset-running")
    browser.click("The queue has 1 running job")
    browser.click("Reset 1 partition")
    browser.see("have been reset")
    project.append("go", "")
    project.wait_for(job, "completed", "mails")
    assert sorted(project.notes(4)) == ["done", "done", "long", "long"]


def test_a_deleted_queue_starts_again_as_the_dialog_says_and_repeats_no_job(
    browser: Browser, site: Broker, project: Project
) -> None:
    browser.open(site, "groups/mails")
    browser.open_dialog("Delete")
    browser.see("Workers that use Python, SQL or the REST API then fail", 'run "python -m pgcursus setup"')
    browser.click("Delete it anyway")
    browser.click("Delete queue")
    browser.see("Deleted queue mails")
    job = project.publish("tasks.send", queue="mails", to="later")
    wait_until(lambda: "cannot continue" in project.log(), what="the worker's error")
    assert "run setup" in project.log()
    assert 'started the deleted group "mails" again' in project.run("-m", "pgcursus", "setup", "tasks")
    project.wait_for(job, "completed", "mails")
    assert sql(site.dsn, "SELECT sum(lag) FROM pgcursus.group_lag") == [["0"]]
    assert project.notes() == ["done", "later"]


def test_both_tabs_of_a_queue_count_its_python_workers(browser: Browser, site: Broker, project: Project) -> None:
    project.start("-m", "pgcursus", "worker", "tasks")
    browser.open(site, "queues/mails")
    browser.see("2 Python workers are connected")
    browser.click("Offsets")
    browser.see("Workers\n2")
    assert sql(site.dsn, "SELECT count(*) FROM pgcursus.members") == [["0"]]
