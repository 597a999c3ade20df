"""The objects that the requests of rights_cases.py refer to."""

import contextlib
import base64
import functools
import json
import re

import srwv_wire
from credentials import log_in
from group_member import generous_timeouts
from harness import sql
from registry_client import Registry
from rights_clients import PASSWORD, error_codes, leaves

SECRET = "classified"  # the content of every record, value, object and schema
NAME = re.compile(r"w\d+x-[a-z]+")  # the name of an object in any world
PLACEHOLDER = re.compile(r"\{(\w+)\}")
# The kinds of resource that a placeholder names. The other placeholders are state, such as a member ID.
RESOURCES = {
    "topic": "topic new_topic topic_id topic_instance event_topic aggregate_topic compacted_topic"
    " exhausted_topic routed_topic",
    "group": "group new_group crs2_group streams_group share_group",
    "transactional_id": "transactional_id crs2_transactional_id",
    "bucket": "bucket new_bucket",
    "store": "store new_store",
    "subject": "subject new_subject deleted_subject schema_id schema_guid",
}


def resources_in(template):
    found = {name for _, value in leaves(template) for name in PLACEHOLDER.findall(str(value))}
    return {resource for resource, names in RESOURCES.items() if found & set(names.split())}


class Administrator(contextlib.ExitStack):
    """The connections of the user `root`."""

    def __init__(self, broker):
        super().__init__()
        self.dsn = broker.dsn
        self._kafka = self.enter_context(contextlib.closing(log_in(broker, "PLAIN", "root", PASSWORD)))
        self.crs2 = self.enter_context(broker.client()).call
        self.srwv = self.enter_context(srwv_wire.Client(broker.listen)).call
        self.crs2("AUTH", principal="root", token=PASSWORD)
        self.srwv("authenticate", principal="root", token=PASSWORD)
        self.registry = Registry(broker, f"root:{PASSWORD}")

    def kafka(self, api, version, **fields):
        response = self._kafka.call(api, version, **fields)
        assert not error_codes(response), response
        return response


class World:
    """One object of each kind, with a common prefix. A property creates its object when a request first uses it.

    The topic of a closed world has the policy `acl`, which lets `reader` read, `writer` write, and `owner` do both.
    """

    def __init__(self, number, is_closed=False):
        self.prefix, self.is_closed, self.root = f"w{number}x-", is_closed, None
        self.reader, self.writer, self.owner = f"reader{number}", f"writer{number}", f"owner{number}"
        self.new_topic, self.new_bucket, self.new_store = map(self.name_of, ("topic", "bucket", "store"))
        self.new_group = self.name_of("group")
        self.schema = json.dumps({"type": "fixed", "name": SECRET, "size": number + 1})
        self.schema_value = json.dumps(base64.b64encode(bytes(number + 1)).decode())

    def name_of(self, resource):
        return self.prefix + ("topic-value" if resource == "subject" else resource.partition("_")[0])

    def render(self, template):
        """Replaces each "{name}" with the property of that name."""
        if isinstance(template, dict):
            return {key: self.render(value) for key, value in template.items()}
        if isinstance(template, list):
            return [self.render(value) for value in template]
        if not isinstance(template, str):
            return template
        if whole := PLACEHOLDER.fullmatch(template):
            return getattr(self, whole[1])
        return PLACEHOLDER.sub(lambda match: str(getattr(self, match[1])), template)

    def _extend_timeouts(self, group):
        self.root.kafka("incremental_alter_configs", 1, resources=generous_timeouts(group))

    def _create_topic(self, **settings):
        if self.is_closed:
            both = f"root,{self.owner}"
            settings.update(auth_policy="acl", read_acl=f"{both},{self.reader}", write_acl=f"{both},{self.writer}")
        self.root.crs2("CREATE", topic=self.new_topic, partitions=1, **settings)
        return self.new_topic

    def _create_event_topic(self, **settings):
        topic = self._create_topic(event_sourcing=True, **settings)
        event = dict(topic=topic, key="k", version=1, message=SECRET)
        self.root.crs2("APPEND_STREAM", **event, event_id="e", producerId="p", seqNum=1)
        self.root.crs2("SAVE_SNAPSHOT", **event)
        return topic

    @functools.cached_property
    def topic(self):
        self.root.crs2("PUBLISH", topic=self._create_topic(), producerId="root", message=SECRET)
        return self.new_topic

    @functools.cached_property
    def event_topic(self):
        return self._create_event_topic()

    @functools.cached_property
    def aggregate_topic(self):
        return self._create_event_topic(aggregate_replay=True, idempotent=True)

    @functools.cached_property
    def compacted_topic(self):
        return self._create_topic(cleanup_policy="compact")

    def _nacked_topic(self, is_routed):
        sql(
            self.root.dsn,
            f"""INSERT INTO pgcursus_internal.nack_retries (log_id, partition, record_offset, is_routed, counts, expires_at)
                SELECT log_id, 0, 0, {is_routed}, '{{"root": 3}}', now() + interval '1 day'
                  FROM pgcursus_internal.topic_definition('{self.topic}')
                    ON CONFLICT DO NOTHING""",
        )
        return self.topic

    @functools.cached_property
    def exhausted_topic(self):
        """A topic whose record the next Nack dead-letters: that of root, or of any user if nack_max_retries is 0."""
        return self._nacked_topic(is_routed=False)

    @functools.cached_property
    def routed_topic(self):
        """A topic whose record is already dead-lettered, so that a Nack needs no write access."""
        return self._nacked_topic(is_routed=True)

    @functools.cached_property
    def topic_instance(self):
        return self.root.crs2("DESCRIBE", topic=self.topic).json["definition"]["instance_id"]

    @functools.cached_property
    def topic_id(self):
        return self.root.kafka("metadata", 12, topics=[{"name": self.topic}])["topics"][0]["topic_id"]

    @functools.cached_property
    def group(self):
        group = self.name_of("group")
        topics = [{"name": self.topic, "partitions": [{"committed_offset": 0}]}]
        self.root.kafka("offset_commit", 7, group_id=group, generation_id_or_member_epoch=-1, topics=topics)
        return group

    @functools.cached_property
    def _joined(self):
        timeouts = dict(session_timeout_ms=600000, rebalance_timeout_ms=600000)
        protocol = dict(protocol_type="test", protocols=[{"name": "test"}])
        joined = self.root.kafka("join_group", 3, group_id=self.group, **timeouts, **protocol)
        member = dict(member_id=joined["member_id"], generation_id=joined["generation_id"])
        assignments = [{"member_id": joined["member_id"], "assignment": SECRET.encode().hex()}]
        self.root.kafka("sync_group", 3, group_id=self.group, **member, assignments=assignments)
        return member

    member = property(lambda self: self._joined["member_id"])
    generation = property(lambda self: self._joined["generation_id"])

    @functools.cached_property
    def crs2_group(self):
        self.root.crs2("REGISTER_GROUP", group=self.name_of("group"), topic=self.topic)
        return self.name_of("group")

    @functools.cached_property
    def _crs2_joined(self):
        return self.root.crs2("JOIN_GROUP", group=self.crs2_group, topic=self.topic, member="m").ok_fields

    crs2_member = property(lambda self: self._crs2_joined["member"])
    crs2_generation = property(lambda self: self._crs2_joined["generation"])

    @functools.cached_property
    def consumer_group(self):
        """`group`, after a member has joined it with the consumer protocol."""
        self._extend_timeouts(self.group)
        self.root.srwv("consumer_group_heartbeat", group_id=self.group, subscribed_topics=[self.topic])
        return self.group

    @functools.cached_property
    def streams_group(self):
        subtopologies = [{"subtopology_id": "0", "source_topics": [self.topic]}]
        self._extend_timeouts(self.new_group)
        self.root.srwv("streams_group_heartbeat", group_id=self.new_group, subtopologies=subtopologies)
        return self.new_group

    @functools.cached_property
    def share_group(self):
        self._extend_timeouts(self.new_group)
        joined = self.root.srwv("share_group_join", group_id=self.new_group, topics=[self.topic])
        self.root.srwv("share_group_leave", group_id=self.new_group, member_id=joined["member_id"])
        topics = [{"topic_name": self.topic, "partitions": [{"start_offset": 0}]}]
        self.root.kafka("alter_share_group_offsets", 0, group_id=self.new_group, topics=topics)
        return self.new_group

    @functools.cached_property
    def share_member(self):
        return self.root.srwv("share_group_join", group_id=self.share_group, topics=[self.topic])["member_id"]

    @functools.cached_property
    def leasing_member(self):
        """A member of the share group that has acquired the first record."""
        topics = [{"topic_id": self.topic_id, "partitions": [{"max_bytes": 9999}]}]
        member = dict(group_id=self.share_group, member_id=self.share_member)
        self.root.srwv("share_fetch", **member, max_bytes=9999, topics=topics)
        return self.share_member

    @functools.cached_property
    def receipt(self):
        """A receipt for the first record."""
        path = f"/api/v1/topics/{self.topic}/queues/{self.share_group}/take"
        return self.root.registry.request("POST", path, {"lease_ms": 600000})[1]["records"][0]["receipt"]

    @functools.cached_property
    def schedule(self):
        """The row is inserted directly, because the policy of a closed world admits no SQL role to schedule()."""
        sql(
            self.root.dsn,
            f"""INSERT INTO pgcursus_internal.schedule_definitions
                       (name, topic_id, cron, time_zone, payload, roles, next_run_at, due_at)
                SELECT '{self.name_of("schedule")}', topic_id, '@yearly', 'UTC', '{SECRET}', ARRAY[current_user],
                       now() + '1 year', now() + '1 year'
                  FROM pgcursus_internal.topic_definitions WHERE name = '{self.topic}'""",
        )
        return self.name_of("schedule")

    @functools.cached_property
    def _producer(self):
        name = self.name_of("transactional_id")
        return self.root.kafka("init_producer_id", 1, transactional_id=name, transaction_timeout_ms=600000)

    transactional_id = property(lambda self: self._producer and self.name_of("transactional_id"))
    producer = property(lambda self: self._producer["producer_id"])
    epoch = property(lambda self: self._producer["producer_epoch"])

    @functools.cached_property
    def open_producer(self):
        """The producer, in a transaction."""
        producer = dict(transactional_id=self.transactional_id, producer_id=self.producer, producer_epoch=self.epoch)
        self.root.kafka("add_offsets_to_txn", 3, **producer, group_id=self.group)
        return self.producer

    @functools.cached_property
    def _crs2_session(self):
        return self.root.crs2("INIT_PRODUCER_ID", transactional_id=self.name_of("transactional_id")).ok_fields

    crs2_transactional_id = property(lambda self: self._crs2_session["transactional_id"])
    crs2_producer = property(lambda self: self._crs2_session["producerId"])

    @functools.cached_property
    def open_crs2_producer(self):
        self.root.crs2("BEGIN_TXN", transactional_id=self.crs2_transactional_id, producerId=self.crs2_producer)
        return self.crs2_producer

    @functools.cached_property
    def cross_topic_transaction(self):
        return self.root.srwv("cross_topic_txn_begin", producer_id="p", timeout_seconds=900)["transaction_id"]

    @functools.cached_property
    def bucket(self):
        self.root.srwv("kv_create_bucket", name=self.new_bucket)
        self.root.srwv("kv_put", bucket=self.new_bucket, key=SECRET, value=SECRET.encode())
        return self.new_bucket

    @functools.cached_property
    def store(self):
        self.root.srwv("obj_create_store", store=self.new_store)
        self.root.srwv("obj_put_object", store=self.new_store, name="o", content_type=SECRET, data=SECRET.encode())
        return self.new_store

    @property
    def new_subject(self):
        return f"{self.topic}-value" if self.is_closed else self.name_of("subject")

    @functools.cached_property
    def schema_id(self):
        return self.root.srwv("register_schema", subject=self.new_subject, schema=self.schema)["schema_id"]

    subject = property(lambda self: self.schema_id and self.name_of("subject"))
    schema_guid = property(lambda self: self.root.registry.get(f"/subjects/{self.subject}/versions/1")["guid"])

    @functools.cached_property
    def deleted_subject(self):
        self.root.srwv("delete_subject", subject=self.subject)
        return self.subject

    @functools.cached_property
    def compatibility(self):
        """A level other than the subject's own, which this sets."""
        self.root.srwv("set_compatibility_config", subject=self.subject, compatibility="FULL")
        return "NONE"

    @functools.cached_property
    def mode(self):
        """A mode other than the subject's own, which this sets."""
        assert self.root.registry.request("PUT", f"/mode/{self.subject}", {"mode": "READWRITE"})[0] == 200
        return "READONLY"

    @functools.cached_property
    def acl(self):
        """The resource name of an ACL entry."""
        entry = dict(resource_type=2, resource_name=self.name_of("acl"), resource_pattern_type=3, operation=3)
        self.root.kafka("create_acls", 1, creations=[entry | dict(principal="User:x", host="*", permission_type=3)])
        return self.name_of("acl")

    @functools.cached_property
    def _token(self):
        return self.root.srwv("create_delegation_token", max_lifetime_ms=-1)

    token = property(lambda self: self._token["hmac"])
    token_id = property(lambda self: self._token["token_id"])
