"""The jobs of examples/django in Django's admin. e2e/python/frameworks/admin_cases.py tests the permissions."""

import os
import socket

import pytest
from selenium.webdriver.common.keys import Keys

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
    """Returns the URL."""
    shop.environment["DJANGO_SETTINGS_MODULE"] = "admin_settings"
    shop.run("manage.py", "migrate")
    shop.environment["DJANGO_SUPERUSER_PASSWORD"] = "secret"
    shop.run("manage.py", "createsuperuser", "--noinput", "--username=ann", "--email=ann@example.com")
    port = free_port()
    shop.start("manage.py", "runserver", "--noreload", str(port))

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
    browser.see(f'discard the 2 dead jobs of task "{TASK}"')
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


def log_in(browser):
    browser.fill("Username", "ann")
    browser.fill("Password", "secret\n")


@pytest.fixture
def jobs_url(shop, browser):
    """The list of the queue's jobs, for a user who has logged in."""
    url = start_admin(shop)
    browser.driver.get(url)
    log_in(browser)
    browser.see("Background jobs".upper())
    return f"{url}pgcursus/queue/default/"


def add_dead_jobs(shop, count, task=TASK):
    """Returns the last ID."""
    last = shop.publish(task, 404, count=count)
    take = "pgcursus.take('default', 'default', 1000)"
    sql(
        shop.dsn,
        f"CALL pgcursus.drain_outbox(); SELECT count(pgcursus.reject(receipt, repeat('failed ', 9))) FROM {take}",
    )
    return last


def count_jobs(shop, state):
    column = "dead_letters" if state == "dead" else state
    return int(sql(shop.dsn, f"SELECT {column} FROM pgcursus.queue_backlogs")[0][0])


def tick(browser, job):
    box = wait_until(lambda: browser.driver.find_elements("css selector", f'[aria-label="Select job {job}"]'))[0]
    box.click()
    return box


def test_an_action_on_all_jobs_changes_only_those_that_it_has_counted(shop, browser, jobs_url):
    add_dead_jobs(shop, 5)
    for action, participle, count, later in ("Discard", "Discarded", 5, 3), ("Retry", "Retried", 3, 2):
        browser.driver.get(f"{jobs_url}?task={TASK}")
        browser.click(f"{action} all of this task")
        browser.see(f"the {count} dead jobs")
        add_dead_jobs(shop, later)
        browser.click(f"Yes, {action.lower()}")
        browser.see(f"{participle} {count} jobs.")
        assert count_jobs(shop, "dead") == later

    shop.publish(TASK, 1, count=1196)
    browser.click("Waiting")
    browser.see("1,199 waiting jobs")
    browser.click("Cancel all")
    browser.see("the 1,199 waiting jobs")
    shop.publish(TASK, 1)
    browser.click("Yes, cancel")
    browser.see("Cancelled 1,199 jobs.")
    assert count_jobs(shop, "waiting") == 1


def test_an_operator_finds_the_jobs_of_a_key_and_reads_why_one_has_failed(shop, browser, jobs_url):
    take = "FROM pgcursus.take('default', 'default')"
    publish = f"SELECT pgcursus.publish('default', '<b>ann</b>', '{{}}', event_type => '{TASK}')"
    [[job]] = sql(shop.dsn, publish)
    sql(shop.dsn, "CALL pgcursus.drain_outbox()")
    sql(shop.dsn, f"SELECT pgcursus.retry(receipt, '0', E'OSError: down\\n  in <i>connect</i>', 5) {take}")
    sql(shop.dsn, f"""SELECT pgcursus.acknowledge(receipt, result => '{{"sent": "<u>1</u>"}}') {take}; {publish}""")
    browser.driver.get(jobs_url)
    browser.fill("Key", "<b>ann</b>\n")
    browser.see("waiting", "OSError: down", "completed")
    check_layout(browser, "key")
    browser.click(job)
    browser.see('{"sent": "<u>1</u>"}', "Jobs of this key")
    browser.driver.find_element("css selector", "#content summary").click()
    browser.see("in <i>connect</i>")
    check_layout(browser, "attempts")


def test_a_queue_is_paused_and_resumed(shop, browser, jobs_url):
    paused = "SELECT paused FROM pgcursus.queue_configs"
    browser.driver.get(f"{jobs_url}?state=waiting")
    browser.click("Pause the queue")
    browser.see("Paused queue default.", "The queue is paused", "Waiting jobs")
    assert sql(shop.dsn, paused) == [["t"]]
    browser.click("Resume the queue")
    browser.see("Resumed queue default.")
    assert sql(shop.dsn, paused) == [["f"]]

    sql(shop.dsn, "SELECT pgcursus.configure_queue('default', paused => true)")
    browser.click("Pause the queue")
    browser.see("Queue default was already paused.")
    browser.click("History of actions")
    browser.see("Resumed queue default.")
    assert browser.text().count("Paused queue default.") == 1


def test_arguments_are_readable_in_any_script(shop, browser, jobs_url):
    name, sentence = "Jürgen Müller 東京 🎉", "Съешь же ещё этих мягких французских булок, да выпей чаю"
    job = shop.publish(TASK, customer=name, path="C:\\u00fc", note=sentence)
    browser.driver.get(f"{jobs_url}?state=waiting")
    browser.see(name, "Съешь же")
    assert "\\u04" not in browser.text()
    browser.click(job)
    browser.see(sentence, r"C:\\u00fc")
    assert (
        "\\u00fcrgen"
        in sql(shop.dsn, f"SELECT pgcursus.text_of(payload) FROM pgcursus.describe_job('default', 'default', {job})")[
            0
        ][0]
    )


def test_the_end_of_a_delay_is_not_called_the_time_of_enqueueing(shop, browser, jobs_url):
    [[job]] = sql(shop.dsn, "SELECT pgcursus.publish('default', payload => '{}', deliver_at => now() + '10 min')")
    browser.driver.get(f"{jobs_url}job/?id={job}")
    browser.see("Enqueued at")
    sql(shop.dsn, "UPDATE pgcursus_internal.delayed_records SET deliver_at = now()")
    shop.wait_for(job, "waiting")
    for page in f"job/?id={job}", "?state=waiting":
        browser.driver.get(jobs_url + page)
        assert "enqueued or due at" in browser.text().lower() and "enqueued at" not in browser.text().lower()


def test_an_action_after_the_session_has_expired_returns_to_its_list(shop, browser, jobs_url):
    job = add_dead_jobs(shop, 1)
    browser.driver.get(f"{jobs_url}?task={TASK}")
    tick(browser, job)
    sql(shop.dsn, "DELETE FROM django_session")
    browser.click("Retry selected")
    log_in(browser)
    browser.see("Nothing was changed", "Retry all of this task")
    assert count_jobs(shop, "dead") == 1


def test_cancelling_a_cancelled_job_reports_no_change(shop, browser, jobs_url):
    job = shop.publish(TASK, 1)
    browser.driver.get(f"{jobs_url}job/?id={job}")
    browser.click("Cancel job")
    browser.see("Are you sure?")
    sql(shop.dsn, f"SELECT pgcursus.cancel_job('default', 'default', {job})")
    browser.click("Yes, cancel")
    browser.see("Cancelled 0 jobs.")
    assert sql(shop.dsn, "SELECT count(*) FROM django_admin_log") == [["0"]]


def test_the_task_filter_ignores_spaces_and_asks_for_the_full_name(shop, browser, jobs_url):
    add_dead_jobs(shop, 2)
    browser.driver.get(jobs_url)
    browser.fill("Task", "send_welcome\n")
    browser.see("needs the full name")
    browser.fill("Task", f" {TASK} \n")
    browser.see("2 dead jobs")
    assert len(browser.texts("#content tbody tr")) == count_jobs(shop, "dead")


def test_a_page_is_selected_at_once_and_an_action_returns_to_it(shop, browser, jobs_url):
    add_dead_jobs(shop, 203)
    browser.driver.get(jobs_url)
    browser.click("Next page")
    browser.see("First page")
    second_page = browser.driver.current_url
    browser.run("addEventListener('submit', (event) => { event.preventDefault(); window.wasSubmitted = true })")
    tick(browser, browser.texts("#content tbody th")[0]).send_keys(Keys.ENTER)
    assert not browser.run("return window.wasSubmitted")

    browser.driver.refresh()
    browser.click("Select all jobs on this page")
    browser.click("Retry selected")
    browser.see("Retried 100 jobs.")
    assert browser.driver.current_url == second_page
    assert (count_jobs(shop, "dead"), len(browser.texts("#content tbody tr"))) == (103, 3)


def test_no_column_is_out_of_view(shop, browser, jobs_url):
    job = add_dead_jobs(shop, 1, task="shop." + "a_long_name_" * 9)
    cells = (
        "[...document.querySelectorAll('#content tbody :is(td, th)')].map((cell) => cell.getBoundingClientRect().right)"
    )
    for page in "../", "", f"job/?id={job}":
        browser.driver.get(jobs_url + page)
        for width in 1280, 360:
            browser.resize(width, 700)
            assert browser.run(f"return Math.max(...{cells})") <= width, (page, width)
        last_crumb = "document.querySelector('.breadcrumbs li:last-child')"
        assert browser.run(f"return getComputedStyle({last_crumb}, '::after').content") == "none"
    assert browser.run("return [...document.querySelectorAll('#content pre')].pop().offsetWidth") > 280
