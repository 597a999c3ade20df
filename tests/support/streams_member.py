"""A member of a streams group (KIP-1071) that speaks the wire protocol. A task is (subtopology ID, partition)."""

import itertools

GROUP_RESOURCE = 32
_member_numbers = itertools.count(1)  # the assignor breaks ties by member ID


def counting_topology(source, prefix):
    """Subtopology 0 repartitions `source`, and subtopology 1 has a state store."""
    changelog = dict(name=f"{prefix}-changelog", topic_configs=[dict(key="cleanup.policy", value="compact")])
    return [
        dict(subtopology_id="0", source_topics=[source], repartition_sink_topics=[f"{prefix}-repartition"]),
        dict(
            subtopology_id="1",
            repartition_source_topics=[dict(name=f"{prefix}-repartition")],
            state_changelog_topics=[changelog],
        ),
    ]


def configure(client, group, **configs):
    """Sets group configs, such as num_standby_replicas for streams.num.standby.replicas. Returns the error code."""
    changes = [dict(name="streams." + name.replace("_", "."), value=str(value)) for name, value in configs.items()]
    resource = dict(resource_type=GROUP_RESOURCE, resource_name=group, configs=changes)
    return client.call("incremental_alter_configs", 1, resources=[resource])["responses"][0]["error_code"]


def decode_tasks(rows):
    return {(row["subtopology_id"], partition) for row in rows for partition in row["partitions"]}


def encode_tasks(tasks):
    return [
        dict(subtopology_id=name, partitions=sorted(partition for other, partition in tasks if other == name))
        for name in sorted({name for name, _ in tasks})
    ]


class Member:
    """`active` and `standby` are the latest assignment. `joining` are further fields of the first heartbeat."""

    def __init__(self, client, group, subtopologies, topology_epoch=0, **joining):
        self.client, self.group, self.id = client, group, f"{next(_member_numbers):032x}"
        topology = dict(epoch=topology_epoch, subtopologies=subtopologies)
        self.joining = {"rebalance_timeout_ms": 600000, "process_id": self.id, "topology": topology, **joining}
        self.statuses = {}
        self.reset()

    def reset(self):
        self.epoch, self.active, self.standby = 0, set(), set()

    def send(self, keeps=frozenset(), version=1, **fields):
        """Joins or sends a heartbeat, and returns the response. The member still owns the revoked tasks in `keeps`."""
        request = dict(
            group_id=self.group,
            member_id=self.id,
            member_epoch=self.epoch,
            active_tasks=encode_tasks(self.active | keeps),
            standby_tasks=encode_tasks(self.standby),
            warmup_tasks=[],
            **(self.joining if self.epoch == 0 else {}),
        )
        response = self.client.call("streams_group_heartbeat", version, **{**request, **fields})
        if response["error_code"] == 0:
            self.epoch = response["member_epoch"]
            self.statuses = {status["status_code"]: status["status_detail"] for status in response["status"]}
            if response["active_tasks"] is not None:
                self.active = decode_tasks(response["active_tasks"])
                self.standby = decode_tasks(response["standby_tasks"])
        return response

    def heartbeat(self, **arguments):
        """Like send(), but it must succeed. Returns the member."""
        response = self.send(**arguments)
        assert response["error_code"] == 0, response
        return self

    def leave(self, epoch=-1, **fields):
        self.heartbeat(member_epoch=epoch, **fields)
        self.reset()


def settle(*members):
    """Sends enough heartbeats to complete a rebalance, and checks after each that no active task has two owners."""
    for _ in range(4):
        for member in members:
            owned_by_others = {task for other in members if other is not member for task in other.active}
            assert not member.heartbeat().active & owned_by_others
