"""The jobs of examples/django in Django's admin. e2e/python/frameworks/admin_cases.py tests the permissions."""

import os
import re
import shlex
import socket

import pytest

from harness import ROOT, free_port, sql, wait_until
from python_project import Project

pytestmark = pytest.mark.slow

TASK = "shop.tasks.send_welcome"


@pytest.fixture
def shop(tmp_path, database):
    project = Project(tmp_path).copy_example("django").connect_to(database)
    project.environment["PYTHONPATH"] = str(ROOT / "client/python")
    project.append("settings.py", 'TASKS["default"]["OPTIONS"]["max_attempts"] = 1\n')
    yield project
    project.close()


def start_admin(shop):
    """Runs the commands of the guide, and returns the URL."""
    commands = re.findall(r"(?m)^    python (.* admin_settings)$", (ROOT / "docs/guides/python.md").read_text())
    migrate, create_user, serve = map(shlex.split, commands)
    shop.run(*migrate)
    shop.environment["DJANGO_SUPERUSER_PASSWORD"] = "secret"
    shop.run(*create_user, "--noinput", "--username=ann", "--email=ann@example.com")
    port = free_port()
    shop.start(*serve, "--noreload", str(port))

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    wait_until(is_listening)
    return f"http://127.0.0.1:{port}/admin/"


def check_layout(browser, name):
    """Browser.check_page() without axe-core, whose rules Django's own header and colours do not meet."""
    for width, theme in (400, "dark"), (1400, "light"):
        browser.resize(width, 700, theme)
        assert browser.run("return document.documentElement.scrollWidth") <= width
        if folder := os.environ.get("CONSOLE_REVIEW"):
            browser.driver.save_screenshot(f"{folder}/admin-{name}-{width}-{theme}.png")
    assert [error for error in browser.logged_errors() if "favicon" not in error] == []


def test_an_operator_finds_a_failed_job_and_retries_discards_and_cancels(shop, browser):
    url = start_admin(shop)
    first, second, third = [shop.publish(TASK, user_id) for user_id in (404, 405, 406)]
    # A job with an unknown task fails only once it is a day old.
    old_job = "'default', payload => '{}', event_type => 'shop.tasks.<b>removed</b>', created_at => now() - '2 days'::interval"
    [[other]] = sql(shop.dsn, f"SELECT pgcursus.publish({old_job})")
    log = shop.run("manage.py", "pgcursus_worker", "--until-empty")
    assert f"python manage.py pgcursus_queue retry default default {first}\n" in log
    waiting = shop.publish(TASK, 1)

    browser.driver.get(url)
    browser.fill("Username", "ann")
    browser.fill("Password", "secret\n")
    browser.click("Queues")
    browser.see("default\t0\t1\t0\t0\t4\t")
    check_layout(browser, "queues")
    browser.click("4")
    browser.see("Dead jobs", "<b>removed</b>", "DoesNotExist")
    check_layout(browser, "jobs")

    browser.fill("Job ID", f"{first}\n")
    browser.see("[404]", "user = User.objects.get(id=user_id)")
    check_layout(browser, "job")
    browser.click("Retry job")
    browser.see("Retried 1 job.")
    shop.wait_for(first, "waiting")

    browser.click(TASK)
    browser.click("Discard all of this task")
    browser.see(f'discard all dead jobs of task "{TASK}"')
    check_layout(browser, "confirm")
    browser.click("Yes, discard")
    browser.see("Discarded 2 jobs.", "There are no dead jobs of this task.")

    browser.click("Waiting")
    browser.see("Waiting jobs", "Cancel selected")
    browser.driver.find_element("css selector", f'[aria-label="Select job {waiting}"]').click()
    browser.click("Cancel selected")
    browser.click("Yes, cancel")
    browser.see("Cancelled 1 job.")
    browser.click("History of actions")
    browser.see("Retried 1 job.", "Discarded 2 jobs.", f"Selection: job {waiting}.")
    for job in second, third, waiting:
        shop.wait_for(job, "cancelled")
    shop.wait_for(other, "dead")
