"""Loads of sends."""

import os
import subprocess
import tempfile
from argparse import Namespace
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from importlib import import_module
from itertools import product
from pathlib import Path
from typing import Any

from groups import admin, systems

from .clients import FULL_WINDOW, LEADER_USER, by_grpc, headline_seconds, scaled, send, settle
from .setups import (
    APACHE_WARM_UP_S,
    OTHER,
    ApacheWithProxy,
    bare_log,
    builds,
    retention,
    small_segments,
    start,
    warmed,
    with_retention,
)
from .tables import P99, RATE, Case, Figure, Figures, Ratio, Table, alternate

# It has no annotations.
strangers: Any = import_module("strangers")

WINDOWS = {"64 in flight": ("-w", "64"), "1,024 in flight": FULL_WINDOW}
FEATURES = ("accounts", "TLS", "AES", "dedup")
STAGES = {Figure("commit", "ms"): "raftmq_raft_commit_seconds", Figure("sync", "ms"): "raftmq_log_sync_seconds"}


def send_cases(options: Namespace, system: Any) -> dict[str, Case]:
    shapes = {"one in flight": ("-w", "1"), **WINDOWS, "gRPC": by_grpc(system)}
    cases: dict[str, Case] = {name: partial(send, system, options.seconds, *it) for name, it in shapes.items()}
    return cases | {"64 connections": partial(send, system, headline_seconds(options), "-c", "64")}


def with_stages(system: Any, case: Case) -> Figures:
    """Adds the leader's mean time from an entry's proposal to its commit, and the mean time of its syncs."""
    before, figures, after = system.leaders_metrics(), case(), system.leaders_metrics()
    for figure, histogram in STAGES.items():
        seconds, count = (after[histogram + it, None] - before[histogram + it, None] for it in ("_sum", "_count"))
        figures[figure] = 1000 * seconds / count
    return figures


def sends(options: Namespace) -> Table:
    """windows, connections and gRPC, beside a bare replicated log and Apache's Controller mode"""
    with ExitStack() as stack:
        bare = stack.enter_context(bare_log(options.folder))
        cases: dict[str, Case] = {"bare log": partial(send, bare, options.seconds)}
        for suffix, program in builds(options).items():
            system = stack.enter_context(with_retention(options, program))
            for name, case in send_cases(options, system).items():
                cases[name + suffix] = partial(with_stages, system, case)
        settle(options)
        rounds = alternate(options, dict(sorted(cases.items())))
    if not options.without_apache:
        with start(options.folder, kind=ApacheWithProxy) as apache:
            for name in ("64 connections", "gRPC"):
                case = send_cases(options, apache)[name]
                rounds[f"{name}, Apache"] = warmed(options, case, APACHE_WARM_UP_S)
    ratios = [
        Ratio(RATE, "64 in flight", "bare log"),
        Ratio(RATE, "64 connections", "64 in flight"),
        Ratio(RATE, "64 connections", "64 connections, Apache", ">= 2"),
        Ratio(RATE, "gRPC", "64 in flight", ">= 0.5"),
        Ratio(RATE, "gRPC", "gRPC, Apache"),
    ]
    return Table(rounds, ratios + [Ratio(it, name, name + OTHER) for it in (RATE, LEADER_USER) for name in cases])


@contextmanager
def signing() -> Iterator[None]:
    """Gives the programs that are started meanwhile the credentials of the super user."""
    names = ("RAFTMQ_ACCESS_KEY", "RAFTMQ_SECRET_KEY")
    os.environ.update(zip(names, systems.RaftmqWithAccounts.user, strict=True))
    try:
        yield
    finally:
        for name in names:
            del os.environ[name]


def signed(system: Any, seconds: float, *more: str) -> Figures:
    with signing():
        return send(system, seconds, *more)


def key_settings(folder: str) -> list[str]:
    """Creates a master key and a certificate, and returns the settings that use them. The key's is the last."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1".split()
    authority = "-subj /CN=authority -keyout authority.key -out authority.crt"
    member = "-subj /CN=member -keyout member.key -out member.crt -CA authority.crt -CAkey authority.key"
    for arguments in (authority, f"{member} -addext basicConstraints=CA:FALSE"):
        subprocess.run([*request, *arguments.split()], cwd=folder, check=True, capture_output=True)
    Path(folder, "master.key").write_text(os.urandom(32).hex())
    files = {"tls.peer.certPath": "member.crt", "tls.peer.keyPath": "member.key"}
    files |= {"tls.server.certPath": "member.crt", "tls.server.keyPath": "member.key"}
    files |= {"tls.peer.trustCertPath": "authority.crt", "encryptionKeyFile": "master.key"}
    return [f"{key}={folder}/{file}" for key, file in files.items()]


def tls_flags(folder: str) -> list[str]:
    return ["--tls", "--tlsTrustCertPath", f"{folder}/authority.crt"]


def with_tls(folder: str) -> list[str]:
    """The settings for TLS to clients alone."""
    return [it for it in key_settings(folder) if it.startswith("tls.server.")]


def secured_cases(options: Namespace, stack: ExitStack, program: Path, enabled: Sequence[str]) -> dict[str, Case]:
    """Starts a group with some of the FEATURES, and returns its load for each window."""
    keys = stack.enter_context(tempfile.TemporaryDirectory())
    *tls, encryption = key_settings(keys)
    needs = {"accounts": systems.RaftmqWithAccounts.extra_settings, "TLS": tls, "AES": [encryption], "dedup": []}
    settings = [setting for feature in enabled for setting in needs[feature]]
    system = stack.enter_context(
        start(options.folder, *retention(options), *small_segments(options), *settings, program=program)
    )
    with signing():
        line = "updateTopic -t Sent" + (" -a +dedup=true" if "dedup" in enabled else "")
        system.poll("the topic is there", partial(admin, system, line))
    load = partial(signed if "accounts" in enabled else send, system, options.seconds, "-t", "Sent")
    flags = tls_flags(keys) if "TLS" in enabled else []
    load(*flags, *FULL_WINDOW)
    return {window: partial(load, *flags, *arguments) for window, arguments in WINDOWS.items()}


def beside_plain(options: Namespace, setups: dict[str, Sequence[str]], programs: dict[str, Path], goal: str) -> Table:
    cases: dict[str, Case] = {}
    ratios = []
    with ExitStack() as stack:
        for (suffix, program), (name, enabled) in product(programs.items(), [("plain", ()), *setups.items()]):
            for window, case in secured_cases(options, stack, program, enabled).items():
                cases[f"{name}, {window}{suffix}"] = case
                if enabled:
                    ratios.append(Ratio(RATE, f"{name}, {window}{suffix}", f"plain, {window}{suffix}", goal))
        return Table(alternate(options, cases), ratios + [Ratio(RATE, name, name + OTHER) for name in cases])


def secured(options: Namespace) -> Table:
    """accounts, TLS to clients and members, AES and deduplication together, beside a plain group"""
    return beside_plain(options, {"all on": FEATURES}, builds(options), ">= 0.75")


def features(options: Namespace) -> Table:
    """each feature of `secured` alone, beside a plain group"""
    return beside_plain(options, {feature: [feature] for feature in FEATURES}, {"": systems.RAFTMQ}, "")


def access(options: Namespace) -> Table:
    """TLS alone, signatures alone, and sends beside 5,000 rejected connections a second"""
    seconds, accounts = options.seconds, systems.RaftmqWithAccounts.extra_settings
    with (
        tempfile.TemporaryDirectory() as keys,
        start(options.folder, *with_tls(keys)) as plain,
        start(options.folder, *accounts) as checking,
    ):
        paced = partial(signed, checking, seconds, "-r", "1000")

        def beside_strangers() -> Figures:
            with strangers.Strangers(checking.leader, scaled(options, 5_000), seconds):
                return paced()

        cases: dict[str, Case] = {
            "plain": partial(send, plain, seconds),
            "TLS": partial(send, plain, seconds, *tls_flags(keys)),
            # The load generator shares the cores, so the baseline includes its cost of signing.
            "signed, not verified": partial(signed, plain, seconds),
            "signed and verified": partial(signed, checking, seconds),
            "fixed rate": paced,
            "beside rejected clients": beside_strangers,
        }
        ratios = [
            Ratio(RATE, "TLS", "plain", ">= 0.7"),
            Ratio(RATE, "signed and verified", "signed, not verified", ">= 0.9"),
            Ratio(P99, "beside rejected clients", "fixed rate", "<= 2"),
        ]
        return Table(alternate(options, cases), ratios)


def groups(options: Namespace) -> Table:
    """three nodes with three groups, beside one group"""
    with start(options.folder) as one, start(options.folder, kind=systems.RaftmqThreeGroups) as three:
        cases = {
            f"{name}, {window}": partial(send, system, options.seconds, "-c", "3", *arguments)
            for window, arguments in WINDOWS.items()
            for name, system in (("one group", one), ("three groups", three))
        }
        settle(options)
        ratios = [Ratio(RATE, f"three groups, {window}", f"one group, {window}", ">= 1") for window in WINDOWS]
        return Table(alternate(options, cases), ratios)
