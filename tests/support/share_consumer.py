"""A member of a Kafka share group (KIP-932)."""

import base64
import uuid

import kafka_wire

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)


GROUP = 32  # the config resource type of a group


class Member:
    """Fetched records are (partition, offset, delivery count, value)."""

    def __init__(self, broker, group, topic):
        self.connection, self.group, self.topic = kafka_wire.Client(broker.listen), group, topic
        self.id, self.member_epoch, self.session_epoch = (
            base64.urlsafe_b64encode(uuid.uuid4().bytes)[:22].decode(),
            0,
            0,
        )

    def heartbeat(self, leaves=False):
        joins = self.member_epoch == 0
        response = self.connection.call(
            "share_group_heartbeat",
            1,
            group_id=self.group,
            member_id=self.id,
            member_epoch=-1 if leaves else self.member_epoch,
            subscribed_topic_names=[self.topic] if joins else None,
        )
        assert (response["error_code"], response["assignment"] is None) == (0, leaves)
        self.member_epoch, self.heartbeat_interval_ms = response["member_epoch"], response["heartbeat_interval_ms"]
        if not leaves:
            [self.assigned] = response["assignment"]["topic_partitions"]
        return self

    def topics(self, acknowledgements=()):
        """Returns the topics of a request, with acknowledgements given as (partition, first, last, types)."""
        return [
            {
                "topic_id": self.assigned["topic_id"],
                "partitions": [
                    {
                        "partition_index": p,
                        "acknowledgement_batches": [
                            {"first_offset": first, "last_offset": last, "acknowledge_types": types}
                            for partition, first, last, types in acknowledgements
                            if partition == p
                        ],
                    }
                    for p in self.assigned["partitions"]
                ],
            }
        ]

    def begin(self, wait_ms=0, acknowledgements=(), max_records=100, **fields):
        """Sends ShareFetch. It lists the partitions only to open the share session or to acknowledge records."""
        topics = self.topics(acknowledgements) if acknowledgements or self.session_epoch == 0 else []
        self.connection.begin(
            "share_fetch",
            2,
            dict(
                group_id=self.group,
                member_id=self.id,
                share_session_epoch=self.session_epoch,
                max_wait_ms=wait_ms,
                max_records=max_records,
                topics=topics,
                **fields,
            ),
        )
        self.session_epoch += 1

    def finish(self):
        response = self.connection.finish()
        assert response["error_code"] == 0
        parts = [part for topic in response["responses"] for part in topic["partitions"]]
        self.errors = [part["acknowledge_error_code"] for part in parts]
        assert all(part["error_code"] == 0 for part in parts)
        jobs = []
        for part in parts:
            counts = {
                offset: acquired["delivery_count"]
                for acquired in part["acquired_records"]
                for offset in range(acquired["first_offset"], acquired["last_offset"] + 1)
            }
            records = {r["offset"]: r["value"] for batch in part["records"] or [] for r in batch["records"]}
            assert list(records) == list(counts), "exactly the acquired records are returned, in order"
            jobs += [
                (part["partition_index"], offset, counts[offset], bytes.fromhex(value).decode())
                for offset, value in records.items()
            ]
        return jobs

    def fetch(self, *args, **fields):
        self.begin(*args, **fields)
        return self.finish()

    def acknowledge(self, *acknowledgements, ends=False, **fields):
        """Sends ShareAcknowledge and returns the error code of each partition."""
        response = self.connection.call(
            "share_acknowledge",
            2,
            group_id=self.group,
            member_id=self.id,
            topics=self.topics(acknowledgements),
            share_session_epoch=-1 if ends else self.session_epoch,
            **fields,
        )
        self.session_epoch = 0 if ends else self.session_epoch + 1
        assert response["error_code"] == 0
        return [part["error_code"] for topic in response["responses"] for part in topic["partitions"]]


def set_start(admin, group, value):
    return set_config(admin, group, "share.auto.offset.reset", value)


def set_config(admin, group, name, value):
    response = admin.call(
        "incremental_alter_configs",
        1,
        resources=[{"resource_type": GROUP, "resource_name": group, "configs": [{"name": name, "value": value}]}],
    )
    return response["responses"][0]["error_code"]
