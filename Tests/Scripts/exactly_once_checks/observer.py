"""Asks the nodes about transactions with single requests, so that no client's cache or retry hides anything."""
import contextlib
from collections.abc import Callable
from typing import Any

from harness import Cluster, Node, wait
from kafka_checks import messages
from kafka_checks.coordination import but
from kafka_checks.wire import Closed, Message, Wire, codes

UNCOMMITTED, COMMITTED = 0, 1
TRANSACTION_KEY: int = 1
ENDED_STATES: set[str] = {"Empty", "CompleteCommit", "CompleteAbort"}
ANSWER_SECONDS: int = 5


def description(name: str) -> Message:
    return Message("DescribeTransactions", {"transactional_ids": [name]})


class Observer:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster: Cluster = cluster
        # The node that is killed, frozen or cut off. It is not asked.
        self.absent: Node | None = None

    def answer(self, node: Node, message: Message) -> Any:
        """None unless the node answers without an error."""
        with contextlib.suppress(OSError, Closed), Wire(node) as wire:
            wire.socket.settimeout(ANSWER_SECONDS)
            return None if codes(found := wire.ask(message)) else found

    def ask(self, message: Message) -> Any:
        """Tries the nodes in turn until one answers without an error."""
        def attempt() -> list[Any]:
            answers = (self.answer(node, message) for node in self.cluster.nodes if node is not self.absent)
            return next(([each] for each in answers if each is not None), [])
        return wait(f"an answer to {message}", attempt)[0]

    def add_topic(self, topic: str, partitions: int, settings: dict[str, str] | None = None) -> None:
        """An attempt that ends in an error may have made the topic."""
        node = self.cluster.nodes[0]
        wait(f"the topic {topic}", lambda: self.answer(node, messages.create_topic(topic, partitions, settings))
             or self.answer(node, messages.metadata([topic])))

    def _node(self, find: Callable[[], int]) -> Node:
        return self.cluster.nodes[wait("a leader", lambda: max(find(), 0)) - 1]

    def coordinator(self, name: str) -> Node:
        message = but(messages.find_coordinator(name), key_type=TRANSACTION_KEY)
        return self._node(lambda: self.ask(message).coordinators[0].node_id)

    def leader(self, topic: str, partition: int) -> Node:
        return self._node(lambda: next(each.leader_id for each in self.partitions(topic)
                                       if each.partition_index == partition))

    def partitions(self, topic: str) -> list[Any]:
        return self.ask(messages.metadata([topic])).topics[0].partitions

    def transaction(self, name: str) -> Any:
        return self.ask(description(name)).transaction_states[0]

    def unfinished(self) -> list[Any]:
        """The transactions that any node lists as not ended."""
        message = Message("ListTransactions", {"state_filters": [], "producer_id_filters": [], "duration_filter": -1})
        answers = [wait(f"{node.name}'s transactions", lambda node=node: self.answer(node, message))
                   for node in self.cluster.nodes]
        return [each for answer in answers for each in answer.transaction_states
                if each.transaction_state not in ENDED_STATES]

    def first_offsets(self, topic: str, partition: int) -> dict[int, int]:
        """Where the open transactions of a partition begin, by producer id."""
        found = self.ask(messages.producers(topic, [partition])).topics[0].partitions[0].active_producers
        return {each.producer_id: each.current_txn_start_offset for each in found if each.current_txn_start_offset >= 0}

    def end(self, topic: str, partition: int, isolation: int) -> int:
        wanted = [{"name": topic, "partitions": [{"partition_index": partition, "timestamp": messages.LATEST}]}]
        message = but(messages.list_offsets(topic), topics=wanted, isolation_level=isolation)
        return self.ask(message).topics[0].partitions[0].offset

    def offsets(self, group: str, are_stable: bool = False) -> dict[int, int]:
        """The committed offsets of a group that reads one topic."""
        found = self.ask(but(messages.committed(group, None), require_stable=are_stable))
        return {each.partition_index: each.committed_offset
                for topic in found.groups[0].topics for each in topic.partitions}

    def members(self, description: Message) -> set[str]:
        """The client ids in the answer to a request that describes one group."""
        return {each.client_id for each in self.ask(description).groups[0].members}
