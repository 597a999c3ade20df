"""The list of topics, and the pages of one topic."""

import subprocess

import tiering
from api_client import Api
from harness import sql, wait_until


def test_a_topic_shows_its_size_and_charts(browser, start_broker, database):
    broker = start_broker(database, log_retention_hours=48)
    api = Api(broker)
    api.post("/topics", dict(topic="orders", partitions=3))
    kcat = ["kcat", "-b", broker.listen]
    subprocess.run([*kcat, "-P", "-t", "orders", "-p", "0"], input=(b"x" * 1024 + b"\n") * 50, check=True)
    subprocess.run(
        [*kcat, "-G", "billing", "-X", "auto.offset.reset=earliest", "-qc", "20", "orders"],
        check=True,
        capture_output=True,
    )

    def has_points():
        api.request("PATCH", "/api/v1/topics/orders", {})  # a change makes the list collect new statistics
        api.get("/topics")
        return api.get("/topics/orders/history")["bytes"].count(51200) > 2

    wait_until(has_points, what="a history")
    browser.open(broker, "topics")
    browser.see("orders", "50 KiB", "2 days")
    browser.check_page("topics")
    browser.click("orders")
    browser.see("Records\n50", "Size\n50 KiB", "billing", "Retention\n2 days", "slowest group\n30")
    assert browser.run("return document.querySelectorAll('.plot .curve').length") == 3
    browser.check_page("topic")


def test_configs_show_their_source_and_can_be_set_and_reset(browser, start_broker, database):
    broker = start_broker(database, log_retention_hours=48)
    sql(database, """SELECT pgcursus.create_topic('prices', 1, '{"cleanup.policy": "compact"}')""")
    browser.open(broker, "topics/prices")
    browser.click("Configs")
    browser.see("compact\ttopic", "172800000 2 days\tbroker", "604800000 7 days\tdefault")
    browser.check_page("topic-configs")
    browser.click("Set retention.ms")
    browser.fill("Value", "soon\n")
    browser.see('"soon" for topic config "retention.ms"')
    browser.fill("Value", "60000\n")
    browser.see("60000 1 minute\ttopic")
    browser.click("Set retention.ms")
    browser.click("Restore the default")
    browser.click("Save")
    browser.see("172800000 2 days\tbroker")


def test_a_tiered_topic_shows_both_tiers_and_accepts_their_configs(browser, start_broker, database, bucket):
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT)
    sql(database, "SELECT pgcursus.create_topic('history', 1), pgcursus.create_topic('plain', 1)")
    sql(database, "SELECT pgcursus.publish_now('history', NULL, repeat('x', 1024)) FROM generate_series(1, 50)")
    browser.open(broker, "topics/history/configs")
    for name, value in ("remote.storage.enable", "true"), ("local.retention.ms", "0"):
        browser.click(f"Set {name}")
        browser.fill("Value", value + "\n")
        browser.see(f"{name}\t{value}\ttopic")
    tiering.wait_offloaded(database, "history")
    tiering.configure(database, "history", {"local.retention.ms": "3600000"})
    sql(database, "SELECT pgcursus.publish_now('history', NULL, repeat('x', 1024)) FROM generate_series(1, 3)")
    [[size]] = sql(database, "SELECT round(remote_bytes / 1024.0, 1)::float8 FROM pgcursus.topics WHERE tiered")
    Api(broker).request("PATCH", "/api/v1/topics/history", {})  # a change makes the list collect new statistics

    browser.open(broker, "topics")
    browser.see("Local size", "Remote size", f"history tiered\t1\t53\t3 KiB\t{size} KiB", "plain\t1\t0\t0 B\tnone")
    browser.check_page("topics-tiered")
    browser.click("history")
    browser.see("tiered", "Local size\n3 KiB", f"Remote size\n{size} KiB", "Local start", "0\t0\t50\t53\t53")
    browser.check_page("topic-tiered")
