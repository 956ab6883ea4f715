"""What exactly-once and compaction cost a group of three."""

import os
import shutil
import statistics
import struct
import subprocess
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import islice
from typing import Any

from gateway_servers import private_kib
from groups import admin, group, metric, systems
from wire import GET_MAX_OFFSET, GET_MIN_OFFSET, QUEUES, SEND_BATCH_MESSAGE, SEND_MESSAGE_V2, Wire, pulling, sending

from .clients import scaled, send
from .setups import RETENTION_PERCENT_MIN
from .tables import P99, RATE, TIME, Figure, Figures, Ratio, Table, alternate

PULLED_AT_ONCE = 32
INPUTS = 76_800
BATCH = 1_000
SEGMENT_BYTES = 64 << 20
REMOVAL_LIMIT_S = 600


def prepare(system: Any, *topics: str) -> Wire:
    for line in ["raiseFeatureLevel", "updateSubGroup -g stage", *(f"updateTopic -t {topic}" for topic in topics)]:
        system.poll(line, partial(admin, system, line))
    return Wire(system)


def pipeline(options: Namespace) -> Table:
    """pulls and sends with exactly-once, beside the same without"""
    count = scaled(options, INPUTS)
    with group(options.folder, []) as system:
        wire, body = prepare(system, "In", "Out"), bytes(1024)
        inputs = (sending(SEND_MESSAGE_V2, "In", n % QUEUES, f"UNIQ_KEY\1{n:032X}\2", body) for n in range(count))
        wire.play(((one, 1) for one in inputs), 256)
        positions = [[position for position, _, _ in wire.read("In", queue)] for queue in range(QUEUES)]

        def step(is_named: bool, queue: int, first: int) -> tuple[bytes, int]:
            requests = [pulling("In", queue, first, PULLED_AT_ONCE)]
            for offset in range(first, first + PULLED_AT_ONCE):
                unique = f"{offset * QUEUES + queue:032X}"
                name = f"RAFTMQ_OUTPUT_OF\1stage:{systems.BROKER_NAME}:{positions[queue][offset]}:{unique}\2"
                requests.append(sending(SEND_MESSAGE_V2, "Out", queue, f"UNIQ_KEY\1{unique}\2{name * is_named}", body))
            return b"".join(requests), len(requests)

        def rate(steps: list[tuple[bytes, int]], window: int) -> Figures:
            # It opens the inputs again.
            assert admin(system, "deleteTopic -t Out") and admin(system, "updateTopic -t Out")
            began = time.monotonic()
            wire.play(steps, window)
            rate = len(steps) * PULLED_AT_ONCE / (time.monotonic() - began)
            assert metric(system, "raftmq_output_copies_total", 0) == 0
            return {RATE: rate}

        # The requests are made beforehand, so that the client's time does not dilute the ratio.
        firsts = [(queue, first) for first in range(0, count // QUEUES, PULLED_AT_ONCE) for queue in range(QUEUES)]
        named, plain = ([step(is_named, *first) for first in firsts] for is_named in (True, False))
        cases, ratios = {}, []
        for window in (2, 32):
            case, baseline = (f"{it}, {window * PULLED_AT_ONCE:,} in flight" for it in ("exactly once", "plain"))
            cases[case], cases[baseline] = partial(rate, named, window), partial(rate, plain, window)
            ratios.append(Ratio(RATE, case, baseline))
        return Table(alternate(options, cases), ratios)


def value_of(key: int, update: int) -> bytes | None:
    """A tenth of the keys is deleted in the middle and a tenth at the end. Another tenth is soon left alone."""
    if (key % 10, update) in ((0, 4), (1, 9)):
        return b""
    return None if (key % 10 == 0 and update > 4) or (key % 10 == 2 and update > 1) else b"%064d" % (key * 10 + update)


def batches(keys: int, update: int) -> Iterator[tuple[bytes, int]]:
    for queue in range(QUEUES):
        values = ((b"KEYS\1%d\2" % key, value_of(key // QUEUES, update)) for key in range(queue, keys, QUEUES))
        elements = (
            struct.pack(">I12xI", 22 + len(value) + len(key), len(value)) + value + struct.pack(">H", len(key)) + key
            for key, value in values
            if value is not None
        )
        while batch := b"".join(islice(elements, BATCH)):
            yield sending(SEND_BATCH_MESSAGE, "State", queue, "", batch), 1


def fail_over(system: Any, keys: float) -> Figures:
    """Only a leader has the keys in memory, so what the next one takes is their cost."""
    before, former = [private_kib(system, member) for member in range(3)], system.leader
    system.processes[f"broker-n{system.leading_member}"].kill()
    began = time.monotonic()
    system.poll("another member leads", lambda: system.leader != former)
    system.poll("it has the keys", lambda: metric(system, "raftmq_compacted_keys", 0) >= keys)
    grown_kib = private_kib(system, system.leading_member) - before[system.leading_member]
    seconds = time.monotonic() - began
    system.restart_dead()
    return {Figure("a new leader has the keys after", "s"): seconds, Figure("each key", "B"): 1024 * grown_kib / keys}


def retain_all(options: Namespace, system: Any, full_percent: int) -> Figures:
    """Fills the disk until the present log is removed, and compares senders' p99 meanwhile with that before."""

    def p99_ms() -> float:
        return send(system, scaled(options, 2), "-t", "Live", "-r", str(scaled(options, 2_000)))[P99]

    def remove() -> float:
        began = time.monotonic()
        disk = shutil.disk_usage(system.folder)
        with tempfile.TemporaryFile(dir=system.folder) as ballast:
            full_bytes = (disk.used + disk.free) * (full_percent + 1) // 100
            os.posix_fallocate(ballast.fileno(), 0, full_bytes - disk.used + stores_bytes(options))
            while wire.bound(GET_MIN_OFFSET, "Marker", 0) <= marker:
                assert time.monotonic() - began < REMOVAL_LIMIT_S
                time.sleep(0.2)
        return time.monotonic() - began

    wire = Wire(system)
    marker, filler = wire.bound(GET_MAX_OFFSET, "Marker", 0), sending(SEND_MESSAGE_V2, "Marker", 0, "", bytes(1 << 20))
    wire.play([(filler, 1)] * (2 + (SEGMENT_BYTES >> 20)), 4)
    subprocess.run(["sync"], check=True)
    alone = statistics.median(p99_ms() for _ in range(3))
    beside: list[float] = []
    with ThreadPoolExecutor(1) as pool:
        removal = pool.submit(remove)
        while not beside or not removal.done():
            beside.append(p99_ms())
    return {
        Figure("carried", "MiB"): metric(system, "raftmq_carried_bytes", 0) / (1 << 20),
        TIME: removal.result(),
        Figure("p99 against that before", ""): statistics.median(beside) / alone,
        Figure("worst p99", "ms"): max(beside),
    }


def stores_bytes(options: Namespace) -> int:
    """The most that the three stores take, with a million keys or in a quick run."""
    return (1 if options.quick else 6) << 30


def compaction(options: Namespace) -> Table:
    """keys that are updated twice a round, through retention and a failover; all are checked"""
    rounds, last_update = [], 2 * min(options.rounds, 5) - 1
    disk = shutil.disk_usage(options.folder or tempfile.gettempdir())
    full_percent = max(RETENTION_PERCENT_MIN, 1 + 100 * (disk.used + stores_bytes(options)) // (disk.used + disk.free))
    settings = [
        f"mappedFileSizeCommitLog={SEGMENT_BYTES}",
        "cleanResourceInterval=200",
        "diskSpaceWarningLevelRatio=99",
    ]
    settings += [f"{key}={full_percent}" for key in ("diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio")]
    with group(options.folder, [*settings, "compactionDeletionReservedMs=0"]) as system:
        prepare(system, "Marker", "Live", "State -a +cleanup.policy=COMPACTION")
        for first in range(0, last_update, 2):
            for update in (first, first + 1):
                Wire(system).play(batches(options.keys, update), 8)
            rounds.append(retain_all(options, system, full_percent))
            if first == 0:
                rounds[0] |= fail_over(system, options.keys)
        wire, found = Wire(system), {}
        for queue in range(QUEUES):
            for _, body, properties in wire.read("State", queue):
                found[int(properties.partition(b"KEYS\1")[2].partition(b"\2")[0])] = body
        updates = range(last_update, -1, -1)
        last = (
            next(it for n in updates if (it := value_of(key // QUEUES, n)) is not None) for key in range(options.keys)
        )
        wrong = sum(found.get(key, b"") != value for key, value in enumerate(last))
        assert wrong == 0, f"{wrong} keys have a wrong value"
        return Table({f"{options.keys:,} keys": rounds})
