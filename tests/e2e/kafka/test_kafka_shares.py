"""Kafka share groups (KIP-932) on two brokers."""

import gzip
import time

import pytest

import kafka_wire
from group_member import age_member, set_generous_timeouts
from harness import sql, wait_until
from kafka_wire import MINUTES
from share_consumer import ACCEPT, GROUP, REJECT, RELEASE, RENEW, Member, set_config, set_start


@pytest.fixture
def admin(broker):
    client = kafka_wire.Client(broker.listen)
    yield client
    client.close()


@pytest.fixture
def group(admin, new_name):
    """A share group that starts at the earliest offset."""
    name = new_name()
    assert set_start(admin, name, "earliest") == 0
    set_generous_timeouts(admin, name)
    return name


def produce(admin, topic, *values, partition=0, **batch):
    response = admin.produce_batch(
        topic, dict({"records": [[None, value] for value in values]}, **batch), partition=partition
    )
    assert response["error_code"] == 0


def test_a_record_is_acquired_by_one_member_until_it_is_acknowledged(admin, broker, second_broker, make_topic, group):
    topic = make_topic(2)
    ann, bob = Member(broker, group, topic).heartbeat(), Member(second_broker, group, topic).heartbeat()
    produce(admin, topic, "a", "b", "c", "d", "e")
    assert ann.fetch(max_records=4) == [(0, 0, 1, "a"), (0, 1, 1, "b"), (0, 2, 1, "c"), (0, 3, 1, "d")]
    assert bob.fetch() == [(0, 4, 1, "e")]
    assert ann.acknowledge((0, 0, 3, [ACCEPT, RELEASE, REJECT, RENEW])) == [42], "RENEW requires is_renew_ack"
    assert ann.acknowledge((0, 0, 3, [ACCEPT, RELEASE, REJECT, RENEW]), is_renew_ack=True) == [0]
    assert bob.fetch(acknowledgements=[(0, 4, 4, [ACCEPT])]) == [(0, 1, 2, "b")] and bob.errors == [0]
    assert ann.fetch(acknowledgements=[(0, 1, 1, [ACCEPT])]) == [] and ann.errors == [
        121
    ], "bob has acquired the record"
    produce(admin, topic, "f", partition=1)
    assert ann.fetch() == [(1, 0, 1, "f")]
    assert ann.acknowledge((0, 3, 3, [ACCEPT]), ends=True) == [0]
    assert bob.fetch() == [(1, 0, 2, "f")], "closing a share session releases its records"
    bob.heartbeat(leaves=True)
    assert ann.fetch() == [], "leaving the group keeps the records"
    assert bob.acknowledge((0, 1, 1, [ACCEPT])) == [0]
    bob.connection.close()
    assert ann.fetch(wait_ms=MINUTES) == [(1, 0, 3, "f")], "closing the connection releases them"


def reconnected(member, broker):
    again = Member(broker, member.group, member.topic)
    again.id = member.id
    return again.heartbeat()


@pytest.mark.parametrize("disconnects", [True, False], ids=["disconnect", "last_request"])
def test_an_old_session_releases_only_its_own_deliveries(admin, broker, second_broker, topic, group, disconnects):
    old, other = Member(broker, group, topic).heartbeat(), Member(broker, group, topic).heartbeat()
    new = reconnected(old, second_broker)
    produce(admin, topic, "a", "b", "c", "d")
    assert old.fetch(max_records=1) == [(0, 0, 1, "a")]
    assert new.fetch(max_records=1) == [(0, 1, 1, "b")]
    assert old.fetch() == [(0, 2, 1, "c"), (0, 3, 1, "d")]
    assert old.acknowledge((0, 3, 3, [RENEW]), is_renew_ack=True) == [0]
    assert new.fetch(acknowledgements=[(0, 2, 2, [RELEASE])]) == [(0, 2, 2, "c")]
    if disconnects:
        old.connection.close()
    else:
        old.acknowledge(ends=True)
    released = other.fetch(wait_ms=MINUTES)
    assert released + other.fetch() == [(0, 0, 2, "a"), (0, 3, 2, "d")]
    assert new.acknowledge((0, 1, 2, [ACCEPT])) == [0]


def test_a_new_session_on_the_same_connection_inherits_the_deliveries(admin, broker, topic, group):
    ann, bob = Member(broker, group, topic).heartbeat(), Member(broker, group, topic).heartbeat()
    produce(admin, topic, "a")
    assert ann.fetch() == [(0, 0, 1, "a")]
    ann.session_epoch = 0
    assert ann.fetch() == []
    ann.acknowledge(ends=True)
    assert bob.fetch() == [(0, 0, 2, "a")]


def test_share_fetch_delivers_compressed_and_only_committed_records(admin, broker, topic, group):
    record = kafka_wire.encode_batch([[None, "packed"]])[61:]
    produce(admin, topic, records=[], body=gzip.compress(record), attributes=1, record_count=1, last_offset_delta=0)
    for value, is_committed in (("undone", False), ("done", True)):
        session = admin.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=MINUTES)
        session = {name: session[name] for name in ("producer_id", "producer_epoch")}
        admin.call(
            "add_partitions_to_txn",
            3,
            v3_and_below_transactional_id=topic,
            v3_and_below_producer_id=session["producer_id"],
            v3_and_below_producer_epoch=session["producer_epoch"],
            v3_and_below_topics=[{"name": topic, "partitions": [0]}],
        )
        response = admin.produce_batch(
            topic, dict(records=[[None, value]], base_sequence=0, attributes=16, **session), transactional_id=topic
        )
        assert response["error_code"] == 0
        assert admin.call("end_txn", 3, transactional_id=topic, committed=is_committed, **session)["error_code"] == 0
    assert Member(broker, group, topic).heartbeat().fetch() == [(0, 0, 1, "packed"), (0, 3, 1, "done")]


def test_a_removed_members_share_fetch_completes_when_it_rejoins(admin, broker, second_broker, topic, group):
    ann = Member(broker, group, topic).heartbeat()
    assert ann.fetch() == []
    sql(broker.dsn, f"DELETE FROM pgcursus_internal.group_members WHERE member_id = '{ann.id}'")
    produce(admin, topic, "a")
    ann.begin(wait_ms=MINUTES)
    time.sleep(0.1)  # the fetch is most likely waiting then, but either order must work
    again = Member(second_broker, group, topic)
    again.id = ann.id
    again.heartbeat()
    assert ann.finish() == [(0, 0, 1, "a")]


def test_a_share_group_is_described_and_its_offsets_are_reset(admin, broker, second_broker, topic, group):
    ann = Member(second_broker, group, topic).heartbeat()
    produce(admin, topic, "a", "b", "c")
    assert len(ann.fetch()) == 3 and ann.acknowledge((0, 1, 1, [ACCEPT])) == [0]

    def start_offsets():
        [found] = admin.call("describe_share_group_offsets", 1, groups=[{"group_id": group, "topics": None}])["groups"]
        return [(part["start_offset"], part["lag"]) for found in found["topics"] for part in found["partitions"]]

    def move(*offsets):
        response = admin.call(
            "alter_share_group_offsets",
            0,
            group_id=group,
            topics=[
                {"topic_name": name, "partitions": [{"partition_index": 0, "start_offset": offset}]}
                for name, offset in offsets
            ],
        )
        return response["error_code"], [found["partitions"][0]["error_code"] for found in response["responses"]]

    assert start_offsets() == [(0, 2)]
    listed = kafka_wire.collect(broker.listen, "list_groups", 5, "groups", types_filter=["share"])
    assert {(found["group_type"], found["protocol_type"]) for found in listed} == {("share", "share")}
    assert group in [found["group_id"] for found in listed]
    [seen, none] = admin.call("share_group_describe", 1, group_ids=[group, "unknown_group"])["groups"]
    assert (seen["group_state"], none["error_code"]) == ("Stable", 69)
    [member] = seen["members"]
    assert (member["member_id"], member["client_id"], member["subscribed_topic_names"]) == (ann.id, "test", [topic])
    assert member["assignment"]["topic_partitions"] == [dict(ann.assigned, topic_name=topic)]
    assert move((topic, 2)) == (68, []), "the group has active members"
    ann.heartbeat(leaves=True)
    assert move((f"{topic}.none", 0), (topic, 9)) == (0, [3, 1])
    assert move((topic, 2)) == (0, [0]) and start_offsets() == [(2, 1)]
    deleted = admin.call("delete_share_group_offsets", 0, group_id=group, topics=[{"topic_name": topic}])
    assert (deleted["error_code"], deleted["responses"][0]["error_code"], start_offsets()) == (0, 0, [])


def test_describe_groups_does_not_find_a_share_group(admin, broker, topic, group):
    Member(broker, group, topic).heartbeat()
    described = [admin.call("describe_groups", version, groups=[group])["groups"][0] for version in (5, 6)]
    assert [(row["error_code"], row["group_state"]) for row in described] == [(0, "Dead"), (69, "Dead")]


def test_a_rejected_heartbeat_says_why(admin, topic, group):
    def heartbeat(**fields):
        request = dict(group_id=group, member_id="ann", subscribed_topic_names=[topic])
        response = admin.call("share_group_heartbeat", 1, **request | fields)
        return response["error_code"], response["error_message"]

    error, message = heartbeat(rack_id="r" * 1001)
    assert error == 42 and message.startswith("invalid rack ID")
    offsets = [{"name": topic, "partitions": [{"committed_offset": 0}]}]
    admin.call("offset_commit", 7, group_id=group, generation_id_or_member_epoch=-1, topics=offsets)
    error, message = heartbeat()
    assert error == 23 and f'"{group}"' in message and "not a share group" in message


def test_share_auto_offset_reset_sets_the_start_offset(admin, broker, topic, new_name):
    group = new_name()
    set_generous_timeouts(admin, group)
    produce(admin, topic, "old")

    def described():
        [found] = admin.call("describe_configs", 4, resources=[{"resource_type": GROUP, "resource_name": group}])[
            "results"
        ]
        return [(c["name"], c["value"], c["config_source"]) for c in found["configs"] if "offset.reset" in c["name"]]

    assert described() == [("share.auto.offset.reset", "latest", 5)]
    assert [set_start(admin, group, value) for value in ("latest", "by_duration:1H")] == [0, 40]
    assert described() == [("share.auto.offset.reset", "latest", 8)]
    ann = Member(broker, group, topic).heartbeat()
    assert ann.fetch() == []
    produce(admin, topic, "new")
    wait_until(lambda: ann.fetch() == [(0, 1, 1, "new")], what="the new record")


def test_share_fetch_keeps_within_max_bytes(admin, broker, topic, group):
    produce(admin, topic, *"x" * 60)  # the encoded records are much larger than their values
    ann, jobs = Member(broker, group, topic).heartbeat(), []
    while found := ann.fetch(max_bytes=200):
        assert 61 + 8 * len(found) <= 200
        jobs += found
    assert jobs == [(0, offset, 1, "x") for offset in range(60)], "records that did not fit were not delivered"


@pytest.mark.slow
def test_share_fetch_limits_the_stored_batches_that_it_holds(broker, topic, group):
    """Each range reads two batches of 900 kB, so the limit is reached in the middle of the 38th."""
    sql(
        broker.dsn,
        f"""SET search_path = pgcursus_internal, pgcursus;
            SELECT count(append(log_id, NULL, 0, 3, 3, false, false, 1, true, NULL, NULL, NULL, NULL, '{{x,x,x}}',
                                NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
                                _headers => ARRAY[NULL, header_block(jsonb_build_object('h', repeat('x', 900000))), NULL]))
              FROM topic_definition('{topic}'), generate_series(1, 40);
            SELECT acknowledge(VARIADIC array_agg(receipt) FILTER (WHERE "offset" = 0 OR "offset" % 3 = 1)),
                   release(VARIADIC array_agg(receipt) FILTER (WHERE "offset" > 0 AND "offset" % 3 <> 1))
              FROM take('{group}', '{topic}', 120)""",
    )
    ann = Member(broker, group, topic).heartbeat()
    jobs = [(0, n, 1, "x") for n in range(1, 120) if n % 3 != 1]
    assert (ann.fetch(max_records=120), ann.fetch(max_records=120)) == (jobs[:75], jobs[75:])


def test_share_fetch_acquires_nothing_with_max_bytes_0(admin, broker, topic, group):
    produce(admin, topic, "x")
    ann = Member(broker, group, topic).heartbeat()
    assert ann.fetch(max_bytes=0) == []
    assert ann.fetch() == [(0, 0, 1, "x")]


def test_a_group_starts_by_duration(admin, broker, topic, new_name):
    group, now_ms = new_name(), int(time.time() * 1000)
    assert set_start(admin, group, "by_duration:PT1H") == 0
    set_generous_timeouts(admin, group)
    for value, age_ms in ("old", 7200000), ("new", 600000):
        produce(admin, topic, value, base_timestamp=now_ms - age_ms, max_timestamp=now_ms - age_ms)
    assert Member(broker, group, topic).heartbeat().fetch() == [(0, 1, 1, "new")]


def test_record_locks_are_limited_per_partition(admin, broker, make_topic, group):
    topic = make_topic(2)
    assert set_config(admin, group, "share.partition.max.record.locks", "2") == 0
    for partition in 0, 1:
        produce(admin, topic, *"abcd", partition=partition)
    ann, bob = Member(broker, group, topic).heartbeat(), Member(broker, group, topic).heartbeat()
    assert [job[:2] for job in ann.fetch(max_records=4)] == [(0, 0), (0, 1), (1, 0), (1, 1)]
    assert bob.fetch() == []
    bob.begin(wait_ms=MINUTES)
    assert ann.acknowledge((1, 0, 0, [ACCEPT])) == [0]
    assert bob.finish() == [(1, 2, 1, "c")]


def test_renewal_can_be_disabled(admin, broker, topic, group):
    assert set_config(admin, group, "share.renew.acknowledge.enable", "false") == 0
    produce(admin, topic, "a")
    ann = Member(broker, group, topic).heartbeat()
    assert len(ann.fetch()) == 1
    assert ann.acknowledge((0, 0, 0, [RENEW]), is_renew_ack=True) == [121]
    assert ann.acknowledge((0, 0, 0, [ACCEPT])) == [0]


def test_read_uncommitted_delivers_open_and_aborted_transactions(admin, broker, topic, group):
    assert set_config(admin, group, "share.isolation.level", "read_uncommitted") == 0
    session = admin.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=MINUTES)
    session = {name: session[name] for name in ("producer_id", "producer_epoch")}
    batch = dict(records=[[None, "open"]], base_sequence=0, attributes=16, **session)
    assert admin.produce_batch(topic, batch, version=12, transactional_id=topic)["error_code"] == 0
    ann = Member(broker, group, topic).heartbeat()
    assert ann.fetch() == [(0, 0, 1, "open")]
    assert admin.call("end_txn", 3, transactional_id=topic, committed=False, **session)["error_code"] == 0
    assert ann.fetch(acknowledgements=[(0, 0, 0, [RELEASE])]) == [(0, 0, 2, "open")]


@pytest.mark.parametrize("commits, expected", [(False, []), (True, [(0, 0, 2, "open")])])
def test_a_switch_to_read_committed_applies_to_redeliveries(admin, broker, topic, group, commits, expected):
    assert set_config(admin, group, "share.isolation.level", "read_uncommitted") == 0
    session = admin.call("init_producer_id", 4, transactional_id=topic, transaction_timeout_ms=MINUTES)
    session = {name: session[name] for name in ("producer_id", "producer_epoch")}
    batch = dict(records=[[None, "open"]], base_sequence=0, attributes=16, **session)
    assert admin.produce_batch(topic, batch, version=12, transactional_id=topic)["error_code"] == 0
    ann = Member(broker, group, topic).heartbeat()
    assert ann.fetch() == [(0, 0, 1, "open")]
    assert set_config(admin, group, "share.isolation.level", "read_committed") == 0
    assert ann.fetch(acknowledgements=[(0, 0, 0, [RELEASE])]) == []
    assert admin.call("end_txn", 3, transactional_id=topic, committed=commits, **session)["error_code"] == 0
    sql(broker.dsn, f"SELECT pgcursus.run_job_now(j.group, topic, id) FROM pgcursus.jobs j WHERE topic = '{topic}'")
    assert ann.fetch() == expected


def test_heartbeat_interval_and_session_timeout_follow_the_configs(admin, broker, topic, group):
    assert set_config(admin, group, "share.session.timeout.ms", "1000") == 40, "not above the heartbeat interval"
    running = Member(broker, group, topic).heartbeat()
    assert set_config(admin, group, "share.heartbeat.interval.ms", "300") == 0
    assert running.heartbeat().heartbeat_interval_ms == 300
    running.heartbeat(leaves=True)
    ann = Member(broker, group, topic).heartbeat()
    for age_ms, members in (MINUTES // 2, 1), (MINUTES, 0):
        age_member(broker.dsn, ann.id, age_ms)
        assert len(admin.call("share_group_describe", 1, group_ids=[group])["groups"][0]["members"]) == members


def test_a_waiting_former_member_does_not_delay_the_records_of_a_member(admin, broker, topic, group):
    gone, ann, bob = (Member(broker, group, topic).heartbeat() for _ in range(3))
    gone.heartbeat(leaves=True)
    for member in gone, ann:
        member.begin(MINUTES)
        assert bob.fetch() == []  # gives the request time to begin its wait
    produce(admin, topic, "a")
    assert ann.finish() == [(0, 0, 1, "a")]
