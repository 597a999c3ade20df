"""The list of topics, and the pages of one topic."""

import json
import subprocess

import pytest

import tiering
from api_client import Api
from harness import sql, wait_until
from record_pages import allow, produce, see_actions

pytestmark = pytest.mark.slow

HOUR = 3_600_000
OVERFLOWING = """
return [...document.querySelectorAll(arguments[0])].filter((node) => {
  const { left, right } = node.getBoundingClientRect();
  return node.scrollWidth > node.clientWidth || left < 0 || right > innerWidth;
}).map((node) => node.textContent);
"""


def settings(broker, topic, columns):
    return sql(broker.dsn, f"SELECT {columns} FROM pgcursus.topics WHERE topic = '{topic}'")


def alter(broker, topic, changes):
    status, response, _ = Api(broker).request("PATCH", f"/api/v1/topics/{topic}", changes)
    assert status < 300, response


def config(broker, topic, name):
    [row] = [row for row in Api(broker).get(f"/topics/{topic}/configs")["configs"] if row["name"] == name]
    return row["value"], row["source"]


def value_of(browser, label):
    script = (
        "return [...document.querySelectorAll('dialog label')].find((l) => l.firstChild.textContent === arguments[0])"
    )
    return browser.run(script + ".control.value", label)


def test_a_first_topic_is_created_used_and_deleted(browser, start_broker, database):
    browser.open(start_broker(database), "topics")
    browser.see("No topics yet")
    browser.check_page("topics-empty")
    browser.open_dialog("Create a topic")
    browser.fill("Name", "first steps\n")
    browser.see("first steps")
    browser.check_page("topic-create")
    browser.fill("Name", " steps \n")
    browser.see("1 partition", "No consumer group that you may see reads this topic")
    browser.check_page("topic-empty")
    assert sql(database, "SELECT topic, retention_ms FROM pgcursus.topics") == [["steps", ""]]
    browser.open_dialog("Publish a record")
    browser.fill("Payload", "one")
    browser.click("Publish")
    browser.see("Published to partition 0", "Records\nup to 1")
    browser.click("Browse records")
    browser.see("1 record, appended")
    browser.click("Topic steps")
    browser.open_dialog("Delete")
    browser.see("up to 1 record")
    browser.fill("Type the topic’s name", "step\n")
    assert not browser.requests("DELETE")
    browser.fill("Type the topic’s name", "steps")
    browser.click("Delete the topic")
    browser.see("No topics yet")
    assert sql(database, "SELECT topic FROM pgcursus.topics") == []


def test_a_topic_is_created_with_the_values_as_people_write_them(browser, broker, new_name):
    topic = new_name()
    browser.open(broker, "topics")
    browser.open_dialog("Create a topic")
    browser.fill("Name", topic)
    browser.fill("Partitions", "3")
    browser.fill("Cleanup policy", "delete and compact")
    browser.fill("Partitioner", "hash_key")
    browser.fill("Retention size", "1.5 GB")
    browser.fill("Retention time", "2\n")
    browser.see("“2” needs a unit")
    browser.fill("Retention time", "2 days")
    browser.see("172,800,000 ms")
    browser.click("Create")
    browser.see("Retention\n2 days or 1.5 GB per partition")
    columns = "partitions, cleanup_policy, partitioner, retention_ms, retention_bytes"
    assert settings(broker, topic, columns) == [["3", "delete,compact", "hash_key", "172800000", "1500000000"]]


def test_creating_does_not_change_an_existing_topic(browser, broker, topic):
    browser.open(broker, "topics")
    browser.open_dialog("Create a topic")
    browser.fill("Retention time", "1s")
    browser.fill("Name", topic + "\n")
    browser.see("exists")
    assert settings(broker, topic, "retention_ms") == [[""]]


def test_a_long_name_stays_on_the_screen(browser, broker):
    browser.resize(400, 760)
    browser.open(broker, "topics")
    browser.open_dialog("Create a topic")
    browser.paste("Name", "n" * 249)
    browser.click("Create")
    browser.see("1 partition")
    assert browser.texts("#messages p") and browser.run(OVERFLOWING, "#messages p, h1") == []
    browser.check_page("topic-long-name")


def test_the_list_is_searched_sorted_and_paged(browser, start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('t' || lpad(n::text, 3, '0'), 1) FROM generate_series(1, 105) n")
    sql(database, "SELECT pgcursus.publish_now('t050', 'k', 'v') FROM generate_series(1, 3)")
    sql(database, "SELECT pgcursus.publish_now('t070', 'k', repeat('v', 5000))")
    browser.open(start_broker(database), "topics")

    def see_first(name):
        wait_until(lambda: [text.strip() for text in browser.texts("td.name")[:1]] == [name], what=f"{name} on top")

    browser.see("105 topics", "1 to 100 of 105")
    browser.click("Next")
    see_first("t101")
    browser.click("Previous")
    see_first("t001")
    for title, name in ("Records", "t050"), ("Size", "t070"), ("Lag", None), ("Records/s", None), ("Topic", "t001"):
        header = "return [...document.querySelectorAll('th button')].find((b) => b.textContent === arguments[0])"
        wait_until(lambda: browser.run(header, title), what=title).click()
        wait_until(lambda: browser.texts("th[aria-sort]") == [title], what=f"the order by {title}")
        if name:
            see_first(name)
    browser.click("Next")
    browser.fill("Find a topic", "T07")
    browser.see("10 topics found")
    see_first("t070")
    browser.fill("Find a topic", "none")
    browser.see("No topic matches “none”")


def test_a_page_of_the_list_that_has_become_empty_leads_back(browser, start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('t' || lpad(n::text, 3, '0'), 1) FROM generate_series(1, 101) n")
    broker = start_broker(database)
    browser.open(broker, "topics")
    browser.click("Next")
    browser.see("101 to 101 of 101")
    Api(broker).request("DELETE", "/api/v1/topics/t101")
    browser.see("100 topics")
    assert "101 to 100" not in browser.text()
    browser.click("Previous")
    browser.see("t001")


def test_a_topic_shows_its_size_and_charts(browser, start_broker, database):
    broker = start_broker(database, log_retention_hours=48)
    api = Api(broker)
    api.post("/topics", dict(topic="orders", partitions=3))
    produce(broker, "orders", ["x" * 1024] * 50, "-p", "0")
    subprocess.run(
        ["kcat", "-b", broker.listen, "-G", "billing", "-X", "auto.offset.reset=earliest", "-qc", "20", "orders"],
        check=True,
        capture_output=True,
    )

    def has_points():
        alter(broker, "orders", {})  # a change makes the list collect new statistics
        api.get("/topics")
        return api.get("/topics/orders/history")["bytes"].count(51200) > 2

    wait_until(has_points, what="a history")
    browser.open(broker, "topics")
    browser.see("orders", "50 KiB", "2 days")
    browser.check_page("topics")
    browser.click("orders")
    browser.see("Records\nup to 50", "Size\n50 KiB", "billing", "Retention\n2 days", "slowest group\n30")
    assert browser.run("return document.querySelectorAll('.plot .curve').length") == 3
    browser.check_page("topic")
    browser.resize(1280, 760)
    sql(database, "UPDATE pgcursus_internal.record_batches SET appended_at = now() - interval '44 minutes'")
    browser.see("Last append\n44 minutes ago")
    assert browser.run(OVERFLOWING, ".tiles dd") == []
    browser.click("Records of partition 1")
    browser.see("Partition 1 has no committed records")
    browser.driver.back()
    browser.click("billing")
    browser.see("Reset offsets")


def test_deleting_names_the_schedules_and_the_jobs(browser, broker, topic):
    sql(
        broker.dsn,
        f"""SELECT pgcursus.schedule('nightly', '{topic}', '0 3 1 1 *');
            SELECT pgcursus.configure_queue('mailers', topic => '{topic}')""",
    )
    produce(broker, topic, range(1201))
    browser.open(broker, f"topics/{topic}")
    browser.disturb("refuse", "effects")
    browser.open_dialog("Delete")
    browser.see("The broker is not responding")
    browser.fill("Type the topic’s name", topic + "\n")
    assert not browser.requests("DELETE"), "the effects are unknown"
    browser.restore()
    browser.click("Try again")
    browser.see('Schedule "nightly" is deleted', 'Queue "mailers" loses 1201 jobs')
    browser.check_page("topic-delete")
    browser.click("Delete the topic")
    browser.see(f"Deleted topic {topic}")
    assert settings(broker, topic, "1") == sql(broker.dsn, "SELECT 1 FROM pgcursus.schedules") == []


@pytest.mark.parametrize("hours, text", [(60, "2 days 12 hours"), (1.5, "1 hour 30 minutes")])
def test_retention_is_shown_exactly(browser, broker, topic, hours, text):
    alter(broker, topic, {"retention.ms": int(hours * HOUR), "retention.bytes": -1})
    browser.open(broker, f"topics/{topic}")
    browser.see(f"Retention\n{text}\n")
    browser.click("Configs")
    browser.see(f"{int(hours * HOUR)} {text}\ttopic", "-1 unlimited\ttopic")
    browser.open_dialog("Edit")
    assert (value_of(browser, "Retention time"), value_of(browser, "Retention size")) == (text, "unlimited")
    browser.click("Save")
    browser.see("Nothing was changed")
    assert not browser.requests("PATCH")


def test_each_setting_can_be_edited(browser, broker, topic):
    def edit(**fields):
        browser.open(broker, f"topics/{topic}")
        browser.open_dialog("Edit")
        for label, text in fields.items():
            browser.fill(label.replace("_", " "), text)
        if "Read_ACL" in fields:
            browser.check_page("topic-edit")
        browser.click("Save")
        browser.see("Saved topic")
        return Api(broker).get(f"/topics/{topic}")

    saved = edit(Partitions="2", Retention_time="36h", Retention_size="1 GiB", Partitioner="round_robin")
    assert (saved["partitions"], saved["retention_ms"], saved["retention_bytes"]) == (2, 36 * HOUR, 1 << 30)
    assert saved["partitioner"] == "round_robin"
    saved = edit(Retention_time="unlimited", Retention_size="", Cleanup_policy="compact", Partitioner="murmur2")
    assert (saved["retention_ms"], saved["retention_bytes"], saved["cleanup_policy"]) == (-1, None, "compact")
    saved = edit(Cleanup_policy="none", Access_policy="deny writes")
    assert (saved["cleanup_policy"], saved["auth_policy"]) == ("none", "deny_write")
    assert edit(Access_policy="deny reads")["auth_policy"] == "deny_read"
    saved = edit(Access_policy="ACL", Read_ACL=" ann, bob ", Write_ACL="*")
    assert (saved["auth_policy"], saved["read_acl"], saved["write_acl"]) == ("acl", ["ann", "bob"], ["*"])


def test_editing_a_topic_keeps_its_unchanged_and_hidden_configs(browser, broker, topic):
    """The form has no field for the last three."""
    unchanged = {"retention.bytes": 1500001, "cleanup.policy": "compact,delete"}
    hidden = {"max.message.bytes": 4097, "delete.retention.ms": 1234, "min.compaction.lag.ms": 77}
    alter(broker, topic, unchanged | hidden)
    before = Api(broker).get(f"/topics/{topic}/configs")["configs"]
    browser.open(broker, f"topics/{topic}")
    browser.open_dialog("Edit")
    browser.fill("Retention time", "1h\n")
    browser.see("Saved topic")
    assert settings(broker, topic, "retention_ms, retention_bytes") == [[str(HOUR), "1500001"]]
    after = Api(broker).get(f"/topics/{topic}/configs")["configs"]
    assert len(after) == len(before)
    assert [row["name"] for row in after if row not in before] == ["retention.ms"]
    for name, value in hidden.items():
        assert config(broker, topic, name) == (str(value), "topic")


def test_moving_the_keys_of_a_compacted_topic_needs_a_confirmation(browser, broker, topic):
    alter(broker, topic, {"cleanup.policy": "compact"})
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', key => 'ann', payload => 1)")
    browser.open(broker, f"topics/{topic}")
    browser.open_dialog("Edit")
    browser.fill("Partitions", "2\n")
    browser.see("compaction would never remove their old values")
    assert settings(broker, topic, "partitions") == [["1"]]
    browser.check_page("topic-edit-force")
    browser.click("Move the keys anyway")
    browser.click("Save")
    browser.see("Saved topic")
    assert settings(broker, topic, "partitions") == [["2"]]


def test_two_editors_of_a_topic_keep_each_others_changes(browser, broker, topic):
    browser.open(broker, f"topics/{topic}")
    browser.open_dialog("Edit")
    alter(broker, topic, {"retention.ms": HOUR, "retention.bytes": 5000, "partitions": 4})
    browser.fill("Retention time", "2 days\n")
    browser.see("Nothing was saved", "Retention time is now “1 hour”")
    assert settings(broker, topic, "retention_ms") == [[str(HOUR)]]
    browser.click("Save")
    browser.see("Saved topic")
    assert settings(broker, topic, "retention_ms, retention_bytes, partitions") == [[str(48 * HOUR), "5000", "4"]]


@pytest.mark.parametrize("opener, field", [("Edit", "Retention time"), ("Set retention.ms", "Value")])
def test_an_edit_reaches_neither_a_deleted_topic_nor_its_successor(browser, broker, topic, opener, field):
    browser.open(broker, f"topics/{topic}/configs")
    browser.open_dialog(opener)
    api = Api(broker)
    api.request("DELETE", f"/api/v1/topics/{topic}")
    browser.fill(field, "1s\n")
    wait_until(lambda: browser.texts("dialog .complaint"), what="an error")
    assert settings(broker, topic, "1") == []
    api.post("/topics", {"topic": topic})
    browser.click("Save")
    browser.see("was deleted and created again")
    assert settings(broker, topic, "retention_ms") == [[""]]


def test_an_edit_can_be_repeated_after_a_lost_response(browser, broker, topic):
    browser.open(broker, f"topics/{topic}")
    browser.open_dialog("Edit")
    browser.disturb("lose", "PATCH")
    browser.fill("Partitions", "2")
    browser.fill("Retention time", "48h\n")
    browser.see("The change may or may not have been made")
    browser.restore()
    browser.click("Save")
    browser.see("Saved topic")
    assert settings(broker, topic, "partitions, retention_ms") == [["2", str(48 * HOUR)]]


def test_configs_show_their_source_and_can_be_set_and_reset(browser, start_broker, database):
    broker = start_broker(database, log_retention_hours=48)
    sql(database, """SELECT pgcursus.create_topic('prices', 1, '{"cleanup.policy": "compact"}')""")
    browser.open(broker, "topics/prices")
    browser.click("Configs")
    browser.see("compact\ttopic", "172800000 2 days\tbroker", "604800000 7 days\tdefault")
    browser.check_page("topic-configs")
    browser.open_dialog("Set retention.ms")
    browser.fill("Value", "soon\n")
    browser.see("“soon” is not a value such as")
    browser.fill("Value", "60000 ms\n")
    browser.see("60000 1 minute\ttopic")
    browser.open_dialog("Set retention.ms")
    browser.check_page("topic-config")
    browser.click("Restore the default")
    browser.click("Save")
    browser.see("172800000 2 days\tbroker")
    browser.open_dialog("Set compression.type")
    browser.fill("Value", "zip\n")
    browser.see('"zip" for topic config "compression.type"')
    browser.click("Cancel")
    for name, text, value in [
        ("retention.ms", "3d", 72 * HOUR),
        ("retention.bytes", "unlimited", -1),
        ("segment.bytes", "1.5 GB", 1_500_000_000),
        ("max.compaction.lag.ms", "unlimited", 2**63 - 1),
        ("compression.type", " lz4 ", "lz4"),
    ]:
        browser.open_dialog(f"Set {name}")
        browser.fill("Value", text + "\n")
        browser.see(f"{name}\t{value}")
        browser.see_no(f"Set {name}")
        assert config(broker, "prices", name) == (str(value), "topic")
    browser.click("Summary")
    browser.see("Retention\nlatest record per key")


def test_two_editors_of_a_config_are_told_of_the_conflict(browser, broker, topic):
    browser.open(broker, f"topics/{topic}/configs")
    browser.open_dialog("Set segment.ms")
    alter(broker, topic, {"segment.ms": HOUR})
    browser.fill("Value", "2h\n")
    browser.see("Nothing was saved", f"segment.ms is now “{HOUR}”")
    assert config(broker, topic, "segment.ms") == (str(HOUR), "topic")
    browser.click("Save")
    browser.see("Saved segment.ms")
    assert config(broker, topic, "segment.ms") == (str(2 * HOUR), "topic")


def age(broker, topic, interval):
    sql(
        broker.dsn,
        f"""UPDATE pgcursus_internal.record_batches SET appended_at = appended_at - interval '{interval}'
             WHERE log_id = (SELECT log_id FROM pgcursus_internal.topic_definitions WHERE name = '{topic}')""",
    )


def confirm(browser):
    browser.click("Delete these records")
    browser.click("Save")


def test_a_shorter_retention_says_how_many_records_it_deletes(browser, broker, topic):
    produce(broker, topic, range(100))
    age(broker, topic, "10 hours")
    produce(broker, topic, range(7))
    browser.open(broker, f"topics/{topic}")
    browser.open_dialog("Edit")
    browser.fill("Retention time", "1h\n")
    browser.see("loses up to 100 records", "up to 7 more records earlier", "Nothing was saved yet")
    browser.check_page("topic-edit-deletes")
    browser.click("Delete these records")
    browser.fill("Retention time", "2h\n")  # the confirmation was for another value
    wait_until(lambda: len(browser.requests("effects/alter")) == 2, what="another preview")
    browser.see("loses up to 100 records")
    assert not browser.requests("PATCH")
    age(broker, topic, "10 hours")
    confirm(browser)
    browser.see("more records would be deleted than were shown", "loses up to 107 records")
    assert settings(broker, topic, "retention_ms") == [[""]]
    produce(broker, topic, range(5))  # steady traffic
    confirm(browser)
    browser.see("Saved topic")
    assert settings(broker, topic, "retention_ms") == [[str(2 * HOUR)]]


def test_a_change_to_compaction_says_how_many_records_it_deletes(browser, broker, topic):
    produce(broker, topic, ["a|1", "a|2", "b|1", "a|3"])
    browser.open(broker, f"topics/{topic}/configs")
    browser.open_dialog("Set cleanup.policy")
    browser.fill("Value", "compact\n")
    browser.see("loses up to 2 records to compaction")
    produce(broker, topic, ["b|2"])
    confirm(browser)
    browser.see("loses up to 3 records to compaction")
    assert settings(broker, topic, "cleanup_policy") == [["delete"]]
    produce(broker, topic, ["b|3"])
    browser.click("Also delete those that new records displace")
    confirm(browser)
    browser.see("Saved cleanup.policy")
    assert settings(broker, topic, "cleanup_policy") == [["compact"]]


@pytest.mark.parametrize("name, value", [("retention.ms", "-1"), ("cleanup.policy", "compact")])
def test_restoring_a_default_says_how_many_records_it_deletes(browser, broker, topic, name, value):
    alter(broker, topic, {name: value})
    produce(broker, topic, ["a|1", "b|2", "c|3"])
    age(broker, topic, "30 days")
    browser.open(broker, f"topics/{topic}/configs")
    browser.open_dialog(f"Set {name}")
    browser.click("Restore the default")
    browser.click("Save")
    browser.see("loses up to 3 records")
    assert config(broker, topic, name) == (value, "topic")
    confirm(browser)
    browser.see(f"Saved {name}")
    assert config(broker, topic, name)[1] != "topic"


@pytest.mark.parametrize("opener, field", [("Edit", "Retention time"), ("Set retention.ms", "Value")])
def test_a_duration_needs_an_unambiguous_unit(browser, broker, topic, opener, field):
    browser.open(broker, f"topics/{topic}/configs")
    browser.open_dialog(opener)
    for text, reason in ("1M", "is ambiguous"), ("7", "needs a unit"):
        browser.fill(field, text + "\n")
        wait_until(lambda: reason in "".join(browser.texts("dialog .complaint")), what=reason)
    assert settings(broker, topic, "retention_ms") == [[""]]


def test_unlimited_is_offered_only_where_it_can_be_saved(browser, broker, topic):
    browser.open(broker, f"topics/{topic}/configs")
    browser.open_dialog("Set delete.retention.ms")
    assert value_of(browser, "Value") == "1 day"
    browser.fill("Value", "unlimited\n")
    browser.see("Saved delete.retention.ms")
    assert config(broker, topic, "delete.retention.ms") == (str(2**63 - 1), "topic")
    browser.open_dialog("Set max.message.bytes")
    browser.fill("Value", "")
    browser.see("Such as 500 MiB")
    assert "unlimited" not in browser.texts("dialog")[0]


def test_the_number_of_offsets_is_marked_as_a_bound_on_every_page(browser, start_broker, database):
    sql(
        database,
        """SELECT pgcursus.create_topic('orders', 1);
           SELECT pgcursus.publish_now('orders', (n % 2)::text, 'v') FROM generate_series(1, 9) n;
           SELECT pgcursus.erase('orders', key => '0')""",
    )
    assert sql(database, "SELECT count(*) FROM pgcursus.records") == [["5"]]
    broker = start_broker(database)
    for page, texts in {
        "topics/orders": ["Records\nup to 9", "9\tup to 9"],
        "topics": ["1\tup to 9"],
        "records": ["up to 9 records"],
        "": ["Records stored\nup to 9", "orders\tup to 9"],
    }.items():
        browser.open(broker, page)
        browser.see(*texts)


@pytest.mark.parametrize("page", ["", "/configs"])
def test_a_deleted_topic_has_no_tabs(browser, broker, topic, page):
    browser.open(broker, f"topics/{topic}{page}")
    browser.see("Summary", "1 partition")
    sql(broker.dsn, f"SELECT pgcursus.drop_topic('{topic}')")
    browser.driver.refresh()
    browser.see("Not found")
    assert browser.texts(".tabs a") == []


def test_a_user_with_only_acl_entries_gets_the_buttons_that_work(browser, start_broker, database):
    broker = start_broker(database, enable_sasl=True)
    limits = json.dumps({"retention_ms": 5000, "retention_bytes": 1500000})
    names = "{invoices,tuned,blind,old,hr}"
    sql(database, f"SELECT pgcursus.create_topic(name, 1, '{limits}') FROM unnest('{names}'::text[]) name")
    rights = dict(invoices="read,write", tuned="describe,alter_configs", old="delete", new="create,describe")
    allow(database, "ann", **rights, blind="alter,alter_configs")
    sql(database, "SELECT pgcursus.add_acl_entry('topic', 'blind', 'User:ann', 'describe_configs', 'deny')")
    browser.open(broker, "topics")
    browser.log_in("ann", "secret")
    browser.see("invoices")
    assert "hr" not in [text.strip() for text in browser.texts("td.name")]
    browser.open_dialog("Create a topic")
    browser.fill("Name", "new\n")
    browser.see("Created topic new")

    browser.open(broker, "topics/invoices")
    see_actions(browser, "Browse records", "Publish a record")
    browser.see("Retention\nhidden")
    assert browser.texts(".tabs a") == ["Summary"]

    browser.open(broker, "topics/tuned")
    see_actions(browser, "Edit")
    browser.open_dialog("Edit")
    assert browser.texts("dialog label:has(:disabled) > span") == ["Partitions", "Access policy"]
    browser.fill("Retention time", "6s\n")
    browser.see("Saved topic")

    browser.open(broker, "topics/blind")
    see_actions(browser, "Edit")
    browser.open_dialog("Edit")
    browser.see("The other settings are hidden")
    browser.fill("Partitions", "3\n")
    browser.see("3 partitions")

    browser.open(broker, "topics/old")
    see_actions(browser, "Delete")
    browser.open_dialog("Delete")
    browser.fill("Type the topic’s name", "old")
    browser.click("Delete the topic")
    browser.see("Deleted topic old")
    assert sql(database, "SELECT topic, partitions, retention_ms, retention_bytes FROM pgcursus.topics ORDER BY 1") == [
        ["blind", "3", "5000", "1500000"],
        ["hr", "1", "5000", "1500000"],
        ["invoices", "1", "5000", "1500000"],
        ["new", "1", "", "0"],
        ["tuned", "1", "6000", "1500000"],
    ]


def test_no_figure_has_the_lag_of_a_group_that_the_user_may_not_see(browser, start_broker, database):
    sql(
        database,
        """SELECT pgcursus.create_topic('orders', 1);
           SELECT pgcursus.publish_now('orders', 'k', 'v') FROM generate_series(1, 10);
           SELECT pgcursus.reset_offset('secret', 'orders', NULL, '0', create_group => true);
           SELECT pgcursus.reset_offset('own', 'orders', NULL, '7', create_group => true)""",
    )
    assert sql(database, "SELECT lag FROM pgcursus.group_lag ORDER BY 1") == [["3"], ["10"]]
    allow(database, "ann", orders="read")
    broker = start_broker(database, enable_sasl=True)
    browser.open(broker, "topics/orders")
    browser.log_in("ann", "secret")
    browser.see("Max consumer lag")

    def get(path):
        return browser.run("return fetch(arguments[0]).then((response) => response.json())", f"/api/v1{path}")

    def figures():
        [row] = get("/topics")["topics"]
        return row["groups"], row["lag"], set(wait_until(lambda: get("/topics/orders/history")["lag"], what="a point"))

    assert figures() == (0, 0, {0})
    browser.see("no groups that you may see")
    assert "slowest group" not in browser.text()
    sql(database, "SELECT pgcursus.add_acl_entry('group', 'own', 'User:ann', 'describe')")
    wait_until(lambda: figures() == (1, 3, {3}), what="the lag of the user's own group")


def test_a_right_on_existing_names_gives_no_button_to_create(browser, start_broker, database):
    sql(database, "SELECT pgcursus.create_topic('orders', 1)")
    api = Api(start_broker(database))
    assert api.post("/buckets", {"bucket": "b"})[0] < 300 and api.post("/stores", {"store": "s"})[0] < 300
    allow(database, "ann", orders="all", _kv_b="all", _obj_s="all")
    browser.open(start_broker(database, enable_sasl=True), "topics")
    browser.log_in("ann", "secret")
    browser.see("orders")

    def creations():
        rights = browser.run("return fetch('/api/v1/rights').then((response) => response.json())")
        return {name for name in rights["operations"] if name.startswith("create_")}

    assert creations() == set()
    assert "Create a topic" not in browser.text()
    sql(database, "SELECT pgcursus.add_acl_entry('topic', 'orders', 'User:ann', 'create', pattern_type => 'prefixed')")
    wait_until(lambda: creations() == {"create_topic"}, what="the right for a prefix")


def test_an_outage_marks_the_list_and_the_figures_as_old(browser, make_cluster, start_broker):
    cluster = make_cluster()
    broker = start_broker(cluster.create_database())
    Api(broker).post("/topics", {"topic": "kept"})
    browser.open(broker, "topics")
    browser.click("kept")
    browser.see("1 partition")
    cluster.stop()
    browser.see("Showing old data", "Records in\n–")
    browser.click("Topics")
    browser.see("PostgreSQL is unavailable", "Showing old data", "kept")
    cluster.start()
    browser.see_no("unavailable")


def test_a_tiered_topic_shows_both_tiers_and_accepts_their_configs(browser, start_broker, database, bucket):
    broker = start_broker(database, **bucket.settings, **tiering.PROMPT)
    sql(database, "SELECT pgcursus.create_topic('history', 1), pgcursus.create_topic('plain', 1)")
    sql(database, "SELECT pgcursus.publish_now('history', NULL, repeat('x', 1024)) FROM generate_series(1, 50)")
    browser.open(broker, "topics/history/configs")
    for name, value in ("remote.storage.enable", "true"), ("local.retention.ms", "0"):
        browser.open_dialog(f"Set {name}")
        browser.fill("Value", value + "\n")
        browser.see(f"{name}\t{value}\ttopic")
    tiering.wait_offloaded(database, "history")
    tiering.configure(database, "history", {"local.retention.ms": "3600000"})
    sql(database, "SELECT pgcursus.publish_now('history', NULL, repeat('x', 1024)) FROM generate_series(1, 3)")
    [[size]] = sql(database, "SELECT round(remote_bytes / 1024.0, 1)::float8 FROM pgcursus.topics WHERE tiered")
    alter(broker, "history", {})  # a change makes the list collect new statistics

    browser.open(broker, "topics")
    browser.see(
        "Local size", "Remote size", f"history tiered\t1\tup to 53\t3 KiB\t{size} KiB", "plain\t1\t0\t0 B\tnone"
    )
    browser.check_page("topics-tiered")
    browser.click("history")
    browser.see("tiered", "Local size\n3 KiB", f"Remote size\n{size} KiB", "Local start", "0\t0\t50\t53\tup to 53")
    browser.check_page("topic-tiered")
    browser.click("Browse records")
    browser.click("Older records")
    browser.see("53 records", "No older records")
    browser.open_dialog("Copy as SQL")
    browser.see("SQL cannot read the offloaded records")


def test_every_control_is_used(controls):
    controls.check("topics/*.tsx")
