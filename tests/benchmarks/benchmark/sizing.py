"""What clients, topics, queues, groups and a backlog cost a broker. See docs/deploy/limits.md.

Memory is private memory (RssAnon) of the member of a group of three that has most of it. A cost is measured by
many of a kind; what a machine carries is calculated: half of its memory, less what an idle broker and its
memoryBudgetBytes take, for nothing but that kind.
"""

import json
import socket
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Any

from groups import admin, measuring, systems
from wire import PULL_MESSAGE, QUEUES, SEND_MESSAGE_V2, sending

from .clients import FULL_WINDOW, produce, scaled
from .rebalancing import heartbeat
from .setups import start
from .streams import prepare
from .tables import MEMORY, Figure, Rounds, Table

MACHINES_GIB = (2, 8, 32)
# memoryBudgetBytes, and a quarter of it for answers.
BUDGET_MIB = 320
# The longest list that an operator may send.
AT_ONCE = 10_000
# So many names fit the properties of a message.
LIGHT_QUEUES_AT_ONCE = 500
LIGHT_QUEUES = ["enableLmq=true", "enableMultiDispatch=true", "maxLmqConsumeQueueNum=10000000"]


@dataclass
class Sizing:
    """Each kind of object has a method that creates `count` of them, and returns the MiB that they take."""

    options: Namespace
    system: Any
    count: int

    def settled_mib(self) -> float:
        """The memory when it no longer grows."""
        before, now = -1, self.system.memory_mib("RssAnon")
        while now - before > 0.5 and not self.options.quick:
            time.sleep(2)
            before, now = now, self.system.memory_mib("RssAnon")
        return float(now)

    def clients(self) -> float:
        before, load = self.settled_mib(), ["-r", "10", "-d", str(scaled(self.options, 8)), "--warmup", "0"]
        return float(measuring.largest_during(self.system, *load, "--clients", str(self.count))[1]) - before

    def consumers(self) -> float:
        """Each consumer is in a group of 50 and has a waiting pull, like an official consumer of one queue."""
        self.system.poll("the topic is there", partial(admin, self.system, "updateTopic -t Quiet"))
        before, leader = self.settled_mib(), ("127.0.0.1", self.system.ports[self.system.leading_member])
        pull = {"topic": "Quiet", "queueOffset": 0, "maxMsgNums": 32, "sysFlag": 6, "commitOffset": 0}
        pull |= {"suspendTimeoutMillis": 20_000, "subscription": "*", "subVersion": 1, "expressionType": "TAG"}
        with ExitStack() as stack:
            for number in range(self.count):
                name = f"Group{number // 50}"
                waiting = systems.frame(PULL_MESSAGE, pull | {"consumerGroup": name, "queueId": number % QUEUES})
                stack.enter_context(socket.create_connection(leader)).sendall(
                    heartbeat(number, name, "Quiet") + waiting
                )
            return self.settled_mib() - before

    def listed(self, command: str, entry: Callable[[int], object]) -> float:
        before, file = self.settled_mib(), self.system.folder / "list.json"
        for first in range(0, self.count, AT_ONCE):
            file.write_text(json.dumps([entry(number) for number in range(first, self.count)[:AT_ONCE]]))
            assert admin(self.system, command, "-f", file)
        return self.settled_mib() - before

    def topics(self) -> float:
        settings = {"readQueueNums": QUEUES, "writeQueueNums": QUEUES, "perm": 6}
        return self.listed("updateTopicList", lambda number: {"topicName": f"Topic{number}", **settings})

    def groups(self) -> float:
        return self.listed("updateSubGroupList", lambda number: {"groupName": f"Sub{number}"})

    def queues(self) -> float:
        """Each queue gets two messages."""
        before, seconds = self.settled_mib(), scaled(self.options, 10)
        produce(self.system, seconds, "-q", str(self.count), "-s", "64", "-r", str(max(1, 2 * self.count // seconds)))
        return self.settled_mib() - before

    def light(self) -> float:
        """Light queues with one message each. Every message enters many of them."""
        wire, before = prepare(self.system, "Light"), self.settled_mib()
        for first in range(0, self.count, LIGHT_QUEUES_AT_ONCE):
            names = ",".join(f"%LMQ%home%sensor{it}" for it in range(first, self.count)[:LIGHT_QUEUES_AT_ONCE])
            wire.play([(sending(SEND_MESSAGE_V2, "Light", 0, f"INNER_MULTI_DISPATCH\1{names}\2", b"on"), 1)], 1)
        return self.settled_mib() - before

    def backlog(self) -> float:
        """Messages of 1 KiB that no group has consumed. Only the newest ones take memory, within the budget."""
        produce(self.system, scaled(self.options, 10), *FULL_WINDOW)
        before = self.settled_mib()
        self.count = produce(self.system, self.options.seconds, *FULL_WINDOW)["sent"]
        return self.settled_mib() - before


KINDS = ("clients", "consumers", "topics", "groups", "queues", "light", "backlog")


def sizes(options: Namespace) -> Table:
    """the memory of 10,000 objects of each kind, and how many a machine carries; one round"""
    rounds: Rounds = {}
    for kind in options.kinds.split(","):
        with start(options.folder, *LIGHT_QUEUES) as system:
            sizing = Sizing(options, system, options.count or 10_000)
            idle_mib, mib = sizing.settled_mib(), max(0.0, getattr(sizing, kind)())
        each_kib = 1024 * mib / sizing.count
        figures = {Figure("measured", ""): sizing.count, MEMORY: mib, Figure("each", "KiB"): each_kib}
        # For what takes next to no memory, the disk is the limit.
        for gib in MACHINES_GIB if each_kib > 0.1 else ():
            carried = 1024 * (gib * 1024 / 2 - idle_mib - BUDGET_MIB) / each_kib
            # The calculation is not more exact than two digits.
            figures[Figure(f"with {gib} GiB", "")] = float(f"{carried:.1e}")
        rounds[kind] = [figures]
    return Table(rounds)
