"""What a large state costs when the log reaches a new segment, and every member writes a snapshot."""

import os
import re
import time
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Any

from gateway_wire import Mqtt
from groups import admin, measuring
from wire import SEND_MESSAGE_V2, Wire, sending

from .clients import settle
from .mqtt_amqp import started
from .setups import OTHER, builds
from .tables import LONGEST, Case, Figure, Figures, Ratio, Table, alternate

LEVEL, PEAK = Figure("memory before", "MiB"), Figure("a member's peak, against its level", "")
RETAINED_BYTES, FILLER_BYTES = 2_500, 1 << 20
SEND_PERIOD_S = 0.002
# Longer than a snapshot takes.
WATCHED_S = 6


def retain(system: Any, mib: int) -> None:
    """Makes the state about so large, with retained MQTT messages."""
    payload, window = os.urandom(RETAINED_BYTES), 200
    with closing(Mqtt(system.port("mqtt"), "loader")) as device:
        device.until(Mqtt.CONNACK)
        for first in range(0, (mib << 20) // (RETAINED_BYTES + 100), window):
            topics = [f"things/{number}/state" for number in range(first, first + window)]
            device.send(b"".join(device.publication(topic, payload, is_retained=True) for topic in topics))
            for _ in topics:
                device.until(Mqtt.PUBACK)


def log_end(system: Any) -> int:
    return int(re.findall(rb'"commitLogMaxOffset":"(\d+)', Wire(system).runtime_info())[0])


def memory_mib(system: Any) -> list[float]:
    statuses = [Path(f"/proc/{system.processes[f'broker-n{it}'].pid}/status").read_text() for it in range(3)]
    return [int(status.partition("RssAnon:")[2].split()[0]) / 1024 for status in statuses]


def new_segment(options: Namespace, system: Any, segment_bytes: int) -> Figures:
    wire, filler = Wire(system), sending(SEND_MESSAGE_V2, "Ledger", 0, "", bytes(FILLER_BYTES))
    end = (log_end(system) // segment_bytes + 1) * segment_bytes
    while (left := end - log_end(system)) > FILLER_BYTES // 2:
        size = min(FILLER_BYTES, left - FILLER_BYTES // 4)
        wire.play([(sending(SEND_MESSAGE_V2, "Ledger", 0, "", bytes(size)), 1)], 1)
    settle(options)
    assert log_end(system) < end, "the new segment begins while the sends are watched"
    levels, until = memory_mib(system), time.monotonic() + (1 if options.quick else WATCHED_S)

    def longest_send_ms() -> float:
        own, small, longest_s = Wire(system), sending(SEND_MESSAGE_V2, "Ledger", 1, "", bytes(10)), 0.0
        while (began := time.monotonic()) < until:
            own.play([(small, 1)], 1)
            longest_s = max(longest_s, time.monotonic() - began)
            time.sleep(SEND_PERIOD_S)
        return 1000 * longest_s

    with ThreadPoolExecutor(2) as pool:
        longest, crossing, peaks = pool.submit(longest_send_ms), pool.submit(wire.play, [(filler, 1)], 1), levels
        while not longest.done():
            peaks = [max(pair) for pair in zip(peaks, memory_mib(system), strict=True)]
            time.sleep(0.02)
        crossing.result()
    assert log_end(system) > end, "the log has reached the new segment"
    peak = max(peak / level for peak, level in zip(peaks, levels, strict=True))
    measuring.say(f"  {longest.result():.0f} ms; {levels} MiB, then {peaks}")
    return {LONGEST: longest.result(), LEVEL: max(levels), PEAK: peak}


def state(options: Namespace) -> Table:
    """the longest send and the members' memory at a new segment, with an empty state and with 240 MiB"""
    mib, segment_bytes = (1, 8 << 20) if options.quick else (240, 256 << 20)
    with ExitStack() as stack:
        cases: dict[str, Case] = {}
        for suffix, program in builds(options).items():
            for name, size in (("empty", 0), ("large", mib)):
                # The limit counts more than the bytes that a snapshot has.
                settings = [f"mappedFileSizeCommitLog={segment_bytes}", f"gatewayStateBytesMax={1 << 30}"]
                system = stack.enter_context(started(options, program, *settings))
                assert admin(system, "updateTopic -t Ledger")
                retain(system, size)
                cases[name + suffix] = partial(new_segment, options, system, segment_bytes)
        ratios = [Ratio(LONGEST, "large", "empty", "<= 5"), Ratio(LONGEST, f"large{OTHER}", f"empty{OTHER}")]
        return Table(alternate(options, cases), ratios)
