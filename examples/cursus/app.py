"""A shop on cursus-client. It exits with status 1 if a step fails, and survives the loss of a broker."""

import argparse
import sys
import threading
import time
import uuid

import cursus
from cursus.connection.sync_conn import SyncConnection
from cursus.protocol.decoder import decode_ok_fields
from cursus.protocol.encoder import encode_message

ORDERS, INVOICES, HISTORY = "shop-orders", "shop-invoices", "shop-history"
PARTITIONS = 2
TIMEOUT_SECONDS = 60  # longer than a group's session timeout


def retry(action, *arguments):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return action(*arguments)
        except cursus.ConnectionError as error:
            if time.monotonic() > deadline:
                sys.exit(f"giving up: {error}")
            print(f"retrying: {error}", file=sys.stderr)
            time.sleep(0.5)


def command(address, line):
    """Sends a command for which the SDK has no method, and returns the fields of the response."""
    with SyncConnection(address, timeout_ms=TIMEOUT_SECONDS * 1000) as connection:
        connection.write_frame(encode_message("", line))
        response = connection.read_frame().decode()
    if response.endswith("retryable=true"):
        raise cursus.ConnectionError(response)
    if not response.startswith("OK"):
        sys.exit(f"{line}: {response}")
    return decode_ok_fields(response)


def publish(address, orders):
    config = cursus.ProducerConfig(
        ORDERS,
        brokers=[address],
        partitions=PARTITIONS,
        acks=cursus.Acks.ALL,
        idempotent=True,
        flush_timeout_ms=TIMEOUT_SECONDS * 1000,
    )
    with cursus.Producer(config) as producer:
        for order in orders:
            producer.send(order)
        producer.flush()  # reports no errors
        if producer.unique_ack_count != len(orders):
            sys.exit(f"only {producer.unique_ack_count} of {len(orders)} orders were acknowledged")


def consume(address, topic, group, mode, payloads):
    """Reads until all of `payloads` have arrived. A record can arrive more than once."""
    missing = set(payloads)

    def read(consumer):
        for message in consumer:
            missing.discard(message.payload)
            if not missing:
                return
        raise cursus.ConnectionError(f"{len(missing)} records of {topic} have not arrived")

    config = cursus.ConsumerConfig(topic, brokers=[address], group_id=group, mode=mode, immediate_commit=True)
    with cursus.Consumer(config) as consumer:
        timeout = threading.Timer(TIMEOUT_SECONDS, consumer.close)
        timeout.start()
        try:
            retry(read, consumer)  # the same consumer, so that it keeps its member ID
        finally:
            timeout.cancel()


def begin_transaction(address):
    producer = command(address, "INIT_PRODUCER_ID transactional_id=shop")
    session = f"transactional_id=shop producerId={producer['producerId']} epoch={producer['epoch']}"
    command(address, f"BEGIN_TXN {session}")
    return session


def publish_atomically(address, invoices):
    """The retries follow docs/guides/crs2.md#crs2-transactions."""
    session = retry(begin_transaction, address)
    for sequence, invoice in enumerate(invoices, start=1):
        retry(command, address, f"TXN_PUBLISH {session} topic={INVOICES} seqNum={sequence} message={invoice}")
    retry(command, address, f"END_TXN {session} result=commit")


def append_once(store, key, version, event):
    if store.stream_version(key) < version:  # an earlier attempt may have lost only its response
        store.append(key, version, event)


def record_history(address, key, steps):
    with cursus.EventStore(address, HISTORY, producer_id="shop") as store:
        retry(store.create_topic, PARTITIONS)
        for version, step in enumerate(steps, start=1):
            retry(append_once, store, key, version, cursus.Event(type=step, payload=f"the orders were {step}"))
        stored = [event.type for event in retry(store.read_stream, key).events]
    if stored != steps:
        sys.exit(f"event stream {key} has {stored} instead of {steps}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address", nargs="?", default="127.0.0.1:9010", help="of the adapter (default: %(default)s)")
    address = parser.parse_args().address

    customer = uuid.uuid4().hex[:8]  # distinguishes this run's records
    orders = [f"order {number} of {customer}" for number in range(20)]
    invoices = [f"9 € for {order}" for order in orders]
    for topic in ORDERS, INVOICES:
        retry(command, address, f"CREATE topic={topic} partitions={PARTITIONS}")

    publish(address, orders)
    print(f"published {len(orders)} orders")
    consume(address, ORDERS, "shop-billing", cursus.ConsumerMode.POLLING, orders)
    print(f"consumed {len(orders)} orders in a group")
    publish_atomically(address, invoices)
    print(f"committed {len(invoices)} invoices in a transaction")
    consume(address, INVOICES, "shop-mail", cursus.ConsumerMode.STREAMING, invoices)
    print(f"streamed {len(invoices)} invoices")
    steps = ["placed", "billed", "mailed"]
    record_history(address, customer, steps)
    print(f"appended {len(steps)} events")


if __name__ == "__main__":
    main()
