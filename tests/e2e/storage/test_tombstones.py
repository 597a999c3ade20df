"""A tombstone deletes its key, whichever client wrote the value or the tombstone."""

import itertools

import pytest

import cli_command
import populated
from harness import sql, wait_until
from record_senders import Record, Senders

pytestmark = pytest.mark.slow

PROMPT = dict(log_segment_roll_ms=1, log_compaction_check_interval_ms=50, log_min_cleanable_dirty_ratio=0.001)
CREATE = """SELECT pgcursus.create_topic('people', 1, '{"cleanup.policy": "compact"}')"""
VALUES = "SELECT key_text FROM pgcursus.records('people') WHERE payload IS NOT NULL"
SENDERS = "kafka_plain rest srwv_produce crs2_batch sql_publish_now".split()
COMMAND_OPTIONS = ["--producer-id", "--transactional-id"]


def test_the_tombstone_of_any_client_deletes_the_value_of_any_other(start_broker, database):
    broker = start_broker(database, **PROMPT)
    sql(database, CREATE)
    clients = SENDERS + COMMAND_OPTIONS
    pairs = list(itertools.product(clients, repeat=2))
    with Senders(broker) as senders:
        for role, value in (0, b"personal"), (1, None):
            for client in clients:
                keys = ["+".join(pair).encode() for pair in pairs if pair[role] == client]
                if client in COMMAND_OPTIONS:
                    lines = b"".join(key + b":" + (value or b"") + b"\n" for key in keys)
                    status, _, error = cli_command.run(
                        broker, "produce", "people", "-Z", "-K:", client, f"client-{role}", data=lines
                    )
                    assert status == 0, error
                else:
                    for key in keys:
                        getattr(senders, client)("people", [Record(key=key, value=value)])
    wait_until(lambda: sql(database, VALUES) == [], what="compaction to remove every value")
    assert len(sql(database, "SELECT key_text FROM pgcursus.records('people')")) == len(pairs)


# Both values survive the compaction of 0.4.0 and 0.5.0: one is its producer's latest record, and one is in a CRS2 transaction.
KEPT_VALUES = """
    SET search_path = pgcursus_internal, pgcursus;
    SELECT log_id FROM topic_definitions WHERE name = 'people' \\gset
    SELECT FROM append(:log_id, NULL, 0, 1, NULL, _producer_id => 'signup', _producer_epoch => 0, _payloads => '{a}', _keys => '{ann}');
    SELECT producer_id, producer_epoch FROM init_producer_id('eraser', 100000, 200) \\gset
    SELECT FROM begin_transaction('eraser', :'producer_id', :producer_epoch, 60000);
    SELECT FROM append_transactional(:log_id, NULL, 0, 1, 'eraser', :'producer_id', :producer_epoch, 0, 1, '{b}', '{bob}', NULL, NULL, NULL, NULL);
    SELECT FROM end_transaction('eraser', :'producer_id', :producer_epoch, true, NULL, 200);
    SELECT FROM publish_batch_now('people', '{eve,ann,bob,eve}'::text[], '{1,NULL,NULL,2}'::text[]);
    DO $$ BEGIN WHILE (compact_logs(0, 1, 0)).more LOOP END LOOP; END $$
"""


@pytest.mark.parametrize("dump", populated.RELEASE_DUMPS[:2], ids=lambda dump: dump.name)
def test_an_upgrade_removes_the_values_that_compaction_has_kept(start_broker, cluster, dump):
    database = cluster.create_database(template=None)
    sql(database, populated.read_dump(dump))
    sql(database, f"{CREATE}; {KEPT_VALUES}")
    assert sql(database, VALUES) == [["ann"], ["bob"], ["eve"]]
    start_broker(database, log_compaction_check_interval_ms=50, **populated.NO_EXPIRY)
    wait_until(lambda: sql(database, VALUES) == [["eve"]], what="compaction to remove the deleted values")
