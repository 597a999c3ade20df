"""A member of a CRS2 consumer group that commits offsets."""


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
