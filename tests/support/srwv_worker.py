"""A member of an SRWV share group."""

import struct

from srwv_wire import Reader, decode_record

SKIP, ACCEPT, RELEASE, REJECT, EXTEND = range(5)


class Worker:
    """Joins the group on construction. Fetched records are (partition, offset, delivery count, value)."""

    def __init__(self, connection, group, topic):
        self.connection, self.group = connection, group
        joined = connection.call("share_group_heartbeat", group_id=group, topics=[topic])
        self.id, self.epoch = joined["member_id"], joined["member_epoch"]
        [self.assigned] = joined["assignment"]

    def parts(self, acknowledgements=()):
        """Returns the topics of a request, with acknowledgements given as (partition, first, last, types)."""
        return [
            {
                "topic_id": self.assigned["topic_id"],
                "partitions": [
                    {
                        "partition": p,
                        "acknowledgements": [
                            {"first_offset": first, "last_offset": last, "types": bytes(types)}
                            for partition, first, last, types in acknowledgements
                            if partition == p
                        ],
                    }
                    for p in self.assigned["partitions"]
                ],
            }
        ]

    def begin(self, wait_ms=0, acknowledgements=(), max_bytes=1 << 20):
        return self.connection.begin(
            "share_fetch",
            group_id=self.group,
            member_id=self.id,
            max_wait_ms=wait_ms,
            max_bytes=max_bytes,
            topics=self.parts(acknowledgements),
        )

    def finish(self, number):
        [topic] = self.connection.finish(number)["topics"]
        self.errors = [part["error_code"] for part in topic["partitions"]]
        jobs = []
        for part in topic["partitions"]:
            reader = Reader(part["records"] or b"")
            for acquired in part["acquired"]:
                while (
                    reader.at < len(reader.data)
                    and struct.unpack_from(">q", reader.data, reader.at)[0] <= acquired["last_offset"]
                ):
                    record = decode_record(reader)
                    assert record["offset"] >= acquired["first_offset"]
                    jobs.append((part["partition"], record["offset"], acquired["delivery_count"], record["value"]))
            assert reader.at == len(reader.data), "records that were not acquired"
        return jobs

    def fetch(self, wait_ms=0, **fields):
        return self.finish(self.begin(wait_ms, **fields))

    def acknowledge(self, *acknowledgements):
        """Returns the error code of each partition."""
        response = self.connection.call(
            "share_acknowledge", group_id=self.group, member_id=self.id, topics=self.parts(acknowledgements)
        )
        return [part["error_code"] for part in response["topics"][0]["partitions"]]
