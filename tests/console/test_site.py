"""The documentation's web site, in a browser: its home page, its diagrams, and its own search."""

import functools
import http.server
import subprocess
import threading

import pytest
from selenium.webdriver.common.by import By

from harness import ROOT, wait_until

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
}
PAGES_WITH_DIAGRAMS = "concepts", "guides/sql", "guides/queues", "operations/high-availability"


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
    browser.driver.get(f"{site}?q={words}")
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
def test_a_diagram_is_drawn(browser, site, page):
    """The theme replaces the source with a `div` only if Mermaid can draw it."""
    browser.driver.get(f"{site}{page}/")
    diagrams = wait_until(lambda: browser.driver.find_elements(By.CSS_SELECTOR, "div.mermaid"), what="the diagram")
    assert diagrams[0].size["height"] > 50
