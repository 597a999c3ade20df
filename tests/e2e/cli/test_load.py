"""Concurrent producers and consumers on two brokers: no loss, no duplicates, dense offsets and producer order."""

import threading

import pytest

from crs2client import Batch, Record, encode_batch
from harness import SANITIZED, Load

pytestmark = pytest.mark.slow


def tail(broker, topic, partition, stop, out):
    """Consumes a partition until a response is empty after `stop` is set."""
    with broker.client() as client:
        while True:
            last_round = stop.is_set()
            records = client.consume(topic, partition, len(out), wait_ms=200).records
            assert [r.offset for r in records] == list(range(len(out), len(out) + len(records)))
            out += [r.payload for r in records]
            if last_round and not records:
                return


@pytest.mark.parametrize("partitions, acks, records", [(4, "all", 6000), (1, "1", 3000)])
def test_concurrent_producers_store_each_record_once(broker, second_broker, make_topic, partitions, acks, records):
    brokers, topic = [broker, second_broker], make_topic(partitions)
    stop, seen, threads = threading.Event(), [[] for _ in range(partitions)], []
    for partition in range(partitions):
        thread = threading.Thread(
            target=tail, args=(brokers[partition % len(brokers)], topic, partition, stop, seen[partition])
        )
        thread.start()
        threads.append(thread)
    with Load(brokers, topic, partitions, threads=16, acks=acks) as load:
        load.wait_for_acks(records // 6 if SANITIZED else records, 60)
    stop.set()
    for thread in threads:
        thread.join(120)
        assert not thread.is_alive()
    assert load.rejections == [] and load.wrong == []
    load.verify(brokers[0])
    for partition, payloads in enumerate(seen):
        mine = {name for name, (acked_partition, _) in load.acked.items() if acked_partition == partition}
        assert len(payloads) == len(set(payloads)) and set(payloads) == mine, "the consumer saw each record once"


def test_a_broker_killed_under_load_loses_nothing(start_broker, database):
    brokers = [start_broker(database) for _ in range(2)]
    with brokers[0].client() as client:
        client.call("CREATE", topic="t", partitions=2)
    with Load(brokers, "t", 2, threads=8) as load:
        load.wait_for_acks(300)
        brokers[1].kill()
        load.wait_for_acks(300)
    # The only errors are the lost connections to the killed broker.
    assert load.wrong and not [p for p in load.wrong if hasattr(p, "code")]
    load.wrong.clear()
    load.verify(brokers[0])


def test_batches_resent_to_another_broker_after_a_kill_are_stored_once(start_broker, database):
    first, second = [start_broker(database) for _ in range(2)]
    sent, client = [], first.client()
    client.call("CREATE", topic="t", partitions=1)
    for number in range(20):
        records = [
            Record(b"%d" % n, producer_id=b"p", seq_num=n, epoch=1) for n in range(5 * number + 1, 5 * number + 6)
        ]
        sent.append(Batch("t", records=records, acks="all", idempotent=True))
        client.send_payload("PUBLISH", encode_batch(sent[-1]))
    assert [client.recv().json["last_offset"] for _ in range(2)] == [4, 9]
    first.kill()
    with second.client() as again:
        for number, batch in enumerate(sent):
            assert again.publish_batch(batch)["last_offset"] == 5 * number + 4
        assert [r.payload for r in again.consume("t").records] == [b"%d" % n for n in range(1, 101)]
