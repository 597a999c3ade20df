import pytest
from django.db import transaction

from shop.models import place_order


def test_an_order_publishes_two_mails(sql):
    place_order("ann@example.com")
    assert sql(
        "SELECT event_type, payload_json ->> 'to', deliver_at > now() FROM pgcursus.pending_records('mails')"
    ) == [("confirmation", "ann@example.com", None), ("review_request", "ann@example.com", True)]


def test_a_failed_order_publishes_nothing(sql):
    with pytest.raises(RuntimeError), transaction.atomic():
        place_order("ann@example.com")
        raise RuntimeError("payment declined")
    assert sql("SELECT * FROM pgcursus.pending_records()") == []


def test_the_review_request_arrives_after_a_week(sql):
    place_order("ann@example.com")
    sql("SELECT pgcursus.relay_outbox()")
    assert sql("SELECT event_type FROM pgcursus.take('mailers', 'mails', 10)") == [("confirmation",)]
    sql("SELECT pgcursus.relay_outbox(due_by => now() + interval '8 days')")
    assert sql("SELECT event_type FROM pgcursus.take('mailers', 'mails', 10)") == [("review_request",)]


@pytest.mark.parametrize("email", ["ann@example.com", "bob@example.com"])
def test_a_committed_order_is_the_only_one_in_the_topic(committing_sql, email):
    place_order(email)
    committing_sql("SELECT pgcursus.relay_outbox()")
    assert committing_sql("SELECT payload_json ->> 'to' FROM pgcursus.records WHERE topic = 'mails'") == [(email,)]
