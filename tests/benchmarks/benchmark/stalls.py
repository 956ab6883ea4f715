"""Loads that show what the leader's background work costs the senders."""

import statistics
import time
import zlib
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from groups import admin
from wire import GET_MAX_OFFSET, GET_MIN_OFFSET, QUEUES, SEND_MESSAGE_V2, Wire, sending

from .clients import FULL_WINDOW, produce, scaled, send, send_figures
from .setups import OTHER, bare_log, builds, start, with_retention
from .tables import FAILED, LONGEST, P99, RATE, Figure, Figures, Ratio, Rounds, Table, alternate

STEADY_SHARE = 0.7
STEADY_KEPT_BYTES = 12 << 30
TIMERS = 400_000
SLOWDOWN, LATENESS = Figure("p99 against that before", ""), Figure("last timer after", "s")


def stored(wire: Wire, topic: str) -> int:
    return sum(wire.bound(GET_MAX_OFFSET, topic, queue) for queue in range(QUEUES))


def at_rate(system: Any, rate: int, seconds: int) -> tuple[int, Figures]:
    """The number of acknowledged sends, and their latencies."""
    report = produce(system, seconds, "-t", "Steady", "-r", str(rate))
    tail = {Figure("p99.9", "ms"): report["latency"]["p999_ms"], LONGEST: report["latency"]["max_ms"]}
    return report["sent"], send_figures(report) | tail


def read_back(system: Any, acknowledged: int) -> int:
    """Checks that every retained offset has an intact message, and that the queues count all acknowledged sends."""
    # Retention must not move the first offsets during the read.
    assert admin(system, "updateBrokerConfig -k cleanFileForciblyEnable -v false")
    # Retention may have just removed all but a nearly empty segment.
    acknowledged += at_rate(system, 100, 1)[0]
    wire, retained = Wire(system), 0
    for queue in range(QUEUES):
        first, end = (wire.bound(code, "Steady", queue) for code in (GET_MIN_OFFSET, GET_MAX_OFFSET))
        checksums = [zlib.crc32(body) for _, body, _ in wire.read("Steady", queue)]
        assert len(checksums) == end - first and len(set(checksums)) == 1, f"queue {queue}"
        retained += len(checksums)
    assert stored(wire, "Steady") >= acknowledged
    return retained


def steady(options: Namespace) -> Table:
    """70 % of the greatest rate while retention works, beside the bare log; one long round"""
    rounds: Rounds = {}
    rate = 0
    for suffix, program in builds(options).items():
        with with_retention(options, program, 0 if options.quick else STEADY_KEPT_BYTES) as system:
            greatest = (send(system, options.seconds, *FULL_WINDOW)[RATE] for _ in range(options.rounds))
            rate = rate or round(STEADY_SHARE * statistics.median(greatest))
            acknowledged, figures = at_rate(system, rate, options.steady_seconds)
            if not suffix:
                figures[Figure("read back", "")] = read_back(system, acknowledged)
            rounds[f"raftmq{suffix}"] = [figures]
    with bare_log(options.folder) as bare:
        rounds["bare log"] = [at_rate(bare, rate, options.bare_seconds or options.steady_seconds)[1]]
    return Table(rounds, [Ratio(P99, f"raftmq{suffix}", "bare log") for suffix in builds(options)])


def beside_timers(options: Namespace, program: Path) -> Figures:
    with start(options.folder, program=program) as system, ThreadPoolExecutor(1) as pool:
        system.poll("the topic is there", partial(admin, system, "updateTopic -t Timed"))
        count, wire = scaled(options, TIMERS), Wire(system)
        storing_s = count / send(system, 1, *FULL_WINDOW)[RATE]
        paced = partial(produce, system, 1, "-r", "1000")
        due: float = time.time() + 2 * storing_s + options.seconds + 3
        properties = f"TIMER_DELIVER_MS\x01{round(due * 1000)}\x02"
        burst = b"".join(sending(SEND_MESSAGE_V2, "Timed", queue, properties, bytes(1024)) for queue in range(QUEUES))
        wire.play([(burst, QUEUES)] * (count // QUEUES), 128)
        before = []
        while time.time() + 1.5 < due:
            before.append(send_figures(paced()))
        if not before:
            raise SystemExit("storing the timers took until they were due: raise --seconds")
        time.sleep(max(0, due - time.time()))

        def lateness_s() -> float:
            system.poll("all timers are delivered", lambda: stored(wire, "Timed") == count)
            return time.time() - due

        delivered, during = pool.submit(lateness_s), [send_figures(paced())]
        while not delivered.done():
            during.append(send_figures(paced()))
        worst = max(during, key=lambda figures: figures[P99])
        slowdown = worst[P99] / statistics.median(figures[P99] for figures in before)
        failed = sum(figures[FAILED] for figures in before + during)
        return worst | {FAILED: failed, SLOWDOWN: slowdown, LATENESS: delivered.result()}


def timers(options: Namespace) -> Table:
    """the worst second of 1,000 sends a second while 400,000 timers fall due at once"""
    cases = {f"raftmq{it}": partial(beside_timers, options, program) for it, program in builds(options).items()}
    return Table(alternate(options, cases), [Ratio(it, "raftmq", f"raftmq{OTHER}") for it in (P99, LATENESS)])
