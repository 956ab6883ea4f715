"""Loads with many queues, clients, consumer groups or messages."""

import random
import statistics
import struct
import time
from argparse import Namespace
from dataclasses import dataclass
from functools import partial
from typing import Any

from groups import admin, measuring, systems
from wire import GET_MAX_OFFSET, QUEUES, SEND_BATCH_MESSAGE, Wire, frame, pulling, sending

from .clients import FULL_WINDOW, by_grpc, fill, scaled, send_figures
from .consumers import stop_and_evict
from .setups import start
from .tables import MEMORY, P99, RATE, Case, Figure, Figures, Ratio, Rounds, Table, alternate

UPDATE_CONSUMER_OFFSET, UPDATE_SUBSCRIPTION_GROUP = 15, 200
TOPIC, FEW = "Load", 10
BATCH, COLD_PULLS = 1_000, 40


@dataclass(frozen=True)
class Size:
    queues: int = FEW
    senders: int = FEW
    idle_clients: int = 0
    consumer_groups: int = 1
    messages: int = 1
    uses_grpc: bool = False


def grown(options: Namespace, system: Any, size: Size) -> Case:
    """Brings a group to a size, and returns its load."""
    fill(system, TOPIC, size.messages, "-q", str(size.queues))
    wire, names = Wire(system), [f"Group{number}" for number in range(size.consumer_groups)]
    wire.play(((frame(UPDATE_SUBSCRIPTION_GROUP, {}, b'{"groupName":"%s"}' % it.encode()), 1) for it in names), 64)
    for queue in range(FEW):
        offset = {"topic": TOPIC, "queueId": queue, "commitOffset": 1}
        wire.play(((frame(UPDATE_CONSUMER_OFFSET, offset | {"consumerGroup": it}), 1) for it in names), 64)
    load = ["-t", TOPIC, "-c", str(size.senders), "--clients", str(size.idle_clients)]
    load += ["-d", str(options.seconds), "--warmup", "0", *(by_grpc(system) if size.uses_grpc else FULL_WINDOW)]

    def case() -> Figures:
        report, memory_mib = measuring.largest_during(system, *load)
        return send_figures(report) | {MEMORY: memory_mib}

    return case


def growth(options: Namespace) -> Table:
    """many queues, clients, consumer groups and messages, each beside a small group"""
    queues, senders = (max(FEW, scaled(options, count)) for count in (options.queues, options.clients))
    idle, consumer_groups, messages = (scaled(options, count) for count in (5_000, 1_000, options.messages // 10))
    sizes = {
        f"{queues:,} queues": Size(queues=queues),
        f"{senders:,} senders": Size(senders=senders),
        f"{idle:,} idle clients": Size(idle_clients=idle),
        f"{idle:,} idle gRPC clients": Size(idle_clients=idle, uses_grpc=True),
        f"{consumer_groups:,} consumer groups": Size(consumer_groups=consumer_groups),
        f"{messages:,} messages": Size(messages=messages),
    }
    table = Table({})
    for name, size in sizes.items():
        baseline = f"without {name}"
        with start(options.folder) as small, start(options.folder) as large:
            cases = {name: grown(options, large, size), baseline: grown(options, small, Size(uses_grpc=size.uses_grpc))}
            table.rounds |= alternate(options, cases)
        table.ratios += [Ratio(RATE, name, baseline, ">= 0.9"), *(Ratio(it, name, baseline) for it in (P99, MEMORY))]
    return table


class Alone(systems.Raftmq):  # type: ignore[misc]
    """A group of one, so that the disk holds three times as many messages."""

    def __init__(self, folder: str) -> None:
        systems.System.__init__(self, folder, 1)


def cold_start(system: Any) -> Figures:
    """Restarts the broker with none of its files in the page cache, and pulls at random offsets."""
    stop_and_evict(system)
    began = time.monotonic()
    system.start_member(0)
    system.await_text("broker-n0", "serving as leader")
    start_s, times_ms = time.monotonic() - began, []
    system.await_leader()
    wire = Wire(system)
    end = wire.bound(GET_MAX_OFFSET, TOPIC, QUEUES - 1)
    for _ in range(COLD_PULLS):
        began = time.monotonic()
        wire.play([(pulling(TOPIC, random.randrange(QUEUES), random.randrange(end), 32), 1)], 1)
        times_ms.append(1000 * (time.monotonic() - began))
    pulls = {Figure("cold pull, p50", "ms"): statistics.median(times_ms), Figure("longest", "ms"): max(times_ms)}
    return {Figure("start", "s"): start_s, MEMORY: system.memory_mib("RssAnon")} | pulls


def backlog(options: Namespace) -> Table:
    """start, memory and cold pulls with a long log of small messages, and with a tenth of it"""
    body, sent = bytes(10), 0
    settings = ["logScrubBytesPerSecond=0", "cleanFileForciblyEnable=false", "diskSpaceWarningLevelRatio=99"]
    batch = (struct.pack(">I12xI", 22 + len(body), len(body)) + body + bytes(2)) * BATCH
    requests = [sending(SEND_BATCH_MESSAGE, TOPIC, queue, "", batch) for queue in range(QUEUES)]
    rounds: Rounds = {}
    with start(options.folder, *settings, kind=Alone) as system:
        system.poll("the group is there", partial(admin, system, "updateSubGroup -g stage"))
        assert admin(system, f"updateTopic -t {TOPIC}")
        for messages in (options.messages // 10, options.messages):
            Wire(system).play(((requests[number % QUEUES], 1) for number in range((messages - sent) // BATCH)), 16)
            sent = messages
            rounds |= alternate(options, {f"{messages:,} messages": partial(cold_start, system)})
    return Table(rounds)
