"""A transactional CRS2 producer."""


class Txn:
    """The producer of one transactional id."""

    def __init__(self, client, name):
        self.client, self.name, self.number = client, name, 0
        self.init()

    def init(self):
        response = self.client.call("INIT_PRODUCER_ID", transactional_id=self.name).ok_fields
        assert response["transactional_id"] == self.name
        self.producer, self.epoch = response["producerId"], int(response["epoch"])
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
        response = self.client.call("TXN_PUBLISH", **fields).ok_fields
        assert (response["appended"], response["topic"], response["state"]) == ("true", topic, "open")
        return int(response["partition"])

    def end(self, result="commit", client=None):
        response = (client or self.client).call("END_TXN", result=result, **self.session).ok_fields
        return response["state"], int(response["messages"]), int(response["offsets"])

    def status(self, client=None):
        response = (client or self.client).call("TXN_STATUS", transactional_id=self.name).ok_fields
        assert response["mode"] == "exactly_once"
        return response["state"], int(response["messages"]), int(response["participants"]), int(response["offsets"])
