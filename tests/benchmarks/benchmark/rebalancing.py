"""How long sends wait while the consumers of one large group come and go.

The consumers act like official ones: each sends its heartbeat to every member of the group, and when the leader tells
it of a change, it asks the leader for the ids of all consumers. They run on the same machine. With --nice 19 they
get only the time that the brokers leave, which shows how much of a pause is the clients' own.
"""

import json
import os
import selectors
import socket
import struct
import time
from argparse import Namespace
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any

from groups import measuring, systems

from .clients import send_figures, settle
from .setups import start
from .tables import LONGEST, Figure, Figures, Rounds, Table

TOPIC = "Rebalance"
GROUP = "Rebalancing"
HEART_BEAT, LIST_CONSUMERS, IDS_CHANGED = 34, 38, 40
# Longer frames are lists of ids. They are counted, but not parsed.
SHORT_BYTES = 1_024
# The broker's accept queue is limited.
CONNECTED_AT_ONCE = 50
LIST = systems.frame(LIST_CONSUMERS, {"consumerGroup": GROUP})


def heartbeat(number: int, group: str, topic: str) -> bytes:
    """The one-way heartbeat of a push consumer."""
    subscription = {"topic": topic, "subString": "*", "subVersion": 1, "expressionType": "TAG"}
    consumer = {
        "groupName": group,
        "consumeType": "CONSUME_PASSIVELY",
        "messageModel": "CLUSTERING",
        "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET",
        "subscriptionDataSet": [subscription],
    }
    body = {"clientID": f"10.0.{number // 250}.{number % 250}@{number}#1", "consumerDataSet": [consumer]}
    return bytes(systems.frame(HEART_BEAT, {}, json.dumps(body).encode())).replace(b'"flag": 0', b'"flag": 2')


class Consumer:
    """A consumer with a connection to each member; the first one is to the leader."""

    def __init__(self, number: int, addresses: list[tuple[str, int]]) -> None:
        self.sockets = [socket.create_connection(address) for address in addresses]
        self.begun, self.unread, self.asks, self.again = b"", 0, False, False
        for one in self.sockets:
            one.sendall(heartbeat(number, GROUP, TOPIC))

    def close(self) -> None:
        for one in self.sockets:
            one.close()

    def ask(self) -> None:
        """A notice that comes while the consumer asks makes it ask once more."""
        if self.asks:
            self.again = True
        else:
            self.asks, self.again = True, False
            self.sockets[0].sendall(LIST)


class Crowd:
    def __init__(self, addresses: list[tuple[str, int]]) -> None:
        self.addresses = addresses
        self.selector = selectors.DefaultSelector()
        self.consumers: dict[int, Consumer] = {}
        self.buffer = memoryview(bytearray(1 << 20))
        self.lists, self.last_notice = 0, time.monotonic()

    def come(self, numbers: range) -> None:
        for first in range(0, len(numbers), CONNECTED_AT_ONCE):
            for number in numbers[first : first + CONNECTED_AT_ONCE]:
                consumer = self.consumers[number] = Consumer(number, self.addresses)
                self.selector.register(consumer.sockets[0], selectors.EVENT_READ, consumer)
            self.turn(0)

    def go(self, numbers: range) -> None:
        for number in numbers:
            consumer = self.consumers.pop(number)
            self.selector.unregister(consumer.sockets[0])
            consumer.close()

    def live(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.turn(0.1)

    def turn(self, wait_s: float) -> None:
        for key, _ in self.selector.select(wait_s):
            count = key.data.sockets[0].recv_into(self.buffer)
            if count == 0:
                raise SystemExit("the leader disconnected a consumer")
            self.read(key.data, self.buffer[:count])

    def read(self, consumer: Consumer, data: memoryview) -> None:
        while data:
            if consumer.unread:
                skipped = min(consumer.unread, len(data))
                consumer.unread -= skipped
                data = data[skipped:]
                if not consumer.unread:
                    self.listed(consumer)
                continue
            begun = consumer.begun + bytes(data[:SHORT_BYTES])
            frame_bytes = 4 + struct.unpack(">I", begun[:4])[0] if len(begun) >= 4 else SHORT_BYTES
            taken = min(frame_bytes - len(consumer.begun), len(data))
            if frame_bytes > SHORT_BYTES:
                consumer.begun, consumer.unread = b"", frame_bytes - len(consumer.begun)
            elif len(begun) < frame_bytes:
                consumer.begun, data = begun, data[:0]
            else:
                consumer.begun, data = b"", data[taken:]
                if b'"code":%d,' % IDS_CHANGED in begun[:frame_bytes]:
                    self.last_notice = time.monotonic()
                    consumer.ask()
                else:
                    self.listed(consumer)

    def listed(self, consumer: Consumer) -> None:
        self.lists += 1
        consumer.asks = False
        if consumer.again:
            consumer.ask()


def during(crowd: Crowd, change: Callable[[], None], sends: Future[Any]) -> Figures:
    """Changes the group after the sends' warm-up, and serves its consumers until the sends end."""
    crowd.live(1.5)
    began, lists = time.monotonic(), crowd.lists
    change()
    changed = time.monotonic()
    while not sends.done():
        crowd.turn(0.1)
    return send_figures(sends.result()) | {
        LONGEST: sends.result()["latency"]["max_ms"],
        Figure("change took", "s"): changed - began,
        Figure("last notice after", "s"): max(crowd.last_notice - changed, 0.0),
        Figure("lists", ""): crowd.lists - lists,
    }


def rebalance(options: Namespace) -> Table:
    """500 sends a second while the 5,000 consumers of one group come and go; one round"""
    # Linux has a niceness for each thread, so only the thread of the consumers gets it.
    consumers = ThreadPoolExecutor(1, initializer=partial(os.nice, options.nice))
    with start(options.folder) as system, consumers, ThreadPoolExecutor(1) as senders:
        crowd = Crowd([("127.0.0.1", system.ports[(system.leading_member + step) % 3]) for step in range(3)])
        everybody, half = range(options.consumers), range(options.consumers // 2)
        changes = {"nobody comes or goes": partial(crowd.come, range(0)), "all come": partial(crowd.come, everybody)}
        changes |= {"half of them go": partial(crowd.go, half), "they come back": partial(crowd.come, half)}
        load = ["-t", TOPIC, "-r", str(options.rate or 500), "-d", str(options.seconds), "--warmup", "1"]
        settle(options)
        rounds: Rounds = {}
        for name, change in changes.items():
            sends = senders.submit(measuring.bench, system, "latency", *load)
            rounds[name] = [consumers.submit(during, crowd, change, sends).result()]
        crowd.go(everybody)
        return Table(rounds)
