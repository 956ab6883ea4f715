"""Loads of pulls, pops and pushes."""

import os
from argparse import Namespace
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

from groups import measuring

from . import clients
from .clients import DELIVERY_P99, FULL_WINDOW, fill, read, scaled, send, settle
from .setups import APACHE_WARM_UP_S, OTHER, ApacheWithProxy, builds, start, warmed
from .tables import MEMORY, P99, RATE, Case, Figure, Figures, Ratio, Table, alternate

TOPIC, MESSAGES = "Read", 400_000
SUBSCRIPTIONS = {"pull": "*", "one tag of ten": "T0"}


def read_cases(options: Namespace, system: Any) -> dict[str, Case]:
    fill(system, TOPIC, scaled(options, MESSAGES), "--tags", "10")
    # The first pass also verifies whole entries.
    read(system, TOPIC)
    reading = partial(read, system, TOPIC, "-m", "32", "-d", str(options.seconds))
    pulls = {name: partial(reading, "--subscription", tags) for name, tags in SUBSCRIPTIONS.items()}
    return {**pulls, "POP": partial(reading, "--pop")}


def reads(options: Namespace) -> Table:
    """pulls, filtered pulls and POP with acknowledgements from the page cache, 32 at a time, beside Apache's POP"""
    cases: dict[str, Case] = {}
    with ExitStack() as stack:
        for suffix, program in builds(options).items():
            system = stack.enter_context(start(options.folder, program=program))
            cases |= {name + suffix: case for name, case in read_cases(options, system).items()}
        settle(options)
        rounds = alternate(options, dict(sorted(cases.items())))
    if not options.without_apache:
        with start(options.folder, kind=ApacheWithProxy) as apache:
            rounds["POP, Apache"] = warmed(options, read_cases(options, apache)["POP"], APACHE_WARM_UP_S)
    ratios = [Ratio(RATE, "POP", "pull", ">= 0.5"), Ratio(RATE, "POP", "POP, Apache")]
    return Table(rounds, ratios + [Ratio(RATE, name, name + OTHER, ">= 0.97") for name in cases])


def stop_and_evict(system: Any) -> None:
    """Drops the stores from the page cache. The kernel keeps mapped pages, so the members are stopped first."""
    members = [process for name, process in system.processes.items() if name != "namesrv"]
    for member in members:
        member.terminate()
    for member in members:
        member.wait()
    os.sync()
    evict(system)


def evict(system: Any, pattern: str = "*") -> None:
    files = [path for path in system.folder.glob(f"store-n*/**/{pattern}") if path.is_file()]
    assert files, f"no {pattern} in {system.folder}"
    for file in files:
        # A running server may have deleted it.
        with suppress(FileNotFoundError), file.open("rb") as opened:
            os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def restart_cold(system: Any) -> None:
    stop_and_evict(system)
    system.start_members()
    # A start reads the last segment.
    evict(system, "[0-9]" * 20)


def cold_read(system: Any, tags: str) -> Figures:
    def read_mb() -> float:
        leader = system.processes[f"broker-n{system.leading_member}"]
        return int(Path(f"/proc/{leader.pid}/io").read_text().partition("read_bytes:")[2].split()[0]) / 1e6

    restart_cold(system)
    before_mb = read_mb()
    return read(system, TOPIC, "--subscription", tags) | {Figure("from the disk", "MB"): read_mb() - before_mb}


def cold(options: Namespace) -> Table:
    """pulls and filtered pulls from the disk"""
    with start(options.folder) as system:
        fill(system, TOPIC, scaled(options, 2 * MESSAGES), "--tags", "10")
        cases = {name: partial(cold_read, system, tags) for name, tags in SUBSCRIPTIONS.items()}
        return Table(alternate(options, cases))


def push(options: Namespace) -> Table:
    """the time from a send to a waiting consumer, also beside a consumer that catches up"""
    with start(options.folder) as system:
        fill(system, TOPIC, scaled(options, 5 * MESSAGES))
        greatest = send(system, options.seconds, *FULL_WINDOW)[RATE]
        pushing = partial(clients.push, system, options.seconds)
        alone = partial(pushing, "Push", scaled(options, 5_000))

        def beside_catch_up(*more: str) -> Figures:
            with measuring.CatchUp(system, TOPIC, *more):
                return alone() | {MEMORY: system.memory_mib("RssAnon")}

        cases: dict[str, Case] = {"push": alone, "beside a catch-up": beside_catch_up}
        cases["beside pulls of 32"] = partial(beside_catch_up, "-m", "32")
        cases["half the greatest rate"] = partial(pushing, "Half", greatest / 2)
        cases["POP"] = partial(pushing, "Pop", 100, "--pop")
        settle(options)
        ratios = [Ratio(P99, "beside a catch-up", "push", "<= 1.5"), Ratio(DELIVERY_P99, "beside a catch-up", "push")]
        ratios += [Ratio(figure, "beside a catch-up", "beside pulls of 32") for figure in (P99, MEMORY)]
        return Table(alternate(options, cases), ratios)
