"""Helpers for the browser tests of the console's records page."""

import contextlib
import json
import subprocess
import urllib.parse

import kafka_wire
from credentials import set_user
from harness import sql, wait_until

LABELS = "return [...document.querySelectorAll('button.fold')].map((button) => button.ariaLabel)"


def produce(broker, topic, lines, *options):
    """Writes each line, which is a payload or KEY|PAYLOAD, with kcat."""
    command = ["kcat", "-b", broker.listen, "-P", "-t", topic, "-K", "|", *options]
    subprocess.run(command, input="".join(f"{line}\n" for line in lines).encode(), check=True)


def produce_batch(broker, topic, records, **header):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        assert client.produce_batch(topic, kafka_wire.encode_batch(records, **header))["error_code"] == 0


def orders(count):
    """Lines for produce(). The key, the name and the total follow from the number."""
    names = "Zoë Müller", "Ada", "Grace"
    payloads = ({"id": n, "customer": {"name": names[n % 3]}, "total": n % 500} for n in range(count))
    return [f"k{payload['id']}|{json.dumps(payload, ensure_ascii=False)}" for payload in payloads]


def open_records(browser, broker, topic, **search):
    browser.open(broker, "records?" + urllib.parse.urlencode({"topic": topic, **search}))


def listed(browser):
    """The partition and the offset of each row."""
    return [(int(words[4]), int(words[1])) for words in map(str.split, browser.run(LABELS))]


def offsets(browser):
    return [offset for _, offset in listed(browser)]


def see_offsets(browser, expected):
    with contextlib.suppress(AssertionError):
        wait_until(lambda: offsets(browser) == list(expected))
    assert offsets(browser) == list(expected), browser.text()[:1000]


def page_to_the_end(browser, direction="Older"):
    """Clicks "Older records" or "Newer records" until the list is complete, and returns its rows."""
    script = """const end = document.querySelector('.records .more')?.lastChild;
                if (end?.textContent === arguments[0] + ' records') end.click();
                return end?.localName === 'span'"""
    wait_until(lambda: browser.run(script, direction), what="the end of the list")
    return listed(browser)


def actions(browser):
    """The buttons beside the page's heading."""
    return browser.texts(".head .actions > *")


def see_actions(browser, *expected):
    with contextlib.suppress(AssertionError):
        wait_until(lambda: actions(browser) == list(expected))
    assert actions(browser) == list(expected)


def allow(dsn, user, **operations):
    """Creates a user with the password "secret" and only ACL entries: comma-separated operations, by topic."""
    set_user(dsn, user, "", "secret")
    calls = [
        f"SELECT pgcursus.add_acl_entry('topic', '{topic}', 'User:{user}', '{operation}');"
        for topic, names in operations.items()
        for operation in names.split(",")
    ]
    sql(dsn, "".join(calls))
