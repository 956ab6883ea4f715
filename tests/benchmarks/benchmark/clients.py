"""Runs of `raftmq bench`, with the processor time that they cost the brokers."""

import os
from argparse import Namespace
from pathlib import Path
from typing import Any

from groups import measuring, systems

from .tables import FAILED, MISSING, P50, P99, RATE, Figure, Figures

LEADER_USER, LEADER_KERNEL = Figure("leader, user", "µs"), Figure("leader, kernel", "µs")
FOLLOWER, IDLE = Figure("follower", "µs"), Figure("cores idle", "%")
DELIVERY_P50, DELIVERY_P99 = Figure("to the consumer, p50", "ms"), Figure("to the consumer, p99", "ms")
HEADLINE_S = 10
FULL_WINDOW = ("-w", "1024")


def process_us(pid: int) -> list[float]:
    """The user time and the kernel time that a process has used so far."""
    stat = Path(f"/proc/{pid}/stat").read_text()
    return [int(ticks) * 1e6 / os.sysconf("SC_CLK_TCK") for ticks in stat.rsplit(")")[-1].split()[11:13]]


def processor_us(system: Any) -> Figures:
    """The processor time that a group of three has used so far. Empty for any other system."""
    if not isinstance(system, systems.Raftmq) or len(system.ports) != 3:
        return {}
    members = [process_us(system.processes[f"broker-n{member}"].pid) for member in range(3)]
    user, kernel = members.pop(system.leading_member)
    return {LEADER_USER: user, LEADER_KERNEL: kernel, FOLLOWER: sum(map(sum, members)) / len(members)}


def machine_ticks() -> tuple[int, int]:
    """All clock ticks, and those in which a core was idle or waited for a disk."""
    ticks = [int(field) for field in Path("/proc/stat").read_text().split()[1:9]]
    return sum(ticks), ticks[3] + ticks[4]


def metered(system: Any, count_field: str, *arguments: str) -> tuple[Any, Figures]:
    """The report of a run, and the processor time per message."""
    before, (total, idle) = processor_us(system), machine_ticks()
    report = measuring.bench(system, *arguments)
    after, (total_after, idle_after) = processor_us(system), machine_ticks()
    if not report[count_field]:
        raise SystemExit(f"`raftmq bench {' '.join(arguments)}` moved no message: see its report above")
    costs = {figure: (used - before[figure]) / report[count_field] for figure, used in after.items()}
    return report, costs | {IDLE: 100 * (idle_after - idle) / max(1, total_after - total)}


def send_figures(report: Any) -> Figures:
    latency, failed = report["latency"], sum(report["refused"].values()) + report["unknown"]
    return {RATE: report["sent_per_second"], P50: latency["p50_ms"], P99: latency["p99_ms"], FAILED: failed}


def produce(system: Any, seconds: float, *more: str) -> Any:
    return measuring.bench(system, "produce", "-d", str(seconds), "--warmup", "0", *more)


def send(system: Any, seconds: float, *more: str) -> Figures:
    # The sends of a warm-up would cost processor time without being counted.
    report, costs = metered(system, "sent", "produce", "-d", str(seconds), "--warmup", "0", *more)
    return send_figures(report) | costs


def by_grpc(system: Any) -> list[str]:
    return ["--protocol", "grpc", "--endpoints", system.leaders_endpoint]


def fill(system: Any, topic: str, messages: float, *more: str) -> None:
    """Adds at least so many messages to a topic."""
    while messages > 0:
        report, _ = metered(system, "sent", "produce", "-t", topic, "-d", "1", "--warmup", "0", *FULL_WINDOW, *more)
        messages -= report["sent"]


def read(system: Any, topic: str, *more: str) -> Figures:
    report, costs = metered(system, "messages", "consume", "-t", topic, *more)
    return {RATE: report["messages_per_second"]} | costs


def push(system: Any, seconds: float, topic: str, rate: float, *more: str) -> Figures:
    """Sends at a fixed rate to a waiting consumer. Latencies count from the planned time of each send."""
    load = ["-t", topic, "-g", topic, "-r", str(round(rate)), "-d", str(seconds), "--warmup", str(seconds)]
    report = measuring.bench(system, "push", *load, *more)
    delivery = {DELIVERY_P50: report["push"]["p50_ms"], DELIVERY_P99: report["push"]["p99_ms"]}
    return send_figures(report["send"]) | delivery | {MISSING: report["missing"]}


def scaled(options: Namespace, size: int) -> int:
    return max(1, size // 100) if options.quick else size


def headline_seconds(options: Namespace) -> int:
    """The length of a measurement whose figure README repeats."""
    seconds: int = options.seconds
    return seconds if options.quick else max(seconds, HEADLINE_S)


def settle(options: Namespace) -> None:
    if not options.quick:
        measuring.await_idle()
