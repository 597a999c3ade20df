"""A member of a CRS2 consumer group that commits offsets, and the records for it to consume."""

from crs2client import BrokerError
from harness import sql, wait_until


def fill(client, topic, count):
    """Publishes records whose payload is the topic's last character and a number from 0."""
    for number in range(count):
        client.publish(topic, f"{topic[-1]}{number}")


def wait_for_log_start(broker, topic, log_start):
    """A broker serves removed records from its cache until it is notified."""

    def is_removed():
        try:
            client.consume(topic, offset=log_start - 1, standalone="true")
        except BrokerError as error:
            return error.code == "OFFSET_OUT_OF_RANGE"
        return False

    with broker.client() as client:
        wait_until(is_removed, what=f"the log start offset {log_start}")


def remove_records(broker, topic, log_start):
    """Advances the log start offset of partition 0, as retention does."""
    sql(
        broker.dsn,
        f"""SELECT pgcursus_internal.trim_partitions(ARRAY[log_id], '{{0}}', '{{{log_start}}}')
              FROM pgcursus_internal.topic_definitions WHERE name = '{topic}'""",
    )
    wait_for_log_start(broker, topic, log_start)


def member_of(client, group, topic, name="m"):
    response = client.call("JOIN_GROUP", group=group, member=name, topic=topic).ok_fields
    return response["member"], int(response["generation"])


class Consumer:
    """A member of a group of one topic."""

    def __init__(self, client, group, topic, name="m"):
        self.client, self.group, self.topic = client, group, topic
        self.member, self.generation = member_of(client, group, topic, name)

    def fields(self, **changes):
        return dict(topic=self.topic, group=self.group, member=self.member, generation=self.generation) | changes

    def commit(self, partition, offset, **changes):
        return self.client.call("COMMIT_OFFSET", **self.fields(partition=partition, offset=offset, **changes)).text

    def batch(self, offsets, **changes):
        return self.client.call("BATCH_COMMIT", **self.fields(offsets=offsets, **changes)).text

    def consume(self, partition=0, offset=0, client=None, **more):
        response = (client or self.client).consume(
            self.topic, partition, offset, member=self.member, group=self.group, generation=self.generation, **more
        )
        return [record.offset for record in response.records]
