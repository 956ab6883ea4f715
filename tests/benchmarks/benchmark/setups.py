"""The systems under load, each on loopback and in a folder of its own."""

import json
import shutil
import subprocess
import tempfile
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from groups import LOOPBACK, measuring, systems
from wire import GET_MIN_OFFSET, Wire

from .clients import fill
from .tables import RATE, Case, Figures

OTHER = ", other build"
# The lowest diskSpaceCleanForciblyRatio.
RETENTION_PERCENT_MIN = 30
RETENTION_TIMEOUT_S = 300
# The JVM's compiler shares the cores with the load, and the rate rises in steps for about this long.
APACHE_WARM_UP_S = 180


class Group(systems.RaftmqWithGrpc, systems.RaftmqWithMetrics):  # type: ignore[misc]
    """Three members, with ports for gRPC and for metrics."""


class ApacheWithProxy(systems.ApacheController):  # type: ignore[misc]
    """A master and a replica, and a proxy in a process of its own."""

    def start(self) -> Any:
        super().start()
        grpc_port, remoting_port = systems.free_ports(2)
        self.leaders_endpoint = f"127.0.0.1:{grpc_port}"
        proxy = {"rocketMQClusterName": "RaftCluster", "namesrvAddr": self.name_servers}
        proxy |= {"grpcServerPort": grpc_port, "remotingListenPort": remoting_port}
        self.write("proxy.json", [json.dumps(proxy | {"enableTopicMessageTypeCheck": False})])
        arguments = ["-pm", "cluster", "-pc", "proxy.json"]
        self.spawn("proxy", self.java("proxy", "org.apache.rocketmq.proxy.ProxyStartup", arguments))
        self.await_text("proxy", "rocketmq-proxy startup successfully")
        return self


def builds(options: Namespace) -> dict[str, Path]:
    """The programs to measure, by the suffix of their cases."""
    return {"": systems.RAFTMQ} | ({OTHER: options.other.resolve()} if options.other else {})


def start(folder: str | None, *settings: str, kind: type = Group, program: Path = systems.RAFTMQ) -> Any:
    if issubclass(kind, systems.Apache):
        systems.Apache.prepare()
    no_grpc = [] if kind is Group else ["grpcServerPort=0"]
    every = [*LOOPBACK, *no_grpc, "drainTimeoutMs=0", *settings]
    return measuring.running(kind, folder, extra_settings=every, program=program)


def retention(options: Namespace, kept_bytes: int = 0) -> list[str]:
    """Settings under which all logs together keep about so much. New segments then reuse files, as in production."""
    disk = shutil.disk_usage(options.folder or tempfile.gettempdir())
    size = disk.used + disk.free
    if 100 * disk.used < RETENTION_PERCENT_MIN * size:
        reason = f"Retention needs a --folder on a disk that is at least {RETENTION_PERCENT_MIN} % full."
        if kept_bytes:
            raise SystemExit(reason)
        print(f"{reason} This load runs without it.\n")
        return []
    percent = min(85, 100 * (disk.used + kept_bytes) // size) if kept_bytes else RETENTION_PERCENT_MIN
    return [f"{key}={percent}" for key in ("diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio")]


def small_segments(options: Namespace) -> list[str]:
    """Lets several groups under full load fit on one disk."""
    return [f"mappedFileSizeCommitLog={(8 if options.quick else 128) << 20}", "cleanResourceInterval=500"]


@contextmanager
def with_retention(options: Namespace, program: Path, kept_bytes: int = 0) -> Iterator[Any]:
    """A group in which retention has begun. With `kept_bytes`, all other settings are the shipped ones."""
    watermarks = retention(options, kept_bytes)
    with start(
        options.folder, *watermarks, *([] if kept_bytes else small_segments(options)), program=program
    ) as system:
        deadline = time.monotonic() + RETENTION_TIMEOUT_S
        first_offsets = {0}
        # The file of the first removed segment is in use only when the second one has been removed.
        while watermarks and len(first_offsets) < 3:
            if time.monotonic() > deadline:
                raise SystemExit(f"retention has not run twice in {RETENTION_TIMEOUT_S} s")
            fill(system, "Warm", 1)
            first_offsets.add(Wire(system).bound(GET_MIN_OFFSET, "Warm", 0))
        yield system


def has_peer(options: Namespace, program: str) -> bool:
    """Whether another product takes part."""
    if options.without_apache:
        return False
    if not (found := shutil.which(program)):
        print(f"{program} is not installed, so this load runs without it.\n")
    return bool(found)


@contextmanager
def compiled(folder: str | None, name: str) -> Iterator[Path]:
    """A Rust program of the benchmark, in a temporary folder that it may use."""
    with tempfile.TemporaryDirectory(dir=folder) as own:
        program = Path(own, name)
        subprocess.run(["rustc", "-O", "--edition=2024", "-o", program, systems.HERE / f"{name}.rs"], check=True)
        yield program


@contextmanager
def bare_log(folder: str | None) -> Iterator[Any]:
    with compiled(folder, "bare_log") as program:
        port = systems.free_ports(1)[0]
        with subprocess.Popen([program, program.parent, str(port)], stdout=subprocess.PIPE) as process:
            try:
                assert process.stdout and process.stdout.readline() == b"ready\n"
                yield SimpleNamespace(name_servers=f"127.0.0.1:{port}")
            finally:
                process.kill()


def warm_up(options: Namespace, case: Case, at_least_s: int = 0) -> None:
    """Repeats a load until its rate stops rising."""
    if options.quick:
        return
    until = time.monotonic() + at_least_s
    while time.monotonic() < until:
        case()
    measuring.warm_up(lambda: case()[RATE])


def warmed(options: Namespace, case: Case, at_least_s: int = 0) -> list[Figures]:
    """Rounds right after the warm-up. Apache is never idle, so it does not run beside another system."""
    warm_up(options, case, at_least_s)
    return [case() for _ in range(options.rounds)]
