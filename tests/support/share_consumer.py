"""A member of a Kafka share group (KIP-932)."""

import base64
import uuid

import kafka_wire

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)


GROUP = 32  # the type of a resource that has configs


class Member:
    """Jobs are (partition, offset, delivery, value)."""

    def __init__(self, node, group, topic):
        self.connection, self.group, self.topic = kafka_wire.Client(node.listen), group, topic
        self.id, self.member_epoch, self.session_epoch = (
            base64.urlsafe_b64encode(uuid.uuid4().bytes)[:22].decode(),
            0,
            0,
        )

    def beat(self, leaves=False):
        joins = self.member_epoch == 0
        answer = self.connection.call(
            "share_group_heartbeat",
            1,
            group_id=self.group,
            member_id=self.id,
            member_epoch=-1 if leaves else self.member_epoch,
            subscribed_topic_names=[self.topic] if joins else None,
        )
        assert (answer["error_code"], answer["assignment"] is None) == (0, leaves)
        self.member_epoch = answer["member_epoch"]
        if not leaves:
            [self.assigned] = answer["assignment"]["topic_partitions"]
        return self

    def topics(self, settled=()):
        """With what became of (partition, first, last, types)."""
        return [
            {
                "topic_id": self.assigned["topic_id"],
                "partitions": [
                    {
                        "partition_index": p,
                        "acknowledgement_batches": [
                            {"first_offset": first, "last_offset": last, "acknowledge_types": types}
                            for partition, first, last, types in settled
                            if partition == p
                        ],
                    }
                    for p in self.assigned["partitions"]
                ],
            }
        ]

    def begin(self, wait_ms=0, settled=(), most=100, **fields):
        """Names the partitions only when the session begins, or when there is something to say of them."""
        topics = self.topics(settled) if settled or self.session_epoch == 0 else []
        self.connection.begin(
            "share_fetch",
            2,
            dict(
                group_id=self.group,
                member_id=self.id,
                share_session_epoch=self.session_epoch,
                max_wait_ms=wait_ms,
                max_records=most,
                topics=topics,
                **fields,
            ),
        )
        self.session_epoch += 1

    def finish(self):
        answer = self.connection.finish()
        assert answer["error_code"] == 0
        parts = [part for topic in answer["responses"] for part in topic["partitions"]]
        self.errors = [part["acknowledge_error_code"] for part in parts]
        assert all(part["error_code"] == 0 for part in parts)
        jobs = []
        for part in parts:
            counts = {
                offset: lot["delivery_count"]
                for lot in part["acquired_records"]
                for offset in range(lot["first_offset"], lot["last_offset"] + 1)
            }
            records = {r["offset"]: r["value"] for batch in part["records"] or [] for r in batch["records"]}
            assert list(records) == list(counts), "what was acquired, in order, and nothing else"
            jobs += [
                (part["partition_index"], offset, counts[offset], bytes.fromhex(value).decode())
                for offset, value in records.items()
            ]
        return jobs

    def fetch(self, *args, **fields):
        self.begin(*args, **fields)
        return self.finish()

    def settle(self, *settled, ends=False, **fields):
        """The errors of the partitions that are named."""
        answer = self.connection.call(
            "share_acknowledge",
            2,
            group_id=self.group,
            member_id=self.id,
            topics=self.topics(settled),
            share_session_epoch=-1 if ends else self.session_epoch,
            **fields,
        )
        self.session_epoch = 0 if ends else self.session_epoch + 1
        assert answer["error_code"] == 0
        return [part["error_code"] for topic in answer["responses"] for part in topic["partitions"]]


def set_start(admin, group, value):
    answer = admin.call(
        "incremental_alter_configs",
        1,
        resources=[
            {
                "resource_type": GROUP,
                "resource_name": group,
                "configs": [{"name": "share.auto.offset.reset", "value": value}],
            }
        ],
    )
    return answer["responses"][0]["error_code"]
