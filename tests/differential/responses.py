"""Normalisation and comparison of decoded responses."""

import collections
import json
import time

# Records are produced with timestamps just before this, in Unix ms. Later times come from a broker's clock.
START_MS = int(time.time() * 1000)

# Identifiers that a broker chooses, by field name.
IDENTIFIERS = {
    "topic_id": "topic",
    "producer_id": "producer",
    "member_id": "member",
    "leader": "member",
    "cluster_id": "cluster",
    "token_id": "token",
    "session_id": "session",
    "hmac": "hmac",
    "subscription_id": "subscription",
    "client_instance_id": "client",
    "replica_directory_id": "directory",
}
NO_IDENTIFIER = (None, "", -1, "00" * 16)
# Fields with prose.
WORDING = {"error_message", "acknowledge_error_message", "batch_index_error_message", "documentation", "status_detail"}
# Fields that describe the machine. Only whether they are set is compared.
LOCAL = {"port", "log_dir", "partition_size", "total_bytes", "usable_bytes"}
# The fields that identify an element of an array. Kafka returns most arrays in the order of a hash table.
KEYS = (
    "name topic topic_name topic_id index partition partition_index group_id member_id transactional_id producer_id "
    "api_key key user mechanism resource_type resource_name pattern_type principal host operation permission_type "
    "entity entity_type subtopology_id token_id"
).split()
# Records and aborted transactions have a producer id too, but are identified by these.
OFFSET_KEYS = ("offset", "first_offset")
# Clients match these results with their requests by position.
POSITIONAL = {"create_acls"}


class Normaliser:
    """Replaces the parts of one broker's responses that legitimately differ from the other's."""

    def __init__(self):
        self.symbols = {}

    def normalise(self, value, step, field=None):
        """An identifier is replaced by the `step` whose response first contained it."""
        if isinstance(value, dict):
            return {name: self.normalise(item, step, name) for name, item in value.items() if name not in WORDING}
        if isinstance(value, list):
            items = flatten_batches(value) if field == "records" else value
            items = [self.normalise(item, step, field) for item in items]
            return sorted(items, key=show) if field == "entity" else items  # an entity is a key itself
        if field in IDENTIFIERS and value not in NO_IDENTIFIER and (field, value) != ("session_id", 0):
            return self.symbols.setdefault((IDENTIFIERS[field], value), f"<{IDENTIFIERS[field]} {step}>")
        if field in LOCAL and value not in (-1, 0, ""):
            return "<set>"
        if isinstance(value, int) and "time" in field and START_MS <= value < 2 * START_MS:
            return "<time>"
        if isinstance(value, str):  # Java replaces bytes that are not UTF-8, in the broker or in the client
            return value.encode(errors="surrogateescape").decode(errors="replace")
        return value


def flatten_batches(batches):
    """The records with the attributes of their batches, since consumers do not see batch boundaries."""
    names = ("attributes", "producer_id", "producer_epoch", "leader_epoch")
    return [record | {name: batch[name] for name in names} for batch in batches for record in batch["records"]]


def by_key(items, is_positional):
    keyed, seen = {}, collections.Counter()
    for item in items:
        names = [name for name in OFFSET_KEYS if name in item] if "producer_id" in item else []
        key = "" if is_positional else ",".join(str(item[name]) for name in names or KEYS if name in item)
        keyed[f"{key}#{seen[key]}" if seen[key] else key] = item
        seen[key] += 1
    return keyed


def error_codes(value):
    """All error codes in a response, except 0."""
    if isinstance(value, list):
        return set().union(*map(error_codes, value))
    if not isinstance(value, dict):
        return set()
    own = {code for name, code in value.items() if name.endswith("error_code") and code}
    return own.union(*map(error_codes, value.values()))


def without_idle_partitions(response):
    """Whether Kafka's ShareFetch response lists a partition without records or errors depends on timing."""
    topics = [
        topic | {"partitions": [row for row in topic["partitions"] if row["acquired_records"] or error_codes(row)]}
        for topic in response["responses"]
    ]
    return response | {"responses": [topic for topic in topics if topic["partitions"]]}


def show(value):
    return json.dumps(value, sort_keys=True)


def compare(api, kafka, ours):
    """Yields (field, Kafka's value, our value). If the responses have different errors, it yields only those."""
    outcomes = [
        response.get("connection") or ",".join(map(str, sorted(error_codes(response)))) or "0"
        for response in (kafka, ours)
    ]
    if outcomes[0] != outcomes[1]:
        yield "errors", *outcomes
    else:
        yield from compare_values("", kafka, ours, api in POSITIONAL)


def compare_values(path, kafka, ours, is_positional):
    if isinstance(kafka, dict) and isinstance(ours, dict):
        for name in kafka | ours:
            yield from compare_values(f"{path}.{name}".lstrip("."), kafka.get(name), ours.get(name), is_positional)
    elif isinstance(kafka, list) and isinstance(ours, list):
        if all(isinstance(item, dict) for item in kafka + ours):
            yield from compare_elements(path, by_key(kafka, is_positional), by_key(ours, is_positional), is_positional)
        elif sorted(map(show, kafka)) != sorted(map(show, ours)):
            yield path, show(kafka), show(ours)
    elif show(kafka) != show(ours):
        yield path, show(kafka), show(ours)


def compare_elements(path, kafka, ours, is_positional):
    for key in kafka | ours:
        # Configs, APIs and features are facts of their own, so their names are part of the field.
        inner = f"{path}[{key}]" if path.endswith(("configs", "api_keys", "features")) else path
        if key in kafka and key in ours:
            yield from compare_values(inner, kafka[key], ours[key], is_positional)
        else:
            yield inner, *(show(side[key]) if key in side else "absent" for side in (kafka, ours))
