"""The pages of key-value buckets and object stores."""

import random

import pytest

from api_client import Api
from browser import NEXT_FRAME
from credentials import set_user
from harness import sql, wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def settings(start_broker, database):
    """A broker with the bucket settings, whose key limits has revision 1, and the store backups."""
    sql(
        database,
        """SELECT pgcursus.create_bucket('settings', 5); SELECT pgcursus.kv_put('settings', 'limits', 'first');
           SELECT pgcursus.create_object_store('backups'); SELECT pgcursus.object_put('backups', 'notes', 'first')""",
    )
    return start_broker(database)


def put(broker, key, value):
    sql(broker.dsn, f"SELECT pgcursus.kv_put('settings', '{key}', '{value}')")


def history(broker, key, bucket="settings"):
    """The values, oldest first, with an empty one for a delete."""
    entries = f"pgcursus.kv_history('{bucket}', '{key}')"
    return [
        value for _, value in sql(broker.dsn, f"SELECT revision, pgcursus.text_of(value) FROM {entries} ORDER BY 1")
    ]


def objects(broker):
    return [name for [name] in sql(broker.dsn, "SELECT name FROM pgcursus.objects ORDER BY 1")]


def open_key(browser, broker, button):
    browser.open(broker, "buckets/settings?key=limits")
    browser.open_dialog(button)


def test_a_bucket_is_created_browsed_edited_and_deleted(browser, start_broker, database):
    broker = start_broker(database)
    browser.open(broker, "buckets")
    browser.see("No buckets yet")
    browser.check_page("buckets-empty")
    browser.open_dialog("Create a bucket")
    browser.fill("Name", " shop/settings ")
    browser.fill("History", "5")
    browser.fill("Max value size", "1.5 MB")
    browser.fill("Time to live", "90\n")
    browser.see("needs a unit")
    browser.check_page("bucket-creation")
    browser.fill("Time to live", "60h\n")
    browser.see("No keys yet", "5 entries per key, values up to 1.5 MB, expiring after 2 days 12 hours")
    sql(
        database,
        r"""SELECT pgcursus.kv_put('shop/settings', 'limits', '{"id": 9007199254740993, "note": "<b>"}'),
                   pgcursus.kv_put('shop/settings', 'logo', '\x89504e47'::bytea)""",
    )
    browser.open_dialog("Put a key")
    browser.fill("Key", "..")
    browser.fill("Value", "dots")
    browser.click("Save")
    browser.see("Saved .. as revision 3", "dots", "89 50 4e 47")
    assert history(broker, "..", "shop/settings") == ["dots"]
    browser.check_page("bucket")

    browser.click("limits")
    browser.see('"id": 9007199254740993', '"<b>"')
    browser.click("Copy the value")
    assert browser.copied() == '{"id": 9007199254740993, "note": "<b>"}'
    browser.open_dialog("Edit")
    browser.fill("Value", "none")
    browser.click("Save")
    browser.see("Revision 4", "2 revisions")
    assert history(broker, "limits", "shop/settings")[-1] == "none"
    browser.check_page("key")

    browser.click("Buckets")
    browser.see("shop/settings\t5\t1.5 MB\t2 days 12 hours\t4")
    browser.check_page("buckets")
    browser.click("shop/settings")
    browser.see("Put a key")
    browser.open_dialog("Delete")
    browser.see('Bucket "shop/settings" loses 3 keys')
    browser.fill("Type the bucket’s name", "shop/settings\n")
    browser.see("No buckets yet")
    assert sql(database, "SELECT count(*) FROM pgcursus.kv") == [["0"]]


def test_an_edit_does_not_overwrite_a_change_that_the_user_has_not_seen(browser, settings):
    open_key(browser, settings, "Edit")
    browser.fill("Value", "mine")
    put(settings, "limits", "theirs")
    browser.see("Revision 2")  # behind the dialog
    browser.click("Save")
    browser.see("limits was changed in the meantime. Nothing was saved.")
    assert browser.texts("dialog pre") == ["theirs"]
    browser.check_page("key-conflict")
    put(settings, "limits", "theirs again")
    browser.click("Replace revision 2")
    browser.see("Replace revision 3")
    assert history(settings, "limits") == ["first", "theirs", "theirs again"]
    browser.click("Replace revision 3")
    browser.see("Saved limits as revision 4")
    assert history(settings, "limits")[-1] == "mine"


def test_putting_an_existing_key_asks_before_it_replaces_the_value(browser, settings):
    browser.open(settings, "buckets/settings")
    browser.open_dialog("Put a key")
    browser.fill("Key", "limits")
    browser.fill("Value", "second")
    browser.click("Save")
    browser.see("limits already exists. Nothing was saved.")
    assert history(settings, "limits") == ["first"]
    browser.click("Replace revision 1")
    browser.see("Saved limits")
    assert history(settings, "limits") == ["first", "second"]


def test_an_edit_does_not_create_a_deleted_key_again(browser, settings):
    open_key(browser, settings, "Edit")
    browser.fill("Value", "mine")
    sql(settings.dsn, "SELECT pgcursus.kv_delete('settings', 'limits')")
    browser.click("Save")
    browser.see("limits was deleted in the meantime")
    assert history(settings, "limits") == ["first", ""]


def test_saving_again_after_a_lost_response_reports_no_conflict(browser, settings):
    open_key(browser, settings, "Edit")
    browser.fill("Value", "mine")
    browser.disturb("lose", "PUT")
    browser.click("Save")
    browser.see("may or may not have been made")
    browser.restore()
    browser.click("Save")
    browser.see("limits already has this value")
    assert history(settings, "limits") == ["first", "mine"]


def test_a_key_that_has_changed_is_not_deleted(browser, settings):
    open_key(browser, settings, "Delete")
    put(settings, "limits", "theirs")
    browser.click("Delete the key")
    browser.see("Nothing was deleted")
    browser.check_page("key-deletion")
    assert history(settings, "limits") == ["first", "theirs"]


def test_the_history_of_a_deleted_key_has_a_link_and_the_key_can_be_put_again(browser, settings):
    open_key(browser, settings, "Delete")
    browser.click("Delete the key")
    browser.see("Deleted key limits", "No keys yet")
    assert history(settings, "limits") == ["first", ""]
    browser.click("Deleted keys")
    browser.click("limits")
    browser.see("2 revisions", "deleted", "first")
    browser.check_page("key-deleted")
    browser.click("Bucket settings")
    browser.open_dialog("Put a key")
    browser.fill("Key", "limits")
    browser.fill("Value", "again")
    browser.click("Save")
    browser.see("Saved limits")
    assert history(settings, "limits") == ["first", "", "again"]


def test_the_history_of_a_deleted_key_is_removed(browser, settings):
    sql(settings.dsn, "SELECT pgcursus.kv_delete('settings', 'limits')")
    open_key(browser, settings, "Remove the history")
    browser.see("history of 2 revisions")
    browser.click("Remove the history")
    browser.see("Deleted key limits")
    assert "first" not in history(settings, "limits")


def test_a_key_is_deleted_with_its_history(browser, settings):
    open_key(browser, settings, "Delete")
    browser.click("Also remove its history of 1 revision")
    browser.click("Delete the key")
    browser.see("Deleted key limits")
    assert "first" not in history(settings, "limits")


def test_a_bucket_without_a_history_does_not_offer_to_keep_one(browser, settings):
    sql(settings.dsn, "SELECT pgcursus.create_bucket('plain'); SELECT pgcursus.kv_put('plain', 'limits', 'first')")
    browser.open(settings, "buckets/plain?key=limits")
    browser.open_dialog("Delete")
    browser.see("The bucket keeps no history, so the value is lost.")
    assert "Also remove" not in browser.text()
    browser.click("Delete the key")
    browser.see("Deleted key limits")
    assert history(settings, "limits", "plain") == [""]


def test_deleting_a_key_with_a_full_history_names_the_revision_that_is_lost(browser, settings):
    for value in "2345":
        put(settings, "limits", value)
    open_key(browser, settings, "Delete")
    browser.see("The history is full, so its oldest revision is lost.", "Also remove its history of 4 revisions")
    browser.click("Delete the key")
    browser.see("Deleted key limits")
    assert history(settings, "limits") == ["2", "3", "4", "5", ""]


@pytest.mark.parametrize("count, heading", [(10, "10 revisions"), (40, "The newest 32 of 40 revisions")])
def test_a_history_of_large_values_is_counted_in_full(browser, settings, count, heading):
    puts = f"SELECT count(pgcursus.kv_put('large', 'k', repeat('x ', 300000))) FROM generate_series(1, {count})"
    sql(settings.dsn, f"SELECT pgcursus.create_bucket('large', 50); {puts}")
    browser.open(settings, "buckets/large?key=k")
    wait_until(lambda: heading in "".join(browser.texts(".head")), what="the number of revisions")
    assert sql(settings.dsn, "SELECT count(*) FROM pgcursus.kv_history('large', 'k')") == [[str(count)]]


@pytest.mark.parametrize("button, submission", [("Edit", "Save"), ("Delete", "Delete the key")])
def test_a_key_of_a_later_bucket_with_the_same_name_is_not_changed(browser, settings, button, submission):
    open_key(browser, settings, button)
    sql(settings.dsn, "SELECT pgcursus.drop_bucket('settings'); SELECT pgcursus.create_bucket('settings', 5)")
    put(settings, "limits", "theirs")
    browser.click(submission)
    browser.see("limits was changed in the meantime")
    assert history(settings, "limits") == ["theirs"]


def test_deleting_a_key_or_an_object_is_audited(browser, settings):
    open_key(browser, settings, "Delete")
    browser.click("Delete the key")
    browser.see("Deleted key limits")
    api = Api(settings)
    assert api.request("DELETE", "/api/v1/buckets/settings/keys", dict(key="limits", purge=True))[0] == 200
    assert api.request("DELETE", "/api/v1/stores/backups/objects", dict(name="notes"))[0] == 204
    assert (history(settings, "limits"), objects(settings)) == ([], [])
    browser.open(settings, "audit")
    browser.see(
        "delete_key bucket settings: limits", "purge_key bucket settings: limits", "delete_object store backups: notes"
    )


def test_a_value_that_a_form_would_damage_cannot_be_edited(browser, settings):
    reasons = {
        r"'\x89504e47'::bytea": "binary",
        r"E'a\r\nb'::text": "carriage returns",
        "repeat('x', 200000)": "too long",
    }
    for value, reason in reasons.items():
        sql(settings.dsn, f"SELECT pgcursus.kv_put('settings', 'limits', {value})")
        browser.open(settings, "buckets/settings?key=limits")
        browser.see("Delete", "cannot be edited here", reason)
        assert "Edit" not in browser.texts(".head button")


@pytest.mark.parametrize("name", [".", ".."])
def test_a_bucket_and_a_store_may_be_named_with_dots(browser, settings, name):
    browser.open(settings, "buckets")
    browser.open_dialog("Create a bucket")
    browser.fill("Name", name + "\n")
    browser.see("No keys yet")
    browser.driver.refresh()
    browser.open_dialog("Put a key")
    browser.fill("Value", "v")
    browser.fill("Key", "k\n")
    browser.see("Saved k")
    assert history(settings, "k", name) == ["v"]
    browser.open(settings, "stores")
    browser.open_dialog("Create a store")
    browser.fill("Name", name + "\n")
    browser.see("No objects yet")


@pytest.mark.parametrize(
    "page, creation, search",
    [
        ("buckets", "create_bucket(name)", None),
        ("stores", "create_object_store(name)", None),
        ("buckets/settings", "kv_put('settings', name, 'v')", "Key prefix"),
        ("stores/backups", "object_put('backups', name, 'v')", "Name prefix"),
    ],
    ids=["buckets", "stores", "keys", "objects"],
)
def test_a_long_list_is_paged(browser, settings, page, creation, search):
    names = [f"user-{n}" for n in range(100, 205)]
    sql(settings.dsn, f"SELECT pgcursus.{creation} FROM unnest(ARRAY{names}) name")
    browser.open(settings, page)
    browser.see("Page 1")
    first = browser.texts("td.name")
    browser.click("Next")
    browser.see("Page 2")
    assert (first + browser.texts("td.name"))[1:] == names
    browser.click("Previous")
    browser.see("Page 1", "user-100")
    if search:
        browser.click("Next")
        browser.see("Page 2")
        browser.fill(search, "user-10")
        wait_until(lambda: browser.texts("td.name") == names[:10], what="the matches")
        browser.fill(search, "%")
        browser.see("No matching")


def test_a_late_response_to_an_earlier_prefix_is_not_shown(browser, settings):
    put(settings, "colour", "red")
    browser.open(settings, "buckets/settings")
    browser.see("colour")
    browser.disturb("hold", "prefix=l")
    browser.fill("Key prefix", "l")
    browser.wait_until_held()
    browser.fill("Key prefix", "c")
    browser.see("colour")
    browser.restore()
    browser.driver.execute_async_script(NEXT_FRAME)
    assert browser.texts("td.name") == ["colour"]


def test_an_object_is_downloaded_and_deleted(browser, start_broker, database, tmp_path):
    broker = start_broker(database)
    browser.open(broker, "buckets")
    browser.click("Object stores")
    browser.see("No object stores yet")
    browser.open_dialog("Create a store")
    browser.fill("Name", "backups\n")
    browser.see("No objects yet")
    data = random.randbytes(1500000)  # two requests
    sql(database, rf"SELECT pgcursus.object_put('backups', '2026/shop.dump', '\x{data.hex()}'::bytea, 'text/html')")
    browser.click("Object stores")
    browser.see("backups\t1\t1.4 MiB")
    browser.check_page("stores")
    browser.click("backups")
    browser.see("2026/shop.dump\ttext/html")
    browser.check_page("store")
    browser.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    browser.click("Download 2026/shop.dump")
    file = tmp_path / "shop.dump"
    wait_until(lambda: file.exists() and file.read_bytes() == data, what="the download")
    browser.open_dialog("Delete 2026/shop.dump")
    browser.see("This deletes 1.4 MiB from the store backups")
    browser.click("Delete the object")
    browser.see("No objects yet")
    assert objects(broker) == []


def test_an_object_that_is_replaced_is_neither_downloaded_in_part_nor_deleted(browser, settings):
    replace = "SELECT pgcursus.object_put('backups', 'notes', repeat('{}', 1500000)::bytea)"
    sql(settings.dsn, replace.format("a"))
    browser.open(settings, "stores/backups")
    browser.disturb("hold", "/content")
    browser.click("Download notes")
    browser.wait_until_held()
    browser.open_dialog("Delete notes")
    sql(settings.dsn, replace.format("b"))
    browser.restore()
    browser.see("notes was replaced during the download")
    browser.click("Delete the object")
    browser.see("notes was replaced in the meantime. Nothing was deleted.")
    assert objects(settings) == ["notes"]


def test_a_user_with_only_acl_entries_gets_the_buttons_that_work(browser, settings, start_broker):
    set_user(settings.dsn, "ann", "", "password")
    sql(
        settings.dsn,
        """SELECT pgcursus.create_bucket('prices'), pgcursus.create_bucket('secrets');
           SELECT pgcursus.kv_put('prices', 'tea', '3'), pgcursus.create_object_store('manuals');
           SELECT pgcursus.object_put('manuals', 'kettle', 'boil');
           SELECT pgcursus.add_acl_entry('topic', name, 'User:ann', 'read')
             FROM unnest('{_kv_settings,_kv_prices,_obj_backups,_obj_manuals}'::text[]) name;
           SELECT pgcursus.add_acl_entry('topic', name, 'User:ann', 'write')
             FROM unnest('{_kv_settings,_obj_backups}'::text[]) name""",
    )
    browser.open(start_broker(settings.dsn, enable_sasl=True), "buckets")
    browser.log_in("ann", "password")
    browser.see("prices")
    assert "secrets" not in browser.text() and not browser.texts(".head button")
    browser.click("prices")
    browser.see("tea")
    assert not browser.texts(".head button")
    browser.click("tea")
    browser.see("Revision 1")
    assert browser.texts(".head button") == ["Copy the value"]

    browser.click("Buckets")
    browser.click("settings")
    browser.open_dialog("Put a key")
    assert browser.texts(".head button") == ["Put a key"]
    browser.fill("Value", "red")
    browser.fill("Key", "colour\n")
    browser.click("colour")
    browser.open_dialog("Edit")
    browser.fill("Value", "blue")
    browser.click("Save")
    browser.see("2 revisions")
    browser.open_dialog("Delete")
    browser.click("Delete the key")
    browser.see("Deleted key colour")
    assert history(settings, "colour") == ["red", "blue", ""]

    browser.click("Buckets")
    browser.click("Object stores")
    browser.see("manuals")
    assert not browser.texts(".head button")
    browser.click("manuals")
    browser.see("kettle")
    assert browser.texts("main button") == ["Download"]
    browser.click("Object stores")
    browser.click("backups")
    browser.open_dialog("Delete notes")
    browser.click("Delete the object")
    browser.see("No objects yet")
    assert objects(settings) == ["kettle"]


def test_every_control_is_used(controls):
    controls.check("buckets/*.tsx")
