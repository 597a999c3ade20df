"""The documentation's web site, in a browser: its home page, its diagrams, and its own search."""

import functools
import http.server
import re
import subprocess
import threading
import urllib.parse

import pytest
from selenium.webdriver.common.by import By

from harness import ROOT, sql, wait_until

pytestmark = pytest.mark.slow

# What users search for, in their words, and the page that has the answer.
SEARCHES = {
    "change retention": "guides/topics",
    "delete old messages": "guides/topics",
    "delete a record GDPR": "guides/topics",
    "erase customer data": "guides/topics",
    "add partitions": "guides/topics",
    "reset consumer offset": "guides/topics",
    "consumer lag": "guides/topics",
    "rebalance": "guides/topics",
    "exactly once": "guides/transactions",
    "migrate from kafka": "guides/migrating-from-kafka",
    "query topic with SQL": "guides/sql",
    "transactional outbox": "guides/sql",
    "retry failed job": "guides/queues",
    "bulk retry": "guides/queues",
    "limit job concurrency": "guides/queues",
    "send message later": "guides/queues",
    "cron job": "guides/queues",
    "unique job": "guides/queues",
    "replay from timestamp": "guides/topics",
    "slow consumer": "guides/topics",
    "add topic to consumer group": "guides/topics",
    "find message by key": "guides/sql",
    "count messages per hour": "guides/sql",
    "test in CI": "guides/frameworks",
    "copy topic to test environment": "guides/command-line",
    "give team access to a topic": "operations/security",
    "django background task": "guides/python",
    "too many connections": "operations/sizing",
    "message too large": "operations/sizing",
    "upgrade to new version": "operations/upgrades",
    "restore backup": "operations/backup",
    "read replica": "operations/high-availability",
    "enable TLS": "operations/security",
    "create user password": "operations/security",
    "permission denied for schema pgcursus": "operations/security",
    "disk full": "operations/disk-space",
    # A common word, another form of a word, "message" for "record", and a word that is not yet complete.
    "run on RDS": "operations/installing",
    "deleting topics": "guides/topics",
    "are messages ordered": "concepts",
    "kuberne": "operations/installing",
    # Questions and punctuation.
    "How do I use it with Django?": "guides/python",
    "How do I retry a failed job?": "guides/queues",
    "How do I run a task every night?": "guides/queues",
    "How do I run it in Docker?": "operations/installing",
    "How long are messages kept?": "guides/topics",
    "How do I set a password?": "operations/security",
    "Why is my job not running?": "operations/runbook",
    "Can I use it on Amazon RDS?": "operations/installing",
    "How do I back up my data?": "operations/backup",
    "How do I connect a Kafka client?": "guides/kafka",
    "Why doesn't my consumer receive anything?": "operations/runbook",
    "What's a dead letter?": "guides/queues",
    "Django?": "guides/python",
    "docker": "operations/installing",
    "--listen": "operations/installing",
}
PAGES_WITH_DIAGRAMS = [
    str(path.relative_to(ROOT / "docs").with_suffix(""))
    for path in sorted((ROOT / "docs").rglob("*.md"))
    if "```mermaid" in path.read_text()
]
# For each diagram: its scale, and the brightness of its arrows and of the texts of its messages, from 0 to 255.
MEASURE_DIAGRAMS = """
const brightness = (colour) => colour.match(/[\\d.]+/g).slice(0, 3).reduce((sum, part) => sum + part / 3, 0);
const all = (picture, selector, property) =>
  [...picture.querySelectorAll(selector)].map((node) => brightness(getComputedStyle(node)[property]));
return [...document.querySelectorAll('.diagram > svg')].map((picture) => ({
  scale: picture.getBoundingClientRect().width / picture.viewBox.baseVal.width,
  lines: [...all(picture, '.edgePaths path:not(.marker), .messageLine0, .messageLine1', 'stroke'),
          ...all(picture, '.messageText', 'fill')],
}));
"""


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def site():
    """The URL of the site."""
    subprocess.run(["make", "--silent", "site"], cwd=ROOT, check=True)
    handler = functools.partial(QuietHandler, directory=ROOT / "build/site")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@pytest.mark.parametrize("words", SEARCHES)
def test_the_search_has_the_right_page_among_its_first_two(browser, site, words):
    browser.driver.get(f"{site}?q={urllib.parse.quote(words)}")
    first_link_of_each_page = ".md-search-result__item > a:first-child"
    links = wait_until(lambda: browser.driver.find_elements(By.CSS_SELECTOR, first_link_of_each_page), what="results")
    pages = [link.get_attribute("href").removeprefix(site).split("/?")[0] for link in links]
    assert SEARCHES[words] in pages[:2], pages


def test_the_home_page_has_the_introduction_and_example_of_the_readme(browser, site):
    browser.driver.get(site)
    article = browser.driver.find_element(By.TAG_NAME, "article")
    for text in "for teams that already run PostgreSQL", "SELECT pgcursus.publish('sales'", "Quickstart":
        assert text in article.text


def test_a_picture_is_shown(browser, site):
    browser.driver.get(f"{site}operations/monitoring/")
    assert browser.driver.find_element(By.CSS_SELECTOR, "article img").get_property("naturalWidth") > 0


@pytest.mark.parametrize("page", PAGES_WITH_DIAGRAMS)
def test_a_diagram_is_readable_on_a_phone_in_both_palettes(browser, site, page):
    count = (ROOT / f"docs/{page}.md").read_text().count("```mermaid")

    def is_readable(is_dark):
        diagrams = browser.run(MEASURE_DIAGRAMS)
        return len(diagrams) == count and all(
            each["scale"] > 0.75 and {line > 128 for line in each["lines"]} == {is_dark} for each in diagrams
        )

    browser.resize(400, 800, "dark")
    browser.driver.get(f"{site}{page}/")
    wait_until(lambda: is_readable(True), what="light arrows")
    assert browser.run("return document.documentElement.scrollWidth") <= 400
    browser.resize(400, 800, "light")
    wait_until(lambda: is_readable(False), what="dark arrows")


def test_the_quickstart_begins_with_the_source_and_has_the_compose_route(browser, site):
    browser.driver.get(f"{site}quickstart/")
    blocks = browser.texts("article pre > code")
    assert blocks[0].startswith("git clone") and any(block.startswith("docker compose up") for block in blocks)


def test_copied_sql_runs_without_prompts_and_results(browser, site, database):
    browser.driver.get(f"{site}guides/sql/")
    browser.run("addEventListener('copy', () => (window.copied = document.activeElement.value), true)")
    blocks = browser.driver.find_elements(By.CSS_SELECTOR, "article pre")
    sessions = [block for block in blocks if block.text.startswith("=> ")]
    copies = []
    for block in sessions:
        browser.run("arguments[0].scrollIntoView({block: 'center'})", block)
        block.find_element(By.CSS_SELECTOR, "[data-clipboard-target]").click()
        copies.append(browser.copied())
    assert len(copies) > 10 and not re.search(r"(?m)^(=> |-+\+|\(\d+ rows?\))", "\n".join(copies))
    assert all(copy.endswith(";") for copy in copies)
    sql(database, copies[0])
    assert sql(database, "SELECT count(*) > 0 FROM pgcursus.topics") == [["t"]]
