"""The console's pages show the data of `make demo`. `make pictures` saves them as the documentation's screenshots."""

import os
import pathlib
import re
import subprocess
import time

import pytest

from fleet import Fleet
from harness import ROOT, die_with_parent

pytestmark = pytest.mark.slow

FOLDER = os.environ.get("CONSOLE_PICTURES")
CHART_SECONDS = 120  # of traffic before the first screenshot

# The name in docs/pictures/console-NAME.png, the page, the buttons to click, and a text that must then appear.
PICTURES = [
    ("overview", "", [], "shop-analytics"),
    ("records", "records?topic=shop.payments", ["Record "], '"amount_cents"'),
]


@pytest.fixture(scope="module")
def shop(cluster, scratch):
    """A broker with the demo running."""
    fleet = Fleet(scratch)
    try:
        broker = fleet.start(cluster.create_database(), broker_id="broker-1")
        command = [ROOT / "tools/demo", "--broker", broker.listen, "--http", broker.http, "--database", broker.dsn]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent) as demo:
            try:
                assert "The shop is open" in demo.stdout.readline()
                yield broker
            finally:
                demo.terminate()
    finally:
        fleet.stop()


@pytest.fixture(scope="module", autouse=True)
def full_charts(chromium, shop):
    if FOLDER:
        chromium.open(shop)  # the broker takes more samples while a page is open
        time.sleep(CHART_SECONDS)


@pytest.mark.parametrize("name, page, buttons, text", PICTURES, ids=[picture[0] for picture in PICTURES])
def test_the_demo_fills_the_page(browser, shop, name, page, buttons, text):
    browser.open(shop, page)
    for button in buttons:
        browser.click(button)
    browser.see(text)
    if FOLDER:
        browser.driver.save_screenshot(str(pathlib.Path(FOLDER) / f"console-{name}.png"))
    assert browser.logged_errors() == []


def test_the_documentation_shows_exactly_these_pictures():
    shown = re.findall(r"pictures/console-(\w+)\.png", (ROOT / "docs/operations/monitoring.md").read_text())
    assert sorted(shown) == sorted(picture[0] for picture in PICTURES)
