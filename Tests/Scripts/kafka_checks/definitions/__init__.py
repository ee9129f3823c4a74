"""The messages of KIP-848 and KIP-932, which kafka-python lacks. It reads these files like Apache Kafka's own."""
from kafka.protocol.api_message import ApiMessage


class ConsumerGroupHeartbeatRequest(ApiMessage, load_json=__name__):
    pass


class ConsumerGroupHeartbeatResponse(ApiMessage, load_json=__name__):
    pass


class ConsumerGroupDescribeRequest(ApiMessage, load_json=__name__):
    pass


class ConsumerGroupDescribeResponse(ApiMessage, load_json=__name__):
    pass


class ShareGroupHeartbeatRequest(ApiMessage, load_json=__name__):
    pass


class ShareGroupHeartbeatResponse(ApiMessage, load_json=__name__):
    pass
