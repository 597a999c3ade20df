"""The pages of the schema registry."""

import json

import pytest

import serialized_records
from api_client import Api
from record_pages import allow, see_actions
from registry_client import Registry
from serialized_records import CUSTOMER

pytestmark = pytest.mark.slow


def with_field(name="age", **field):
    return json.dumps(CUSTOMER | {"fields": [*CUSTOMER["fields"], {"name": name, "type": "int"} | field]})


@pytest.fixture
def registry(broker):
    return Registry(broker)


@pytest.fixture
def subject(browser, broker, registry, new_name):
    """A subject with two versions, whose page is open."""
    name = new_name()
    for text in json.dumps(CUSTOMER), with_field(default=0):
        assert registry.register(name, text)[0] == 200
    browser.open(broker, f"schemas/{name}")
    browser.see("2 versions")
    return name


def versions(registry, subject):
    status, response = registry.request("GET", f"/subjects/{subject}/versions")
    assert status in (200, 404), response
    return response if status == 200 else []


def test_the_subjects_of_serializers_are_listed_with_their_references(browser, start_broker, database):
    broker = start_broker(database)
    browser.open(broker, "schemas")
    browser.see("No schemas yet")
    browser.check_page("schemas-empty")
    Api(broker).post("/topics", {"topic": "orders"})
    serialized_records.write(broker, "orders")
    browser.see("5 subjects", "orders.p-value\tProtobuf")
    browser.check_page("schemas")
    browser.fill("Find a subject", "nothing")
    browser.see("No subject matches “nothing”")
    browser.fill("Find a subject", "S-VALUE")
    browser.see("1 subject found")
    browser.click("orders-value")
    browser.click("orders-customer, version 1")
    browser.see("1 version, compatibility backward (global default)", '"name": "shop.Customer"')
    browser.click("Copy the schema")
    assert json.loads(browser.copied()) == CUSTOMER
    browser.open_dialog("Delete")
    browser.click("Delete version 1")
    browser.see("reference")
    assert versions(Registry(broker), "orders-customer") == [1]
    browser.open(broker, "schemas/orders.p-value")
    browser.see("message Parcel")
    browser.check_page("subject-protobuf")


@pytest.mark.parametrize(
    "kind, stored_kind, text",
    [
        ("Avro", None, '"string"'),
        ("Protobuf", "PROTOBUF", 'syntax = "proto3"; message A { int32 id = 1; }'),
        ("JSON Schema", "JSON", '{"type": "object"}'),
    ],
    ids=["avro", "protobuf", "json"],
)
def test_a_schema_of_each_type_is_registered(browser, broker, registry, kind, stored_kind, text):
    browser.open(broker, "schemas")
    browser.open_dialog("Register a schema")
    browser.fill("Subject", f" a/b {kind}? ")
    browser.fill("Type", kind)
    browser.paste("Schema", text)
    browser.click("Check compatibility")
    browser.see("Compatible")
    browser.click("Register")
    browser.see("Registered as version 1", f"Type\n{kind}")
    stored = registry.get(f"/subjects/a%2Fb%20{kind.replace(' ', '%20')}%3F/versions/1")
    assert stored.get("schemaType", "AVRO") == (stored_kind or "AVRO")


def test_a_schema_is_registered_with_references(browser, broker, registry, subject):
    browser.open(broker, "schemas")
    browser.open_dialog("Register a schema")
    browser.fill("Subject", "customers")
    browser.paste("Schema", '{"type": "array", "items": "shop.Customer"}')
    browser.fill("References", "shop.Customer")
    browser.click("Register")
    browser.see("Invalid reference “shop.Customer”")
    browser.paste("References", f"shop.Customer {subject} 2\n")
    browser.click("Register")
    browser.see(f"shop.Customer: {subject}, version 2")
    references = registry.get("/subjects/customers/versions/1")["references"]
    assert references == [{"name": "shop.Customer", "subject": subject, "version": 2}]


def test_a_refused_schema_shows_its_reason_once(browser, registry, subject):
    browser.open_dialog("Check or add a version")
    browser.paste("Schema", with_field("height"))
    browser.click("Check compatibility")
    browser.see("The schema cannot be registered", "height")
    browser.check_page("schema-check")
    browser.click("Register")
    browser.see_no("The schema cannot be registered")
    browser.see("height")
    assert len(browser.texts("dialog .complaint")) == 1
    assert versions(registry, subject) == [1, 2]
    browser.paste("Schema", with_field("height", default=0))
    browser.click("Check compatibility")
    browser.see("Compatible")
    browser.click("Register")
    browser.see("Registered as version 3", "3 versions")
    assert versions(registry, subject) == [1, 2, 3]


def test_a_check_is_shown_only_for_its_own_text_and_only_if_it_was_made(browser, subject):
    browser.open_dialog("Check or add a version")
    browser.disturb("hold", "/check")
    browser.click("Check compatibility")
    browser.wait_until_held()
    browser.paste("Schema", with_field("height"))
    browser.restore()
    browser.disturb("lose", "/check")
    assert "Compatible" not in browser.text()
    browser.click("Check compatibility")
    browser.see("The broker is not responding")
    assert "cannot be registered" not in browser.text()


def test_an_unchanged_schema_adds_nothing_and_says_so(browser, registry, subject):
    browser.open_dialog("Check or add a version")
    browser.click("Register")
    browser.see("Nothing was added: version 2 already has this schema")
    assert versions(registry, subject) == [1, 2]


def test_a_registration_can_be_repeated_after_a_lost_response(browser, registry, subject):
    browser.open_dialog("Check or add a version")
    browser.paste("Schema", with_field(default=1))
    browser.disturb("lose", "POST")
    browser.click("Register")
    browser.see("The change may or may not have been made")
    browser.restore()
    browser.click("Register")
    browser.see("version 3 already has this schema")
    assert versions(registry, subject) == [1, 2, 3]


def test_versions_are_compared(browser, broker, subject):
    browser.fill("Compare with", "version 1")
    browser.see("Changes from version 1 to 2", '+       "name": "age"')
    assert not browser.texts(".diff del")
    browser.check_page("subject")
    browser.click("Version 1")
    browser.see_no('"age"')
    browser.fill("Compare with", "version 2")
    browser.see('-       "name": "age"')
    browser.fill("Compare with", "nothing")
    browser.see_no('"age"')
    browser.open(broker, f"schemas/{subject}?version=9")
    browser.see("has no version 9")


def test_each_compatibility_level_can_be_set(browser, registry, subject):
    for text in "none", "backward", "backward, tr", "forward", "forward, tr", "full", "full, tr":
        browser.open_dialog("Set compatibility")
        browser.fill("Level", text)
        browser.click("Save")
        name = text.replace(" tr", " transitive")
        browser.see(f"compatibility {name}\n", "Saved the compatibility")
        assert registry.get(f"/config/{subject}")["compatibilityLevel"] == name.upper().replace(", ", "_")
    browser.open_dialog("Set compatibility")
    browser.check_page("schema-compatibility")
    browser.fill("Level", "global default")
    browser.click("Save")
    browser.see("backward (global default)")
    assert registry.request("GET", f"/config/{subject}")[0] == 404


def test_two_editors_of_the_level_are_told_of_the_conflict(browser, registry, subject):
    browser.open_dialog("Set compatibility")
    registry.request("PUT", f"/config/{subject}", {"compatibility": "FULL"})
    browser.fill("Level", "none")
    browser.click("Save")
    browser.see("Nothing was saved", "FULL")
    assert registry.get(f"/config/{subject}")["compatibilityLevel"] == "FULL"
    browser.click("Save")
    browser.see("compatibility none")


def test_versions_are_deleted_one_by_one(browser, registry, subject):
    browser.open_dialog("Delete")
    browser.check_page("schema-delete")
    browser.click("Delete version 2")
    browser.see("1 version,", "deleted")
    assert versions(registry, subject) == [1]
    browser.open_dialog("Delete")
    browser.click("Delete version 1")
    browser.see("Deleted version 1", "Register a schema")
    assert versions(registry, subject) == []


def test_deleting_all_versions_spares_one_that_the_user_has_not_seen(browser, registry, subject):
    browser.open_dialog("Delete")
    browser.fill("Versions", "all versions")
    registry.register(subject, with_field(default=1))
    browser.click("Delete 2 versions")
    browser.see("has a new version. Nothing was deleted", "3 versions")
    assert versions(registry, subject) == [1, 2, 3]
    browser.click("Cancel")
    browser.open_dialog("Delete")
    browser.fill("Versions", "all versions")
    browser.click("Delete 3 versions")
    browser.see("Deleted 3 versions", "Register a schema")
    assert versions(registry, subject) == []


def test_a_read_only_subject_has_no_buttons(browser, broker, registry, subject):
    assert registry.request("PUT", f"/mode/{subject}", {"mode": "READONLY"})[0] == 200
    browser.open(broker, f"schemas/{subject}")
    browser.see("mode READONLY")
    see_actions(browser)


def test_a_user_with_only_acl_entries_gets_the_buttons_that_work(browser, start_broker, database):
    registry = Registry(start_broker(database))
    for name in "seen", "written", "tuned", "old", "hidden":
        registry.register(name, json.dumps(CUSTOMER))
    broker = start_broker(database, enable_sasl=True)
    allow(database, "reader", _schema_seen="read")
    allow(database, "ann", _schema_seen="read", _schema_written="write", _schema_old="delete")
    allow(database, "ann", _schema_tuned="describe,alter_configs")
    browser.open(broker, "schemas")
    browser.log_in("reader", "secret")
    browser.see("1 subject")
    see_actions(browser)
    browser.click("Log out")
    browser.log_in("ann", "secret")
    browser.open(broker, "schemas")
    browser.see("4 subjects")
    see_actions(browser, "Register a schema")
    browser.click("written")
    see_actions(browser, "Check or add a version")
    browser.open_dialog("Check or add a version")
    browser.paste("Schema", with_field(default=0))
    browser.click("Register")
    browser.see("Registered as version 2")
    browser.open(broker, "schemas/tuned")
    see_actions(browser, "Set compatibility")
    browser.open_dialog("Set compatibility")
    browser.fill("Level", "none")
    browser.click("Save")
    browser.see("compatibility none")
    browser.open(broker, "schemas/old")
    see_actions(browser, "Delete")
    browser.open_dialog("Delete")
    browser.click("Delete version 1")
    browser.see("Deleted version 1")
    browser.open(broker, "schemas/seen")
    browser.see("1 version")
    see_actions(browser)
    browser.open(broker, "schemas/hidden")
    browser.see("You do not have access to this")
    assert [versions(Registry(broker, "ann:secret"), name) for name in ("written", "old")] == [[1, 2], []]


def test_every_control_is_used(controls):
    controls.check("schemas/*.tsx")
