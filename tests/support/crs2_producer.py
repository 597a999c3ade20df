"""A transactional CRS2 producer."""


class Txn:
    """A producer session of one transactional id."""

    def __init__(self, client, name):
        self.client, self.name, self.number = client, name, 0
        self.init()

    def init(self):
        answer = self.client.call("INIT_PRODUCER_ID", transactional_id=self.name).ok_fields
        assert answer["transactional_id"] == self.name
        self.producer, self.epoch = answer["producerId"], int(answer["epoch"])
        return self

    @property
    def session(self):
        return dict(transactional_id=self.name, producerId=self.producer, epoch=str(self.epoch))

    def begin(self):
        text = self.client.call("BEGIN_TXN", **self.session).text
        assert text == (f"OK transactional_id={self.name} state=open producerId={self.producer} " f"epoch={self.epoch}")
        return self

    def publish(self, topic, message, number=None, **more):
        self.number = number or self.number + 1
        fields = self.session | dict(topic=topic, message=message, seqNum=str(self.number)) | more
        answer = self.client.call("TXN_PUBLISH", **fields).ok_fields
        assert (answer["appended"], answer["topic"], answer["state"]) == ("true", topic, "open")
        return int(answer["partition"])

    def end(self, result="commit", client=None):
        answer = (client or self.client).call("END_TXN", result=result, **self.session).ok_fields
        return answer["state"], int(answer["messages"]), int(answer["offsets"])

    def status(self, client=None):
        answer = (client or self.client).call("TXN_STATUS", transactional_id=self.name).ok_fields
        assert answer["mode"] == "exactly_once"
        return answer["state"], int(answer["messages"]), int(answer["participants"]), int(answer["offsets"])
