"""Loads that show whether the disk or the cores limit the rate."""

import mmap
import multiprocessing
import os
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from groups import systems

from .clients import FULL_WINDOW, send
from .setups import Group, builds, start
from .tables import RATE, Case, Figure, Figures, Ratio, Table, alternate

MEMBERS = 3
# What the log stores for a body of 1 KiB.
RECORD_BYTES = 1200
SECTOR_BYTES = 512
HUGE_PAGE_BYTES = 2 << 20
SYNC_BOUNDS_MS = (1, 2, 10)


def disk_counters(system: Any) -> dict[Any, float]:
    """The leader's metrics, and what the stores' device has done so far. A tmpfs has no device."""
    # Files that are not written back yet count too.
    os.sync()
    counters: dict[Any, float] = system.leaders_metrics() | {"ms": time.monotonic() * 1000}
    device = os.stat(system.folder).st_dev
    if (stat := Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")).exists():
        fields = stat.read_text().split()
        counters |= {"written": int(fields[6]) * SECTOR_BYTES / MEMBERS, "busy_ms": int(fields[9])}
    return counters


def send_to_disk(system: Any, seconds: float, window: int) -> Figures:
    before = disk_counters(system)
    figures = send(system, seconds, "-w", str(window))
    used = {key: total - before.get(key, 0) for key, total in disk_counters(system).items()}
    if "written" in used:
        figures[Figure("write amplification", "")] = used["written"] / used["raftmq_raft_entry_bytes_sum", None]
        figures[Figure("disk busy", "%")] = 100 * used["busy_ms"] / used["ms"]
    for bound_ms in SYNC_BOUNDS_MS:
        within = used["raftmq_log_sync_seconds_bucket", bound_ms / 1000] / used["raftmq_log_sync_seconds_count", None]
        figures[Figure(f"syncs over {bound_ms} ms", "%")] = 100 * (1 - within)
    return figures


def write_windows(folder: str | None, seconds: float, window: int) -> float:
    """Writes as a member does, but a whole window at a time and without a pause. Returns the records a second."""
    memory = mmap.mmap(-1, HUGE_PAGE_BYTES, flags=mmap.MAP_PRIVATE)
    # The broker's allocator also uses huge pages, from which a disk reads faster.
    memory.madvise(mmap.MADV_HUGEPAGE)
    memory.write(os.urandom(HUGE_PAGE_BYTES))
    pages = memoryview(memory)[: -(-window * RECORD_BYTES // mmap.PAGESIZE) * mmap.PAGESIZE]
    with tempfile.NamedTemporaryFile(dir=folder) as file:
        direct = os.open(file.name, os.O_WRONLY | os.O_DIRECT | os.O_DSYNC)
        os.posix_fallocate(direct, 0, 1 << 30)
        writes, end = 0, time.monotonic() + seconds
        while time.monotonic() < end:
            os.write(direct, pages)
            writes += 1
        os.close(direct)
    return writes * window / seconds


def disk_alone(folder: str | None, seconds: float, window: int) -> Figures:
    with multiprocessing.Pool(MEMBERS) as pool:
        return {RATE: min(pool.starmap(write_windows, [(folder, seconds, window)] * MEMBERS))}


@contextmanager
def on_cores(allowed: set[int]) -> Iterator[None]:
    """Confines the processes that are started meanwhile."""
    every = os.sched_getaffinity(0)
    os.sched_setaffinity(0, allowed)
    try:
        yield
    finally:
        os.sched_setaffinity(0, every)


def on_tmpfs(options: Namespace, window: int, kind: type = Group) -> Figures:
    # A new group for each run, so that the stores fit into memory.
    with start(options.memory, kind=kind) as system:
        send(system, 1, *FULL_WINDOW)
        return send(system, options.seconds, "-w", str(window))


def disk(options: Namespace) -> Table:
    """bytes written and sync times, beside stores on tmpfs and the disk without brokers"""
    cases: dict[str, Case] = {}
    ratios = []
    with ExitStack() as stack:
        running = {it: stack.enter_context(start(options.folder, program=path)) for it, path in builds(options).items()}
        for system in running.values():
            # Uses up the blocks that the members have zero-filled while idle.
            send(system, options.seconds, *FULL_WINDOW)
        for window in (64, 1024):
            name = f"{window:,} in flight"
            cases |= {name + it: partial(send_to_disk, running[it], options.seconds, window) for it in running}
            cases[f"{name}, tmpfs"] = partial(on_tmpfs, options, window)
            cases[f"{name}, disk alone"] = partial(disk_alone, options.folder, options.seconds, window)
            ratios += [Ratio(RATE, f"{name}, {variant}", name) for variant in ("tmpfs", "disk alone")]
        return Table(alternate(options, cases), ratios)


def cores(options: Namespace) -> Table:
    """one group and three on tmpfs, on one core and on all, and a leader with a core of its own"""
    every = os.sched_getaffinity(0)
    first = {min(every)}

    def confined(kind: type, allowed: set[int]) -> Figures:
        with on_cores(allowed):
            return on_tmpfs(options, 1024, kind)

    def leader_apart() -> Figures:
        with on_cores(every - first), start(options.memory) as system:
            leader = system.processes[f"broker-n{system.leading_member}"]
            for thread in os.listdir(f"/proc/{leader.pid}/task"):
                os.sched_setaffinity(int(thread), first)
            send(system, 1, *FULL_WINDOW)
            return send(system, options.seconds, *FULL_WINDOW)

    cases: dict[str, Case] = {
        f"{name}, {where}": partial(confined, kind, allowed)
        for name, kind in (("one group", Group), ("three groups", systems.RaftmqThreeGroups))
        for where, allowed in (("one core", first), ("all cores", every))
    }
    if every != first:
        cases["one group, leader on its own core"] = leader_apart
    return Table(alternate(options, cases))
